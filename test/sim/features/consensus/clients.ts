import assert from 'node:assert/strict';
import { SkepError } from '../../../../lib/errors.ts';
import type { Inputs } from '../../cluster/inputs.ts';
import type { ManagerMachine } from '../../cluster/manager.ts';
import { REGISTER_KEYS, registerOf, registerValue } from '../../cluster/objects.ts';
import type { SimulatedUser } from '../../cluster/world.ts';
import { checkLinearizable } from '../../linearizability/linearizability.ts';
import {
  REGISTER,
  type RegisterInput,
  type RegisterOperation,
  type RegisterOutput,
  withoutUnseen,
} from '../../linearizability/register.ts';
import { createProcess } from '../../world/schedule.ts';

const PAUSE_MS = 200;
const TIMEOUT_MS = 1_500;

/** Clients that read and write registers through random managers, and record the results. */
export interface Clients {
  counts(): ClientCounts;
  readonly users: readonly SimulatedUser[];
  runOne(): Promise<void>;
  /** Throws if no order of the operations explains the results that the clients saw. */
  checkHistories(): void;
}

export interface ClientCounts {
  readonly reads: number;
  readonly writes: number;
  readonly unknown: number;
}

interface Recorded {
  readonly input: RegisterInput;
  readonly calledAt: number;
  returned: RegisterOperation['returned'];
}

/** Errors that guarantee that the operation had no effect. */
const NOTHING_HAPPENED: ReadonlySet<string> = new Set([
  'NOT_LEADER',
  'RESOURCE_EXHAUSTED',
  'FAILED_PRECONDITION',
]);

/** Returns this number of clients, which each run one operation at a time. */
export function createClients(
  count: number,
  inputs: Inputs,
  managers: () => readonly ManagerMachine[],
): Clients {
  const histories = new Map<string, Recorded[]>(REGISTER_KEYS.map((key) => [key, []]));
  /** A counter for calls and returns, so that no two have the same time and seem to overlap. */
  let moment = 0;
  let writes = 0;
  let sequence = 0;

  const runOne = async (name: string, process: ReturnType<typeof createProcess>): Promise<void> => {
    const { chance } = inputs;
    const key = chance.pick(REGISTER_KEYS);
    const value = `v${++sequence}`;
    const kind = chance.pick(['read', 'write', 'swap'] as const);
    const leading = managers().filter(({ running }) => running?.leading !== undefined);
    // Clients mostly contact a manager that considers itself the leader, but sometimes any manager.
    const isAnyManager = leading.length === 0 || chance.happens(kind === 'read' ? 0.4 : 0.1);
    const manager = chance.pick(isAnyManager ? managers() : leading);
    const current = registerValue(manager.running?.store.view().networks.get(`register-${key}`));
    const input: RegisterInput =
      kind === 'read' ? { kind } : kind === 'write' ? { kind, value } : { kind, expected: current, value };
    const recorded: Recorded = { input, calledAt: ++moment, returned: undefined };
    try {
      const output = await inputs.rpc.unary(
        { name, process },
        manager,
        () => (input.kind === 'read' ? read(manager, key) : write(manager, key, input)),
        { timeoutMs: TIMEOUT_MS },
      );
      if (output === undefined) return;
      if (input.kind !== 'read') writes++;
      recorded.returned = { at: ++moment, output };
      histories.get(key)?.push(recorded);
    } catch (thrown) {
      const isRefused = thrown instanceof SkepError && NOTHING_HAPPENED.has(thrown.code);
      // A read without a known result proves nothing.
      if (!isRefused && input.kind !== 'read') histories.get(key)?.push(recorded);
    }
  };

  return {
    users: Array.from({ length: count }, (_, place): SimulatedUser => {
      const process = createProcess(`c${place + 1}`);
      return {
        meanPauseMs: PAUSE_MS * inputs.scale.userPause,
        commands: [[1, () => runOne(process.name, process)]],
      };
    }),
    runOne: () => runOne('c0', inputs.schedule.current()),
    counts: () => {
      const all = [...histories.values()].flat();
      return {
        reads: all.filter(({ input }) => input.kind === 'read').length,
        writes,
        unknown: all.filter(({ returned }) => returned === undefined).length,
      };
    },
    checkHistories: () => {
      for (const [key, history] of histories) {
        const { isLinearizable, longest } = checkLinearizable(REGISTER, withoutUnseen(history));
        const outcome = `only ${longest} of ${history.length} operations on register ${key} can be ordered`;
        assert.ok(isLinearizable, outcome);
      }
    },
  };
}

async function read(manager: ManagerMachine, key: string): Promise<RegisterOutput> {
  const running = manager.running;
  const member = running?.member;
  if (running === undefined || member === undefined) throw new SkepError('NOT_LEADER', 'still starting');
  await member.readIndex();
  return registerValue(running.store.view().networks.get(`register-${key}`));
}

/** Returns the written value, or undefined if a swap found another value than expected. */
async function write(
  manager: ManagerMachine,
  key: string,
  input: Exclude<RegisterInput, { readonly kind: 'read' }>,
): Promise<RegisterOutput | undefined> {
  const { running } = manager;
  if (running === undefined) throw new SkepError('NOT_LEADER', 'still starting');
  let isMade = false;
  await running.store.update((view) => {
    const register = view.networks.get(`register-${key}`);
    if (register === undefined) throw new SkepError('FAILED_PRECONDITION', `there is no register ${key} yet`);
    isMade = input.kind === 'write' || registerValue(register) === input.expected;
    return isMade ? [{ kind: 'put', object: registerOf(key, input.value) }] : [];
  });
  return isMade ? input.value : undefined;
}
