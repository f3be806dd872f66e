import { suspectedNodes } from '../../../lib/cluster/cut-off.ts';
import { seenAddressOf } from '../../../lib/cluster/encryption-progress.ts';
import { isAbsent, isSilent } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import type {
  AssignmentItem,
  AssignmentKey,
  AssignmentMessage,
  BackendItem,
  BalancerItem,
  CertificateItem,
  ChallengeItem,
  IngressItem,
  NetworkItem,
  PeerItem,
  TaskItem,
} from '../../../lib/domain/assignment.ts';
import {
  hasReached,
  isTerminal,
  type Network,
  type Node,
  type Service,
  type SiteCertificate,
  type Task,
  type TaskAttachment,
} from '../../../lib/domain/objects.ts';
import { taskName } from '../../../lib/identifiers.ts';
import { earlierRouting } from '../../../lib/ingress/flat-routes.ts';
import type { RouteTable } from '../../../lib/ingress/route-table.ts';
import { dashboardServer } from '../../../lib/ingress/swarm-settings.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { heldPortsOf } from '../../../lib/services/references.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import {
  createSiblingsOf,
  type SiblingsOf,
  waitsForPredecessor,
} from '../../../lib/services/sibling-tasks.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { withDefaultLimits } from '../../../lib/services/stack-limits.ts';
import { mayHandOverPorts, servedPortsOf } from '../../rules/versions/served-ports.ts';
import { servedRoutesOf } from '../../rules/web/web-routes.ts';
import type { Changed } from '../../store/core/journal.ts';
import type { StoreView } from '../../store/store.ts';
import { ownTargetsOf } from './own-targets.ts';
import { namesInStack, namesOf } from './task-names.ts';
import { createTrafficShares, splitOf, type TrafficShare } from './traffic-shares.ts';

/** Assignment items by `itemKey`. */
export type AssignmentSet = ReadonlyMap<string, AssignmentItem>;

/**
 * Returns the items that the node needs. Only nodes with HAProxy get certificates, ACME challenges and the ingress
 * settings. A node ends its stream at a kind of item that its release does not know.
 */
export function itemsForNode<Item extends AssignmentKey>(
  items: readonly Item[],
  node: Node | undefined,
): readonly Item[] {
  if (node?.description?.webServer === undefined)
    return items.filter(({ kind }) => kind !== 'certificate' && kind !== 'challenge' && kind !== 'ingress');
  return !nodeHas(node, 'ingressSettings') ? items.filter(({ kind }) => kind !== 'ingress') : items;
}

export function itemKey(item: { readonly kind: string; readonly id: string }): string {
  return `${item.kind}/${item.id}`;
}

/** Returns the network state: peers, networks, load balancers, backends, and the certificates of web sites. */
export function networkItems(view: StoreView): AssignmentSet {
  const items = new Map<string, AssignmentItem>();
  const add = (item: AssignmentItem | undefined): void => {
    if (item !== undefined) items.set(itemKey(item), item);
  };
  for (const node of view.nodes.values()) add(peerItem(view, node));
  for (const network of view.networks.values()) add(networkItem(network));
  const routes = servedRoutesOf(view);
  for (const service of view.services.values()) add(balancerItem(view, service, routes));
  add(ingressItem(view));
  for (const item of containerItems(view)) add(item);
  for (const certificate of view.certificates.values())
    for (const item of certificateItems(certificate)) add(item);
  const shareOf = createTrafficShares(view);
  const siblingsOf = createSiblingsOf((serviceId) => view.tasksOfService(serviceId));
  for (const task of view.tasks.values()) add(backendOf(view, task, shareOf, siblingsOf));
  return items;
}

/** Returns the task as a backend; undefined while it cannot receive traffic. */
function backendOf(
  view: StoreView,
  task: Task,
  shareOf: (task: Task) => TrafficShare,
  siblingsOf: SiblingsOf,
): BackendItem | undefined {
  if (waitsForPredecessor(task) && siblingsOf(task).some((sibling) => sharesAddress(task, sibling)))
    return undefined;
  return backendItem(view, task, shareOf);
}

