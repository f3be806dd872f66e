import { allPortsOf, type BackendItem, type NetworkState } from '../../../../lib/domain/assignment.ts';
import {
  blockContains,
  blockContains6,
  parseAddress6,
  parseBlock,
  parseBlock6,
  requireAddress,
} from '../../../../lib/network/ip-address.ts';
import { canonicalAddress6, familyOf, type LocalPort } from '../../core/address.ts';
import { MESH_FAMILIES } from '../../mesh/core/mesh-family.ts';
import { type FamilyPlan, type MeshPlan, usableSubnets } from '../../mesh/core/mesh-plan.ts';
import type { ConnectionFilter, TrackedConnection } from './conntrack-codec.ts';

export const UDP = 17;

/** With more addresses than this, the whole table is read once instead of once per address. */
const MAX_ADDRESS_FILTERS = 8;
/** A scan for one filter takes as long as passing this many connections from the kernel to the daemon. */
const CONNECTIONS_PER_SCAN = 250;
/** With more UDP addresses and ports than this, all UDP flows are read at once. */
const MAX_FLOW_FILTERS = 1;

/** Addresses whose connections must end: all connections (`gone`), or only UDP flows (`unready`). */
export interface EndedAddresses {
  readonly gone: ReadonlySet<string>;
  readonly unready: ReadonlySet<string>;
}

export interface StaleTargets extends EndedAddresses {
  /**
   * UDP ports that now lead to tasks. A client that sent packets earlier has a conntrack entry without address
   * translation, and would never reach a task as long as it keeps sending.
   */
  readonly opened: ReadonlySet<number>;
  /**
   * Published UDP ports that no longer lead to a task's address, as `port . address`. A client that keeps sending would
   * otherwise reach the old task forever.
   */
  readonly closed: ReadonlySet<string>;
}

export const NO_STALE_TARGETS: StaleTargets = {
  gone: new Set(),
  unready: new Set(),
  opened: new Set(),
  closed: new Set(),
};

export function mergeTargets(left: StaleTargets, right: StaleTargets): StaleTargets {
  return {
    gone: new Set([...left.gone, ...right.gone]),
    unready: new Set([...left.unready, ...right.unready]),
    opened: new Set([...left.opened, ...right.opened]),
    closed: new Set([...left.closed, ...right.closed]),
  };
}

/** Leaves out addresses that have a new task or are ready again. Avoids building a large set of all addresses. */
export function stillStale(targets: StaleTargets, networkState: NetworkState): StaleTargets {
  const gone = new Set(targets.gone);
  const unready = new Set(targets.unready);
  if (gone.size + unready.size === 0) return targets;
  const keep = (address: string, ready: boolean): void => {
    gone.delete(address);
    if (ready) unready.delete(address);
  };
  for (const { attachments, ready } of networkState.backends) {
    for (const { address, address6 } of attachments) {
      keep(address, ready);
      const canonical = address6 === undefined ? null : canonicalAddress6(address6);
      if (canonical !== null) keep(canonical, ready);
    }
  }
  return { ...targets, gone, unready };
}

/** Returns the UDP ports that lead to tasks or containers in `after`, but not in `before`. */
export function openedPorts(before: MeshPlan | null, after: MeshPlan): ReadonlySet<number> {
  const open = new Set(before === null ? [] : MESH_FAMILIES.flatMap((family) => portKeys(before[family])));
  const opened = MESH_FAMILIES.flatMap((family) => portKeys(after[family])).filter((key) => !open.has(key));
  return new Set(opened.flatMap((key) => udpPort(key) ?? []));
}

/** Returns the published UDP ports whose tasks or containers a change of plan removed, as `port . address`. */
export function closedPorts(before: MeshPlan, after: MeshPlan): ReadonlySet<string> {
  const current = new Set(MESH_FAMILIES.flatMap((family) => udpTargets(after[family])));
  const closed = MESH_FAMILIES.flatMap((family) => udpTargets(before[family])).filter(
    (target) => !current.has(target),
  );
  return new Set(closed.map((target) => target.split(' . ', 2).join(' . ')));
}

/** Returns texts of the form `published port . address . port of the task`. */
function udpTargets({ elements }: FamilyPlan): readonly string[] {
  const targets: string[] = [];
  for (const [key, target] of elements.port_backends) {
    const [protocol, port] = key.split(' . ');
    if (protocol === String(UDP)) targets.push(`${port} . ${target}`);
  }
  for (const [key, target] of [...elements.local_ports, ...elements.local_ports_at]) {
    const port = udpPort(key);
    if (port !== null) targets.push(`${port} . ${target}`);
  }
  return targets;
}

