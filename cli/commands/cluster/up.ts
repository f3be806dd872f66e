import { DEFAULT_API_PORT, DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { ClusterSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import {
  defaultPorts,
  otherPortsNotice,
  PORTS_BESIDE_DOCKER,
  showsDockerSwarm,
} from '../../../lib/network/beside-docker.ts';
import { splitHostPort } from '../../../lib/network/host-port.ts';
import type { ChosenPorts } from '../../../lib/network/ports.ts';
import { validateClusterSpec } from '../../../lib/validation/cluster-spec.ts';
import type { NodeInfo } from '../../../proto/messages.ts';
import { SWARM_CALL_TIMEOUT_MS } from '../../../proto/method.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, countFlag, type Flags, listFlag, switchFlag } from '../../flag-values.ts';
import { changeNode } from '../node/manage.ts';
import { applyClusterFlags } from '../swarm/init.ts';
import { type ProbedServer, probeServers } from './addresses.ts';
import { wantsEncryption } from './core/encryption.ts';
import { findPath, readChosenAddresses } from './core/paths.ts';
import { planSetUp, type SetUpPlan } from './core/roles.ts';
import { portRefusalOf, type Refusal, refusalOf } from './core/server-facts.ts';
import { type PlacedServer, requireEncryptable, setEncryption } from './encryption.ts';
import { awaitDaemon, installOn, warnOfMissingPrograms } from './install.ts';
import { findPackages } from './package-file.ts';
import { forEachServer, openServers, readPasswords, reportServerError, type Server } from './servers.ts';

async function startSwarm(
  context: Context,
  server: PlacedServer,
  spec: ClusterSpec,
  { api, dataPath }: ChosenPorts,
): Promise<void> {
  // A daemon only knows of the Docker on its own server. Those that join follow its port.
  const knowsPort = api === DEFAULT_API_PORT || showsDockerSwarm(server.facts.holders);
  const request = {
    advertiseAddress: server.address,
    listenAddress: knowsPort ? '' : `0.0.0.0:${api}`,
    dataPathAddress: '',
    availability: 'active',
    storeAddress: '',
    spec: { ...spec, dataPathPort: dataPath },
    forceNewCluster: false,
  };
  await server.node.local().swarmInit(request, { timeoutMs: SWARM_CALL_TIMEOUT_MS });
  context.terminal.writeOut(`${server.name}: started the swarm as its first manager\n`);
}

/** Throws when `--default-addr-pool` differs from the pools of the existing swarm, which cannot change. */
async function requireSamePools(manager: Server, flags: Flags): Promise<void> {
  if (listFlag(flags, 'defaultAddrPool').length === 0) return;
  const { spec } = await manager.node.control().getCluster({ withoutTokens: true });
  const poolsOf = (each: ClusterSpec) =>
    [...each.defaultAddressPools, each.defaultAddressPool6 ?? []].flat().join(', ');
  if (poolsOf(applyClusterFlags(spec, flags)) === poolsOf(spec)) return;
  throw failedPrecondition(`the swarm already exists, with the address pool ${poolsOf(spec)}`, {
    help: 'leave out --default-addr-pool, which only applies to a new swarm',
  });
}

async function joinSwarm(
  context: Context,
  server: PlacedServer,
  manager: Server,
  role: 'manager' | 'worker',
) {
  const { joinTokens } = await manager.node.control().getCluster({});
  const { advertiseAddress } = await manager.node.local().info({});
  const request = {
    token: joinTokens[role],
    remoteAddress: /:\d+$/.test(advertiseAddress)
      ? advertiseAddress
      : `${advertiseAddress}:${DEFAULT_API_PORT}`,
    advertiseAddress: server.address,
    listenAddress: '',
    dataPathAddress: '',
    availability: 'active',
  };
  await server.node.local().swarmJoin(request, { timeoutMs: SWARM_CALL_TIMEOUT_MS });
  const limit = server.isReachable
    ? ''
    : '; it cannot be a manager, because other servers cannot connect to it';
  context.terminal.writeOut(`${server.name}: joined as a ${role}${limit}\n`);
}

async function promote(context: Context, manager: Server, server: Server, nodeId: string): Promise<void> {
  await changeNode(manager.node, nodeId, (spec) => ({ ...spec, role: 'manager' }));
  context.terminal.writeOut(`${server.name}: promoted to a manager\n`);
}

interface RunningServer {
  readonly name: string;
  readonly info: NodeInfo;
  readonly isReachable: boolean;
  readonly server: PlacedServer;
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
  const packageOf = await findPackages(context.terminal, servers, packages);
  return forEachServer(context, servers, async (server) => {
    await installOn(context, server, packageOf(server));
    return awaitDaemon(server);
  });
}

/** Joins servers to the swarm of `manager`. Reports failures, and returns the servers that joined. */
async function joinAll(
  context: Context,
  joining: SetUpPlan<RunningServer>['joining'],
  manager: Server,
): Promise<readonly PlacedServer[]> {
  const serversOf = (wanted: 'manager' | 'worker') =>
    joining.filter(({ role }) => role === wanted).map(({ server: { server } }) => server);
  const join = (servers: readonly PlacedServer[], role: 'manager' | 'worker') =>
    forEachServer(context, servers, (server) => joinSwarm(context, server, manager, role));
  const joined = [];
  // Managers join one at a time, because each of them changes the quorum.
  for (const server of serversOf('manager')) joined.push(...(await join([server], 'manager')));
  joined.push(...(await join(serversOf('worker'), 'worker')));
  return joined.map(({ server }) => server);
}

export interface ClusterUp {
  /** The servers that are nodes now. */
  readonly servers: readonly PlacedServer[];
  /** The IDs of their nodes, by the name of the server. */
  readonly nodeIds: Readonly<Record<string, string>>;
  /** The names of the servers that are managers, or are becoming managers. */
  readonly managers: readonly string[];
  /** The server that gave the orders. */
  readonly manager: Server;
  readonly isChanged: boolean;
  readonly isNew: boolean;
  readonly encrypts: boolean;
  readonly ports: ChosenPorts;
}

/** Returns the address that a server has in the swarm, or that the user chose. Throws if these differ. */
function fixedAddressOf(
  name: string,
  info: NodeInfo | undefined,
  chosen: ReadonlyMap<string, string>,
): string | undefined {
  const wanted = chosen.get(name);
  if (info?.swarmState !== 'active') return wanted;
  const { host } = splitHostPort(info.advertiseAddress, DEFAULT_API_PORT);
  if (wanted === undefined || wanted === host) return host;
  throw failedPrecondition(`${name} is already a node, with the address ${host}`, {
    help: `to change it, restart its daemon with --advertise-addr ${wanted} (docs/start/nat.md)`,
  });
}

/** Returns the setting and the addresses of the existing swarm, or those of an empty one without a manager. */
async function readSwarm(manager: Server | undefined) {
  if (manager === undefined) return { spec: DEFAULT_CLUSTER_SPEC, addresses: [] };
  const control = manager.node.control();
  const [{ spec }, { nodes }] = await Promise.all([
    control.getCluster({ withoutTokens: true }),
    control.listNodes({}),
  ]);
  return { spec, addresses: nodes.flatMap(({ description }) => description?.dataPathAddress ?? []) };
}

/** Returns the ports of the existing swarm, or chooses those of a new one. */
async function findPorts(manager: Server | undefined, servers: readonly Server[]): Promise<ChosenPorts> {
  if (manager === undefined)
    return defaultPorts(servers.some(({ facts }) => showsDockerSwarm(facts.holders)));
  const { advertiseAddress } = await manager.node.local().info({});
  const { spec } = await manager.node.control().getCluster({ withoutTokens: true });
  const { port: api } = splitHostPort(advertiseAddress, DEFAULT_API_PORT);
  return { ...defaultPorts(false, api), api, dataPath: spec.dataPathPort };
}

/** Chooses the addresses of the servers and the encryption. Reports the servers that cannot take part. Changes no swarm. */
async function placeServers(
  context: Context,
  probed: readonly ProbedServer[],
  manager: Server | undefined,
  requested: boolean | undefined,
  ports: ChosenPorts,
): Promise<{ readonly placed: readonly PlacedServer[]; readonly encrypts: boolean }> {
  const { spec, addresses: existing } = await readSwarm(manager);
  const isOn = spec.encrypt === true;
  const joining = probed.flatMap((server) => {
    const path = findPath(server, probed, requested !== false, ports.api);
    return server.isMember === true || 'refusal' in path ? [] : [path.address];
  });
  const encrypts = wantsEncryption({ requested, isOn, existing, joining });
  const placed = probed.flatMap((server) => {
    const path = findPath(server, probed, encrypts, ports.api);
    if (!('refusal' in path)) return [{ ...server, ...path, isMember: server.isMember === true }];
    reportRefusal(context, server.name, path.refusal);
    return [];
  });
  const routed = placed.find(({ isMember, isReachable }) => isMember && !isReachable);
  if (isOn && !encrypts && routed !== undefined) {
    throw failedPrecondition(
      `cannot switch off the encryption: other servers cannot reach ${routed.name} without it`,
      {
        help: `first run skep machine rm ${routed.name}`,
      },
    );
  }
  if (encrypts && (!isOn || joining.length > 0)) await requireEncryptable(placed, ports.dataPath);
  return { placed, encrypts };
}

/** Finds out what the servers are and how they reach each other, and installs Skep on those that can take part. */
async function prepareServers(context: Context, targets: readonly string[], flags: Flags) {
  const chosen = readChosenAddresses(listFlag(flags, 'advertiseAddr'), targets);
  const requested = switchFlag(flags, 'encrypt');
  const supported = await openSupportedServers(context, targets, flags);
  const running = await forEachServer(
    context,
    supported.filter(({ facts }) => facts.version !== ''),
    awaitDaemon,
  );
  const infos = new Map(running.map(({ server, result }) => [server.name, result]));
  const known = running.map(({ server, result }) => ({ name: server.name, info: result, server }));
  const { manager, promoted } = planSetUp(known, countFlag(flags, 'managers'));
  if (manager !== undefined) await requireSamePools(manager.server, flags);
  const ports = await findPorts(manager?.server, supported);
  const servers = supported.flatMap((server) => {
    const info = infos.get(server.name);
    const isMember = info?.swarmState === 'active';
    const refusal = isMember ? undefined : portRefusalOf(server.facts, ports);
    if (refusal === undefined)
      return [{ ...server, isMember, fixedAddress: fixedAddressOf(server.name, info, chosen) }];
    reportRefusal(context, server.name, refusal);
    return [];
  });
  if (ports.api === PORTS_BESIDE_DOCKER.api && servers.some(({ isMember }) => !isMember))
    context.terminal.writeOut(otherPortsNotice(ports));
  const isSettled = servers.every(({ isMember }) => isMember) && promoted.length === 0 && requested !== false;
  const probed = isSettled
    ? servers.map((server) => ({ ...server, paths: new Map() }))
    : await probeServers(context, servers, flags, ports.api);
  const { placed, encrypts } = await placeServers(context, probed, manager?.server, requested, ports);
  const toInstall = placed.filter(({ facts }) => facts.version === '');
  for (const { server, result } of await installOnAll(context, toInstall, listFlag(flags, 'package')))
    infos.set(server.name, result);
  const members = placed.flatMap((server): readonly RunningServer[] => {
    const info = infos.get(server.name);
    return info === undefined ? [] : [{ name: server.name, isReachable: server.isReachable, info, server }];
  });
  return { members, encrypts, ports, hasInstalled: toInstall.length > 0 };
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
  const { members, encrypts, ports, hasInstalled } = await prepareServers(context, targets, flags);
  const plan = planSetUp(members, countFlag(flags, 'managers'), formerNodes);
  for (const { server, refusal } of plan.refused) reportRefusal(context, server.name, refusal);
  const manager = (plan.manager ?? plan.first)?.server;
  if (manager === undefined) throw new SkepError('UNAVAILABLE', 'none of the servers can become a manager');
  if (plan.first !== undefined)
    await startSwarm(context, manager, encrypts ? { ...spec, encrypt: true } : spec, ports);
  // No server joins before this, so that none of its packets is plain.
  await setEncryption(context.terminal, manager, encrypts);
  const joined = await joinAll(context, plan.joining, manager);
  for (const { server, info } of plan.promoted) await promote(context, manager, server, info.nodeId);
  const isRefused = (server: Server) => plan.refused.some((each) => each.server.server === server);
  const existingNodes = members.map(({ server }) => server).filter(({ isMember }) => isMember);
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
    manager,
    encrypts,
    ports,
    isNew: plan.first !== undefined,
    isChanged:
      plan.first !== undefined ||
      plan.joining.length + plan.promoted.length > 0 ||
      hasInstalled ||
      flags.encrypt !== undefined,
  };
}
