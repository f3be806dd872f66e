import { nodeName } from '../../../lib/cluster/nodes.ts';
import {
  type Change,
  hasReached,
  isTerminal,
  type Node,
  type Service,
  type Task,
  type Volume,
} from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { volumeMounts } from '../../../lib/services/volume-mounts.ts';
import type { StoreView } from '../../store/store.ts';
import { mirrorStopReason } from '../mirrors/mirror-state.ts';
import { serviceStatus } from '../services/service-status.ts';
import { isSwarmBackupRunning } from '../swarm/recovery.ts';
import { nodeVolumeOf, volumeLabel } from './node-volumes.ts';
import { holdersOf, waysOut, whyLost } from './volume-places.ts';
import { servicesMounting, tasksMounting } from './volume-users.ts';

/*
 * A hold keeps the services of a volume stopped while the volume is saved or restored. The hold is stored in the
 * volume object, and the services start again when the hold ends.
 */

export function requireNotLost(view: Pick<StoreView, 'nodes' | 'backups' | 'cluster'>, volume: Volume): void {
  const reason = whyLost(view, volume);
  if (reason === undefined) return;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `volume ${volumeLabel(view, volume)} is lost, because ${reason}`,
    {
      help: waysOut(view, volume),
    },
  );
}

/**
 * Returns the node of a volume. Throws NOT_FOUND when no node has the volume, and FAILED_PRECONDITION when it is
 * lost, several nodes have a volume of this name, or the node cannot be reached.
 */
export function requireNodeOfVolume(
  view: Pick<StoreView, 'nodes' | 'volumes' | 'backups' | 'cluster'>,
  name: string,
): Node {
  const volume = view.volumes.get(name);
  if (volume !== undefined) requireNotLost(view, volume);
  const owners = holdersOf(view, name);
  const [owner] = volume === undefined || volume.nodeId === '' ? owners : [view.nodes.get(volume.nodeId)];
  if (owner === undefined) {
    throw new SkepError('NOT_FOUND', `no such volume: ${name}`, {
      help: 'skep volume ls lists the volumes of all nodes',
    });
  }
  const isOnSeveralNodes = volume?.spec.scope === 'each-node' || (!volume?.nodeId && owners.length > 1);
  if (isOnSeveralNodes) {
    throw new SkepError('FAILED_PRECONDITION', `volume "${name}" exists separately on each node`, {
      help: `name that of one node with ${name}@NODE, or bind it to a single node with skep volume create ${name} --node NODE`,
    });
  }
  const own = nodeVolumeOf(view, name, owner.id);
  if (own !== undefined) requireNotLost(view, own);
  if (owner.status.state === 'ready') return owner;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `volume ${name} is on ${nodeName(owner)}, which is ${owner.status.state}`,
  );
}

/** Returns why no task may have the volume now. Tasks do not follow a node's own volume, so they stop for its move. */
export function stopReasonOf(volume: Volume): string | undefined {
  const { spec, hold, move, isOfNode } = volume;
  const isLeaving = isOfNode === true && move?.phase === 'switching';
  return isLeaving
    ? `volume ${spec.name} is being moved to another node`
    : (hold?.reason ?? mirrorStopReason(volume));
}

function heldVolumes({ volumes }: Pick<StoreView, 'volumes'>): readonly Volume[] {
  return volumes.size === 0 ? [] : [...volumes.values()].filter(({ hold }) => hold !== undefined);
}

/**
 * Returns a function that reports whether a service must have no tasks, because a volume of all of them is held. The
 * volume of a slot or a node only keeps its own task waiting, in the scheduler.
 */
export function heldServices(view: Pick<StoreView, 'volumes'>): (service: Service) => boolean {
  const heldNames = new Set(heldVolumes(view).map(({ id }) => id));
  if (heldNames.size === 0) return () => false;
  return ({ spec }) => volumeMounts(spec.task).some(({ source }) => heldNames.has(source));
}

/**
 * Returns the change that puts a hold on a volume. `reason` is shown to users. Throws FAILED_PRECONDITION while there
 * is another hold.
 */
