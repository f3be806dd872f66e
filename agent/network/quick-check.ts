import type { NetworkState } from '../../lib/domain/assignment.ts';
import { OVERLAY_LINK } from './core/names.ts';
import { type NodeFacts, planRules } from './core/node-plan.ts';
import { lacksRules } from './core/reconcile.ts';
import { encryptionStage } from './core/underlay.ts';
import { DEVICE_IDS, encryptedLink } from './encryption/core/encryption-names.ts';
import type { Firewall } from './firewall/firewall.ts';
import type { KernelSettings } from './host-settings.ts';
import { type SendNetlink, sendAll } from './kernel-port.ts';
import { hasMeshTable } from './mesh/mesh-table.ts';
import { dumpMessage, findLink } from './netlink/core/netlink-codec.ts';
import { parseLinks, parseRules } from './netlink/core/netlink-parser.ts';

/** The interval of checks. If another program undoes a part of the network, packets are lost until the next check. */
export const QUICK_CHECK_MS = 2_000;
/** The values that Skep sets in /proc/sys. */
const FORWARDING_ON = '1';
const RP_FILTER_LOOSE = '2';

export interface QuickCheckOptions {
  readonly send: SendNetlink;
  readonly settings: KernelSettings;
  readonly firewall: Firewall;
}

/** The input of the last update that reached the kernel. */
export interface AppliedInputs {
  readonly networkState: NetworkState;
  readonly facts: NodeFacts;
  readonly ipv6: boolean;
}

/**
 * Returns a function that reports whether another program has undone a part of the network: policy rules
 * (systemd-networkd), kernel settings (sysctl), firewall rules (Docker, ufw), its table (`nft flush ruleset`) or its
 * WireGuard devices. It is much cheaper than a full comparison, which the caller must start if the result is true.
 */
export function createDriftCheck({
  send,
  settings,
  firewall,
}: QuickCheckOptions): (applied: AppliedInputs) => Promise<boolean> {
  return async ({ networkState, facts, ipv6 }) => {
    if ((await settings.read('net/ipv4/ip_forward')) !== FORWARDING_ON) return true;
    const filter = await settings.read(`net/ipv4/conf/${OVERLAY_LINK}/rp_filter`);
    if (filter !== null && filter !== RP_FILTER_LOOSE) return true;
    if (await lacksWireguard(send, networkState, facts)) return true;
    const answers = await sendAll(send, [dumpMessage('rules')]);
    if (lacksRules(planRules(networkState, facts, ipv6), parseRules(answers[0]?.messages ?? []))) return true;
    return !(await hasMeshTable(send)) || (await firewall.isChanged());
  };
}

/** Reports whether a WireGuard device that carries the overlay is missing or down. */
async function lacksWireguard(
  send: SendNetlink,
  networkState: NetworkState,
  { nodeId }: NodeFacts,
): Promise<boolean> {
  const keys = networkState.peers.find(({ id }) => id === nodeId)?.encryptionKeys ?? [];
  if (keys.length === 0 || encryptionStage(networkState, nodeId) === 'off') return false;
  const answers = await sendAll(send, DEVICE_IDS.map(encryptedLink).map(findLink));
  return answers.some(({ messages }) => parseLinks(messages)[0]?.up !== true);
}
