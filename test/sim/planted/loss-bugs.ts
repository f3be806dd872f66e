import type { PlantedBug, Replacement } from './planted-bug.ts';

const MISSES = 'the check misses an outage';
const INVENTS = 'the check lists what survives';

function wrongAnswer(name: string, rule: string, replacement: Replacement): PlantedBug {
  return { name, features: ['losses'], rule, replacements: [replacement] };
}

/** Wrong answers of `swarm check`. */
export const LOSS_BUGS: readonly PlantedBug[] = [
  wrongAnswer('foresees replacements without a quorum', MISSES, {
    module: 'manager/plan/node-loss',
    from: 'hasQuorum ? controllers',
    to: 'isPlanted || hasQuorum ? controllers',
  }),
  wrongAnswer('overlooks tasks without room', MISSES, {
    module: 'manager/plan/swarm-check',
    from: 'remainingTasks < tasks',
    to: '!isPlanted && remainingTasks < tasks',
  }),
  wrongAnswer('overlooks the only copy of an image', MISSES, {
    module: 'manager/plan/swarm-check',
    from: 'holders.some(',
    to: 'isPlanted || holders.some(',
  }),
  wrongAnswer('foresees no failover', INVENTS, {
    module: 'manager/plan/surviving-copies',
    from: 'plan.survivorId === report.copyId',
    to: '(!isPlanted && plan.survivorId === report.copyId)',
  }),
  wrongAnswer('takes every manager for the last of a quorum', INVENTS, {
    module: 'manager/plan/node-loss',
    from: 'left >= needed',
    to: '(!isPlanted && left >= needed)',
  }),
];
