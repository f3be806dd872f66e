import type {
  BackendItem,
  BalancerItem,
  NetworkItem,
  NetworkState,
} from '../../../../lib/domain/assignment.ts';
import { shortId } from '../../../../lib/identifiers.ts';
import { addValue, listDifference, type Multimap, removeValue } from '../../../../lib/lists.ts';
import {
  type AddressBlock,
  type AddressBlock6,
  blockContains,
  blockContains6,
  parseAddress,
  parseAddress6,
  parseBlock,
  parseBlock6,
} from '../../../../lib/network/ip-address.ts';

export type AddressOwner = BackendItem | BalancerItem;

/** An index of the network state, so that queries need no search. Names are in lower case. */
export interface NetworkStateIndex {
  readonly networks: ReadonlyMap<string, IndexedNetwork>;
  /** Services by name. */
  readonly services: ReadonlyMap<string, readonly BalancerItem[]>;
  readonly servicesById: ReadonlyMap<string, BalancerItem>;
  /** Tasks by service ID, then by their own ID. */
  readonly tasks: ReadonlyMap<string, ReadonlyMap<string, BackendItem>>;
  /** Backends by the name, ID and short ID of their task or container. */
  readonly backends: ReadonlyMap<string, readonly BackendItem[]>;
  /** By `aliasKey`: the IDs of the services with that alias, each with the number of its tasks that have the alias. */
  readonly aliasServices: ReadonlyMap<string, ReadonlyMap<string, number>>;
  /** By `aliasKey`: the tasks and containers with that host name, and the standalone containers with that alias. */
  readonly singleContainers: ReadonlyMap<string, readonly BackendItem[]>;
  /** Owners by IPv4 or IPv6 address, as the network state writes it. */
  readonly owners: ReadonlyMap<string, readonly AddressOwner[]>;
}

export interface IndexedNetwork {
  readonly item: NetworkItem;
  readonly name: string;
  readonly blocks: readonly AddressBlock[];
  readonly blocks6: readonly AddressBlock6[];
}

interface MutableIndex {
  networks: ReadonlyMap<string, IndexedNetwork>;
  readonly services: Multimap<string, BalancerItem>;
  readonly servicesById: Map<string, BalancerItem>;
  readonly tasks: Map<string, Map<string, BackendItem>>;
  readonly backends: Multimap<string, BackendItem>;
  readonly aliasServices: Map<string, Map<string, number>>;
  readonly singleContainers: Multimap<string, BackendItem>;
  readonly owners: Multimap<string, AddressOwner>;
}

export function aliasKey(networkId: string, alias: string): string {
  return `${networkId} ${alias}`;
}

/** Returns a function that indexes a network state incrementally. Each call invalidates the previous index. */
export function createNetworkStateIndexer(): (networkState: NetworkState) => NetworkStateIndex {
  const index = emptyIndex();
  let indexedState: NetworkState = { peers: [], networks: [], balancers: [], backends: [] };
  return (networkState) => {
    if (networkState === indexedState) return index;
    if (networkState.networks !== indexedState.networks) {
      index.networks = new Map(networkState.networks.map((item) => [item.id, indexNetwork(item)]));
    }
    const balancers = listDifference(indexedState.balancers, networkState.balancers);
    const backends = listDifference(indexedState.backends, networkState.backends);
    // Remove first, so that added items can reuse the names and addresses.
    for (const item of balancers.removed) removeBalancer(index, item);
    for (const item of backends.removed) removeBackend(index, item);
    for (const item of balancers.added) addBalancer(index, item);
    for (const item of backends.added) addBackend(index, item);
    indexedState = networkState;
    return index;
  };
}

export function networkOfAddress(index: NetworkStateIndex, address: string): IndexedNetwork | null {
  const value = parseAddress(address);
  const value6 = value === undefined ? parseAddress6(address) : undefined;
  for (const network of index.networks.values()) {
    const isInside =
      value === undefined
        ? value6 !== undefined && network.blocks6.some((block) => blockContains6(block, value6))
        : network.blocks.some((block) => blockContains(block, value));
    if (isInside) return network;
  }
  return null;
}

