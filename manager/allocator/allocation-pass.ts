import {
  type ChangeBudget,
  emptyBudget,
  encodedSizeBound,
  isBudgetSpent,
  MAX_CHANGES_PER_PASS,
  putWithin,
} from '../../lib/cluster/change-budget.ts';
import { isAbsent } from '../../lib/cluster/nodes.ts';
import { INGRESS_PORT_FIRST, INGRESS_PORT_LAST } from '../../lib/defaults.ts';
import {
  type Cluster,
  isTerminal,
  type Network,
  type PortConfig,
  type PortProtocol,
  type Service,
  type StoreObject,
} from '../../lib/domain/objects.ts';
import { taskName } from '../../lib/identifiers.ts';
import {
  isAssignable,
  parseAddress,
  type UsableAddresses,
  usableOfNetwork,
} from '../../lib/network/ip-address.ts';
import { hasListener } from '../../lib/network/listening-ports.ts';
import type { DecisionContext, StoreView } from '../store/store.ts';
import { knownSpans } from './known-addresses.ts';
import {
  type AddressSpace,
  type AssignedNumber,
  addressSpace,
  avoidSpans,
  type Span,
  type SubnetTable,
  skipAddresses,
  subnetTable,
} from './subnets.ts';

/** The state of one run of the allocator: what it has assigned so far, and what is still free. */
export interface AllocationPass {
  readonly view: StoreView;
  readonly context: DecisionContext;
  readonly cluster: Cluster;
  /** All networks, with the changes of this pass. */
  readonly networks: Map<string, Network>;
  /** The services that this pass has changed. */
  readonly services: Map<string, Service>;
  /** The IDs of changed networks, which are written once at the end. */
  readonly changedNetworks: Set<string>;
  /** Why a network has no subnet or a service no endpoint, by ID. */
  readonly problems: Map<string, string>;
  /** The error message for each network without free addresses, by network ID. */
  readonly full: Map<string, string>;
  /** The task, service or container that got each IPv4 or IPv6 address in this pass, by `<network id>/<address>`. */
  readonly granted: Map<string, string>;
  readonly budget: ChangeBudget;
  /** True when a task waits for addresses or ports that may be released later. */
  isBlocked: boolean;
  /** Returns the addresses of each subnet of a network; undefined while the network lacks a subnet. */
  readonly spacesOf: (network: Network) => AddressSpace[] | undefined;
  /** Returns the task, service or container that held each address of a network before this pass. */
  readonly holdersOf: (networkId: string) => ReadonlyMap<string, string>;
  readonly ports: () => PortTable;
  readonly subnets: () => SubnetTable;
}

/** Reports whether the network needs an IPv4 or IPv6 subnet that it does not have yet. */
export function lacksSubnet({ spec, subnet, subnet6 }: Network): boolean {
  return spec.driver === 'overlay' && (subnet === '' || (spec.ipv6 === true && subnet6 === undefined));
}

/** Starts a pass. The tables of addresses, ports and subnets are expensive, so they are created on first use. */
export function beginPass(view: StoreView, context: DecisionContext, cluster: Cluster): AllocationPass {
  const networks = new Map(view.networks);
  const services = new Map<string, Service>();
  const spaces = new Map<string, AddressSpace[]>();
  const holders = new Map<string, ReadonlyMap<string, string>>();
  let ports: PortTable | undefined;
  let subnets: SubnetTable | undefined;
  let known: readonly Span[] | undefined;
  return {
    view,
    context,
    cluster,
    networks,
    services,
    changedNetworks: new Set(),
    problems: new Map(),
    full: new Map(),
    granted: new Map(),
    budget: emptyBudget(),
    isBlocked: false,
    spacesOf: (network) => {
      const existing = spaces.get(network.id);
      if (existing !== undefined) return existing;
      if (lacksSubnet(network)) return undefined;
      const usable = usableOfNetwork(network);
      if (usable.length === 0) return undefined;
      const created = createSpaces(usable, addressesOf(view, network.id));
      known ??= knownSpans(view.nodes.values());
      for (const space of created) avoidSpans(space, known);
      // No node has a record under earlier managers, nor of tasks that were removed before it was missed.
      if ([...view.nodes.values()].some(isAbsent))
        for (const space of created) skipAddresses(space, view.index);
      spaces.set(network.id, created);
      return created;
    },
    holdersOf: (networkId) => {
      const names = holders.get(networkId) ?? holderNames(view, networkId);
      holders.set(networkId, names);
      return names;
    },
    ports: () => {
      ports ??= portTable(view.services.values(), view.nodes);
      return ports;
    },
    subnets: () => {
      subnets ??= subnetTable(view, cluster, [...view.networks.values()].filter(lacksSubnet));
      return subnets;
    },
  };
}

