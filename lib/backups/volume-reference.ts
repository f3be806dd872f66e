// `data` names a volume, and `data@NODE` the volume of one node.

import { requireVolumeName } from '../text/names.ts';
import { timeStamp } from '../time/stamp.ts';

export interface VolumeReference {
  /** The name of the folder. */
  readonly name: string;
  readonly node?: string;
}

export function nodeVolumeId(name: string, nodeId: string): string {
  return `${name}@${nodeId}`;
}

export function splitVolume(reference: string): VolumeReference {
  const at = reference.indexOf('@');
  return at < 0 ? { name: reference } : { name: reference.slice(0, at), node: reference.slice(at + 1) };
}

/** Throws unless the text names a volume, and is safe as the name of a folder. */
export function requireVolumeReference(reference: string): void {
  const { name, node } = splitVolume(reference);
  requireVolumeName('volume', node === undefined || /^\w+$/.test(node) ? name : reference);
}

/** An empty `suffix` stands for the time. */
export function snapshotName(reference: string, suffix: string, nowMs: number): string {
  return `${splitVolume(reference).name}_${suffix || `snapshot_${timeStamp(nowMs)}`}`;
}
