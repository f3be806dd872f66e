import { nodeName } from '../../../lib/cluster/nodes.ts';
import { newObject } from '../../../lib/domain/new-object.ts';
import {
  isTerminal,
  type Network,
  type NetworkSpec,
  type Node,
  type ServiceSpec,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, SkepError } from '../../../lib/errors.ts';
import { taskName } from '../../../lib/identifiers.ts';
import { shortList } from '../../../lib/lists.ts';
import {
  blockContains,
  formatBlock,
  parseAddress,
  parseAddress6,
  parseSubnet,
  subnetsOverlap,
  usableOfNetwork,
} from '../../../lib/network/ip-address.ts';
import { isSameName, spellingHint } from '../../../lib/text/same-name.ts';
import { validateNetworkSpec } from '../../../lib/validation/network-spec.ts';
import type { NetworkServiceUse, NetworkUse, NetworkUser } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { findNetwork } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';

/** Throws FAILED_PRECONDITION when a requested subnet overlaps another, or none is available. */
function requireSubnets(view: StoreView, subject: string, spec: NetworkSpec): void {
  for (const subnet of [spec.subnet, spec.subnet6]) {
    const other = subnet === undefined ? undefined : overlapOf(view, subnet);
    if (other === undefined) continue;
    throw failedPrecondition(`${subject}: the subnet ${subnet} overlaps ${other}`, {
      help: 'choose another subnet, or omit it to get a free one',
    });
  }
  if (spec.ipv6 !== true || spec.subnet6 !== undefined) return;
  if (view.cluster?.spec.defaultAddressPool6 !== undefined) return;
  throw failedPrecondition(`${subject}: this cluster has no IPv6 address pool`, {
    help: 'specify an IPv6 subnet with --subnet',
  });
}

/** Stores a new network; the allocator assigns its subnet. Throws when the name or subnet is in use. */
export function createNetworkRule(
  view: StoreView,
  context: RuleContext,
  spec: NetworkSpec,
): Outcome<Network> {
  validateNetworkSpec(spec);
  requireEncryptionSupport(view, spec);
  const subject = `network "${spec.name}"`;
  for (const network of view.networks.values()) {
    const taken = network.spec.name;
    if (isSameName(taken, spec.name)) {
      const hint = spellingHint(taken, spec.name);
      throw new SkepError(
        'ALREADY_EXISTS',
        `a network named "${taken}" already exists (${network.id})${hint}`,
      );
    }
    if (spec.ingress && network.spec.ingress) {
      throw new SkepError(
        'ALREADY_EXISTS',
        `${subject}: the ingress network already exists: "${network.spec.name}"`,
        { help: 'a cluster has only one ingress network; remove the existing one first' },
      );
    }
  }
  if (spec.driver === 'host') {
    throw invalidArgument(`${subject}: networks with driver host cannot be created`, {
      help: 'use the existing network "host"',
    });
  }
  requireSubnets(view, subject, spec);
  const network: Network = {
    kind: 'network',
    ...newObject(context),
    spec,
    subnet: '',
  };
  return { changes: [{ kind: 'put', object: network }], result: network };
}

export function removeNetworkRule(view: StoreView, reference: string): Outcome<Network> {
  const network = findNetwork(view, reference);
  return { changes: [{ kind: 'remove', objectKind: 'network', id: network.id }], result: network };
}

/** The maximum number of listed tasks and containers; all are counted. */
const MAX_USERS_LISTED = 1_000;

function usersOf(view: StoreView, networkId: string): readonly NetworkUser[] {
  const users: NetworkUser[] = [];
  for (const attachment of view.attachments.values()) {
    const { containerId, containerName, nodeId, address, address6 } = attachment;
    if (attachment.networkId !== networkId || address === '') continue;
    const container = { id: containerId, name: containerName, nodeId, serviceId: '', address };
    users.push({ kind: 'container', ...container, ...(address6 === undefined ? {} : { address6 }) });
  }
  for (const task of view.tasksOfNetwork(networkId)) {
    if (isTerminal(task.status.state)) continue;
    const held = task.attachments.find((attachment) => attachment.networkId === networkId);
    if (held === undefined) continue;
    const { id, nodeId, serviceId } = task;
    const { address, address6 } = held;
    const user = { id, name: taskName(task), nodeId, serviceId, address };
    users.push({ kind: 'task', ...user, ...(address6 === undefined ? {} : { address6 }) });
  }
  return users;
}

function servicesOf(view: StoreView, network: Network, users: readonly NetworkUser[]): NetworkServiceUse[] {
  const tasks = new Map<string, number>();
  for (const { serviceId } of users) tasks.set(serviceId, (tasks.get(serviceId) ?? 0) + 1);
  const services: NetworkServiceUse[] = [];
  for (const { id, spec, endpoint } of view.services.values()) {
    const vip = endpoint?.vips.find(({ networkId }) => networkId === network.id);
    const isAttached = spec.task.networks.some(({ target }) => target === network.id);
    if (vip === undefined && !isAttached && !tasks.has(id)) continue;
    services.push({
      id,
      name: spec.name,
      tasks: tasks.get(id) ?? 0,
      ...(vip === undefined ? {} : { vip: vip.address }),
      ...(vip?.address6 === undefined ? {} : { vip6: vip.address6 }),
    });
  }
  return services;
}

