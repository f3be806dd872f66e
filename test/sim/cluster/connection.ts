import type { openSession, SessionDependencies } from '../../../agent/swarm/session/session.ts';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { Caller, CallSettings } from '../world/rpc.ts';
import type { Inputs } from './inputs.ts';
import { type ManagerMachine, requireLeading } from './manager.ts';

/** Applies every network state immediately. */
export const NO_KERNEL: SessionDependencies['network'] = {
  apply: () => undefined,
  applied: async () => undefined,
  serviceConnections: async () => new Map(),
  resolvers: { setTasks: () => undefined },
};

export interface ManagerFacts {
  readonly inputs: Inputs;
  readonly managerOf: (name: string) => ManagerMachine | undefined;
}

export interface CallingAgent extends Caller {
  /** The ID in the certificate of the node. */
  readonly nodeId: string;
}

type Connect = Parameters<typeof openSession>[0]['connectTo'];

/** Returns the connection of a node to the dispatcher of a manager. */
export function connectionTo(
  caller: CallingAgent,
  address: string,
  facts: ManagerFacts,
): ReturnType<Connect> {
  const { inputs, managerOf } = facts;
  const manager = managerOf(address);
  if (manager === undefined) throw new SkepError('UNAVAILABLE', `${address} is not a manager`);
  const closing = new AbortController();
  const identity = (signal: AbortSignal) => ({ nodeId: caller.nodeId, address: `${caller.name}:1`, signal });
  const settingsOf = (settings: CallSettings | undefined): CallSettings => ({
    timeoutMs: settings?.timeoutMs,
    signal: settings?.signal ?? closing.signal,
  });
  const never = new AbortController().signal;
  type Handle<R, T> = (request: R) => Promise<T>;
  const unary =
    <R, T>(handle: Handle<R, T>) =>
    (request: R, settings?: CallSettings): Promise<T> =>
      inputs.rpc.unary(caller, manager, async () => handle(request), settingsOf(settings));
  const dispatcher = () => requireLeading(manager).dispatcher;
  const noteHeartbeat = () =>
    inputs.gapCheck.noteHeartbeat(
      caller.nodeId,
      DEFAULT_CLUSTER_SPEC.heartbeatPeriodMs * inputs.scale.nodeBeat,
    );
  const call = {
    leader: (_request: unknown, settings?: CallSettings) =>
      inputs.rpc.unary(caller, manager, async () => leaderOf(manager), {
        ...settingsOf(settings),
        isFirst: true,
      }),
    heartbeat: unary((request: { sessionId: string }) => {
      noteHeartbeat();
      return dispatcher().heartbeat(request, identity(never));
    }),
    describe: unary((request: Parameters<ReturnType<typeof dispatcher>['describe']>[0]) =>
      dispatcher().describe(request, identity(never)),
    ),
    confirm: unary((request: Parameters<ReturnType<typeof dispatcher>['confirm']>[0]) =>
      dispatcher().confirm(request, identity(never)),
    ),
    updateTaskStatus: unary((request: Parameters<ReturnType<typeof dispatcher>['updateTaskStatus']>[0]) =>
      dispatcher().updateTaskStatus(request, identity(never)),
    ),
    session: (request: Parameters<ReturnType<typeof dispatcher>['session']>[0], settings?: CallSettings) =>
      inputs.rpc.stream(
        caller,
        manager,
        (signal) => {
          noteHeartbeat();
          return dispatcher().session(request, identity(signal));
        },
        settingsOf(settings),
      ),
    assignments: (request: { sessionId: string }, settings?: CallSettings) =>
      inputs.rpc.stream(
        caller,
        manager,
        (signal) => dispatcher().assignments(request, identity(signal)),
        settingsOf(settings),
      ),
  };
  return { call, close: () => closing.abort() } as unknown as ReturnType<Connect>;
}

function leaderOf(manager: ManagerMachine): { isSelf: boolean; address: string } {
  const { running } = manager;
  if (running?.leading !== undefined) return { isSelf: true, address: '' };
  const leader = running?.member?.leadership().leader ?? 0;
  return { isSelf: false, address: leader === 0 || leader === manager.raftId ? '' : `m${leader}` };
}
