import { readFile } from 'node:fs/promises';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import { describeError, SkepError } from '../../../lib/errors.ts';
import type { NetlinkMessage } from '../../../lib/network/netlink-message.ts';
import { INNER_SUBNET } from '../../../lib/network/node-encryption.ts';
import { encryptedPort } from '../../../lib/network/ports.ts';
import type { Log } from '../../../lib/seams.ts';
import { FIRST_MIRROR_PORT, LAST_MIRROR_PORT } from '../../../lib/services/replicated-volumes.ts';
import { runUntilExit } from '../../../platform/run-program.ts';
import { GATEWAY_ADDRESS, OVERLAY_LINK, TASK_LINK_PREFIX } from '../core/names.ts';
import { type NodeFacts, usablePeers } from '../core/node-plan.ts';
import { encryptionStage, outerAddresses } from '../core/underlay.ts';
import { ENCRYPTED_LINK_PREFIX } from '../encryption/core/encryption-names.ts';
import { type SendNetlink, sendAll } from '../kernel-port.ts';
import { FAMILY_NUMBERS, MESH_FAMILIES, type MeshFamily } from '../mesh/core/mesh-family.ts';
import {
  encodeMessage,
  NETLINK_NETFILTER,
  NLM_F_DUMP,
  NLM_F_REQUEST,
  parseMessage,
} from '../netlink/core/netlink-attributes.ts';
import { text } from '../netlink/core/netlink-parser.ts';

/** Prevents the rules of iptables, ufw and Docker from dropping Skep's packets. */
export interface Firewall {
  /** Allows the traffic that this network state needs. Logs failures, and never rejects. */
  open(networkState: NetworkState, facts: NodeFacts): Promise<void>;
  /** Calls `open` if the node's peers or ports have changed. */
  follow(networkState: NetworkState, facts: NodeFacts): Promise<void>;
  /** Reports whether other programs have changed the firewall's chains since the last update. */
  isChanged(): Promise<boolean>;
  /** Reports whether the last update failed, or there are legacy tables, whose changes the kernel does not announce. */
  needsPolling(): Promise<boolean>;
  /** Removes Skep's chains. */
  remove(): Promise<void>;
}

export interface FirewallOptions {
  readonly send: SendNetlink;
  readonly iptables: Iptables;
  readonly log: Log;
}

/** The chains that Skep's packets pass. Docker's own chains are left out, as they change with each container. */
const WATCHED_CHAINS = /^(?:INPUT|FORWARD|SKEP-.*|ufw-user-input)$/;

async function readChains(send: SendNetlink): Promise<readonly SharedChain[]> {
  const [answer] = await sendAll(send, [dumpChains()]);
  return parseSharedChains(answer?.messages ?? []);
}

function describeChains(chains: readonly SharedChain[]): string {
  return JSON.stringify(chains.filter(({ name }) => WATCHED_CHAINS.test(name)));
}

function allowedTraffic(networkState: NetworkState, facts: NodeFacts): AllowedTraffic {
  const peers = usablePeers(networkState, facts).flatMap(outerAddresses);
  return {
    peers: [...new Set(peers)],
    tcpPorts: facts.tcpPorts ?? [],
    dataPathPort: facts.dataPathPort,
    encryptsAll: encryptionStage(networkState, facts.nodeId) !== 'off',
  };
}

