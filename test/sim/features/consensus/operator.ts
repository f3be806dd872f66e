import { SkepError } from '../../../../lib/errors.ts';
import type { Member } from '../../../../manager/raft/member/member.ts';
import type { Inputs } from '../../cluster/inputs.ts';
import {
  addressesOf,
  createManagerMachine,
  type ManagerMachine,
  startManager,
} from '../../cluster/manager.ts';
import type { SimulatedUser } from '../../cluster/world.ts';
import { createProcess } from '../../world/schedule.ts';

const PAUSE_MS = 1_000;
const MAX_MANAGERS = 7;
const CALL_TIMEOUT_MS = 10_000;

/** An operator who adds, removes, promotes and demotes managers, and transfers the leadership. */
export interface Operator {
  readonly user: SimulatedUser;
  settle(): Promise<void>;
  counts(): Readonly<Record<string, number>>;
}

/** Returns the operator, who appends new machines to `machines`, and keeps at least `minimum` managers. */
export function createOperator(inputs: Inputs, machines: ManagerMachine[], minimum: number): Operator {
  const { chance, rpc } = inputs;
  const process = createProcess('operator');
  let changes = 0;
  let transfers = 0;

  const ask = async (act: (member: Member) => Promise<unknown>): Promise<boolean> => {
    const leader = machines.find(({ running }) => running?.leading !== undefined);
    const member = leader?.running?.member;
    if (leader === undefined || member === undefined) return false;
    try {
      await rpc.unary({ name: 'operator', process }, leader, () => act(member), {
        timeoutMs: CALL_TIMEOUT_MS,
      });
      return true;
    } catch (thrown) {
      if (!(thrown instanceof SkepError) || thrown.code === 'INTERNAL') inputs.fail(thrown as Error);
      return false;
    }
  };
  const add = async (): Promise<void> => {
    const machine = createManagerMachine(Math.max(...machines.map(({ raftId }) => raftId)) + 1);
    // The ID is used, even if the manager cannot join.
    machines.push(machine);
    machine.isRetired = true;
    startManager(machine, { peers: addressesOf(machines) }, inputs);
    if (!(await ask((member) => member.addMember(machine.raftId, { address: machine.name })))) return;
    machine.isRetired = false;
    changes++;
    if (chance.happens(0.25) && (await ask((member) => member.promote(machine.raftId)))) changes++;
  };
  const remove = async (machine: ManagerMachine): Promise<void> => {
    if (!(await ask((member) => member.removeMember(machine.raftId)))) return;
    changes++;
    // It keeps running, but does not restart. With two voters, the other one may need its vote to learn of the removal.
    machine.isRetired = true;
  };
  const act = async (): Promise<void> => {
    // Starts with a learner.
    if (machines.length === minimum) return add();
    const present = machines.filter(({ isRetired }) => !isRetired);
    const machine = chance.pick(present);
    const kind = chance.pick(['transfer', 'demote', 'promote', 'grow'] as const);
    if (kind === 'transfer' && (await ask((member) => member.transferLeadership(machine.raftId))))
      transfers++;
    if (kind === 'demote' && (await ask((member) => member.demote(machine.raftId)))) changes++;
    if (kind === 'promote' && (await ask((member) => member.promote(machine.raftId)))) changes++;
    if (kind !== 'grow') return;
    if (present.length > minimum && chance.happens(0.5)) await remove(machine);
    else if (machines.length < MAX_MANAGERS) await add();
  };
  /** Asks the leader for the current members, because changes with an unknown result may have succeeded. */
  const settle = async (): Promise<void> => {
    let members: ReadonlySet<number> | undefined;
    await ask(async (member) => {
      const { voters, learners } = (await member.status()).confState;
      members = new Set([...voters, ...learners]);
    });
    for (const machine of machines) {
      if (members === undefined) return;
      machine.isRetired = !members.has(machine.raftId);
      if (!machine.isRetired && machine.running === undefined)
        startManager(machine, { peers: addressesOf(machines) }, inputs);
    }
  };
  return {
    user: { meanPauseMs: PAUSE_MS * Math.sqrt(inputs.scale.faultPause), commands: [[1, act]] },
    settle,
    counts: () => ({ 'membership changes': changes, transfers }),
  };
}
