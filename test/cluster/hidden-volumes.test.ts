import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { execInHost } from '../../playground/playground.ts';
import { eventually } from '../harness/eventually.ts';
import { bringUp, requireSkep, skep, skip, type TestCluster } from './test-cluster.ts';

/** A folder on the disk of the test host. */
const KEPT = '/var/lib/skep/kept';
const STACK = `services:
  db: {image: "nested:1", volumes: ["nest:/data"], stop_grace_period: 0s}
volumes: {nest: {}}
`;

describe("an image's VOLUME below a named volume", { skip }, () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await bringUp('hidden', { managers: 1, workers: 1 });
    const changes = ['VOLUME /data/db', 'CMD ["sleep", "100000"]'].flatMap((line) => ['--change', line]);
    const archive = join(cluster.folder, 'hello-web-1.tar');
    await requireSkep(cluster, 'h1', 'image', 'import', archive, 'nested:1', ...changes);
    await execInHost(cluster.name, 'h1', ['mkdir', '-p', KEPT]);
  });
  after(() => cluster?.close());

  async function assertOneWarning(line: string): Promise<void> {
    const { exitCode, stderr } = await skep(cluster, 'h1', ...line.split(' '));
    assert.equal(exitCode, 0, stderr);
    assert.equal(
      stderr.match(/^Warning: .*VOLUME \/data\/db below volume/gm)?.length,
      1,
      `${line}: ${stderr}`,
    );
  }

  it('keeps its files through an update, a move and a restore', async () => {
    const run = (line: string) => requireSkep(cluster, 'h1', ...line.split(' '));
    const options = '--stop-grace-period 0s --mount source=nest,target=/data --constraint node.hostname==h1';
    await run(`service create --name db ${options} nested:1`);
    await requireSkep(cluster, 'h1', 'exec', 'db.1', 'sh', '-c', 'echo mine >/data/db/row');
    await run('service update --force --constraint-rm node.hostname==h1 db');
    assert.match(await run('exec db.1 cat /data/db/row'), /mine/);
    await run(`volume backup nest --to ${KEPT}`);
    await run('exec db.1 rm /data/db/row');
    await run(`volume backup restore nest --from ${KEPT} --stop`);
    await run('service move db --to h2');
    assert.match(await run('exec db.1 cat /data/db/row'), /mine/);
  });

  it('fails backups and moves once a task has written among files of the image, and keeps them', async () => {
    const run = (line: string) => requireSkep(cluster, 'h1', ...line.split(' '));
    const options = '--stop-grace-period 0s --mount source=pg,target=/data --constraint node.hostname==h1';
    await run('service rm db');
    const folder = join(cluster.folder, 'seeded');
    mkdirSync(folder);
    writeFileSync(join(folder, 'Dockerfile'), 'FROM nested:1\nCOPY Dockerfile /data/db/\n');
    await run(`build -t seeded:1 ${folder}`);
    await assertOneWarning(`service create --name pg ${options} seeded:1`);
    await requireSkep(cluster, 'h1', 'exec', 'pg.1', 'sh', '-c', 'echo mine >/data/db/row');
    for (const backup of ['swarm backup', 'volume backup pg', 'volume backup pg --stop'])
      await assert.rejects(run(`${backup} --to ${KEPT}`), /the files in \/data\/db/);
    await run('service update --constraint-rm node.hostname==h1 pg');
    await assert.rejects(run('service move pg --to h2'), /the files in \/data\/db/);
    assert.match(await run('exec pg.1 cat /data/db/row'), /mine/);
    await run('service scale pg=0');
    const former = await eventually(
      'the former data',
      async () => /pg_former_\S+/.exec(await run('volume ls'))?.[0],
    );
    assert.match(await run(`run --rm -v ${former}:/old hello-web:1 cat /old/row`), /mine/);
  });

  it('causes a warning when a stack is deployed', async () => {
    const file = join(cluster.folder, 'nested.yml');
    writeFileSync(file, STACK);
    await assertOneWarning(`stack deploy -c ${file} shop`);
  });

  it('has the files of the new image after an update', async () => {
    const run = (line: string) => requireSkep(cluster, 'h1', ...line.split(' '));
    for (const version of [1, 2]) {
      const folder = join(cluster.folder, `app-${version}`);
      const steps = 'COPY version /app/vendor/\nVOLUME /app/vendor\nCMD cat /app/vendor/version >>/app/seen';
      mkdirSync(folder);
      writeFileSync(join(folder, 'version'), `${version}\n`);
      writeFileSync(join(folder, 'Dockerfile'), `FROM nested:1\n${steps}\n`);
      await run(`build -t app:${version} ${folder}`);
    }
    const options = '--mode replicated-job --mount source=app,target=/app --constraint node.hostname==h1';
    await run(`service create --name app ${options} app:1`);
    await run('service update --image app:2 app');
    const { stdout } = await execInHost(cluster.name, 'h1', ['cat', '/var/lib/skep/volumes/app/data/seen']);
    assert.equal(stdout, '1\n2\n');
  });
});
