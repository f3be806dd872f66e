import {
  type Attachment,
  isTerminal,
  type Network,
  type Service,
  type Task,
  type TaskAttachment,
  type TaskStatus,
} from '../../lib/domain/objects.ts';
import { taskName } from '../../lib/identifiers.ts';
import { ingressOf } from '../../lib/ingress/ingress.ts';
import {
  type AddressBlock,
  blockContains,
  formatAddress,
  formatBlock,
  parseAddress,
  parseAddress6,
  parseBlock,
  parseSubnet,
  type Subnet,
  subnetsOverlap,
  usableOfBlock,
} from '../../lib/network/ip-address.ts';
import {
  createSiblingsOf,
  HELP_FOR_START_FIRST,
  isBlockedByStartFirst,
  nonOverlappingSiblings,
} from '../../lib/services/sibling-tasks.ts';
import { keptPortsOf } from '../rules/versions/served-ports.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { Decide, StoreView } from '../store/store.ts';
import {
  type AllocationPass,
  assignedAddresses,
  beginPass,
  finishPass,
  isPassFull,
  lacksSubnet,
  put,
  putNetwork,
} from './allocation-pass.ts';
import { allocateEndpoints } from './endpoint.ts';
import { parseBlocks } from './free-ranges.ts';
import {
  type AddressRequest,
  type AssignedAddress,
  explainFull,
  type Granted,
  grantAddress,
  releaseGrant,
} from './grant.ts';
import { ingressAdvice, keepIngressClear } from './ingress-range.ts';
import { withKnownAddresses } from './known-addresses.ts';
import {
  addressSpace,
  chooseSubnet,
  chooseSubnet6,
  routerAddresses,
  takeAddress,
  takeSubnet,
} from './subnets.ts';

/**
 * The allocator: assigns router addresses to nodes, subnets to networks, ports and virtual addresses to services, and
 * addresses to tasks (whose state changes from NEW to PENDING) and containers. Every pass determines from the stored
 * objects what is free, so the resources of a removed object are free without further changes.
 */
export const decideAllocation: Decide = (view, context, focus) => {
  if (view.cluster === undefined) return { changes: [] };
  const pass = beginPass(view, context, view.cluster);
  const isPartial = focus?.isWide === false;
  const wakeAtMs = isPartial ? allocateForServices(pass, focus.services) : allocateForAll(pass);
  const isIncomplete = isPassFull(pass);
  finishPass(pass);
  return {
    changes: pass.budget.changes,
    ...(isIncomplete && isPartial ? { unfinished: [...focus.services] } : {}),
    ...(wakeAtMs === undefined ? {} : { wakeAtMs }),
    ...(isBlocked(pass) || (isIncomplete && !isPartial) ? { waitsFor: 'anything' } : {}),
  };
};

/** Returns when the allocator must run again even if nothing changes; undefined for never. */
function allocateForAll(pass: AllocationPass): number | undefined {
  allocateRouterAddresses(pass);
  recordKnownAddresses(pass);
  const wakeAtMs = removeIdleSubnets(pass);
  keepIngressClear(pass, parseBlocks(externalBlocks(pass.view).map(({ text }) => text)));
  allocateSubnets(pass);
  allocateEndpoints(pass, pass.view.services.keys());
  allocateTasks(pass, pass.view.newTasks.services());
  allocateAttachments(pass);
  recordProblems(pass);
  return wakeAtMs;
}

/** Checks only the given services. That is enough when nothing else has changed and nothing waits for resources. */
function allocateForServices(pass: AllocationPass, serviceIds: ReadonlySet<string>): undefined {
  allocateEndpoints(pass, serviceIds);
  allocateTasks(pass, serviceIds);
  if (pass.full.size > 0 || pass.changedNetworks.size > 0) recordProblems(pass);
}

