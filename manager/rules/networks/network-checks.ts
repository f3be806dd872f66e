import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { NetworkSpec, Node, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { parseAddress6, parseSubnet, subnetsOverlap } from '../../../lib/network/ip-address.ts';
import { isSameName, spellingHint } from '../../../lib/text/same-name.ts';
import type { StoreView } from '../../store/store.ts';

/** Throws FAILED_PRECONDITION when a requested subnet overlaps another, or none is available. */
export function requireSubnets(view: StoreView, spec: NetworkSpec): void {
  const subject = `network "${spec.name}"`;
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

/** Throws if the swarm has a network with this name, or of a kind that exists only once. */
export function requireUniqueNetwork(view: StoreView, spec: NetworkSpec): void {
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
export function requireEncryptionSupport(view: StoreView, spec: NetworkSpec): void {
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
