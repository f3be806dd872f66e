// What the nodes of replicated volumes report in a forecast, once their peer is lost.

import type { Change, MirrorPlan, MirrorReport, Node } from '../../lib/domain/objects.ts';
import { isSameData } from '../../lib/same-data.ts';
import { copiesOf, hasFilesInMirror, lastReportOf } from '../../lib/services/replicated-volumes.ts';
import { identityOn } from '../rules/volumes/volume-places.ts';
import type { StoreView } from '../store/store.ts';

/** A primary without its peer freezes until a plan lets it go on alone. */
function withoutPeer(report: MirrorReport, plan: MirrorPlan): MirrorReport {
  if (report.device === undefined) return report;
  const isPrimary = report.copyId === plan.primary.id;
  const isAlone = plan.phase === 'alone';
  return {
    ...report,
    generation: plan.generation,
    device: {
      disk: report.device.disk,
      connection: isAlone || plan.survivorId === report.copyId ? 'standalone' : 'connecting',
      role: isPrimary ? 'primary' : 'secondary',
      peerRole: 'unknown',
      peerDisk: 'unknown',
      isFrozen: isPrimary && !isAlone,
    },
  };
}

function withMounted(node: Node, { id, volume }: MirrorPlan): Node {
  const { description } = node;
  if (description?.volumeDetails === undefined || identityOn(node, volume) === id) return node;
  const { volumes = [], volumeDetails: details } = description;
  const volumeDetails = { ...details, identities: { ...details.identities, [volume]: id } };
  return { ...node, description: { ...description, volumes: [...volumes, volume], volumeDetails } };
}

/** Returns the changes with which the peers of the lost node follow their present plans. */
export function reportsOfSurvivors(view: StoreView, lostNodeId: string): readonly Change[] {
  const changes: Change[] = [];
  const changedNodes = new Map<string, Node>();
  for (const volume of view.volumes.values()) {
    const { mirror } = volume;
    if (mirror === undefined || !hasFilesInMirror(mirror.plan)) continue;
    const [survivor, ...others] = copiesOf(mirror.plan).filter(({ nodeId }) => nodeId !== lostNodeId);
    if (survivor === undefined || others.length > 0) continue;
    const node = changedNodes.get(survivor.nodeId) ?? view.nodes.get(survivor.nodeId);
    const last = lastReportOf(mirror, survivor);
    if (node?.status.state !== 'ready' || last === undefined) continue;
    const next = withoutPeer(last, mirror.plan);
    if (isSameData(last, next)) continue;
    const reports = mirror.reports.map((report) => (report === last ? next : report));
    changes.push({ kind: 'put', object: { ...volume, mirror: { ...mirror, reports } } });
    if (next.device?.role === 'primary') changedNodes.set(node.id, withMounted(node, mirror.plan));
  }
  return [...changes, ...[...changedNodes.values()].map((object) => ({ kind: 'put', object }) as const)];
}
