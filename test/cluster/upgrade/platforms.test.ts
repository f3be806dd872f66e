import assert from 'node:assert/strict';
import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { digestOf } from '../../../lib/images/digest.ts';
import { execInHost } from '../../../playground/playground.ts';
import { elfProgram } from '../../agent/images/store/elf-program.ts';
import { reasonToSkip, startRegistry, type TestRegistry } from '../../registry/programs.ts';
import {
  awaitUp,
  eventually,
  formatTask,
  skip as needsRoot,
  nodeOf,
  serviceOf,
  tasksOf,
} from '../test-cluster.ts';
import { bringUpRelease, type MixedCluster } from './mixed-cluster.ts';
import { buildRelease, FOURTH_RELEASE, isInHistory, PRESENT } from './release.ts';

const [MANIFEST, INDEX] = ['v2', 'list.v2'].map(
  (kind) => `application/vnd.docker.distribution.manifest.${kind}+json`,
);
const ON_H1 = ['--constraint', 'node.hostname==h1'];
/** The daemon of h2 takes its processor for arm64. Only /server of an arm64 image is not for the real one. */
const AS_ARM = `Object.defineProperty(process, 'arch', { value: 'arm64' });`;

const skip =
  needsRoot ||
  reasonToSkip() ||
  (process.arch !== 'x64' && 'needs an amd64 machine') ||
  (!(await isInHistory(FOURTH_RELEASE)) && '0.4.0 is not in the history of this checkout');