/** Reports whether anything waits for resources that others may release. */
function isBlocked(pass: AllocationPass): boolean {
  if (pass.isBlocked || pass.problems.size > 0) return true;
  for (const network of pass.networks.values()) if (network.problem !== undefined) return true;
  for (const { problem } of pass.view.attachments.values()) if (problem !== undefined) return true;
  return false;
}

function allocateRouterAddresses(pass: AllocationPass): void {
  const waiting = [...pass.view.nodes.values()].filter((node) => node.routerAddress === '');
  const block = parseBlock(pass.cluster.routerSubnet);
  if (waiting.length === 0 || block === undefined) return;
  const usable = usableOfBlock(block);
  const space = addressSpace(usable, routerAddresses(pass.view));
  for (const node of waiting) {
    if (isPassFull(pass)) return;
    const address = takeAddress(space);
    if (address !== undefined) {
      put(pass, { ...node, routerAddress: formatAddress(address) });
      continue;
    }
    const message = `all ${usable.count} router addresses of ${formatBlock(block)} are in use`;
    if (node.status.message !== message) put(pass, { ...node, status: { ...node.status, message } });
  }
}

function recordKnownAddresses(pass: AllocationPass): void {
  const { view } = pass;
  if (!managersHave(view, 'knownAddresses')) return;
  for (const node of withKnownAddresses(view.nodes.values(), () => assignedAddresses(view)))
    if (!isPassFull(pass)) put(pass, node);
}

/** How long an unused additional subnet is kept after the last change of its network or of a task that used it. */
export const SUBNET_RETENTION_MS = 600_000;

/**
 * Removes additional subnets in which no address is in use. Must run before addresses are assigned. Returns the time at
 * which the next subnet could be removed; undefined if no network has additional subnets.
 */
function removeIdleSubnets(pass: AllocationPass): number | undefined {
  const { nowMs } = pass.context;
  let wakeAtMs: number | undefined;
  for (const network of pass.view.networks.values()) {
    if (network.moreSubnets === undefined || network.moreSubnets.length === 0) continue;
    const dueMs = network.updatedAtMs + SUBNET_RETENTION_MS;
    if (nowMs < dueMs) {
      wakeAtMs = earlier(wakeAtMs, dueMs);
      continue;
    }
    if (isPassFull(pass)) return nowMs;
    const idle = idleSubnets(pass.view, network, nowMs - SUBNET_RETENTION_MS);
    if (idle.size < network.moreSubnets.length) wakeAtMs = earlier(wakeAtMs, nowMs + SUBNET_RETENTION_MS);
    if (idle.size === 0) continue;
    putNetwork(pass, { ...network, moreSubnets: network.moreSubnets.filter((text) => !idle.has(text)) });
  }
  return wakeAtMs;
}

function idleSubnets(view: StoreView, network: Network, sinceMs: number): ReadonlySet<string> {
  const idle = new Map<string, AddressBlock>();
  for (const text of network.moreSubnets ?? []) {
    const block = parseBlock(text);
    if (block !== undefined) idle.set(text, block);
  }
  for (const text of usedAddresses(view, network.id, sinceMs)) {
    const address = parseAddress(text);
    if (address === undefined) continue;
    for (const [subnet, block] of idle) if (blockContains(block, address)) idle.delete(subnet);
    if (idle.size === 0) break;
  }
  return new Set(idle.keys());
}

/** Returns every address of the network that is in use, was in use after `sinceMs`, or is requested. */
function* usedAddresses(view: StoreView, networkId: string, sinceMs: number): Generator<string> {
  for (const { status, attachments } of view.tasksOfNetwork(networkId)) {
    if (isTerminal(status.state) && status.timestampMs <= sinceMs) continue;
    for (const attachment of attachments) if (attachment.networkId === networkId) yield attachment.address;
  }
  for (const { endpoint, spec } of view.services.values()) {
    for (const vip of endpoint?.vips ?? []) if (vip.networkId === networkId) yield vip.address;
    for (const { target, address, vip } of spec.task.networks) {
      if (target === networkId) yield* [address, vip].filter((text) => text !== undefined);
    }
  }
  for (const attachment of view.attachments.values()) {
    if (attachment.networkId === networkId) yield* [attachment.address, attachment.wantedAddress ?? ''];
  }
}