/** Returns the items that may have changed, by key; undefined if calling {@link networkItems} is cheaper. */
export function changedItems(
  view: StoreView,
  changed: Changed,
): ReadonlyMap<string, AssignmentItem | undefined> | undefined {
  if (changed.isOtherChanged) return undefined;
  const items = new Map<string, AssignmentItem | undefined>();
  const tasks = new Map<string, Task>();
  if (changed.isClusterChanged || changed.nodes.size > 0) items.set(itemKey(INGRESS_KEY), ingressItem(view));
  if (changed.isClusterChanged) {
    for (const node of view.nodes.values())
      items.set(itemKey({ kind: 'peer', id: node.id }), peerItem(view, node));
  }
  for (const id of changed.nodes) {
    const node = view.nodes.get(id);
    items.set(itemKey({ kind: 'peer', id }), node === undefined ? undefined : peerItem(view, node));
    for (const task of view.tasksOfNode(id)) tasks.set(task.id, task);
  }
  if (changed.nodes.size > 0) for (const item of containerItems(view)) items.set(itemKey(item), item);
  for (const [id, item] of changedBalancers(view, changed))
    items.set(itemKey({ kind: 'balancer', id }), item);
  for (const id of changed.tasks) {
    const task = view.tasks.get(id);
    if (task === undefined) items.set(itemKey({ kind: 'backend', id }), undefined);
    else tasks.set(id, task);
  }
  // A task that waits for its predecessor depends on the state of the other tasks in its slot.
  for (const serviceId of changed.servicesOfTasks) {
    for (const task of view.tasksOfService(serviceId))
      if (waitsForPredecessor(task)) tasks.set(task.id, task);
  }
  const services = new Set(changed.servicesOfTasks);
  for (const { serviceId } of tasks.values()) services.add(serviceId);
  for (const { id } of changed.nodes.size > 0 ? suspectedNodes(view.nodes) : [])
    for (const { serviceId } of view.tasksOfNode(id)) services.add(serviceId);
  for (const task of tasksOnAbsentNodes(view)) if (services.has(task.serviceId)) tasks.set(task.id, task);
  for (const id of [...services, ...changed.services]) {
    const service = view.services.get(id);
    // During a canary or blue-green update, and in the change that ends it, the traffic share of a task depends on the
    // service's other tasks.
    const isInRelease = service !== undefined && isReleasing(service);
    const mayHaveEnded = service?.release !== undefined && changed.services.has(id);
    if (isInRelease || mayHaveEnded) for (const task of view.tasksOfService(id)) tasks.set(task.id, task);
  }
  // The ports of a task of another version are given in relation to the current routes, and the number of replicas
  // decides whether a host name is shared.
  for (const id of changed.services) {
    const specVersion = view.services.get(id)?.specVersion;
    for (const task of view.tasksOfService(id))
      if (task.specVersion !== specVersion || mainContainerOf(task.spec).hostname !== undefined)
        tasks.set(task.id, task);
  }
  const siblingsOf = createSiblingsOf((serviceId) => view.tasksOfService(serviceId));
  const shareOf = createTrafficShares(view);
  for (const task of tasks.values()) {
    items.set(itemKey({ kind: 'backend', id: task.id }), backendOf(view, task, shareOf, siblingsOf));
  }
  return items;
}

/** The routes and ports of a service can depend on the settings of the swarm, and on any other service. */
function changedBalancers(
  view: StoreView,
  changed: Changed,
): readonly (readonly [string, BalancerItem | undefined])[] {
  if (changed.services.size === 0 && !changed.isClusterChanged) return [];
  const routes = servedRoutesOf(view);
  const ids = new Set([...changed.services, ...routes.keys()]);
  for (const service of view.services.values()) if (mayHandOverPorts(service)) ids.add(service.id);
  return [...ids].map((id) => {
    const service = view.services.get(id);
    return [id, service && balancerItem(view, service, routes)];
  });
}

