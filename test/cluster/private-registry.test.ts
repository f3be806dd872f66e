import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost, spawnInHost, stopHost } from '../../playground/playground.ts';
import { HTPASSWD, PASSWORD, reasonToSkip, USERNAME } from '../registry/programs.ts';
import {
  awaitUp,
  bringUp,
  eventually,
  formatTask,
  skip as needsRoot,
  nodeOf,
  requireSkep,
  serviceOf,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

const PORT = 5000;
const skip = needsRoot || reasonToSkip();

let cluster: TestCluster;
let registry: ChildProcess;
/** The address in image references. */
let server: string;

/** Imports an image with a unique ID on one host. */
async function importOn(host: string, reference: string): Promise<void> {
  const archive = join(cluster.folder, 'hello-web-1.tar');
  const changes = ['--change', 'CMD ["/bin/hello-web"]', '--change', `LABEL name=${reference}`];
  await requireSkep(cluster, host, 'image', 'import', archive, reference, ...changes);
}

/** Starts a registry on the client's host, with the user bob. */
async function startRegistry(): Promise<void> {
  const folder = join(cluster.folder, 'registry');
  await mkdir(folder);
  await writeFile(join(folder, 'htpasswd'), HTPASSWD);
  const lines = [
    'version: 0.1',
    'log: { level: error }',
    `storage: { filesystem: { rootdirectory: ${folder}/data } }`,
    `http: { addr: ":${PORT}" }`,
    `auth: { htpasswd: { realm: test, path: ${folder}/htpasswd } }`,
  ];
  await writeFile(join(folder, 'config.yml'), `${lines.join('\n')}\n`);
  registry = await spawnInHost(cluster.name, CLIENT_HOST, [
    'docker-registry',
    'serve',
    `${folder}/config.yml`,
  ]);
  const address = cluster.state.hosts.find(({ host }) => host === CLIENT_HOST)?.address ?? '';
  server = `${address}:${PORT}`;
  await eventually('the registry answers', async () => {
    const { stdout } = await execInHost(cluster.name, 'h1', ['curl', '-s', '-i', `http://${server}/v2/`]);
    return stdout.includes('401') ? '' : stdout;
  });
}

async function asBob(host: string, ...words: string[]): Promise<string> {
  const environment = { DOCKER_CONFIG: join(cluster.folder, 'bob') };
  const result = await execInHost(cluster.name, host, ['skep', ...words], { environment, timeoutMs: 60_000 });
  assert.equal(result.exitCode, 0, `skep ${words.join(' ')}: ${result.stderr}`);
  return result.stdout + result.stderr;
}

describe('images of a private registry', { skip }, () => {
  before(async () => {
    const daemonOptions = ['--insecure-registry', '172.30.0.0/16'];
    cluster = await bringUp('images', { managers: 1, workers: 2, daemonOptions, replaceAfter: '0s' });
    await startRegistry();
  });
  after(async () => {
    registry?.kill('SIGKILL');
    await cluster?.close();
  });

  it('are pulled by digest on other nodes, with the login of the service', async () => {
    const reference = `${server}/team/web:1`;
    await asBob('h1', 'login', '--username', USERNAME, '--password', PASSWORD, server);
    await importOn('h1', reference);
    await asBob('h1', 'push', reference);
    await requireSkep(cluster, 'h1', 'image', 'rm', reference);

    const onWorkers = ['--constraint', 'node.role==worker', '--name', 'private'];
    await asBob('h1', 'service', 'create', '-q', '--with-registry-auth', ...onWorkers, reference);
    const [first] = await awaitUp(cluster, 'private', 1);
    const service = await serviceOf(cluster, 'private');
    assert.match(service.spec.task.container.image, /^[\d.]+:5000\/team\/web:1@sha256:[0-9a-f]{64}$/);
    assert.equal(JSON.stringify(service).includes(PASSWORD), false, 'it hides the password');

    // The node with the image is off, so the other worker can only use the registry.
    const host = first?.nodeId === (await nodeOf(cluster, 'h2')).id ? 'h2' : 'h3';
    await stopHost(cluster.name, host);
    await eventually('the task runs on the other worker', async () => {
      const tasks = await tasksOf(cluster, 'private');
      const moved = tasks.find(
        ({ nodeId, status }) => nodeId !== first?.nodeId && status.state === 'RUNNING',
      );
      return moved === undefined ? tasks.map(formatTask).join('; ') : '';
    });
  });

  it('fail a deploy when the stored login has expired', async () => {
    const [file, reference] = [join(cluster.folder, 'stack.yml'), `${server}/team/web:1`];
    await writeFile(file, `services: { web: { image: "${reference}", deploy: { replicas: 0 } } }`);
    const deploy = (...flags: string[]) =>
      asBob('h1', 'stack', 'deploy', '--detach', '-c', file, ...flags, 'shop');
    await deploy('--with-registry-auth');
    await writeFile(join(cluster.folder, 'registry', 'htpasswd'), HTPASSWD.replace(USERNAME, 'alice'));
    await assert.rejects(deploy(), /has refused the login/);
    await assert.rejects(
      asBob('h1', 'service', 'update', '--detach', '--image', reference, 'shop_web'),
      /has refused the login/,
    );
    await deploy('--resolve-image', 'changed');
    await asBob('h1', 'service', 'update', '--detach', '--env-add', 'A=b', 'shop_web');
  });
});
