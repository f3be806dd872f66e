import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  isWanted,
  type Service,
  type ServiceSpec,
  type Task,
  type TaskState,
} from '../../../lib/domain/objects.ts';
import { scaleFromZero } from '../../../lib/services/autoscale.ts';
import { newDeployment, withoutCommands } from '../../../lib/services/deploy-commands.ts';
import { volumeMounts } from '../../../lib/services/volume-mounts.ts';
import { decideJobs } from '../../../manager/orchestrator/jobs.ts';
import { decideDeployCommands } from '../../../manager/orchestrator/rollout/deploy-commands.ts';
import { progressOfServices } from '../../../manager/rules/versions/service-progress.ts';
import { replaceSpec } from '../../../manager/rules/versions/service-revisions.ts';
import { newVolume } from '../../../manager/rules/volumes/volume-places.ts';
import {
  CONTROLLERS,
  type ModelStore,
  modelStore,
  removeObject,
  setObject,
  settle,
  tasksOf,
  webOf,
} from './model-store.ts';
import { node, service } from './objects.ts';

const ALL = [decideDeployCommands, ...CONTROLLERS, decideJobs];
const COMMANDS = { before: { command: ['migrate'] }, after: { command: ['announce'] } };
const rest = (store: ModelStore) => settle(store, undefined, ALL);

/** Returns a store with a new service that has these commands. */
function deployed(commands: ServiceSpec['deployCommands'] = COMMANDS): ModelStore {
  const web = service({
    mode: { kind: 'replicated', replicas: 2 },
    update: { parallelism: 0, monitorMs: 0 },
  });
  const spec = { ...web.spec, deployCommands: commands };
  const deployment = newDeployment(commands);
  const store = modelStore(
    [{ ...web, spec, ...(deployment && { deployment }) }, node('n1'), node('n2')],
    1_000,
  );
  rest(store);
  return store;
}

const jobOf = ({ view }: ModelStore): Service | undefined =>
  [...view.services.values()].find(({ deployment }) => deployment?.phase === 'job');
const commandTasks = (store: ModelStore) => tasksOf(store, jobOf(store)?.id ?? '').filter(isWanted);

function report(store: ModelStore, task: Task, state: TaskState, exitCode?: number): void {
  const container = exitCode === undefined ? {} : { container: { containerId: 'c', exitCode } };
  const since = state === 'RUNNING' ? { runningSinceMs: store.nowMs } : {};
  const status = { ...task.status, state, ...container };
  setObject(store, { ...task, nodeId: 'n1', status, ...since, statusAppliedAtMs: store.nowMs });
  rest(store);
}

/** Ends the running command with this exit code, after a check that it is the expected one. */
function end(store: ModelStore, command: string, exitCode = 0): void {
  const [task, ...others] = commandTasks(store);
  assert.deepEqual([task?.spec.container.args, others.length], [[command], 0]);
  store.nowMs += 1_000;
  report(store, task as Task, exitCode === 0 ? 'COMPLETE' : 'FAILED', exitCode);
}

/** Starts and stops tasks as agents do, until the update is complete. */
function runAll(store: ModelStore): void {
  for (let round = 0; round < 10; round++) {
    for (const task of tasksOf(store)) {
      const { state } = task.status;
      if (isWanted(task) && state !== 'RUNNING') report(store, task, 'RUNNING');
      else if (!isWanted(task) && state === 'RUNNING') report(store, task, 'SHUTDOWN');
    }
    store.nowMs += 10_000;
    rest(store);
  }
}

/** Changes the image or the number of replicas. */
function change(store: ModelStore, next: { readonly image?: string; readonly replicas?: number }): void {
  const { spec } = webOf(store);
  const container = {
    ...spec.task.container,
    ...(next.image === undefined ? {} : { image: next.image }),
  };
  const mode =
    next.replicas === undefined ? spec.mode : ({ kind: 'replicated', replicas: next.replicas } as const);
  setObject(store, replaceSpec(webOf(store), { ...spec, mode, task: { ...spec.task, container } }));
  rest(store);
}

