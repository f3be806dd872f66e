import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream, existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, it } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { readOpenSockets } from '../../../../agent/swarm/worker/open-connections.ts';
import { projectRoot } from '../../../../platform/project.ts';
import { eventually } from '../../../harness/eventually.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { openStore, reasonToSkip } from './workspace.ts';

const EXAMPLE = resolve(projectRoot(), 'cluster-examples/hello-web');
const hasBusybox = spawnSync('busybox', ['true']).status === 0;
const AFTER_SHUTDOWN_MS = 600;
const skip = reasonToSkip() || (hasBusybox ? false : 'the example needs busybox-static');

function build(output: string, version: string): Buffer {
  execFileSync(join(EXAMPLE, 'build-rootfs.sh'), [output, version]);
  return readFileSync(output);
}

describe('the example hello-web', { skip }, () => {
  it('always has the same bytes, and others for another version', (test) => {
    const folder = makeFolder(test);
    const first = build(join(folder, 'first.tar'), '1');
    assert.ok(first.equals(build(join(folder, 'again.tar'), '1')));
    assert.ok(!first.equals(build(join(folder, 'other.tar'), '2')));
  });

  it('can be imported with the changes in its README', async (test) => {
    const folder = makeFolder(test);
    build(join(folder, 'hello.tar'), '1');
    const readme = readFileSync(join(EXAMPLE, 'README.md'), 'utf8');
    const changes = [...readme.matchAll(/--change '([^']+)'/g)].map((match) => match[1] ?? '');
    assert.equal(changes.length, 3);
    const store = await openStore(folder);
    const tar = createReadStream(join(folder, 'hello.tar'));
    const image = await store.importRootfs(tar, { reference: 'hello-web:1', changes, message: '' });
    assert.deepEqual(image.config.cmd, ['/bin/hello-web']);
    assert.deepEqual(image.config.exposedPorts, ['8080/tcp']);
    assert.equal(image.config.health?.test[0], 'CMD');
    const [layer = ''] = store.resolve('hello-web:1').layerFolders;
    assert.ok(existsSync(join(layer, 'www/cgi-bin/index.cgi')));
    const page = spawnSync('chroot', [layer, '/www/cgi-bin/index.cgi'], {
      env: {
        PATH: '/usr/sbin:/usr/bin:/sbin:/bin',
        TASK_NAME: 'web.1',
        NODE_HOSTNAME: 'h1',
        REMOTE_ADDR: '10.0.0.9',
        VERSION: '1',
      },
    });
    assert.match(page.stdout.toString(), /\r\n\r\ntask=web\.1 node=h1 client=10\.0\.0\.9 version=1\n$/);
  });

  it('answers waiting requests before it exits', async (test) => {
    const root = makeFolder(test);
    build(join(root, 'hello.tar'), '1');
    execFileSync('tar', ['-xf', join(root, 'hello.tar'), '-C', root]);
    const script = [
      'ip link set lo up',
      'mount -t proc proc "$0/proc"',
      'mount --bind /dev "$0/dev"',
      'exec chroot "$0" /bin/hello-web',
    ].join(' && ');
    const namespaces = ['--mount', '--net', '--pid', '--fork', '--kill-child'];
    const container = spawn('unshare', [...namespaces, 'sh', '-c', script, root], { stdio: 'ignore' });
    test.after(() => container.kill('SIGKILL'));
    const ended = once(container, 'exit');
    const childOf = (pid: number | undefined, name: string) =>
      eventually(name, () => {
        const found = spawnSync('pgrep', ['-P', String(pid), '-x', name]).stdout.toString();
        return found === '' ? undefined : Number(found);
      });
    const shell = await childOf(container.pid, 'hello-web');
    const server = await childOf(shell, 'httpd');
    const argv = [
      `--net=/proc/${shell}/ns/net`,
      'busybox',
      'wget',
      '-q',
      '-O',
      '-',
      'http://127.0.0.1:8080/',
    ];
    await eventually('the first answer', () => spawnSync('nsenter', argv).status === 0);

    process.kill(server, 'SIGSTOP');
    const client = spawn('nsenter', argv, { stdio: ['ignore', 'pipe', 'ignore'] });
    await eventually('a waiting connection', async () => (await readOpenSockets(shell)).isWaiting);
    process.kill(shell, 'SIGTERM');
    await pause(AFTER_SHUTDOWN_MS);
    process.kill(server, 'SIGCONT');
    const [answer] = (await Promise.race([once(client.stdout, 'data'), once(client, 'close')])) as [unknown];
    assert.match(String(answer), /^task=.* version=1\n$/);
    assert.deepEqual(await ended, [0, null]);
  });
});
