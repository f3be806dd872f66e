// On which new nodes a global service counts as having ended. On the others it runs, as on any node that joins.

import type { Service, Task } from '../../../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../../../lib/placement/placement-check.ts';
import { mountsOf } from '../../../../lib/services/sidecars.ts';
import {
  asReturned,
  currentHistory,
  knownVersion,
  withKnown,
} from '../../../../lib/services/version-history.ts';
import { isFolderMount, namedMounts } from '../../../../lib/services/volume-mounts.ts';
import { newNodeOf, type RestoredData } from './restored-data.ts';

/** Returns where a run has left its work. `elsewhere` may be a restored database, which must not get it twice. */
function placeOfWork({ spec: { task } }: Service): 'volumes' | 'machine' | 'elsewhere' {
  const volumes = namedMounts(task).filter(({ readOnly }) => !readOnly);
  if (volumes.length > 0) return volumes.every(isFolderMount) ? 'volumes' : 'elsewhere';
  if (task.networks.length > 0) return 'elsewhere';
  return mountsOf(task).some((mount) => mount.kind === 'bind' && !mount.readOnly) ? 'machine' : 'elsewhere';
}

/** The tasks of a global service belong to the old nodes, so it keeps the result of its run as in a rollback. */
export function withGlobalResult(
  { nodes, volumesOf }: RestoredData,
  old: Service,
  service: Service,
  tasks: readonly Task[],
): Service {
  const history = currentHistory(old, tasks);
  const result = history && knownVersion({ ...old, history }, old.spec.task)?.result;
  const place = placeOfWork(service);
  if (result === undefined || place === 'machine') return service;
  if (result.isComplete && place === 'volumes') {
    const placement = createPlacementCheck();
    const successors = [...nodes].flatMap(([before, node]) =>
      placement(old.spec.task.placement.constraints, before) === undefined ? node : [],
    );
    const nodeIds = new Set([
      ...successors.map(({ id }) => id),
      ...(volumesOf.get(old.id) ?? []).map(({ nodeId }) => nodeId),
    ]);
    const endedSlots = [...nodeIds].map((nodeId) => ({ slot: 0, nodeId }));
    return asReturned(withKnown(service, { result: { ...result, isComplete: false, endedSlots } }));
  }
  const endedSlots = result.endedSlots.flatMap((slot) => {
    const node = newNodeOf(nodes, slot.nodeId);
    return node === undefined ? [] : { ...slot, nodeId: node.id };
  });
  return asReturned(withKnown(service, { result: { ...result, endedSlots } }));
}
