// Simulates several seeds. It needs a separate thread, because it replaces the timers and files of Node.js.
import { parentPort, workerData } from 'node:worker_threads';
import { describeFailure, type SeedOutcome, type SeedsTask } from './seeds.ts';
import { simulate } from './simulate.ts';

const port = parentPort;
const { first, last, stride, scope } = workerData as SeedsTask;
// Creating the stack traces of expected errors is slow.
Error.stackTraceLimit = 0;
for (let seed = first; seed <= last; seed += stride) {
  let outcome: SeedOutcome;
  try {
    outcome = { kind: 'passed', report: await simulate({ ...scope, seed }) };
  } catch (thrown) {
    outcome = { kind: 'failed', seed, message: describeFailure(thrown) };
  }
  port?.postMessage(outcome);
}
