import { createHmac } from 'node:crypto';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Volume } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { until } from '../../../platform/until.ts';
import type { IdentifiedVolume, IdentifyVolumeRequest } from '../../../proto/messages.ts';
import type { Call, Handlers } from '../../../proto/method.ts';
import { type volumeBrokerMethods, volumeMovesMethods } from '../../../proto/services.ts';
import { commit } from '../../api/control-api.ts';
import { hasCopies, ordersFor, reportCopiesRule } from '../../rules/mirrors/mirror-orders.ts';
import { nodeVolumeOf } from '../../rules/volumes/node-volumes.ts';
import { claimVolumesRule, releaseVolumeRule, whyHeld } from '../../rules/volumes/volume-data-rules.ts';
import { identityOn, whyLost, withFolder } from '../../rules/volumes/volume-places.ts';
import { createMountLookup, previousWriters } from '../../rules/volumes/volume-users.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { Replica } from '../../store/replica.ts';
import type { StoreView } from '../../store/store.ts';
import { askNode, type CalledNode, type NodeCallOptions } from '../call-node.ts';
import { type Runner, startRunner } from '../runner.ts';

const RETRY_MS = 1_000;
/** A node reports a new identity to the managers well within this time. */
const IDENTIFY_TIMEOUT_MS = 3_000;
/** How long the call of a node without copies waits for its first one. */
const IDLE_SYNC_MS = 60_000;
const MAX_QUESTIONS_AT_ONCE = 8;

export interface VolumeBrokerOptions extends Pick<Replica, 'store' | 'readBarrier'> {
  readonly clock: Clock;
  /** Returns the calling node. Throws unless it has this session with this leader. */
  readonly nodeIdOf: (sessionId: string, call: Call) => string;
}

/**
 * Returns the handlers for the questions of nodes about their volumes. The answers come after a read barrier, because
 * a leader that was cut off would let a task start on old data, or let a prune remove what a new service mounts.
 */
export function volumeBrokerHandlers(options: VolumeBrokerOptions): Handlers<typeof volumeBrokerMethods> {
  const { store, readBarrier, clock, nodeIdOf } = options;
  return {
    async claimVolumes(request, call) {
      const nodeId = nodeIdOf(request.sessionId, call);
      await readBarrier();
      const waitReason = await commit(store, (view) => claimVolumesRule(view, nodeId, request));
      return waitReason === undefined ? {} : { waitReason };
    },
    async findVolumeServices({ sessionId, names }, call) {
      const nodeId = nodeIdOf(sessionId, call);
      await readBarrier();
      const servicesOf = createMountLookup(store.view());
      const volumes = names.map((name) => {
        const refusal = whyHeld(store.view(), name, nodeId);
        const users = new Set([...servicesOf(name), ...previousWriters(store.view(), name)]);
        const holder = store.view().nodes.get(store.view().volumes.get(name)?.nodeId ?? '');
        return {
          name,
          services: [...users].map(({ spec }) => spec.name),
          ...(refusal && { refusal }),
          ...(holder && holder.id !== nodeId && { otherNode: nodeName(holder) }),
        };
      });
      return { volumes: volumes.filter(({ services }) => services.length > 0) };
    },
    async syncMirrors({ sessionId, copies }, call) {
      const nodeId = nodeIdOf(sessionId, call);
      const isNeeded = () => copies.length > 0 || hasCopies(store.view(), nodeId);
      const waiting = { watch: store.watch, timeoutMs: IDLE_SYNC_MS, signal: call.signal };
      if (!(await until(clock, isNeeded, waiting))) return { orders: [] };
      await store.update((view) => reportCopiesRule(view, nodeId, copies));
      await readBarrier();
      const view = store.view();
      const key = view.cluster?.rootAuthority.keyPem ?? '';
      const secretOf = (id: string) => createHmac('sha256', key).update(`mirror ${id}`).digest('base64url');
      return { orders: ordersFor(view, nodeId, copies, secretOf) };
    },
    async releaseVolume(request, call) {
      const nodeId = nodeIdOf(request.sessionId, call);
      await store.update((view) => releaseVolumeRule(view, clock.nowMs(), nodeId, request));
      return {};
    },
  };
}

