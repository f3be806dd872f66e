import { MAX_CLOCK_SKEW_MS } from '../../lib/defaults.ts';
import { isTerminal, type Service, type Task } from '../../lib/domain/objects.ts';
import { withLastLookup } from '../../lib/services/image-tracking.ts';
import type { Decide } from '../store/store.ts';
import { createPass, existingServices, isFull, put, toDecision } from './pass.ts';
import { MAX_BACK_OFF_MS } from './slots.ts';

/**
 * Sets stored times of past events that lie in the future to the present. A leader whose clock was ahead wrote them,
 * and updates and restarts would otherwise wait until that time comes.
 */
export const decideFutureTimes: Decide = (view, { nowMs }, focus) => {
  const pass = createPass();
  for (const service of existingServices(pass, view, focus)) {
    const next = serviceAt(service, nowMs);
    if (next !== service) put(pass, next);
    for (const task of view.tasksOfService(service.id)) {
      if (isFull(pass)) break;
      const corrected = taskAt(task, nowMs);
      if (corrected !== task) put(pass, corrected);
    }
  }
  return toDecision(pass);
};

/** Returns the object with these times at `limitMs` or earlier; the same object if they are. */
function notAfter<Key extends string, Value extends Partial<Record<Key, number>>>(
  value: Value,
  keys: readonly Key[],
  limitMs: number,
): Value {
  let result = value;
  for (const key of keys) {
    if ((value[key] ?? 0) > limitMs + MAX_CLOCK_SKEW_MS) result = { ...result, [key]: limitMs };
  }
  return result;
}

function serviceAt(service: Service, nowMs: number): Service {
  let result = notAfter(service, ['visitedAtMs', 'workedAtMs'], nowMs);
  const correct = <Part extends 'updateStatus' | 'release' | 'scaling' | 'imageTracking'>(
    part: Part,
    fix: (value: NonNullable<Service[Part]>) => Service[Part],
  ): void => {
    const value = service[part];
    const fixed = value === undefined ? value : fix(value);
    if (fixed !== value) result = { ...result, [part]: fixed };
  };
  correct('updateStatus', (status) => notAfter(status, ['startedAtMs', 'completedAtMs'], nowMs));
  correct('scaling', (scaling) => notAfter(scaling, ['changedAtMs', 'periodAtMs'], nowMs));
  correct('imageTracking', (tracking) => notAfter(tracking, ['lookedAtMs'], nowMs));
  for (const [sidecar, lookup] of Object.entries(service.sidecarTracking?.lookups ?? {})) {
    const fixed = notAfter(lookup, ['lookedAtMs'], nowMs);
    if (fixed !== lookup) result = withLastLookup(result, sidecar, fixed);
  }
  correct('release', (release) => {
    const { numbers, ...others } = release;
    const isStale = (numbers?.untilMs ?? 0) > nowMs + MAX_CLOCK_SKEW_MS;
    return notAfter(isStale ? others : release, ['sinceMs', 'startedAtMs'], nowMs);
  });
  return result;
}

const TASK_TIMES = ['statusAppliedAtMs', 'runningSinceMs'] as const;

function taskAt(task: Task, nowMs: number): Task {
  const past = notAfter(task, TASK_TIMES, nowMs);
  const { startNotBeforeMs, status, spec } = task;
  // Any write sets `updatedAtMs`, from which the time for a stop counts.
  const written =
    past === task && task.updatedAtMs > nowMs + MAX_CLOCK_SKEW_MS && !isTerminal(status.state)
      ? { ...task }
      : past;
  if (startNotBeforeMs === undefined) return written;
  return notAfter(written, ['startNotBeforeMs'], nowMs + Math.max(spec.restart.delayMs, MAX_BACK_OFF_MS));
}