function earlier(left: number | undefined, right: number): number {
  return left === undefined ? right : Math.min(left, right);
}

function allocateSubnets(pass: AllocationPass): void {
  for (const network of pass.view.networks.values()) {
    if (!lacksSubnet(network)) continue;
    if (isPassFull(pass)) return;
    const next = withSubnets(pass, network);
    if (next === undefined) continue;
    for (const text of [next.subnet, next.subnet6 ?? '']) {
      if (text !== network.subnet && text !== network.subnet6) {
        takeSubnet(pass.subnets(), text, `network ${network.spec.name}`);
      }
    }
    putNetwork(pass, next);
  }
}

/**
 * Returns the network with the missing subnets that could be assigned; undefined if none could. Records a problem for
 * each subnet that is still missing.
 */
function withSubnets(pass: AllocationPass, network: Network): Network | undefined {
  const table = pass.subnets();
  let next = network;
  if (network.subnet === '') {
    const choice = chooseSubnet(network, pass.cluster, table);
    if ('problem' in choice) pass.problems.set(network.id, choice.problem);
    else next = { ...next, subnet: choice.subnet };
  }
  if (network.spec.ipv6 === true && network.subnet6 === undefined) {
    const choice = chooseSubnet6(network, pass.cluster, table);
    if ('problem' in choice) pass.problems.set(network.id, choice.problem);
    else next = { ...next, subnet6: choice.subnet };
  }
  return next === network ? undefined : next;
}

/**
 * Gives new tasks their ports and addresses, which changes their state from NEW to PENDING. If that is not possible,
 * the message of the task contains the reason.
 */
function allocateTasks(pass: AllocationPass, serviceIds: Iterable<string>): void {
  const siblingsOf = createSiblingsOf((serviceId) => pass.view.tasksOfService(serviceId));
  for (const serviceId of serviceIds) {
    const service = pass.services.get(serviceId) ?? pass.view.services.get(serviceId);
    // The tasks of a removed service will be removed too.
    if (service === undefined) continue;
    for (const task of pass.view.newTasks.of(serviceId)) {
      if (isPassFull(pass)) return;
      const result = allocateTask(pass, task, service, siblingsOf(task));
      if ('value' in result) put(pass, result.value);
      else keepWaiting(pass, task, result.problem);
    }
  }
}

function keepWaiting(pass: AllocationPass, task: Task, problem: string): void {
  pass.isBlocked = true;
  if (task.status.message === problem && task.status.error === problem) return;
  const status: TaskStatus = { ...task.status, message: problem, error: problem };
  put(pass, { ...task, status, statusAppliedAtMs: pass.context.nowMs });
}

function allocateTask(
  pass: AllocationPass,
  task: Task,
  service: Service,
  siblings: readonly Task[],
): Granted<Task> {
  const problem = pass.problems.get(service.id);
  if (problem !== undefined) return { problem };
  const requests = attachmentRequests(pass, task, service);
  if ('problem' in requests) return requests;
  const attachments = attach(pass, requests.value, nonOverlappingSiblings(task, siblings, shareAddress));
  if ('problem' in attachments) {
    const isBlockedByUpdateOrder = siblings.some(
      (sibling) => isBlockedByStartFirst(task, sibling) && canInheritAll(requests.value, sibling),
    );
    return isBlockedByUpdateOrder
      ? { problem: `${attachments.problem}; ${HELP_FOR_START_FIRST}` }
      : attachments;
  }
  const { nowMs } = pass.context;
  const status: TaskStatus = { state: 'PENDING', timestampMs: nowMs, message: 'waiting for a node' };
  return {
    value: {
      ...task,
      status,
      statusAppliedAtMs: nowMs,
      attachments: attachments.value,
      ports: service.endpoint?.ports ?? [],
    },
  };
}

