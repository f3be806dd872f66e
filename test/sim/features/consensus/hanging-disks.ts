import assert from 'node:assert/strict';
import { awaitRecovery, leader, presentManagers, runFor } from '../../cluster/cluster.ts';
import { LONG_GAP_MS, liveManager } from '../../cluster/faults.ts';
import type { ManagerMachine } from '../../cluster/manager.ts';
import { runCommands } from '../../cluster/users.ts';
import type { Undo, World } from '../../cluster/world.ts';
import { WORLD } from '../../world/schedule.ts';

const PAUSE_MS = 2_000;
const HAND_OVER_MS = 10_000;
const CHECK_RATE = 0.3;

/** Returns the function that ends the fault. */
export function freeze(machine: ManagerMachine): () => void {
  machine.hangingSyncs ??= [];
  return () => {
    for (const sync of machine.hangingSyncs ?? []) sync();
    machine.hangingSyncs = undefined;
  };
}

export function hangDisk(world: World, undo: Undo): void {
  const machine = world.inputs.chance.happens(0.7) ? leader(world) : liveManager(world);
  if (machine !== undefined) undo(2 * HAND_OVER_MS, freeze(machine));
}

/** In a calm swarm, the leader hands over exactly if its disk hangs for long and the others can work without it. */
export async function checkHandOver(world: World): Promise<void> {
  const { chance, schedule, network } = world.inputs;
  if (!chance.happens(CHECK_RATE)) return;
  if (network.cut.size > 0) await runFor(world, LONG_GAP_MS + HAND_OVER_MS);
  await runFor(world, PAUSE_MS * world.inputs.scale.beat);
  const first = leader(world);
  const member = first?.running?.member;
  if (first === undefined || member === undefined) return;
  let voters: readonly number[] = [];
  await runCommands(world, async () => {
    ({ voters } = (await member.status()).confState);
  });
  const kind = chance.pick(['pause', 'all', 'leader', 'leader'] as const);
  const { term } = member.leadership();
  const version = member.version();
  const thaws = (kind === 'all' ? presentManagers(world) : [first]).map(freeze);
  member.compareDisks();
  await runFor(world, kind === 'pause' ? PAUSE_MS : HAND_OVER_MS);
  const mustHandOver = kind === 'leader' && voters.length >= 3;
  // A manager only counts as the leader once it has committed and applied an entry.
  if (mustHandOver) assert.ok((leader(world) ?? first) !== first, 'a leader whose disk hangs hands over');
  for (const thaw of thaws) schedule.after(WORLD, chance.below(PAUSE_MS / 2), 'disk answers', thaw);
  await runFor(world, PAUSE_MS);
  await awaitRecovery(world, () => (member.version() > version ? undefined : 'a manager does not catch up'));
  if (!mustHandOver) assert.equal(member.leadership().term, term, 'disks cause no needless election');
}