/** Reports whether further decisions must wait for the next pass. */
export function isPassFull({ budget, changedNetworks }: AllocationPass): boolean {
  return isBudgetSpent(budget) || budget.changes.length + changedNetworks.size >= MAX_CHANGES_PER_PASS;
}

export function put(pass: AllocationPass, object: Exclude<StoreObject, Network>): void {
  putWithin(pass.budget, object);
}

export function putNetwork(pass: AllocationPass, network: Network): void {
  pass.networks.set(network.id, network);
  pass.changedNetworks.add(network.id);
  pass.budget.bytes += encodedSizeBound(network);
}

/** Adds the changed networks to the decision. Must be called last. */
export function finishPass(pass: AllocationPass): void {
  for (const id of pass.changedNetworks) {
    const object = pass.networks.get(id);
    if (object !== undefined) pass.budget.changes.push({ kind: 'put', object });
  }
}

interface PortTable {
  /** Returns another service that prevents the service from publishing this port; undefined when it is free. */
  conflict(serviceId: string, port: PortConfig): PortHolder | undefined;
  /** Returns the first port of the range for automatic ports that no service or program uses or requests. */
  firstFree(serviceId: string, protocol: PortProtocol, otherPorts: readonly PortConfig[]): number | undefined;
  /** Replaces the published ports of a service. */
  grant(service: Service, ports: readonly PortConfig[]): void;
}

interface PortHolder {
  readonly serviceId: string;
  readonly name: string;
  readonly publishMode: PortConfig['publishMode'];
}

function portKey(port: Pick<PortConfig, 'publishedPort' | 'protocol'>): string {
  return `${port.publishedPort}/${port.protocol}`;
}

/** Creates the table from the endpoints of the services, and the port numbers in their specifications. */
function portTable(services: Iterable<Service>, nodes: StoreView['nodes']): PortTable {
  /** The services that publish each port, by `portKey`. */
  const holders = new Map<string, PortHolder[]>();
  /** The IDs of the services whose specification names each port, by `portKey`. */
  const requested = new Map<string, Set<string>>();
  /** The `portKey` of each port that a service publishes, by service ID. */
  const keysOf = new Map<string, readonly string[]>();

  const add = (service: Service, ports: readonly PortConfig[]) => {
    keysOf.set(service.id, ports.map(portKey));
    for (const port of ports) {
      const holder = { serviceId: service.id, name: service.spec.name, publishMode: port.publishMode };
      const list = holders.get(portKey(port));
      if (list === undefined) holders.set(portKey(port), [holder]);
      else list.push(holder);
    }
  };
  for (const service of services) {
    add(service, service.endpoint?.ports ?? []);
    for (const port of service.spec.endpoint.ports) {
      if (port.publishedPort === 0) continue;
      const serviceIds = requested.get(portKey(port)) ?? new Set<string>();
      requested.set(portKey(port), serviceIds.add(service.id));
    }
  }

  return {
    conflict: (serviceId, port) =>
      holders.get(portKey(port))?.find(
        (holder) =>
          holder.serviceId !== serviceId &&
          // Several services may use the same port in host mode, each on its own nodes.
          (holder.publishMode === 'ingress' || port.publishMode === 'ingress'),
      ),
    firstFree: (serviceId, protocol, otherPorts) => {
      for (let publishedPort = INGRESS_PORT_FIRST; publishedPort <= INGRESS_PORT_LAST; publishedPort++) {
        const key = portKey({ publishedPort, protocol });
        const isHeld = holders.get(key)?.some((holder) => holder.serviceId !== serviceId) ?? false;
        if (isHeld || requested.has(key) || otherPorts.some((port) => portKey(port) === key)) continue;
        if (!hasListener(nodes.values(), { publishedPort, protocol })) return publishedPort;
      }
      return undefined;
    },
    grant: (service, ports) => {
      for (const key of keysOf.get(service.id) ?? []) {
        const others = holders.get(key)?.filter((holder) => holder.serviceId !== service.id) ?? [];
        if (others.length === 0) holders.delete(key);
        else holders.set(key, others);
      }
      add(service, ports);
    },
  };
}