interface AttachmentRequest extends AddressRequest {
  readonly aliases: readonly string[];
}

function attachmentRequests(
  pass: AllocationPass,
  task: Task,
  service: Service,
): Granted<readonly AttachmentRequest[]> {
  const requests: AttachmentRequest[] = [];
  const holder = `task ${taskName(task)}`;
  for (const { target, aliases, address, address6 } of task.spec.networks) {
    const network = pass.networks.get(target);
    if (network === undefined) return { problem: `network ${target} does not exist` };
    if (network.spec.driver === 'host') return { value: [] };
    requests.push({ network, aliases, address, address6, holder });
  }
  const isPublished =
    (service.endpoint?.ports.length ?? 0) > 0 ||
    ingressOf(service.spec) !== undefined ||
    keptPortsOf(pass.view, service).length > 0;
  if (!isPublished || requests.some(({ network }) => network.spec.ingress)) return { value: requests };
  const ingress = findIngress(pass);
  if (ingress === undefined) {
    return { problem: 'the service has published ports or domains, but there is no ingress network' };
  }
  return { value: [...requests, { network: ingress, aliases: [], holder }] };
}

function findIngress(pass: AllocationPass): Network | undefined {
  for (const network of pass.networks.values()) if (network.spec.ingress) return network;
  return undefined;
}

/**
 * Assigns an address in each network. If a network has no free address, the task may take over the address of a sibling
 * (another task of the same slot).
 */
function attach(
  pass: AllocationPass,
  requests: readonly AttachmentRequest[],
  siblings: readonly Task[],
): Granted<readonly TaskAttachment[]> {
  const attachments: TaskAttachment[] = [];
  const granted: (readonly [Network, AssignedAddress])[] = [];
  for (const request of requests) {
    const grant = grantAddress(pass, request);
    const assigned = 'problem' in grant ? inheritedAddress(request, siblings) : grant.value;
    if ('value' in grant) granted.push([request.network, grant.value]);
    if (assigned !== undefined) {
      attachments.push({ networkId: request.network.id, ...assigned, aliases: request.aliases });
      continue;
    }
    // A task gets either all of its addresses or none.
    for (const [network, address] of granted) releaseGrant(pass, network, address);
    return { problem: 'problem' in grant ? grant.problem : '' };
  }
  return { value: attachments };
}

/** Returns the address that a task takes over from a sibling. The two tasks never run at the same time. */
function inheritedAddress(
  { network, address }: AttachmentRequest,
  siblings: readonly Task[],
): AssignedAddress | undefined {
  for (const { attachments } of siblings) {
    const attachment = attachments.find(({ networkId }) => networkId === network.id);
    if (attachment === undefined || (address !== undefined && address !== attachment.address)) continue;
    return {
      address: attachment.address,
      ...(attachment.address6 === undefined ? {} : { address6: attachment.address6 }),
    };
  }
  return undefined;
}

function shareAddress(one: Task, other: Task): boolean {
  return one.attachments.some(({ networkId, address }) =>
    other.attachments.some((held) => held.networkId === networkId && held.address === address),
  );
}

function canInheritAll(requests: readonly AttachmentRequest[], sibling: Task): boolean {
  return requests.every((request) => inheritedAddress(request, [sibling]) !== undefined);
}

/**
 * Assigns addresses to standalone containers in overlay networks. Removes attachments whose node or network is gone.
 */
function allocateAttachments(pass: AllocationPass): void {
  for (const attachment of pass.view.attachments.values()) {
    if (isPassFull(pass)) return;
    const { id, nodeId, networkId, address } = attachment;
    if (!pass.view.nodes.has(nodeId) || !pass.networks.has(networkId)) {
      pass.budget.changes.push({ kind: 'remove', objectKind: 'attachment', id });
      continue;
    }
    if (address !== '') continue;
    const attached = grantAttachment(pass, attachment);
    if ('value' in attached) {
      const { problem: _, ...rest } = attachment;
      put(pass, { ...rest, ...attached.value });
    } else if (attachment.problem !== attached.problem) {
      put(pass, { ...attachment, problem: attached.problem });
    }
  }
}

