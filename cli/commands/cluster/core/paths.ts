import { UsageError } from '../../../../lib/errors.ts';
import { parseAddress } from '../../../../lib/network/ip-address.ts';
import { isPublicAddress } from '../../../../lib/network/public-address.ts';
import { markedLines, type Refusal, type ServerFacts } from './server-facts.ts';

const CONNECT_TIMEOUT_S = 3;

/** The state of another server's port. `closed` means that packets reach the server, but no program listens. */
export type PortState = 'open' | 'closed' | 'blocked';

/** The result of connecting from one server to the manager port at each address of the other servers. */
export type PortStates = ReadonlyMap<string, PortState>;

/** Returns a shell script that tests the manager port at each address. It uses perl, which is part of every Debian. */
export function portTestScript(addresses: readonly string[], managerPort: number): string {
  return `for address in ${addresses.join(' ')}; do
  perl -MSocket -MErrno -e '
    $SIG{ALRM} = sub { print "skep:path=$ARGV[0] blocked\\n"; exit };
    alarm ${CONNECT_TIMEOUT_S};
    socket(my $socket, PF_INET, SOCK_STREAM, 0);
    my $done = connect($socket, pack_sockaddr_in(${managerPort}, inet_aton($ARGV[0])));
    print "skep:path=$ARGV[0] ", $done ? "open" : $!{ECONNREFUSED} ? "closed" : "blocked", "\\n"' "$address" </dev/null &
done
wait
`;
}

export function readPortStates(output: string): PortStates {
  const lines = markedLines(output).get('path') ?? [];
  return new Map(lines.map((line) => line.split(' ') as [string, PortState]));
}

/** What is known about the addresses of a server. */
export interface Addressed {
  readonly facts: Pick<ServerFacts, 'addresses' | 'ufwIsActive'>;
  /** The IPv4 address to which ssh connected. Behind NAT, it is on no interface. */
  readonly sshAddress?: string | undefined;
  /** The address that the server has in the swarm, or that the user chose for it. */
  readonly fixedAddress?: string | undefined;
}

/** A server with the results of its port tests: `paths` tells which addresses of the other servers it can reach. */
export interface Neighbor extends Addressed {
  readonly name: string;
  readonly paths: PortStates;
  /** Whether it is a node of the swarm already. */
  readonly isMember?: boolean;
}

/** Returns all addresses under which other machines may see a server. */
export function knownAddresses({ facts, sshAddress, fixedAddress }: Addressed): readonly string[] {
  // At a loopback address, ssh went through a forwarded port, which other servers cannot use.
  const outer = [sshAddress ?? [], fixedAddress ?? []]
    .flat()
    .filter((address) => !address.startsWith('127.'));
  return [...new Set([...facts.addresses, ...outer])];
}

/** Returns the fixed address of a server, or else those that only it has: private ones first, that of ssh last. */
export function candidateAddresses(server: Addressed, all: readonly Addressed[]): readonly string[] {
  if (server.fixedAddress !== undefined) return [server.fixedAddress];
  const isUnique = (address: string) =>
    all.filter((each) => knownAddresses(each).includes(address)).length <= 1;
  const own = server.facts.addresses;
  const ordered = new Set([...own.filter((address) => !isPublicAddress(address)), ...knownAddresses(server)]);
  return [...ordered].filter(isUnique);
}

export interface ChosenAddress {
  readonly address: string;
  /** The names of the servers that cannot reach this address. */
  readonly blocked: readonly string[];
}

/** Returns the address that the most other servers can reach; undefined when the server has no unique address. */
export function chooseAddress(server: Neighbor, all: readonly Neighbor[]): ChosenAddress | undefined {
  const others = all.filter((each) => each !== server);
  const choices = candidateAddresses(server, all).map((address) => ({
    address,
    blocked: others.filter(({ paths }) => paths.get(address) === 'blocked').map(({ name }) => name),
  }));
  return choices.toSorted((left, right) => left.blocked.length - right.blocked.length)[0];
}