export function createFirewall({ send, iptables, log }: FirewallOptions): Firewall {
  /** The chains as `isChanged` expects them. Empty after Skep changed them, so that they are checked once more. */
  let verifiedChains = '';
  let hasFailed = false;

  async function change(
    family: MeshFamily,
    chains: readonly SharedChain[],
    plan: (listing: string) => string | null,
  ): Promise<boolean> {
    const isUsed = chains.some((chain) => chain.family === family) || (await iptables.hasLegacyTable(family));
    const listing = isUsed ? await iptables.list(family) : null;
    const script = listing === null ? null : plan(listing);
    if (script === null) return false;
    await iptables.restore(family, script);
    log('info', "Changed the firewall rules to accept Skep's packets.", { family });
    return true;
  }

  async function changeAll(plan: (family: MeshFamily, listing: string) => string | null): Promise<void> {
    let chains: readonly SharedChain[] = [];
    try {
      chains = await readChains(send);
      let isChanged = false;
      for (const family of MESH_FAMILIES)
        if (await change(family, chains, (listing) => plan(family, listing))) isChanged = true;
      verifiedChains = isChanged ? '' : describeChains(chains);
      hasFailed = false;
    } catch (thrown) {
      hasFailed = true;
      log(
        'warn',
        'Cannot update the firewall rules, which may drop packets of tasks. For details, run skep system check.',
        { error: describeError(thrown) },
      );
      // Accept the chains as they are, so that `isChanged` does not cause a retry until another program changes them.
      verifiedChains = describeChains(chains);
    }
  }

  let allowedJson = '';
  function open(traffic: AllowedTraffic): Promise<void> {
    allowedJson = JSON.stringify(traffic);
    return changeAll((family, listing) => firewallScript(family, listing, traffic));
  }

  return {
    open: (networkState, facts) => open(allowedTraffic(networkState, facts)),
    follow: async (networkState, facts) => {
      const traffic = allowedTraffic(networkState, facts);
      if (JSON.stringify(traffic) !== allowedJson) await open(traffic);
    },
    isChanged: async () => describeChains(await readChains(send)) !== verifiedChains,
    needsPolling: async () =>
      hasFailed || (await iptables.hasLegacyTable('ip')) || iptables.hasLegacyTable('ip6'),
    remove: () => changeAll(firewallRemoval),
  };
}

// Numbers from linux/netfilter/nfnetlink.h and nf_tables.h.
const SUBSYSTEM_NFTABLES = 10;
const NEW_CHAIN = (SUBSYSTEM_NFTABLES << 8) | 3;
const GET_CHAIN = (SUBSYSTEM_NFTABLES << 8) | 4;
const CHAIN_TABLE = 1;
const CHAIN_NAME = 3;
const CHAIN_POLICY = 5;
const CHAIN_USE = 6;
const HEAD_BYTES = 4;

/** A chain in the table that iptables, ufw and Docker share. */
interface SharedChain {
  readonly family: MeshFamily;
  readonly name: string;
  /** 0 drops, 1 accepts; null for chains without a hook. */
  readonly policy: number | null;
  /** The number of its rules and of jumps to it. */
  readonly uses: number;
}

function dumpChains(): NetlinkMessage {
  return encodeMessage({
    protocol: NETLINK_NETFILTER,
    type: GET_CHAIN,
    flags: NLM_F_REQUEST | NLM_F_DUMP,
    head: new Uint8Array(HEAD_BYTES),
    attributes: [],
    tolerated: [],
    description: 'list chains',
  });
}

function readBe32(bytes: Uint8Array | undefined): number | null {
  return bytes === undefined ? null : new DataView(bytes.buffer, bytes.byteOffset).getUint32(0);
}

function parseSharedChains(messages: readonly Uint8Array[]): readonly SharedChain[] {
  return messages.flatMap((bytes): readonly SharedChain[] => {
    const parsed = parseMessage(bytes, HEAD_BYTES);
    if (parsed === null || parsed.type !== NEW_CHAIN) return [];
    const { attributes, head } = parsed;
    const family = (['ip', 'ip6'] as const).find((each) => FAMILY_NUMBERS[each] === head[0]);
    if (family === undefined || text(attributes.get(CHAIN_TABLE)) !== 'filter') return [];
    const policy = readBe32(attributes.get(CHAIN_POLICY));
    const uses = readBe32(attributes.get(CHAIN_USE)) ?? 0;
    return [{ family, name: text(attributes.get(CHAIN_NAME)), policy, uses }];
  });
}

/** Skep's chains in the table that iptables, ufw and Docker share. */
const INPUT = 'SKEP-INPUT';
const FORWARD = 'SKEP-FORWARD';
/** ufw's chain for user rules. If it exists, rules of ufw may drop packets even when the policy accepts them. */
const UFW_CHAIN = '-N ufw-user-input';

