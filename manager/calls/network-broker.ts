import type { Attachment } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import type { Seams } from '../../lib/seams.ts';
import { until } from '../../platform/until.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { networkBrokerMethods } from '../../proto/services.ts';
import { commit } from '../api/control-api.ts';
import { attachRule, detachRule, pruneAttachmentsRule } from '../rules/networks/fixed-addresses.ts';
import type { Store } from '../store/store.ts';
import type { ToLeader } from './to-leader.ts';
import { requireSession } from './to-leader.ts';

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
  options: NetworkBrokerOptions,
): Handlers<typeof networkBrokerMethods> {
  const { store, clock, random, log } = options;
  return {
    attach: async (request, call) => {
      const { nodeId } = requireSession(toLeader, request.sessionId, call);
      const context = { nowMs: clock.nowMs(), newId: () => newId(random) };
      const attachment = await commit(store, (view) => attachRule(view, context, nodeId, request));
      return withAddress(options, attachment);
    },
    detach: async ({ sessionId, containerId, networkId }, call) => {
      const { nodeId } = requireSession(toLeader, sessionId, call);
      await commit(store, (view) => detachRule(view, nodeId, { containerId, networkId }));
      return {};
    },
    keep: async ({ sessionId, containerIds }, call) => {
      const { nodeId } = requireSession(toLeader, sessionId, call);
      const released = await commit(store, (view) => pruneAttachmentsRule(view, nodeId, containerIds));
      if (released.length > 0)
        log('info', 'Released the addresses of removed containers.', { count: released.length });
      return {};
    },
  };
}
