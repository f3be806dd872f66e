// What `x-backup` covers if each node has its own volume, as with a global service.

import { nodeVolumeId } from '../../../lib/backups/volume-reference.ts';
import type { BackupSpec, Service } from '../../../lib/domain/objects.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { isFolder, slotsOf, taskVolumesAt } from '../../../lib/services/task-volumes.ts';
import { namedMounts } from '../../../lib/services/volume-mounts.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { StoreView } from '../../store/store.ts';

/** Returns the volumes that a name with a template would be on each node, as `NAME@NODE`. */
export function possibleNodeVolumes(view: StoreView, stack: string, template: string): readonly string[] {
  const isUser = (service: Service) =>
    stackOf(service) === stack &&
    !isCommandJob(service) &&
    namedMounts(service.spec.task).some(({ source }) => source === template);
  const slots = [...view.services.values()].filter(isUser).flatMap(slotsOf);
  return [...view.nodes.values()].flatMap(({ id: nodeId, description }) =>
    slots
      .flatMap((slot) => taskVolumesAt(slot, { nodeId, hostname: description?.hostname ?? '' }))
      .filter((volume) => volume.mount.source === template && volume.naming === 'node' && isFolder(volume))
      .map(({ name }) => nodeVolumeId(name, nodeId)),
  );
}

/**
 * Returns the existing volumes of nodes for which a name in a stack file stands. While only one node has had a plain
 * name, there are none, so that its backups stay where earlier releases have put them. Those could not stop it.
 */
export function coveredNodeVolumes(
  view: StoreView,
  stack: string,
  { volume: written, during }: BackupSpec,
): readonly string[] {
  if (view.volumes.get(written)?.nodeId) return [];
  const ofNodes = [...view.volumes.values()].filter(({ isOfNode }) => isOfNode === true);
  if (ofNodes.length === 0) return [];
  const known = [...view.backups.values()].flatMap((backup) =>
    backup.stack === stack && backup.template === written ? backup.spec.volume : [],
  );
  if (written.includes('{{')) {
    const ids = new Set([...known, ...possibleNodeVolumes(view, stack, written)]);
    return ofNodes.flatMap(({ id }) => (ids.has(id) ? id : []));
  }
  const named = ofNodes.flatMap(({ id, spec }) => (spec.name === written ? id : []));
  return named.length > 1 || known.length > 0 || during === 'stop' ? named : [];
}
