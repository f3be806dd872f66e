import { HOST_GATEWAY } from '../../../lib/defaults.ts';
import type { NetlinkMessage } from '../../../lib/network/netlink-message.ts';
import { ENCRYPTED_LINK_PREFIX } from '../encryption/core/encryption-names.ts';
import { linkGateway6, loopbackRoute6, taskRoute } from '../link/core/task-link.ts';
import {
  addAddress,
  addRule,
  createVxlan,
  deleteAddress,
  deleteForwarding,
  deleteLink,
  deleteNeighbour,
  deleteRoute,
  deleteRule,
  disableLinkLocal6,
  replaceForwarding,
  replaceNeighbour,
  replaceRoute,
  setLinkAddressing,
  setLinkUp,
  setVxlanSource,
} from '../netlink/core/netlink-codec.ts';
import { familyOf } from './address.ts';
import type {
  KernelAddress,
  KernelLink,
  KernelNeighbour,
  KernelRoute,
  KernelRule,
  KernelState,
} from './kernel-state.ts';
import {
  GATEWAY_ADDRESS,
  GATEWAY_ADDRESS6,
  LINK_GATEWAY6,
  LOOPBACK_INDEX,
  MAIN_TABLE,
  OVERLAY_LINK,
  OVERLAY_LINK_INDEX,
  ROUTE_PROTOCOL,
  TASK_LINK_PREFIX,
  taskMac,
} from './names.ts';
import { ANY_SOURCE, type NodePlan, type TaskAddress } from './node-plan.ts';

/**
 * Additions are sent before the nftables ruleset is updated, because new connections need them. Removals are sent
 * afterwards, because old connections use the objects until then.
 */
export interface Changes {
  readonly additions: readonly NetlinkMessage[];
  readonly removals: readonly NetlinkMessage[];
}

/**
 * Returns the messages that turn the kernel's state into the planned one. Only Skep's objects are compared: its
 * devices, the routes and rules with its protocol number, and the gateway addresses.
 */
export function reconcile(plan: NodePlan, actual: KernelState): Changes {
  const additions: NetlinkMessage[] = [];
  const removals: NetlinkMessage[] = [];
  const before = bringUpTaskLinks(
    plan,
    reconcileOverlay(plan.overlay, actual, additions, removals),
    additions,
  );
  additions.push(
    ...before.links
      .filter((link) => link.lacksAddressing && isSkepLink(link))
      .map(({ index, name }) => setLinkAddressing(index, name)),
  );
  const taskLinks = new Set(before.links.filter(isTaskLink).map((link) => link.index));
  reconcileAddresses(plan, before, taskLinks, { additions, removals });
  const neighbours = difference(
    [...plan.neighbours, ...taskNeighbours(plan, before)],
    before.neighbours.filter(
      ({ linkIndex, permanent }) =>
        permanent && (linkIndex === OVERLAY_LINK_INDEX || taskLinks.has(linkIndex)),
    ),
    ({ linkIndex, address }) => `${linkIndex} ${address}`,
    ({ mac }) => mac,
  );
  const forwarding = difference(
    plan.forwarding,
    before.forwarding.filter((entry) => entry.linkIndex === OVERLAY_LINK_INDEX),
    ({ mac }) => mac,
    ({ remote }) => remote,
  );
  additions.push(...neighbours.missing.map(replaceNeighbour), ...forwarding.missing.map(replaceForwarding));
  const routes = difference(
    [...plan.routes, ...taskRoutes(plan, before)],
    before.routes.filter((route) => route.protocol === ROUTE_PROTOCOL),
    (route) => `${route.table} ${route.destination} ${route.metric}`,
    routeContent,
  );
  const rules = difference(
    plan.rules,
    before.rules.filter((rule) => rule.protocol === ROUTE_PROTOCOL),
    ruleKey,
    () => '',
  );
  additions.push(...routes.missing.map(replaceRoute), ...rules.missing.map(addRule));
  removals.push(
    ...rules.surplus.map(deleteRule),
    ...routes.surplus.filter((route) => !isTaskRoute(route, before.links)).map(deleteRoute),
  );
  if (plan.overlay !== null) {
    // Neighbours on a task's link are removed with the link, or when the task leaves the network.
    const unknown = neighbours.surplus.filter(({ linkIndex }) => !taskLinks.has(linkIndex));
    removals.push(...unknown.map(deleteNeighbour), ...forwarding.surplus.map(deleteForwarding));
  }
  return { additions, removals };
}

/** Returns the state of the kernel after a plan was applied, so that it need not be read for the next comparison. */
export function stateOfPlan(plan: NodePlan, links: readonly KernelLink[]): KernelState {
  const others = links.filter((link) => link.name !== OVERLAY_LINK);
  const planned = plan.overlay === null ? others : [...others, plan.overlay];
  const state = { ...plan, links: planned.map((link) => (isTaskLink(link) ? { ...link, up: true } : link)) };
  return {
    ...state,
    addresses: [...plan.addresses, ...taskGateways(plan, state)],
    routes: [...plan.routes, ...taskRoutes(plan, state)],
    neighbours: [...plan.neighbours, ...taskNeighbours(plan, state)],
  };
}

