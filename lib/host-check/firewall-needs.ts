// The traffic that a node's firewall has to accept, and the narrowest rules that do so.
import { RAFT_PORT_OFFSET } from '../defaults.ts';
import { OVERLAY_LINK, TASK_LINK_PREFIX } from '../network/link-names.ts';
import { type EncryptionStage, INNER_SUBNET, innerAddress } from '../network/node-encryption.ts';
import { type ChosenPorts, encryptedPort } from '../network/ports.ts';
import type { Packet } from './nft-verdict.ts';

export interface FirewallUse {
  readonly ports: ChosenPorts;
  readonly isWorker: boolean;
  /** For each other node, the addresses that its packets may come from; absent = nodes are not checked. */
  readonly nodes?: readonly (readonly string[])[];
  readonly stage?: EncryptionStage;
  /** This machine's interface to the other nodes. */
  readonly link?: string | undefined;
  readonly dashboardPort?: number | undefined;
  readonly hasDomains?: boolean;
}

export interface Need {
  readonly hook: 'input' | 'forward';
  readonly state: 'fails' | 'worse';
  /** What does not work without it. */
  readonly loss: string;
  /** At least one packet of each list has to pass. */
  readonly packets: readonly (readonly Packet[])[];
  /** The conditions of rules for nftables. */
  readonly matches: readonly string[];
  /** Options of `firewall-cmd` for the default zone; absent = Skep's interfaces have to be trusted. */
  readonly zoneOptions?: readonly string[];
  readonly isForNewNode?: boolean;
}

/** Stands in commands for the address of a node that has not joined yet. */
export const NEW_NODE = 'ADDRESS_OF_NEW_NODE';
export const WEB_PORTS = [80, 443] as const;
export const NO_DOMAINS = 'the domains of services do not answer on this node';

const TASK = `${TASK_LINK_PREFIX}0`;
const TASKS = `"${TASK_LINK_PREFIX}*"`;
const WIREGUARD = ['skep-wg0', 'skep-wg1'];

function setOf(items: readonly (string | number)[]): string {
  return items.length === 1 ? `${items[0]}` : `{ ${items.join(', ')} }`;
}

function taskNeeds({ link = 'eth0' }: FirewallUse): readonly Need[] {
  const routed: readonly Packet[] = [
    ...[link, TASK, OVERLAY_LINK].map((to) => ({ from: TASK, to })),
    ...[OVERLAY_LINK, ...WIREGUARD].map((from) => ({ from, to: TASK })),
    ...[TASK, OVERLAY_LINK].map((to) => ({ from: link, to, isTranslated: true })),
  ];
  return [
    {
      hook: 'forward',
      state: 'fails',
      loss: 'tasks have no network access',
      packets: routed.map((packet) => [packet]),
      matches: ['iifname', 'oifname'].flatMap((side) => [`${side} ${TASKS}`, `${side} "skep*"`]),
    },
    {
      hook: 'input',
      state: 'fails',
      loss: 'tasks cannot resolve names',
      packets: (['udp', 'tcp'] as const).map((protocol) => [
        { from: TASK, destination: '169.254.1.1', protocol, port: 53 },
      ]),
      matches: [`iifname ${TASKS} meta l4proto { tcp, udp } th dport 53`],
    },
  ];
}

type Loss = Pick<Need, 'state' | 'loss'>;

/** `tested` are those of `ports` that every node uses. */
function fromNodes(
  use: FirewallUse,
  loss: Loss,
  protocol: 'tcp' | 'udp',
  ports: readonly number[],
  tested = ports,
): Need {
  const { nodes = [], link: from } = use;
  const sources = nodes.length === 0 ? [NEW_NODE] : [...new Set(nodes.flat())];
  const packets = tested.flatMap((port) => {
    const packet = { from, protocol, port, isUntracked: protocol === 'udp' && port === use.ports.dataPath };
    return nodes.length === 0 ? [[packet]] : nodes.map((all) => all.map((source) => ({ ...packet, source })));
  });
  const richRule = (source: string, port: number) =>
    `--add-rich-rule='rule family=ipv4 source address=${source} port port=${port} protocol=${protocol} accept'`;
  return {
    hook: 'input',
    ...(nodes.length === 0 ? { state: 'worse', loss: 'a second node could not reach this one' } : loss),
    isForNewNode: nodes.length === 0,
    packets,
    matches: [`ip saddr ${setOf(sources)} ${protocol} dport ${setOf(ports)}`],
    zoneOptions: sources.flatMap((source) => ports.map((port) => richRule(source, port))),
  };
}

function insideWireguard(use: FirewallUse, loss: Loss, protocol: 'tcp' | 'udp', port: number): Need {
  const packet = {
    source: innerAddress('0.0.0.1'),
    protocol,
    port,
    isUntracked: port === use.ports.dataPath,
  };
  return {
    hook: 'input',
    ...loss,
    packets: WIREGUARD.map((from) => [{ ...packet, from }]),
    matches: [`iifname "skep-wg*" ip saddr ${INNER_SUBNET} ${protocol} dport ${port}`],
  };
}

function nodeNeeds(use: FirewallUse): readonly Need[] {
  const { ports, isWorker, nodes, stage = 'off', dashboardPort } = use;
  if (nodes === undefined) return [];
  const { api, dataPath, transfer } = ports;
  const cutOff: Loss = { state: 'fails', loss: 'other nodes cannot reach this one' };
  const noNetworks: Loss = { state: 'worse', loss: 'encrypted networks may not work' };
  const noDashboard: Loss = { state: 'worse', loss: 'other nodes cannot pass on requests for the dashboard' };
  const wireguard = [encryptedPort(dataPath, 0), encryptedPort(dataPath, 1)];
  const data = [['udp', dataPath] as const, ...(transfer === 0 ? [] : [['tcp', transfer] as const])];
  const probe: Need = {
    hook: 'input',
    state: 'worse',
    loss: 'other nodes cannot test the overlay',
    packets: [[{ from: OVERLAY_LINK, protocol: 'icmp' }]],
    matches: [`iifname "${OVERLAY_LINK}" icmp type echo-request`],
  };
  return [
    ...(isWorker ? [] : [fromNodes(use, cutOff, 'tcp', [api, api + RAFT_PORT_OFFSET], [api])]),
    ...(stage === 'required' ? [] : data.map(([protocol, port]) => fromNodes(use, cutOff, protocol, [port]))),
    fromNodes(use, stage === 'off' ? noNetworks : cutOff, 'udp', wireguard),
    ...(stage === 'off' ? [] : data.map(([protocol, port]) => insideWireguard(use, cutOff, protocol, port))),
    ...(stage === 'off' || !dashboardPort ? [] : [insideWireguard(use, noDashboard, 'tcp', dashboardPort)]),
    ...(nodes.length === 0 ? [] : [probe]),
  ];
}

export function firewallNeeds(use: FirewallUse): readonly Need[] {
  const web: Need = {
    hook: 'input',
    state: 'worse',
    loss: NO_DOMAINS,
    packets: WEB_PORTS.map((port) => [{ protocol: 'tcp', port }]),
    matches: [`tcp dport ${setOf(WEB_PORTS)}`],
    zoneOptions: WEB_PORTS.map((port) => `--add-port=${port}/tcp`),
  };
  return [...nodeNeeds(use), ...taskNeeds(use), ...(use.hasDomains ? [web] : [])];
}