export function beginHold(
  view: StoreView,
  name: string,
  id: string,
  reason: string,
  nowMs: number,
): readonly Change[] {
  const volume = view.volumes.get(name);
  if (volume === undefined) {
    throw new SkepError('FAILED_PRECONDITION', `the managers do not know the node of volume ${name}`, {
      help: 'stop its services yourself and leave out --stop; a backup or snapshot can use --pause instead',
    });
  }
  // A move waits for a backup that has begun.
  const isAwaited =
    volume.move?.phase === 'copying' &&
    (runOfBackup(view, name, id) !== undefined || isSwarmBackupRunning(view));
  if (volume.move !== undefined && !isAwaited) {
    throw new SkepError('FAILED_PRECONDITION', `volume ${name} is being moved to another node`, {
      help: 'try again when the move is complete',
    });
  }
  if (volume.hold?.id === id) return [];
  if (stopReasonOf(volume) !== undefined) {
    throw new SkepError('FAILED_PRECONDITION', `volume ${name} is in use: ${stopReasonOf(volume)}`, {
      help: 'try again when the volume is no longer in use',
    });
  }
  return [{ kind: 'put', object: { ...volume, hold: { id, reason, sinceMs: nowMs } } }];
}

export function endHolds(
  { volumes }: Pick<StoreView, 'volumes'>,
  isOver: (id: string) => boolean,
): readonly Change[] {
  return heldVolumes({ volumes }).flatMap(({ hold, ...volume }) =>
    hold !== undefined && isOver(hold.id) ? [{ kind: 'put', object: volume }] : [],
  );
}

/** Returns the ID of a running backup of the volume, which must be `runId` if that is given. */
export function runOfBackup(
  { backups }: Pick<StoreView, 'backups'>,
  name: string,
  runId?: string,
): string | undefined {
  return [...backups.values()].find(
    ({ spec, run }) => spec.volume === name && run !== undefined && (runId ?? run.id) === run.id,
  )?.run?.id;
}

/** Returns the services with a task that has the volume. Tasks on a node that is down do not count: nothing stops them. */
function servicesUsing(view: StoreView, id: string): readonly Service[] {
  const { nodeId, spec } = view.volumes.get(id) ?? {};
  const isUsing = (task: Task): boolean =>
    (nodeId === '' || task.nodeId === nodeId) &&
    hasReached(task.status.state, 'ASSIGNED') &&
    !isTerminal(task.status.state) &&
    (view.nodes.get(task.nodeId)?.status.state ?? 'down') !== 'down';
  const tasks = spec === undefined ? [] : tasksMounting(view, spec.name).filter(isUsing);
  return [...new Set(tasks.flatMap(({ serviceId }) => view.services.get(serviceId) ?? []))];
}

export function serviceUsingVolume(view: StoreView, name: string): string | undefined {
  return servicesUsing(view, name)[0]?.spec.name;
}

/** Reports whether the services that mount the volume have all their tasks. */
export function haveUsersStarted(view: StoreView, id: string): boolean {
  return servicesMounting(view, view.volumes.get(id)?.spec.name ?? id)
    .map((service) => serviceStatus(view, service))
    .every(({ running, desired }) => running >= desired);
}

/** Returns a job that is running on the volume. Backups and moves wait for it, because it must not be interrupted. */
export function jobUsingVolume(view: StoreView, name: string): string | undefined {
  return servicesUsing(view, name).find(({ spec }) => isJob(spec.mode))?.spec.name;
}

/** Throws if tasks that are stopped now could not start again on the node. */
export function requireRestartable(view: StoreView, name: string, nodeId: string): void {
  const node = view.nodes.get(nodeId);
  const user = serviceUsingVolume(view, name);
  if (node === undefined || node.spec.availability === 'active' || user === undefined) return;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `service ${user} is not stopped, because it could not start again: ${nodeName(node)} accepts no tasks`,
    { help: `use --pause for a copy, or first run skep node update --availability active ${nodeName(node)}` },
  );
}
