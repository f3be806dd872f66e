import { isSilent } from '../../../lib/cluster/nodes.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import type { IngressOutcome } from '../../../proto/messages.ts';
import type { AppliedState, NodeRefusal, StoreView } from '../../store/store.ts';

/** What a node has confirmed to this leader. */
export interface Confirmation {
  /** The newest version of the network state that is in effect on the node. */
  readonly version: number;
  /** Nodes up to 0.4.0 do not report this. */
  readonly ingress: IngressOutcome | undefined;
}

/** By the ID of the node. */
export type Confirmations = ReadonlyMap<string, Confirmation>;

/** Silent nodes do not count. All other nodes count even without a session, because they keep using their last state. */
export function activeNodes(view: StoreView): readonly Node[] {
  return [...view.nodes.values()].filter((node) => !isSilent(node) && node.description !== undefined);
}

/** Returns how far the nodes are with a version of the network state. */
export function appliedState(view: StoreView, confirmations: Confirmations, version: number): AppliedState {
  const behind: string[] = [];
  const refusals: NodeRefusal[] = [];
  const failures = new Map<string, string>();
  let mayBeServed = false;
  for (const { id: nodeId, description } of activeNodes(view)) {
    const { version: confirmed = 0, ingress } = confirmations.get(nodeId) ?? {};
    if (confirmed < version) behind.push(nodeId);
    else if (ingress?.failure !== undefined) failures.set(nodeId, ingress.failure);
    else refusals.push(...(ingress?.refusals ?? []).map((refusal) => ({ nodeId, ...refusal })));
    mayBeServed ||= description?.webServer !== undefined && !failures.has(nodeId);
  }
  const unserved: NodeRefusal[] = [];
  for (const [nodeId, reason] of failures) {
    for (const { id: serviceId, spec } of view.servicesBy.onWeb()) {
      // One broken node must not stop all deploys. Labels may be meant for the program that has taken the ports.
      const isDown = !mayBeServed && (spec.ingress?.routes.length ?? 0) > 0;
      (isDown ? refusals : unserved).push({ nodeId, serviceId, reason });
    }
  }
  const absent = [...view.nodes.values()].filter(isSilent).map(({ id }) => id);
  return { behind, absent, refusals, unserved };
}
