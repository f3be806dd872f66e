import { MOUNTS, TRACKED } from '../../cluster/mounts.ts';
import { openShell, USER } from '../../cluster/shell.ts';
import type { VolumeWorld } from '../../cluster/world.ts';
import { createProcess, type SimProcess } from '../../world/schedule.ts';
import { createService, SERVICE_COMMANDS, type Subject, VOLUME_COMMANDS } from './commands.ts';
import { members } from './node-commands.ts';
import type { User } from './orders.ts';

const MEAN_PAUSE_MS = 1_200;
/** The share of commands that a user never runs, so that the others meet more often. */
const UNKNOWN_RATE = 0.2;

export interface RunningUser extends User {
  readonly process: SimProcess;
  /** Starts no more commands. */
  rest(): void;
  isIdle(): boolean;
}

/** Starts a user who runs random commands, without waiting for earlier ones. */
export function startUser(world: VolumeWorld): RunningUser {
  const { chance, schedule, fail } = world.inputs;
  const process = createProcess(USER);
  const user: User = { world, shell: openShell(world, process), busy: new Set() };
  const firstServices = ['db', chance.pick(['shop', 'shop', 'archive', 'archive', 'web'])];
  const isKnown = (): boolean => !chance.happens(UNKNOWN_RATE);
  const weighted = (commands: typeof SERVICE_COMMANDS) =>
    commands.filter(isKnown).flatMap(([weight, run]) => Array.from({ length: weight }, () => run));
  const ofServices = weighted(SERVICE_COMMANDS);
  const ofAll = [...ofServices, ...weighted(VOLUME_COMMANDS)];
  let running = 0;
  let isResting = false;

  const act = async (first: string): Promise<unknown> => {
    const volume = chance.pick(MOUNTS[first] ?? []);
    const specs = [...(world.view?.services.values() ?? [])].map(({ spec }) => spec);
    const service = specs.find(({ name }) => MOUNTS[name]?.includes(volume))?.name;
    const machines = members(world);
    const holders = machines.filter(({ volumes }) => volumes.folders.has(volume));
    if (machines.length === 0) return undefined;
    const subject: Subject = {
      service: service ?? first,
      volume,
      machine: chance.pick(machines),
      holder: chance.pick(holders.length > 0 ? holders : machines),
    };
    if (service === undefined && (holders.length === 0 || chance.happens(0.4)))
      return createService(user, subject);
    return chance.pick(TRACKED.includes(volume) ? ofAll : ofServices)(user, subject);
  };
  const scheduleNext = (count: number): void => {
    const first = firstServices[count] ?? (chance.happens(0.5) ? 'db' : chance.pick(firstServices));
    schedule.after(process, chance.fraction() * 2 * MEAN_PAUSE_MS, 'user acts', () => {
      if (isResting) return;
      running++;
      act(first).then(() => running--, fail);
      scheduleNext(count + 1);
    });
  };
  scheduleNext(0);
  return {
    ...user,
    process,
    rest: () => {
      isResting = true;
    },
    isIdle: () => running === 0,
  };
}
