import { RAFT_PORT_OFFSET } from '../../../lib/defaults.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import { splitHostPort } from '../../../lib/network/host-port.ts';
import { type ChosenPorts, encryptedPort } from '../../../lib/network/ports.ts';
import { isPublicAddress } from '../../../lib/network/public-address.ts';
import { tryPorts } from '../../../platform/try-ports.ts';
import type { Context } from '../../context.ts';
import { crossesInternet } from './core/encryption.ts';
import { knownAddresses, ufwCommands } from './core/paths.ts';
import type { PlacedServer } from './encryption.ts';
import type { ClusterUp } from './up.ts';

/** Returns the TCP ports for traffic between nodes, which should not be public (docs/operate/security.md#ports). */
function tcpPortsOf(nodes: readonly Node[], { api, transfer }: ChosenPorts): readonly number[] {
  const apis = nodes.map(({ manager }) =>
    manager?.address ? splitHostPort(manager.address, api).port : api,
  );
  const transfers = nodes.map(({ description }) => description?.transferPort ?? transfer);
  return [...new Set([...apis.flatMap((port) => [port, port + RAFT_PORT_OFFSET]), ...transfers])];
}

/** What the advice for all servers depends on. */
interface Swarm {
  readonly encrypts: boolean;
  readonly dataPathPort: number;
  readonly managerPort: number;
  readonly tcpPorts: readonly number[];
  /** All addresses from which nodes may connect. */
  readonly sources: readonly string[];
}

/** Returns a command that leaves only SSH and web sites open to machines outside the cluster. */
function closingCommand(server: PlacedServer, { sources, managerPort }: Swarm): string {
  const others = sources.filter(
    (address) => !server.facts.addresses.includes(address) && address !== server.address,
  );
  return [
    `ufw allow proto tcp to any port ${[...new Set([server.sshPort, '80', '443'])].join(',')}`,
    ...ufwCommands(others, managerPort),
    'ufw default deny incoming',
    'ufw --force enable',
  ].join(' && ');
}

function udpPorts({ facts }: PlacedServer, { encrypts, dataPathPort }: Swarm): readonly number[] {
  const encrypted = facts.hasWireguard
    ? [encryptedPort(dataPathPort, 0), encryptedPort(dataPathPort, 1)]
    : [];
  return encrypts ? encrypted : [dataPathPort, ...encrypted];
}

async function describeOpenPorts(server: PlacedServer, swarm: Swarm): Promise<string> {
  const addresses = knownAddresses(server).filter(isPublicAddress);
  const results = (await Promise.all(addresses.map((address) => tryPorts(address, swarm.tcpPorts)))).flat();
  const open = new Set(results.filter(({ reached }) => reached).map(({ port }) => port));
  if (open.size === 0) return '';
  const remedy = server.facts.ufwIsActive
    ? 'find the rules that allow them with ufw status numbered, and remove these with ufw delete'
    : closingCommand(server, swarm);
  // The UDP ports never answer a stranger, so they cannot be tested.
  const udp = udpPorts(server, swarm).join(', ');
  return `    ${server.name}: TCP ${[...open].join(', ')}, and probably UDP ${udp}\n        ${remedy}\n`;
}

function describeTraffic(addresses: readonly string[], encrypts: boolean): string {
  if (encrypts) return 'All traffic between the servers is encrypted.\n';
  if (addresses.length < 2) return '';
  const where = crossesInternet(addresses)
    ? 'crosses the internet in plain text'
    : 'stays in their private network';
  return (
    `Container traffic between the servers is not encrypted, and ${where}.\n` +
    'This includes HTTPS requests on their way to a task on another server. To encrypt it: skep swarm update --encrypt\n'
  );
}

/** Tells what others can see of the cluster: ports of nodes that this machine can reach, and container traffic. */
export async function warnOfExposure(
  { terminal }: Context,
  { servers, manager, encrypts, ports }: ClusterUp,
): Promise<void> {
  const control = manager.node.control();
  const [{ spec }, { nodes }] = await Promise.all([
    control.getCluster({ withoutTokens: true }),
    control.listNodes({}),
  ]);
  // Only the managers know the public address of a router.
  const seen = nodes.map(({ status }) => status.address).filter(isPublicAddress);
  const sources = [...new Set([...servers.flatMap(knownAddresses), ...seen])];
  const swarm = {
    encrypts,
    dataPathPort: spec.dataPathPort,
    managerPort: ports.api,
    tcpPorts: tcpPortsOf(nodes, ports),
    sources,
  };
  const lines = (await Promise.all(servers.map((server) => describeOpenPorts(server, swarm)))).join('');
  if (lines !== '') {
    terminal.writeOut(
      'These ports are open to this machine, and perhaps to the internet. Only the servers need them.\n' +
        "Close them in your provider's firewall, or on each server with ufw (apt-get install ufw), which\n" +
        `also closes the ports of other programs, except for SSH, 80 and 443:\n${lines}`,
    );
    if (servers.some(({ isReachable }) => !isReachable))
      terminal.writeOut(
        'These rules lock out a server behind a router when the address of the router changes.\n',
      );
  }
  const ofNodes = nodes.flatMap(({ description }) => description?.dataPathAddress ?? []);
  terminal.writeOut(
    describeTraffic([...new Set([...servers.map(({ address }) => address), ...ofNodes])], encrypts),
  );
}
