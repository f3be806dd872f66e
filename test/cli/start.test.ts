import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';
import { projectRoot } from '../../platform/project.ts';

it('programs started by a command get the NODE_EXTRA_CA_CERTS of the user', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'skep-start-'));
  try {
    const output = join(folder, 'said');
    const helper = `#!/bin/sh\necho "$NODE_EXTRA_CA_CERTS \${SKEP_EXTRA_CA_CERTS-none}" > ${output}\ncat > /dev/null\n`;
    await writeFile(join(folder, 'docker-credential-note'), helper, { mode: 0o755 });
    await writeFile(join(folder, 'config.json'), '{"credsStore":"note"}');
    const env = {
      PATH: `${folder}:${process.env.PATH}`,
      DOCKER_CONFIG: folder,
      NODE_EXTRA_CA_CERTS: '/company/root.pem',
    };
    const logout = promisify(execFile)(join(projectRoot(), 'bin/skep'), ['logout', 'registry.test'], { env });
    // The helper returns no valid response.
    await assert.rejects(logout, /docker-credential-note/);
    assert.equal(await readFile(output, 'utf8'), '/company/root.pem none\n');
  } finally {
    await rm(folder, { recursive: true });
  }
});

it('compiled code is stored only after a successful command', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'skep-start-'));
  const run = (...argv: string[]) => promisify(execFile)(join(folder, 'bin/skep'), argv);
  const stored = async () => {
    const names = await readdir(join(folder, 'dist/cli/program'));
    return names.filter((name) => name.endsWith('.compiled'));
  };
  try {
    for (const part of ['bin', 'package.json', 'dist/cli/start.cjs', 'dist/cli/program']) {
      const filter = (path: string) => !path.includes('.compiled');
      await cp(join(projectRoot(), part), join(folder, part), { recursive: true, filter });
    }
    await assert.rejects(run('--host', `unix://${folder}/nobody.sock`, 'service', 'ls'), /Is skepd running/);
    await run('service', '--help');
    assert.deepEqual(await stored(), []);
    await run('--version');
    assert.deepEqual(await stored(), ['main.cjs.compiled']);
  } finally {
    await rm(folder, { recursive: true });
  }
});
