import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { HINT_DELAY_MS } from '../../../cli/commands/await-done.ts';
import { countProgress } from '../../../cli/commands/earlier-releases/count-progress.ts';
import { quietWaitingHint, trackProgress, waitingHint } from '../../../cli/commands/service/convergence.ts';
import { STABILITY_MS, stepProgress, untilStableMs } from '../../../cli/format/progress.ts';
import { drawProgress, progressChanges } from '../../../cli/format/progress-view.ts';
import type { Service, Task } from '../../../lib/domain/objects.ts';
import type { ServiceProgress } from '../../../proto/messages.ts';
import { sampleService, sampleTask, THEN_MS } from '../sample-objects.ts';
import { respondWithTasks } from '../task-responses.ts';

const THREE = sampleService({ replicas: '3' });
const ONCE = sampleService({ restartCondition: 'none' });
const FAILED = sampleTask(ONCE, 1, { desiredState: 'SHUTDOWN', status: { state: 'FAILED' } });

function progressOf(service: Service, tasks: readonly Task[]): ServiceProgress {
  const progress = [{ serviceId: service.id, operation: 'create' }] as const;
  const request = { serviceReferences: [], nodeReferences: [], desiredRunning: false, progress };
  const [assessed] = respondWithTasks(request, service, tasks).progress ?? [];
  assert.ok(assessed !== undefined);
  return assessed;
}

describe('the progress with managers of an earlier version', () => {
  const tasks = [1, 2, 3].map((slot) => sampleTask(THREE, slot));
  const updating = (state: 'updating' | 'paused', startedAtMs = THEN_MS): Service => ({
    ...THREE,
    updateStatus: { state, startedAtMs, message: `update ${state}` },
  });
  const changed = { ...THREE, spec: { ...THREE.spec, task: { ...THREE.spec.task, forceUpdate: 1 } } };
  const earlierStatus = updating('paused').updateStatus;
  for (const [what, service, some, question, expected] of [
    ['is settled when all replicas are running', THREE, tasks, {}, 'settled 3/3'],
    ['waits for other replicas', THREE, tasks.slice(1), {}, 'waiting 2/3'],
    ['waits for tasks with the current specification', changed, tasks, {}, 'waiting 0/3'],
    ['waits for the end of the update', updating('updating'), tasks, {}, 'waiting 3/3'],
    ['fails if the update is paused', updating('paused'), tasks, {}, 'failed 3/3'],
    ['fails with a task that is not restarted', ONCE, [FAILED], {}, 'failed 0/1'],
    ['ignores an earlier update', updating('paused'), tasks, { earlierStatus }, 'settled 3/3'],
  ] as const) {
    it(what, () => {
      const { outcome, running, desired } = countProgress(
        question as { earlierStatus?: never },
        service,
        some,
      );
      assert.equal(`${outcome} ${running}/${desired}`, expected);
    });
  }
});

describe('the result over time', () => {
  it('is converged only after the service was stable for long enough', () => {
    const settled = { outcome: 'settled' } as const;
    const first = stepProgress({ stableSinceMs: undefined }, settled, 1_000);
    assert.equal(first.verdict, 'verifying');
    assert.equal(stepProgress(first.state, settled, 999 + STABILITY_MS).verdict, 'verifying');
    assert.equal(stepProgress(first.state, settled, 1_000 + STABILITY_MS).verdict, 'converged');
    assert.equal(untilStableMs(first.state, 1_400), STABILITY_MS - 400);
    assert.equal(untilStableMs({ stableSinceMs: undefined }, 1_400), Number.POSITIVE_INFINITY);
  });

  it('starts a new period after a replica fails', () => {
    const settled = { outcome: 'settled' } as const;
    const first = stepProgress({ stableSinceMs: undefined }, settled, 0);
    const fallen = stepProgress(first.state, { outcome: 'waiting' }, 500);
    const again = stepProgress(fallen.state, settled, 900);
    assert.equal(stepProgress(again.state, settled, STABILITY_MS).verdict, 'verifying');
  });
});

describe('waiting without progress', () => {
  const pending = { status: { state: 'PENDING', message: 'no suitable node (x)' } } as const;
  const viewOf = (running: number) =>
    progressOf(
      THREE,
      [1, 2, 3].map((slot) => sampleTask(THREE, slot, slot <= running ? {} : pending)),
    );

  it('suggests Ctrl-C after some time without another replica', () => {
    const first = trackProgress(undefined, viewOf(0), 0);
    assert.equal(waitingHint(first, HINT_DELAY_MS - 1), '');
    assert.match(
      waitingHint(trackProgress(first, viewOf(0), HINT_DELAY_MS), HINT_DELAY_MS),
      /still waiting; press Ctrl-C to stop waiting, and the service continues/,
    );
    assert.equal(waitingHint(trackProgress(first, viewOf(1), HINT_DELAY_MS), HINT_DELAY_MS), '');
  });

  it('shows the reason if no progress is printed', () => {
    assert.match(quietWaitingHint('web', viewOf(1)), /1 out of 3 tasks; 2\/3: no suitable node \(x\)/);
  });
});

describe('the view of progress', () => {
  const view = progressOf(THREE, [
    sampleTask(THREE, 1),
    sampleTask(THREE, 2, { status: { state: 'PREPARING', message: 'preparing' } }),
    sampleTask(THREE, 3, { status: { state: 'PENDING', message: 'no suitable node (x)' } }),
  ]);

  it('has a bar for each active task, and a reason for each waiting one', () => {
    const [sum = '', one = '', two = '', three = ''] = drawProgress(view, 100);
    assert.equal(sum, 'overall progress: 1 out of 3 tasks');
    assert.match(one, /^1\/3: running {3}\[=+>\]$/);
    assert.match(two, /^2\/3: preparing \[=+> +\]$/);
    assert.equal(three, '3/3: pending: no suitable node (x)');
  });

  it('never fills the last column', () => {
    for (const line of drawProgress(view, 40)) assert.ok(line.length < 40);
  });

  it('is summarized if there are too many replicas', () => {
    const service = sampleService({ replicas: '30' });
    const tasks = Array.from({ length: 30 }, (_, index) =>
      sampleTask(service, index + 1, { status: { state: 'PENDING', message: 'no suitable node' } }),
    );
    assert.deepEqual(drawProgress(progressOf(service, tasks), 100), [
      'overall progress: 0 out of 30 tasks',
      '30 × pending: no suitable node',
    ]);
  });

  it('has a line for each change if lines cannot be redrawn', () => {
    assert.equal(progressChanges(undefined, view).length, 4);
    assert.deepEqual(progressChanges(view, view), []);
    const later = progressOf(THREE, [
      sampleTask(THREE, 1),
      sampleTask(THREE, 2),
      sampleTask(THREE, 3, { status: { state: 'PENDING', message: 'no suitable node (x)' } }),
    ]);
    assert.deepEqual(progressChanges(view, later), ['overall progress: 2 out of 3 tasks', '2/3: running']);
  });
});