/**
 * Reports whether the overlay's device sends checksums through NAT. It is kept all the same, because replacing it would
 * interrupt traffic.
 */
export function sendsChecksumsThroughNat({ overlay }: NodePlan, actual: KernelState): boolean {
  if (overlay?.vxlan?.local !== ANY_SOURCE) return false;
  return actual.links.some((link) => sameDevice(overlay, link) && link.vxlan?.hasChecksums === true);
}

/** Removes only Skep's objects, including the links of all tasks. */
export function removeEverything(actual: KernelState): readonly NetlinkMessage[] {
  const skepLinks = actual.links.filter((link) => link.name === OVERLAY_LINK || isTaskLink(link));
  return [
    ...actual.rules.filter((rule) => rule.protocol === ROUTE_PROTOCOL).map(deleteRule),
    ...actual.routes.filter((route) => route.protocol === ROUTE_PROTOCOL).map(deleteRoute),
    ...actual.addresses.filter(isGateway).map(deleteAddress),
    ...skepLinks.map((link) => deleteLink(link.name)),
  ];
}

/** Reports whether a device is the node's end of a task's link. */
export function isTaskLink(link: KernelLink): boolean {
  return link.name.startsWith(TASK_LINK_PREFIX);
}

/** Reports whether Skep created the device. Packets of tasks may arrive through any such device. */
function isSkepLink(link: KernelLink): boolean {
  return link.name === OVERLAY_LINK || link.name.startsWith(ENCRYPTED_LINK_PREFIX) || isTaskLink(link);
}

/** Returns the state after the changes. A recreated device has no addresses, routes or neighbours. */
function reconcileOverlay(
  wanted: KernelLink | null,
  actual: KernelState,
  additions: NetlinkMessage[],
  removals: NetlinkMessage[],
): KernelState {
  const found = actual.links.find((link) => link.name === OVERLAY_LINK);
  if (wanted === null) {
    if (found === undefined) return actual;
    removals.push(deleteLink(OVERLAY_LINK));
    return withoutLink(actual, found.index);
  }
  if (found !== undefined && sameDevice(wanted, found)) {
    // The forwarding entries change after this, because each caches its source address until it is replaced.
    if (wanted.vxlan !== null && found.vxlan?.local !== wanted.vxlan.local)
      additions.push(setVxlanSource(found.index, found.name, wanted.vxlan.local));
    if (!found.up || found.mtu !== wanted.mtu) {
      additions.push(setLinkUp(found.index, found.name, { mtu: wanted.mtu }));
      if (!found.up) return withLinkUp(actual, found);
    }
    return actual;
  }
  if (found !== undefined) additions.push(deleteLink(OVERLAY_LINK));
  const vxlan = wanted.vxlan ?? { id: 0, local: '0.0.0.0', port: 0, learning: false, hasChecksums: true };
  additions.push(
    createVxlan({ ...wanted, vxlan }),
    disableLinkLocal6(wanted.index, wanted.name),
    setLinkAddressing(wanted.index, wanted.name),
    setLinkUp(wanted.index, wanted.name),
  );
  return found === undefined ? actual : withoutLink(actual, found.index);
}

/** Marks a link as up. The kernel removed its routes when it went down, so the comparison adds them again. */
function withLinkUp(state: KernelState, link: KernelLink): KernelState {
  return { ...state, links: state.links.map((other) => (other === link ? { ...link, up: true } : other)) };
}

/** Sets the links of this node's tasks up, and returns the state after that. */
function bringUpTaskLinks(plan: NodePlan, state: KernelState, additions: NetlinkMessage[]): KernelState {
  const wanted = new Set(plan.taskAddresses.map(({ linkName }) => linkName));
  const down = state.links.filter((link) => !link.up && wanted.has(link.name));
  additions.push(...down.map((link) => setLinkUp(link.index, link.name)));
  return down.reduce(withLinkUp, state);
}

function sameDevice(wanted: KernelLink, found: KernelLink): boolean {
  return (
    found.index === wanted.index &&
    found.mac === wanted.mac &&
    found.vxlan?.id === wanted.vxlan?.id &&
    found.vxlan?.port === wanted.vxlan?.port &&
    found.vxlan?.learning === wanted.vxlan?.learning
  );
}

function withoutLink(state: KernelState, index: number): KernelState {
  return {
    links: state.links.filter((link) => link.index !== index),
    addresses: state.addresses.filter((address) => address.linkIndex !== index),
    routes: state.routes.filter((route) => route.linkIndex !== index),
    neighbours: state.neighbours.filter((neighbour) => neighbour.linkIndex !== index),
    forwarding: state.forwarding.filter((entry) => entry.linkIndex !== index),
    rules: state.rules,
  };
}

