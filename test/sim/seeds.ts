import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import type { SimulationScope } from './features/features.ts';
import { FEATURES, pairsOf } from './features/features.ts';
import { KNOWN_FAULTS } from './known-faults.ts';
import type { SimulationReport, Totals } from './simulate.ts';
import { sumUp } from './simulate.ts';

/** Node.js keeps the abort signals that crashed processes waited for, and with them about 5 MB of each seed. */
const MAX_SEEDS_PER_THREAD = 100;

/** The combined results of all seeds. */
export interface SeedsReport extends Totals {
  readonly passed: number;
  readonly failures: readonly string[];
}

/** The result of a seed, sent by a thread. */
export type SeedOutcome =
  | { readonly kind: 'passed'; readonly report: SimulationReport }
  | { readonly kind: 'failed'; readonly seed: number; readonly message: string };

/** The seeds for a thread: `first`, `first + stride`, … up to `last`. */
export interface SeedsTask {
  readonly first: number;
  readonly last: number;
  readonly stride: number;
  readonly scope: SimulationScope;
}

/** No function of a simulation is hot, so V8 spends more time on optimizing them than it gains. */
export function optimizeLess(): void {
  setFlagsFromString('--no-turbo-inlining');
}

/** Simulates the seeds from `first` to `last` in this number of threads, or until `isEnough`. Needs the compiled code. */
export async function runSeeds(
  { first, last, scope }: Omit<SeedsTask, 'stride'>,
  threads: number,
  onOutcome: (outcome: SeedOutcome) => void = () => undefined,
  isEnough: (report: SeedsReport) => boolean = () => false,
): Promise<SeedsReport> {
  optimizeLess();
  const outcomes: SeedOutcome[] = [];
  let isOver = false;
  const runThread = (task: SeedsTask) =>
    new Promise<void>((resolve, reject) => {
      const worker = new Worker(new URL('./seeds-thread.js', import.meta.url), {
        workerData: task,
        resourceLimits: { maxYoungGenerationSizeMb: 192 },
      });
      worker.on('message', (outcome: SeedOutcome) => {
        outcomes.push(outcome);
        onOutcome(outcome);
        isOver ||= isEnough(reportOf(outcomes));
        if (isOver) void worker.terminate();
      });
      worker.on('error', reject);
      worker.on('exit', () => resolve());
    });
  const span = threads * MAX_SEEDS_PER_THREAD;
  const runThreadsInTurn = async (place: number): Promise<void> => {
    for (let start = first + place; start <= last && !isOver; start += span)
      await runThread({ first: start, last: Math.min(last, start + span - 1), stride: threads, scope });
  };
  await Promise.all(Array.from({ length: threads }, (_, place) => runThreadsInTurn(place)));
  return reportOf(outcomes);
}

function reportOf(outcomes: readonly SeedOutcome[]): SeedsReport {
  const reports = outcomes.flatMap((outcome) => (outcome.kind === 'passed' ? [outcome.report] : []));
  const failures = outcomes.flatMap((outcome) => (outcome.kind === 'failed' ? [outcome.message] : []));
  return { passed: reports.length, failures, ...sumUp(reports) };
}

export function unreached({ faults, counts }: SeedsReport): readonly string[] {
  return Object.entries({ ...faults, ...counts }).flatMap(([name, count]) => (count === 0 ? name : []));
}

/** Returns a summary of the results. */
export function describeSeeds(report: SeedsReport): string {
  const list = (counts: Readonly<Record<string, number>>): string =>
    Object.entries(counts)
      .map(([name, count]) => `${count} ${name}`)
      .join(', ');
  const faults = Object.values(report.faults).reduce((sum, count) => sum + count, 0);
  const pairs = Object.entries(report.pairs).sort(([, left], [, right]) => left - right);
  return [
    `${report.passed} seeds passed, ${report.failures.length} failed: ${report.steps} steps, ${faults} faults, ${Math.round(report.virtualMs / 1_000)} s of virtual time`,
    `faults: ${list(report.faults)}`,
    `seen: ${list(report.counts)}`,
    `not reached: ${unreached(report).join(', ') || 'nothing'}`,
    `pairs of features: ${pairs.length} of ${pairsOf(FEATURES).length}; the rarest: ${list(Object.fromEntries(pairs.slice(0, 3)))}`,
    ...KNOWN_FAULTS.map((name) => `known fault, ${report.violations[name] ?? 0} violations: ${name}`),
  ].join('\n');
}

/** Returns one line for each error, starting with the outermost one. */
export function describeFailure(thrown: unknown): string {
  const lines: string[] = [];
  let current: unknown = thrown;
  while (current instanceof Error) {
    const line = current.message;
    // Errors from other threads include the messages of their causes.
    if (!lines.some((other) => other.includes(line))) lines.push(line);
    current = current.cause;
  }
  return lines.length === 0 ? String(thrown) : lines.join('\n  ');
}
