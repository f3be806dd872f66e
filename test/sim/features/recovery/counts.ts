/** The cases that many seeds have to reach. */
const CASES = [
  'good backups of the swarm',
  'good backups of two leaders',
  'failed backups of the swarm',
  'expired backups of the swarm',
  'removed parts',
  'losses during a backup',
  'restores of the swarm',
  'restores of two leaders',
  'restores onto fewer nodes',
  'restores of an older backup',
  'starts on restored rows',
  'backups after a take-over',
] as const;

export type Counts = Record<(typeof CASES)[number], number>;

export function createCounts(): Counts {
  return Object.fromEntries(CASES.map((name) => [name, 0])) as Counts;
}