export function networkUse(view: StoreView, network: Network): NetworkUse {
  const users = usersOf(view, network.id);
  const services = servicesOf(view, network, users);
  const held = [...users.map(({ address }) => address), ...services.flatMap(({ vip }) => vip ?? [])];
  const addresses = held.flatMap((text) => parseAddress(text) ?? []);
  const subnets = usableOfNetwork(network).map(({ block, count }) => ({
    subnet: formatBlock(block),
    usable: count,
    used: addresses.filter((address) => blockContains(block, address)).length,
  }));
  return {
    network,
    subnets,
    services,
    users: users.slice(0, MAX_USERS_LISTED),
    userCount: users.length,
  };
}

function formatNodes(nodes: readonly Node[]): string {
  return shortList(nodes.map((node) => `"${nodeName(node)}"`).sort());
}

function nodesWithoutEncryption(view: StoreView): readonly Node[] {
  return [...view.nodes.values()].filter(
    ({ status, description }) => status.state === 'ready' && (description?.encryptionKeys ?? []).length === 0,
  );
}

/**
 * Throws when a network cannot be encrypted. It must be an overlay network, and at least one node must have WireGuard.
 * The ingress network cannot be encrypted: it receives packets from outside the cluster, but WireGuard only accepts
 * packets from the tasks of a node.
 */
function requireEncryptionSupport(view: StoreView, spec: NetworkSpec): void {
  if (spec.encrypted !== true) return;
  const subject = `network "${spec.name}"`;
  if (spec.driver !== 'overlay') {
    throw invalidArgument(`${subject}: only overlay networks can be encrypted`, {
      help: 'other networks send no packets between nodes',
    });
  }
  if (spec.ingress) {
    throw invalidArgument(`${subject}: the ingress network cannot be encrypted`, {
      help: 'use TLS for clients, and a separate encrypted network between services',
    });
  }
  const nodesWithoutKeys = nodesWithoutEncryption(view);
  const readyNodes = [...view.nodes.values()].filter(({ status }) => status.state === 'ready');
  if (nodesWithoutKeys.length === 0 || nodesWithoutKeys.length < readyNodes.length) return;
  throw failedPrecondition(
    `${subject}: no node supports encryption: ${formatNodes(nodesWithoutKeys)} ${nodesWithoutKeys.length === 1 ? 'has' : 'have'} no WireGuard`,
    { help: 'load the kernel module: modprobe wireguard' },
  );
}

export function encryptionWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const networks = spec.task.networks.map(({ target }) => view.networks.get(target));
  const encrypted = networks.find((network) => network?.spec.encrypted === true);
  const nodesWithoutKeys = nodesWithoutEncryption(view);
  if (encrypted === undefined || nodesWithoutKeys.length === 0) return [];
  const consequence =
    nodesWithoutKeys.length === 1
      ? '1 node without WireGuard gets no tasks'
      : `${nodesWithoutKeys.length} nodes without WireGuard get no tasks`;
  return [
    `network "${encrypted.spec.name}" is encrypted, and ${consequence}: ${formatNodes(nodesWithoutKeys)}`,
  ];
}

/** Returns every block that a new network must not overlap, with its name. */
function* takenBlocks(view: StoreView): Generator<readonly [text: string, name: string]> {
  for (const { spec, subnet, subnet6, moreSubnets = [] } of view.networks.values()) {
    for (const text of [subnet || (spec.subnet ?? ''), subnet6 ?? spec.subnet6 ?? '', ...moreSubnets]) {
      if (text !== '') yield [text, `network "${spec.name}" (${text})`];
    }
  }
  const routers = view.cluster?.routerSubnet ?? '';
  yield [routers, `the router addresses of the nodes (${routers})`];
  for (const { id, description, status } of view.nodes.values()) {
    const node = `node "${description?.hostname ?? id}"`;
    for (const text of [description?.dataPathAddress ?? '', status.address]) {
      const length = parseAddress6(text) === undefined ? 32 : 128;
      if (text !== '') yield [`${text}/${length}`, `the address ${text} of ${node}`];
    }
    for (const route of description?.hostRoutes ?? []) yield [route, `the route ${route} of ${node}`];
  }
}

/** Returns what a subnet of either family overlaps; undefined when it is free. */
function overlapOf(view: StoreView, wanted: string): string | undefined {
  const subnet = parseSubnet(wanted);
  if (subnet === undefined) return undefined;
  for (const [text, name] of takenBlocks(view)) {
    const other = parseSubnet(text);
    if (other !== undefined && subnetsOverlap(subnet, other)) return name;
  }
  return undefined;
}