describe('a swarm with two kinds of processors, from release 0.4.0 on', { skip }, () => {
  let cluster: MixedCluster;
  let registry: TestRegistry;
  const named = (tag: string) => `${registry.host}/web:${tag}`;

  async function onH1(...argv: string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await execInHost(cluster.name, 'h1', argv, { timeoutMs: 120_000 });
    assert.equal(exitCode, 0, `${argv.join(' ')}: ${stdout}${stderr}`);
    return stdout + stderr;
  }
  const create = (name: string, ...words: string[]) =>
    onH1('skep', 'service', 'create', '--detach', '--name', name, ...words);
  const update = (...words: string[]) => onH1('skep', 'service', 'update', '--detach', ...words);
  const builtFor = async (name: string) => {
    const [task] = await awaitUp(cluster, name, 1);
    return (await onH1('skep', 'exec', task?.id ?? '', 'sh', '-c', 'echo $BUILT_FOR')).trim();
  };
  const awaitTask = (name: string, pattern: RegExp) =>
    eventually(`a task of ${name} has ${pattern}`, async () => {
      const statuses = JSON.stringify((await tasksOf(cluster, name)).map(({ status }) => status));
      return pattern.test(statuses) ? '' : statuses;
    });
  async function assertOnlyOn(host: string, name: string, count: number): Promise<void> {
    await awaitUp(cluster, name, count);
    const [tasks, { id }] = [await tasksOf(cluster, name), await nodeOf(cluster, host)];
    assert.deepEqual(
      tasks.map(({ nodeId }) => nodeId),
      Array(count).fill(id),
      tasks.map(formatTask).join('; '),
    );
  }

  /** Pushes an image for each architecture, and an index of both with the tag `tag`. */
  async function pushIndex(tag: string): Promise<void> {
    const url = `http://${registry.host}/v2/web/manifests`;
    const manifests = [];
    for (const [host, architecture] of [
      ['h1', 'amd64'],
      ['h2', 'arm64'],
    ] as const) {
      const changes = [
        '--change',
        `CMD ["${architecture === 'arm64' ? '/server' : '/bin/hello-web'}"]`,
        '--change',
        `ENV BUILT_FOR=${architecture} TAG=${tag}`,
      ];
      await cluster.run(
        host,
        'image',
        'import',
        join(cluster.folder, 'hello-web.tar'),
        named(architecture),
        ...changes,
      );
      await cluster.run(host, 'push', named(architecture));
      await cluster.run(host, 'image', 'rm', named(architecture));
      const bytes = Buffer.from(
        await onH1('curl', '-sS', '--fail-with-body', '-H', `Accept: ${MANIFEST}`, `${url}/${architecture}`),
      );
      manifests.push({
        mediaType: MANIFEST,
        digest: digestOf(bytes),
        size: bytes.length,
        platform: { os: 'linux', architecture },
      });
    }
    const index = JSON.stringify({ schemaVersion: 2, mediaType: INDEX, manifests });
    await onH1(
      'curl',
      '-sS',
      '--fail-with-body',
      '-X',
      'PUT',
      '-H',
      `Content-Type: ${INDEX}`,
      '-d',
      index,
      `${url}/${tag}`,
    );
    await cluster.run('h2', 'pull', named(tag));
  }

  /** Makes an image that declares arm64, and starts a program for amd64. */
  function crossCompile(name: string): Promise<string> {
    const changes = ['--change', 'CMD ["hello-web"]', '--change', `ENV NAME=${name}`];
    return cluster.run('h2', 'image', 'import', join(cluster.folder, 'hello-web.tar'), name, ...changes);
  }

  async function pushCrossCompiled(name: string): Promise<void> {
    await crossCompile(name);
    await cluster.run('h2', 'push', name);
    await cluster.run('h2', 'image', 'rm', name);
  }

  before(async () => {
    const release = await buildRelease(FOURTH_RELEASE);
    const flags = ['--insecure-registry', '172.30.0.0/16'];
    cluster = await bringUpRelease('cpus', { managers: 1, workers: 1 }, release, flags, { h2: AS_ARM });
    await writeFile(join(cluster.folder, 'server'), elfProgram('arm64'), { mode: 0o755 });
    await onH1('tar', '-rf', join(cluster.folder, 'hello-web.tar'), '-C', cluster.folder, 'server');
    registry = await startRegistry('none', cluster.state);
    await cluster.run('h1', 'swarm', 'update', '--dispatcher-heartbeat', '30s');
  });
  after(async () => {
    await registry?.close();
    await cluster?.close();
  });

  it('keeps its tasks, learns their platforms, and stops using a wrong copy', async () => {
    await pushIndex('1');
    await create('web', ...ON_H1, named('1'), '/bin/hello-web');
    await pushCrossCompiled(named('crossed'));
    await create('crossed', '--mode', 'global', ...ON_H1, named('crossed'));
    await create('command', ...ON_H1, named('arm64'), '/bin/hello-web');
    for (const name of ['crossed', 'command']) await awaitUp(cluster, name, 1);
    assert.equal(await builtFor('web'), 'arm64', '0.4.0 takes the wrong copy');
    const [first] = await awaitUp(cluster, 'web', 1);
    await cluster.install('h1', PRESENT);
    await eventually('the platforms are known', async () =>
      (await serviceOf(cluster, 'web')).imagePlatforms ? '' : 'not yet',
    );
    assert.equal((await awaitUp(cluster, 'web', 1))[0]?.id, first?.id);
    await create('again', ...ON_H1, named('1'));
    assert.equal(await builtFor('again'), 'amd64');
  });

  it('refuses the offer of an earlier version', async () => {
    await pushIndex('2');
    await create('second', ...ON_H1, named('2'));
    assert.equal(await builtFor('second'), 'amd64');
  });

  it('places replicas and global tasks by the platform in the registry', async () => {
    await cluster.install('h2', PRESENT);
    assert.match(await create('many', '--replicas', '4', named('amd64')), /can only run on h1/);
    await assertOnlyOn('h1', 'many', 4);
    await create('each', '--mode', 'global', '--image-policy', 'always', named('amd64'));
    await assertOnlyOn('h1', 'each', 1);
  });

  it('runs native programs, whatever their image declares', async () => {
    for (const name of ['crossed', 'command']) {
      await eventually(`the platforms of ${name} are known`, async () =>
        (await serviceOf(cluster, name)).imagePlatforms ? '' : 'not yet',
      );
      const [old] = await awaitUp(cluster, name, 1);
      await update('--force', name);
      await eventually(`${name} has a new task`, async () => {
        const tasks = await tasksOf(cluster, name);
        const isReplaced = tasks.some(({ id, status }) => id !== old?.id && status.state === 'RUNNING');
        return isReplaced ? '' : tasks.map(formatTask).join('; ');
      });
    }
    await crossCompile('built:1');
    await create('built', ...ON_H1, 'built:1');
    await assertOnlyOn('h1', 'built', 1);
    const { imagePlatforms } = await serviceOf(cluster, 'built');
    assert.deepEqual(imagePlatforms?.items[0]?.platforms, ['linux/arm64', 'linux/amd64']);
    await pushCrossCompiled(named('next'));
    assert.match(await create('next', ...ON_H1, named('next')), /no suitable node has the platform/);
    await assertOnlyOn('h1', 'next', 1);
    await eventually('the platforms are corrected', async () => {
      const known = JSON.stringify((await serviceOf(cluster, 'next')).imagePlatforms);
      return known.includes('linux/amd64') ? '' : known;
    });
  });

  it('stops no task for an image that cannot run', async () => {
    for (const [name, flags, reason] of [
      ['again', ['--no-resolve-image'], /is for linux.arm64/],
      ['second', [], /is for linux.arm64, and this node is linux.amd64/],
      ['each', [], /unsupported platform on 1 node: image \S+ is for linux.arm64/],
    ] as const) {
      const [old] = await awaitUp(cluster, name, 1);
      await update(...flags, '--image', named('arm64'), name);
      await awaitTask(name, reason);
      const kept = (await tasksOf(cluster, name)).find(({ id }) => id === old?.id);
      assert.deepEqual([kept?.desiredState, kept?.status.state], ['RUNNING', 'RUNNING']);
    }
  });

  it("obeys the platforms of Docker's client", async () => {
    const Placement = {
      Platforms: [
        { OS: 'linux', Architecture: 'x86_64' },
        { OS: 'unknown', Architecture: 'unknown' },
      ],
    };
    const spec = {
      Name: 'stated',
      Mode: { Global: {} },
      TaskTemplate: { ContainerSpec: { Image: named('2') }, Placement },
    };
    const request = [
      '-H',
      'Content-Type: application/json',
      '-d',
      JSON.stringify(spec),
      'http://skep/v1.43/services/create',
    ];
    await onH1('curl', '-sS', '--fail-with-body', '--unix-socket', '/run/skep/docker.sock', ...request);
    await assertOnlyOn('h1', 'stated', 1);
  });

  it('says where the image of skep deploy can run', async () => {
    const folder = join(cluster.folder, 'app');
    await mkdir(folder);
    await copyFile(join(cluster.folder, 'hello-web.tar'), join(folder, 'root.tar'));
    await writeFile(join(folder, 'Dockerfile'), 'FROM scratch\nADD root.tar /\nCMD ["/bin/hello-web"]\n');
    assert.match(
      await onH1('skep', 'deploy', folder),
      /is for linux.amd64, so the service can only run on h1/,
    );
    await assertOnlyOn('h1', 'app', 1);
  });
});
