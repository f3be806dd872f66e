import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { ClusterSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { validateClusterSpec } from '../../../lib/validation/cluster-spec.ts';
import type { NodeInfo } from '../../../proto/messages.ts';
import { SWARM_CALL_TIMEOUT_MS } from '../../../proto/method.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, countFlag, type Flags, listFlag } from '../../flag-values.ts';
import { confirm } from '../confirm.ts';
import { changeNode } from '../node/manage.ts';
import { applyClusterFlags } from '../swarm/init.ts';
import {
  type ChosenAddress,
  chooseAddress,
  MANAGER_PORT,
  portTestScript,
  readPortStates,
  ufwCommands,
} from './core/paths.ts';
import { planSetUp, type SetUpPlan } from './core/roles.ts';
import { type Refusal, refusalOf } from './core/server-facts.ts';
import { awaitDaemon, installOn, warnOfMissingPrograms } from './install.ts';
import { findPackage } from './package-file.ts';
import { openServers, readPasswords, reportServerError, type Server } from './servers.ts';

/** Runs `act` for all servers concurrently. Reports failures, and returns the successful results. */
async function forEachServer<Result>(
  context: Context,
  servers: readonly Server[],
  act: (server: Server) => Promise<Result>,
): Promise<readonly { readonly server: Server; readonly result: Result }[]> {
  const attempts = servers.map(async (server) => {
    try {
      return [{ server, result: await act(server) }];
    } catch (thrown) {
      reportServerError(context, server.name, thrown);
      return [];
    }
  });
  return (await Promise.all(attempts)).flat();
}

async function probeAddresses(context: Context, servers: readonly Server[]) {
  const addressesOfOthers = (server: Server) =>
    servers.filter((each) => each !== server).flatMap(({ facts }) => facts.addresses);
  const found = await forEachServer(context, servers, async (server) =>
    readPortStates(await server.run(portTestScript(addressesOfOthers(server)))),
  );
  const neighbors = found.map(({ server, result: paths }) => ({
    server,
    name: server.name,
    facts: server.facts,
    paths,
  }));
  return new Map(neighbors.map((neighbor) => [neighbor.server, chooseAddress(neighbor, neighbors)]));
}

/** Opens the manager port in ufw if the user agrees, and throws otherwise. */
async function openFirewalls(
  context: Context,
  firewalled: readonly Server[],
  all: readonly Server[],
  flags: Flags,
): Promise<void> {
  const { terminal } = context;
  const commandsFor = (server: Server) =>
    ufwCommands(all.filter((each) => each !== server).flatMap(({ facts }) => facts.addresses));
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

/** Returns, for each server, an address that all other servers can reach. Reports servers without such an address. */
async function findAddresses(
  context: Context,
  servers: readonly Server[],
  flags: Flags,
): Promise<ReadonlyMap<Server, string>> {
  if (servers.length < 2) {
    return new Map(
      servers.map((server) => [server, chooseAddress({ ...server, paths: new Map() }, [])?.address ?? '']),
    );
  }
  let chosen: ReadonlyMap<Server, ChosenAddress | undefined> = await probeAddresses(context, servers);
  const isBlocked = (server: Server) => (chosen.get(server)?.blocked.length ?? 0) > 0;
  const firewalled = servers.filter((server) => server.facts.ufwIsActive && isBlocked(server));
  if (firewalled.length > 0) {
    await openFirewalls(context, firewalled, servers, flags);
    chosen = await probeAddresses(context, servers);
  }
  const addresses = new Map<Server, string>();
  for (const [server, choice] of chosen) {
    if (choice !== undefined && choice.blocked.length === 0) {
      addresses.set(server, choice.address);
      continue;
    }
    const reason =
      choice === undefined
        ? 'it has no unique IPv4 address'
        : `${choice.blocked.join(' and ')} cannot reach ${choice.address} on port ${MANAGER_PORT}`;
    const help =
      'allow the ports in docs/start/install.md#ports between the servers, including in the firewall of your provider';
    reportServerError(context, server.name, new SkepError('UNAVAILABLE', reason, { help }));
  }
  return addresses;
}

async function startSwarm(
  context: Context,
  server: Server,
  address: string,
  spec: ClusterSpec,
): Promise<void> {
  const request = {
    advertiseAddress: address,
    listenAddress: '',
    dataPathAddress: '',
    availability: 'active',
    storeAddress: '',
    spec,
    forceNewCluster: false,
  };
  await server.node.local().swarmInit(request, { timeoutMs: SWARM_CALL_TIMEOUT_MS });
  context.terminal.writeOut(`${server.name}: started the swarm as its first manager\n`);
}

/** Throws when `--default-addr-pool` differs from the pools of the existing swarm, which cannot change. */
async function requireSamePools(manager: Server, flags: Flags): Promise<void> {
  if (listFlag(flags, 'defaultAddrPool').length === 0) return;
  const { spec } = await manager.node.control().getCluster({});
  const poolsOf = (each: ClusterSpec) =>
    [...each.defaultAddressPools, each.defaultAddressPool6 ?? []].flat().join(', ');
  if (poolsOf(applyClusterFlags(spec, flags)) === poolsOf(spec)) return;
  throw failedPrecondition(`the swarm already exists, with the address pool ${poolsOf(spec)}`, {
    help: 'leave out --default-addr-pool, which only applies to a new swarm',
  });
}

async function joinSwarm(
  context: Context,
  server: Server,
  manager: Server,
  role: 'manager' | 'worker',
  address: string,
) {
  const { joinTokens } = await manager.node.control().getCluster({});
  const { advertiseAddress } = await manager.node.local().info({});
  const request = {
    token: joinTokens[role],
    remoteAddress: /:\d+$/.test(advertiseAddress) ? advertiseAddress : `${advertiseAddress}:${MANAGER_PORT}`,
    advertiseAddress: address,
    listenAddress: '',
    dataPathAddress: '',
    availability: 'active',
  };
  await server.node.local().swarmJoin(request, { timeoutMs: SWARM_CALL_TIMEOUT_MS });
  context.terminal.writeOut(`${server.name}: joined as a ${role}\n`);
}

async function promote(context: Context, manager: Server, server: Server, nodeId: string): Promise<void> {
  await changeNode(manager.node, nodeId, (spec) => ({ ...spec, role: 'manager' }));
  context.terminal.writeOut(`${server.name}: promoted to a manager\n`);
}

interface RunningServer {
  readonly name: string;
  readonly info: NodeInfo;
  readonly server: Server;
}

function reportRefusal(context: Context, name: string, refusal: Refusal): void {
  reportServerError(context, name, new SkepError('FAILED_PRECONDITION', refusal.reason, refusal));
}

/** Connects to servers, and reports those that skep does not support. */
async function openSupportedServers(
  context: Context,
  targets: readonly string[],
  flags: Flags,
): Promise<readonly Server[]> {
  const passwords = await readPasswords(context, booleanFlag(flags, 'sudoPasswordStdin') === true);
  const opened = await openServers(context, targets, passwords);
  return opened.filter(({ name, facts }) => {
    const refusal = refusalOf(facts);
    if (refusal !== undefined) reportRefusal(context, name, refusal);
    return refusal === undefined;
  });
}

async function installOnAll(context: Context, servers: readonly Server[], packages: readonly string[]) {
  // Finds the packages before the concurrent installations, so that a package is not rebuilt several times at once.
  for (const architecture of new Set(servers.map(({ facts }) => facts.architecture)))
    await findPackage(context.terminal, architecture, packages);
  return forEachServer(context, servers, async (server) => {
    await installOn(context, server, packages);
    return awaitDaemon(server);
  });
}

/** Joins servers to the swarm of `manager`. Reports failures, and returns the servers that joined. */
async function joinAll(
  context: Context,
  joining: SetUpPlan<RunningServer>['joining'],
  manager: Server,
  addresses: ReadonlyMap<Server, string>,
): Promise<readonly Server[]> {
  const serversOf = (wanted: 'manager' | 'worker') =>
    joining.filter(({ role }) => role === wanted).map(({ server: { server } }) => server);
  const join = (servers: readonly Server[], role: 'manager' | 'worker') =>
    forEachServer(context, servers, (server) =>
      joinSwarm(context, server, manager, role, addresses.get(server) ?? ''),
    );
  const joined = [];
  // Managers join one at a time, because each of them changes the quorum.
  for (const server of serversOf('manager')) joined.push(...(await join([server], 'manager')));
  joined.push(...(await join(serversOf('worker'), 'worker')));
  return joined.map(({ server }) => server);
}

export interface ClusterUp {
  /** The servers that are nodes now. */
  readonly servers: readonly Server[];
  /** The IDs of their nodes, by the name of the server. */
  readonly nodeIds: Readonly<Record<string, string>>;
  /** The names of the servers that are managers, or are becoming managers. */
  readonly managers: readonly string[];
  readonly isChanged: boolean;
  readonly isNew: boolean;
}

/** Joins servers into one swarm, keeping its existing nodes. `formerNodes` names the servers that joined earlier. */
export async function setUpServers(
  context: Context,
  targets: readonly string[],
  flags: Flags,
  formerNodes: readonly string[],
): Promise<ClusterUp> {
  const spec = applyClusterFlags(DEFAULT_CLUSTER_SPEC, flags);
  validateClusterSpec(spec);
  const supported = await openSupportedServers(context, targets, flags);
  const running = await forEachServer(
    context,
    supported.filter(({ facts }) => facts.version !== ''),
    awaitDaemon,
  );
  const isMember = (server: Server) =>
    running.some((each) => each.server === server && each.result.swarmState === 'active');
  const firstManager = running.find(
    ({ result }) => result.swarmState === 'active' && result.role === 'manager',
  );
  if (firstManager !== undefined) await requireSamePools(firstManager.server, flags);
  const allJoined = supported.every(isMember);
  const addresses = allJoined ? new Map<Server, string>() : await findAddresses(context, supported, flags);
  const reachable = allJoined ? supported : [...addresses.keys()];
  const toInstall = reachable.filter(({ facts }) => facts.version === '');
  const installed = await installOnAll(context, toInstall, listFlag(flags, 'package'));
  const members: readonly RunningServer[] = [...running, ...installed]
    .filter(({ server }) => reachable.includes(server))
    .map(({ server, result }) => ({ name: server.name, info: result, server }))
    .toSorted((left, right) => targets.indexOf(left.name) - targets.indexOf(right.name));
  const plan = planSetUp(members, countFlag(flags, 'managers'), formerNodes);
  for (const { server, refusal } of plan.refused) reportRefusal(context, server.name, refusal);
  const manager = (plan.manager ?? plan.first)?.server;
  if (manager === undefined) throw new SkepError('UNAVAILABLE', 'none of the servers can become a manager');
  if (plan.first !== undefined) await startSwarm(context, manager, addresses.get(manager) ?? '', spec);
  const joined = await joinAll(context, plan.joining, manager, addresses);
  for (const { server, info } of plan.promoted) await promote(context, manager, server, info.nodeId);
  const isRefused = (server: Server) => plan.refused.some((each) => each.server.server === server);
  const existingNodes = members
    .filter(({ info }) => info.swarmState === 'active')
    .map(({ server }) => server);
  const servers = [...new Set([manager, ...existingNodes, ...joined])].filter((server) => !isRefused(server));
  const newNodes = plan.first === undefined ? joined : [manager, ...joined];
  await forEachServer(context, newNodes, (server) => warnOfMissingPrograms(context, server));
  const ids = await Promise.all(
    servers.map(async ({ name, node }) => [name, (await node.local().info({})).nodeId] as const),
  );
  return {
    servers,
    nodeIds: Object.fromEntries(ids),
    managers: plan.managers.filter(({ server }) => servers.includes(server)).map(({ name }) => name),
    isNew: plan.first !== undefined,
    isChanged: plan.first !== undefined || plan.joining.length + plan.promoted.length + toInstall.length > 0,
  };
}
