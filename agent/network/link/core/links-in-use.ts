import { parseAddress } from '../../../../lib/network/ip-address.ts';
import type { KernelState } from '../../core/kernel-state.ts';
import { freeTaskLinkIndex, taskLinkName } from '../../core/names.ts';
import { isTaskLink } from '../../core/reconcile.ts';
import { isLocalAddress, type LinkAddress, localAddress, localLinkAddress } from './task-link.ts';

/** Links and addresses in use on this node, so that none is assigned twice. */
export interface LinksInUse {
  readonly assigned: ReadonlyMap<string, AssignedLink>;
  /** How often the kernel's state has been read. */
  readonly readCount: number;
  /** The kernel's state when it was last read; null before that. */
  readonly state: KernelState | null;
}

/** The node's end of a container's link. */
export interface LinkEnd {
  readonly name: string;
  readonly index: number;
}

interface AssignedLink extends LinkEnd {
  /** The address in the node-local pool, or an empty text. */
  readonly local: string;
  /** The value of `readCount` when the link was assigned. */
  readonly assignedAtRead: number;
}

/** An assigned link that is missing in the kernel stays reserved for this many reads of its state (one a minute). */
const RESERVATION_READS = 3;

export const NO_LINKS: LinksInUse = { assigned: new Map(), readCount: 0, state: null };

/** Records the kernel's state after it was read, and releases the links of containers that are gone. */
export function afterReading(before: LinksInUse, state: KernelState): LinksInUse {
  const existing = new Set(state.links.map((link) => link.name));
  const readCount = before.readCount + 1;
  const assigned = [...before.assigned].filter(
    ([, link]) => existing.has(link.name) || readCount - link.assignedAtRead <= RESERVATION_READS,
  );
  return { assigned: new Map(assigned), readCount, state };
}

/** Records the link of a container, with its address in the node-local pool or an empty text. */
export function withLink(
  before: LinksInUse,
  containerId: string,
  { name, index }: LinkEnd,
  local: string,
): LinksInUse {
  const link: AssignedLink = { name, index, local, assignedAtRead: before.readCount };
  return { ...before, assigned: new Map(before.assigned).set(containerId, link) };
}

export function withoutLink(before: LinksInUse, containerId: string): LinksInUse {
  return { ...before, assigned: new Map([...before.assigned].filter(([id]) => id !== containerId)) };
}

/** Returns the link of a container, or an unused link if it has none. */
export function linkEndFor(inUse: LinksInUse, containerId: string): LinkEnd {
  const name = taskLinkName(containerId);
  const index = inUse.assigned.get(containerId)?.index;
  return { name, index: index ?? freeTaskLinkIndex(containerId, usedIndexes(inUse, name)) };
}

export function knownLinkEnd(inUse: LinksInUse, containerId: string): LinkEnd | undefined {
  const name = taskLinkName(containerId);
  const found = inUse.assigned.get(containerId) ?? inUse.state?.links.find((link) => link.name === name);
  return found === undefined ? undefined : { name, index: found.index };
}

function usedIndexes(inUse: LinksInUse, exceptName: string): ReadonlySet<number> {
  const links = (inUse.state?.links ?? []).filter((link) => link.name !== exceptName);
  return new Set([
    ...links.map((link) => link.index),
    ...[...inUse.assigned.values()].map(({ index }) => index),
  ]);
}

/** Returns the task's address in the node-local pool, also after a restart of the agent, or a free address. */
export function chooseLocalAddress(inUse: LinksInUse, taskId: string): LinkAddress {
  const assigned = assignedLocalAddress(inUse, taskId);
  if (assigned !== null) return assigned;
  const used = new Set([...inUse.assigned.values()].map(({ local }) => local));
  for (const { address } of routedLocalAddresses(inUse)) used.add(address);
  return localAddress(taskId, used);
}

/** Returns the node-local address of a link; null when it has none. */
export function assignedLocalAddress(inUse: LinksInUse, taskId: string): LinkAddress | null {
  const assigned = inUse.assigned.get(taskId);
  const name = taskLinkName(taskId);
  const routed = routedLocalAddresses(inUse).find(({ owner }) => owner === name);
  const address = assigned === undefined ? (routed?.address ?? '') : assigned.local;
  return address === '' ? null : localLinkAddress(address);
}

function routedLocalAddresses(
  inUse: LinksInUse,
): readonly { readonly address: string; readonly owner: string }[] {
  const links = new Map((inUse.state?.links ?? []).filter(isTaskLink).map((link) => [link.index, link.name]));
  return (inUse.state?.routes ?? []).flatMap((route) => {
    const owner = route.linkIndex === null ? undefined : links.get(route.linkIndex);
    if (owner === undefined) return [];
    const [address = ''] = route.destination.split('/');
    const value = parseAddress(address);
    return value === undefined || !isLocalAddress(value) ? [] : [{ address, owner }];
  });
}
