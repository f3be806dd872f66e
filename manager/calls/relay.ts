// A follower passes on the calls of nodes that cannot reach the leader (docs/decisions/0008-managers-among-themselves.md).

import type { ChannelCredentials } from '@grpc/grpc-js';
import { nodeHas } from '../../lib/domain/abilities.ts';
import type { Clock } from '../../lib/seams.ts';
import { handlersOf } from '../../proto/gate.ts';
import {
  type Call,
  type CallSettings,
  type Connection,
  connect,
  dropCalls,
  type Handlers,
  type MethodTable,
  type RunningCalls,
} from '../../proto/rpc.ts';
import { forwardHeaders, isForwarded, originalCall } from '../ca/authenticate.ts';
import type { Replica } from '../store/replica.ts';

export interface RelayOptions {
  readonly replica: Replica;
  readonly credentials: () => ChannelCredentials;
  /** Calls the listener when the credentials have changed. */
  readonly onRenewal: (listener: () => void) => () => void;
  readonly clock: Clock;
}

export interface Relay {
  canRelay(): boolean;
  /** Returns handlers that pass calls on to the leader, where `local` sees them as if their node had made them. */
  relayed<Table extends MethodTable>(table: Table, local: Handlers<Table>): Handlers<Table>;
  close(): void;
}

export function createRelay({ replica, credentials, onRenewal, clock }: RelayOptions): Relay {
  /** One for each service, so that the data of containers does not delay heartbeats. */
  const connections = new Map<MethodTable, Connection<MethodTable>>();
  const running: RunningCalls = new Set();
  const disconnect = (): void => {
    dropCalls(running, 'the relay has ended');
    for (const connection of connections.values()) connection.close();
    connections.clear();
  };
  const cleanUps = [replica.onLeadership(disconnect), onRenewal(disconnect), disconnect];

  /** An earlier leader would take this manager's address and certificate for those of the node. */
  const leaderAddress = (): string | undefined => {
    const { isLeader, leaderId } = replica.leadership();
    const leader = isLeader ? undefined : replica.store.view().nodes.get(leaderId ?? '');
    return nodeHas(leader, 'relayedSessions') ? leader?.manager?.address : undefined;
  };

  return {
    canRelay: () => leaderAddress() !== undefined,
    relayed: (table, local) =>
      handlersOf(table, ({ rule }, name) => (input, call) => {
        const answer = local[name] as (input: unknown, call: Call) => unknown;
        if (isForwarded(call))
          return answer(input, { ...call, ...originalCall(call, replica.store.view(), clock.nowMs()) });
        const address = rule.place === 'leader' ? leaderAddress() : undefined;
        if (address === undefined) return answer(input, call);
        const connection =
          connections.get(table) ?? connect<MethodTable>(table, address, credentials(), {}, running);
        connections.set(table, connection);
        const passOn = connection.call[name] as (input: unknown, settings: CallSettings) => unknown;
        // The node's own timeout cancels the call.
        return passOn(input, {
          signal: call.signal,
          headers: forwardHeaders(call),
          timeoutMs: Number.POSITIVE_INFINITY,
        });
      }),
    close() {
      for (const cleanUp of cleanUps) cleanUp();
    },
  };
}
