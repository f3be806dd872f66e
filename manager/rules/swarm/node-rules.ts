import { isSilent, nodeName } from '../../../lib/cluster/nodes.ts';
import type { Change, Node, NodeSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import { copiesOf, hasFilesInMirror } from '../../../lib/services/replicated-volumes.ts';
import { isCopyName } from '../../../lib/services/volume-mounts.ts';
import type { UpdateNodeRequest } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { checkedChanges } from '../check/check-write.ts';
import { findNode, requireVersion } from '../find.ts';
import { awaitedOwners, recordedOwner } from '../owners/records.ts';
import type { Outcome } from '../rule.ts';
import { isOutOfReach } from '../volumes/volume-data-rules.ts';
import { holdersOf } from '../volumes/volume-places.ts';
import { onlyCopies } from '../volumes/volume-rules.ts';
import { managerLossError } from './node-checks.ts';

const MAX_REMOVALS_KEPT = 200;

/** Applies the specification. A changed drain deadline starts counting now; an unchanged one keeps its end time. */
function withSpec(node: Node, spec: NodeSpec, nowMs: number): Node {
  const { drainUntilMs, ...rest } = node;
  const { drainDeadlineMs } = spec;
  if (drainDeadlineMs === undefined) return { ...rest, spec };
  const isSameDeadline = drainUntilMs !== undefined && drainDeadlineMs === node.spec.drainDeadlineMs;
  return { ...rest, spec, drainUntilMs: isSameDeadline ? drainUntilMs : nowMs + drainDeadlineMs };
}

/** Stores a node's role, availability and labels. A new role takes effect once the leader updates the quorum. */
export function updateNodeRule(view: StoreView, request: UpdateNodeRequest, nowMs: number): Outcome<Node> {
  const node = findNode(view, request.reference);
  const subject = `node "${nodeName(node)}"`;
  requireVersion(subject, request.version, node.version);
  if (!request.spec) throw invalidArgument(`${subject}: the new specification is missing`);
  const next = withSpec(node, request.spec, nowMs);
  return { changes: checkedChanges(view, [{ kind: 'put', object: next }]), result: next };
}

/** Removes a node that is down. With `force`, also removes a worker that is up or a manager that does not respond. */
export function removeNodeRule(
  view: StoreView,
  reference: string,
  force: boolean,
  nowMs: number,
): Outcome<{
  readonly node: Node;
  readonly lostVolumes: readonly string[];
  readonly lostCopies: readonly string[];
}> {
  const node = findNode(view, reference);
  if (node.spec.role === 'manager' || node.manager !== undefined) checkManagerRemoval(view, node, force);
  if (!isSilent(node) && !force) {
    throw failedPrecondition(
      `node "${nodeName(node)}" is still up; only a node that is down can be removed`,
      { help: 'run skep swarm leave on it first, or remove it with --force' },
    );
  }
  const lostVolumes = [...(onlyCopies(view).get(node.id) ?? [])].sort();
  if (lostVolumes.length > 0 && !force) {
    const noun = lostVolumes.length === 1 ? 'volume' : 'volumes';
    throw failedPrecondition(
      `node "${nodeName(node)}" has the only copy of ${noun} ${lostVolumes.join(', ')}`,
      {
        help: 'start the node and move its volumes with skep volume move; if it is gone, give each other data with skep volume backup restore or skep volume adopt, or remove the node with --force',
      },
    );
  }
  // A volume without a node counts as lost too if its only folder is here, so that no task creates an empty one.
  const isLastFolder = (name: string) => lostVolumes.includes(name) && holdersOf(view, name).length === 1;
  const abandoned = [...view.volumes.values()]
    .filter(({ id, nodeId }) => nodeId === node.id || (nodeId === '' && isLastFolder(id)))
    .map(
      (volume): Change => ({
        kind: 'put',
        object: { ...volume, nodeId: node.id, removedNodeName: nodeName(node) },
      }),
    );
  const lostCopies = (node.description?.volumes ?? []).filter(
    (name) => isSavedCopy(view, name) && holdersOf(view, name).length === 1 && !lostVolumes.includes(name),
  );
  return {
    changes: [
      { kind: 'remove', objectKind: 'node', id: node.id },
      ...abandoned,
      ...awaitedOwners(view, lostCopies, nowMs),
      ...recordRemoval(view, node),
    ],
    // The other copy of a replicated volume takes over, or waits for a user.
    result: {
      node,
      lostCopies,
      lostVolumes: lostVolumes.filter((name) => !hasCopyElsewhere(view, name, node)),
    },
  };
}

/** What a move leaves is also on the new node, as long as that can be reached. */
function isSavedCopy(view: StoreView, name: string): boolean {
  const [, original] = /^(.+)_moved_\d{8}-\d{6}$/.exec(name) ?? [];
  if (original !== undefined) {
    const volume = view.volumes.get(original);
    return volume !== undefined && isOutOfReach(view, volume);
  }
  return isCopyName(name) || recordedOwner(view, 'volume', name)?.copyOf !== undefined;
}

/** A node that is only unknown keeps its tasks, because the managers may have gone back to an older state. */
function recordRemoval({ cluster }: StoreView, { id }: Node): readonly Change[] {
  if (cluster === undefined) return [];
  const ids = [...(cluster.removedNodes?.ids ?? []), id].slice(-MAX_REMOVALS_KEPT);
  return [{ kind: 'put', object: { ...cluster, removedNodes: { ids } } }];
}

function hasCopyElsewhere({ volumes, nodes }: StoreView, name: string, node: Node): boolean {
  const { plan } = volumes.get(name)?.mirror ?? {};
  if (plan === undefined || !hasFilesInMirror(plan) || plan.phase !== 'in-sync') return false;
  return copiesOf(plan).some(({ nodeId }) => nodeId !== node.id && nodes.has(nodeId));
}

function checkManagerRemoval(view: StoreView, node: Node, force: boolean): void {
  const subject = `node "${nodeName(node)}"`;
  if (node.spec.role !== 'manager' && !isUnreachable(node)) {
    throw failedPrecondition(`${subject} is still a manager and cannot be removed yet`, {
      help: 'it was demoted and will leave the quorum shortly: try again in a moment',
    });
  }
  if (!force || !isUnreachable(node)) {
    const demote = `skep node demote ${node.id}`;
    throw failedPrecondition(`${subject} is a manager and cannot be removed`, {
      help: isUnreachable(node)
        ? `it does not respond: ${demote}, or remove it with --force`
        : `demote it first: ${demote}`,
    });
  }
  const refusal = managerLossError(view, node, 'removed');
  if (refusal !== undefined) throw refusal;
}

/** Reports whether the other managers cannot reach this one. If that is unknown, reports whether it is down. */
function isUnreachable({ manager, status }: Node): boolean {
  if (manager === undefined) return isSilent({ status });
  if (manager.leader || manager.reachability === 'reachable') return false;
  return manager.reachability === 'unreachable' || isSilent({ status });
}

export function listNodes(view: StoreView): readonly Node[] {
  const rank = (node: Node) => (node.spec.role === 'manager' ? 0 : 1);
  return [...view.nodes.values()].sort(
    (left, right) =>
      rank(left) - rank(right) ||
      nodeName(left).localeCompare(nodeName(right), 'en', { numeric: true }) ||
      (left.id < right.id ? -1 : 1),
  );
}