/** Whether these tasks get traffic depends on the other tasks of their service. */
function* tasksOnAbsentNodes(view: StoreView): Iterable<Task> {
  for (const node of view.nodes.values()) {
    if (isAbsent(node)) yield* view.tasksOfNode(node.id);
  }
}

/**
 * Returns the tasks of a node from ASSIGNED until they are removed from the store. Ended tasks stay assigned, because
 * the agent then keeps their logs. `isWithdrawn` reports whether no node sends new connections to the task.
 */
export function taskItems(tasks: readonly Task[], isWithdrawn: (taskId: string) => boolean): AssignmentSet {
  const items = new Map<string, AssignmentItem>();
  for (const task of tasks) {
    if (!hasReached(task.status.state, 'ASSIGNED')) continue;
    const item: TaskItem = { kind: 'task', id: task.id, task: withDefaultLimits(task) };
    items.set(itemKey(item), isWithdrawn(task.id) ? { ...item, withdrawn: true } : item);
  }
  return items;
}

/** Returns the node as a peer in the overlay; undefined until the node has its addresses. */
function peerItem({ cluster }: StoreView, node: Node): PeerItem | undefined {
  const dataPathAddress = node.description?.dataPathAddress ?? '';
  if (node.description === undefined || dataPathAddress === '' || node.routerAddress === '') return undefined;
  const seenAddress = seenAddressOf(node);
  return {
    kind: 'peer',
    id: node.id,
    hostname: node.description.hostname,
    dataPathAddress,
    routerAddress: node.routerAddress,
    ...(node.description.encryptionKeys?.length ? { encryptionKeys: node.description.encryptionKeys } : {}),
    ...(cluster?.encryptionStage === undefined ? {} : { encryptionStage: cluster.encryptionStage }),
    ...(seenAddress === undefined ? {} : { seenAddress }),
    ...(node.description.unreached?.firewall && { dropsPackets: true }),
  };
}

function networkItem(network: Network): NetworkItem | undefined {
  if (network.subnet === '') return undefined;
  return {
    kind: 'network',
    id: network.id,
    name: network.spec.name,
    subnet: network.subnet,
    internal: network.spec.internal,
    ingress: network.spec.ingress,
    ...(network.subnet6 === undefined ? {} : { subnet6: network.subnet6 }),
    ...(network.moreSubnets?.length ? { moreSubnets: network.moreSubnets } : {}),
    ...(network.spec.encrypted === true ? { encrypted: true } : {}),
  };
}

/** Unchanged items stay the same objects, because those of all web services are compared after each change. */
const balancers = new WeakMap<Service, BalancerItem>();

function balancerItem(view: StoreView, service: Service, routes: RouteTable): BalancerItem | undefined {
  const { web: all } = routes.get(service.id) ?? {};
  const web = all?.routes.some(({ matches }) => matches.length > 0) ? all : undefined;
  // Routes do not wait for the allocator, because a wider route would get the requests of a protected path meanwhile.
  if (service.endpoint === undefined && web === undefined) return undefined;
  const known = balancers.get(service);
  if (known !== undefined && known.web === web && !mayHandOverPorts(service)) return known;
  const { mode = service.spec.endpoint.mode, vips = [] } = service.endpoint ?? {};
  const ports = servedPortsOf(view, service);
  const privatePorts = ports.filter(({ access }) => access !== undefined);
  const heldPorts = heldPortsOf(service);
  const routing = web && earlierRouting(web.routes);
  const split = splitOf(service);
  const item: BalancerItem = {
    kind: 'balancer',
    id: service.id,
    name: service.spec.name,
    ...namesInStack(view, service),
    mode,
    vips,
    ports: ports.filter(({ access }) => access === undefined),
    ...(privatePorts.length === 0 ? {} : { privatePorts }),
    ...(heldPorts.length === 0 ? {} : { heldPorts }),
    ...(web === undefined ? {} : { web }),
    ...(routing === undefined ? {} : { routing }),
    ...(split === undefined ? {} : { split }),
    ...(web !== undefined && service.spec.autoscale?.minReplicas === 0 ? { sleeps: true } : {}),
    ...(web !== undefined && isReleasing(service) ? { isJudged: true } : {}),
  };
  balancers.set(service, item);
  return item;
}

