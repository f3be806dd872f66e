import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { it } from 'node:test';
import { withWebSwarm } from './ingress/web-swarm.ts';

const stackKeeping = (count: number) => `services:
  db: {image: "web:1", volumes: ["data:/data"]}
volumes:
  data:
    x-backup: {to: /backups, schedule: "0 3 * * *", keep: ${count}}
`;

it('other backups in a commit cause a deploy, but other backups in the swarm are not healed', () =>
  withWebSwarm({}, async ({ folder, run, skep }) => {
    const file = join(folder, 'compose.yaml');
    const compare = async () =>
      JSON.parse((await run(['gitops', 'compare', '--root', folder, 'shop'])).stdout);
    await writeFile(file, stackKeeping(7));
    await skep('stack', 'deploy', '--detach', '-c', file, 'shop');
    const before = await compare();
    await writeFile(file, stackKeeping(14));
    assert.match((await run(['stack', 'diff', '-c', file, 'shop'])).stdout, /backup shop_data: updated/);
    const after = await compare();
    assert.notEqual(after.fingerprint, before.fingerprint);
    assert.equal(after.differences, '');
  }));

it('a commit may rename a database only if the repository prunes', () =>
  withWebSwarm({}, async ({ folder, run, skep }) => {
    const file = join(folder, 'compose.yaml');
    const compare = ['gitops', 'compare', '--root', folder, 'shop'];
    await writeFile(file, stackKeeping(7));
    await skep('stack', 'deploy', '--detach', '-c', file, 'shop');
    await writeFile(file, stackKeeping(7).replace('db:', 'pg:'));
    assert.match((await run(compare)).stdout, /would write to the files.*--prune/);
    assert.match((await run([...compare, '--prune'])).stdout, /shop_pg: created.*shop_db: removed/);
  }));
