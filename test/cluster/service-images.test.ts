import assert from 'node:assert/strict';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import { CLIENT_HOST, hostPaths } from '../../playground/core/names.ts';
import { connectLocal } from '../../playground/form.ts';
import { down, execInHost, up } from '../../playground/playground.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';
import { PASSWORD, reasonToSkip, startRegistry, type TestRegistry, USERNAME } from '../registry/programs.ts';
import { awaitUp, eventually, nodeOf, serviceOf, skip, type TestCluster, tasksOf } from './test-cluster.ts';

const [MANAGER, WORKER, OTHER] = ['h1', 'h2', 'h3'] as const;
const TIMEOUT_MS = 60_000;

describe('images of services', { skip: skip || reasonToSkip() }, () => {
  const name = `t-service-images-${process.pid}`;
  let cluster: TestCluster;
  let registry: TestRegistry;
  let archive: string;

  async function run(host: string, ...words: string[]) {
    const environment = `DOCKER_CONFIG=${join(cluster.folder, 'docker')}`;
    return execInHost(name, host, ['env', environment, 'skep', ...words], { timeoutMs: TIMEOUT_MS });
  }
  async function must(host: string, ...words: string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await run(host, ...words);
    assert.equal(exitCode, 0, `skep ${words.join(' ')}: ${stderr}${stdout}`);
    return stdout;
  }
  const create = (service: string, ...words: string[]) =>
    run(MANAGER, 'service', 'create', '--detach', '--name', service, '--stop-grace-period', '0s', ...words);

  before(async () => {
    const folder = await mkdtemp(join(tmpdir(), `skep-${name}-`));
    const close = closeInAnyCase(async () => {
      await down(name);
      await rm(folder, { recursive: true, force: true });
    });
    const cgroup = `/${hostPaths(name, '{host}').cgroup}/containers`;
    const state = await up({
      isOffline: true,
      name,
      managers: 1,
      workers: 2,
      daemon: [
        join(projectRoot(), 'bin', 'skepd'),
        ...['--hostname', '{host}', '--cgroup-parent', cgroup, '--insecure-registry', '172.30.0.0/16'],
      ],
    });
    const hosts = state.hosts.map(({ host }) => host).filter((host) => host !== CLIENT_HOST);
    cluster = { name, state, hosts, folder, close };
    registry = await startRegistry('password', state);
    archive = join(folder, 'image.tar');
    const script = join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh');
    await requireCommand(['sh', script, archive, '1']);
    for (const host of hosts) {
      await eventually(`${host} answers`, async () => {
        const { exitCode, stderr } = await run(host, 'info');
        return exitCode === 0 ? '' : stderr;
      });
    }
    const address = (host: string) => state.hosts.find((each) => each.host === host)?.address ?? '';
    await must(MANAGER, 'swarm', 'init', '--advertise-addr', address(MANAGER));
    const token = (await must(MANAGER, 'swarm', 'join-token', '-q', 'worker')).trim();
    for (const host of [WORKER, OTHER]) {
      const own = ['--advertise-addr', address(host)];
      await must(host, 'swarm', 'join', '--token', token, ...own, address(MANAGER));
    }
  });
  after(async () => {
    await cluster?.close();
    await registry?.close();
  });

  it('are copied from one node to all others without a registry', async () => {
    await must(WORKER, 'image', 'import', archive, 'own:1', '--change', 'CMD ["/bin/hello-web"]');
    await eventually('the managers know the image', async () => {
      const { exitCode, stderr } = await create('own', '--mode', 'global', 'own:1');
      if (exitCode !== 0 || stderr === '') return stderr;
      await must(MANAGER, 'service', 'rm', 'own');
      return stderr;
    });
    await awaitUp(cluster, 'own', 3);
    const { container } = (await serviceOf(cluster, 'own')).spec.task;
    assert.equal(container.image, 'own:1');
    assert.match(container.imageId ?? '', /^sha256:/);
    assert.match(await must(OTHER, 'image', 'ls'), /own +1 /);
  });

  it('lose their names on the managers before the call that removes them ends', async () => {
    const names = ['brief:1', 'brief:2', 'brief:3'];
    for (const one of names) await must(WORKER, 'image', 'tag', 'own:1', one);
    // Without the command line, because a node pauses only briefly between two reports.
    const worker = connectLocal(name, WORKER);
    for (const reference of names) {
      await worker.removeImage({ reference, force: false });
      const { description } = await nodeOf(cluster, WORKER);
      assert.ok(!description?.images.some(({ references }) => references.includes(reference)), reference);
    }
  });

  it('of a private registry are pulled with the login of the user, and by digest', async () => {
    const image = `${registry.host}/team/web:1`;
    await must(WORKER, 'image', 'tag', 'own:1', image);
    await must(WORKER, 'login', '-u', USERNAME, '-p', PASSWORD, registry.host);
    await must(WORKER, 'image', 'push', image);
    await must(WORKER, 'image', 'rm', image);
    // A different image from the one on the nodes, so that only the registry has it.
    await must(
      WORKER,
      'image',
      'import',
      archive,
      image,
      '--change',
      'ENV FRESH=yes',
      '--change',
      'CMD ["/bin/hello-web"]',
    );
    await must(WORKER, 'image', 'push', image);
    await must(WORKER, 'image', 'rm', image);

    const only = ['--constraint', `node.hostname==${OTHER}`];
    const { exitCode, stderr } = await create('team', '--with-registry-auth', ...only, image);
    assert.deepEqual([exitCode, stderr], [0, '']);
    await awaitUp(cluster, 'team', 1);
    const { spec, registryLogin } = await serviceOf(cluster, 'team');
    assert.match(spec.task.container.image, /^172\.30\.[0-9.]+:[0-9]+\/team\/web:1@sha256:[0-9a-f]{64}$/);
    assert.equal(registryLogin, undefined);
    const lists = (await must(MANAGER, 'service', 'ls')) + (await must(MANAGER, 'service', 'ps', 'team'));
    assert.ok(lists.includes(image) && !lists.includes('sha256:'), lists);
    assert.ok(!(await must(MANAGER, 'service', 'inspect', 'team')).includes(PASSWORD));

    await must(
      MANAGER,
      'service',
      'update',
      '--detach',
      '--constraint-rm',
      only[1] ?? '',
      '--replicas',
      '3',
      'team',
    );
    await awaitUp(cluster, 'team', 3);
    for (const host of [WORKER, OTHER])
      assert.deepEqual(await filesWith(hostPaths(name, host).data, PASSWORD), []);
  });

  it('are pulled before an update stops tasks, and a rollback skips versions without an image', async () => {
    const update = (...words: string[]) => must(MANAGER, 'service', 'update', '--detach', ...words, 'calm');
    const statusIs = (state: string, message: RegExp) =>
      eventually(`the update is ${state}`, async () => {
        const { updateStatus } = await serviceOf(cluster, 'calm');
        const isSo = updateStatus?.state === state && message.test(updateStatus.message);
        return isSo ? '' : `${updateStatus?.state}: ${updateStatus?.message}`;
      });
    const port = ['--publish', 'mode=host,published=8095,target=8080'];
    const policy = ['--update-monitor', '1s', '--rollback-monitor', '1s', '--update-parallelism', '0'];
    const created = await create('calm', '--replicas', '3', ...port, ...policy, 'own:1');
    assert.equal(created.exitCode, 0, created.stderr);
    const first = (await awaitUp(cluster, 'calm', 3)).map(({ id }) => id);
    for (const name of ['none:1', 'none:2']) {
      await update('--image', `${registry.host}/team/${name}`);
      await statusIs('paused', new RegExp(`update paused: .*team/${name}`));
    }
    assert.match(await must(MANAGER, 'service', 'ps', '--no-trunc', 'calm'), /Rejected.*team\/none:2/);
    await must(MANAGER, 'service', 'rollback', '--detach', 'calm');
    await statusIs('rollback_completed', /./);
    assert.equal((await serviceOf(cluster, 'calm')).spec.task.container.image, 'own:1');
    assert.deepEqual(
      (await awaitUp(cluster, 'calm', 3)).map(({ id }) => id),
      first,
      'no task was replaced',
    );

    // The port is in use on every node, because the old task runs until the new one has started.
    await update('--update-order', 'start-first', '--env-add', 'NEXT=yes');
    await statusIs('updating', /host port 8095\/tcp in use on 3 nodes\).*--update-order stop-first/);
    await update('--update-order', 'stop-first');
    await statusIs('completed', /./);
    const last = await awaitUp(cluster, 'calm', 3);
    assert.ok(last.every(({ spec }) => spec.container.env.includes('NEXT=yes')));
    await must(MANAGER, 'service', 'rm', 'calm');
  });

  it('that cannot be pulled cause a warning, and an error in the task', async () => {
    const image = `${registry.host}/team/secret:1`;
    const { exitCode, stderr } = await create('secret', '--restart-condition', 'none', image);
    assert.equal(exitCode, 0);
    assert.match(stderr, /could not be accessed on a registry to record its digest/);
    await eventually('the task is rejected', async () => {
      const [task] = await tasksOf(cluster, 'secret');
      return task?.status.state === 'REJECTED' ? '' : (task?.status.state ?? 'no task');
    });
    const shown = await must(MANAGER, 'service', 'ps', '--no-trunc', 'secret');
    assert.match(shown, /cannot pull .+: registry 172\.30\.[0-9.:]+ says .+authentication required/);
  });

  it('keeps the image of a service without tasks in a prune on a manager', async () => {
    const imported = async (version: number) =>
      (await must(MANAGER, 'image', 'import', '--change', `ENV V=${version}`, archive, 'idle:1')).trim();
    const first = await imported(1);
    assert.equal((await create('idle', '--replicas', '0', 'idle:1', 'true')).exitCode, 0);
    await imported(2);
    await must(MANAGER, 'image', 'prune', '-f');
    await must(MANAGER, 'image', 'inspect', first);
    await must(MANAGER, 'service', 'rm', 'idle');
    await eventually('a prune removes the image', async () => {
      await must(MANAGER, 'image', 'prune', '-f');
      return (await run(MANAGER, 'image', 'inspect', first)).exitCode === 1 ? '' : 'it stays';
    });
  });
});

/** Returns the files below a folder that contain a text. */
async function filesWith(folder: string, text: string): Promise<readonly string[]> {
  const found: string[] = [];
  for (const entry of await readdir(folder, { withFileTypes: true, recursive: true })) {
    const path = join(entry.parentPath, entry.name);
    if (!entry.isFile() || path.includes('/image/') || path.includes('/containers/')) continue;
    if ((await readFile(path).catch(() => Buffer.of())).includes(text)) found.push(path);
  }
  return found;
}
