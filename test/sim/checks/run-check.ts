import assert from 'node:assert/strict';
import type { Service, ServiceRun, Task } from '../../../lib/domain/objects.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';

const MINUTE_MS = 60_000;
/** After a clock was set back, the next run is planned again within this time (docs/run/schedules.md). */
const REPLAN_MS = 5 * MINUTE_MS;

/** Checks the runs of services that are scheduled every minute, and the commands around deploys. */
export interface RunCheck {
  /** Throws if a planned run is repeated or missing, or uses the tasks of another run. */
  noteStored(service: Service): void;
  /** Called when a container starts. Throws if it repeats a command of a deploy. */
  noteStarted(service: Service | undefined, task: Task | undefined): void;
  /** Called when the clock of a leader jumps, and may jump again within this time. */
  noteWrongClock(durationMs: number): void;
  /** Returns how many runs started, and how many were missed without a leader. */
  counts(): Readonly<Record<'scheduled runs' | 'missed runs' | 'deploy commands', number>>;
}

export function createRunCheck(nowMs: () => number): RunCheck {
  /** The version of each run, by service and planned time. */
  const known = new Map<string, number | undefined>();
  const latest = new Map<string, number>();
  /** The task ID of each command. */
  const commands = new Map<string, string>();
  const seen = { 'scheduled runs': 0, 'missed runs': 0 };
  let replannedAtMs = 0;
  const noteNew = ({ id, spec }: Service, { plannedAtMs, manual, missed = 0 }: ServiceRun): void => {
    if (manual === true) return;
    const before = latest.get(id);
    if (nowMs() >= replannedAtMs) latest.set(id, plannedAtMs);
    seen['scheduled runs'] += 1;
    seen['missed runs'] += missed;
    if (before === undefined) return;
    const planned = (plannedAtMs - before) / MINUTE_MS;
    assert.equal(planned, 1 + missed, `${spec.name} has ${1 + missed} runs in ${planned} minutes`);
  };
  return {
    noteStored(service) {
      for (const run of service.runs?.items ?? []) {
        const key = `${service.id} ${run.plannedAtMs}`;
        if (!known.has(key)) {
          known.set(key, run.specVersion);
          noteNew(service, run);
        }
        assert.equal(run.specVersion, known.get(key), `${service.spec.name} repeats a run`);
      }
    },
    noteStarted(service, task) {
      if (service === undefined || task === undefined || !isCommandJob(service)) return;
      const key = `${service.id} ${task.specVersion}`;
      assert.equal(commands.get(key) ?? task.id, task.id, `${service.spec.name} repeats a command`);
      commands.set(key, task.id);
    },
    noteWrongClock(durationMs) {
      latest.clear();
      replannedAtMs = nowMs() + durationMs + REPLAN_MS;
    },
    counts: () => ({ ...seen, 'deploy commands': commands.size }),
  };
}
