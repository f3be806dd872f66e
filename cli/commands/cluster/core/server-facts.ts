import { RAFT_PORT_OFFSET } from '../../../../lib/defaults.ts';
import {
  defaultPorts,
  overlayConflict,
  PORTS_BESIDE_DOCKER,
  showsDockerSwarm,
} from '../../../../lib/network/beside-docker.ts';
import { blockContains, parseAddress } from '../../../../lib/network/ip-address.ts';
import { type ChosenPorts, DEFAULT_PORTS } from '../../../../lib/network/ports.ts';
import { withoutInput } from '../../../../lib/text/shell-script.ts';

/** A program that listens on a port that Skep needs. */
export interface PortHolder {
  readonly port: number;
  readonly program: string;
}

export interface ServerFacts {
  readonly hostname: string;
  /** As Debian names it: amd64, arm64. */
  readonly architecture: string;
  readonly kernel: string;
  readonly hasApt: boolean;
  readonly hasSystemd: boolean;
  /** The installed version of Skep; empty when the package is missing, removed or not configured. */
  readonly version: string;
  readonly freeKibibytes: number;
  readonly ufwIsActive: boolean;
  readonly hasWireguard: boolean;
  /** The IPv4 addresses of the server, starting with the source address of its default route. */
  readonly addresses: readonly string[];
  readonly holders: readonly PortHolder[];
}

const MARK = 'skep:';
const PORTS = [DEFAULT_PORTS, PORTS_BESIDE_DOCKER].flatMap(neededPorts);

function neededPorts({ api, transfer, dataPath }: ChosenPorts): readonly number[] {
  return [api, api + RAFT_PORT_OFFSET, transfer, dataPath];
}

/** How a user gets root access: the user is root, sudo needs no password, sudo needs one, or there is no access. */
export type RootAccess = 'is-root' | 'sudo' | 'password' | 'none';

/**
 * A shell script that prints {@link ServerFacts}; it must run as root. Each line starts with `skep:`, to tell it from
 * the output of the user's shell profile.
 */
export const FACTS_SCRIPT = `
say() { printf '${MARK}%s=%s\\n' "$1" "$2"; }
has() { command -v "$1" >/dev/null 2>&1; }
say hostname "$(hostname)"
say architecture "$(dpkg --print-architecture 2>/dev/null || uname -m)"
say kernel "$(uname -r)"
has apt-get && say apt yes
[ -d /run/systemd/system ] && say systemd yes
say version "$(dpkg-query --show --showformat='\${db:Status-Status} \${Version}' skep 2>/dev/null | sed -En 's/^(installed|triggers-[a-z]*) //p')"
say free "$(df --portability --block-size=1024 /var/lib | awk 'NR == 2 { print $4 }')"
has ufw && ufw status 2>/dev/null | grep -q '^Status: active' && say ufw yes
unshare --net ip link add probe type wireguard 2>/dev/null && say wireguard yes
ip -4 route get 192.0.2.255 2>/dev/null | sed -n 's/.* src \\([0-9.]*\\).*/${MARK}address=\\1/p'
ip -4 -oneline address show scope global up | awk '$2 !~ /^(docker|br-|veth|virbr|cni|flannel|skep|skt|tailscale)/ { sub("/.*", "", $4); print "${MARK}address=" $4 }'
ss --no-header --listening --numeric --tcp --udp --processes 2>/dev/null | awk '{
  port = $5; sub(".*:", "", port); program = $7; sub("^users:\\\\(\\\\(\\"", "", program); sub("\\".*", "", program)
  if (port ~ /^(${PORTS.join('|')})$/) print "${MARK}holder=" port " " program }' | sort -u
exit 0
`;

/** Prints {@link RootAccess} and the port of sshd. If no password is needed, also prints the facts, to avoid a second command over SSH. */
export const FIRST_SCRIPT = `
if [ "$(id -u)" = 0 ]; then access=is-root root=
elif ! command -v sudo >/dev/null; then access=none
elif sudo -n true 2>/dev/null; then access=sudo root='sudo -n'
else access=password; fi
echo "skep:access=$access"
echo "skep:sshPort=\${SSH_CONNECTION##* }"
case $access in is-root | sudo) $root sh -s <<'END'
${withoutInput(FACTS_SCRIPT)}
END
esac`;

