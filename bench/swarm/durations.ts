import { summarize, timed } from '../statistics.ts';
import { type Peer, processorSeconds } from './peer.ts';

/** Durations of several rounds in seconds, and the processor time of all hosts of the peer. */
export interface Durations {
  readonly clock: number[];
  readonly processors: number[];
}

export const noDurations = (): Durations => ({ clock: [], processors: [] });

/** Measures `work`, and adds the result to `durations`. */
export async function measure(peer: Peer, durations: Durations, work: () => Promise<void>): Promise<void> {
  const before = await processorSeconds(peer.playground);
  durations.clock.push((await timed(work)) / 1_000);
  durations.processors.push((await processorSeconds(peer.playground)) - before);
}

/** Prints a line below the name of the measurement. */
export function printDurations(name: string, { clock, processors }: Durations): void {
  const seconds = summarize(clock, 2).padEnd(22);
  console.log(`    ${name.padEnd(24)} ${seconds} processors ${summarize(processors, 1)}`);
}
