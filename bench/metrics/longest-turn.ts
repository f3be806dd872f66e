// Loaded into a daemon with NODE_OPTIONS. After SIGUSR2, it writes the longest event loop turn of the main thread since the
// last signal, in milliseconds of processor time, to the file in SKEP_BENCH_TURNS.
import { writeFileSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';
import { watchTurns } from '../control-plane/thread-time.ts';

const file = process.env.SKEP_BENCH_TURNS;
if (isMainThread && file !== undefined) {
  const turns = watchTurns();
  process.on('SIGUSR2', () => writeFileSync(file, String(turns.takeLongestMs())));
}
