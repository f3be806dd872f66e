import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { BLANK_INGRESS } from '../../../../lib/ingress/ingress.ts';
import { replaceSpec } from '../../../../manager/rules/versions/service-revisions.ts';
import {
  type ModelStore,
  modelStore,
  removeObject,
  setObject,
  settle,
  tasksOf,
  webOf,
} from '../model-store.ts';
import { node, type ServiceOptions, service, task } from '../objects.ts';
import { withImage } from './shop.ts';

/** Updates a service with one task, and returns whether each new task must listen. */
function newTasksMustListen(
  options: ServiceOptions,
  hasClosedPorts: boolean | undefined,
): readonly boolean[] {
  const full: ServiceOptions = { mode: { kind: 'replicated', replicas: 1 }, ...options };
  const before = service(full);
  const old = task('old', before, { slot: 1, nodeId: 'n1' });
  const status = { ...old.status, ...(hasClosedPorts === undefined ? {} : { hasClosedPorts }) };
  const after = replaceSpec(before, service({ ...full, image: 'web:2' }).spec);
  const store = modelStore([after, node('n1'), { ...old, status }], 100_000);
  settle(store);
  return tasksOf(store)
    .filter(({ id }) => id !== 'old')
    .map(({ mustListen }) => mustListen === true);
}

const WAYS: Readonly<Record<string, ServiceOptions>> = {
  'stop-first': { update: { order: 'stop-first' } },
  'start-first': { update: { order: 'start-first' } },
  canary: { release: { kind: 'canary', steps: [50], pauseMs: 60_000 } },
  'blue-green': { release: { kind: 'blue-green', steps: [], keepMs: 60_000 } },
};

describe('a new version must listen on the ports of its domains', () => {
  for (const [way, options] of Object.entries(WAYS)) {
    it(`only if the old one is known to do so: ${way}`, () => {
      assert.deepEqual(newTasksMustListen(options, false), [true]);
      assert.deepEqual(newTasksMustListen(options, true), [false]);
      assert.deepEqual(newTasksMustListen(options, undefined), [false]);
    });
  }
});

/** Returns a store whose service has one running task that listens. */
function listeningStore(options: ServiceOptions): ModelStore {
  const web = service({ mode: { kind: 'replicated', replicas: 1 }, ...options });
  const old = task('old', web, { slot: 1, nodeId: 'n1' });
  return modelStore([web, node('n1'), { ...old, status: { ...old.status, hasClosedPorts: false } }], 100_000);
}

function change(store: ModelStore, image: string, replicas: number): void {
  const { spec } = webOf(store);
  const next = { ...withImage(spec, image), autoscale: { minReplicas: 0, maxReplicas: 2 } };
  setObject(store, replaceSpec(webOf(store), { ...next, mode: { kind: 'replicated', replicas } }));
  settle(store);
}

const mustListenOf = (store: ModelStore, image: string) =>
  tasksOf(store).flatMap(({ spec, mustListen }) =>
    spec.container.image === image ? mustListen === true : [],
  );

describe('a new version must also listen when no task runs', () => {
  for (const [way, options] of Object.entries(WAYS)) {
    it(`after the service was scaled to zero: ${way}`, () => {
      const store = listeningStore(options);
      change(store, webOf(store).spec.task.container.image, 0);
      removeObject(store, 'task', 'old');
      change(store, 'web:2', 0);
      change(store, 'web:2', 1);
      assert.deepEqual(mustListenOf(store, 'web:2'), [true]);
    });
  }

  it('after a user has stopped it, and again when the paused update is continued', () => {
    const store = listeningStore({ update: { deadlineMs: 8_000 } });
    const ingress = { ...BLANK_INGRESS, routes: [{ host: 'a.test', path: '', port: 80 }] };
    const stateAfter = (image: string, replicas: number, labels = {}) => {
      const spec = { ...withImage(webOf(store).spec, image), ingress, labels };
      setObject(store, replaceSpec(webOf(store), { ...spec, mode: { kind: 'replicated', replicas } }));
      settle(store);
      store.nowMs += 60_000;
      settle(store);
      return webOf(store).updateStatus?.state;
    };
    stateAfter(webOf(store).spec.task.container.image, 0);
    assert.equal(stateAfter('web:2', 1), 'paused');
    assert.deepEqual(mustListenOf(store, 'web:2'), [true]);
    assert.equal(stateAfter('web:2', 1, { again: '' }), 'paused');
  });

  it('after another update has stopped the old task', () => {
    const store = listeningStore({ update: { order: 'stop-first' } });
    change(store, 'web:2', 1);
    removeObject(store, 'task', 'old');
    change(store, 'web:3', 1);
    assert.deepEqual(mustListenOf(store, 'web:3'), [true]);
  });
});

describe('the deadline of an update', () => {
  for (const [way, options] of Object.entries(WAYS)) {
    it(`outlasts the wait for a port on which the old version did not listen either: ${way}`, () => {
      const stateAtDeadline = (hasClosedPorts: boolean) => {
        const store = listeningStore({ ...options, update: { ...options.update, deadlineMs: 10_000 } });
        for (const old of tasksOf(store))
          setObject(store, { ...old, status: { ...old.status, hasClosedPorts } });
        change(store, 'web:2', 1);
        const next = tasksOf(store).find(({ id }) => id !== 'old') ?? assert.fail();
        const status = { ...next.status, state: 'STARTING', waitsFor: 'port' } as const;
        setObject(store, { ...next, nodeId: 'n1', status });
        store.nowMs += 35_000;
        settle(store);
        return webOf(store).release?.failure === undefined ? webOf(store).updateStatus?.state : 'paused';
      };
      assert.deepEqual([stateAtDeadline(true), stateAtDeadline(false)], ['updating', 'paused']);
    });
  }
});
