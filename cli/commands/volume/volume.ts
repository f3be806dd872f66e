import { isDangling, volumeJson } from '../../../docker-api/endpoints/volume-routes.ts';
import { splitVolume } from '../../../lib/backups/volume-reference.ts';
import { type Ability, nodeHas } from '../../../lib/domain/abilities.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { withoutTaskId } from '../../../lib/identifiers.ts';
import { replicationLine } from '../../../lib/services/replicated-volumes.ts';
import { matchesLabel, negatedLabelTest } from '../../../lib/text/labels.ts';
import { parseBoolean } from '../../../lib/text/units.ts';
import { LOCAL_DRIVER } from '../../../lib/validation/volume-driver.ts';
import type { VolumeSnapshot } from '../../../proto/backup-messages.ts';
import type { ClusterVolume, PruneVolumesResponse, VolumeMessage } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag, parseLabels, textFlag } from '../../flag-values.ts';
import { inspected } from '../../format/inspection/docker-objects.ts';
import {
  agoColumn,
  type Column,
  type FilterTests,
  filterRows,
  formatInspection,
  formatList,
  isTable,
  labelsColumn,
  type RawLines,
} from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { confirmRemoval } from '../confirm.ts';
import { actOnEach, forEachReference } from '../each.ts';
import {
  addInspectOptions,
  addListCommand,
  addListOption,
  addListOptions,
  type InspectOptions,
  type ListOptions,
} from '../options.ts';
import { type Pruned, printPruned } from '../pruned.ts';
import { addBackup } from './backup.ts';
import { addMoveVolume } from './move.ts';
import { volumeIdOf, volumesOfCluster } from './node-volumes.ts';
import { addReplicaOptions, addReplicate, awaitReplication, replicasFlags } from './replicate.ts';
import { addSizes } from './sizes.ts';
import { addDuringOptions, duringFlag, printRestored, untilDone } from './volume-progress.ts';

/** The timeout is long, because the daemon measures and removes all data before it answers. */
export const REMOVE_TIMEOUT_MS = 30 * 60_000;

/** Creates a cluster volume, which the managers track: either on one node, or separately on each node. */
async function createInCluster(context: Context, name: string, flags: Flags): Promise<void> {
  const [node = '', scope = 'one-node'] = [textFlag(flags, 'node'), textFlag(flags, 'scope')];
  if (scope !== 'one-node' && scope !== 'each-node') {
    throw new UsageError(`invalid scope "${scope}"`, 'use one-node or each-node');
  }
  const replicas = isReplicated(flags) ? { replicas: replicasFlags(flags) } : undefined;
  if (replicas === undefined && (scope === 'one-node') === (node === '')) {
    const help = '--node NODE for a volume on one node, --scope each-node for a volume on each';
    throw new UsageError('specify either --node or --scope each-node', help);
  }
  if (name === '') throw new UsageError('the volume needs a name', 'services mount it by its name');
  if (listFlag(flags, 'opt').length > 0) {
    throw new UsageError(
      '--opt cannot be combined with --node or --scope',
      'omit --node, --scope and --copies: any node can mount external storage',
    );
  }
  if ((textFlag(flags, 'driver') ?? LOCAL_DRIVER) !== LOCAL_DRIVER) {
    const help = 'run this command on the node, without --node and --scope';
    throw new UsageError('--driver cannot be combined with --node or --scope', help);
  }
  const labels = parseLabels('label', listFlag(flags, 'label'));
  const folders = (await volumesOfCluster(context)).filter((row) => row.name === name && row.nodeId !== '');
  // An earlier leader would make an ordinary volume.
  if (replicas)
    requireFormatOfLeader((await context.control().listNodes({})).nodes, '--copies', 'replicatedVolumes');
  const volume = await context
    .control()
    .createClusterVolume({ spec: { name, labels, scope, ...replicas }, node });
  if (replicas) await awaitReplication(context, name, true);
  context.terminal.writeOut(`${volume.spec.name}\n`);
  if (scope === 'each-node' || folders.length === 0 || folders.some(({ nodeId }) => nodeId === volume.nodeId))
    return;
  const others = folders.map(({ nodeName }) => nodeName).join(', ');
  context.terminal.writeError(
    `Warning: volume ${name} is new and empty; to use the folder of ${others} instead: skep volume adopt ${name} --node NODE\n`,
  );
}

