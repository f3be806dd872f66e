// What the name servers of the nodes need to know about a task and its service, besides addresses and readiness.

import { isSilent } from '../../../lib/cluster/nodes.ts';
import type { BackendItem, BalancerItem, Presence } from '../../../lib/domain/assignment.ts';
import { hasReached, isWanted, type Node, type Service, type Task } from '../../../lib/domain/objects.ts';
import { getsTraffic } from '../../../lib/services/release.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { expandTemplate } from '../../../lib/services/task-template.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { StoreView } from '../../store/store.ts';

type TaskNames = Pick<BackendItem, 'hostname' | 'hostnameSlot' | 'presence'>;

export function namesOf(view: StoreView, task: Task): TaskNames {
  const node = view.nodes.get(task.nodeId);
  const presence = presenceOf(task, node);
  const names = hostnameOf(task, view.services.get(task.serviceId), node?.description?.hostname ?? '');
  // Each change goes to all nodes, and `stopping` only decides who has the host name of a slot.
  const isNeeded = presence === 'stopping' ? names.hostnameSlot !== undefined : presence !== 'started';
  return isNeeded ? { ...names, presence } : names;
}

function presenceOf(task: Task, node: Node | undefined): Presence {
  const isReachable = node !== undefined && !isSilent(node);
  if (task.desiredState === 'RUNNING') return isReachable ? 'started' : 'unreachable';
  if (isWanted(task)) return 'waiting';
  return isReachable && hasReached(task.status.state, 'STARTING') ? 'stopping' : 'abandoned';
}

function hasOneSlot({ spec: { mode, autoscale } }: Service): boolean {
  return 'replicas' in mode && (autoscale?.maxReplicas ?? mode.replicas) <= 1;
}

function hostnameOf(task: Task, service: Service | undefined, nodeHostname: string): TaskNames {
  const hostname = expandedHostname(task, nodeHostname);
  if (hostname === undefined) return {};
  // A version that is kept from clients must not get them by its host name.
  if (service !== undefined && !getsTraffic(service, task)) return { hostname };
  const other = { ...task, id: `x${task.id}`, slot: task.slot + 1, nodeId: `x${task.nodeId}` };
  const isOwn =
    (service !== undefined && hasOneSlot(service)) ||
    expandedHostname(other, `x${nodeHostname}`) !== hostname;
  return isOwn ? { hostname, hostnameSlot: task.slot > 0 ? String(task.slot) : task.nodeId } : { hostname };
}

function expandedHostname(task: Task, nodeHostname: string): string | undefined {
  const { hostname, utsMode } = mainContainerOf(task.spec);
  if (hostname === undefined || utsMode === 'host') return undefined;
  try {
    return expandTemplate(hostname, { task, nodeHostname });
  } catch {
    // The node will report the invalid template in the task's status.
    return undefined;
  }
}

/** Later slots have their host names only while they have a task. */
const MAX_NAMED_SLOTS = 100;

function hostnamesOfSlots({ spec: { name, mode, task } }: Service): readonly string[] {
  const { hostname = '' } = mainContainerOf(task);
  const length = Math.min(Math.max('replicas' in mode ? mode.replicas : 1, 1), MAX_NAMED_SLOTS);
  const template = hostname.replace(/\{\{\s*\.Service\.Name\s*\}\}/g, name);
  return Array.from({ length }, (_, index) =>
    template.replace(/\{\{\s*\.Task\.Slot\s*\}\}/g, String(index + 1)),
  ).filter((one) => one !== '' && !one.includes('{{'));
}

/** Returns the names by the specification, because they must not pass to another stack while no task runs. */
export function namesInStack(view: StoreView, service: Service): Pick<BalancerItem, 'stack' | 'names'> {
  const stack = stackOf(view.services.get(service.deployment?.ownerId ?? '') ?? service);
  if (stack === undefined) return {};
  const everywhere = new Set([service.spec.name, ...hostnamesOfSlots(service)]);
  const names = service.spec.task.networks.flatMap(({ target, aliases }) => {
    const network = view.networks.get(target)?.spec.name ?? target;
    return [...everywhere, ...aliases].flatMap((name) => [name, `${name}.${network}`]);
  });
  return { stack: stack.toLowerCase(), names: [...new Set(names.map((name) => name.toLowerCase()))] };
}
