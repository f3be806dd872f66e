import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { projectRoot } from '../../../platform/project.ts';
import { execInHost } from '../../../playground/playground.ts';
import { readContract } from '../../../proto/generator/contract.ts';
import { whyNoDocker } from '../../docker-clients/docker-cli.ts';
import { servicesWithEverySetting } from '../../samples/every-setting.ts';
import {
  ask,
  bringUp,
  eventually,
  nodeOf,
  requireSkep,
  serviceOf,
  skip,
  type TestCluster,
} from '../test-cluster.ts';
import { bringUpRelease } from './mixed-cluster.ts';
import {
  buildRelease,
  FIRST_RELEASE,
  FOURTH_RELEASE,
  isInHistory,
  PRESENT,
  SECOND_RELEASE,
  THIRD_RELEASE,
} from './release.ts';

const SPECS = servicesWithEverySetting('hello-web:1', ['/bin/busybox', 'true']);
const noHistory = (await isInHistory(FIRST_RELEASE))
  ? false
  : 'the releases are not in the history of this checkout';

let cluster: TestCluster;
type Client = (...words: string[]) => Promise<string>;

/** Returns a function that runs the program on the manager, and returns what it printed to standard error. */
function clientAt(program: string): Client {
  return async (...words) => {
    const { exitCode, stderr } = await execInHost(cluster.name, 'h1', [program, ...words], {
      timeoutMs: 60_000,
    });
    assert.equal(exitCode, 0, `${words.join(' ')}: ${stderr}`);
    return stderr;
  };
}

const clientOf = async (commit: string) => clientAt(join((await buildRelease(commit)).root, 'bin', 'skep'));
const present = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
const specOf = async (name: string) => (await serviceOf(cluster, name)).spec;

function untilMigrated(name: string): Promise<void> {
  return eventually(`the commands of ${name} have ended`, async () => {
    const { phase = 'done' } = (await serviceOf(cluster, name)).deployment ?? {};
    return phase === 'done' ? '' : phase;
  });
}

/** Docker's client sends the variables in random order. */
function sorted({ task, ...spec }: ServiceSpec): ServiceSpec {
  return { ...spec, task: { ...task, container: { ...task.container, env: task.container.env.toSorted() } } };
}

async function changeEachService(
  client: Client,
  { scalesJobs }: { readonly scalesJobs: boolean },
): Promise<void> {
  for (const { name } of SPECS) {
    let expected: ServiceSpec = await specOf(name);
    const { mode, task } = expected;
    assert.ok('replicas' in mode);
    if (mode.kind === 'replicated' || scalesJobs) {
      // A fixed address allows one task.
      const replicas = name === 'fixed' ? 1 - mode.replicas : mode.replicas + 1;
      await client('service', 'scale', '--detach', `${name}=${replicas}`);
      expected = { ...expected, mode: { ...mode, replicas } };
      assert.deepEqual(await specOf(name), expected);
    }
    await client('service', 'update', '--detach', '--env-add', 'B=2', name);
    const container = { ...task.container, env: [...task.container.env, 'B=2'] };
    assert.deepEqual(sorted(await specOf(name)), sorted({ ...expected, task: { ...task, container } }));
    await untilMigrated(name);
    await client('service', 'rollback', '--detach', name);
    assert.deepEqual(await specOf(name), expected);
  }
}

async function changeNodeAndSwarm(client: Client, count: number): Promise<void> {
  const node = (await nodeOf(cluster, 'h1')).spec;
  await client('node', 'update', '--label-add', `count=${count}`, 'h1');
  assert.deepEqual((await nodeOf(cluster, 'h1')).spec, { ...node, labels: { count: `${count}` } });
  const swarm = async () => (await ask(cluster, (control) => control.getCluster({}))).spec;
  const stored = await swarm();
  await client('swarm', 'update', '--task-history-limit', `${count}`);
  assert.deepEqual(await swarm(), { ...stored, taskHistoryLimit: count });
}

async function createObjects(): Promise<void> {
  const file = join(cluster.folder, 'file');
  await writeFile(file, 'content');
  for (const kind of ['secret', 'config']) await present(kind, 'create', 'file', file);
  await present(
    'network',
    'create',
    '-d',
    'overlay',
    '--ipv6',
    '--subnet',
    '10.1.0.0/24',
    '--subnet',
    'fd00:1::/64',
    'net',
  );
  for (const spec of SPECS)
    await ask(cluster, (control) => control.createService({ spec, noResolveImage: true }));
  await untilMigrated('migrated');
  const { id, spec } = await nodeOf(cluster, 'h1');
  await ask(cluster, async (control) => {
    await control.updateNode({ reference: id, version: 0, spec: { ...spec, name: 'first' } });
    const acme = { server: 'https://127.0.0.1:1/directory', email: 'admin@web.test' };
    const rotations = { rotateWorkerToken: false, rotateManagerToken: false, rotateUnlockKey: false };
    await control.updateCluster({
      version: 0,
      spec: { ...(await control.getCluster({})).spec, acme, replaceAfterMs: 20_000 },
      ...rotations,
    });
  });
}

