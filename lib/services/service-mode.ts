import type { Node, Service, ServiceMode, ServiceSpec } from '../domain/objects.ts';
import { ON_NO_NODE } from '../placement/placement.ts';

export type Job = Extract<ServiceMode, { readonly kind: 'replicated-job' | 'global-job' }>;

/** Reports whether the tasks of the service run only once, to completion. */
export function isJob(mode: ServiceMode): mode is Job {
  return mode.kind === 'replicated-job' || mode.kind === 'global-job';
}

/** Returns the number of replicas of a replicated service; 0 for all other modes. */
export function replicasOf(mode: ServiceMode): number {
  return mode.kind === 'replicated' ? mode.replicas : 0;
}

/** Reports whether the service runs one task per node, with the nodes as slots. */
export function isPerNode(mode: ServiceMode): boolean {
  return mode.kind === 'global' || mode.kind === 'global-job';
}

/**
 * Reports whether a global service has stopped waiting for its task on this node. The task continues if the node
 * returns, but until then it does not count.
 */
export function isLeftBehind({ spec }: Service, node: Node | undefined): boolean {
  return isPerNode(spec.mode) && node?.status.state === 'down';
}

export function wantsNoTasks({ mode, task }: ServiceSpec): boolean {
  return 'replicas' in mode ? mode.replicas === 0 : task.placement.constraints.includes(ON_NO_NODE);
}
