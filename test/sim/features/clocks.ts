import { leader } from '../cluster/cluster.ts';
import type { Feature, Undo, World } from '../cluster/world.ts';

const JUMPS_MS = [-3_600_000, -30_000, 30_000, 3_600_000, 80 * 86_400_000];
const MAX_WRONG_CLOCK_MS = 15_000;

/** The clock of the leader is wrong for some seconds. */
export const CLOCKS: Feature = {
  name: 'clocks',
  join() {
    const counts = { 'leaders with a wrong clock': 0 };
    const setWrongTime = (world: World, undo: Undo): void => {
      const process = leader(world)?.running?.process;
      if (process === undefined) return;
      counts['leaders with a wrong clock']++;
      world.inputs.clusterCheck.noteWrongClock(MAX_WRONG_CLOCK_MS);
      process.clockOffsetMs = world.inputs.chance.pick(JUMPS_MS);
      world.inputs.log('info', 'A clock is wrong.', { offsetMs: process.clockOffsetMs });
      undo(MAX_WRONG_CLOCK_MS, () => {
        process.clockOffsetMs = 0;
      });
    };
    return { faults: [[25, 'wrong clocks', setWrongTime]], counts: () => counts };
  },
};
