import { isSilent, quorumOf } from '../../../lib/cluster/nodes.ts';
import { SkepError } from '../../../lib/errors.ts';
import { SWARM_CALL_TIMEOUT_MS } from '../../../proto/method.ts';
import { type Context, createContext } from '../../context.ts';
import { booleanFlag, type Flags, textFlag } from '../../flag-values.ts';
import { addressOfCluster, clusterTitle, type SavedCluster } from '../../remote/saved-clusters.ts';
import { parseSshTarget } from '../../remote/ssh.ts';
import type { SkepCommand } from '../../usage.ts';
import { awaitEmptyNode, changeNode, warnOfManagerCount } from '../node/manage.ts';
import { printLost, requireNoOnlyCopy } from '../volume/node-volumes.ts';
import { addInstallOptions, addSetUpOptions, requireCluster, saveCluster, upAndSave } from './cluster.ts';
import { rebootServers } from './reboot.ts';
import { upgradeServers } from './upgrade.ts';

async function add(context: Context, targets: readonly string[], flags: Flags): Promise<void> {
  const { name, cluster } = requireCluster(context, textFlag(flags, 'cluster'));
  const added = targets.map((text) => parseSshTarget(text).text);
  const { servers } = await upAndSave(context, name, [...cluster.servers, ...added], flags);
  // Succeeds when all new servers have joined, even if an existing server has a problem.
  if (added.every((text) => servers.some((server) => server.name === text))) context.exitWith(0);
}

/** Returns a context that reaches the cluster through any server except `removed`. */
function contextWithout(context: Context, { servers }: SavedCluster, removed: string): Context {
  const others = servers.filter((text) => text !== removed);
  if (others.length === 0) {
    throw new SkepError('FAILED_PRECONDITION', `${removed} is the only server of the cluster`, {
      help: `to delete the swarm, run: skep --host ssh://${removed} swarm leave --force`,
    });
  }
  const host = addressOfCluster({ servers: others });
  return createContext(context.terminal, () => host, context.exitWith);
}

async function requireSpareManager(cluster: Context, nodeId: string): Promise<void> {
  const managers = (await cluster.control().listNodes({})).nodes.filter(
    ({ manager }) => manager !== undefined,
  );
  const remaining = managers.filter(
    ({ id, manager }) => id !== nodeId && manager?.reachability === 'reachable',
  );
  const isManager = managers.some(({ id }) => id === nodeId);
  if (!isManager || remaining.length >= quorumOf(managers.length - 1)) return;
  throw new SkepError('FAILED_PRECONDITION', 'without this server, the managers would lose the quorum', {
    help: 'first promote another node: skep node promote NODE',
  });
}

/** Returns another server of the list that is the same node, as after a change of its address. */
function otherNameOf(
  { servers, nodeIds }: SavedCluster,
  name: string,
  nodeId: string | undefined,
): string | undefined {
  return nodeId === undefined
    ? undefined
    : servers.find((each) => each !== name && nodeIds?.[each] === nodeId);
}

