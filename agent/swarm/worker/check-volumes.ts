import { isWithin } from '../../../lib/backups/host-paths.ts';
import type { Clock } from '../../../lib/seams.ts';
import type { VolumeWait } from '../../volumes/core/wanted-volume.ts';
import type { VolumeClaims } from '../../volumes/volume-claims.ts';
import type { VolumeStore } from '../../volumes/volume-store.ts';
import { type TaskRecord, volumesOf, volumeUser, writtenPaths } from './core/task-record.ts';

/** How soon a waiting task looks again at the containers of its node. */
const CHECK_AGAIN_MS = 50;

export interface VolumeCheckContext {
  readonly volumes: Pick<VolumeStore, 'stoppingUsers'>;
  readonly claims: Pick<VolumeClaims, 'claim'>;
  readonly facts: { readonly hostname: string };
  readonly clock: Clock;
  readonly records: ReadonlyMap<string, TaskRecord>;
  /** False until this daemon has got its assignments. The stored tasks do not show which were told to stop. */
  readonly hasAssignments: boolean;
}

/** Returns the wait for a container that was told to stop and still has one of the volumes; null if there is none. */
function overlapWait(context: VolumeCheckContext, names: readonly string[]): VolumeWait | null {
  const untilMs = context.clock.nowMs() + CHECK_AGAIN_MS;
  if (!context.hasAssignments) return { reason: 'waiting for the managers to confirm its volumes', untilMs };
  for (const name of names) {
    const [user] = context.volumes.stoppingUsers(name);
    if (user !== undefined)
      return { reason: `waiting for ${user.name} to stop: it uses volume ${name}`, untilMs };
  }
  return null;
}

/** Services often share a path of the node, so a task only waits for removed ones, such as its service before a rename. */
function pathWait(
  { records, clock, hasAssignments }: VolumeCheckContext,
  record: TaskRecord,
): VolumeWait | null {
  const { task, status } = record.sidecar?.main ?? record;
  const paths = writtenPaths(record.task);
  const isShared = (path: string) => paths.some((own) => isWithin(own, path) || isWithin(path, own));
  const untilMs = clock.nowMs() + CHECK_AGAIN_MS;
  for (const main of records.values().filter((other) => other.task.serviceId !== task.serviceId)) {
    const isRemoved = main.removed || main.task.desiredState === 'REMOVE';
    for (const other of [main, ...main.sidecars]) {
      const path = writtenPaths(other.task).find(isShared);
      if (path === undefined) continue;
      const { name, isStopping } = volumeUser(other);
      if (isRemoved && isStopping?.())
        return { reason: `waiting for ${name} to stop: it writes to ${path}`, untilMs };
      if (!hasAssignments && status.state !== 'RUNNING' && other.container?.exit === null)
        return { reason: `waiting for the managers to confirm that ${name} shares ${path}`, untilMs };
    }
  }
  return null;
}

/**
 * Decides whether a task may start with its named volumes: no container that was told to stop still has one of them,
 * and the managers accept their folders. Every start of a task with volumes or written paths passes here.
 */
export async function checkVolumes(context: VolumeCheckContext, record: TaskRecord): Promise<void> {
  const wanted = volumesOf(record.task, context.facts.hostname, { volumes: [] });
  const names = wanted.flatMap(({ name, anonymous }) => (anonymous ? [] : [name]));
  const currentWait = () =>
    pathWait(context, record) ?? (names.length === 0 ? null : overlapWait(context, names));
  let wait = currentWait();
  if (wait === null && names.length > 0 && !record.isClaimed) {
    wait = await context.claims.claim((record.sidecar?.main ?? record).task.id, names);
    record.isClaimed = wait === null;
  }
  // A container may have been told to stop during the call.
  record.volumeWait = wait ?? currentWait();
}
