/** A process that runs tests. */
export interface Job {
  /** The file that Node.js runs. */
  readonly entry: string;
  /** The test files that run in the process. */
  readonly files: readonly string[];
  /** Measured in an earlier run. */
  readonly expectedSeconds: number;
  /** Whether the tests start the daemons of a whole cluster. */
  readonly isCluster: boolean;
  /** Whether no other job may run at the same time. */
  readonly alone: boolean;
}

/** The limit of simultaneous jobs per processor, even if the processors are idle. */
const MAX_JOBS_PER_PROCESSOR = 2;
/** Clusters use processor time even while their tests wait, so other jobs are preferred beyond this limit. */
const MAX_CLUSTERS_PER_PROCESSOR = 1;
/** The limit when only clusters are left. With more, daemons wait so long that they take each other for lost. */
const MAX_LAST_CLUSTERS_PER_PROCESSOR = 1.5;
/** If the processors are busier than this, another job would only slow down the others. */
const BUSY_SHARE = 0.75;

/**
 * Starts with clusters, which can run beside other jobs, and then the slowest jobs, because a slow job that starts last
 * would run by itself. Exclusive jobs come last.
 */
export function inOrder(jobs: readonly Job[]): readonly Job[] {
  return jobs.toSorted(
    (one, other) =>
      Number(one.alone) - Number(other.alone) ||
      Number(other.isCluster) - Number(one.isCluster) ||
      other.expectedSeconds - one.expectedSeconds ||
      (one.entry < other.entry ? -1 : 1),
  );
}

/** The state of the machine when the next job could start. */
export interface Moment {
  readonly processors: number;
  readonly running: readonly Job[];
  /** Share of the processor time that was used since the last job started. Undefined if it has just started. */
  readonly busyShare: number | undefined;
}

/**
 * Returns whether a job may start now. Most tests wait more than they compute, but the ratio depends on the machine. So
 * there is always one job per processor, and more while the processors are idle.
 */
function mayBegin(
  job: Job,
  { processors, running, busyShare }: Moment,
  clustersPerProcessor: number,
): boolean {
  if (running.length === 0) return true;
  if (job.alone || running.some(({ alone }) => alone)) return false;
  const clusters = running.filter(({ isCluster }) => isCluster).length;
  if (job.isCluster && clusters >= processors * clustersPerProcessor) return false;
  if (running.length < processors) return true;
  if (running.length >= processors * MAX_JOBS_PER_PROCESSOR) return false;
  return busyShare !== undefined && busyShare < BUSY_SHARE;
}

/** Returns the first waiting job that may start now, or undefined. */
export function nextJob(waiting: readonly Job[], moment: Moment): Job | undefined {
  const next = waiting.find((job) => mayBegin(job, moment, MAX_CLUSTERS_PER_PROCESSOR));
  if (next !== undefined || waiting.some(({ isCluster, alone }) => !isCluster && !alone)) return next;
  // Only clusters and exclusive jobs are left, so more clusters may run.
  return waiting.find((job) => mayBegin(job, moment, MAX_LAST_CLUSTERS_PER_PROCESSOR));
}

/** Distributes files over this number of lists with similar total durations. */
export function spread(
  files: readonly string[],
  lists: number,
  secondsOf: (file: string) => number,
): readonly (readonly string[])[] {
  const result = Array.from({ length: lists }, () => ({ files: [] as string[], seconds: 0 }));
  for (const file of files.toSorted((one, other) => secondsOf(other) - secondsOf(one))) {
    const shortest = result.reduce((best, list) => (list.seconds < best.seconds ? list : best));
    shortest.files.push(file);
    shortest.seconds += secondsOf(file);
  }
  return result.map((list) => list.files).filter((list) => list.length > 0);
}
