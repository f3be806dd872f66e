import type { Service } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { beginRun, openRuns, withSuspension } from '../../../lib/schedules/runs.ts';
import { type ServiceSchedule, scheduleOf } from '../../../lib/schedules/schedule.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { formatDuration } from '../../../lib/text/units.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { findService } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';

function requireScheduled(view: StoreView, service: Service): ServiceSchedule {
  const { name, mode } = service.spec;
  const schedule = scheduleOf(service.spec);
  if (schedule === undefined) {
    throw failedPrecondition(`service "${name}" has no schedule`, {
      help: isJob(mode)
        ? `run it again with skep service update --force ${name}, or add a schedule with --schedule`
        : 'only jobs can have a schedule: create a new service with --schedule',
    });
  }
  requireAbility(view, 'schedules', 'schedules');
  return schedule;
}

/** Starts a scheduled job now. Throws FAILED_PRECONDITION without a schedule, or if another run must end first. */
export function runServiceRule(view: StoreView, { nowMs }: RuleContext, reference: string): Outcome<Service> {
  const service = findService(view, reference);
  const schedule = requireScheduled(view, service);
  const [activeRun] = openRuns(service);
  if (activeRun !== undefined && schedule.overlap === 'skip') {
    const ageMs = Math.max(0, Math.round((nowMs - (activeRun.startedAtMs ?? nowMs)) / 1_000) * 1_000);
    throw failedPrecondition(`service "${service.spec.name}" has been running for ${formatDuration(ageMs)}`, {
      help: 'wait until that run ends, or choose --overlap replace or --overlap allow for the service',
    });
  }
  // The planned time identifies a run, so it must be unique even if several users start a run at once.
  let plannedAtMs = nowMs;
  while (service.runs?.items.some((run) => run.plannedAtMs === plannedAtMs)) plannedAtMs += 1;
  const next = beginRun(service, schedule, { plannedAtMs, manual: true }, nowMs);
  return { changes: [{ kind: 'put', object: next }], result: next };
}

/** Suspends or resumes a schedule. Runs in progress continue. */
export function suspendServiceRule(
  view: StoreView,
  { nowMs }: RuleContext,
  reference: string,
  isSuspended: boolean,
): Outcome<Service> {
  const service = findService(view, reference);
  requireScheduled(view, service);
  if ((service.runs?.suspended === true) === isSuspended) return { changes: [], result: service };
  const next = withSuspension(service, isSuspended, nowMs);
  return { changes: [{ kind: 'put', object: next }], result: next };
}
