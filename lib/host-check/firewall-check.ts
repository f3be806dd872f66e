import { OVERLAY_LINK, TASK_LINK_PREFIX } from '../network/link-names.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from './finding.ts';
import {
  type FirewallUse,
  firewallNeeds,
  NEW_NODE,
  type Need,
  NO_DOMAINS,
  WEB_PORTS,
} from './firewall-needs.ts';
import type { FilterChain, FirewallFacts, OtherProgramFacts } from './host-facts.ts';
import { outcomesOf, type Packet } from './nft-verdict.ts';

/** The nftables version of Ubuntu 22.04. Earlier versions cannot map a published port to another address and port. */
const OLDEST_NFT = [1, 0, 2] as const;
const NEWER_SYSTEM = 'upgrade to Debian 12, Ubuntu 22.04, or another system with nftables 1.0.2 or newer';

/** Checks whether `nft` supports the rules of the routing mesh. `version` is null when it is not installed. */
export function nftFinding(version: string | null): Finding {
  const subject = 'firewall';
  if (version === null)
    return errorFinding(subject, 'nft is not installed: no port is published', 'apt-get install nftables');
  if (!isOlderThan(version, OLDEST_NFT)) return okFinding(subject, `nft ${version}`);
  const text = `nft ${version} is older than ${OLDEST_NFT.join('.')} and rejects the rules for services and published ports`;
  return errorFinding(subject, text, NEWER_SYSTEM);
}

const OWN_TABLES = ['skep', 'skep_encryption', 'skep_guard', 'skep_probes'];
/** The iptables table that ufw and Docker write to; Skep adds rules there too. */
const SHARED_TABLE = 'filter';

function isShared({ family, table }: FilterChain): boolean {
  return table === SHARED_TABLE && (family === 'ip' || family === 'ip6');
}

/** Reports whether Skep's packets pass a chain in which Skep has no rules. */
export function isForeign(chain: FilterChain): boolean {
  return (
    ['ip', 'ip6', 'inet'].includes(chain.family) && !OWN_TABLES.includes(chain.table) && !isShared(chain)
  );
}

function chainName({ family, table, name }: FilterChain): string {
  return `${family} ${table} ${name}`;
}

function outcomesIn({ family, name, content = { rules: {}, sets: {} } }: FilterChain, packet: Packet) {
  return outcomesOf(content, name, family === 'ip6' ? { ...packet, version: 'ipv6' } : packet);
}

function isDropped(chain: FilterChain, packet: Packet): boolean {
  const outcomes = outcomesIn(chain, packet);
  return !outcomes.has('accept') && (chain.policy === 'drop' || !outcomes.has('end'));
}

/** Returns the name of a forward chain whose rules are known, and let nothing pass between tasks and the overlay. */
export function chainThatCutsOff(chains: readonly FilterChain[]): string | undefined {
  const task = `${TASK_LINK_PREFIX}0`;
  const packets = [
    { from: task, to: OVERLAY_LINK },
    { from: OVERLAY_LINK, to: task },
  ];
  const found = chains.find(
    (chain) =>
      chain.family !== 'ip6' &&
      chain.content !== undefined &&
      packets.every((packet) => isDropped(chain, packet)),
  );
  return found && chainName(found);
}

/** Returns the needs whose packets a chain drops for certain. */
function unmetNeeds(chain: FilterChain, needs: readonly Need[]): readonly Need[] {
  // Nodes talk to each other and answer DNS over IPv4.
  if (chain.family === 'ip6' && chain.hook === 'input') return [];
  return needs.filter(
    ({ hook, packets }) =>
      hook === chain.hook && packets.some((all) => all.every((packet) => isDropped(chain, packet))),
  );
}

function unmetFinding(name: string, needs: readonly Need[], remedy: string): Finding {
  const losses = [...new Set(needs.map(({ loss }) => loss))].join('; ');
  const finding = needs.some(({ state }) => state === 'fails') ? errorFinding : warningFinding;
  return finding('firewall', `${name} drops packets of Skep: ${losses}`, remedy);
}

/** Returns unmet needs in groups, so that a command with a placeholder is separate from one that can be copied. */
function byCommand(needs: readonly Need[]): readonly (readonly Need[])[] {
  return [...Map.groupBy(needs, ({ isForNewNode }) => isForNewNode === true).values()];
}

function nftCommand(chain: FilterChain, needs: readonly Need[]): string {
  const commands = needs.flatMap(({ packets, matches }) => {
    // At the end of the chain, a rule leaves the user's lists of blocked clients in force.
    const verb = packets.flat().every((packet) => outcomesIn(chain, packet).has('end')) ? 'add' : 'insert';
    return matches.map((match) => `${verb} rule ${chainName(chain)} ${match} accept`);
  });
  return `nft '${commands.join('; ')}'  # and keep the rules in /etc/nftables.conf`;
}

function firewalldCommand(needs: readonly Need[]): string {
  const options = needs.flatMap(({ zoneOptions = [] }) => zoneOptions);
  const trust = '--zone=trusted --add-interface=skep0 --add-interface=skep-wg+ --add-interface=skt+';
  const changes = [
    ...(options.length === 0 ? [] : [options.join(' ')]),
    ...(needs.some(({ zoneOptions }) => zoneOptions === undefined) ? [trust] : []),
  ];
  return [...changes.map((change) => `firewall-cmd --permanent ${change}`), 'firewall-cmd --reload'].join(
    ' && ',
  );
}

