import { hasWireGuard } from '../../../lib/cluster/encryption-progress.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { ClusterSpec, Node } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import type { StoreView } from '../../store/store.ts';

/** Returns `requested` with the stored setting if it has none. `false` is not stored, so earlier versions can return. */
export function completeEncryption(stored: ClusterSpec, requested: ClusterSpec): ClusterSpec {
  const { encrypt = stored.encrypt, ...others } = requested;
  return encrypt === true ? { ...others, encrypt } : others;
}

const REMEDIES = {
  'no report yet from': 'wait until new nodes have connected',
  'an earlier version of Skep on': 'upgrade Skep',
  'no WireGuard in the kernel of': 'run modprobe wireguard on Linux 5.6 or later',
} as const;

function obstacleOf(node: Node): keyof typeof REMEDIES | undefined {
  if (node.description === undefined) return 'no report yet from';
  if (!nodeHas(node, 'swarmEncryption')) return 'an earlier version of Skep on';
  return hasWireGuard(node) ? undefined : 'no WireGuard in the kernel of';
}

/** Throws FAILED_PRECONDITION if the update switches encryption on, and a node could not follow now or on its return. */
export function requirePossibleEncryption(view: StoreView, spec: ClusterSpec): void {
  if (spec.encrypt !== true || view.cluster?.spec.encrypt === true) return;
  const groups = [...Map.groupBy(view.nodes.values(), obstacleOf)].flatMap(([obstacle, nodes]) =>
    obstacle === undefined ? [] : [{ obstacle, names: shortList(nodes.map(nodeName)) }],
  );
  if (groups.length === 0) return;
  const reasons = groups.map(({ obstacle, names }) => `${obstacle} ${names}`).join('; ');
  throw failedPrecondition(`cannot encrypt the traffic between nodes: ${reasons}`, {
    help: `${groups.map(({ obstacle }) => REMEDIES[obstacle]).join(', ')}, or remove nodes that are gone with skep node rm`,
  });
}