const INGRESS_KEY = { kind: 'ingress', id: 'swarm' } as const;

function ingressItem({ cluster, nodes }: StoreView): IngressItem | undefined {
  if (cluster?.spec.ingress === undefined) return undefined;
  const { trustedProxies, dashboardDomain: host } = cluster.spec.ingress;
  if (host === undefined) return { ...INGRESS_KEY, trustedProxies };
  // Without a manager that serves it, the domain still must not fall to a wildcard of a service.
  const server = dashboardServer(nodes.values());
  const addresses = server === undefined ? [] : [server.host];
  const dashboard = { host, addresses, port: server?.port ?? 443, proxyKey: cluster.dashboardProxyKey ?? '' };
  const rootPem =
    nodeHas(server?.node, 'verifiedDashboards') && cluster.dashboardAccess?.authority.certificatePem;
  return { ...INGRESS_KEY, trustedProxies, dashboard: { ...dashboard, ...(rootPem && { rootPem }) } };
}

/** Returns the certificate, and the answers to the ACME challenges that nodes must serve while it is being ordered. */
function certificateItems({
  id,
  names,
  chainPem,
  keyPem,
  order,
  unusedSinceMs,
}: SiteCertificate): readonly (CertificateItem | ChallengeItem)[] {
  const challenges = (order?.challenges ?? []).flatMap(({ token, answer, record }) =>
    record === undefined ? [{ kind: 'challenge', id: token, answer } as const] : [],
  );
  if (chainPem === '' || unusedSinceMs !== undefined) return challenges;
  return [{ kind: 'certificate', id, names, pem: `${keyPem}${chainPem}` }, ...challenges];
}

/**
 * Reports whether two tasks share an address. A replacement may get the address of its predecessor, which keeps using
 * it until it has stopped.
 */
function sharesAddress(task: Task, sibling: Task): boolean {
  return task.attachments.some(({ networkId, address }) =>
    sibling.attachments.some(
      (taskAttachment) => taskAttachment.networkId === networkId && taskAttachment.address === address,
    ),
  );
}

function backendItem(
  view: StoreView,
  task: Task,
  shareOf: (task: Task) => TrafficShare,
): BackendItem | undefined {
  const { state } = task.status;
  if (task.attachments.length === 0 || task.nodeId === '') return undefined;
  if (!hasReached(state, 'ASSIGNED') || isTerminal(state)) return undefined;
  return {
    kind: 'backend',
    id: task.id,
    serviceId: task.serviceId,
    nodeId: task.nodeId,
    taskName: taskName(task),
    attachments: task.attachments,
    ...shareOf(task),
    ...ownTargetsOf(view, task),
    ...namesOf(view, task),
  };
}

/** Returns the containers attached to cluster networks: one item for all networks of a container. */
function containerItems(view: StoreView): readonly BackendItem[] {
  const items = new Map<string, BackendItem>();
  const namesOn = ({ networkId, aliases }: Pick<TaskAttachment, 'networkId' | 'aliases'>) =>
    aliases.map((alias) => `${networkId}/${alias}`);
  const answered = new Set(
    [...view.attachments.values()].flatMap((attachment) => {
      const node = view.nodes.get(attachment.nodeId);
      return node === undefined || isSilent(node) ? [] : namesOn(attachment);
    }),
  );
  for (const attachment of view.attachments.values()) {
    const { nodeId, networkId, containerId, containerName, address, address6, aliases } = attachment;
    const node = view.nodes.get(nodeId);
    if (address === '' || node === undefined) continue;
    const taskAttachment: TaskAttachment = {
      networkId,
      address,
      aliases,
      ...(address6 === undefined ? {} : { address6 }),
    };
    const before = items.get(containerId);
    items.set(containerId, {
      kind: 'backend',
      id: containerId,
      serviceId: '',
      nodeId,
      taskName: containerName,
      attachments: [...(before?.attachments ?? []), taskAttachment],
      ready:
        !isSilent(node) || before?.ready === true || !namesOn(attachment).some((name) => answered.has(name)),
    });
  }
  return [...items.values()];
}