/** Asks a node for the identity of a folder, and waits until it has also reported it: until then it would count as lost. */
export async function identifyFolder(
  { store, clock }: Pick<NodeCallOptions, 'store' | 'clock'>,
  called: CalledNode,
  request: IdentifyVolumeRequest,
): Promise<IdentifiedVolume> {
  const { nodeId, signal } = called;
  const answer = await askNode(called, volumeMovesMethods.identifyVolume, request);
  const isReported = (): boolean => {
    const view = store.view();
    const node = view.nodes.get(nodeId);
    if (node === undefined || !managersHave(view, 'volumeIdentities')) return true;
    return identityOn(node, request.name) === answer.identity;
  };
  await until(clock, isReported, { watch: store.watch, timeoutMs: IDENTIFY_TIMEOUT_MS, signal });
  return answer;
}

function isLostOn(view: StoreView, name: string, nodeId: string): boolean {
  const own = nodeVolumeOf(view, name, nodeId);
  return own !== undefined && whyLost(view, own) !== undefined;
}

/** Returns the volumes that have a folder on their node, but no identity yet. */
function unidentified(view: StoreView): readonly Volume[] {
  const found = [...view.volumes.values()].filter(({ spec, nodeId, identity }) => {
    const node = identity === undefined ? view.nodes.get(nodeId) : undefined;
    const { volumes = [], volumeDetails } = node?.description ?? {};
    const isStandIn = node !== undefined && isLostOn(view, spec.name, nodeId);
    return (
      !isStandIn &&
      node?.status.state === 'ready' &&
      volumeDetails !== undefined &&
      volumes.includes(spec.name)
    );
  });
  return found.length > 0 && !managersHave(view, 'volumeIdentities') ? [] : found;
}

/**
 * Asks nodes for the identities of volumes that no task has claimed, such as those of earlier versions. The description
 * of a node would not do: it may still show a folder that a user has just replaced.
 */
export function startIdentifying(options: NodeCallOptions): Runner {
  const { store, tunnels } = options;
  const identify = async (
    { id, spec: { name }, nodeId, version }: Volume,
    signal: AbortSignal,
  ): Promise<void> => {
    const { identity } = await identifyFolder(options, { tunnels, nodeId, signal }, { name, empty: false });
    await store.update((view) => {
      const volume = view.volumes.get(id);
      if (volume?.version !== version) return [];
      const object = withFolder(volume, nodeId, identity);
      if (whyLost(view, object) === undefined) return [{ kind: 'put', object }];
      throw new SkepError('UNAVAILABLE', 'its node has not reported the identity yet');
    });
  };
  return startRunner(options, {
    failure: 'Cannot get the identity of a volume; retrying.',
    kinds: ['volume', 'node'],
    limit: MAX_QUESTIONS_AT_ONCE,
    retryMs: RETRY_MS,
    pending: (view) =>
      unidentified(view).map((volume) => ({
        id: volume.id,
        fields: { volume: volume.id },
        run: (signal) => identify(volume, signal),
      })),
  });
}

/** Resolves when a volume that was just bound to a node has its identity, unless an earlier version prevents that. */
export async function untilIdentified(
  { store, clock }: Pick<NodeCallOptions, 'store' | 'clock'>,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const isSettled = (): boolean => {
    const view = store.view();
    const { nodeId = '', identity } = view.volumes.get(name) ?? {};
    return identity !== undefined || view.nodes.get(nodeId)?.description?.volumeDetails === undefined;
  };
  await until(clock, isSettled, { watch: store.watch, timeoutMs: IDENTIFY_TIMEOUT_MS, signal });
}
