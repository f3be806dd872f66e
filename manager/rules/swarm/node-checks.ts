import { refuseManagerLoss } from '../../../lib/cluster/nodes.ts';
import type { Node, NodeRole, NodeSpec } from '../../../lib/domain/objects.ts';
import type { SkepError } from '../../../lib/errors.ts';
import { requireLabels } from '../../../lib/text/names.ts';
import { invalid, requireDuration, requireOneOf } from '../../../lib/text/requirements.ts';
import type { StoreView } from '../../store/store.ts';

export function validateNodeSpec(spec: NodeSpec, subject = 'node'): void {
  requireOneOf(subject, 'role', spec.role, ['worker', 'manager']);
  requireOneOf(subject, 'availability', spec.availability, ['active', 'pause', 'drain']);
  requireLabels(subject, 'labels', spec.labels);
  if (spec.drainDeadlineMs === undefined) return;
  requireDuration(subject, 'the drain deadline', spec.drainDeadlineMs);
  if (spec.availability === 'drain') return;
  throw invalid(subject, `a drain deadline needs availability drain, not ${spec.availability}`);
}

/** Throws when the role cannot be changed; a worker can always become a manager. */
export function checkRoleChange(view: StoreView, node: Node, role: NodeRole): void {
  if (role === 'manager' || node.spec.role === role) return;
  const refusal = managerLossError(view, node, 'demoted');
  if (refusal !== undefined) throw refusal;
}

export function managerLossError(
  view: StoreView,
  leaving: Node,
  verb: 'demoted' | 'removed',
): SkepError | undefined {
  const managersVote = view.cluster === undefined || view.cluster.storeAddress === '';
  return refuseManagerLoss({ leaving, nodes: view.nodes.values(), verb, managersVote });
}
