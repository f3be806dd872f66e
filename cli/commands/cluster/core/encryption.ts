import { isPublicAddress } from '../../../../lib/network/public-address.ts';
import { markedLines } from './server-facts.ts';

export interface EncryptionFacts {
  /** The value of `--encrypt`; undefined without the flag. */
  readonly requested: boolean | undefined;
  /** Whether the existing swarm encrypts. */
  readonly isOn: boolean;
  /** The addresses of the nodes that the swarm has, and of the servers that join it. */
  readonly existing: readonly string[];
  readonly joining: readonly string[];
}

export function crossesInternet(addresses: readonly string[]): boolean {
  return addresses.length > 1 && addresses.some(isPublicAddress);
}

/**
 * Decides whether the swarm encrypts. Without the flag, encryption begins before the first packet between nodes crosses
 * the internet. A swarm whose plain packets cross it already stays as its owner left it.
 */
export function wantsEncryption({ requested, isOn, existing, joining }: EncryptionFacts): boolean {
  return requested ?? (isOn || (crossesInternet([...existing, ...joining]) && !crossesInternet(existing)));
}

/** The echo ends by itself, because the command that started it may be interrupted. */
const ECHO_LIFETIME_S = 30;
const UDP_TIMEOUT_S = 4;

/** Returns a shell script that starts to return test packets at UDP ports, and prints the ID of that process. */
export function udpEchoScript(ports: readonly number[]): string {
  return `perl -MIO::Socket::INET -MIO::Select -e '
  my $sockets = IO::Select->new(grep { $_ } map { IO::Socket::INET->new(Proto => "udp", LocalPort => $_) } @ARGV);
  if (my $pid = fork) { print "skep:echo=$pid\\n"; exit }
  close STDOUT; close STDERR; alarm ${ECHO_LIFETIME_S};
  while (my @ready = $sockets->can_read) {
    for (@ready) { $_->recv(my $packet, 64); $_->send("echo $1") if $packet =~ /^skep (.*)/ }
  }' ${ports.join(' ')} </dev/null
`;
}

/** Returns a shell script that ends the process of {@link udpEchoScript}, from the output of that script. */
export function endEchoScript(output: string): string {
  const pid = Number(markedLines(output).get('echo')?.[0]);
  return pid > 1 ? `if [ "$(cat /proc/${pid}/comm 2>/dev/null)" = perl ]; then kill ${pid}; fi` : ':';
}

/** Returns a shell script that sends test packets to each `address:port`, and prints those that never answer. */
export function udpTestScript(endpoints: readonly string[]): string {
  return `perl -MSocket -MIO::Select -e '
  my %silent = map { $_ => 1 } @ARGV;
  socket(my $socket, PF_INET, SOCK_DGRAM, 0);
  for (1 .. ${UDP_TIMEOUT_S} * 5) {
    for (keys %silent) { my ($host, $port) = split /:/; send($socket, "skep $_", 0, pack_sockaddr_in($port, inet_aton($host))) }
    while (%silent && IO::Select->new($socket)->can_read(0.2)) {
      recv($socket, my $packet, 64, 0);
      $packet =~ /^echo (.*)/ ? delete $silent{$1} : last;
    }
  }
  print "skep:silent=$_\\n" for sort keys %silent' ${endpoints.join(' ')} </dev/null
`;
}

export function readSilentEndpoints(output: string): readonly string[] {
  return markedLines(output).get('silent') ?? [];
}