interface NetworkAddresses {
  readonly assigned: AssignedNumber[];
  readonly requested: Set<number>;
}

/** Returns the addresses of all networks that stored objects have, also tasks that have ended. */
export function assignedAddresses(view: StoreView): readonly number[] {
  return [...view.networks.keys()].flatMap((id) =>
    addressesOf(view, id).assigned.map(({ address }) => address),
  );
}

function addressesOf(view: StoreView, networkId: string): NetworkAddresses {
  const { assigned, requested }: NetworkAddresses = { assigned: [], requested: new Set() };
  const addAssigned = (text: string, isInUse: boolean, createdAtMs: number): void => {
    const address = parseAddress(text);
    if (address !== undefined) assigned.push({ address, isInUse, createdAtMs });
  };
  const addRequested = (text: string | undefined): void => {
    const address = text === undefined ? undefined : parseAddress(text);
    if (address !== undefined) requested.add(address);
  };
  for (const { status, attachments, createdAtMs } of view.tasksOfNetwork(networkId)) {
    const isInUse = !isTerminal(status.state);
    for (const attachment of attachments) {
      if (attachment.networkId === networkId) addAssigned(attachment.address, isInUse, createdAtMs);
    }
  }
  for (const { endpoint, spec, createdAtMs } of view.services.values()) {
    for (const vip of endpoint?.vips ?? [])
      if (vip.networkId === networkId) addAssigned(vip.address, true, createdAtMs);
    for (const { target, address, vip } of spec.task.networks) {
      if (target !== networkId) continue;
      addRequested(address);
      addRequested(vip);
    }
  }
  for (const attachment of view.attachments.values()) {
    if (attachment.networkId !== networkId) continue;
    addAssigned(attachment.address, true, attachment.createdAtMs);
    addRequested(attachment.wantedAddress);
  }
  return { assigned, requested };
}

/** Returns the address space of each subnet of a network, in the same order. */
function createSpaces(
  subnets: readonly UsableAddresses[],
  { assigned, requested }: NetworkAddresses,
): AddressSpace[] {
  const parts = subnets.map((usable) => ({
    usable,
    assigned: [] as AssignedNumber[],
    requested: new Set<number>(),
  }));
  // A binary search, because a network can have hundreds of subnets and tens of thousands of addresses.
  const byStart = parts.toSorted((left, right) => left.usable.block.first - right.usable.block.first);
  const partOf = (address: number) => {
    let low = 0;
    let high = byStart.length - 1;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if ((byStart[middle]?.usable.block.first ?? 0) <= address) low = middle;
      else high = middle - 1;
    }
    const part = byStart[low];
    return part !== undefined && isAssignable(part.usable, address) ? part : undefined;
  };
  for (const entry of assigned) partOf(entry.address)?.assigned.push(entry);
  for (const address of requested) partOf(address)?.requested.add(address);
  return parts.map((part) => addressSpace(part.usable, part.assigned, part.requested));
}

/** Returns a name for the holder of each address of a network, for messages: `task web.1.x`. */
function holderNames(view: StoreView, networkId: string): ReadonlyMap<string, string> {
  const names = new Map<string, string>();
  const add = (owner: { readonly address: string; readonly address6?: string } | undefined, name: string) => {
    if (owner === undefined || owner.address === '') return;
    names.set(owner.address, name);
    if (owner.address6 !== undefined) names.set(owner.address6, name);
  };
  for (const task of view.tasksOfNetwork(networkId)) {
    if (isTerminal(task.status.state)) continue;
    add(
      task.attachments.find((attachment) => attachment.networkId === networkId),
      `task ${taskName(task)}`,
    );
  }
  for (const { endpoint, spec } of view.services.values()) {
    add(
      endpoint?.vips.find((vip) => vip.networkId === networkId),
      `service ${spec.name}`,
    );
  }
  for (const attachment of view.attachments.values()) {
    if (attachment.networkId === networkId) add(attachment, `container ${attachment.containerName}`);
  }
  return names;
}