function isReplicated(flags: Flags): boolean {
  return (
    (textFlag(flags, 'copies') ?? textFlag(flags, 'size')) !== undefined && replicasFlags(flags).copies !== 1
  );
}

async function create(context: Context, name: string, flags: Flags): Promise<void> {
  if (
    textFlag(flags, 'node') !== undefined ||
    textFlag(flags, 'scope') !== undefined ||
    isReplicated(flags)
  ) {
    return createInCluster(context, name, flags);
  }
  const volume = await context.local().createVolume({
    name,
    driver: textFlag(flags, 'driver') ?? LOCAL_DRIVER,
    labels: parseLabels('label', listFlag(flags, 'label')),
    options: parseLabels('opt', listFlag(flags, 'opt')),
  });
  context.terminal.writeOut(`${volume.name}\n`);
}

interface ClusterVolumes {
  readonly all: readonly ClusterVolume[];
  readonly nodeId: string;
  readonly hostname: string;
}

/** Returns the volumes of all nodes; undefined when this node is not a manager or the request fails. */
async function clusterVolumes(context: Context): Promise<ClusterVolumes | undefined> {
  const { swarmState, role, hostname, nodeId } = await context.local().info({});
  if (swarmState !== 'active' || role !== 'manager') return undefined;
  try {
    return { all: (await context.control().listClusterVolumes({})).volumes, nodeId, hostname };
  } catch (thrown) {
    // There is no leader, or it has an earlier version of Skep.
    if (!(thrown instanceof SkepError)) throw thrown;
    context.terminal.writeError(`Only the volumes of this node are listed: ${thrown.message}\n`);
    return undefined;
  }
}

async function list(context: Context, options: ListOptions): Promise<void> {
  const { volumes } = await context.local().listVolumes({});
  // Only the plain table lists the volumes of other nodes. Scripts pass the output of -q, --filter and --format to
  // commands that work only on this node.
  const isPlainTable = isTable(options) && options.quiet !== true && (options.filter ?? []).length === 0;
  const cluster = isPlainTable ? await clusterVolumes(context) : undefined;
  if (cluster !== undefined) {
    const rows = volumeRows(volumes, cluster);
    context.terminal.writeOut(formatList(volumeRowColumns, rows, options, ({ name }) => name, RAW_VOLUME));
    return;
  }
  const sorted = [...volumes].sort((left, right) => (left.name < right.name ? -1 : 1));
  const matching = filterRows(sorted, options.filter ?? [], volumeFilters);
  const columns = isTable(options) ? volumeColumns : volumeFields;
  context.terminal.writeOut(formatList(columns, matching, options, ({ name }) => name, RAW_VOLUME));
}

/**
 * Removes the folder of the node that `--node` names, or else that of this node. Only a volume that this node does not
 * have is looked for on the others.
 */
async function removeVolume(context: Context, typed: string, flags: Flags): Promise<void> {
  const { name: reference, node = textFlag(flags, 'node') } = splitVolume(typed);
  const settings = { timeoutMs: REMOVE_TIMEOUT_MS };
  const request = { reference, force: flags.force === true };
  const cluster = await clusterVolumes(context);
  const rows = cluster?.all.filter(({ name }) => name === reference) ?? [];
  if (node !== undefined) {
    // Such a leader would ignore the node, and remove the volume from another one.
    requireFormatOfLeader((await context.control().listNodes({})).nodes, '--node', 'volumesOfOtherNodes');
    await context.control().removeClusterVolume({ ...request, node }, settings);
    return;
  }
  if (rows.length === 1 && rows[0]?.replication)
    return void (await context.control().removeClusterVolume(request, settings));
  const { volumes } = await context.local().listVolumes({});
  const isLocal = volumes.some(({ name }) => name === reference);
  const others = rows.filter(({ nodeId }) => nodeId !== '' && nodeId !== cluster?.nodeId);
  const isTrackedHere = others.length === 0 && rows.some(({ volume }) => volume?.nodeId === cluster?.nodeId);
  if (isLocal ? isTrackedHere : rows.length > 0)
    await context.control().removeClusterVolume(request, settings);
  // Only the leader lets a deployer remove its snapshots.
  else if (rows.some(({ nodeId, isCopy }) => isCopy === true && nodeId === cluster?.nodeId))
    await context.control().removeClusterVolume({ ...request, node: cluster?.nodeId ?? '' }, settings);
  else await context.local().removeVolume(request, settings);
  const names = others.map(({ nodeName }) => nodeName).join(', ');
  if (isLocal && others.length > 0) {
    context.terminal.writeError(
      `Removed volume ${reference} of ${cluster?.hostname}; kept that of ${names}.\n`,
    );
  } else if (others.length === 1 && rows.every(({ lostBecause }) => lostBecause === undefined)) {
    context.terminal.writeError(`Removed volume ${reference} of ${names}.\n`);
  }
}