function portKeys({ family, elements }: FamilyPlan): readonly string[] {
  const keys = [elements.ports, elements.local_ports, elements.local_ports_at].flatMap((map) => [
    ...map.keys(),
  ]);
  return keys.map((key) => `${family} . ${key}`);
}

/** Returns the port at the end of a key; null for other protocols. */
function udpPort(key: string): number | null {
  const fields = key.split(' . ');
  return fields.at(-2) === String(UDP) ? Number(fields.at(-1)) : null;
}

export const UDP_FLOWS: readonly ConnectionFilter[] = MESH_FAMILIES.map((family) => ({
  family,
  replyAddress: null,
  protocol: UDP,
  originalPort: null,
}));

const ANY_CONNECTION: ConnectionFilter = {
  family: null,
  replyAddress: null,
  protocol: null,
  originalPort: null,
};

export const UNANSWERED_CONNECTIONS: ConnectionFilter = { ...ANY_CONNECTION, isUnanswered: true };

/** Returns those of the addresses that belong to a task which is not ready. */
export function stillUnready(
  candidates: ReadonlySet<string>,
  { backends }: NetworkState,
): ReadonlySet<string> {
  const unready = backends.filter(({ ready }) => !ready).flatMap(addresses);
  return new Set(unready.filter((address) => candidates.has(address)));
}

/** Replaces several filters by one for all connections, if the kernel tracks so few that this is faster. */
export function fewestScans(
  filters: readonly ConnectionFilter[],
  trackedConnections: number,
): readonly ConnectionFilter[] {
  return trackedConnections < (filters.length - 1) * CONNECTIONS_PER_SCAN ? [ANY_CONNECTION] : filters;
}

/** For an IPv6 address, kernels such as 6.1 return all connections except the wanted ones, so the family is read. */
function filtersOfAddresses(all: ReadonlySet<string>): readonly ConnectionFilter[] {
  const ipv4 = [...all].filter((address) => familyOf(address) === 4);
  const filters = ipv4.map((replyAddress): ConnectionFilter => ({ ...ANY_CONNECTION, replyAddress }));
  return ipv4.length === all.size ? filters : [...filters, { ...ANY_CONNECTION, family: 'ip6' }];
}

/**
 * Returns filters for all connections that may have to end, with the one for all of IPv6 last. `endedConnections` then
 * selects among them.
 */
export function staleFilters({ gone, unready, opened, closed }: StaleTargets): readonly ConnectionFilter[] {
  if (gone.size > MAX_ADDRESS_FILTERS) return [ANY_CONNECTION];
  const filters = filtersOfAddresses(gone);
  // The flows that a removed task began are among all UDP flows.
  if (gone.size > 0 || unready.size + opened.size + closed.size > MAX_FLOW_FILTERS)
    return [...UDP_FLOWS, ...filters];
  const ports = [...opened, ...[...closed].map((portAndAddress) => Number.parseInt(portAndAddress, 10))];
  return [
    ...filtersOfAddresses(unready).map((filter) => ({ ...filter, protocol: UDP })),
    ...ports.flatMap((originalPort) => UDP_FLOWS.map((flows) => ({ ...flows, originalPort }))),
  ];
}

/**
 * Returns the addresses of tasks that disappeared between two network states, or are no longer ready. TCP connections
 * to a task that is no longer ready may finish, but a UDP flow through a VIP or a port would continue forever. `drained`
 * are the addresses that disappeared after they had stopped getting traffic; they are not among `gone`.
 */
export function endedAddresses(
  before: NetworkState,
  after: NetworkState,
): EndedAddresses & { readonly drained: ReadonlySet<string> } {
  const current = new Set(after.backends.flatMap(addresses));
  const ready = new Set(after.backends.filter((backend) => backend.ready).flatMap(addresses));
  const untranslated = new Set(
    before.balancers.flatMap((one) => (one.vips.length + allPortsOf(one).length === 0 ? [one.id] : [])),
  );
  const [gone, unready, drained] = [new Set<string>(), new Set<string>(), new Set<string>()];
  for (const backend of before.backends) {
    for (const address of addresses(backend)) {
      if (!current.has(address)) (backend.ready ? gone : drained).add(address);
      else if (backend.ready && !ready.has(address) && !untranslated.has(backend.serviceId))
        unready.add(address);
    }
  }
  return { gone, unready, drained };
}

