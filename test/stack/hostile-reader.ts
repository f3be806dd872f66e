// Runs in a worker thread, whose memory is limited by the test.
import { parentPort } from 'node:worker_threads';
import { HOSTILE_TEXTS } from './hostile-texts.ts';
import { findingsOf } from './reading.ts';

/** The result of reading one text. */
export interface HostileReading {
  readonly name: string;
  readonly findings: readonly string[];
  /** The minimum of several attempts, because the machine can be busy with other tests. */
  readonly processorMs: number;
}

const ATTEMPTS = 3;

function read(text: string): Omit<HostileReading, 'name'> {
  const start = process.cpuUsage();
  const findings = findingsOf(text);
  const { user, system } = process.cpuUsage(start);
  return { findings, processorMs: (user + system) / 1_000 };
}

for (const { name, text } of HOSTILE_TEXTS) {
  let best = read(text);
  for (let count = 1; count < ATTEMPTS && best.processorMs > 500; count++) {
    const next = read(text);
    if (next.processorMs < best.processorMs) best = next;
  }
  parentPort?.postMessage({ name, ...best } satisfies HostileReading);
}
