import type { ServiceSpec } from '../domain/objects.ts';
import { jobOf } from '../schedules/schedule.ts';
import { invalid, requireDuration, requireInteger, requireOneOf } from '../text/requirements.ts';

const MAX_STEPS = 20;

/** Returns why two versions of the service cannot run at the same time, and what would help. */
function conflictOf(spec: ServiceSpec): readonly [why: string, help: string] | undefined {
  const { mode, endpoint, task, update } = spec;
  if (mode.kind === 'global')
    return ['a global service has one task on each node', 'use a replicated service'];
  if (jobOf(spec) !== undefined)
    return ['the tasks of a job run once', 'use a plain update, which starts the next run of the job'];
  const port = endpoint.ports.find(({ publishMode }) => publishMode === 'host');
  if (port !== undefined) {
    return [
      `only one task on a node can have the host port ${port.publishedPort}`,
      'publish it without mode=host',
    ];
  }
  const fixed = task.networks.flatMap(({ address, address6 }) => address ?? address6 ?? [])[0];
  if (fixed !== undefined) return [`only one task can have the address ${fixed}`, 'use a fixed vip instead'];
  if (update.order === 'stop-first') {
    return ['the update order is stop-first', 'use --update-order start-first'];
  }
  return undefined;
}

/** Validates how updates move the traffic to a new version. Throws INVALID_ARGUMENT. */
export function validateRelease(subject: string, spec: ServiceSpec): void {
  const { release } = spec;
  if (release === undefined) return;
  const { kind, steps, pauseMs, promote, successRate, latencyMs, keepMs } = release;
  requireOneOf(subject, 'kind of update', kind, ['canary', 'blue-green']);
  const conflict = conflictOf(spec);
  if (conflict !== undefined) {
    const [why, help] = conflict;
    throw invalid(subject, `${kind} updates run two versions at the same time, but ${why}`, help);
  }
  if (kind === 'canary' && steps.length === 0) {
    throw invalid(subject, 'a canary needs at least one step', 'for example 10%,50%');
  }
  if (steps.length > MAX_STEPS) throw invalid(subject, `a canary can have at most ${MAX_STEPS} steps`);
  for (const [index, step] of steps.entries()) {
    requireInteger(subject, 'a step of the canary (in percent)', step, { min: 1, max: 99 });
    if (step <= (steps[index - 1] ?? 0)) {
      throw invalid(subject, `the steps of a canary must increase: ${step} % follows ${steps[index - 1]} %`);
    }
  }
  if (promote !== undefined) requireOneOf(subject, `${kind}-promote`, promote, ['auto', 'manual']);
  if (successRate !== undefined && !(successRate >= 0 && successRate <= 100)) {
    throw invalid(subject, `${kind}-success-rate must be between 0 and 100 %, not ${successRate}`);
  }
  for (const [name, value] of Object.entries({ pause: pauseMs, latency: latencyMs, keep: keepMs })) {
    if (value !== undefined) requireDuration(subject, `${kind}-${name}`, value);
  }
}
