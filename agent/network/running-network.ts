import type { NetworkItem, NetworkState } from '../../lib/domain/assignment.ts';
import type { TaskAttachment } from '../../lib/domain/objects.ts';
import type { Log } from '../../lib/seams.ts';
import type { LocalPort } from './core/address.ts';
import { taskLinkName } from './core/names.ts';
import type { NodeFacts } from './core/node-plan.ts';
import { encryptionStage, type PathMtu, pathMtu } from './core/underlay.ts';
import type { Firewall } from './firewall/firewall.ts';
import type { SendNetlink } from './kernel-port.ts';
import { assignedLocalAddress, type LinksInUse } from './link/core/links-in-use.ts';
import { attachedAddresses, type LinkAddress } from './link/core/task-link.ts';
import type { Guard } from './mesh/mesh-table.ts';
import type { NetworkPump } from './network-pump.ts';

export interface RunningNetwork {
  readonly send: SendNetlink;
  readonly log: Log;
  readonly pump: NetworkPump;
  readonly firewall: Firewall;
  readonly guard: Guard;
  /** The MTU for links from the user's settings; undefined = chosen automatically. */
  readonly mtu: number | undefined;

  facts: NodeFacts;
  latest: NetworkState | null;
  localPorts: readonly LocalPort[];
  /** Networks by ID, including some that are no longer in the network state: links may still have their addresses. */
  readonly seen: Map<string, NetworkItem>;

  inUse: LinksInUse;
  ipv6: boolean;
  /** Backends whose links need routes to new subnets of their networks. */
  needingRoutes: ReadonlySet<string>;
  /** Resolves when deleted links have been recreated. */
  linkRepair: Promise<void>;
}

/** Returns the MTUs for the kernel's state when it was last read. */
export function mtusOf({ inUse, facts, mtu, latest }: RunningNetwork): PathMtu {
  const stage = latest === null ? 'off' : encryptionStage(latest, facts.nodeId);
  return pathMtu(inUse.state, facts.dataPathAddress, mtu, stage);
}

/** Returns the link addresses for these attachments. Throws FAILED_PRECONDITION for an unknown network. */
export function attachedIn(
  network: RunningNetwork,
  containerId: string,
  attachments: readonly TaskAttachment[],
  networks: readonly NetworkItem[],
): readonly LinkAddress[] {
  const { ipv6, inUse } = network;
  const { link, encrypted } = mtusOf(network);
  // The link would drop packets of a route with a larger MTU, and it keeps the MTU with which it was created.
  const linkName = taskLinkName(containerId);
  const linkMtu = inUse.state?.links.find(({ name }) => name === linkName)?.mtu ?? link;
  return attachedAddresses(attachments, networks, {
    encryptedMtu: Math.min(linkMtu, encrypted),
    ipv6,
    linkMtu,
  });
}

export function allLinkAddresses(
  network: RunningNetwork,
  containerId: string,
  attachments: readonly TaskAttachment[],
  networks: readonly NetworkItem[],
): readonly LinkAddress[] {
  const local = assignedLocalAddress(network.inUse, containerId);
  const attached = attachedIn(network, containerId, attachments, networks);
  return local === null ? attached : [local, ...attached];
}