export interface AssignmentDelta {
  readonly updates: readonly AssignmentItem[];
  readonly removals: readonly AssignmentKey[];
}

export const NO_DELTA: AssignmentDelta = { updates: [], removals: [] };

/** Compares two sets, ignoring changes that are irrelevant for the agent. */
export function diffAssignments(previous: AssignmentSet, next: AssignmentSet): AssignmentDelta {
  if (previous === next) return NO_DELTA;
  const updates: AssignmentItem[] = [];
  const removals: AssignmentKey[] = [];
  for (const [key, item] of next) {
    const known = previous.get(key);
    if (known === undefined || !isSameAssignment(known, item)) updates.push(item);
  }
  for (const [key, { kind, id }] of previous) {
    if (!next.has(key)) removals.push({ kind, id });
  }
  return { updates, removals };
}

/** Returns the first message of a stream, with all items; `sequence` starts at 1. */
export function completeMessage(
  updates: readonly AssignmentItem[],
  sequence: number,
  confirm = false,
): AssignmentMessage {
  return {
    kind: 'complete',
    appliesTo: '',
    resultsIn: String(sequence),
    updates,
    removals: [],
    ...(confirm ? { confirm } : {}),
  };
}

/** Returns the message that follows the one numbered `sequence - 1`. */
export function incrementalMessage(
  deltas: readonly AssignmentDelta[],
  sequence: number,
  confirm = false,
): AssignmentMessage {
  return {
    kind: 'incremental',
    appliesTo: String(sequence - 1),
    resultsIn: String(sequence),
    updates: deltas.flatMap((delta) => delta.updates),
    removals: deltas.flatMap((delta) => delta.removals),
    ...(confirm ? { confirm } : {}),
  };
}

/** Reports whether both items mean the same for an agent. */
export function isSameAssignment(left: AssignmentItem, right: AssignmentItem): boolean {
  if (left === right) return true;
  if (left.kind === 'task' && right.kind === 'task') return isSameTask(left, right);
  return isSameData(left, right);
}

/**
 * The agent itself reports the status of a task, so changes of these fields are not sent back to it. The exception is a
 * change to a terminal state, because the managers can also end a task, for example as ORPHANED.
 */
const FIELDS_OF_STATUS: ReadonlySet<string> = new Set([
  'status',
  'statusAppliedAtMs',
  'runningSinceMs',
  'version',
  'updatedAtMs',
]);

function isSameTask(left: TaskItem, right: TaskItem): boolean {
  if ((left.withdrawn ?? false) !== (right.withdrawn ?? false)) return false;
  if (left.task === right.task) return true;
  return (
    terminalStateOf(left.task) === terminalStateOf(right.task) && isSameBesidesStatus(left.task, right.task)
  );
}

function terminalStateOf({ status }: Task): string {
  return isTerminal(status.state) ? status.state : '';
}

/** Compares field by field, because most are identical objects. */
function isSameBesidesStatus(left: Task, right: Task): boolean {
  const names = new Set([...Object.keys(left), ...Object.keys(right)]) as ReadonlySet<keyof Task>;
  for (const name of names) {
    if (!FIELDS_OF_STATUS.has(name) && !isSameData(left[name], right[name])) return false;
  }
  return true;
}
