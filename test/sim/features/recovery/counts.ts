/** The cases that the scenario has to reach. */
const CASES = [
  'good backups',
  'good backups of two leaders',
  'failed backups',
  'expired backups',
  'removed parts',
  'losses during a backup',
  'restores',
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
