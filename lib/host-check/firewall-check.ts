import { type ChosenPorts, nodePorts } from '../network/ports.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from './finding.ts';
import type { FilterChain, FirewallFacts, OtherProgramFacts } from './host-facts.ts';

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

function chainName({ family, table, name }: FilterChain): string {
  return `${family} ${table} ${name}`;
}

/** Formats ports: `2377,2378,7946/tcp`. */
function portList(chosen: ChosenPorts, protocol: 'tcp' | 'udp'): string {
  const ports = nodePorts(chosen).filter((entry) => entry.protocol === protocol);
  return `${ports.map(({ port }) => port).join(',')}/${protocol}`;
}

/** Returns commands that the user can run to let Skep's traffic through a chain that Skep does not manage. */
function commandsToOpen(chain: FilterChain, chosen: ChosenPorts): string {
  const add = `nft insert rule ${chainName(chain)}`;
  if (chain.hook === 'forward')
    return `${add} iifname '{ "skt*", "skep*" }' accept; ${add} oifname '{ "skt*", "skep*" }' accept`;
  const portSet = (protocol: 'tcp' | 'udp') => `{ ${portList(chosen, protocol).split('/')[0]} }`;
  return `${add} tcp dport '${portSet('tcp')}' accept; ${add} udp dport '${portSet('udp')}' accept; ${add} iifname '"skt*"' udp dport 53 accept`;
}

/** Checks whether packets between nodes, and to and from tasks, pass the firewall. */
export function firewallFindings(
  { nftVersion, hasIptables, chains, ufwBlocks, firewalldBlocks }: FirewallFacts,
  chosen: ChosenPorts,
  isWorker: boolean,
): readonly Finding[] {
  const subject = 'firewall';
  const nft = nftFinding(nftVersion);
  if (nft.state === 'fails') return [nft];
  if (chains === null) return [okFinding(subject, 'only root can read the firewall rules')];
  const dropping = chains.filter(({ table, policy }) => policy === 'drop' && !OWN_TABLES.includes(table));
  const shared = dropping.filter(isShared);
  const foreign = dropping.filter((chain) => !isShared(chain));
  const problems = [
    ...(firewalldBlocks ? [firewalldFinding(chosen)] : []),
    ...(ufwBlocks && !isWorker ? [ufwFinding(chosen)] : []),
    ...foreign.map((chain) => {
      const consequence =
        chain.hook === 'forward' ? 'tasks have no network access' : 'other nodes cannot reach this one';
      return errorFinding(
        subject,
        `${chainName(chain)} drops all traffic that no rule accepts: ${consequence}`,
        commandsToOpen(chain, chosen),
      );
    }),
    ...(shared.length > 0 && !hasIptables
      ? [
          errorFinding(
            subject,
            `${chainName(shared[0] as FilterChain)} drops the packets of tasks`,
            'apt-get install iptables',
          ),
        ]
      : []),
  ];
  if (problems.length > 0) return problems;
  const text =
    shared.length === 0
      ? 'no other rule drops the traffic of Skep'
      : `${shared.map(chainName).join(', ')} drop all traffic that no rule accepts; skepd adds its rules there`;
  return [okFinding(subject, text)];
}

function ufwFinding(chosen: ChosenPorts): Finding {
  const api = nodePorts(chosen).find(({ ofManagers }) => ofManagers)?.port;
  const text = `ufw is active: skepd admits the nodes of its swarm, but no new node can join through this manager`;
  return warningFinding('firewall', text, `ufw allow ${api}/tcp`);
}

function firewalldFinding(chosen: ChosenPorts): Finding {
  const ports = nodePorts(chosen).map(({ port, protocol }) => `--add-port=${port}/${protocol}`);
  const text = 'firewalld is active and blocks other nodes and the packets of tasks until it is configured';
  const commands = [
    `firewall-cmd --permanent ${ports.join(' ')}`,
    'firewall-cmd --permanent --zone=trusted --add-interface=skep0 --add-interface=skt+',
    'firewall-cmd --reload',
  ];
  return warningFinding('firewall', text, commands.join(' && '));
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