function emptyIndex(): MutableIndex {
  return {
    networks: new Map(),
    services: new Map(),
    servicesById: new Map(),
    tasks: new Map(),
    backends: new Map(),
    aliasServices: new Map(),
    singleContainers: new Map(),
    owners: new Map(),
  };
}

function indexNetwork(item: NetworkItem): IndexedNetwork {
  const blocks = [item.subnet, ...(item.moreSubnets ?? [])].map(parseBlock);
  const block6 = item.subnet6 === undefined ? undefined : parseBlock6(item.subnet6);
  return {
    item,
    name: item.name.toLowerCase(),
    blocks: blocks.filter((block) => block !== undefined),
    blocks6: block6 === undefined ? [] : [block6],
  };
}

function addBalancer(index: MutableIndex, item: BalancerItem): void {
  index.servicesById.set(item.id, item);
  addValue(index.services, item.name.toLowerCase(), item);
  for (const address of addressesOf(item.vips)) addValue(index.owners, address, item);
}

function removeBalancer(index: MutableIndex, item: BalancerItem): void {
  if (index.servicesById.get(item.id) === item) index.servicesById.delete(item.id);
  removeValue(index.services, item.name.toLowerCase(), item);
  for (const address of addressesOf(item.vips)) removeValue(index.owners, address, item);
}

function addBackend(index: MutableIndex, item: BackendItem): void {
  const tasks = index.tasks.get(item.serviceId) ?? new Map<string, BackendItem>();
  index.tasks.set(item.serviceId, tasks.set(item.id, item));
  for (const name of namesOf(item)) addValue(index.backends, name, item);
  for (const address of addressesOf(item.attachments)) addValue(index.owners, address, item);
  for (const key of containerKeysOf(item)) addValue(index.singleContainers, key, item);
  for (const key of serviceKeysOf(item)) {
    const services = index.aliasServices.get(key) ?? new Map<string, number>();
    index.aliasServices.set(key, services.set(item.serviceId, (services.get(item.serviceId) ?? 0) + 1));
  }
}

function removeBackend(index: MutableIndex, item: BackendItem): void {
  const tasks = index.tasks.get(item.serviceId);
  if (tasks?.get(item.id) === item) tasks.delete(item.id);
  if (tasks?.size === 0) index.tasks.delete(item.serviceId);
  for (const name of namesOf(item)) removeValue(index.backends, name, item);
  for (const address of addressesOf(item.attachments)) removeValue(index.owners, address, item);
  for (const key of containerKeysOf(item)) removeValue(index.singleContainers, key, item);
  for (const key of serviceKeysOf(item)) removeAliasService(index.aliasServices, key, item.serviceId);
}

function removeAliasService(aliases: Map<string, Map<string, number>>, key: string, serviceId: string): void {
  const services = aliases.get(key);
  const remaining = (services?.get(serviceId) ?? 0) - 1;
  if (remaining > 0) services?.set(serviceId, remaining);
  else services?.delete(serviceId);
  if (services?.size === 0) aliases.delete(key);
}

export function namesOf(item: BackendItem): ReadonlySet<string> {
  const id = item.id.toLowerCase();
  return new Set([item.taskName.toLowerCase(), id, shortId(id)]);
}

/** Returns names that stand for one container: host names, and aliases of standalone containers. */
function containerKeysOf(item: BackendItem): ReadonlySet<string> {
  const hostnames = item.hostname === undefined ? [] : [item.hostname];
  return keysOf(item, (aliases) => (item.serviceId === '' ? [...hostnames, ...aliases] : hostnames));
}

function serviceKeysOf(item: BackendItem): ReadonlySet<string> {
  return keysOf(item, (aliases) => (item.serviceId === '' ? [] : aliases));
}

function keysOf(
  { attachments }: BackendItem,
  names: (aliases: readonly string[]) => readonly string[],
): ReadonlySet<string> {
  return new Set(
    attachments.flatMap(({ networkId, aliases }) =>
      names(aliases).map((name) => aliasKey(networkId, name.toLowerCase())),
    ),
  );
}

function addressesOf(
  holders: readonly { readonly address: string; readonly address6?: string }[],
): ReadonlySet<string> {
  return new Set(
    holders.flatMap(({ address, address6 }) => (address6 === undefined ? [address] : [address, address6])),
  );
}
