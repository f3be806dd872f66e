import { isPrivateAddress, markedLines, type ServerFacts } from './server-facts.ts';

/** The port at which managers accept joining nodes. */
export const MANAGER_PORT = 2377;
const CONNECT_TIMEOUT_S = 3;

/** The state of another server's port. `closed` means that packets reach the server, but no program listens. */
export type PortState = 'open' | 'closed' | 'blocked';

/** The result of connecting from one server to the manager port at each address of the other servers. */
export type PortStates = ReadonlyMap<string, PortState>;

/** Returns a shell script that tests the manager port at each address. It uses perl, which is part of every Debian. */
export function portTestScript(addresses: readonly string[]): string {
  return `for address in ${addresses.join(' ')}; do
  perl -MSocket -MErrno -e '
    $SIG{ALRM} = sub { print "skep:path=$ARGV[0] blocked\\n"; exit };
    alarm ${CONNECT_TIMEOUT_S};
    socket(my $socket, PF_INET, SOCK_STREAM, 0);
    my $done = connect($socket, pack_sockaddr_in(${MANAGER_PORT}, inet_aton($ARGV[0])));
    print "skep:path=$ARGV[0] ", $done ? "open" : $!{ECONNREFUSED} ? "closed" : "blocked", "\\n"' "$address" </dev/null &
done
wait
`;
}

export function readPortStates(output: string): PortStates {
  const lines = markedLines(output).get('path') ?? [];
  return new Map(lines.map((line) => line.split(' ') as [string, PortState]));
}

/** A server with the results of its port tests: `paths` tells which addresses of the other servers it can reach. */
export interface Neighbor {
  readonly name: string;
  readonly facts: Pick<ServerFacts, 'addresses' | 'ufwIsActive'>;
  readonly paths: PortStates;
}

/** Returns the addresses that only this server has, private ones first. */
export function candidateAddresses(
  { facts }: Pick<Neighbor, 'facts'>,
  all: readonly Pick<Neighbor, 'facts'>[],
): readonly string[] {
  const isUnique = (address: string) =>
    all.filter((each) => each.facts.addresses.includes(address)).length <= 1;
  const unique = facts.addresses.filter(isUnique);
  return [...unique.filter(isPrivateAddress), ...unique.filter((address) => !isPrivateAddress(address))];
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

/** Returns the ufw commands that allow other nodes to connect. skepd opens all other ports itself. */
export function ufwCommands(addresses: readonly string[]): readonly string[] {
  return addresses.map((address) => `ufw allow proto tcp from ${address} to any port ${MANAGER_PORT}`);
}