const images = (store: ModelStore) =>
  tasksOf(store)
    .filter(isWanted)
    .map(({ spec }) => spec.container.image);

describe('the commands of a deployment', () => {
  it('run once: one before the first task starts, the other when all tasks run', () => {
    const store = deployed();
    assert.equal(tasksOf(store).length, 0);
    end(store, 'migrate');
    assert.equal(images(store).length, 2);
    assert.equal(commandTasks(store).length, 0);
    runAll(store);
    end(store, 'announce');
    assert.equal(webOf(store).deployment?.phase, 'done');
    assert.equal(commandTasks(store).length, 0);
    change(store, { image: 'web:2' });
    assert.deepEqual(images(store), ['web:1', 'web:1']);
    assert.equal(commandTasks(store)[0]?.spec.container.image, 'web:2');
    end(store, 'migrate');
    runAll(store);
    assert.deepEqual(images(store), ['web:2', 'web:2']);
    end(store, 'announce');
  });

  it('do not run when a service is scaled', () => {
    const store = deployed();
    end(store, 'migrate');
    runAll(store);
    end(store, 'announce');
    change(store, { replicas: 4 });
    runAll(store);
    assert.deepEqual([images(store).length, commandTasks(store).length], [4, 0]);
  });

  it('pause the update if the first command fails, and the running tasks continue', () => {
    const store = deployed();
    end(store, 'migrate');
    runAll(store);
    end(store, 'announce');
    change(store, { image: 'web:2' });
    const before = tasksOf(store).filter(isWanted);
    end(store, 'migrate', 3);
    assert.deepEqual(tasksOf(store).filter(isWanted), before);
    const { state, message } = webOf(store).updateStatus ?? {};
    assert.deepEqual(
      [state, message],
      ['paused', 'update paused: the command before the deploy failed: exit code 3'],
    );
    // New replicas use the running version, and the update remains paused.
    change(store, { replicas: 3 });
    assert.deepEqual(images(store), ['web:1', 'web:1', 'web:1']);
    assert.equal(webOf(store).updateStatus?.state, 'paused');
    change(store, { image: 'web:3' });
    end(store, 'migrate');
    runAll(store);
    assert.deepEqual(images(store), ['web:3', 'web:3', 'web:3']);
  });

  it('are not repeated after a restart of their node', () => {
    const store = deployed({ before: { command: ['migrate'] } });
    const task = commandTasks(store)[0] as Task;
    report(store, task, 'RUNNING');
    const status = { ...task.status, lostWithNode: true, message: 'failed', error: 'the container was lost' };
    report(store, { ...task, status }, 'FAILED');
    assert.match(webOf(store).updateStatus?.message ?? '', /the container was lost/);
    assert.equal(commandTasks(store).length, 0);
  });

  it('are not repeated if their node is down, and are stopped after their timeout', () => {
    const store = deployed({ before: { command: ['migrate'], timeoutMs: 60_000 } });
    report(store, commandTasks(store)[0] as Task, 'RUNNING');
    setObject(store, { ...node('n1'), status: { state: 'down', message: '', address: '' } });
    rest(store);
    assert.match(webOf(store).updateStatus?.message ?? '', /its node n1 is down/);
    assert.equal(commandTasks(store).length, 0);
    const slow = deployed({ before: { command: ['migrate'], timeoutMs: 60_000 } });
    report(slow, commandTasks(slow)[0] as Task, 'RUNNING');
    slow.nowMs = slow.wakeAtMs ?? 0;
    rest(slow);
    assert.match(webOf(slow).updateStatus?.message ?? '', /ran for more than 1m0s/);
    assert.deepEqual([commandTasks(slow).length, tasksOf(slow).length], [0, 0]);
  });

  it('of a newer version start after the previous command has ended by itself', () => {
    const store = deployed();
    const [first] = commandTasks(store) as [Task];
    report(store, first, 'RUNNING');
    change(store, { image: 'web:2' });
    assert.deepEqual(
      commandTasks(store).map(({ id }) => id),
      [first.id],
    );
    assert.match(webOf(store).updateStatus?.message ?? '', /waiting for the command of the previous version/);
    end(store, 'migrate');
    const [second] = commandTasks(store) as [Task];
    assert.deepEqual([second.spec.container.image, second.desiredState], ['web:2', 'RUNNING']);
    assert.equal(tasksOf(store).length, 0);
  });

  it('hold the new version back until they end, also if they are removed meanwhile', () => {
    for (const remaining of [{}, { deployCommands: { after: COMMANDS.after } }]) {
      const store = deployed();
      report(store, commandTasks(store)[0] as Task, 'RUNNING');
      const { deployCommands: _, ...spec } = webOf(store).spec;
      setObject(store, replaceSpec(webOf(store), { ...spec, ...remaining }));
      rest(store);
      assert.deepEqual(images(store), []);
      end(store, 'migrate');
      runAll(store);
      assert.deepEqual(
        [images(store).length, commandTasks(store).length],
        [2, Object.keys(remaining).length],
      );
    }
  });

  it('do not time out while their node is disconnected', () => {
    const store = deployed();
    report(store, commandTasks(store)[0] as Task, 'RUNNING');
    setObject(store, node('n1', { state: 'disconnected' }));
    store.nowMs += 301_000;
    rest(store);
    setObject(store, node('n1', { updatedAtMs: store.nowMs }));
    rest(store);
    end(store, 'migrate');
    assert.equal(webOf(store).deployment?.phase, 'rolling');
  });

  it('mount the volumes of their version only until their task has ended', () => {
    const mounts = [
      { kind: 'volume', source: 'data', target: '/data', readOnly: false, noCopy: false },
    ] as const;
    const store = deployed({ before: { command: ['migrate'] } });
    const mounted = () => volumeMounts((jobOf(store) ?? assert.fail()).spec.task).length;
    const { spec } = webOf(store);
    const container = { ...spec.task.container, mounts };
    const sidecars = { items: [{ name: 'proxy', container, limits: {} }] };
    end(store, 'migrate');
    setObject(store, replaceSpec(webOf(store), { ...spec, task: { ...spec.task, container, sidecars } }));
    rest(store);
    const [task] = commandTasks(store) as [Task];
    report(store, task, 'RUNNING');
    setObject(store, withoutCommands(replaceSpec(webOf(store), spec)));
    rest(store);
    assert.equal(mounted(), 2, 'the task is still stopping');
    report(store, store.view.tasks.get(task.id) as Task, 'SHUTDOWN');
    assert.equal(mounted(), 0);
  });

  it('wait for the end of a backup that holds their volume, also if they have run before', () => {
    const store = deployed({ before: { command: ['migrate'] } });
    end(store, 'migrate');
    const volume = {
      ...newVolume(store.nowMs, { name: 'data', labels: {}, scope: 'one-node' }),
      nodeId: 'n1',
    };
    setObject(store, { ...volume, hold: { id: 'h1', reason: 'a backup', sinceMs: store.nowMs } });
    const { spec } = webOf(store);
    const mounts = [{ kind: 'volume', source: 'data', target: '/data', readOnly: false }] as const;
    const task = { ...spec.task, container: { ...spec.task.container, mounts } };
    setObject(store, replaceSpec(webOf(store), { ...spec, task }));
    rest(store);
    assert.equal(jobOf(store)?.specVersion, 1);
    setObject(store, volume);
    rest(store);
    assert.equal(jobOf(store)?.specVersion, 2);
  });

  it('lose their job in the decision that finds them removed', () => {
    const store = deployed({ before: { command: ['migrate'] } });
    end(store, 'migrate');
    const { deployCommands: _, ...spec } = webOf(store).spec;
    setObject(store, replaceSpec(webOf(store), spec));
    const { changes } = decideDeployCommands(store.view, { nowMs: store.nowMs, newId: () => 'new' });
    assert.ok(changes.some((change) => change.kind === 'remove' && change.id === jobOf(store)?.id));
  });

  it('use the secrets, configs and networks of their version only until they end', () => {
    const files = { items: [{ id: 'new', name: 'new', target: 'new', uid: '0', gid: '0', mode: 0o444 }] };
    const networks = [{ target: 'net', aliases: [] }];
    for (const ending of ['success', 'failure', 'rollback'] as const) {
      const store = deployed({ before: { command: ['migrate'] } });
      const used = () => {
        const { task } = jobOf(store)?.spec ?? assert.fail();
        return [task.container.secrets, task.container.configs, task.networks];
      };
      const { spec } = webOf(store);
      const container = { ...spec.task.container, secrets: files, configs: files };
      setObject(store, replaceSpec(webOf(store), { ...spec, task: { ...spec.task, container, networks } }));
      rest(store);
      assert.deepEqual(used(), [files, files, networks]);
      if (ending === 'rollback') setObject(store, withoutCommands(replaceSpec(webOf(store), spec)));
      else end(store, 'migrate', ending === 'success' ? 0 : 3);
      rest(store);
      assert.deepEqual([used(), commandTasks(store)], [[undefined, undefined, []], []]);
      if (ending === 'rollback') continue;
      change(store, { image: 'web:2' });
      assert.deepEqual(used(), [files, files, networks]);
    }
  });

  it('are removed with the service, or when it has no commands any more', () => {
    const removed = deployed();
    const id = jobOf(removed)?.id ?? '';
    removeObject(removed, 'service', 'web');
    const changes = decideDeployCommands(removed.view, { nowMs: 0, newId: () => 'x' }).changes;
    assert.deepEqual(changes, [{ kind: 'remove', objectKind: 'service', id }]);
    const store = deployed();
    const { deployCommands: _, ...spec } = webOf(store).spec;
    setObject(store, replaceSpec(webOf(store), spec));
    rest(store);
    assert.deepEqual([images(store).length, webOf(store).deployment], [2, undefined]);
  });
});

