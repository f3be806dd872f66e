import { newObject } from '../../../lib/domain/new-object.ts';
import type { Attachment, Network, NetworkAttachmentSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import {
  blockContains,
  blockContains6,
  embeddedAddress,
  formatAddress,
  formatAddress6,
  isAssignable,
  parseAddress,
  parseAddress6,
  parseBlock,
  parseBlock6,
  usableOfNetwork,
} from '../../../lib/network/ip-address.ts';
import { isHostname } from '../../../lib/text/names.ts';
import { invalid, quote, requireShortList } from '../../../lib/text/requirements.ts';
import type { AttachRequest } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { findNetwork } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';

function reservedAddress(subject: string, address: string, { spec }: Network, subnets: string): SkepError {
  const problem = `the address ${address} of network "${spec.name}" is reserved`;
  return invalid(subject, problem, `choose another address in ${subnets}`);
}

function outsideNetwork(subject: string, address: string, { spec }: Network, subnets: string): SkepError {
  const problem = `the address ${address} is not in network "${spec.name}"`;
  return invalid(subject, problem, `choose an address in ${subnets}`);
}

/** Throws INVALID_ARGUMENT unless the IPv4 address can be used in the network. */
function requireUsableAddress(subject: string, network: Network, text: string): void {
  const { name, subnet: wanted } = network.spec;
  const address = parseAddress(text);
  if (address === undefined) throw invalid(subject, `${quote(text)} is not an IPv4 address`);
  if (network.spec.driver !== 'overlay') {
    throw invalid(subject, `network "${name}" does not support fixed addresses`);
  }
  const subnet = network.subnet || wanted;
  // The network has no subnet yet: the allocator will check the address.
  if (subnet === undefined) return;
  const usable = usableOfNetwork({ ...network, subnet });
  if (usable.some((part) => isAssignable(part, address))) return;
  const subnets = usable.map(({ block }) => `${formatAddress(block.first)}/${block.prefixLength}`).join(', ');
  const isReserved = usable.some(({ block }) => blockContains(block, address));
  if (isReserved) throw reservedAddress(subject, text, network, subnets);
  throw outsideNetwork(subject, text, network, subnets);
}

/**
 * Returns the IPv6 address in canonical form. Throws INVALID_ARGUMENT if it cannot be used together with `address4`,
 * the IPv4 address of the same request. An IPv6 address that ends in an IPv4 address of the network is reserved for the
 * holder of that IPv4 address.
 */
function requireUsableAddress6(
  subject: string,
  network: Network,
  view: StoreView,
  text: string,
  address4: string | undefined,
): string {
  const { name, subnet6: wanted } = network.spec;
  const address = parseAddress6(text);
  if (address === undefined) throw invalid(subject, `${quote(text)} is not an IPv6 address`);
  if (network.spec.ipv6 !== true) {
    throw invalid(subject, `network "${name}" has no IPv6 addresses`, 'create a network with --ipv6');
  }
  const subnet = network.subnet6 ?? wanted ?? '';
  const block = parseBlock6(subnet);
  // The network has no subnet yet: the allocator will check the address.
  if (block === undefined) return formatAddress6(address);
  if (!blockContains6(block, address)) throw outsideNetwork(subject, text, network, subnet);
  const embedded = embeddedAddress(block, address);
  if (embedded === undefined) return formatAddress6(address);
  // An embedded 0.0.0.0 means the first address of the subnet, which is reserved.
  if (embedded === 0) throw reservedAddress(subject, text, network, subnet);
  if (address4 !== undefined && parseAddress(address4) === embedded) return formatAddress6(address);
  if (!mayBeAssigned(network, view, embedded)) return formatAddress6(address);
  throw invalid(
    subject,
    `the address ${text} is reserved for the holder of ${formatAddress(embedded)} in network "${name}"`,
    'request both addresses, or an IPv6 address that does not end in an IPv4 address of the network',
  );
}

/** Reports whether the IPv4 address may be assigned in this network, now or after it grows. */
function mayBeAssigned(network: Network, view: StoreView, address: number): boolean {
  const blocks = [
    network.subnet,
    network.spec.subnet ?? '',
    ...(view.cluster?.spec.defaultAddressPools ?? []),
  ];
  return blocks.some((text) => {
    const block = parseBlock(text);
    return block !== undefined && blockContains(block, address);
  });
}

/** Returns the attachment with canonical IPv6 addresses. Throws INVALID_ARGUMENT for unusable addresses. */
export function requireFixedAddresses(
  subject: string,
  network: Network,
  view: StoreView,
  attachment: NetworkAttachmentSpec,
): NetworkAttachmentSpec {
  const { address, address6, vip, vip6 } = attachment;
  for (const text of [address, vip]) if (text !== undefined) requireUsableAddress(subject, network, text);
  if (address !== undefined && address === vip) {
    throw invalid(subject, `the task address and the virtual IP cannot both be ${address}`);
  }
  const canonical = {
    ...(address6 === undefined
      ? {}
      : { address6: requireUsableAddress6(subject, network, view, address6, address) }),
    ...(vip6 === undefined ? {} : { vip6: requireUsableAddress6(subject, network, view, vip6, vip) }),
  };
  if (canonical.address6 !== undefined && canonical.address6 === canonical.vip6) {
    throw invalid(subject, `the task address and the virtual IP cannot both be ${canonical.address6}`);
  }
  return { ...attachment, ...canonical };
}

/** The maximum number of container attachments per node, because every manager keeps them in memory. */
const MAX_ATTACHMENTS_PER_NODE = 4_096;
/** Longer than any container ID or name. */
const MAX_ID_LENGTH = 128;
const ID_HELP = `use 1 to ${MAX_ID_LENGTH} characters`;

function requireAttachable(subject: string, network: Network): void {
  const { name, driver, attachable, ingress } = network.spec;
  if (driver === 'overlay' && attachable && !ingress) return;
  const problem = `${subject} cannot join network "${name}"`;
  if (driver !== 'overlay') {
    throw failedPrecondition(`${problem}: its driver is ${driver}, not overlay`);
  }
  throw failedPrecondition(`${problem}: only services may use it`, {
    help: 'create a network with skep network create --attachable',
  });
}

/** Throws if the network is encrypted and the node has no WireGuard keys. */
function requireKeys(subject: string, network: Network, view: StoreView, nodeId: string): void {
  const description = view.nodes.get(nodeId)?.description;
  if (network.spec.encrypted !== true || (description?.encryptionKeys ?? []).length > 0) return;
  const { name } = network.spec;
  throw failedPrecondition(
    `${subject} cannot join network "${name}": it is encrypted, and this node has no WireGuard`,
    { help: 'run modprobe wireguard, or start the container on a node with WireGuard' },
  );
}

function validateAttachRequest(subject: string, request: AttachRequest): void {
  const { containerId, containerName, aliases } = request;
  if (containerId === '' || containerId.length > MAX_ID_LENGTH)
    throw invalid(subject, `invalid container ID ${quote(containerId)}`, ID_HELP);
  if (containerName === '' || containerName.length > MAX_ID_LENGTH) {
    throw invalid(subject, `invalid container name ${quote(containerName)}`, ID_HELP);
  }
  requireShortList(subject, 'network aliases', aliases);
  for (const alias of aliases) {
    if (!isHostname(alias)) throw invalid(subject, `network alias ${quote(alias)} is not a DNS name`);
  }
}

/** Returns the requested addresses in canonical form. Throws INVALID_ARGUMENT for unusable ones. */
function requestedAddresses(subject: string, network: Network, view: StoreView, request: AttachRequest) {
  const { address, address6 } = request;
  if (address !== undefined) requireUsableAddress(subject, network, address);
  const wanted6 =
    address6 === undefined ? undefined : requireUsableAddress6(subject, network, view, address6, address);
  return {
    ...(address === undefined ? {} : { wantedAddress: address }),
    ...(wanted6 === undefined ? {} : { wantedAddress6: wanted6 }),
  };
}

/** Container IDs are keys in the shared network state, so an ID can only belong to one node. */
function requireFreeId(view: StoreView, nodeId: string, containerId: string, subject: string): void {
  const isTaken =
    view.tasks.has(containerId) ||
    [...view.attachments.values()].some(
      (other) => other.containerId === containerId && other.nodeId !== nodeId,
    );
  if (isTaken) throw new SkepError('ALREADY_EXISTS', `${subject}: its ID ${containerId} is already in use`);
}

function attachmentsOfNode(view: StoreView, nodeId: string): readonly Attachment[] {
  return [...view.attachments.values()].filter((attachment) => attachment.nodeId === nodeId);
}

/**
 * Attaches a container of the node to a network; the allocator assigns the address. An attached container keeps its
 * address unless it requests another. Throws when the network is not attachable or the address is unusable.
 */
export function attachRule(
  view: StoreView,
  context: RuleContext,
  nodeId: string,
  request: AttachRequest,
): Outcome<Attachment> {
  const subject = `container "${request.containerName}"`;
  validateAttachRequest(subject, request);
  const network = findNetwork(view, request.network);
  requireAttachable(subject, network);
  requireKeys(subject, network, view, nodeId);
  const wanted = requestedAddresses(subject, network, view, request);
  requireFreeId(view, nodeId, request.containerId, subject);
  const existing = attachmentsOfNode(view, nodeId);
  const { containerId, containerName, aliases } = request;
  const before = existing.find(
    (other) => other.containerId === containerId && other.networkId === network.id,
  );
  if (before === undefined && existing.length >= MAX_ATTACHMENTS_PER_NODE) {
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `${subject}: the containers of its node already have ${existing.length} addresses in cluster networks`,
      { help: 'remove unused containers' },
    );
  }
  const keepsAddress =
    before !== undefined &&
    before.wantedAddress === wanted.wantedAddress &&
    before.wantedAddress6 === wanted.wantedAddress6;
  const attachment: Attachment = {
    kind: 'attachment',
    ...newObject(context),
    ...(before === undefined ? {} : { id: before.id }),
    networkId: network.id,
    nodeId,
    containerId,
    containerName,
    aliases,
    ...wanted,
    address: keepsAddress ? before.address : '',
    ...(keepsAddress && before.address6 !== undefined ? { address6: before.address6 } : {}),
  };
  return { changes: [{ kind: 'put', object: attachment }], result: attachment };
}

/** Detaches a container from a network, or from all if `networkId` is empty. */
export function detachRule(
  view: StoreView,
  nodeId: string,
  request: { readonly containerId: string; readonly networkId: string },
): Outcome<readonly Attachment[]> {
  const detached = attachmentsOfNode(view, nodeId).filter(
    ({ containerId, networkId }) =>
      containerId === request.containerId && (request.networkId === '' || networkId === request.networkId),
  );
  return removal(detached);
}

/** Detaches all containers of the node that are not in `containerIds`. */
export function pruneAttachmentsRule(
  view: StoreView,
  nodeId: string,
  containerIds: readonly string[],
): Outcome<readonly Attachment[]> {
  const keptIds = new Set(containerIds);
  return removal(attachmentsOfNode(view, nodeId).filter(({ containerId }) => !keptIds.has(containerId)));
}

function removal(detached: readonly Attachment[]): Outcome<readonly Attachment[]> {
  return {
    changes: detached.map(({ id }) => ({ kind: 'remove', objectKind: 'attachment', id })),
    result: detached,
  };
}
