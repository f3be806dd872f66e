import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec, StackLimits, Task } from '../../../lib/domain/objects.ts';
import { taskReason } from '../../../lib/services/task-reason.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';
import { initialNetworks } from '../../../manager/allocator/initial-networks.ts';
import { taskItems } from '../../../manager/dispatcher/core/assignment-set.ts';
import { isRunning } from '../../../manager/orchestrator/slots.ts';
import { explainTask } from '../../../manager/plan/explain-task.ts';
import { rollBackStackRule } from '../../../manager/rules/deploys/history.ts';
import { limitStackRule, stackUsage } from '../../../manager/rules/limits/limit-rules.ts';
import { replicasWithinLimits } from '../../../manager/rules/limits/needs.ts';
import { deployStackSteps } from '../../../manager/rules/stacks/stack-rules.ts';
import { FOURTH_FORMAT, LOG_FORMAT } from '../../../proto/log-format.ts';
import { cluster, counter, node, serviceSpec, viewOf } from '../api/cluster-samples.ts';
import { policy, runs, startTrial, withImage } from './trial.ts';

const MIB = 2 ** 20;
const SETTLE_MS = 60_000;
const replicas = (count: number) => ({ mode: { kind: 'replicated', replicas: count } }) as const;
const sized = (mebibytes: number, image = 'web:1') => ({
  task: runs(image, { limits: { memoryBytes: mebibytes * MIB } }),
});
const host = (id: string, logFormat = LOG_FORMAT) =>
  node(id, { spec: { role: id === 'n1' ? 'manager' : 'worker' }, description: { logFormat } });
const member = (name: string, spec: Partial<ServiceSpec> = {}) =>
  serviceSpec({
    name: `shop_${name}`,
    labels: { [STACK_LABEL]: 'shop' },
    task: runs('web:1'),
    ...replicas(1),
    ...spec,
  });

function assignedSpec(task: Task) {
  const [item] = taskItems([task], () => false).values();
  return item?.kind === 'task' ? item.task.spec : assert.fail();
}

/** Starts the service shop_web, and then limits its stack. */
function startShop(spec: Partial<ServiceSpec>, limits: StackLimits, taskHistoryLimit = 5) {
  const trial = startTrial(member('web', spec), ...['n1', 'n2', 'n3'].map((id) => host(id)));
  const { view, apply, nowMs } = trial.plane;
  const newId = counter('object');
  const store = ({ changes }: { readonly changes: Parameters<typeof apply>[0] }) => {
    apply(changes);
    trial.run(SETTLE_MS);
  };
  const limit = (next: StackLimits) => store(limitStackRule(view, { name: 'shop', limits: next }));
  apply([{ kind: 'put', object: cluster({ spec: { ...cluster().spec, taskHistoryLimit } }) }]);
  limit(limits);
  return {
    ...trial,
    limit,
    usage: () => stackUsage(view, 'shop'),
    memory: () => trial.running().map((task) => (assignedSpec(task).limits.memoryBytes ?? 0) / MIB),
    names: () =>
      [...view.tasks.values()]
        .filter(isRunning)
        .map(({ serviceName }) => serviceName)
        .sort(),
    lastDeploy: () => view.deploysBy.ofStack('shop').at(-1)?.state,
    change(next: Partial<ServiceSpec>) {
      trial.update((current) => ({ ...current, ...next }));
      trial.run(SETTLE_MS);
    },
    rollBackStack: () => store(rollBackStackRule(view, { nowMs: nowMs(), newId }, { name: 'shop' })),
    deploy(...specs: readonly ServiceSpec[]) {
      const services = specs.map((one) => ({ spec: one }));
      const request = {
        name: 'shop',
        services,
        networks: [],
        externalNetworks: [],
        files: [],
        prune: true,
        resolveImage: 'never',
      } as const;
      const steps = deployStackSteps(view, { nowMs: nowMs(), newId }, request, new Map());
      for (let step = steps.next(); ; step = steps.next()) if (step.done) return store(step.value);
    },
  };
}