describe('the clients of earlier releases', { skip: skip || noHistory }, () => {
  before(async () => {
    cluster = await bringUp('clients', { managers: 1, workers: 0 });
    await createObjects();
  });
  after(() => cluster?.close());

  it('only change what they were asked to: docker', { skip: whyNoDocker() }, async () => {
    // This stores how docker writes the settings of the swarm, which the later clients have to keep as well.
    await clientAt('docker')('swarm', 'update', '--max-snapshots', '2');
    await changeEachService(clientAt('docker'), { scalesJobs: true });
    await changeNodeAndSwarm(clientAt('docker'), 9);
  });

  it('only change what they were asked to: this version', () => changeNodeAndSwarm(present, 10));

  for (const [index, commit] of [FIRST_RELEASE, SECOND_RELEASE, THIRD_RELEASE, FOURTH_RELEASE].entries()) {
    it(`only change what they were asked to: ${commit}`, async () => {
      const client = await clientOf(commit);
      await changeEachService(client, { scalesJobs: commit !== FIRST_RELEASE });
      await changeNodeAndSwarm(client, 6 + index);
    });
  }

  it('can still remove the last setting of their own release', async () => {
    const [second, third] = [await clientOf(SECOND_RELEASE), await clientOf(THIRD_RELEASE)];
    await present(
      'service',
      'create',
      '--detach',
      '--name',
      'last',
      '--secret',
      'file',
      '--schedule',
      '0 3 29 2 *',
      '--constraint',
      'node.labels.place==nowhere',
      'hello-web:1',
    );
    assert.match(
      await second('service', 'update', '--detach', '--secret-rm', 'file', 'last'),
      /keeps schedule/,
    );
    await third('service', 'update', '--detach', '--schedule', 'none', 'last');
    const { schedule, task } = await specOf('last');
    assert.deepEqual([schedule, task.container.secrets], [undefined, undefined]);
  });

  it('keep the settings of a stack that they cannot read in its file', async () => {
    const file = join(cluster.folder, 'stack.yml');
    const deploy = async (client: Client, value: string, schedule: string) => {
      const job = `{image: "hello-web:1", environment: [A=${value}], x-schedule: ${schedule}, deploy: {mode: replicated-job}}`;
      await writeFile(file, `services: {job: ${job}}`);
      await client('stack', 'deploy', '--detach', '--resolve-image', 'never', '-c', file, 'shop');
      const spec = await specOf('shop_job');
      assert.deepEqual(spec.task.container.env, [`A=${value}`]);
      return spec.schedule;
    };
    const schedule = await deploy(present, '1', '{cron: 0 3 29 2 *, timeout: 1h}');
    assert.deepEqual(await deploy(await clientOf(SECOND_RELEASE), '2', '0 3 29 2 *'), schedule);
    assert.deepEqual(await deploy(await clientOf(THIRD_RELEASE), '3', '0 4 29 2 *'), {
      ...schedule,
      cron: '0 4 29 2 *',
    });
  });

  it(`find the fields under the names that ${THIRD_RELEASE} uses in JSON lines`, async () => {
    const namesIn = async (root: string) =>
      (await readContract(join(root, 'proto'))).messages.flatMap(({ name, fields }) =>
        fields.map((field) => `${name}.${field.name} ${field.number}`),
      );
    const current = new Set(await namesIn(projectRoot()));
    const released = await namesIn((await buildRelease(THIRD_RELEASE)).root);
    assert.deepEqual(
      released.filter((name) => !current.has(name)),
      [],
    );
  });
});

describe('an earlier client of managers with different versions', { skip: skip || noHistory }, () => {
  it('loses no setting, whichever of them leads', async () => {
    const third = await buildRelease(THIRD_RELEASE);
    const program = join((await buildRelease(SECOND_RELEASE)).root, 'bin', 'skep');
    const mixed = await bringUpRelease('forward', { managers: 3, workers: 0 }, third);
    try {
      const update = (host: string) =>
        execInHost(mixed.name, host, [
          program,
          'service',
          'update',
          '--detach',
          '--label-add',
          `on=${host}`,
          'job',
        ]);
      const stored = async () => {
        const { labels, schedule } = (await serviceOf(mixed, 'job')).spec;
        return [labels.on, schedule?.cron];
      };
      const leads = async (host: string) => (await nodeOf(mixed, host)).manager?.leader === true;
      await mixed.run('h1', 'service', 'create', '--name', 'job', '--schedule', '0 3 29 2 *', 'hello-web:1');
      const follower = (await leads('h2')) ? 'h3' : 'h2';
      await mixed.install(follower, PRESENT);
      assert.equal((await update(follower)).exitCode, 0);
      assert.deepEqual(await stored(), [follower, '0 3 29 2 *']);
      await mixed.install(follower === 'h2' ? 'h3' : 'h2', PRESENT);
      await eventually('an upgraded manager leads', async () => {
        if ((await leads('h2')) || (await leads('h3'))) return '';
        await mixed.install('h1', third);
        return 'h1 leads';
      });
      assert.match((await update('h1')).stderr, /would lose schedule.*already upgraded/s);
      await mixed.run('h1', 'service', 'update', '--detach', '--label-add', 'on=third', 'job');
      assert.deepEqual(await stored(), ['third', '0 3 29 2 *']);
    } finally {
      await mixed.close();
    }
  });
});
