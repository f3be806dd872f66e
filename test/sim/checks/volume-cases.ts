/** The cases that many seeds have to reach. */
const CASES = [
  'rows',
  'starts on data',
  'starts on the data of a slot',
  'resets of the volume of a node',
  'starts ordered during a stop',
  'moves done',
  'moves failed',
  'moves failed at the switch',
  'good backups',
  'backups with a stop',
  'scheduled backups',
  'backups of other storage',
  'failed backups',
  'expired backups',
  'backups kept of an earlier volume',
  'restores',
  'restores after a loss',
  'resets',
  'adoptions',
  'orders without an answer',
  'volumes removed',
  'leftovers removed',
  'prunes of unused data',
  'prunes next to mounted data',
  'nodes joined again',
  'refused removals of nodes',
  'volumes lost',
  'waits for a lost volume',
] as const;

export type Case = (typeof CASES)[number];
export type Counts = Record<Case, number>;

export function createCounts(): Counts {
  return Object.fromEntries(CASES.map((name) => [name, 0])) as Counts;
}
