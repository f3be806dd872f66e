// Where a restore puts the files of a volume whose options named a folder or a disk of its old node.

import { isWithin } from '../../../../lib/backups/host-paths.ts';
import { nodeHas } from '../../../../lib/domain/abilities.ts';
import type { Labels } from '../../../../lib/domain/objects.ts';
import { tryOr } from '../../../../lib/errors.ts';
import { expandTemplate } from '../../../../lib/services/task-template.ts';
import { slotsMounting, slotsOf } from '../../../../lib/services/task-volumes.ts';
import { isOnMachine } from '../../../../lib/services/volume-mounts.ts';
import { isBind } from '../../../../lib/validation/volume-driver.ts';
import type { HostFolder } from '../../../../proto/backup-messages.ts';
import { isOnStorage } from '../../../rules/volumes/volume-places.ts';
import type { ObjectTables } from '../../../store/core/indexes.ts';
import type { SavedVolume } from './contents.ts';
import { type MountedVolume, mountsOfVolume } from './coverage.ts';

export interface PlacedVolume {
  readonly part: SavedVolume;
  readonly nodeId: string;
  /** Shows in the description of the node that this restore has brought the folder. */
  readonly identity: string;
  /** Absent = it becomes an ordinary volume. */
  readonly folder?: HostFolder;
}

/** The options come from a service, because an old worker must not choose where a new manager writes. */
function bindOptions(
  saved: ObjectTables,
  volume: MountedVolume,
  { nodeId, source }: SavedVolume,
): Labels | undefined {
  const nodeHostname = saved.nodes.get(nodeId)?.description?.hostname ?? '';
  for (const { service, mount } of mountsOfVolume(volume)) {
    const options = mount.driver?.options ?? {};
    if (!isOnMachine(mount) || !isBind(options)) continue;
    const known = slotsMounting(service, volume.name);
    for (const slot of known.length > 0 ? known : slotsOf(service)) {
      const task = { ...slot, id: '', nodeId };
      const device = tryOr(() => expandTemplate(options.device ?? '', { task, nodeHostname }), '');
      if (device.startsWith('/') && device === source?.device) return { ...options, device };
    }
  }
  return undefined;
}

function deviceOf({ part }: PlacedVolume): string {
  return part.source?.device ?? '';
}

/**
 * Returns the volumes in the order of their restore. An inner folder comes before the one around it, whose copy was made
 * while the containers of the inner one ran.
 */
export function placeSources(
  { view, saved }: Readonly<Record<'view' | 'saved', ObjectTables>>,
  mounted: ReadonlyMap<string, MountedVolume>,
  planned: readonly PlacedVolume[],
): { readonly volumes: readonly PlacedVolume[]; readonly warnings: readonly string[] } {
  const hasFolder = ({ nodeId, part }: PlacedVolume): number => {
    const node = view.nodes.get(nodeId);
    return Number(node !== undefined && isOnStorage(node, part.name));
  };
  const ordered = planned.toSorted(
    (left, right) => hasFolder(right) - hasFolder(left) || deviceOf(right).length - deviceOf(left).length,
  );
  const filled: PlacedVolume[] = [];
  const warnings: string[] = [];
  const volumes = ordered.map((placed): PlacedVolume => {
    const { part, nodeId } = placed;
    const volume = mounted.get(part.name);
    if (part.source === undefined || volume === undefined) return placed;
    const { device, mountPoint } = part.source;
    const asOrdinary = (reason: string): PlacedVolume => {
      warnings.push(
        `volume ${part.name} was in ${device} on ${part.nodeName}, and becomes an ordinary volume, because ${reason}`,
      );
      return placed;
    };
    const options = bindOptions(saved, volume, part);
    if (options === undefined) return asOrdinary('no service names this as its folder');
    if (!nodeHas(view.nodes.get(nodeId), 'hostFolders'))
      return asOrdinary('its new node runs an earlier version');
    const overlapping = filled.filter(
      (other) =>
        other.nodeId === nodeId && (isWithin(deviceOf(other), device) || isWithin(device, deviceOf(other))),
    );
    const rival = overlapping.find((other) => other.part.nodeId !== part.nodeId)?.part;
    if (rival !== undefined) return asOrdinary(`volume ${rival.name} of ${rival.nodeName} gets this folder`);
    filled.push(placed);
    return { ...placed, folder: { options, mountPoint, filledPaths: overlapping.map(deviceOf) } };
  });
  return { volumes, warnings };
}
