import { withManager } from '../../daemon/identity/ask-managers.ts';
import { channelCredentials } from '../../daemon/identity/channel-credentials.ts';
import type { IdentityHolder } from '../../daemon/identity/node-identity.ts';
import type { Attachment } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import { createListeners } from '../../lib/listeners.ts';
import type { Seams } from '../../lib/seams.ts';
import { untilAborted } from '../../platform/system-clock.ts';
import { until } from '../../platform/until.ts';
import type { AttachRequest } from '../../proto/messages.ts';
import type { Handlers, RpcClient } from '../../proto/rpc.ts';
import { networkBrokerMethods } from '../../proto/services.ts';
import { commit } from '../api/control-api.ts';
import { attachRule, detachRule, pruneAttachmentsRule } from '../api/core/fixed-addresses.ts';
import type { CallAuthorizer } from '../ca/authorize-call.ts';
import type { Store } from '../store/store.ts';
import { requireSession } from './cluster-handlers.ts';
import type { ToLeader } from './to-leader.ts';

/** How long to wait for the allocator to assign an address. With a quorum, that takes milliseconds. */
const ADDRESS_WAIT_MS = 5_000;

export interface NetworkBrokerOptions extends Seams {
  readonly store: Store;
}

/** Waits until the attachment has an address, and returns it. On failure, removes the attachment and throws. */
async function withAddress(
  { store, clock }: NetworkBrokerOptions,
  attachment: Attachment,
): Promise<Attachment> {
  const { id, nodeId, containerId, networkId, containerName } = attachment;
  const isDecided = (): boolean => {
    const current = store.view().attachments.get(id);
    return current === undefined || current.address !== '' || current.problem !== undefined;
  };
  try {
    if (!(await until(clock, isDecided, { watch: store.watch, timeoutMs: ADDRESS_WAIT_MS }))) {
      throw new SkepError('UNAVAILABLE', `container "${containerName}" did not get an address in time`, {
        help: 'try again in a moment',
      });
    }
    const current = store.view().attachments.get(id);
    if (current !== undefined && current.address !== '') return current;
    const reason = current?.problem ?? 'it was disconnected from the network in the meantime';
    throw new SkepError('FAILED_PRECONDITION', `container "${containerName}": ${reason}`);
  } catch (thrown) {
    // If this fails too, the address is released when the node next lists its attached containers (`keep`).
    await store
      .update((view) => detachRule(view, nodeId, { containerId, networkId }).changes)
      .catch(() => undefined);
    throw thrown;
  }
}

/** Returns the handlers with which a node that has a session attaches its standalone containers to swarm networks. */
export function networkBrokerHandlers(
  toLeader: ToLeader,
  authorize: CallAuthorizer,
  options: NetworkBrokerOptions,
): Handlers<typeof networkBrokerMethods> {
  const { store, clock, random, log } = options;
  return {
    attach: async (request, call) => {
      const { nodeId } = requireSession(toLeader, authorize, request.sessionId, call, 'Attach');
      const context = { nowMs: clock.nowMs(), newId: () => newId(random) };
      const attachment = await commit(store, (view) => attachRule(view, context, nodeId, request));
      return withAddress(options, attachment);
    },
    detach: async ({ sessionId, containerId, networkId }, call) => {
      const { nodeId } = requireSession(toLeader, authorize, sessionId, call, 'Detach');
      await commit(store, (view) => detachRule(view, nodeId, { containerId, networkId }));
      return {};
    },
    keep: async ({ sessionId, containerIds }, call) => {
      const { nodeId } = requireSession(toLeader, authorize, sessionId, call, 'Keep');
      const released = await commit(store, (view) => pruneAttachmentsRule(view, nodeId, containerIds));
      if (released.length > 0)
        log('info', 'Released the addresses of removed containers.', { count: released.length });
      return {};
    },
  };
}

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
  /** Uses the session with a manager until the signal aborts. */
  whileOpen(address: string, sessionId: string, signal: AbortSignal): Promise<void>;
}

export function createNetworkBrokerClient(identities: IdentityHolder): NetworkBrokerClient {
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
  const client: NetworkBrokerClient = {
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
    whileOpen: (address, sessionId, signal) =>
      withManager(networkBrokerMethods, address, channelCredentials(identities), async (calls) => {
        const end = client.open({ calls, sessionId });
        await untilAborted(signal);
        end();
      }),
  };
  return client;
}