function foreignFindings(chains: readonly FilterChain[], needs: readonly Need[]): readonly Finding[] {
  const isFirewalld = ({ table }: FilterChain) => table === 'firewalld';
  const ofFirewalld = new Set(chains.filter(isFirewalld).flatMap((chain) => unmetNeeds(chain, needs)));
  return [
    ...byCommand([...ofFirewalld]).map((unmet) => unmetFinding('firewalld', unmet, firewalldCommand(unmet))),
    ...chains
      .filter((chain) => !isFirewalld(chain))
      .flatMap((chain) =>
        byCommand(unmetNeeds(chain, needs)).map((unmet) =>
          unmetFinding(chainName(chain), unmet, nftCommand(chain, unmet)),
        ),
      ),
  ];
}

/** Checks the ports that skepd does not open in the rules of iptables and ufw, because they are not for its nodes. */
function iptablesFindings({ hasUfw, openPorts }: FirewallFacts, use: FirewallUse): readonly Finding[] {
  const isClosed = (port: number) =>
    openPorts?.every(([first, last]) => port < first || port > last) === true;
  const { api } = use.ports;
  const web = use.hasDomains ? WEB_PORTS.filter(isClosed).join(',') : '';
  const name = hasUfw ? 'ufw' : 'iptables';
  const joining = warningFinding(
    'firewall',
    `${name} is active: skepd admits the nodes of its swarm, but no new node can join through this manager`,
    hasUfw
      ? `ufw allow proto tcp from ${NEW_NODE} to any port ${api}`
      : `iptables -I INPUT -s ${NEW_NODE} -p tcp --dport ${api} -j ACCEPT`,
  );
  const domains = warningFinding(
    'firewall',
    `no rule of ${name} opens ${web}/tcp: ${NO_DOMAINS}`,
    hasUfw ? `ufw allow ${web}/tcp` : `iptables -I INPUT -p tcp -m multiport --dports ${web} -j ACCEPT`,
  );
  return [...(!use.isWorker && isClosed(api) ? [joining] : []), ...(web === '' ? [] : [domains])];
}

/** Checks whether packets between nodes, and to and from tasks, pass the firewall. */
export function firewallFindings(facts: FirewallFacts, use: FirewallUse): readonly Finding[] {
  const { nftVersion, hasIptables, chains } = facts;
  const subject = 'firewall';
  const nft = nftFinding(nftVersion);
  if (nft.state === 'fails') return [nft];
  if (chains === null) return [okFinding(subject, 'only root can read the firewall rules')];
  const shared = chains.filter((chain) => chain.policy === 'drop' && isShared(chain));
  const problems = [
    ...foreignFindings(chains.filter(isForeign), firewallNeeds(use)),
    ...iptablesFindings(facts, use),
    ...(hasIptables ? [] : shared.slice(0, 1)).map((chain) =>
      errorFinding(subject, `${chainName(chain)} drops the packets of tasks`, 'apt-get install iptables'),
    ),
  ];
  if (problems.length > 0) return problems;
  const text =
    shared.length === 0
      ? 'found no rule that drops the traffic of Skep'
      : `${shared.map(chainName).join(', ')} drop all traffic that no rule accepts; skepd adds its rules there`;
  return [okFinding(subject, text)];
}

/** Returns a shell command that writes `text` to the configuration file `path`, and then runs `command`. */
function dropIn(path: string, text: string, command: string): string {
  const folder = path.slice(0, path.lastIndexOf('/'));
  return `mkdir -p ${folder} && printf '${text}' > ${path} && ${command}`;
}

const CONFIGURE_NETWORKD = dropIn(
  '/etc/systemd/networkd.conf.d/50-skep.conf',
  '[Network]\\nManageForeignRoutingPolicyRules=no\\nManageForeignRoutes=no\\n',
  'systemctl restart systemd-networkd',
);
const CONFIGURE_NETWORK_MANAGER = dropIn(
  '/etc/NetworkManager/conf.d/50-skep.conf',
  '[keyfile]\\nunmanaged-devices+=interface-name:skep*;interface-name:skt*\\n',
  'systemctl reload NetworkManager',
);

export function otherProgramFindings(programs: OtherProgramFacts): readonly Finding[] {
  const { docker, networkdRemovesRules, networkManagerTakesInterfaces } = programs;
  const networkd =
    'removes the rules of the routing mesh whenever it starts; skepd restores them within seconds';
  const networkManager = 'manages the network interfaces of tasks as if they were its own';
  return [
    docker
      ? okFinding('docker', 'runs beside Skep, with separate images, containers and networks')
      : okFinding('docker', 'Docker is not running on this machine'),
    ...(networkdRemovesRules ? [warningFinding('systemd-networkd', networkd, CONFIGURE_NETWORKD)] : []),
    ...(networkManagerTakesInterfaces
      ? [warningFinding('NetworkManager', networkManager, CONFIGURE_NETWORK_MANAGER)]
      : []),
  ];
}

/** Reports whether a version such as `6.1.0-28-amd64` is before `oldest`; false if it does not start with a number. */
export function isOlderThan(version: string, oldest: readonly number[]): boolean {
  const numbers = /^\d+(?:\.\d+)*/.exec(version)?.[0].split('.').map(Number);
  if (numbers === undefined) return false;
  const different = oldest.findIndex((number, index) => (numbers[index] ?? 0) !== number);
  return different !== -1 && (numbers[different] ?? 0) < (oldest[different] ?? 0);
}