describe('a service without tasks whose new version waits for its command', () => {
  /** Returns a store with a service that has scaled itself to zero, while its first command is running. */
  function asleep(minReplicas = 0): ModelStore {
    const store = deployed({ before: { command: ['migrate'] } });
    const web = webOf(store);
    const mode = { kind: 'replicated', replicas: 0 } as const;
    setObject(store, { ...web, spec: { ...web.spec, mode, autoscale: { minReplicas, maxReplicas: 3 } } });
    return store;
  }

  function wake(store: ModelStore): void {
    setObject(store, scaleFromZero(webOf(store), store.nowMs) ?? assert.fail());
    rest(store);
  }

  it('wakes with the previous version, which is replaced after the command', () => {
    for (const hasFailed of [false, true]) {
      const store = asleep();
      end(store, 'migrate');
      change(store, { image: 'web:2' });
      if (hasFailed) end(store, 'migrate', 3);
      wake(store);
      assert.deepEqual(images(store), ['web:1']);
      runAll(store);
      if (hasFailed) change(store, { image: 'web:3' });
      end(store, 'migrate');
      runAll(store);
      assert.deepEqual(images(store), [hasFailed ? 'web:3' : 'web:2']);
    }
  });

  it('does not wake with a version whose own command has not succeeded', () => {
    const store = asleep();
    end(store, 'migrate', 3);
    change(store, { image: 'web:2' });
    change(store, { image: 'web:3' });
    wake(store);
    assert.deepEqual(images(store), []);
  });

  it('does not start the previous version if a user had stopped it', () => {
    const store = asleep(1);
    end(store, 'migrate');
    change(store, { image: 'web:2', replicas: 2 });
    assert.deepEqual(images(store), []);
  });

  it('tells a user who scales it up after a failed command why no task starts', () => {
    const store = asleep(1);
    end(store, 'migrate');
    change(store, { image: 'web:2' });
    end(store, 'migrate', 3);
    const { updateStatus: earlierStatus = assert.fail() } = webOf(store);
    change(store, { replicas: 1 });
    const [progress] = progressOfServices(store.view, [
      { serviceId: 'web', operation: 'update', earlierStatus },
    ]);
    assert.deepEqual([images(store), progress?.outcome], [[], 'failed']);
    assert.match(`${progress?.message} ${progress?.help}`, /stays stopped.*exit code 3.*service rollback/);
  });
});