function requireFormatOfLeader(nodes: readonly Node[], flag: string, ability: Ability): void {
  const leader = nodes.find(({ manager }) => manager?.leader === true);
  if (nodeHas(leader, ability)) return;
  throw new SkepError('FAILED_PRECONDITION', `${flag} needs a newer version of Skep on the leader`, {
    help: 'upgrade all managers, or run the command on that node',
  });
}

/** Tells the user which unused volumes a prune has kept. */
export function printKept({ terminal }: Context, { kept = [], keptCopies = [] }: PruneVolumesResponse): void {
  for (const [why, names] of [
    ['for services', kept],
    ['as snapshots or former data', keptCopies],
  ] as const) {
    if (names.length > 0)
      terminal.writeError(
        `Kept ${why}: ${names.join(', ')}. To remove one, name it: skep volume rm VOLUME\n`,
      );
  }
}

export function prunedVolumes({ deleted, reclaimedBytes }: PruneVolumesResponse): Pruned {
  return { heading: 'Deleted Volumes', lines: deleted, reclaimedBytes };
}

/** Converts `label=` and `label!=` filters to the form in a prune request. Throws UsageError for other filters. */
export function volumeLabelTests(filters: readonly string[]): readonly string[] {
  return filters.map((filter) => {
    const [, not, label = ''] = /^label(!?)=(.+)$/s.exec(filter) ?? [];
    if (label === '') throw new UsageError(`invalid filter "${filter}" for volumes`, 'use label= or label!=');
    return not === '' ? label : negatedLabelTest(label);
  });
}

async function prune(context: Context, flags: Flags): Promise<void> {
  const all = flags.all === true;
  const labels = volumeLabelTests(listFlag(flags, 'filter'));
  const kind = all ? 'all' : 'anonymous';
  const warning = `This will remove ${kind} local volumes not used by at least one container.`;
  if (!(await confirmRemoval(context.terminal, flags, warning))) return;
  const request = { all, labels };
  const answer = await context.local().pruneVolumes(request, { timeoutMs: REMOVE_TIMEOUT_MS });
  printPruned(context, [prunedVolumes(answer)]);
  printKept(context, answer);
}

function addCreate(volume: SkepCommand, context: Context): void {
  const createCommand = volume.command('create').description('Create a volume');
  createCommand
    .argument('[volume]')
    .option('-d, --driver <driver>', 'Volume driver: local, or an executable of the node');
  addListOption(createCommand, '--label <key=value>', 'Add a label');
  addListOption(
    createCommand,
    '-o, --opt <key=value>',
    'Mount storage: type=nfs, device=:/export, o=addr=192.168.1.10',
  );
  createCommand
    .option('--node <node>', 'Create the volume on this node, where tasks that mount it will run')
    .option('--scope <scope>', 'each-node: every node has a separate volume with this name');
  addReplicaOptions(createCommand);
  createCommand.action((name: string | undefined, flags: Flags) => create(context, name ?? '', flags));
}

function addPrune(volume: SkepCommand, context: Context): void {
  const pruneCommand = volume.command('prune').description('Remove unused local volumes');
  pruneCommand
    .option('-a, --all', 'Remove all unused volumes, not just anonymous ones')
    .option('-f, --force', 'Do not prompt for confirmation');
  addListOption(pruneCommand, '--filter <label=key[=value]>', 'Provide filter values: label= or label!=');
  pruneCommand.action((flags: Flags) => prune(context, flags));
}

