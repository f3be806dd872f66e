import { cpus } from 'node:os';
import { run } from 'node:test';
import type { TestEvent } from 'node:test/reporters';
import { setTimeout as pause } from 'node:timers/promises';

import { PATIENCE } from '../harness/patience.ts';
import { type Job, nextJob } from './schedule.ts';

/** The slowest file can take a quarter of an hour while others run beside it. */
const JOB_TIMEOUT_MS = 2_400_000 * PATIENCE;
/** Shorter after a failure, because a failed test often leaves something running. */
const QUIET_AFTER_FAILURE_MS = 240_000 * PATIENCE;
/** Long enough to measure the load of a new process. */
const LOOK_EVERY_MS = 500;
/** A cluster that is idle for a moment will be busy again, long before another job has ended. */
const LOOK_AT_CLUSTERS_MS = 4_000;

export interface JobEnd {
  readonly job: Job;
  readonly seconds: number;
  /** The events of node:test in order. */
  readonly events: readonly TestEvent[];
}

/** Returns the processor time since boot. Processes with low priority, such as the simulation, count as idle. */
function processorTimes(): { readonly busy: number; readonly all: number } {
  let busy = 0;
  let all = 0;
  for (const { times } of cpus()) {
    busy += times.user + times.sys + times.irq;
    all += times.user + times.sys + times.irq + times.nice + times.idle;
  }
  return { busy, all };
}

function runJob(job: Job): Promise<JobEnd> {
  const startedAtMs = Date.now();
  const events: TestEvent[] = [];
  return new Promise((resolve) => {
    const controller = new AbortController();
    let limit: NodeJS.Timeout | undefined;
    const stream = run({ files: [job.entry], timeout: JOB_TIMEOUT_MS, signal: controller.signal });
    stream.on('data', (event: TestEvent) => {
      events.push(event);
      if (event.type !== 'test:fail' && limit === undefined) return;
      clearTimeout(limit);
      limit = setTimeout(() => controller.abort(), QUIET_AFTER_FAILURE_MS);
    });
    stream.on('end', () => {
      clearTimeout(limit);
      resolve({ job, seconds: (Date.now() - startedAtMs) / 1_000, events });
    });
  });
}

/** Measures the share of processor time since `restart`. The result is undefined during a short initial period. */
function watchProcessors() {
  let since = processorTimes();
  let sinceMs = Date.now();
  const restart = () => {
    since = processorTimes();
    sinceMs = Date.now();
  };
  const busyShare = (periodMs: number) => {
    if (Date.now() - sinceMs < periodMs) return undefined;
    const before = since;
    restart();
    return (since.busy - before.busy) / Math.max(1, since.all - before.all);
  };
  return { restart, busyShare };
}

/** Runs the jobs in order, as many at the same time as the machine can handle. */
export async function runJobs(
  jobs: readonly Job[],
  processors: number,
  onEnd: (end: JobEnd) => void,
): Promise<void> {
  const waiting = [...jobs];
  const running = new Map<Job, Promise<void>>();
  const load = watchProcessors();
  const begin = (job: Job) => {
    waiting.splice(waiting.indexOf(job), 1);
    const end = runJob(job).then((result) => {
      running.delete(job);
      onEnd(result);
    });
    running.set(job, end);
    load.restart();
  };
  while (waiting.length > 0) {
    const others = [...running.keys()];
    const busyShare = load.busyShare(
      others.some(({ isCluster }) => isCluster) ? LOOK_AT_CLUSTERS_MS : LOOK_EVERY_MS,
    );
    const job = nextJob(waiting, { processors, running: others, busyShare });
    if (job !== undefined) begin(job);
    else await Promise.race([...running.values(), pause(LOOK_EVERY_MS)]);
  }
  await Promise.all(running.values());
}
