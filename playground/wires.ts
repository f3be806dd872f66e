import { SkepError } from '../lib/errors.ts';
import { requireCommand, runCommand } from './command.ts';
import { CLIENT_HOST, gatewayAddress, linkNames, SUBNET_PREFIX_LENGTH } from './core/names.ts';
import { type Layout, outerAddress, outerGateway, privateAddresses, routerRules } from './core/nat.ts';

interface LinkState {
  readonly ifname: string;
  readonly flags?: readonly string[];
}

/** Returns the interfaces of a namespace, or of the machine; empty when the namespace does not exist. */
async function listLinks(namespace: string | undefined): Promise<readonly LinkState[]> {
  const where = namespace === undefined ? [] : ['-n', namespace];
  const { exitCode, stdout } = await runCommand(['ip', ...where, '-j', 'link', 'show']);
  return exitCode === 0 ? (JSON.parse(stdout || '[]') as LinkState[]) : [];
}

/**
 * Creates the missing parts of the switch: a network namespace with a bridge that connects the test hosts. Disables
 * netfilter for bridged frames in the namespace, if the kernel has br_netfilter. All steps are in one script, because
 * starting each from Node would take longer than the step itself.
 */
const SWITCH_SCRIPT = `
set -e
switch=$1 uplink=$2 port=$3 address=$4
ip netns list | grep -q "^$switch\\b" || ip netns add "$switch"
if ! ip -n "$switch" link show dev "$switch" > /dev/null 2>&1; then
  ip -n "$switch" link add "$switch" type bridge
  nsenter --net="/run/netns/$switch" sh -c \\
    'for each in /proc/sys/net/bridge/bridge-nf-call-*; do [ ! -e "$each" ] || echo 0 > "$each"; done'
fi
ip -n "$switch" link set "$switch" up
ip link show dev "$uplink" > /dev/null 2>&1 ||
  ip link add name "$uplink" type veth peer name "$port" netns "$switch"
ip -n "$switch" link set "$port" master "$switch" up
ip addr replace "$address" dev "$uplink"
ip link set "$uplink" up
`;

/**
 * Connects a test host to the switch: eth0, its address, a default route. First removes the host's blocking rules and
 * its old link, which the kernel may not have cleaned up yet after a power-off.
 */
const HOST_SCRIPT = `
set -e
switch=$1 port=$2 pid=$3 address=$4 gateway=$5 heal=$6
ip -n "$switch" link del "$port" 2> /dev/null || :
echo "$heal" | nsenter --net="/run/netns/$switch" nft -f - 2> /dev/null || :
# Like a real machine, a host keeps its MAC address, which its neighbours remember across its restart.
mac=$(printf '02:50:%02x:%02x:%02x:%02x' $(echo "$address" | cut -d / -f 1 | tr . ' '))
ip -n "$switch" link add "$port" type veth peer name eth0 address "$mac" netns "$pid"
ip -n "$switch" link set "$port" master "$switch" up
nsenter --net="/proc/$pid/ns/net" ip -batch - << END
link set lo up
addr add $address dev eth0
link set eth0 up
route add default via $gateway
END
`;

/**
 * Puts a new router between a connected test host and the switch. The router is a network namespace that takes over the
 * host's link, so cutting the host works as without it.
 */
const ROUTER_SCRIPT = `
set -e
router=$1 pid=$2 outer=$3 gateway=$4 inner=$5 host=$6 rules=$7
ip netns del "$router" 2> /dev/null || :
ip netns add "$router"
nsenter --net="/proc/$pid/ns/net" ip -batch - << END
link set eth0 down
link set eth0 name wan
link set wan netns $router
link add eth0 type veth peer name lan netns $router
addr add $host/24 dev eth0
link set eth0 up
route add default via $inner
END
nsenter --net="/run/netns/$router" sh -ec 'echo 1 > /proc/sys/net/ipv4/ip_forward; echo "$0" | nft -f -; ip -batch -' \\
  "$rules" << END
addr add $outer dev wan
addr add $inner/24 dev lan
link set wan up
link set lan up
route add default via $gateway
END
`;

/** Runs a script. If it fails, throws an error with its standard error output. */
async function runScript(what: string, script: string, ...words: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await runCommand(['sh', '-c', script, 'sh', ...words]);
  if (exitCode !== 0) throw new SkepError('INTERNAL', `cannot connect ${what}: ${stderr.trim()}`);
}

/**
 * Returns rules for the switch that let only answers through to the machine, which is the only way out. They keep their
 * own state for UDP, because not every kernel tracks the connections of a bridge.
 */