/** How a server takes part in the swarm, or why it cannot. Only a server that all others reach can be a manager. */
export type Path =
  { readonly address: string; readonly isReachable: boolean } | { readonly refusal: Refusal };

const OPEN_PORTS =
  'allow the ports in docs/operate/security.md#ports between the servers, including in the firewall of your provider';

function memberRefusal(server: Neighbor, all: readonly Neighbor[]): Refusal | undefined {
  const member = all.find(
    (each) =>
      each.isMember === true &&
      server.paths.get(each.fixedAddress ?? '') === 'blocked' &&
      // A member that the other members cannot reach either is behind a router, and connects to the new server itself.
      !all.some((other) => other.isMember === true && other.paths.get(each.fixedAddress ?? '') === 'blocked'),
  );
  if (member === undefined) return undefined;
  const other = knownAddresses(member).find(
    (address) => (server.paths.get(address) ?? 'blocked') !== 'blocked',
  );
  return {
    reason: `it cannot reach ${member.name} at ${member.fixedAddress}, which is its address in the swarm`,
    help:
      other === undefined
        ? OPEN_PORTS
        : `first restart the daemon of ${member.name} with --advertise-addr ${other} (docs/start/nat.md)`,
  };
}

/** Decides how a server is connected. With encryption, it is enough that of each two servers one reaches the other. */
export function findPath(
  server: Neighbor,
  all: readonly Neighbor[],
  encrypts: boolean,
  managerPort: number,
): Path {
  const choice = chooseAddress(server, all);
  if (choice === undefined) {
    const help = `name one with --advertise-addr ${server.name}=ADDRESS`;
    return { refusal: { reason: 'it has no unique IPv4 address', help } };
  }
  const { address, blocked } = choice;
  if (server.isMember === true) return { address, isReachable: blocked.length === 0 };
  const refusal = memberRefusal(server, all);
  if (refusal !== undefined) return { refusal };
  if (blocked.length === 0) return { address, isReachable: true };
  const tried = candidateAddresses(server, all).join(' or ');
  const reason = `${blocked.join(' and ')} cannot reach ${tried} on port ${managerPort}`;
  if (server.facts.addresses.some(isPublicAddress)) return { refusal: { reason, help: OPEN_PORTS } };
  const reachesAll = all
    .filter(({ name }) => blocked.includes(name))
    .every(
      (other) => (server.paths.get(chooseAddress(other, all)?.address ?? '') ?? 'blocked') !== 'blocked',
    );
  if (reachesAll && encrypts) return { address, isReachable: false };
  const remedy = reachesAll
    ? 'a worker behind an ordinary router needs --encrypt'
    : `name a public address with --advertise-addr ${server.name}=ADDRESS; of any two servers, one has to reach the other`;
  return { refusal: { reason, help: `${OPEN_PORTS}; ${remedy}` } };
}

/** Parses the values of `--advertise-addr`; returns the addresses by the name of the server. Throws UsageError. */
export function readChosenAddresses(
  entries: readonly string[],
  names: readonly string[],
): ReadonlyMap<string, string> {
  const chosen = entries.map((entry) => {
    const [, written, address = ''] = /^(.*)=(.*)$/.exec(entry) ?? [];
    const [name, ...others] = names.filter(
      (each) => each === written || each.replace(/^.*@/, '') === written,
    );
    const isUsable = parseAddress(address) !== undefined && !/^(0|127)\./.test(address);
    if (name !== undefined && others.length === 0 && isUsable) return [name, address] as const;
    throw new UsageError(
      `invalid value "${entry}" for --advertise-addr`,
      `write SERVER=ADDRESS, with an IPv4 address and one of the servers ${names.join(', ')}`,
    );
  });
  return new Map(chosen);
}

/** Returns the ufw commands that allow other nodes to connect. skepd opens all other ports itself. */
export function ufwCommands(addresses: readonly string[], managerPort: number): readonly string[] {
  return addresses.map((address) => `ufw allow proto tcp from ${address} to any port ${managerPort}`);
}