/** Returns the new tasks that have an address of a task that disappeared between the two states. */
export function heirsOfAddresses(before: NetworkState, after: NetworkState): readonly BackendItem[] {
  const idsOf = ({ backends }: NetworkState) => new Set(backends.map(({ id }) => id));
  const [earlier, later] = [idsOf(before), idsOf(after)];
  const freed = new Set(before.backends.filter(({ id }) => !later.has(id)).flatMap(addresses));
  return after.backends.filter(
    (backend) => !earlier.has(backend.id) && addresses(backend).some((address) => freed.has(address)),
  );
}

/**
 * Returns addresses that no longer have ports. Their connections must end before another container gets the address.
 */
export function closedAddresses(
  before: readonly LocalPort[],
  after: readonly LocalPort[],
): readonly string[] {
  const current = new Set(after.map(({ address }) => address));
  return before.filter(({ address }) => !current.has(address)).flatMap(bothAddresses);
}

export function endedConnections(
  found: readonly TrackedConnection[],
  { gone, unready, opened, closed }: StaleTargets,
): readonly TrackedConnection[] {
  return found.filter(({ replyAddress, originalAddress, originalPort, clientAddress, protocol }) => {
    if (gone.has(replyAddress)) return true;
    if (protocol !== UDP) return false;
    // A peer that keeps sending would reach the next task with the client's address. With TCP, it gets a reset.
    if (unready.has(replyAddress) || gone.has(clientAddress)) return true;
    // Equal addresses mean that the kernel did not translate the packets to the address of a task.
    return originalAddress === replyAddress
      ? opened.has(originalPort)
      : closed.has(`${originalPort} . ${replyAddress}`);
  });
}

/**
 * Finds connections of overlay addresses without a task, and those to a task of another service than the client asked for.
 * Needs no earlier network state, so it works at startup.
 */
export function orphanConnections(
  found: readonly TrackedConnection[],
  networkState: NetworkState,
): readonly TrackedConnection[] {
  const holders = new Map(
    networkState.backends.flatMap((backend) =>
      addresses(backend).map((address) => [address, backend] as const),
    ),
  );
  const entrances = new Map(
    networkState.balancers.map((balancer) => {
      const ports = allPortsOf(balancer).flatMap(({ protocol, publishedPort }) =>
        protocol === 'udp' ? [publishedPort] : [],
      );
      return [balancer.id, [...balancer.vips.flatMap(bothAddresses), ...ports]] as const;
    }),
  );
  const isOverlayAddress = overlayMembership(networkState);
  return found.filter(({ replyAddress, originalAddress, originalPort, clientAddress, protocol }) => {
    if (clientAddress !== '' && isOverlayAddress(clientAddress) && !holders.has(clientAddress)) return true;
    if (!isOverlayAddress(replyAddress)) return false;
    const holder = holders.get(replyAddress);
    if (holder === undefined) return true;
    if (protocol !== UDP) return false;
    if (!holder.ready) return true;
    if (originalAddress === replyAddress || originalAddress === '') return false;
    const own = entrances.get(holder.serviceId) ?? [];
    if (isOverlayAddress(originalAddress)) return !own.includes(originalAddress);
    // The network state lacks the ports of containers without a service.
    return holder.serviceId !== '' && !own.includes(originalPort);
  });
}

/** Returns a function that tells whether an address is in a subnet of the cluster's networks. */
function overlayMembership(networkState: NetworkState): (address: string) => boolean {
  const subnets = (family: 'ip' | 'ip6') =>
    usableSubnets(networkState, family)
      .filter(({ network }) => network.local !== true)
      .flatMap((network) => network.subnets);
  const blocks = subnets('ip').flatMap((subnet) => parseBlock(subnet) ?? []);
  const blocks6 = subnets('ip6').flatMap((subnet) => parseBlock6(subnet) ?? []);
  return (text) => {
    if (familyOf(text) === 4) return blocks.some((block) => blockContains(block, requireAddress(text)));
    const address = parseAddress6(text);
    return address !== undefined && blocks6.some((block) => blockContains6(block, address));
  };
}

function addresses(backend: NetworkState['backends'][number]): readonly string[] {
  return backend.attachments.flatMap(bothAddresses);
}

/** Returns the addresses of both families, IPv6 in canonical form as in the kernel's answers. */
function bothAddresses(holder: { readonly address: string; readonly address6?: string }): readonly string[] {
  const address6 = canonicalAddress6(holder.address6);
  return address6 === null ? [holder.address] : [holder.address, address6];
}
