import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { replaceSpec } from '../../../../manager/store/core/service-revisions.ts';
import { modelStore, settle, tasksOf } from '../model-store.ts';
import { node, type ServiceOptions, service, task } from '../objects.ts';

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
