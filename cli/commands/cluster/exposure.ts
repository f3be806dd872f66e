import { DEFAULT_PORTS } from '../../../lib/network/ports.ts';
import { tryPorts } from '../../../platform/try-ports.ts';
import type { Context } from '../../context.ts';
import { ufwCommands } from './core/paths.ts';
import { isPrivateAddress } from './core/server-facts.ts';
import type { Server } from './servers.ts';

/** TCP ports for traffic between nodes, which should not be public (docs/start/install.md#ports). */
const NODE_PORTS = [2377, 2378, 7946];

const NOT_ENCRYPTED =
  'Container traffic between the servers is not encrypted, including HTTPS requests on their way to a task on ' +
  'another server, so use a private network (docs/start/servers.md#firewalls).\n';

/** Returns a command that leaves only SSH and web sites open to machines outside the cluster. */
function closingCommand(server: Server, all: readonly Server[]): string {
  const others = all.filter((each) => each !== server).flatMap(({ facts }) => facts.addresses);
  return [
    `ufw allow proto tcp to any port ${[...new Set([server.sshPort, '80', '443'])].join(',')}`,
    ...ufwCommands(others),
    'ufw default deny incoming',
    'ufw --force enable',
  ].join(' && ');
}

async function describeOpenPorts(server: Server, all: readonly Server[]): Promise<string> {
  const addresses = server.facts.addresses.filter((address) => !isPrivateAddress(address));
  const results = (await Promise.all(addresses.map((address) => tryPorts(address, NODE_PORTS)))).flat();
  const open = new Set(results.filter(({ reached }) => reached).map(({ port }) => port));
  if (open.size === 0) return '';
  const remedy = server.facts.ufwIsActive
    ? 'find the rules that allow them with ufw status numbered, and remove these with ufw delete'
    : closingCommand(server, all);
  // The UDP port never answers, so it cannot be tested.
  return `    ${server.name}: TCP ${[...open].join(', ')}, and probably UDP ${DEFAULT_PORTS.dataPath}\n        ${remedy}\n`;
}

/** Tells what others can see of the cluster: ports of nodes that this machine can reach, and container traffic. */
export async function warnOfExposure({ terminal }: Context, servers: readonly Server[]): Promise<void> {
  const lines = (await Promise.all(servers.map((server) => describeOpenPorts(server, servers)))).join('');
  if (lines !== '') {
    terminal.writeOut(
      'These ports are open to this machine, and perhaps to the internet. Only the servers need them.\n' +
        "Close them in your provider's firewall, or on each server with ufw (apt-get install ufw), which\n" +
        `also closes the ports of other programs, except for SSH, 80 and 443:\n${lines}`,
    );
  }
  if (servers.length > 1) terminal.writeOut(NOT_ENCRYPTED);
}
