import type { Node } from '../../../lib/domain/objects.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { Chance } from '../../manager/raft/core/simulation/chance.ts';
import { awaitRecovery } from './cluster.ts';
import type { Shell } from './shell.ts';
import type { World } from './world.ts';

/** The share of commands that a user with many of them never gives, so that the others meet more often. */
const UNKNOWN_RATE = 0.2;
const MANY_COMMANDS = 15;
const REPAIR_PAUSE_MS = 1_000;

export function pickByWeight<Item extends readonly [number, ...unknown[]]>(
  chance: Chance,
  items: readonly Item[],
): Item {
  return chance.pick(items.flatMap((item) => Array.from({ length: item[0] }, () => item)));
}

function asUser({ schedule, shell, inputs }: World, delayMs: number, work: () => Promise<unknown>): void {
  schedule.after(shell.process, delayMs, 'user acts', () => void work().catch(inputs.fail));
}

/** Lets the users of all features give commands. Returns a function that ends this, and one that tells if they wait. */
export function startUsers(world: World) {
  const { chance } = world.inputs;
  let running = 0;
  let isResting = false;
  for (const { commands, meanPauseMs, isImpatient } of world.parts.flatMap(({ users = [] }) => users)) {
    const known = commands.filter(() => commands.length < MANY_COMMANDS || !chance.happens(UNKNOWN_RATE));
    const scheduleNext = (): void =>
      asUser(world, chance.fraction() * 2 * meanPauseMs, async () => {
        if (isResting) return;
        if (isImpatient === true) scheduleNext();
        const [, run] = pickByWeight(chance, known);
        running++;
        await run();
        running--;
        if (isImpatient !== true) scheduleNext();
      });
    scheduleNext();
  }
  return {
    rest: () => {
      isResting = true;
    },
    isWaiting: () => running > 0,
  };
}

/** Lets time pass until the commands have ended. */
export async function runCommands(world: World, commands: () => Promise<unknown>): Promise<void> {
  let isDone = false;
  asUser(world, 0, async () => {
    await commands();
    isDone = true;
  });
  await awaitRecovery(world, () => (isDone ? undefined : 'a command does not end'));
}

/** Lets a user repeat a repair until nothing is left to do. */
export async function repairUntil(
  world: World,
  repair: () => Promise<unknown>,
  findLeft: () => string | undefined,
): Promise<void> {
  let isRepairing = true;
  let isOver = false;
  asUser(world, 0, async () => {
    while (!isOver) {
      isRepairing = true;
      await repair();
      isRepairing = false;
      await pause(world.inputs.clock, REPAIR_PAUSE_MS);
    }
  });
  await awaitRecovery(world, () => findLeft() ?? (isRepairing ? 'a command is running' : undefined));
  isOver = true;
}

export async function activateNodes({ view, shell }: World): Promise<void> {
  for (const { id, spec } of [...(view?.nodes.values() ?? [])]) {
    if (spec.availability === 'active') continue;
    await changeNode(shell, id, ({ drainDeadlineMs: _removed, ...rest }) => ({
      ...rest,
      availability: 'active',
    }));
  }
}

export function changeNode(
  shell: Shell,
  reference: string,
  change: (spec: Node['spec']) => Node['spec'],
): Promise<boolean> {
  return shell.onLeader(`node update ${reference}`, async ({ api }) => {
    const { spec, version } = await api.getNode({ reference });
    return api.updateNode({ reference, version, spec: change(spec) });
  });
}
