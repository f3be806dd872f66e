import assert from 'node:assert/strict';
import { hasCode } from '../../../../lib/errors.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { awaitRecovery, leader, presentManagers, runFor, start } from '../../cluster/cluster.ts';
import { stopManager } from '../../cluster/manager.ts';
import { runCommands } from '../../cluster/users.ts';
import type { World } from '../../cluster/world.ts';
import { WORLD } from '../../world/schedule.ts';
import { freeze } from './hanging-disks.ts';

const PAUSE_MS = 2_000;
const SLOW_WRITE_MS = 150;
const ELECTION_MS = 30_000;
const CHECK_RATE = 0.5;

/**
 * Once a promotion has succeeded, a bare majority with the new voter elects a leader: if the old one is lost at once,
 * and if it does not return from a power cut of all managers. Returns whether the seed ran this check.
 */
export async function checkNewVoter(world: World): Promise<boolean> {
  const { inputs } = world;
  const { chance, network, scale } = inputs;
  if (!chance.happens(CHECK_RATE) || network.cut.size > 0) return false;
  await runFor(world, PAUSE_MS * scale.beat);
  const first = leader(world);
  const member = first?.running?.member;
  if (first === undefined || member === undefined) return false;
  const managers = presentManagers(world);
  let voters: readonly number[] = [];
  await runCommands(world, async () => {
    ({ voters } = (await member.status()).confState);
  });
  const followers = managers.filter((machine) => machine !== first && voters.includes(machine.raftId));
  const [promoted] = followers;
  if (promoted === undefined || voters.length < 3) return false;
  const survivors = followers.slice(0, Math.floor(voters.length / 2) + 1);
  const lost = managers.filter((machine) => !survivors.includes(machine));
  const isLostAtOnce = chance.happens(0.5);
  // The new voter then gets the change and its commit index in one write, and ends with the longest log.
  const hasSlowDisks = !isLostAtOnce && chance.happens(0.5);

  await runCommands(world, async () => {
    // The leader refuses just after it has forgotten which members are active. The promotion then changes nothing.
    await member.demote(promoted.raftId).catch((thrown) => assert.ok(hasCode(thrown, 'FAILED_PRECONDITION')));
    await pause(inputs.clock, PAUSE_MS);
    if (hasSlowDisks) {
      world.schedule.after(WORLD, SLOW_WRITE_MS, 'disk answers', freeze(promoted));
      member.compareDisks();
      await pause(inputs.clock, SLOW_WRITE_MS / 5);
    }
    await member.promote(promoted.raftId);
    if (isLostAtOnce) for (const machine of lost) stopManager(machine, true, inputs);
  });
  if (!isLostAtOnce) {
    await runFor(world, PAUSE_MS);
    const thaws = hasSlowDisks ? survivors.slice(1).map(freeze) : [];
    for (const _ of [1, 2]) {
      if (hasSlowDisks) member.compareDisks();
      await runFor(world, SLOW_WRITE_MS);
    }
    for (const machine of managers) stopManager(machine, true, inputs);
    for (const thaw of thaws) thaw();
    for (const machine of survivors) start(world, machine);
  }
  const untilMs = world.schedule.nowMs() + ELECTION_MS * scale.beat;
  await awaitRecovery(world, () => {
    assert.ok(world.schedule.nowMs() < untilMs, 'a majority with a new voter elects a leader');
    return leader(world) === undefined ? 'no manager leads' : undefined;
  });
  for (const machine of lost) start(world, machine);
  await runFor(world, PAUSE_MS * scale.beat);
  return true;
}
