import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { clientVersion, projectRoot } from '../../platform/project.ts';
import { CLIENT_FILE, installClient } from './first-steps.ts';
import { createInstallation, type Installation, skip } from './installation.ts';

describe('the client package', { skip }, () => {
  let installation: Installation;
  let program: string;
  /** Runs the client as a user without root, on a machine without the sources and without a daemon. */
  const skep = async (line: string) => {
    const hidden = ['sh', '-c', 'mount -t tmpfs tmpfs /run && exec "$@"', 'sh'];
    const user = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'];
    // The user may not enter the folders above the installation.
    const mounted = ['sh', '-c', 'mount --bind "$0" /mnt && exec "$@"', installation.folder];
    const words = [
      'env',
      'XDG_CONFIG_HOME=/mnt',
      program.replace(installation.folder, '/mnt'),
      ...line.split(' '),
    ];
    const { exitCode, stdout, stderr } = await installation.runAlone([
      ...hidden,
      ...mounted,
      ...user,
      ...words,
    ]);
    return `${exitCode} ${stdout}${stderr}`;
  };

  before(async () => {
    installation = await createInstallation();
    program = await installClient(installation);
    await installation.run('chmod', '-R', 'a+rX', '.');
  });
  after(() => installation.remove());

  it('has one command, and no native code or scripts', async () => {
    assert.deepEqual(await readdir(join(installation.folder, 'bin')), ['skep']);
    const root = join(installation.folder, 'lib', 'node_modules', 'skep-client');
    assert.equal(JSON.parse(await readFile(join(root, 'package.json'), 'utf8')).scripts, undefined);
    assert.equal(await installation.run('sh', '-c', 'grep -rlaP "^\\x7fELF" "$0" || true', root), '');
  });

  it('loads all commands, and the modules that are not bundled', async () => {
    assert.equal(await skep('--version'), `0 Skep version ${clientVersion()}\n`);
    assert.match(await skep('--help'), /^0 .*cluster/s);
    const start = join(installation.folder, 'lib', 'node_modules', 'skep-client', 'dist', 'cli', 'start.cjs');
    const load =
      'const load = require("node:module").createRequire(process.argv[1]); load("re2js"); load("smol-toml")';
    const { exitCode, stderr } = await installation.runAlone(['node', '-e', load, start]);
    assert.equal(exitCode, 0, stderr);
  });

  it('says what helps when a command needs more than the client', async () => {
    assert.match(await skep('playground up'), /^1 .*only its client.*install the package skep/s);
    assert.match(await skep('system check'), /^1 .*only its client.*ssh USER@HOST skep system check/s);
    assert.match(await skep('swarm init'), /^1 .*skep --host ssh:\/\/USER@HOST swarm init/s);
    assert.match(await skep('node ls'), /^1 .*only the client: choose servers with skep cluster up/);
  });

  it('extracts archives on a system without /proc', async () => {
    const tests = join(projectRoot(), 'dist', 'test', 'cli', 'archive', 'archive.test.js');
    const script = `mount -t tmpfs tmpfs /proc && exec env -u NODE_TEST_CONTEXT node --test-reporter=tap \\
      --test-name-pattern='^(restores|refuses|replaces)' "$0"`;
    assert.match(await installation.run('unshare', '--mount', 'sh', '-c', script, tests), /^# pass [1-9]/m);
  });

  it('is published with the address and the checksums of its version', async () => {
    const { folder, run } = installation;
    await mkdir(join(folder, 'web'));
    await run('cp', CLIENT_FILE, 'web');
    const name = `skep_${clientVersion()}_arm64.deb`;
    for (const file of [name, 'skep_0.0.1_arm64.deb']) await writeFile(join(folder, 'web', file), file);
    const script = join(projectRoot(), 'packaging', 'build.sh');
    await run('sh', script, '--no-build', '--folder', 'web', '--url', 'https://packages.example.com');
    const read = (file: string) => run('tar', '-xOf', join('web', CLIENT_FILE), `package/published/${file}`);
    assert.equal(await read('url'), 'https://packages.example.com\n');
    assert.equal(await read('SHA256SUMS'), await run('env', '--chdir=web', 'sha256sum', name));
    await run('env', '--chdir=web', 'sha256sum', '--check', 'SHA256SUMS');
  });
});