function offlineRules(uplinkPort: string, machine: string): string {
  return `
add table bridge skep_offline
flush table bridge skep_offline
table bridge skep_offline {
  set asked { type ipv4_addr . inet_service . inet_service; flags dynamic, timeout; timeout 2m; }
  chain forward {
    type filter hook forward priority 0;
    iifname "${uplinkPort}" ip protocol udp update @asked { ip daddr . udp dport . udp sport }
    oifname != "${uplinkPort}" accept
    ether type arp accept
    ip daddr ${machine} tcp flags & (syn | ack) != syn accept
    ip daddr ${machine} ip saddr . udp sport . udp dport @asked accept
    ip daddr ${machine} icmp type { echo-reply, destination-unreachable } accept
    drop
  }
}
`;
}

/**
 * Creates the missing parts of the test hosts' network: a bridge in its own network namespace, and a link to the
 * machine. The namespace is needed because the machine's firewall may drop forwarded packets, as Docker's rules do.
 */
export async function ensureSwitch(name: string, layout: Layout): Promise<void> {
  const { switchName, uplink, uplinkPort } = linkNames(name);
  const address = `${gatewayAddress(layout.subnet)}/${SUBNET_PREFIX_LENGTH}`;
  await runScript('the test hosts', SWITCH_SCRIPT, switchName, uplink, uplinkPort, address);
  if (layout.isOffline === true) {
    const input = offlineRules(uplinkPort, gatewayAddress(layout.subnet));
    await requireCommand(inSwitch(name, ['nft', '-f', '-']), { input });
  }
  if (layout.nat === undefined) return;
  // The switch is the gateway then, and drops the packets that it has no route for.
  const gateway = `${outerGateway(layout)}/${SUBNET_PREFIX_LENGTH}`;
  await requireCommand(['ip', '-n', switchName, 'addr', 'replace', gateway, 'dev', switchName]);
}

/** Removes the bridge, the routers and the machine's link, if they exist. */
export async function removeSwitch(name: string): Promise<void> {
  const { switchName, uplink } = linkNames(name);
  const script =
    'ip link del "$0"; for each in "/run/netns/$1"*; do ip netns del "$(basename "$each")"; done';
  await runCommand(['sh', '-c', script, uplink, switchName]);
}

/** Connects a test host to the bridge, through its router if it has one; `pid` is its init. */
export async function connectHost(name: string, host: string, layout: Layout, pid: number): Promise<void> {
  const { switchName, portOf, routerOf } = linkNames(name);
  const outer = outerAddress(layout, host);
  const address = `${outer}/${SUBNET_PREFIX_LENGTH}`;
  const gateway = outerGateway(layout);
  const words = [switchName, portOf(host), String(pid), address, gateway, healRules(name, host)];
  await runScript(host, HOST_SCRIPT, ...words);
  const kind = layout.nat?.[host];
  if (kind === undefined) return;
  const inner = privateAddresses(host);
  const addresses = [address, gateway, inner.router, inner.host];
  const rules = routerRules(kind, outer, inner.host);
  await runScript(`the router of ${host}`, ROUTER_SCRIPT, routerOf(host), String(pid), ...addresses, rules);
}

/** Disconnects a test host at the bridge (`up` false) or reconnects it. */
export async function setCable(name: string, host: string, up: boolean): Promise<void> {
  const { switchName, portOf } = linkNames(name);
  await requireCommand(['ip', '-n', switchName, 'link', 'set', portOf(host), up ? 'up' : 'down']);
}

export type CutDirection = 'both' | 'inbound' | 'outbound';

const ONE_WAY = ['inbound', 'outbound'] as const;
/** A table in the switch's namespace, invisible to hosts and the machine's firewall. */
const CUT_TABLE = 'bridge skep_cuts';

/** Frames from a host enter the bridge through its port; frames to it leave through the port. */
const CUT_RULES = `
add table ${CUT_TABLE}
add set ${CUT_TABLE} outbound { type ifname; }
add set ${CUT_TABLE} inbound { type ifname; }
add chain ${CUT_TABLE} forward { type filter hook forward priority 0; }
flush chain ${CUT_TABLE} forward
add rule ${CUT_TABLE} forward iifname @outbound drop
add rule ${CUT_TABLE} forward oifname @inbound drop
`;

function inSwitch(name: string, argv: readonly string[]): readonly string[] {
  return ['nsenter', `--net=/run/netns/${linkNames(name).switchName}`, ...argv];
}

/** Blocks one direction of a test host's link at the bridge. */
export async function cutOneWay(
  name: string,
  host: string,
  direction: 'inbound' | 'outbound',
): Promise<void> {
  const element = `add element ${CUT_TABLE} ${direction} { "${linkNames(name).portOf(host)}" }\n`;
  await requireCommand(inSwitch(name, ['nft', '-f', '-']), { input: CUT_RULES + element });
}

/** Returns nft commands that unblock a test host. They fail harmlessly if no cut has created the table yet. */
function healRules(name: string, host: string): string {
  const port = `{ "${linkNames(name).portOf(host)}" }`;
  // Adds the elements first, because only existing ones can be deleted.
  const lines = ONE_WAY.flatMap((direction) => [
    `add element ${CUT_TABLE} ${direction} ${port}`,
    `delete element ${CUT_TABLE} ${direction} ${port}`,
  ]);
  return `${lines.join('\n')}\n`;
}