function grantAttachment(pass: AllocationPass, attachment: Attachment): Granted<AssignedAddress> {
  const { networkId, wantedAddress, wantedAddress6, containerName } = attachment;
  const network = pass.networks.get(networkId);
  if (network === undefined) return { problem: `network ${networkId} does not exist` };
  const holder = `container ${containerName}`;
  return grantAddress(pass, { network, address: wantedAddress, address6: wantedAddress6, holder });
}

/** Updates the `problem` field of the overlay networks, which users see. */
function recordProblems(pass: AllocationPass): void {
  const blocks = externalBlocks(pass.view);
  for (const network of [...pass.networks.values()]) {
    if (network.spec.driver !== 'overlay') continue;
    if (isPassFull(pass)) return;
    const full =
      pass.full.get(network.id) ?? (network.problem === undefined ? undefined : explainIfFull(pass, network));
    const problems = [pass.problems.get(network.id), full, overlapProblem(pass.view, blocks, network)];
    const problem = problems.filter((text) => text !== undefined).join('; ');
    if (problem === (network.problem ?? '')) continue;
    const { problem: _, ...rest } = network;
    putNetwork(pass, problem === '' ? rest : { ...rest, problem });
  }
}

/** Returns the message for a network without free addresses; undefined if it has some. */
function explainIfFull(pass: AllocationPass, network: Network): string | undefined {
  const spaces = pass.spacesOf(network) ?? [];
  return spaces.length > 0 && spaces.every(({ free }) => free <= 0) ? explainFull(pass, network) : undefined;
}

/** An address or route that nodes use outside the overlay. */
interface ExternalBlock {
  readonly text: string;
  readonly subnet: Subnet;
  /** For example `the route 10.1.0.0/16 of node web1`. */
  readonly name: string;
  /** The number of nodes with this address or route. */
  nodes: number;
}

function externalBlocks(view: StoreView): readonly ExternalBlock[] {
  const blocks = new Map<string, ExternalBlock>();
  const add = (text: string, name: () => string): void => {
    const existing = blocks.get(text);
    const subnet = existing === undefined ? parseSubnet(text) : undefined;
    if (existing !== undefined) existing.nodes += 1;
    else if (subnet !== undefined) blocks.set(text, { text, subnet, name: name(), nodes: 1 });
  };
  for (const { id, description } of view.nodes.values()) {
    if (description === undefined) continue;
    const hostname = description.hostname || id;
    for (const route of description.hostRoutes ?? [])
      add(route, () => `the route ${route} of node ${hostname}`);
    const { dataPathAddress: address } = description;
    if (address === '') continue;
    const length = parseAddress6(address) === undefined ? 32 : 128;
    add(`${address}/${length}`, () => `the address ${address} of node ${hostname}`);
  }
  return [...blocks.values()];
}

function overlapProblem(
  view: StoreView,
  blocks: readonly ExternalBlock[],
  network: Network,
): string | undefined {
  for (const text of [network.subnet, ...(network.moreSubnets ?? []), network.subnet6 ?? '']) {
    const subnet = parseSubnet(text);
    const other = subnet && blocks.find((block) => subnetsOverlap(block.subnet, subnet));
    if (other === undefined) continue;
    const otherNodes = other.nodes > 1 ? ` and of ${other.nodes - 1} more` : '';
    const advice = network.spec.ingress ? `; ${ingressAdvice(view, network, text)}` : '';
    return `network ${network.spec.name}: its subnet ${text} overlaps ${other.name}${otherNodes}${advice}`;
  }
  return undefined;
}