interface AllowedTraffic {
  readonly peers: readonly string[];
  /** The TCP ports of this node that other nodes connect to. */
  readonly tcpPorts: readonly number[];
  /** The UDP port of the overlay; 0 outside a swarm. */
  readonly dataPathPort: number;
  /** True when nodes reach each other at their inner addresses. */
  readonly encryptsAll?: boolean;
}

function peerRules({ peers, tcpPorts, dataPathPort }: AllowedTraffic): readonly string[] {
  if (dataPathPort === 0) return [];
  const allTcpPorts = [...tcpPorts, `${FIRST_MIRROR_PORT}:${LAST_MIRROR_PORT}`].join(',');
  const udpPorts = `${dataPathPort}:${encryptedPort(dataPathPort, 1)}`;
  return peers
    .toSorted()
    .flatMap((peer) => [
      ...(tcpPorts.length === 0
        ? []
        : [`-A ${INPUT} -s ${peer}/32 -p tcp -m multiport --dports ${allTcpPorts} -j ACCEPT`]),
      `-A ${INPUT} -s ${peer}/32 -p udp -m udp --dport ${udpPorts} -j ACCEPT`,
    ]);
}

/**
 * Returns the rules of both chains in the format of `iptables -S`. They only prevent other rules from dropping packets;
 * Skep's own table controls access.
 */
function chainRules(family: MeshFamily, traffic: AllowedTraffic): readonly string[] {
  const links = [`${TASK_LINK_PREFIX}+`, OVERLAY_LINK, `${ENCRYPTED_LINK_PREFIX}+`];
  const gateway =
    family === 'ip'
      ? [
          `-A ${INPUT} -d ${GATEWAY_ADDRESS}/32 -i ${TASK_LINK_PREFIX}+ -j ACCEPT`,
          // Other nodes test the overlay with echo requests.
          `-A ${INPUT} -i ${OVERLAY_LINK} -p icmp -j ACCEPT`,
        ]
      : ['udp', 'tcp'].map(
          (name) => `-A ${INPUT} -i ${TASK_LINK_PREFIX}+ -p ${name} -m ${name} --dport 53 -j ACCEPT`,
        );
  return [
    ...gateway,
    ...(family === 'ip' ? peerRules(traffic) : []),
    ...(family === 'ip' && traffic.encryptsAll === true
      ? [`-A ${INPUT} -s ${INNER_SUBNET} -i ${ENCRYPTED_LINK_PREFIX}+ -j ACCEPT`]
      : []),
    ...links.flatMap((link) => [`-A ${FORWARD} -i ${link} -j ACCEPT`, `-A ${FORWARD} -o ${link} -j ACCEPT`]),
  ];
}

/**
 * Returns the input of `iptables-restore --noflush` that lets Skep's packets pass; null when nothing has to change.
 * `listing` is the output of `iptables -S`. Where no other rule drops packets, Skep's chains are removed.
 */
export function firewallScript(family: MeshFamily, listing: string, traffic: AllowedTraffic): string | null {
  const lines = listing.split('\n').map((line) => line.trim());
  const drops = ['-P INPUT DROP', '-P FORWARD DROP', UFW_CHAIN].some((line) => lines.includes(line));
  const rules = lines.filter((line) => line.startsWith(`-A ${INPUT} `) || line.startsWith(`-A ${FORWARD} `));
  // SKEP-INPUT is called before all other rules, since it concerns only nodes of the swarm. SKEP-FORWARD is called
  // last, so that the user's rules have priority.
  const jumps = [`-A INPUT -j ${INPUT}`, `-A FORWARD -j ${FORWARD}`] as const;
  const existing = jumps.filter((jump) => lines.includes(jump));
  const chains = [INPUT, FORWARD].filter((name) => lines.includes(`-N ${name}`));
  const script = (body: readonly string[]) => `*filter\n${body.join('\n')}\nCOMMIT\n`;
  if (!drops) {
    if (chains.length === 0) return null;
    const empty = chains.map((name) => `:${name} - [0:0]`);
    const removals = existing.map((jump) => jump.replace('-A', '-D'));
    return script([...empty, ...removals, ...chains.map((name) => `-X ${name}`)]);
  }
  const wanted = chainRules(family, traffic);
  const isSame = rules.length === wanted.length && wanted.every((rule) => rules.includes(rule));
  if (isSame && existing.length === jumps.length) return null;
  const missing = jumps
    .filter((jump) => !existing.includes(jump))
    .map((jump) => (jump === jumps[0] ? jump.replace('-A INPUT', '-I INPUT 1') : jump));
  return script([`:${INPUT} - [0:0]`, `:${FORWARD} - [0:0]`, ...wanted, ...missing]);
}