async function remove(context: Context, text: string, flags: Flags): Promise<void> {
  const { terminal } = context;
  const { name, cluster: saved } = requireCluster(context, textFlag(flags, 'cluster'));
  const removed = parseSshTarget(text).text;
  if (!saved.servers.includes(removed)) {
    throw new SkepError('NOT_FOUND', `${removed} is not a server of cluster ${name}`, {
      help: `its servers are ${saved.servers.join(', ')}`,
    });
  }
  terminal.writeError(`On ${clusterTitle(name, saved)}\n`);
  const cluster = contextWithout(context, saved, removed);
  const server = createContext(terminal, () => `ssh://${removed}`, context.exitWith);
  const force = booleanFlag(flags, 'force') === true;
  const savedId = saved.nodeIds?.[removed];
  const otherName = otherNameOf(saved, removed, savedId);
  const info = await server
    .local()
    .info({})
    .catch((thrown: unknown) => {
      if (force || otherName !== undefined) return undefined;
      throw new SkepError('UNAVAILABLE', `${removed} does not answer`, {
        cause: thrown,
        help: 'to remove an unreachable server, add --force',
      });
    });
  const nodeId = info?.nodeId || savedId;
  const node = (await cluster.control().listNodes({})).nodes.find(({ id }) => id === nodeId);
  if (info === undefined && otherName !== undefined) {
    terminal.writeError(`${removed} is another name of ${otherName}, which stays in the cluster\n`);
  } else if (nodeId !== undefined && node !== undefined) {
    await requireSpareManager(cluster, nodeId);
    // A node that only SSH cannot reach still has tasks and data.
    if (info !== undefined || !isSilent(node)) {
      await requireNoOnlyCopy(cluster, nodeId, removed);
      await changeNode(cluster, nodeId, (spec) => ({ ...spec, availability: 'drain' }));
      if (!(await awaitEmptyNode(cluster, nodeId))) return;
      // A task may have created a volume before the drain began.
      await requireNoOnlyCopy(cluster, nodeId, removed);
    }
    await changeNode(cluster, nodeId, (spec) =>
      spec.role === 'worker' ? spec : { ...spec, role: 'worker' },
    );
    await server
      .local()
      .swarmLeave({ force: true }, { timeoutMs: SWARM_CALL_TIMEOUT_MS })
      .catch((thrown: unknown) => {
        if (!force) throw thrown;
      });
    await printLost(context, removed, await cluster.control().removeNode({ reference: nodeId, force: true }));
  }
  const { [removed]: _, ...nodeIds } = saved.nodeIds ?? {};
  await saveCluster(context, name, {
    ...saved,
    nodeIds,
    servers: saved.servers.filter((each) => each !== removed),
  });
  terminal.writeOut(`${removed}\n`);
  await warnOfManagerCount(cluster);
}

export function addMachine(program: SkepCommand, context: Context): void {
  const parent = program
    .command('machine')
    .description('Add, upgrade, reboot and remove servers of a cluster over SSH');
  const addCommand = parent
    .command('add')
    .description('Install Skep on servers, and let them join the cluster');
  addCommand
    .argument('<user@host...>', 'servers, as for ssh')
    .option('--cluster <name>', 'Cluster (default the current one)');
  addSetUpOptions(addCommand);
  addCommand.action((targets: string[], flags: Flags) => add(context, targets, flags));
  const upgradeCommand = parent
    .command('upgrade')
    .description('Upgrade servers to this version of Skep, one at a time');
  upgradeCommand
    .argument('[user@host...]', 'servers (default all)')
    .option('--cluster <name>', 'Cluster (default the current one)');
  upgradeCommand.option('--no-snapshot', 'Do not save the state of the swarm on this machine first');
  addInstallOptions(upgradeCommand);
  upgradeCommand.action((targets: string[], flags: Flags) => upgradeServers(context, targets, flags));
  parent
    .command('reboot')
    .description('Reboot servers one at a time, while the others do their work')
    .argument('[user@host...]', 'servers, or the names of their nodes (default all)')
    .option('--cluster <name>', 'Cluster (default the current one)')
    .option('--if-required', 'Only servers on which an update has asked for a reboot')
    .option('-f, --force', 'Accept the nodes, services, volumes and addresses that are faulty at the start')
    .option('--timeout <duration>', 'Maximum duration of each step (default 15m)')
    .option('--sudo-password-stdin', 'Read the password for sudo from standard input')
    .action((targets: string[], flags: Flags) => rebootServers(context, targets, flags));
  parent
    .command('rm')
    .alias('remove')
    .description('Drain a server, and remove it from the cluster')
    .argument('<user@host>')
    .option('--cluster <name>', 'Cluster (default the current one)')
    .option('-f, --force', 'Remove a server that does not answer')
    .action((text: string, flags: Flags) => remove(context, text, flags));
}
