import type { TaskAttachment } from '../../lib/domain/objects.ts';
import { failedPrecondition } from '../../lib/errors.ts';
import type { ContainerNetwork } from '../containers/executor/executor.ts';
import { readKernelState } from './kernel-port.ts';
import {
  afterReading,
  chooseLocalAddress,
  knownLinkEnd,
  type LinkEnd,
  linkEndFor,
  withLink,
} from './link/core/links-in-use.ts';
import { type LinkAddress, linkMessages, linkSteps } from './link/core/task-link.ts';
import { type LostLink, sendSteps } from './link/lost-links.ts';
import { allLinkAddresses, attachedIn, mtusOf, type RunningNetwork } from './running-network.ts';

export interface LinkMembership {
  /** The order matters: the first network that is not internal provides the default route. */
  readonly attachments: readonly TaskAttachment[];
  /** True when the container also has an address from the node-local pool, which then provides the default route. */
  readonly local: boolean;
  /** The MAC address of the device; generated when absent. */
  readonly mac?: string | undefined;
}

export function reserveLink(
  network: RunningNetwork,
  containerId: string,
  addresses: readonly LinkAddress[],
  mac?: string,
): ContainerNetwork {
  const end = linkEndFor(network.inUse, containerId);
  // Only an address from the node-local pool has no subnets.
  const local = addresses.find(({ subnets }) => subnets.length === 0)?.address ?? '';
  network.inUse = withLink(network.inUse, containerId, end, local);
  return linkMessages({ ...end, addresses, mac }, mtusOf(network).link);
}

/** Returns the addresses of the container's link. An address from the node-local pool comes first. */
export function membershipAddresses(
  network: RunningNetwork,
  containerId: string,
  { attachments, local }: LinkMembership,
): readonly LinkAddress[] {
  const networks = [...(network.latest?.networks ?? []), ...network.seen.values()];
  const attached = attachedIn(network, containerId, attachments, networks);
  return local ? [chooseLocalAddress(network.inUse, containerId), ...attached] : attached;
}

/** Changes both ends of a running container's link. Returns its address from the node-local pool, or ''. */
export async function changeMembership(
  network: RunningNetwork,
  containerId: string,
  before: LinkMembership,
  after: LinkMembership,
): Promise<string> {
  const end = await findLinkEnd(network, containerId);
  const oldAddresses = membershipAddresses(network, containerId, before);
  const newAddresses = membershipAddresses(network, containerId, after);
  const local = after.local ? (newAddresses[0]?.address ?? '') : '';
  network.inUse = withLink(network.inUse, containerId, end, local);
  const steps = linkSteps(
    { ...end, addresses: oldAddresses },
    { ...end, addresses: newAddresses, mac: after.mac },
  );
  await sendSteps(network.send, containerId, steps);
  return local;
}

async function findLinkEnd(network: RunningNetwork, containerId: string): Promise<LinkEnd> {
  if (knownLinkEnd(network.inUse, containerId) === undefined) {
    network.inUse = afterReading(network.inUse, await readKernelState(network.send));
  }
  const found = knownLinkEnd(network.inUse, containerId);
  if (found !== undefined) return found;
  throw failedPrecondition(`container ${containerId} has no network interface and cannot join a network`, {
    help: 'create the container again without --network none or --network host',
  });
}

/** Returns the links that were missing when the kernel's state was last read. Their containers may be stopped. */
export function findLostLinks(network: RunningNetwork): readonly LostLink[] {
  const { inUse, latest, facts } = network;
  const existingLinks = new Set(inUse.state?.links.map(({ name }) => name));
  const networks = latest?.networks ?? [];
  const localBackends = new Map(
    latest?.backends.filter(({ nodeId }) => nodeId === facts.nodeId).map((backend) => [backend.id, backend]),
  );
  const ids = new Set([...localBackends.keys(), ...inUse.assigned.keys()]);
  return [...ids].flatMap((containerId) => {
    const end = linkEndFor(inUse, containerId);
    if (existingLinks.has(end.name)) return [];
    const attachments = localBackends.get(containerId)?.attachments ?? [];
    const known = attachments.filter(({ networkId }) => networks.some(({ id }) => id === networkId));
    const addresses = allLinkAddresses(network, containerId, known, networks);
    return addresses.length === 0
      ? []
      : [{ containerId, link: { ...end, addresses, mac: localBackends.get(containerId)?.macAddress } }];
  });
}
