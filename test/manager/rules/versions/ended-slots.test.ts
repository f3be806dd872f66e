import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_RESTART_POLICY } from '../../../../lib/defaults.ts';
import {
  type EndedSlot,
  isWanted,
  type RestartPolicy,
  type ServiceMode,
  type ServiceSpec,
} from '../../../../lib/domain/objects.ts';
import { unmetDependency } from '../../../../lib/services/dependencies.ts';
import { decideJobs } from '../../../../manager/orchestrator/jobs.ts';
import { createServiceRule, updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { rollBackServiceRule } from '../../../../manager/rules/versions/revision-rules.ts';
import { UPGRADED_CLUSTER } from '../../api/api-store.ts';
import { serviceSpec } from '../../api/cluster-samples.ts';
import {
  apply,
  CONTROLLERS,
  modelStore,
  newId,
  setObject,
  settle,
  tasksOf,
} from '../../orchestrator/model-store.ts';

const ONE: ServiceMode = { kind: 'replicated', replicas: 1 };
const JOB: ServiceMode = { kind: 'replicated-job', replicas: 1 };
const FIRST = [{ slot: 1, nodeId: '' }];
const NODES = ['m1', 'w1', 'w2'].map((nodeId) => ({ slot: 0, nodeId }));

/** Returns a service whose version v1 has completed. */
function migration(mode: ServiceMode, policy: Partial<RestartPolicy> = { condition: 'none' }) {
  const store = modelStore(UPGRADED_CLUSTER, 1_000);
  const context = () => ({ nowMs: ++store.nowMs, newId });
  const base = serviceSpec({ name: 'migrate', mode });
  const specOf = (version: string): ServiceSpec => {
    const container = { ...base.task.container, args: [version] };
    return { ...base, task: { ...base.task, container, restart: { ...DEFAULT_RESTART_POLICY, ...policy } } };
  };
  const created = createServiceRule(store.view, context(), specOf('v1'));
  const { id } = created.result.service;
  const run = () => settle(store, undefined, [...CONTROLLERS, decideJobs]);
  const wanted = () => tasksOf(store, id).filter(isWanted);
  const end = (state: 'COMPLETE' | 'FAILED') => {
    for (const task of wanted()) setObject(store, { ...task, status: { ...task.status, state } });
    run();
  };
  const request = { reference: id, version: 0 };
  apply(store, created.changes);
  run();
  end('COMPLETE');
  return {
    end,
    update(next = mode) {
      const spec = { ...specOf('v2'), mode: next };
      apply(store, updateServiceRule(store.view, context(), { ...request, spec, rollback: false }).changes);
      run();
    },
    rollBack(items: readonly EndedSlot[], number?: number) {
      const asked = { ...request, endedSlots: { items } };
      const { changes } =
        number === undefined
          ? updateServiceRule(store.view, context(), { ...asked, rollback: true })
          : rollBackServiceRule(store.view, context(), { ...asked, number });
      apply(store, changes);
      // Beside a manager of an earlier release, no results are stored.
      const { history: _history, ...stored } = store.view.services.get(id) ?? assert.fail();
      setObject(store, stored);
      run();
      store.nowMs += 60_000;
      run();
    },
    starting: () => wanted().map(({ spec }) => spec.container.args.join()),
    unmet: () =>
      unmetDependency(store.view, {
        ...created.result.service,
        id: 'web',
        spec: { ...base, dependsOn: { items: [{ service: 'migrate', condition: 'completed' }] } },
      }),
  };
}

describe('a rollback with ended slots', () => {
  const modes = [
    [ONE, FIRST],
    [JOB, FIRST],
    [{ kind: 'global' }, NODES],
    [{ kind: 'global-job' }, NODES],
  ] as const;
  for (const [mode, slots] of modes) {
    for (const state of ['COMPLETE', 'FAILED', undefined] as const) {
      it(`runs nothing in the mode ${mode.kind} after a run that is ${state ?? 'in progress'}, until the next update`, () => {
        const service = migration(mode);
        service.update();
        if (state !== undefined) service.end(state);
        service.rollBack(slots, state === 'COMPLETE' ? 1 : undefined);
        assert.deepEqual([service.starting(), service.unmet()], [[], undefined]);
        service.update();
        assert.deepEqual(new Set(service.starting()), new Set(['v2']));
      });
    }
  }

  it('runs the slots that had not ended', () => {
    const service = migration({ ...JOB, replicas: 3 });
    service.update();
    service.rollBack([...FIRST, ...FIRST, ...NODES]);
    assert.deepEqual(service.starting(), ['v1', 'v1']);
  });

  it('does not run the earlier version in a slot that the later one added', () => {
    const service = migration(ONE);
    service.update({ ...ONE, replicas: 3 });
    service.rollBack(FIRST);
    assert.deepEqual([service.starting(), service.unmet()], [[], undefined]);
  });

  it('keeps a failure a failure, without new attempts', () => {
    const service = migration(JOB, { condition: 'on-failure', maxAttempts: 2, windowMs: 5_000 });
    service.update();
    service.rollBack([{ slot: 1, nodeId: '', error: 'exit 1' }]);
    assert.deepEqual(
      [service.starting(), service.unmet()],
      [[], 'waits until migrate has completed: 0 of 1'],
    );
  });
});
