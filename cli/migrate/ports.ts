// What the kernel of a server keeps of a published port that changes hands.

import { describeError } from '../../lib/errors.ts';
import type { Server } from '../commands/cluster/servers.ts';
import type { DockerPort } from './core/docker-objects.ts';
import type { Move } from './core/record.ts';
import type { Session } from './session.ts';
import { run, sh } from './shell.ts';
import { forEach, until } from './waiting.ts';

const LIST_RULES = 'iptables --wait --table nat --list-rules DOCKER-INGRESS || true';

/**
 * Deletes the tracked UDP flows to the ports in its arguments, at IPv4 addresses of the server. Few servers have the
 * program conntrack, and every Debian has perl. The numbers are from linux/netfilter/nfnetlink_conntrack.h.
 */
const END_FLOWS = String.raw`
my ($INET, $NETLINK, $DATAGRAM, $NETFILTER, $UDP, $ENOENT) = (2, 16, 2, 12, 17, 2);
my ($ERROR, $DONE, $GET, $DELETE, $DUMP, $ACKNOWLEDGE) = (2, 3, 0x101, 0x102, 0x301, 5);
my ($ORIGINAL, $IP, $DESTINATION, $PROTOCOL, $NUMBER, $PORT) = (1, 1, 2, 2, 1, 3);
socket(my $kernel, $NETLINK, $DATAGRAM, $NETFILTER) or die "$!\n";
sub ask {
  my ($type, $flags, $body, $each) = @_;
  send($kernel, pack("L S S x8 C x3 a*", 20 + length($body), $type, $flags, $INET, $body), 0) or die "$!\n";
  while (sysread($kernel, my $messages, 65536)) {
    while (my ($length, $kind, $code) = unpack("L S x10 l", $messages)) {
      $! = -$code;
      return $code == 0 || $code == -$ENOENT || die "$!\n" if $kind == $ERROR || $kind == $DONE;
      $each->(substr(substr($messages, 0, $length, ""), 20));
      last if $messages eq "";
    }
  }
  die "$!\n";
}
sub field {
  my ($bytes, $wanted, @inner) = @_;
  return $bytes unless $wanted;
  while (my ($length, $type) = unpack("S S", $bytes)) {
    return field(substr($bytes, 4, $length - 4), @inner) if ($type & 0x3fff) == $wanted;
    substr($bytes, 0, ($length + 3) & ~3, "");
  }
  return "";
}
my %ports = map { pack("n", $_) => 1 } @ARGV;
my @flows;
alarm 30;
ask($GET, $DUMP, "", sub {
  my $tuple = field($_[0], $ORIGINAL);
  return unless ord(field($tuple, $PROTOCOL, $NUMBER)) == $UDP && $ports{field($tuple, $PROTOCOL, $PORT)};
  socket(my $probe, $INET, $DATAGRAM, 0) or die "$!\n";
  push @flows, $_[0] if bind($probe, pack("S x2 a4 x8", $INET, field($tuple, $IP, $DESTINATION)));
});
ask($DELETE, $ACKNOWLEDGE, $_) for @flows;`;

export function endFlowsScript(ports: readonly number[]): string {
  return sh`perl -e ${END_FLOWS} ${ports.map(String)}`;
}

/** The kernel translates only the first packet of a flow, so a client that keeps sending would never reach the new owner. */
async function endFlows({ warn }: Session, server: Server, ports: readonly DockerPort[]): Promise<void> {
  const numbers = ports.flatMap(({ Protocol, PublishedPort }) => (Protocol === 'udp' && PublishedPort) || []);
  if (numbers.length === 0) return;
  await run(server, 'redirect the present clients of UDP ports', endFlowsScript(numbers)).catch((thrown) =>
    warn(
      `${describeError(thrown)}; run there for each of ${numbers.join(', ')}: conntrack -D -p udp --dport PORT`,
    ),
  );
}

async function awaitRules(server: Server, ports: readonly DockerPort[], areWanted: boolean): Promise<void> {
  const ofMesh = ports.filter(({ PublishMode }) => PublishMode !== 'host');
  if (ofMesh.length === 0) return;
  const state = areWanted ? 'has not opened' : 'still holds';
  await until(async () => {
    const rules = await run(server, "read Docker's rules", LIST_RULES);
    return ofMesh
      .filter(
        ({ Protocol, PublishedPort }) =>
          rules.includes(`-m ${Protocol} --dport ${PublishedPort} `) !== areWanted,
      )
      .map(
        ({ Protocol, PublishedPort }) =>
          `Docker on ${server.name} ${state} port ${PublishedPort}/${Protocol}`,
      );
  });
}

/** Waits until Docker's routing mesh has let go of the ports on the servers that it shares with Skep. */
export async function awaitReleasedPorts(session: Session, { services }: Move): Promise<void> {
  const ports = services.flatMap(({ docker }) => docker.Endpoint?.Ports ?? []);
  const shared = [...session.dockerMachines].filter(([id]) => session.neighbours.has(id));
  await forEach(shared, async ([, { server }]) => {
    await awaitRules(server, ports, false);
    await endFlows(session, server, ports);
  });
}

/** Leads the clients of UDP ports to Docker's tasks, which run again. Unlike Skep, Docker does not do that itself. */
export async function returnUdpClients(session: Session, { services }: Move): Promise<void> {
  const ports = services
    .filter(({ tasks }) => tasks.length > 0)
    .flatMap(({ docker }) => docker.Endpoint?.Ports ?? [])
    .filter(({ Protocol }) => Protocol === 'udp');
  await forEach(session.dockerMachines.values(), async ({ server }) => {
    await awaitRules(server, ports, true).catch((thrown) => session.warn(describeError(thrown)));
    await endFlows(session, server, ports);
  });
}
