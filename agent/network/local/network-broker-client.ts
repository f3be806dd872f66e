import type { Attachment } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { createListeners } from '../../../lib/listeners.ts';
import type { AttachRequest } from '../../../proto/messages.ts';
import type { RpcClient } from '../../../proto/rpc.ts';
import type { networkBrokerMethods } from '../../../proto/services.ts';

/** The network calls to the leader during a session. */
interface NetworkBrokerSession {
  readonly calls: RpcClient<typeof networkBrokerMethods>;
  readonly sessionId: string;
}

/** Connects containers of this node to networks of the cluster. All calls throw UNAVAILABLE without a session. */
export interface NetworkBrokerClient {
  /** Returns the attachment with its address. Throws the leader's error if no address can be assigned. */
  attach(request: Omit<AttachRequest, 'sessionId'>): Promise<Attachment>;
  /** Releases the addresses of a container in one network, or in all when `networkId` is empty. */
  detach(containerId: string, networkId: string): Promise<void>;
  /**
   * Releases the addresses of this node's containers, except those in `containerIds` and those that are being attached.
   * New attachments wait until this call has finished.
   */
  keep(containerIds: () => readonly string[]): Promise<void>;
  /** Calls the listener when a session has opened. The listener should then call `keep`. */
  onOpen(listener: () => void): () => void;
  /** Starts using a session. Returns a function that stops using it. */
  open(session: NetworkBrokerSession): () => void;
}

export function createNetworkBrokerClient(): NetworkBrokerClient {
  const listeners = createListeners<[]>();
  const attaching = new Map<string, number>();
  let current: NetworkBrokerSession | null = null;
  let keeping: Promise<unknown> = Promise.resolve();

  const session = (): NetworkBrokerSession => {
    if (current !== null) return current;
    throw new SkepError(
      'UNAVAILABLE',
      'this node is not connected to a manager, so it cannot get an address in a network of the cluster',
      { help: 'skep info shows whether this node is connected to the managers' },
    );
  };
  const countAttaching = (containerId: string, delta: number): void => {
    const total = (attaching.get(containerId) ?? 0) + delta;
    if (total > 0) attaching.set(containerId, total);
    else attaching.delete(containerId);
  };
  return {
    async attach(request) {
      countAttaching(request.containerId, 1);
      try {
        await keeping.catch(() => undefined);
        const { calls, sessionId } = session();
        return await calls.attach({ ...request, sessionId });
      } finally {
        countAttaching(request.containerId, -1);
      }
    },
    async detach(containerId, networkId) {
      const { calls, sessionId } = session();
      await calls.detach({ sessionId, containerId, networkId });
    },
    async keep(containerIds) {
      const { calls, sessionId } = session();
      const call = calls.keep({ sessionId, containerIds: [...containerIds(), ...attaching.keys()] });
      keeping = call;
      await call;
    },
    onOpen: listeners.add,
    open(opened) {
      current = opened;
      listeners.call();
      return () => {
        if (current === opened) current = null;
      };
    },
  };
}