export function addVolume(program: SkepCommand, context: Context): void {
  const volume = program.command('volume').description('Manage volumes');
  addCreate(volume, context);

  addListCommand(volume, 'List volumes', (options) => list(context, options));

  const inspectCommand = addInspectOptions(
    volume.command('inspect').description('Display detailed information on volumes'),
  );
  inspectCommand.argument('<volume...>');
  inspectCommand.action(async (references: string[], options: InspectOptions) => {
    const volumes = await forEachReference(context, references, (reference) =>
      context.local().inspectVolume({ reference }),
    );
    const view = (volume: VolumeMessage) => inspected('volume', volume, volumeJson(volume));
    context.terminal.writeOut(formatInspection(volumes, options.format, view));
  });

  const removeCommand = volume.command('rm').alias('remove').description('Remove volumes');
  removeCommand
    .argument('<volume...>')
    .option('-f, --force', 'Ignore volumes that do not exist')
    .option('--node <node>', 'Remove the volume of this node, if several have one with the name');
  actOnEach(removeCommand, context, (reference, flags) => removeVolume(context, reference, flags));
  addSizes(volume, context);
  addMoveVolume(volume, context);
  addReplicate(volume, context);
  addReplace(volume, context);
  addSnapshots(volume, context);
  addBackup(volume, context);
  addPrune(volume, context);
}

/** Adds `reset` and `adopt`, which give a lost volume other data. */
function addReplace(parent: SkepCommand, context: Context): void {
  const replace = async (name: string, content: 'empty' | 'existing', flags: Flags): Promise<void> => {
    const request = { name, content, node: textFlag(flags, 'node') ?? '', stop: flags.stop === true };
    printRestored(context, await untilDone(context, context.control().replaceVolume(request)));
  };
  parent
    .command('reset')
    .description('Give up the data of a lost volume, and start its services with an empty one')
    .argument('<volume>')
    .requiredOption('--node <node>', 'Node that gets the empty volume')
    .action((name: string, flags: Flags) => replace(name, 'empty', flags));
  parent
    .command('adopt')
    .description("Make a node's folder of this name the data of a volume")
    .argument('<volume>')
    .requiredOption('--node <node>', 'Node that has the folder')
    .option('--stop', 'Stop the services that use the current data, which stays on its node')
    .action((name: string, flags: Flags) => replace(name, 'existing', flags));
}

function columns(nowMs: number): readonly Column<VolumeSnapshot>[] {
  return [
    { title: 'SNAPSHOT', field: 'Name', cell: ({ name }) => name },
    agoColumn('CREATED', 'CreatedSince', nowMs, ({ createdAtMs }) => createdAtMs),
    { title: 'NODE', field: 'Node', cell: ({ nodeName }) => nodeName },
  ];
}

/** Adds `snapshot`, `snapshots` and `restore`. */
function addSnapshots(parent: SkepCommand, context: Context): void {
  const { terminal } = context;
  const snapshotCommand = parent
    .command('snapshot')
    .description('Copy a volume to another one on the same node');
  snapshotCommand
    .argument('<volume>')
    .option('--name <name>', 'Suffix of the name of the copy (default: the time)');
  addDuringOptions(snapshotCommand);
  snapshotCommand.action(async (volume: string, flags) => {
    const request = {
      volume: await volumeIdOf(context, volume),
      name: textFlag(flags, 'name') ?? '',
      during: duringFlag(flags) ?? 'run',
    } as const;
    const result = await untilDone(context, context.control().snapshotVolume(request));
    terminal.writeOut(`${result.volume}\n`);
  });

  const listCommand = addListOptions(
    parent.command('snapshots').description('List the snapshots of a volume'),
  ).argument('<volume>');
  listCommand.action(async (reference: string, options: ListOptions) => {
    const { snapshots } = await context.control().listSnapshots({ reference });
    terminal.writeOut(formatList(columns(terminal.nowMs()), snapshots, options, ({ name }) => name));
  });

  const restoreCommand = parent.command('restore').description('Restore a volume from a snapshot');
  restoreCommand
    .argument('<volume>')
    .argument('<snapshot>')
    .option('--to <name>', 'Restore into a new volume instead')
    .option('--stop', 'Stop the services that use the volume during the restore');
  restoreCommand.action(async (volume: string, snapshot: string, flags) => {
    const into = textFlag(flags, 'to') ?? '';
    const request = { volume, snapshot, into, stop: flags.stop === true };
    printRestored(context, await untilDone(context, context.control().restoreSnapshot(request)));
  });
}

const volumeColumns: readonly Column<VolumeMessage>[] = [
  { title: 'DRIVER', field: 'Driver', cell: ({ driver }) => driver },
  { title: 'VOLUME NAME', field: 'Name', cell: ({ name }) => name },
];

