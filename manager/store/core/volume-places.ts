import type { Mount } from '../../../lib/domain/container-spec.ts';
import type { Service, ServiceMode, Task, TaskSpec, Volume } from '../../../lib/domain/objects.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import type { StoreView } from '../store.ts';

type Volumes = Pick<StoreView, 'volumes'>;

const NONE: readonly Volume[] = [];

export type VolumeMount = Extract<Mount, { kind: 'volume' }>;

/** Returns the mounts of named volumes. Leaves out names with a template (`{{`), which are different for each task. */
export function volumeMounts({ container, sidecars }: TaskSpec): readonly VolumeMount[] {
  const ofSidecars = (sidecars?.items ?? []).flatMap((sidecar) => sidecar.container.mounts);
  return [...container.mounts, ...ofSidecars].flatMap((mount) =>
    mount.kind === 'volume' && mount.source !== '' && !mount.source.includes('{{') ? [mount] : [],
  );
}

/**
 * Returns the mounted volumes that exist on a single node. All other volumes are created on each node that needs them.
 */
export function oneNodeVolumes({ volumes }: Volumes, spec: TaskSpec): readonly Volume[] {
  if (volumes.size === 0) return NONE;
  return volumeMounts(spec).flatMap(({ source }) => {
    const volume = volumes.get(source);
    return volume?.spec.scope === 'one-node' ? [volume] : [];
  });
}

/**
 * Returns the ID of the node where tasks that mount the volume must run; empty when the volume will be created on the
 * node of its first task.
 */
export function targetNodeOfVolume({ nodeId, move }: Volume): string {
  return move?.phase === 'switching' ? move.toNodeId : nodeId;
}

/**
 * Returns a volume of the task that is on another node, so that the task must move. Tasks of global services never
 * move, because they use the volumes of their node.
 */
export function volumeElsewhere(view: Volumes, mode: ServiceMode, task: Task): Volume | undefined {
  if (task.nodeId === '' || isPerNode(mode)) return undefined;
  return oneNodeVolumes(view, task.spec).find((volume) => {
    const volumeNodeId = targetNodeOfVolume(volume);
    return volumeNodeId !== '' && volumeNodeId !== task.nodeId;
  });
}

/** Returns a mounted volume in the last phase of a move, during which no task may use it; undefined if none is. */
export function arrivingVolume(view: Volumes, spec: TaskSpec): Volume | undefined {
  return oneNodeVolumes(view, spec).find(({ move }) => move?.phase === 'switching');
}

/**
 * For a service with at most one replica, returns a single-node volume that the service writes to. If there is one, the
 * old and the new task must not run at the same time during an update.
 */
export function exclusiveVolume(view: Volumes, spec: Service['spec']): Volume | undefined {
  const { mode, task } = spec;
  if (mode.kind !== 'replicated' || maxReplicasOf(spec) > 1) return undefined;
  const written = volumeMounts(task).filter(({ readOnly }) => !readOnly);
  return oneNodeVolumes(view, task).find(({ spec }) => written.some(({ source }) => source === spec.name));
}

export function servicesMounting(
  { services }: Pick<StoreView, 'services'>,
  name: string,
): readonly Service[] {
  return [...services.values()].filter(({ spec }) =>
    volumeMounts(spec.task).some(({ source }) => source === name),
  );
}

/** A stored volume counts as removed after this time, unless its node reports it or a service mounts it. */
const MAX_UNREPORTED_MS = 60_000;

/**
 * Returns when a volume counts as removed, because its node does not report it. Returns undefined while the node has it
 * or cannot be asked, and while a service mounts it.
 */
export function countsAsRemovedAtMs(
  view: Pick<StoreView, 'nodes' | 'services'>,
  { spec, nodeId, move, updatedAtMs }: Volume,
): number | undefined {
  if (spec.scope !== 'one-node' || move !== undefined) return undefined;
  const node = view.nodes.get(nodeId);
  const isUnreachable =
    node !== undefined && (node.status.state !== 'ready' || node.description === undefined);
  if (isUnreachable || node?.description?.volumes?.includes(spec.name) === true) return undefined;
  return servicesMounting(view, spec.name).length > 0 ? undefined : updatedAtMs + MAX_UNREPORTED_MS;
}
