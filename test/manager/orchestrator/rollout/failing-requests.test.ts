import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service, UpdatePolicy } from '../../../../lib/domain/objects.ts';
import { BLANK_INGRESS } from '../../../../lib/ingress/ingress.ts';
import { createLoadRecorder } from '../../../../manager/dispatcher/core/load-recorder.ts';
import { decideUpdate } from '../../../../manager/orchestrator/rollout/update.ts';
import { replaceSpec } from '../../../../manager/rules/versions/service-revisions.ts';
import { apply, modelStore, newId, webOf } from '../model-store.ts';
import { node, service, task } from '../objects.ts';
import { withImage } from './shop.ts';

const START_MS = 100_000;

/** By task: `replaced` has stopped for `new`, and `old` still runs. */
type Counts = Readonly<Record<string, readonly [errors: number, requests: number]>>;

interface Trial {
  readonly last?: Counts;
  readonly duringUpdate?: Counts;
  readonly afterMs?: number;
  /** A task that restarts after a rollback has the same version under another number. */
  readonly isRenumbered?: boolean;
  readonly replicas?: 1 | 2;
  readonly update?: Partial<UpdatePolicy>;
}

function listOf(counts: Counts) {
  return Object.entries(counts).map(([taskId, [errors, requests]]) => ({ taskId, errors, requests }));
}

function serviceAfter(
  { last, duringUpdate = {}, afterMs = 5_000, replicas = 2, update, isRenumbered }: Trial,
  earlier?: Service,
): Service {
  const first =
    earlier ??
    service({
      mode: { kind: 'replicated', replicas },
      update: { monitorMs: 5_000, ...update },
    });
  const ingress = { ...BLANK_INGRESS, routes: [{ host: 'a.test', path: '', port: 80 }] };
  const web = replaceSpec(first, { ...withImage(first.spec, `web:${first.specVersion + 1}`), ingress });
  const store = modelStore([
    node('n1'),
    { ...web, updateStatus: { state: 'updating', startedAtMs: START_MS, message: '' } },
    {
      ...task('replaced', first, { slot: 1, nodeId: 'n1', state: 'SHUTDOWN' }),
      runningSinceMs: 1,
      desiredState: 'SHUTDOWN',
      ...(isRenumbered && { specVersion: 0 }),
    },
    ...(replicas === 1 ? [] : [{ ...task('old', first, { slot: 2, nodeId: 'n1' }), runningSinceMs: 1 }]),
    { ...task('new', web, { slot: 1, nodeId: 'n1' }), createdAtMs: START_MS, runningSinceMs: START_MS },
  ]);
  const nowMs = START_MS + afterMs;
  const recorder = createLoadRecorder();
  const services = recorder.services(store.view, START_MS).map((serviceId) => ({
    serviceId,
    tasks: listOf(duringUpdate).map(({ taskId, ...counts }) => ({
      taskId,
      requests: { ...counts, open: 0, responseTimes: [] },
    })),
    lastAnswers: { items: listOf({ new: [10, 10], replaced: [0, 10], ...last }) },
  }));
  recorder.record(store.view, 'n1', { sampledAtMs: nowMs, services }, nowMs);
  apply(store, decideUpdate(store.view, { nowMs, newId, loads: recorder.windows }).changes);
  return webOf(store);
}

const stateAfter = (trial: Trial, earlier?: Service) => serviceAfter(trial, earlier).updateStatus?.state;

const HARMLESS: Readonly<Record<string, Trial>> = {
  'they are few': { last: { new: [9, 9] } },
  'others succeed': { last: { new: [8, 10] } },
  'it may still be starting': { afterMs: 20_000, update: { monitorMs: 60_000 } },
  'it has recovered': { last: { new: [0, 10] }, duringUpdate: { new: [990, 1_000] } },
  'it worked at first': { duringUpdate: { new: [20, 100] } },
  'the old version failed the few that it had': { last: { replaced: [2, 2] } },
  'old tasks failed before they left the history': { last: { replaced: [0, 0], removed: [10, 10] } },
  'the old version failed before the update': { last: { replaced: [5, 10] } },
  'the remaining old task begins to fail': { last: { old: [4, 10] } },
  'the old version fails the few that it gets': { last: { old: [2, 10] }, duringUpdate: { old: [2, 2] } },
  'failures are to be ignored': { update: { failureAction: 'continue' } },
  'all tasks may fail': { update: { maxFailureRatio: 1 } },
};

describe('a rolling update whose version fails requests', () => {
  it('takes its failure action', () => {
    assert.equal(stateAfter({}), 'paused');
    assert.equal(stateAfter({ update: { failureAction: 'rollback' } }), 'rollback_started');
  });

  it('fails also if it replaces a version that has failed so', () => {
    assert.equal(stateAfter({ last: { replaced: [10, 10] } }, serviceAfter({})), 'paused');
  });

  it('fails also if it replaces a failing version that has had no verdict yet', () => {
    const unjudged = serviceAfter({ last: { new: [9, 9] } });
    assert.equal(stateAfter({ last: { replaced: [9, 9] } }, unjudged), 'paused');
  });

  it('fails also if the history has lost the old task that had the requests', () => {
    assert.equal(stateAfter({ last: { replaced: [0, 0], removed: [0, 10] } }), 'paused');
  });

  it('fails also if the newest of the old tasks has had few requests', () => {
    assert.equal(stateAfter({ isRenumbered: true, last: { old: [0, 3] } }), 'paused');
  });

  it('fails also if the node that counted the requests of the old version is lost', () => {
    assert.equal(stateAfter({ last: { replaced: [0, 0] } }), 'paused');
  });

  it('is watched for longer while its few requests have all failed', () => {
    const stateWith = (errors: number, afterMs: number) =>
      stateAfter({ replicas: 1, afterMs, last: { new: [errors, 4] } });
    assert.deepEqual(
      [stateWith(4, 6_000), stateWith(3, 6_000), stateWith(4, 70_000)],
      ['updating', 'completed', 'completed'],
    );
  });

  for (const [name, trial] of Object.entries(HARMLESS))
    it(`goes on if ${name}`, () => assert.equal(stateAfter(trial), 'updating'));
});
