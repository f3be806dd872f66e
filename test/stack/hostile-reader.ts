// Runs in a worker thread, whose memory is limited by the test.
import { Session } from 'node:inspector/promises';
import { parentPort } from 'node:worker_threads';
import { HOSTILE_TEXTS } from './hostile-texts.ts';

/** The result of reading one text. */
export interface HostileReading {
  readonly name: string;
  readonly findings: readonly string[];
  /** How many functions and blocks of code ran. Unlike a time, this does not depend on the machine. */
  readonly steps: number;
}

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
// V8 only counts the blocks of code that it compiles from now on.
const { findingsOf } = await import('./reading.ts');

/** Returns the steps since the last call. */
async function takeSteps(): Promise<number> {
  const { result } = await session.post('Profiler.takePreciseCoverage');
  const ranges = result.flatMap(({ functions }) => functions).flatMap((each) => each.ranges);
  return ranges.reduce((sum, { count }) => sum + count, 0);
}

await takeSteps();
for (const { name, text } of HOSTILE_TEXTS) {
  const findings = findingsOf(text);
  parentPort?.postMessage({ name, findings, steps: await takeSteps() } satisfies HostileReading);
}
