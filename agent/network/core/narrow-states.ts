// Reduces two network states to what differs, so that an update costs no more than its changes.

import {
  allPortsOf,
  type BackendItem,
  type BalancerItem,
  type NetworkState,
} from '../../../lib/domain/assignment.ts';
import type { TaskAttachment } from '../../../lib/domain/objects.ts';
import {
  addValue,
  type ListDifference,
  listDifference,
  type Multimap,
  removeValue,
} from '../../../lib/lists.ts';

interface NetworkStatePair {
  readonly before: NetworkState;
  readonly after: NetworkState;
}

type ServiceItem = BalancerItem | BackendItem;

/** Network state items by service, and by the keys under which the kernel finds them. */
interface ServiceIndex {
  readonly services: Map<string, Set<ServiceItem>>;
  /** The items that use each address or published port number, regardless of the protocol. */
  readonly holders: Multimap<string | number, ServiceItem>;
}

const NOTHING: NetworkState = { peers: [], networks: [], balancers: [], backends: [] };

/**
 * Returns a function that reduces two network states to the services that differ, so that the cost of an update depends
 * on the changes and not on the size of the cluster. Planning the reduced states gives the same difference as planning
 * the full states. The states are not reduced when peers or networks differ, or when a changed service shares an
 * address or port with another service. Unchanged items must be the same objects. The function remembers `after`, which
 * is usually `before` in the next call.
 */
export function createNetworkStateNarrower(): (
  before: NetworkState,
  after: NetworkState,
) => NetworkStatePair {
  const index: ServiceIndex = { services: new Map(), holders: new Map() };
  let known = NOTHING;
  return (before, after) => {
    const change = { before, after };
    if (!sameItems(before.peers, after.peers) || !sameItems(before.networks, after.networks)) return change;
    updateIndex(index, changesBetween(known, before));
    const changes = changesBetween(before, after);
    const changed = new Set([...changes.removed, ...changes.added].map(serviceOf));
    const narrowBefore = networkStateOfServices(index, before, changed);
    updateIndex(index, changes);
    known = after;
    const narrowAfter = networkStateOfServices(index, after, changed);
    const shares = [narrowBefore, narrowAfter].some((networkState) =>
      sharesKeys(index, networkState, changed),
    );
    return shares ? change : { before: narrowBefore, after: narrowAfter };
  };
}

/**
 * Reduces two network states to the tasks that differ, and those that share an address with them. This is enough for
 * routes and connections, but not for the mesh, which divides the traffic among all tasks of a service.
 */
export function narrowToTasks(before: NetworkState, after: NetworkState): NetworkStatePair {
  if (!sameItems(before.peers, after.peers) || !sameItems(before.networks, after.networks))
    return { before, after };
  const { removed, added } = listDifference(before.backends, after.backends);
  const changed = new Set([...removed, ...added]);
  const addresses = new Set([...changed].flatMap((item) => [...keysOf(item)]));
  const hasAddress = ({ address, address6 = address }: TaskAttachment) =>
    addresses.has(address) || addresses.has(address6);
  const matters = (item: BackendItem) => changed.has(item) || item.attachments.some(hasAddress);
  return {
    before: { ...before, backends: before.backends.filter(matters) },
    after: { ...after, backends: after.backends.filter(matters) },
  };
}

/** Unless peers or networks differ, leaves out the peers other than this node and those of `tasks`. */
export function narrowToPeers(
  { before, after }: NetworkStatePair,
  nodeId: string,
  tasks: readonly BackendItem[],
): NetworkStatePair {
  if (!sameItems(before.peers, after.peers) || !sameItems(before.networks, after.networks))
    return { before, after };
  const ids = new Set([nodeId, ...tasks.map((task) => task.nodeId)]);
  const peers = after.peers.filter(({ id }) => ids.has(id));
  return { before: { ...before, peers }, after: { ...after, peers } };
}

export function hasSameItems(one: NetworkState, other: NetworkState): boolean {
  return (['peers', 'networks', 'balancers', 'backends'] as const).every((key) =>
    sameItems<unknown>(one[key], other[key]),
  );
}

function sameItems<T>(left: readonly T[], right: readonly T[]): boolean {
  return left.length === right.length && left.every((item, index) => item === right[index]);
}

function changesBetween(before: NetworkState, after: NetworkState): ListDifference<ServiceItem> {
  const balancers = listDifference(before.balancers, after.balancers);
  const backends = listDifference(before.backends, after.backends);
  return {
    removed: [...balancers.removed, ...backends.removed],
    added: [...balancers.added, ...backends.added],
  };
}

function serviceOf(item: ServiceItem): string {
  return item.kind === 'balancer' ? item.id : item.serviceId;
}

/** Removed items come first, because a moved item is in both lists. */
function updateIndex({ services, holders }: ServiceIndex, changes: ListDifference<ServiceItem>): void {
  for (const item of changes.removed) {
    const items = services.get(serviceOf(item));
    items?.delete(item);
    if (items?.size === 0) services.delete(serviceOf(item));
    for (const key of keysOf(item)) removeValue(holders, key, item);
  }
  for (const item of changes.added) {
    const items = services.get(serviceOf(item));
    if (items === undefined) services.set(serviceOf(item), new Set([item]));
    else items.add(item);
    for (const key of keysOf(item)) addValue(holders, key, item);
  }
}

function keysOf(item: ServiceItem): ReadonlySet<string | number> {
  const endpoints = item.kind === 'balancer' ? item.vips : item.attachments;
  const addresses = endpoints.flatMap(({ address, address6 }) => [address, address6 ?? address]);
  const ports = item.kind === 'balancer' ? allPortsOf(item).map(({ publishedPort }) => publishedPort) : [];
  return new Set([...addresses, ...ports]);
}

function networkStateOfServices(
  { services }: ServiceIndex,
  { peers, networks }: NetworkState,
  changed: ReadonlySet<string>,
): NetworkState {
  const items = [...changed].flatMap((id) => [...(services.get(id) ?? [])]);
  return {
    peers,
    networks,
    balancers: items.filter((item) => item.kind === 'balancer'),
    backends: items.filter((item) => item.kind === 'backend'),
  };
}

/** Reports whether an unchanged service has an address or port of this reduced network state. */
function sharesKeys(
  { holders }: ServiceIndex,
  { balancers, backends }: NetworkState,
  changed: ReadonlySet<string>,
): boolean {
  return [...balancers, ...backends].some((item) =>
    [...keysOf(item)].some((key) => holders.get(key)?.some((holder) => !changed.has(serviceOf(holder)))),
  );
}
