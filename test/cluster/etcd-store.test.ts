import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { hostPaths } from '../../playground/core/names.ts';
import { execInHost, spawnInHost } from '../../playground/playground.ts';
import { SKIP_REASON } from '../manager/etcd/etcd-server.ts';
import { bringUpBare, eventually, requireSkep, skip, type TestCluster } from './test-cluster.ts';

const PASSWORD = 'a secret password';
const URL = 'http://127.0.0.1:2379/v3';

describe('a swarm with its state in etcd', { skip: skip || SKIP_REASON }, () => {
  let cluster: TestCluster;

  before(async () => {
    const passwordFile = (name: string) => join(hostPaths(name, 'h1').log, '..', 'etcd-password');
    cluster = await bringUpBare('etcd', (name) => [
      ...[join(projectRoot(), 'bin', 'skepd'), '--hostname', 'h1'],
      ...['--cgroup-parent', `/${hostPaths(name, 'h1').cgroup}/containers`],
      ...['--etcd-user', 'root', '--etcd-password-file', passwordFile(name)],
    ]);
    await writeFile(passwordFile(cluster.name), `${PASSWORD}\n`, { mode: 0o600 });
    const data = ['--data-dir', join(cluster.folder, 'etcd'), '--log-level', 'error', '--logger', 'zap'];
    await spawnInHost(cluster.name, 'h1', ['etcd', '--bcrypt-cost', '4', ...data]);
    await configure('auth/user/add', { name: 'root', password: PASSWORD });
    await configure('auth/role/add', { name: 'root' });
    await configure('auth/user/grant', { user: 'root', role: 'root' });
    await configure('auth/enable', {});
  });

  after(() => cluster?.close());

  const configure = (what: string, request: object) =>
    eventually(`etcd does ${what}`, async () => {
      const words = ['curl', '--silent', '--fail', `${URL}/${what}`, '--data', JSON.stringify(request)];
      const { exitCode, stderr } = await execInHost(cluster.name, 'h1', words);
      return exitCode === 0 ? '' : `curl ended with ${exitCode} ${stderr}`;
    });

  it('works with a password, which appears in no output, log or process list', async () => {
    const run = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
    const seen = [await run('swarm', 'init', '--store', 'etcd://127.0.0.1:2379')];
    await run('service', 'create', '--detach', '--name', 'web', '--replicas', '0', 'hello-web:1');
    assert.match(await run('service', 'ls'), /web/);
    seen.push(await run('info'), await run('info', '--format', 'json'), await run('node', 'inspect', 'self'));
    const processes = await execInHost(cluster.name, 'h1', ['ps', '-eo', 'args']);
    assert.match(processes.stdout, /--etcd-password-file/);
    seen.push(processes.stdout, await readFile(hostPaths(cluster.name, 'h1').log, 'utf8'));
    assert.ok(seen.every((text) => text !== '' && !text.includes(PASSWORD)));
  });
});
