import {
  DISK_FAULT_TEXTS,
  hasDiskFault,
  hasFullDisk,
  isSilent,
  nodeName,
} from '../../../../lib/cluster/nodes.ts';
import type { DiskFault, Node, Problem } from '../../../../lib/domain/objects.ts';
import { formatByteSize } from '../../../../lib/text/units.ts';
import type { StoreView } from '../../../store/store.ts';

/** What the daemon of a manager knows about its disk. */
export interface OwnDisk {
  readonly nodeId: string;
  readonly diskFault: () => DiskFault | undefined;
}

/** Adds the fault of a manager's own disk, which the only manager cannot store. */
export function withOwnDisk(view: StoreView, own: OwnDisk | undefined): StoreView {
  const diskFault = own?.diskFault();
  const node = own && view.nodes.get(own.nodeId);
  if (diskFault === undefined || node?.description === undefined || hasDiskFault(node)) return view;
  const description = { ...node.description, diskFault };
  return { ...view, nodes: new Map(view.nodes).set(node.id, { ...node, description }) };
}

/** Returns the cause for a problem that a fault of this node's disk explains. */
export function causedByDisk(node: Node | undefined): Pick<Problem, 'causedBy'> {
  return node !== undefined && hasDiskFault(node) && !isSilent(node) ? { causedBy: `disk/${node.id}` } : {};
}

export function diskProblem(node: Node): Problem | undefined {
  const { diskFault, fullDisk } = node.description ?? {};
  const sinceMs = (diskFault ?? fullDisk)?.sinceMs;
  if (sinceMs === undefined || isSilent(node)) return undefined;
  const name = nodeName(node);
  const state =
    diskFault === undefined
      ? `has passed ${fullDisk?.percent} % of its size`
      : DISK_FAULT_TEXTS[diskFault.kind];
  const common = {
    key: `disk/${node.id}`,
    object: `node/${name}`,
    stack: '',
    severity: hasDiskFault(node) || hasFullDisk(node) ? 'critical' : 'warning',
    summary: `the disk of node ${name} ${state}`,
    sinceMs,
  } as const;
  if (diskFault !== undefined && diskFault.kind !== 'full') {
    const cause = 'the node cannot write to its data root, and gets no new tasks';
    return { ...common, kind: 'disk-failed', cause, help: `on ${name}: dmesg` };
  }
  const volume = fullDisk?.largestVolume;
  const cause =
    volume === undefined
      ? ''
      : `its largest volume is ${volume.name}, with ${formatByteSize(volume.usedBytes)}`;
  return { ...common, kind: 'disk-full', cause, help: `on ${name}: skep system df` };
}