describe('the limits of a stack', () => {
  it('keep the task of a new node waiting, with the reason, until there is room', () => {
    const shop = startShop({ mode: { kind: 'global' } }, { tasks: 3 });
    shop.setNode('n2', { spec: { availability: 'drain' } });
    shop.plane.apply([{ kind: 'put', object: host('n4') }]);
    shop.run(SETTLE_MS);
    shop.setNode('n2', { spec: { availability: 'active' } });
    const waiting = shop.wanted().find((task) => !isRunning(task)) ?? assert.fail('all tasks run');
    assert.deepEqual(
      [waiting.nodeId, taskReason(waiting)],
      ['n4', 'no room in stack shop, which is limited to 3 tasks'],
    );
    assert.match(explainTask(shop.plane.view, waiting, 0).reasons.join(), /limited to 3 tasks/);
    assert.deepEqual([shop.usage().used.tasks, shop.usage().waitingTasks], [3, 1]);
    shop.limit({ tasks: 0 });
    assert.equal(shop.running().length, 4);
  });

  it('pass on the room of a node that no longer suits a global service', () => {
    const placement = { constraints: ['node.labels.off!=yes'], maxReplicasPerNode: 0 };
    const web = member('web', { mode: { kind: 'global' }, task: runs('web:1', { placement }) });
    const shop = startShop(web, { tasks: 3 });
    shop.setNode('n2', { spec: { labels: { off: 'yes' } } });
    shop.deploy(web, member('db'));
    shop.setNode('n2', { spec: { labels: {} } });
    shop.run(SETTLE_MS);
    assert.deepEqual(shop.names(), ['shop_db', 'shop_web', 'shop_web']);
  });

  it('give each container without a limit the default, or its reservation', () => {
    const shop = startShop(replicas(0), {
      memoryBytes: 400 * MIB,
      defaultMemoryBytes: 100 * MIB,
      nanoCpus: 5e9,
    });
    const sidecars = {
      items: [{ name: 'proxy', container: runs('web:1').container, limits: { nanoCpus: 1e9 } }],
    };
    shop.change({
      ...replicas(1),
      task: runs('web:1', { sidecars, reservations: { memoryBytes: 150 * MIB } }),
    });
    const spec = assignedSpec(shop.wanted()[0] ?? assert.fail());
    assert.deepEqual(spec.limits, { memoryBytes: 150 * MIB, nanoCpus: 5e8 });
    assert.deepEqual(spec.sidecars?.items[0]?.limits, { memoryBytes: 100 * MIB, nanoCpus: 1e9 });
    assert.deepEqual(shop.service().spec.task.limits, {});
    assert.throws(() => shop.change(replicas(2)), /would need 500MiB/);
  });

  it('let a job run as many tasks at once as fit', () => {
    const task = runs('work:1', { restart: { ...runs('').restart, condition: 'none' } });
    const shop = startShop({ task, mode: { kind: 'replicated-job', replicas: 5 } }, { tasks: 2 });
    shop.update((spec) => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } }));
    assert.deepEqual([shop.running().length, shop.usage().waitingTasks], [2, 3]);
    shop.run(SETTLE_MS);
    assert.equal(shop.tasks().filter(({ status }) => status.state === 'COMPLETE').length, 10);
  });

  it('cannot be passed by a rollback whose room was given away', () => {
    const shop = startShop({}, { tasks: 3 });
    shop.change(replicas(3));
    shop.deploy(member('web'), member('db', replicas(2)));
    shop.rollBack();
    assert.deepEqual([shop.names().length, shop.usage().waitingTasks], [3, 2]);
  });

  it('cannot be passed by a rollback to a larger version', () => {
    const shop = startShop(sized(300), { memoryBytes: 400 * MIB });
    shop.deploy(member('web', sized(50)), member('db', sized(300)));
    shop.rollBack();
    shop.run(SETTLE_MS);
    assert.deepEqual([shop.memory(), shop.usage().waitingTasks], [[50], 1]);
  });

  for (const failureAction of ['rollback', 'pause'] as const) {
    it(`let a failed update return to its larger version: ${failureAction}`, () => {
      const shop = startShop(sized(300), { memoryBytes: 400 * MIB });
      const update = policy({ failureAction });
      shop.deploy(member('web', { ...sized(50, 'crash:1'), update }), member('db', sized(300)));
      if (failureAction === 'pause') shop.rollBack();
      shop.run(SETTLE_MS);
      assert.deepEqual(shop.memory(), [300]);
    });
  }

  for (const tasks of [2, 4]) {
    it(`keep the room of a service that sleeps, with ${tasks} tasks for 4`, () => {
      const web = member('web', {
        autoscale: { minReplicas: 0, maxReplicas: 1 },
        ingress: {
          routes: [{ host: 'shop.test', path: '', port: 80 }],
          ...{ redirects: [], users: [], allowed: [], headers: [], plainHttp: true },
        },
      });
      const shop = startShop(web, {});
      const networks = initialNetworks({ nowMs: 0, newId: counter('network') }, undefined, undefined);
      shop.plane.apply(networks.map((object) => ({ kind: 'put', object })));
      shop.deploy(web, member('agent', { mode: { kind: 'global' } }));
      shop.limit({ tasks });
      shop.change(replicas(0));
      assert.equal(shop.running().length, 0);
      shop.plane.apply([{ kind: 'put', object: host('n4') }]);
      shop.run(SETTLE_MS);
      shop.change(replicas(1));
      assert.deepEqual([shop.running().length, shop.names().length], [1, 4]);
    });
  }

  it('refuse a version for which a raised default leaves no room', () => {
    const shop = startShop(replicas(0), { memoryBytes: 400 * MIB, defaultMemoryBytes: 40 * MIB });
    shop.change({ ...replicas(6), task: runs('web:3') });
    shop.limit({ defaultMemoryBytes: 100 * MIB });
    assert.throws(() => shop.change({ task: runs('web:2') }), /would need 600MiB/);
    shop.change(replicas(7));
    assert.equal(shop.running().length, 7);
  });

  it('refuse to move memory between services while the stack is beyond them', () => {
    const shop = startShop(sized(300), {});
    shop.deploy(member('web', sized(300)), member('db', sized(100)));
    shop.limit({ memoryBytes: 300 * MIB });
    assert.throws(() => shop.deploy(member('web', sized(200)), member('db', sized(200))), /would need 400/);
  });

  it('let the job of a deploy run while the stack is beyond them', () => {
    const shop = startShop(replicas(2), {});
    const restart = { ...runs('').restart, condition: 'none' } as const;
    const job = (mebibytes: number) =>
      member('migrate', {
        task: runs('work:1', { restart, limits: { memoryBytes: mebibytes * MIB } }),
        mode: { kind: 'replicated-job', replicas: 1 },
      });
    shop.deploy(member('web', replicas(2)), job(10));
    shop.limit({ tasks: 1 });
    shop.deploy(member('web', replicas(2)), job(20));
    assert.deepEqual([shop.lastDeploy(), shop.usage().waitingTasks], ['succeeded', 0]);
  });

  it('keep automatic scaling out of the room of a stopped service, and say so', () => {
    const web = member('web', { autoscale: { minReplicas: 1, maxReplicas: 8 } });
    const shop = startShop(web, { tasks: 3 });
    for (const count of [2, 0]) shop.deploy(web, member('db', replicas(count)));
    assert.equal(replicasWithinLimits(shop.plane.view, shop.service()), 1);
    assert.deepEqual(shop.usage().cappedServices, ['shop_web']);
  });

  it('need managers that all know them', () => {
    const view = viewOf(cluster(), host('n1', FOURTH_FORMAT));
    assert.throws(() => limitStackRule(view, { name: 'shop', limits: { tasks: 1 } }), /earlier version/);
  });
});

