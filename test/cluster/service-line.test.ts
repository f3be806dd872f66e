import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { type Stage, sendRequests, startLoad } from '../../demo/steps.ts';
import type { Task } from '../../lib/domain/objects.ts';
import { projectRoot } from '../../platform/project.ts';
import { execInHost, startHost, stopHost } from '../../playground/playground.ts';
import {
  awaitUp,
  bringUp,
  containersOf,
  containersOn,
  eventually,
  formatContainer,
  formatTask,
  importArchive,
  importHelloWeb,
  isUp,
  nodeOf,
  pause,
  requireSkep,
  serviceOf,
  skep,
  skip,
  type TestCluster,
  tasksOf,
  withServiceOn,
} from './test-cluster.ts';

const MANAGER = 'h1';
const LAST = 'h3';
/** Enough requests to reach each of a few replicas. */
const PROBES = 60;
const PER_SECOND = 60;
const PRINT_ADDRESSES =
  'while :; do echo VIP $(nslookup echo); echo TASKS $(nslookup tasks.echo); wget -q -O - http://echo:8080/; sleep 0.5; done';

describe('a service in a cluster', { skip }, () => {
  let cluster: TestCluster;
  let stage: Stage;

  before(async () => {
    cluster = await bringUp('line', { managers: 1, workers: 2, replaceAfter: '0s' });
    await importHelloWeb(cluster, '2');
    const silent = () => undefined;
    const screen = {
      ...{ title: silent, step: silent, command: silent, success: silent, detail: silent },
      ...{ failure: silent, end: silent },
    };
    stage = {
      screen,
      playground: cluster.state,
      folder: cluster.folder,
      signal: AbortSignal.timeout(300_000),
    };
  });

  after(() => cluster?.close());

  const manage = (...words: string[]) => requireSkep(cluster, MANAGER, ...words);

  /** Creates a service for one test. */
  const withService = (name: string, words: readonly string[], use: () => Promise<void>) =>
    withServiceOn(cluster, name, ['--drain', '0s', ...words], use);

  async function hostsOf(tasks: readonly Task[]): Promise<readonly string[]> {
    const nodes = await Promise.all(cluster.hosts.map((host) => nodeOf(cluster, host)));
    return tasks
      .map(({ nodeId }) => nodes.find(({ id }) => id === nodeId)?.description?.hostname ?? nodeId)
      .sort();
  }

  it('responds on every host, sees client addresses, and is scaled and updated without failed requests', async () => {
    const flags = [
      '--replicas',
      '3',
      '--publish',
      '8080:8080',
      '--env',
      'TASK_NAME={{.Service.Name}}.{{.Task.Slot}}',
    ];
    const update = [
      '--update-order',
      'start-first',
      '--update-parallelism',
      '2',
      '--update-monitor',
      '500ms',
    ];
    // Without a health check, a task would get connections before its program listens.
    const health = [
      '--health-cmd',
      'wget -q -O /dev/null http://127.0.0.1:8080/healthz',
      '--health-start-period',
      '30s',
      '--health-start-interval',
      '100ms',
    ];
    await withService('web', [...flags, ...update, ...health, 'hello-web:1'], async () => {
      const client = cluster.state.hosts.find(({ role }) => role === 'client')?.address ?? '';
      await manage('service', 'scale', '--quiet', 'web=4');
      for (const host of cluster.hosts) {
        const summary = await sendRequests(stage, [host], PER_SECOND * 2, PROBES);
        assert.equal(summary.failures, 0, JSON.stringify(summary.reasons));
        assert.deepEqual(Object.keys(summary.tasks).sort(), ['web.1', 'web.2', 'web.3', 'web.4'], host);
        assert.deepEqual(Object.keys(summary.clients), [client], host);
      }
      const load = await startLoad(stage, cluster.hosts, PER_SECOND);
      await pause(300);
      await manage('service', 'update', '--quiet', '--image', 'hello-web:2', 'web');
      await pause(300);
      const summary = await load.stop();
      assert.equal(summary.failures, 0, JSON.stringify(summary.reasons));
      assert.deepEqual(Object.keys(summary.versions).sort(), ['1', '2']);
      const tasks = await awaitUp(cluster, 'web', 4);
      assert.ok(tasks.every(({ spec }) => spec.container.image === 'hello-web:2'));
      const listed = await manage('service', 'ls');
      assert.match(listed, /web\s+replicated\s+4\/4\s+hello-web:2\s+\*:8080->8080\/tcp/);
    });
  });

  it('can run as a job, and a plan shows the effect of a change', async () => {
    const job = ['--name', 'job', '--mode', 'replicated-job', '--replicas', '3', '--max-concurrent', '2'];
    await manage('service', 'create', '--quiet', ...job, '--entrypoint', 'true', 'hello-web:1');
    try {
      assert.match(await manage('service', 'ls'), /job\s+replicated job\s+0\/0 \(3\/3 completed\)/);
      const plan = await skep(cluster, MANAGER, 'service', 'plan', 'scale', '--format', 'json', 'job=4');
      assert.equal(plan.exitCode, 1);
      const { tasks } = JSON.parse(plan.stdout);
      assert.deepEqual([tasks.length, tasks[0].task, tasks[0].action], [1, 'job.4', 'start']);
      await manage('service', 'scale', '--quiet', 'job=4');
      assert.match(await manage('service', 'ls'), /\(4\/4 completed\)/);
    } finally {
      await manage('service', 'rm', 'job');
    }
  });

  it('replaces tasks of lower priority, and task explain shows the reason', async () => {
    const cpus = ((await nodeOf(cluster, LAST)).description?.nanoCpus ?? 0) / 1e9;
    const whole = ['--constraint', `node.hostname==${LAST}`, '--reserve-cpu', String(cpus), 'hello-web:1'];
    await withService('low', whole, async () => {
      await withService('high', ['--priority', '1', ...whole], async () => {
        const [high] = await awaitUp(cluster, 'high', 1);
        const stopped = (await tasksOf(cluster, 'low')).find(
          ({ desiredState }) => desiredState === 'SHUTDOWN',
        );
        assert.equal(stopped?.madeRoomFor, `high.1.${high?.id}`);
        const explained = await manage('task', 'explain', 'low.1');
        assert.match(explained, /the previous task made room for high\.1\./);
        assert.match(explained, /^cpu +1 +h3 +needs \d+ CPUs; at most 0 are free on one node \(h3\)$/m);
      });
      await awaitUp(cluster, 'low', 1);
    });
  });

  it('is deployed with a stack, is unchanged without changes in the file, and is removed with it', async () => {
    const file = join(projectRoot(), 'cluster-examples', 'hello-web', 'stack.yml');
    const deploy = () => manage('stack', 'deploy', '-c', file, 'hello');
    assert.match(await deploy(), /Creating network hello_default\n.*verify: 2 of 2 services running\n$/s);
    const tasks = await tasksOf(cluster, 'hello_web');
    assert.match(await deploy(), /^No changes in hello\n/);
    assert.deepEqual(await tasksOf(cluster, 'hello_web'), tasks);
    await manage('stack', 'rm', 'hello');
    // Deploy again, to check that nothing of the removed stack causes a conflict.
    await deploy();
    assert.match(await manage('stack', 'rm', 'hello'), /verify: removed hello\n$/);
    assert.deepEqual((await containersOf(cluster)).map(formatContainer), []);
  });

  it('is found by name on a shared network, and has logs', async () => {
    await manage('network', 'create', '--driver', 'overlay', 'shared');
    try {
      const echo = [
        '--network',
        'shared',
        '--replicas',
        '2',
        '--env',
        'TASK_NAME={{.Service.Name}}.{{.Task.Slot}}',
        'hello-web:1',
      ];
      await withService('echo', echo, async () => {
        const vip = (await serviceOf(cluster, 'echo')).endpoint?.vips[0]?.address ?? 'none';
        const addresses = (await tasksOf(cluster, 'echo')).flatMap(({ attachments }) =>
          attachments.map(({ address }) => address),
        );
        assert.equal(addresses.length, 2);
        // One client on every host, so that names are also resolved for other hosts.
        const client = [
          '--mode',
          'global',
          '--stop-signal',
          'SIGKILL',
          '--network',
          'shared',
          'hello-web:1',
          'sh',
          '-c',
          PRINT_ADDRESSES,
        ];
        await withService('client', client, async () => {
          const resolvers = await awaitUp(cluster, 'client', 3);
          assert.deepEqual(await hostsOf(resolvers), [...cluster.hosts]);
          await eventually('the tasks on every host find all addresses', async () => {
            const logs = await manage('service', 'logs', 'client');
            const wanted = cluster.hosts.flatMap((host) => [
              `${host}.*VIP .*${vip}`,
              ...addresses.map((address) => `${host}.*TASKS .*${address}`),
              `${host}.*task=echo\\.1 `,
              `${host}.*task=echo\\.2 `,
            ]);
            const missing = wanted.filter((pattern) => !new RegExp(pattern).test(logs));
            return missing.length === 0 ? '' : `no ${missing.join(', ')} in ${logs.slice(-1_500)}`;
          });
        });
      });
    } finally {
      await eventually(
        'the network is free',
        async () => (await skep(cluster, MANAGER, 'network', 'rm', 'shared')).stderr,
      );
    }
  });

  it('can read secrets and configs, which are never written to a disk', async () => {
    const value = `value-${process.pid}-of-a-secret`;
    const [secret, config] = ['key', 'site'].map((name) => join(cluster.folder, name));
    await writeFile(secret ?? '', value);
    await writeFile(config ?? '', 'on {{.Node.Hostname}}');
    await manage('secret', 'create', 'key', secret ?? '');
    await manage('config', 'create', '--template-driver', 'golang', 'site', config ?? '');
    // The last echo ends the line, so that the log contains it.
    const read = 'id -u; cat /run/secrets/key /srv/site; echo; exec sleep 1000';
    const files = ['--secret', 'source=key,uid=1000,mode=0400', '--config', 'source=site,target=/srv/site'];
    const place = ['--user', '1000', '--constraint', `node.hostname==${LAST}`, '--stop-grace-period', '0s'];
    await withService('holder', [...files, ...place, 'hello-web:1', 'sh', '-c', read], async () => {
      await eventually('the task reads both values', async () => {
        const logs = await manage('service', 'logs', '--raw', 'holder');
        return logs.includes(`1000\n${value}on ${LAST}`) ? '' : logs;
      });
      await writeFile(secret ?? '', `${value}-later`);
      await manage('secret', 'update', 'key', secret ?? '');
      await eventually('the next task reads both values', async () => {
        const logs = await manage('service', 'logs', '--raw', 'holder');
        return logs.includes(`1000\n${value}-lateron ${LAST}`) ? '' : logs;
      });
      // Only the output of the task may contain either version.
      const search = ['grep', '-rl', '--exclude=*-json.log*', value, '/var/lib/skep', '/run/skep'];
      const { exitCode, stdout } = await execInHost(cluster.name, LAST, search);
      assert.deepEqual([exitCode, stdout], [1, '']);
      assert.match((await skep(cluster, MANAGER, 'secret', 'rm', 'key')).stderr, /in use by service holder/);
    });
    await manage('secret', 'rm', 'key');
    await manage('config', 'rm', 'site');
  });

  it('is rolled back after a failed update', async () => {
    const archive = join(cluster.folder, 'hello-web-1.tar');
    await importArchive(cluster, archive, 'hello-web:broken', 'CMD ["/bin/false"]');
    const policy = [
      '--update-failure-action',
      'rollback',
      '--update-monitor',
      '1s',
      '--rollback-monitor',
      '0s',
      '--restart-delay',
      '0s',
    ];
    await withService('fragile', ['--replicas', '2', ...policy, 'hello-web:1'], async () => {
      const update = await skep(
        cluster,
        MANAGER,
        'service',
        'update',
        '--quiet',
        '--image',
        'hello-web:broken',
        'fragile',
      );
      assert.equal(update.exitCode, 1, `an update that was rolled back is not a success: ${update.stderr}`);
      assert.match(update.stderr, /roll/);
      await eventually('the rollback', async () => {
        const { updateStatus } = await serviceOf(cluster, 'fragile');
        return updateStatus?.state === 'rollback_completed'
          ? ''
          : `${updateStatus?.state} ${updateStatus?.message}`;
      });
      const tasks = await awaitUp(cluster, 'fragile', 2);
      assert.ok(tasks.every(({ spec }) => spec.container.image === 'hello-web:1'));
      assert.match(await manage('service', 'ps', '--no-trunc', 'fragile'), /hello-web:broken.*exit \(1\)/);
      const template = '{{.Revision}} {{.By}}, {{.Outcome}}';
      assert.equal(
        await manage('service', 'history', '--format', template, 'fragile'),
        '3 automatic rollback, ran\n2 h1, failed\n1 h1, ran\n',
      );
    });
  });

  it('can end by itself, and the command waits and reports the result', async () => {
    const create = (name: string, ...words: string[]) =>
      skep(cluster, MANAGER, 'service', 'create', '--name', name, '--replicas', '2', ...words);
    try {
      const done = await create('chore', '--restart-condition', 'on-failure', 'hello-web:1', 'true');
      assert.deepEqual([done.exitCode, done.stderr], [0, '']);
      const flags = ['--quiet', '--restart-delay', '0s', '--restart-max-attempts', '1'];
      const failed = await create('mishap', ...flags, 'hello-web:1', 'sh', '-c', 'exit 3');
      assert.equal(failed.exitCode, 1);
      assert.match(failed.stderr, /task mishap\.\d\.\S+ failed, .*non-zero exit \(3\)/);
    } finally {
      await manage('service', 'rm', 'chore', 'mishap');
    }
  });

  it('replaces a task whose health check fails', async () => {
    const check = 'test ! -e /signals/sick-$TASK';
    const health = ['--health-cmd', check, '--health-interval', '200ms', '--health-retries', '2'];
    const mount = ['--mount', `type=bind,source=${cluster.folder},target=/signals,readonly`];
    const flags = [...health, ...mount, '--env', 'TASK={{.Task.ID}}', '--restart-delay', '0s'];
    await withService('patient', [...flags, 'hello-web:1'], async () => {
      const [first] = await awaitUp(cluster, 'patient', 1);
      await writeFile(join(cluster.folder, `sick-${first?.id}`), '');
      await eventually('another task', async () => {
        const tasks = await tasksOf(cluster, 'patient');
        const sick = tasks.find(({ id }) => id === first?.id);
        const replaced = tasks.some((task) => isUp(task) && task.id !== first?.id);
        const isReported = /unhealthy/.test(sick?.status.error ?? '');
        return replaced && isReported ? '' : tasks.map(formatTask).join('; ');
      });
    });
  });

  it('waits for a node that matches its constraint, and shows the reason', async () => {
    const flags = ['--constraint', 'node.labels.disk==ssd', '--detach', '--replicas', '2', 'hello-web:1'];
    await withService('picky', flags, async () => {
      await eventually('the reason', async () => {
        const tasks = await tasksOf(cluster, 'picky');
        const reasons = tasks.filter(({ status }) => /no suitable node/.test(status.error ?? status.message));
        return reasons.length === 2 ? '' : `none yet; ${tasks.map(formatTask).join('; ')}`;
      });
      await manage('node', 'update', '--label-add', 'disk=ssd', 'h2');
      assert.deepEqual(await hostsOf(await awaitUp(cluster, 'picky', 2)), ['h2', 'h2']);
      await manage('node', 'update', '--label-rm', 'disk', 'h2');
      await eventually('the task stops when the constraint is violated', async () =>
        (await tasksOf(cluster, 'picky')).filter(isUp).map(formatTask).join('; '),
      );
    });
  });

  it('moves its tasks from a drained node', async () => {
    await withService('mover', ['--replicas', '6', 'hello-web:1'], async () => {
      assert.ok((await hostsOf(await awaitUp(cluster, 'mover', 6))).includes(LAST));
      await manage('node', 'update', '--availability', 'drain', LAST);
      try {
        await eventually('all tasks on the other nodes', async () => {
          const hosts = await hostsOf((await tasksOf(cluster, 'mover')).filter(isUp));
          return hosts.length === 6 && !hosts.includes(LAST) ? '' : `they are on ${hosts.join(', ')}`;
        });
        await eventually('no container is left', async () =>
          (await containersOn(cluster, LAST)).map(formatContainer).join('; '),
        );
      } finally {
        await manage('node', 'update', '--availability', 'active', LAST);
      }
    });
  });

  it('replaces the tasks of a host that lost power, and uses the host again after its return', async () => {
    await withService('robust', ['--replicas', '3', 'hello-web:1'], async () => {
      assert.deepEqual(await hostsOf(await awaitUp(cluster, 'robust', 3)), [...cluster.hosts]);
      await stopHost(cluster.name, LAST);
      try {
        await eventually('all tasks run on the remaining hosts', async () => {
          const hosts = await hostsOf((await tasksOf(cluster, 'robust')).filter(isUp));
          return hosts.length === 3 && !hosts.includes(LAST) ? '' : `they are on ${hosts.join(', ')}`;
        });
        assert.equal((await nodeOf(cluster, LAST)).status.state, 'down');
      } finally {
        await startHost(cluster.name, LAST);
      }
      await eventually('the host is ready', async () => {
        const { status } = await nodeOf(cluster, LAST);
        return status.state === 'ready' ? '' : `${status.state} ${status.message}`;
      });
      assert.deepEqual(await containersOn(cluster, LAST), []);
      await manage('service', 'scale', '--quiet', 'robust=6');
      assert.ok((await hostsOf(await awaitUp(cluster, 'robust', 6))).includes(LAST), 'it gets tasks again');
    });
  });

  it('moves its task from a node that leaves the swarm, and the node can join again', async () => {
    await withService('stayer', ['--replicas', '3', 'hello-web:1'], async () => {
      const node = await nodeOf(cluster, LAST);
      await requireSkep(cluster, LAST, 'swarm', 'leave');
      assert.deepEqual(await containersOn(cluster, LAST), [], 'its containers end with its membership');
      await eventually('the node is down, and its task runs on another one', async () => {
        const { status } = await nodeOf(cluster, LAST);
        const hosts = await hostsOf((await tasksOf(cluster, 'stayer')).filter(isUp));
        return status.state === 'down' && hosts.length === 3
          ? ''
          : `${status.state}, tasks on ${hosts.join(', ')}`;
      });
      await manage('node', 'rm', node.id);
      const token = (await manage('swarm', 'join-token', '--quiet', 'worker')).trim();
      await requireSkep(
        cluster,
        LAST,
        'swarm',
        'join',
        '--token',
        token,
        `${cluster.state.hosts[0]?.address}:2377`,
      );
      await eventually('the node is ready again', async () => {
        const { status, id } = await nodeOf(cluster, LAST);
        assert.notEqual(id, node.id);
        return status.state === 'ready' ? '' : status.state;
      });
      const refused = await skep(cluster, MANAGER, 'swarm', 'leave');
      assert.equal(refused.exitCode, 1);
      assert.match(refused.stderr, /manager/);
    });
  });
});
