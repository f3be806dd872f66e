import { describeError, SkepError } from '../../../lib/errors.ts';
import { type VolumeCalls, volumeCalls } from '../../../manager/operations/volumes/volume-calls.ts';
import type { Call } from '../../../proto/method.ts';
import { ADMINISTRATOR, callBy } from '../../samples/call.ts';
import type { DaemonParts, NodeMachine } from '../node/machine.ts';
import type { Endpoint } from '../world/rpc.ts';
import type { SimProcess } from '../world/schedule.ts';
import { createProcess } from '../world/schedule.ts';
import type { Cluster } from './cluster.ts';
import { type Leader, requireLeading } from './manager.ts';

const TIMEOUT_MS = 60_000;
/** The share of commands that the user interrupts, and the latest time of that. */
const INTERRUPT_RATE = 0.1;
const MAX_INTERRUPT_MS = 4_000;

/** What a command can use on the leader. */
export interface Control extends Pick<Leader, 'api' | 'store'> {
  readonly volumes: VolumeCalls;
  readonly call: Call;
}

/** Runs the commands of the user. Both functions resolve with false if a command fails or gets no answer. */
export interface Shell {
  /** The process of all users. */
  readonly process: SimProcess;
  isIdleSince(atMs: number): boolean;
  /** Counts a command that reaches the leader in another way, so that the shell is not idle. */
  whileBusy<Result>(work: () => Promise<Result>): Promise<Result>;
  /** `text` is the command for the log. */
  onLeader(text: string, act: (control: Control) => Promise<unknown>): Promise<boolean>;
  onNode(text: string, machine: NodeMachine, act: (parts: DaemonParts) => Promise<unknown>): Promise<boolean>;
}

export const USER = 'user';

export function callOf(signal: AbortSignal): Call {
  return callBy(ADMINISTRATOR, { signal });
}

export function openShell(world: Cluster): Shell {
  const process = createProcess(USER);
  const { rpc, log, clock, random, chance, fail } = world.inputs;
  let running = 0;
  let endedAtMs = 0;
  const whileBusy: Shell['whileBusy'] = (work) => {
    running++;
    return work().finally(() => {
      running--;
      endedAtMs = world.schedule.nowMs();
    });
  };
  const run = async (text: string, endpoint: Endpoint, act: () => Promise<unknown>): Promise<boolean> => {
    log('info', `$ ${text}`);
    try {
      await whileBusy(() => rpc.unary({ name: USER, process }, endpoint, act, { timeoutMs: TIMEOUT_MS }));
      log('info', `Done: ${text}`);
      return true;
    } catch (thrown) {
      log('info', `Failed: ${text}: ${describeError(thrown)}`);
      if (!(thrown instanceof SkepError) || thrown.code === 'INTERNAL')
        fail(new Error(`${text} fails`, { cause: thrown }));
      return false;
    }
  };
  return {
    process,
    isIdleSince: (atMs) => running === 0 && endedAtMs < atMs,
    whileBusy,
    async onLeader(text, act) {
      const leaders = world.machines.filter(({ running }) => running?.leading !== undefined);
      if (leaders.length === 0) return false;
      const manager = chance.pick(leaders);
      return run(text, manager, async () => {
        const { api, store } = requireLeading(manager);
        const volumes = volumeCalls({ store, leading: () => requireLeading(manager), clock, random, log });
        const abort = new AbortController();
        const isInterrupted = !world.isHealed && chance.happens(INTERRUPT_RATE);
        const cancel = clock.schedule(isInterrupted ? chance.below(MAX_INTERRUPT_MS) : TIMEOUT_MS, () =>
          abort.abort(),
        );
        return act({ api, store, volumes, call: callOf(abort.signal) }).finally(cancel);
      });
    },
    async onNode(text, machine, act) {
      const parts = machine.daemon?.parts;
      return parts !== undefined && run(`${text} (on ${machine.name})`, machine, () => act(parts));
    },
  };
}