describe('a service that is older than a default', () => {
  const limits = { memoryBytes: 512 * MIB };

  for (const chosen of [{}, { defaultMemoryBytes: 64 * MIB }]) {
    it(`keeps its size without tasks: ${JSON.stringify(chosen)}`, () => {
      const shop = startShop({}, { ...limits, ...chosen }, 0);
      shop.change(replicas(0));
      shop.limit({ tasks: 5 });
      shop.change(replicas(2));
      assert.deepEqual(shop.memory(), [0, 0]);
    });
  }

  it('keeps its size in the next run of a job', () => {
    const task = runs('work:1', { restart: { ...runs('').restart, condition: 'none' } });
    const shop = startShop({ task, mode: { kind: 'replicated-job', replicas: 1 } }, limits);
    assert.deepEqual(shop.usage().unlimitedServices, ['shop_web']);
    shop.update((spec) => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } }));
    assert.deepEqual(shop.memory(), [0]);
  });

  it('gets a new image only with a size that somebody has chosen', () => {
    const shop = startShop({}, limits);
    assert.throws(() => shop.change({ task: runs('web:2') }), /needs a memory limit.*51MiB/);
    shop.change(sized(200, 'web:2'));
    assert.throws(() => shop.change({ task: runs('web:2') }), /needs a memory limit/);
    shop.limit({ defaultMemoryBytes: 51 * MIB });
    shop.change({ task: runs('web:2') });
    assert.deepEqual(shop.memory(), [51]);
  });
});