/** Which packets of a host are dropped. */
export interface PartialCut {
  readonly direction?: CutDirection;
  /** Only those to and from this other host. */
  readonly peer?: string | undefined;
  /** Only those of TCP and UDP to this port. */
  readonly port?: number | undefined;
  readonly lossPercent?: number | undefined;
}

function partialTable(host: string): string {
  return `table bridge skep_cut_${host}`;
}

/** Adds to the host's earlier partial cuts. They are faults of the network, so they outlast a reboot. */
export async function cutPartly(name: string, host: string, cut: PartialCut): Promise<void> {
  const { direction = 'both', peer, port, lossPercent = 100 } = cut;
  const { portOf } = linkNames(name);
  const rules = (direction === 'both' ? ONE_WAY : [direction]).map((way) => {
    const [own, other] = way === 'inbound' ? ['oifname', 'iifname'] : ['iifname', 'oifname'];
    const conditions = [
      `ether type != arp ${own} "${portOf(host)}"`,
      peer !== undefined && `${other} "${portOf(peer)}"`,
      port !== undefined && `meta l4proto { tcp, udp } th dport ${port}`,
      lossPercent < 100 && `numgen random mod 100 < ${lossPercent}`,
    ];
    return `${conditions.filter(Boolean).join(' ')} drop;`;
  });
  const input = `${partialTable(host)} { chain forward { type filter hook forward priority 0; ${rules.join(' ')} }; }\n`;
  await requireCommand(inSwitch(name, ['nft', '-f', '-']), { input });
}

export async function removeCuts(name: string, host: string): Promise<void> {
  await runCommand(inSwitch(name, ['nft', `delete ${partialTable(host)}`]));
  await runCommand(inSwitch(name, ['nft', '-f', '-']), { input: healRules(name, host) });
}

interface NftListing {
  readonly nftables: readonly {
    readonly set?: { readonly name: string; readonly elem?: readonly unknown[] };
  }[];
}

/** Parses the blocked bridge ports by direction from `nft -j list table`. */
export function parseCuts(listing: string): Readonly<Record<'inbound' | 'outbound', readonly unknown[]>> {
  const { nftables } = JSON.parse(listing === '' ? '{"nftables":[]}' : listing) as NftListing;
  const elements = (name: string) => nftables.find(({ set }) => set?.name === name)?.set?.elem ?? [];
  return { inbound: elements('inbound'), outbound: elements('outbound') };
}

async function oneWayCuts(name: string): Promise<ReturnType<typeof parseCuts>> {
  const argv = ['nft', '-j', 'list', 'table', ...CUT_TABLE.split(' ')];
  const { exitCode, stdout } = await runCommand(inSwitch(name, argv));
  return parseCuts(exitCode === 0 ? stdout : '');
}

/** Returns the disconnected test hosts, and those with a blocked direction. */
export async function cutHosts(
  name: string,
  hosts: readonly string[],
): Promise<ReadonlyMap<string, 'cut' | 'cut inbound' | 'cut outbound' | 'cut partly'>> {
  const { switchName, portOf } = linkNames(name);
  const [links, { inbound, outbound }] = await Promise.all([listLinks(switchName), oneWayCuts(name)]);
  const tables = (await runCommand(inSwitch(name, ['nft', 'list', 'tables']))).stdout.split('\n');
  const cutOf = (host: string) => {
    const port = portOf(host);
    if (links.some((link) => link.ifname === port && link.flags?.includes('UP') !== true)) return 'cut';
    const noInbound = inbound.includes(port);
    const noOutbound = outbound.includes(port);
    if (noInbound && noOutbound) return 'cut';
    if (noInbound) return 'cut inbound';
    if (noOutbound) return 'cut outbound';
    return tables.includes(partialTable(host)) ? 'cut partly' : undefined;
  };
  return new Map(
    hosts.flatMap((host) => {
      const cut = cutOf(host);
      return cut === undefined ? [] : [[host, cut] as const];
    }),
  );
}

/** Returns the third bytes of the 172.30.x.0 subnets in use on the machine. */
export async function usedSubnets(): Promise<readonly number[]> {
  const text = await requireCommand(['ip', '-4', '-o', 'addr', 'show']);
  return [...text.matchAll(/inet 172\.30\.(\d+)\./g)].map((match) => Number(match[1]));
}

export function hostsFile(layout: Layout, hosts: readonly string[]): string {
  const lines = hosts.map((host) => `${outerAddress(layout, host)} ${host}`);
  return ['127.0.0.1 localhost', '::1 localhost', ...lines, ''].join('\n');
}

export function daemonHosts(hosts: readonly string[]): readonly string[] {
  return hosts.filter((host) => host !== CLIENT_HOST);
}
