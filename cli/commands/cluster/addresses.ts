import { SkepError } from '../../../lib/errors.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags } from '../../flag-values.ts';
import { confirm } from '../confirm.ts';
import {
  chooseAddress,
  knownAddresses,
  type Neighbor,
  portTestScript,
  readPortStates,
  ufwCommands,
} from './core/paths.ts';
import { forEachServer, type Server } from './servers.ts';

/** A server with the results of its port tests. */
export type ProbedServer = Server & Neighbor;
export type UnprobedServer = Omit<ProbedServer, 'paths'>;

function addressesOfOthers(server: UnprobedServer, all: readonly UnprobedServer[]): readonly string[] {
  return [...new Set(all.filter(({ name }) => name !== server.name).flatMap(knownAddresses))];
}

async function probe(
  context: Context,
  servers: readonly UnprobedServer[],
  managerPort: number,
): Promise<readonly ProbedServer[]> {
  const found = await forEachServer(context, servers, async (server) =>
    readPortStates(await server.run(portTestScript(addressesOfOthers(server, servers), managerPort))),
  );
  return found.map(({ server, result: paths }) => ({ ...server, paths }));
}

/** Opens the manager port in ufw if the user agrees, and throws otherwise. */
async function openFirewalls(
  context: Context,
  firewalled: readonly UnprobedServer[],
  all: readonly UnprobedServer[],
  flags: Flags,
  managerPort: number,
): Promise<void> {
  const { terminal } = context;
  const commandsFor = (server: UnprobedServer) => ufwCommands(addressesOfOthers(server, all), managerPort);
  for (const server of firewalled) {
    for (const command of commandsFor(server)) terminal.writeOut(`${server.name}: ${command}\n`);
  }
  const question = 'ufw blocks connections from the other servers. Run these commands? [y/N] ';
  const agrees =
    booleanFlag(flags, 'openFirewall') === true ||
    (terminal.inputIsTerminal && (await confirm(terminal, question)));
  if (!agrees) {
    throw new SkepError('FAILED_PRECONDITION', 'ufw blocks connections between the servers', {
      help: 'run the commands above, or add --open-firewall',
    });
  }
  await Promise.all(firewalled.map((server) => server.run(commandsFor(server).join('\n'))));
}

/** Tests which addresses the servers reach of each other. Offers to open ufw where it is in the way. */
export async function probeServers(
  context: Context,
  servers: readonly UnprobedServer[],
  flags: Flags,
  managerPort: number,
): Promise<readonly ProbedServer[]> {
  if (servers.length < 2) return servers.map((server) => ({ ...server, paths: new Map() }));
  const probed = await probe(context, servers, managerPort);
  const isBlocked = (server: ProbedServer) => (chooseAddress(server, probed)?.blocked.length ?? 0) > 0;
  const firewalled = probed.filter((server) => server.facts.ufwIsActive && isBlocked(server));
  if (firewalled.length === 0) return probed;
  await openFirewalls(context, firewalled, servers, flags, managerPort);
  return probe(context, servers, managerPort);
}
