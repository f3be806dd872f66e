import { summarize } from '../statistics.ts';
import { type Peer, processorSeconds } from './peer.ts';

/** Durations of several rounds in seconds, and the processor time of all hosts of the peer. */
export interface Durations {
  readonly clock: number[];
  readonly processors: number[];
}

export const noDurations = (): Durations => ({ clock: [], processors: [] });

/** Measures `work`, which returns the time of its end, and adds the result to `durations`. */
export async function measure(peer: Peer, durations: Durations, work: () => Promise<number>): Promise<void> {
  const before = await processorSeconds(peer.playground);
  const startedAtMs = Date.now();
  durations.clock.push(((await work()) - startedAtMs) / 1_000);
  durations.processors.push((await processorSeconds(peer.playground)) - before);
}

/** Prints a line below the name of the measurement. */
export function printDurations(name: string, { clock, processors }: Durations): void {
  const seconds = summarize(clock, 2).padEnd(22);
  console.log(`    ${name.padEnd(24)} ${seconds} processors ${summarize(processors, 1)}`);
}