/** Parses the `skep:NAME=VALUE` lines in the output of a script; returns all values of each name. */
export function markedLines(output: string): ReadonlyMap<string, readonly string[]> {
  const values = new Map<string, string[]>();
  for (const line of output.split('\n')) {
    const [, name, value] = /^skep:(\w+)=(.*)$/.exec(line.trimEnd()) ?? [];
    if (name !== undefined && value !== undefined) values.set(name, [...(values.get(name) ?? []), value]);
  }
  return values;
}

export function readServerFacts(output: string): ServerFacts | undefined {
  const values = markedLines(output);
  const first = (name: string) => values.get(name)?.[0] ?? '';
  if (first('architecture') === '') return undefined;
  return {
    hostname: first('hostname'),
    architecture: first('architecture'),
    kernel: first('kernel'),
    hasApt: first('apt') !== '',
    hasSystemd: first('systemd') !== '',
    version: first('version'),
    freeKibibytes: Number(first('free')),
    ufwIsActive: first('ufw') !== '',
    hasWireguard: first('wireguard') !== '',
    addresses: [...new Set(values.get('address'))],
    holders: (values.get('holder') ?? []).map((text) => {
      const [port = '', program = ''] = text.split(' ');
      return { port: Number(port), program };
    }),
  };
}

/** Why a server cannot become a node, and what would help. */
export interface Refusal {
  readonly reason: string;
  readonly help: string;
}

const OLDEST_KERNEL = [5, 12] as const;
const NEEDED_KIBIBYTES = 1024 * 1024;
/** Programs that may use the ports: Skep's processes, and the kernel, whose sockets have no program name. */
const ALLOWED_PROGRAMS = ['skepd', 'node', 'haproxy', ''];

/** Returns why Skep cannot be installed on a server; undefined when it can. */
export function refusalOf(facts: ServerFacts): Refusal | undefined {
  const [major = 0, minor = 0] = facts.kernel.split('.').map(Number);
  if (!facts.hasApt || !facts.hasSystemd) {
    const reason = facts.hasApt ? 'systemd is not running' : 'apt-get is not installed';
    return { reason, help: 'use Debian 12, Ubuntu 22.04, or a later version of either' };
  }
  if (major < OLDEST_KERNEL[0] || (major === OLDEST_KERNEL[0] && minor < OLDEST_KERNEL[1])) {
    return { reason: `its kernel ${facts.kernel} is older than 5.12`, help: 'upgrade the system' };
  }
  // Disk space is checked only before the first installation.
  if (facts.version !== '') return undefined;
  if (facts.freeKibibytes < NEEDED_KIBIBYTES) {
    return { reason: 'less than 1 GB is free in /var/lib', help: 'free some disk space' };
  }
  return undefined;
}

/** Returns why a server cannot enter a swarm with these ports; undefined when it can. */
export function portRefusalOf({ holders, version }: ServerFacts, ports: ChosenPorts): Refusal | undefined {
  const hasDockerSwarm = showsDockerSwarm(holders);
  const conflict = hasDockerSwarm ? overlayConflict(ports.dataPath) : undefined;
  // An installed daemon may have options for other ports, and checks them itself.
  if (conflict !== undefined || version !== '') return conflict;
  const needed = neededPorts({ ...defaultPorts(hasDockerSwarm, ports.api), dataPath: ports.dataPath });
  const holder = holders.find(
    ({ port, program }) => needed.includes(port) && !ALLOWED_PROGRAMS.includes(program),
  );
  if (holder === undefined) return undefined;
  const help = `stop ${holder.program}, or configure it to use another port`;
  return { reason: `${holder.program} uses port ${holder.port}`, help };
}

const PRIVATE_BLOCKS = [
  { first: parseAddress('10.0.0.0') as number, prefixLength: 8 },
  { first: parseAddress('172.16.0.0') as number, prefixLength: 12 },
  { first: parseAddress('192.168.0.0') as number, prefixLength: 16 },
  { first: parseAddress('100.64.0.0') as number, prefixLength: 10 },
];

export function isPrivateAddress(address: string): boolean {
  const parsed = parseAddress(address);
  return parsed !== undefined && PRIVATE_BLOCKS.some((block) => blockContains(block, parsed));
}