/** Returns the input of `iptables-restore --noflush` that removes Skep's chains; null when there are none. */
export function firewallRemoval(family: MeshFamily, listing: string): string | null {
  // `firewallScript` removes Skep's chains when no other rule drops packets, so hide the lines that drop them.
  const others = listing
    .split('\n')
    .filter((line) => !/^-P \w+ DROP$/.test(line.trim()) && line.trim() !== UFW_CHAIN);
  return firewallScript(family, others.join('\n'), { peers: [], tcpPorts: [], dataPathPort: 0 });
}

/** The time to wait for the lock of iptables, which another program may hold. After a timeout, Skep retries later. */
const LOCK_SECONDS = '5';
const TIMEOUT_MS = 20_000;
const MAX_LISTING_CHARACTERS = 16 * 1024 * 1024;
const PROGRAMS: Readonly<Record<MeshFamily, string>> = { ip: 'iptables', ip6: 'ip6tables' };
/** Files in /proc that list the tables of the reader's network namespace. */
const LEGACY_TABLES: Readonly<Record<MeshFamily, string>> = {
  ip: '/proc/self/net/ip_tables_names',
  ip6: '/proc/self/net/ip6_tables_names',
};

/** Rules that other programs manage with iptables, in nftables or in the legacy tables of the kernel. */
export interface Iptables {
  /** Reports whether the tables of iptables-legacy are in use. */
  hasLegacyTable(family: MeshFamily): Promise<boolean>;
  /** Returns the output of `iptables -S`; null when the program or the family is missing. */
  list(family: MeshFamily): Promise<string | null>;
  /** Runs `iptables-restore --noflush`. Rejects with INTERNAL and its error output. */
  restore(family: MeshFamily, script: string): Promise<void>;
}

/** `commandPrefix` is the start of the command line, such as `nsenter` with its options. */
export function iptablesPrograms(commandPrefix: readonly string[] = []): Iptables {
  const run = (words: readonly string[], input = '') => {
    const [program = '', ...rest] = [...commandPrefix, ...words];
    return runUntilExit(program, rest, {
      input,
      timeoutMs: TIMEOUT_MS,
      maxCharacters: MAX_LISTING_CHARACTERS,
    });
  };
  return {
    hasLegacyTable: async (family) => {
      const path = LEGACY_TABLES[family];
      const names =
        commandPrefix.length === 0 ? readFile(path, 'utf8') : run(['cat', path]).then(({ stdout }) => stdout);
      return (await names.catch(() => '')).split('\n').includes('filter');
    },
    list: async (family) => {
      const end = await run([PROGRAMS[family], '-w', LOCK_SECONDS, '-S']).catch(() => null);
      return end?.code === 0 ? end.stdout : null;
    },
    restore: async (family, script) => {
      const end = await run([`${PROGRAMS[family]}-restore`, '-w', LOCK_SECONDS, '--noflush'], script);
      if (end.code === 0) return;
      throw new SkepError(
        'INTERNAL',
        `${PROGRAMS[family]}-restore refused Skep's rules: ${end.stderr.trim().split('\n')[0] ?? ''}`,
      );
    },
  };
}