describe('a full stack', () => {
  it('is updated with all new tasks beside the old ones', () => {
    const shop = startShop(
      { ...replicas(3), update: policy({ order: 'start-first', parallelism: 0 }) },
      { tasks: 3 },
    );
    shop.change({ task: runs('web:2') });
    assert.equal(shop.service().updateStatus?.state, 'completed');
  });

  it('runs a deploy command, with the default', () => {
    const shop = startShop({}, { tasks: 1, memoryBytes: 64 * MIB, defaultMemoryBytes: 64 * MIB });
    shop.update((spec) => ({
      ...withImage('web:2')(spec),
      deployCommands: { before: { command: ['migrate'] } },
    }));
    const command = [...shop.plane.view.tasks.values()].filter(isRunning).at(-1) ?? assert.fail();
    assert.deepEqual(
      [command.serviceName, assignedSpec(command).limits.memoryBytes],
      ['shop_web.deploy', 64 * MIB],
    );
  });

  it('renames a service, moves memory between services, and goes back', () => {
    const shop = startShop(sized(300), { tasks: 2, memoryBytes: 400 * MIB });
    shop.deploy(member('web', sized(300)), member('db', sized(100)));
    shop.deploy(member('web', sized(100)), member('store', sized(300)));
    assert.deepEqual([shop.lastDeploy(), ...shop.names()], ['succeeded', 'shop_store', 'shop_web']);
    shop.rollBackStack();
    assert.deepEqual(
      [shop.lastDeploy(), ...shop.names(), ...shop.memory()],
      ['succeeded', 'shop_db', 'shop_web', 300],
    );
  });
});

for (const history of [0, 5]) {
  describe(`a stack beyond new limits, with a history of ${history} tasks`, () => {
    const limits = { tasks: 1, memoryBytes: 10 * MIB, defaultMemoryBytes: 10 * MIB };

    it('restarts and moves its replicas as they were, until an update', () => {
      const shop = startShop({ ...replicas(5), task: runs('late-crash:1') }, limits, history);
      shop.setNode('n2', { spec: { availability: 'drain' } });
      shop.setNode('n3', { state: 'down' });
      shop.run(SETTLE_MS + 10_000);
      assert.deepEqual(shop.usage().unlimitedServices, ['shop_web']);
      assert.equal(shop.usage().waitingTasks, 0);
      assert.deepEqual([...new Set(shop.memory())], [0]);
      shop.setNode('n3', { state: 'ready' });
      shop.change({ task: runs('web:2') });
      assert.deepEqual([shop.memory(), shop.usage().unlimitedServices], [[10, 10, 10, 10, 10], []]);
    });

    it('shrinks and is rolled back, but does not grow', () => {
      const shop = startShop({ ...replicas(5), ...sized(100) }, limits, history);
      assert.deepEqual(shop.tasks(), shop.running());
      shop.change({ ...replicas(3), ...sized(50) });
      assert.throws(() => shop.change(replicas(4)), /limited to 1 task/);
      shop.rollBack();
      shop.run(SETTLE_MS);
      assert.deepEqual(shop.memory(), [100, 100, 100, 100, 100]);
    });

    it('gets back a pruned service with a rollback', () => {
      const shop = startShop({}, {}, history);
      shop.deploy(member('web'), member('db'));
      shop.deploy(member('web'));
      shop.limit(limits);
      shop.rollBackStack();
      assert.deepEqual(shop.names(), ['shop_db', 'shop_web']);
    });

    it('returns to the version without limits if its update fails', () => {
      const shop = startShop(
        { ...replicas(2), update: policy({ failureAction: 'rollback' }) },
        limits,
        history,
      );
      shop.change({ task: runs('crash:1') });
      assert.deepEqual([shop.service().updateStatus?.state, ...shop.memory()], ['rollback_completed', 0, 0]);
    });
  });
}