/** Docker's placeholder for values that are not available. */
const UNKNOWN = 'N/A';

const volumeFields: readonly Column<VolumeMessage>[] = [
  ...volumeColumns,
  { title: 'SCOPE', field: 'Scope', cell: ({ scope }) => scope },
  { title: 'MOUNTPOINT', field: 'Mountpoint', cell: ({ mountpoint }) => mountpoint },
  labelsColumn(({ labels }) => labels),
  ...['Links', 'Size', 'Group', 'Availability', 'Status'].map((field) => ({
    title: field.toUpperCase(),
    field,
    cell: () => UNKNOWN,
  })),
];

const RAW_VOLUME: RawLines = { name: 'Name', driver: 'Driver' };

const volumeFilters: FilterTests<VolumeMessage> = {
  dangling: (volume, value) => isDangling(volume) === (parseBoolean(value) === true),
  driver: ({ driver }, value) => driver === value,
  label: ({ labels }, value) => matchesLabel(labels, value),
  name: ({ name }, value) => name.includes(value),
};

interface VolumeRow {
  readonly name: string;
  readonly driver: string;
  readonly node: string;
  readonly users: readonly string[];
  readonly status: string;
}

function statusOf(row: ClusterVolume): string {
  const { nodeId, nodeState, lostBecause, hasRejoined } = row;
  const volume = row.nodeVolume ?? row.volume;
  if (hasRejoined === true) return `waits for skep node rm ${volume?.nodeId}`;
  if (volume?.spec.scope === 'each-node') return 'one on each node';
  if (lostBecause !== undefined) return `lost: ${lostBecause}`;
  const isMoving = volume?.move !== undefined && volume.nodeId === nodeId;
  if (row.replication) return `${isMoving ? 'moving, ' : ''}${replicationLine(row.replication)}`;
  if (isMoving) return 'moving';
  if (volume !== undefined && nodeId === '') return 'the first task decides its node';
  if (isOtherFolder(volume, nodeId)) return 'another folder with this name';
  return nodeState === undefined || nodeState === 'ready' ? '' : `node is ${nodeState}`;
}

function isOtherFolder(volume: ClusterVolume['volume'], nodeId: string): boolean {
  return volume !== undefined && nodeId !== '' && volume.nodeId !== '' && volume.nodeId !== nodeId;
}

/** Returns the tasks and containers that use a volume, or else the services without tasks that mount it. */
function usersOf(users: readonly string[], row: ClusterVolume | undefined): readonly string[] {
  if (users.length > 0 || row === undefined || isOtherFolder(row.volume, row.nodeId)) return users;
  return row.services ?? [];
}

function volumeRows(
  localVolumes: readonly VolumeMessage[],
  { all, nodeId, hostname }: ClusterVolumes,
): readonly VolumeRow[] {
  const here = new Map(all.flatMap((row) => (row.nodeId === nodeId ? [[row.name, row]] : [])));
  const isStandby = (name: string) =>
    !here.has(name) && all.some((row) => row.name === name && row.replication);
  const localRows = localVolumes
    .filter(({ name }) => !isStandby(name))
    .map(({ name, driver, users }) => {
      const row = here.get(name);
      return {
        name,
        driver,
        node: hostname,
        users: usersOf(users, row),
        status: row === undefined ? '' : statusOf(row),
      };
    });
  const names = new Set(localVolumes.map(({ name }) => name));
  const others = all
    .filter((row) => row.nodeId !== nodeId || !names.has(row.name))
    .map((row) => ({
      name: row.name,
      driver: 'local',
      node: row.nodeName,
      users: usersOf(row.users, row),
      status: statusOf(row),
    }));
  return [...localRows, ...others].sort(
    (left, right) => left.name.localeCompare(right.name, 'en') || left.node.localeCompare(right.node, 'en'),
  );
}

const volumeRowColumns: readonly Column<VolumeRow>[] = [
  { title: 'DRIVER', field: 'Driver', cell: ({ driver }) => driver },
  { title: 'VOLUME NAME', field: 'Name', cell: ({ name }) => name },
  { title: 'NODE', field: 'Node', cell: ({ node }) => node },
  { title: 'USED BY', field: 'Users', cell: ({ users }) => users.map(withoutTaskId).join(', ') },
  { title: 'STATUS', field: 'Status', cell: ({ status }) => status },
];