function reconcileAddresses(
  plan: NodePlan,
  before: KernelState,
  taskLinks: ReadonlySet<number>,
  { additions, removals }: { readonly additions: NetlinkMessage[]; readonly removals: NetlinkMessage[] },
): void {
  const isTaskGateway = ({ linkIndex, address }: KernelAddress) =>
    address === LINK_GATEWAY6 && taskLinks.has(linkIndex);
  const addresses = difference(
    [...plan.addresses, ...taskGateways(plan, before)],
    before.addresses.filter(
      (address) => address.linkIndex === OVERLAY_LINK_INDEX || isGateway(address) || isTaskGateway(address),
    ),
    ({ linkIndex, address, prefixLength }) => `${linkIndex} ${address}/${prefixLength}`,
    () => '',
  );
  for (const address of addresses.missing) {
    additions.push(addAddress(address, address.linkIndex === LOOPBACK_INDEX ? 'host' : 'universe'));
  }
  removals.push(...addresses.surplus.filter((address) => !isTaskGateway(address)).map(deleteAddress));
}

const GATEWAYS: ReadonlySet<string> = new Set([GATEWAY_ADDRESS, GATEWAY_ADDRESS6, HOST_GATEWAY]);

function isGateway({ linkIndex, address }: KernelAddress): boolean {
  return linkIndex === LOOPBACK_INDEX && GATEWAYS.has(address);
}

function linkedAddresses(
  plan: NodePlan,
  state: KernelState,
): readonly (TaskAddress & { readonly link: KernelLink })[] {
  const links = new Map(state.links.filter((link) => link.up).map((link) => [link.name, link]));
  return plan.taskAddresses.flatMap((task) => {
    const link = links.get(task.linkName);
    return link === undefined ? [] : [{ ...task, link }];
  });
}

/** Returns the gateway address at the node's end of each link with IPv6. */
function taskGateways(plan: NodePlan, state: KernelState): readonly KernelAddress[] {
  const with6 = linkedAddresses(plan, state).filter(({ address }) => familyOf(address) === 6);
  return [...new Set(with6.map(({ link }) => link.index))].map(linkGateway6);
}

function taskNeighbours(plan: NodePlan, state: KernelState): readonly KernelNeighbour[] {
  return linkedAddresses(plan, state).map(({ link, address, mac = taskMac(link.name) }) => ({
    linkIndex: link.index,
    address,
    mac,
    permanent: true,
  }));
}

/** Returns the routes to this node's tasks whose links exist. The messages that create a link also add its route. */
function taskRoutes(plan: NodePlan, state: KernelState): readonly KernelRoute[] {
  const tasks = linkedAddresses(plan, state);
  const with6 = tasks.filter(({ address }) => familyOf(address) === 6);
  return [
    ...tasks.map(({ address, link }) => taskRoute(address, link.index)),
    ...[...new Set(with6.map(({ link }) => link.index))].map(loopbackRoute6),
  ];
}

/** Reports whether a route uses a task's link. It is then kept: the network state may not list the task yet. */
function isTaskRoute(route: KernelRoute, links: readonly KernelLink[]): boolean {
  if ((route.table !== MAIN_TABLE && route.type !== 'local') || route.linkIndex === null) return false;
  return links.some((link) => link.index === route.linkIndex && isTaskLink(link));
}

function routeContent(route: KernelRoute): string {
  const { type, gateway, linkIndex, onlink, scopeLink, source, mtu } = route;
  return type === 'prohibit' ? type : [type, gateway, linkIndex, onlink, scopeLink, source, mtu].join(' ');
}

export function lacksRules(wanted: readonly KernelRule[], actual: readonly KernelRule[]): boolean {
  const existing = new Set(actual.map(ruleKey));
  return wanted.some((rule) => !existing.has(ruleKey(rule)));
}

function ruleKey(rule: KernelRule): string {
  return JSON.stringify([rule.family, rule.priority, rule.mark, rule.inputLink, rule.action]);
}

/** `missing` must be added or replaced; `surplus` has keys that are not wanted. */
function difference<T>(
  wanted: readonly T[],
  actual: readonly T[],
  key: (item: T) => string,
  content: (item: T) => string,
): { readonly missing: readonly T[]; readonly surplus: readonly T[] } {
  const unmatched = new Map(actual.map((item) => [key(item), item]));
  const missing: T[] = [];
  for (const [name, item] of new Map(wanted.map((item) => [key(item), item]))) {
    const found = unmatched.get(name);
    if (found === undefined || content(found) !== content(item)) missing.push(item);
    unmatched.delete(name);
  }
  return { missing, surplus: [...unmatched.values()] };
}
