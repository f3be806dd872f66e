import { PATIENCE_MS } from '../../../agent/swarm/session/manager-links.ts';
import type { openSession, SessionDependencies } from '../../../agent/swarm/session/session.ts';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { LeaderResponse } from '../../../proto/messages.ts';
import type { Caller, CallSettings, Rpc } from '../world/rpc.ts';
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

/** Returns who answers the calls of a node to a manager, and how they get there: a follower relays them. */
export function wayThrough(
  { inputs: { rpc }, managerOf }: ManagerFacts,
  manager: ManagerMachine,
): { readonly rpc: Rpc; readonly manager: ManagerMachine } {
  const leader = managerOf(leaderOf(manager).address);
  const { name, running } = manager;
  if (leader === undefined || running === undefined) return { rpc, manager };
  const follower = { name, process: running.process };
  const term = running.term.signal;
  const until = (signal: AbortSignal) => ({ signal: AbortSignal.any([signal, term]) });
  return {
    manager: leader,
    rpc: {
      ...rpc,
      unary: (caller, to, handle, settings) =>
        rpc.unary(caller, manager, () => rpc.unary(follower, to, handle, until(term)), settings),
      stream: (caller, to, handle, settings) =>
        rpc.stream(caller, manager, (signal) => rpc.stream(follower, to, handle, until(signal)), settings),
      bidi: (caller, to, requests, handle, settings) =>
        rpc.bidi(
          caller,
          manager,
          requests,
          (arrived, signal) => rpc.bidi(follower, to, arrived, handle, until(signal)),
          settings,
        ),
    },
  };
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
  let way = { rpc: inputs.rpc, manager };
  const closing = new AbortController();
  const identity = (signal: AbortSignal) => ({ nodeId: caller.nodeId, address: `${caller.name}:1`, signal });
  const settingsOf = (settings: CallSettings | undefined): CallSettings => ({
    timeoutMs: settings?.timeoutMs,
    signal: AbortSignal.any([closing.signal, ...(settings?.signal ? [settings.signal] : [])]),
    onLost: () => {
      // Other calls end by their own timeout, and are repeated.
      hasLostData ||= settings?.timeoutMs === PATIENCE_MS;
    },
  });
  let hasLostData = false;
  let stopWatching = (): void => undefined;
  const server = manager.process();
  /** The model sends nothing twice, so a connection that has lost data counts as broken. */
  const watch = (timeoutMs: number | undefined): void => {
    stopWatching();
    if (timeoutMs === undefined) return;
    stopWatching = inputs.schedule.after(caller.process, timeoutMs, 'user timeout', () => {
      const isCut = [`${caller.name}>${address}`, `${address}>${caller.name}`].some((link) =>
        inputs.network.cut.has(link),
      );
      if (isCut || hasLostData || server === undefined || server !== manager.process()) closing.abort();
      else watch(timeoutMs);
    });
  };
  let isFirst = true;
  const never = new AbortController().signal;
  type Handle<R, T> = (request: R) => Promise<T>;
  const unary =
    <R, T>(handle: Handle<R, T>) =>
    (request: R, settings?: CallSettings): Promise<T> =>
      way.rpc.unary(caller, way.manager, async () => handle(request), settingsOf(settings));
  const dispatcher = () => requireLeading(way.manager).dispatcher;
  const noteHeartbeat = () =>
    inputs.gapCheck.noteHeartbeat(
      caller.nodeId,
      DEFAULT_CLUSTER_SPEC.heartbeatPeriodMs * inputs.scale.nodeBeat,
    );
  const call = {
    async leader(_request: unknown, settings?: CallSettings) {
      const options = { ...settingsOf(settings), isFirst };
      isFirst = false;
      // Nobody waits for the heartbeats of an earlier session.
      hasLostData = false;
      return inputs.rpc.unary(caller, manager, async () => leaderOf(manager), options);
    },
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
    session: (request: Parameters<ReturnType<typeof dispatcher>['session']>[0], settings?: CallSettings) => {
      inputs.gapCheck.noteSession();
      way = request.isRelayed === true ? wayThrough(facts, manager) : { rpc: inputs.rpc, manager };
      return way.rpc.stream(
        caller,
        way.manager,
        (signal) => {
          noteHeartbeat();
          return dispatcher().session(request, identity(signal));
        },
        settingsOf(settings),
      );
    },
    assignments: (request: { sessionId: string }, settings?: CallSettings) =>
      way.rpc.stream(
        caller,
        way.manager,
        (signal) => dispatcher().assignments(request, identity(signal)),
        settingsOf(settings),
      ),
  };
  const isBroken = () => closing.signal.aborted || server !== manager.process();
  return { call, watch, isBroken, close: () => closing.abort() } as unknown as ReturnType<Connect>;
}

function leaderOf(manager: ManagerMachine): LeaderResponse {
  const { running } = manager;
  if (running?.leading !== undefined) return { isSelf: true, address: '' };
  const leader = running?.member?.leadership().leader ?? 0;
  const canRelay = leader !== 0 && leader !== manager.raftId;
  return { isSelf: false, address: canRelay ? `m${leader}` : '', canRelay };
}
