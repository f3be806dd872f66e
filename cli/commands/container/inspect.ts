import { containerInspection } from '../../../docker-api/containers/container-inspection.ts';
import type { Network } from '../../../lib/domain/objects.ts';
import { notFound } from '../../../lib/errors.ts';
import { shortId } from '../../../lib/identifiers.ts';
import { hostEndpoint, portsOfBothFamilies } from '../../../lib/network/ports.ts';
import { formatByteSize, formatMemory } from '../../../lib/text/units.ts';
import type {
  ContainerLogLine,
  ContainerUsage,
  FileChange,
  ImageMessage,
  LocalContainerMessage,
} from '../../../proto/messages.ts';
import { type Context, NO_TIMEOUT } from '../../context.ts';
import { booleanFlag, type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { inspected } from '../../format/inspection/docker-objects.ts';
import { type Column, formatInspection, formatList } from '../../format/list.ts';
import { formatTable } from '../../format/table.ts';
import { untilInterrupted } from '../../terminal.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { forEachReference } from '../each.ts';
import {
  addDefaultOnOption,
  addInspectOptions,
  addListOption,
  addLogOptions,
  addUnsupportedOptions,
  type InspectOptions,
  type LogFlags,
  logOptions,
} from '../options.ts';
import { addTopViews, showTop } from './top-views.ts';

const CHANGE_LETTERS: Readonly<Record<FileChange['kind'], string>> = {
  added: 'A',
  changed: 'C',
  deleted: 'D',
};
/** Docker's column width for `top`. */
const TOP_COLUMN_WIDTH = 20;

/** Adds `top`. Unlike `skep container top`, `skep top` can also show the tasks of the swarm. */
function addTop(parent: SkepCommand, context: Context): void {
  const isTopLevel = parent.parent === null;
  const showProcesses = async (reference: string, psArguments: readonly string[]) => {
    const { titles, processes } = await context.containers().top({ reference, psArguments });
    const rows = processes.map(({ fields }) => fields);
    context.terminal.writeOut(formatTable(titles, rows, TOP_COLUMN_WIDTH));
  };
  const command = parent.command('top');
  command
    .description(
      isTopLevel
        ? 'Display the resource usage of tasks in the swarm, or the processes of a container'
        : 'Display the running processes of a container',
    )
    .argument(isTopLevel ? '[container]' : '<container>')
    .argument('[ps options...]', 'options of ps (default -ef)');
  command.allowUnknownOption().endFlagsAtOperand();
  if (isTopLevel) addTopViews(command, context, showProcesses);
  command.action(async (reference: string | undefined, psArguments: string[]) => {
    if (reference === undefined) return showTop(context, 'tasks', { stream: true });
    if (isTopLevel && reference.startsWith('-')) {
      const words = [reference, ...psArguments].join(' ');
      throw new UsageError('skep top has no flags', `for tasks: skep top tasks ${words}`);
    }
    return showProcesses(reference, psArguments);
  });
}

function addDiff(parent: SkepCommand, context: Context): void {
  const command = parent.command('diff').description("Inspect changes to files on a container's file system");
  command.argument('<container>').action(async (reference: string) => {
    const { changes } = await context.containers().diff({ reference }, NO_TIMEOUT);
    const lines = changes.map(({ kind, path }) => `${CHANGE_LETTERS[kind]} ${path}\n`);
    context.terminal.writeOut(lines.join(''));
  });
}

function addCommit(parent: SkepCommand, context: Context): void {
  const command = parent.command('commit').description("Create a new image from a container's changes");
  command
    .argument('<container>')
    .argument('[name:tag]')
    .option('-a, --author <name>', 'Author')
    .option('-m, --message <text>', 'Commit message');
  addListOption(command, '-c, --change <instruction>', 'CMD, ENTRYPOINT, ENV, EXPOSE, USER, WORKDIR, …');
  addDefaultOnOption(command, '-p, --pause', 'Pause the container during the commit (=false to disable)');
  command.action(async (reference: string, image: string | undefined, flags: Flags) => {
    const request = {
      reference,
      image: image ?? '',
      message: textFlag(flags, 'message') ?? '',
      author: textFlag(flags, 'author') ?? '',
      changes: listFlag(flags, 'change'),
      pause: booleanFlag(flags, 'pause') !== false,
    };
    const { imageId } = await context.containers().commit(request, NO_TIMEOUT);
    context.terminal.writeOut(`${imageId}\n`);
  });
}

/** Returns the images of the containers by ID, omitting images that were removed. */
async function imagesOf(
  context: Context,
  containers: readonly LocalContainerMessage[],
): Promise<ReadonlyMap<string, ImageMessage>> {
  const ids = [...new Set(containers.map(({ imageId }) => imageId))].filter((id) => id !== '');
  const find = (reference: string) =>
    context
      .local()
      .inspectImage({ reference })
      .catch(() => undefined);
  const images = await Promise.all(ids.map(find));
  return new Map(images.flatMap((image) => (image === undefined ? [] : [[image.id, image]])));
}

/** Returns the networks of this node, or an empty list on failure, so that the containers are still shown. */
async function networksOf(context: Context): Promise<readonly Network[]> {
  const { networks } = await context
    .networks()
    .list({})
    .catch(() => ({ networks: [] }));
  return networks.map(({ network }) => network);
}

function addInspect(parent: SkepCommand, context: Context): void {
  const command = addInspectOptions(
    parent.command('inspect').description('Display detailed information on containers'),
  );
  command
    .argument('<container...>')
    .option('-s, --size', 'Display the size of the files that each container wrote');
  command.action(async (references: string[], options: InspectOptions & { readonly size?: boolean }) => {
    const size = options.size === true;
    const containers = await forEachReference(context, references, (reference) =>
      context.containers().inspect({ reference, size }),
    );
    const isFormatted = options.format !== undefined;
    const images = await imagesOf(context, isFormatted ? containers : []);
    const networks = isFormatted ? await networksOf(context) : [];
    const inspections = containers.map((container) =>
      containerInspection(container, { image: images.get(container.imageId), task: undefined, networks }),
    );
    context.terminal.writeOut(
      formatInspection(inspections, options.format, (inspection) => inspected('container', inspection)),
    );
  });
}

async function port(context: Context, reference: string, requestedPort: string | undefined): Promise<void> {
  const container = await context.containers().inspect({ reference, size: false });
  const { name } = container;
  // Scripts use the answer for one port as an address, so it has no second line for IPv6.
  const ports = requestedPort === undefined ? portsOfBothFamilies(container) : container.ports;
  const key =
    requestedPort === undefined || requestedPort.includes('/') ? requestedPort : `${requestedPort}/tcp`;
  const matching = ports.filter(
    (binding) => key === undefined || `${binding.containerPort}/${binding.protocol}` === key,
  );
  if (key !== undefined && matching.length === 0) {
    throw notFound(`port ${key} of ${name} is not published`, {
      help: `list the published ports with skep port ${name}`,
    });
  }
  const lines = matching.map((binding) =>
    key === undefined
      ? `${binding.containerPort}/${binding.protocol} -> ${hostEndpoint(binding)}\n`
      : `${hostEndpoint(binding)}\n`,
  );
  context.terminal.writeOut(lines.join(''));
}

function addPort(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('port')
    .description('List port mappings or a specific mapping for the container');
  command.argument('<container>').argument('[port[/protocol]]');
  command.action((reference: string, requestedPort: string | undefined) =>
    port(context, reference, requestedPort),
  );
}

export function addReadCommands(parent: SkepCommand, context: Context): void {
  addTop(parent, context);
  addDiff(parent, context);
  addCommit(parent, context);
  addInspect(parent, context);
  addPort(parent, context);
}

function shownLine(line: ContainerLogLine, withTime: boolean): Uint8Array {
  return withTime ? Buffer.concat([Buffer.from(`${line.time} `), line.data]) : line.data;
}

async function logs(context: Context, reference: string, flags: LogFlags): Promise<void> {
  const { terminal } = context;
  const request = { reference, ...logOptions(flags, terminal.nowMs()) };
  await untilInterrupted(terminal, async (signal) => {
    for await (const { lines } of context.containers().logs(request, { signal })) {
      for (const line of lines) {
        const bytes = shownLine(line, flags.timestamps === true);
        if (line.stream === 'stderr') await terminal.writeErrorBytes(bytes);
        else await terminal.writeBytes(bytes);
      }
    }
  });
}

export function addLogs(parent: SkepCommand, context: Context): void {
  const command = parent.command('logs').description('Fetch the logs of a container');
  command.argument('<container>');
  addLogOptions(command, {
    tail: 'Number of lines from the end of the log, or all',
    until: 'Show logs before a timestamp or relative time',
  });
  command.action((reference: string, flags: LogFlags) => logs(context, reference, flags));
  addUnsupportedOptions(command, ['details']);
}

const CLEAR_SCREEN = '\x1b[2J\x1b[H';

interface StatsOptions {
  readonly all?: boolean;
  readonly stream: boolean;
  readonly trunc: boolean;
  readonly format?: string;
}

/** Returns a row for each container in `usages`, then for each other container in `known`. */
function rowsOf(usages: readonly ContainerUsage[], known: readonly UsageRow[]): readonly UsageRow[] {
  const measured = usages.map((usage) => ({ id: usage.id, name: usage.name, usage }));
  const others = known.filter(({ id }) => !usages.some((usage) => usage.id === id));
  return [...measured, ...others];
}

async function stats(context: Context, references: readonly string[], options: StatsOptions): Promise<void> {
  const { terminal } = context;
  const listsAll = options.all === true && references.length === 0;
  const known = listsAll ? (await context.containers().list({ all: true, size: false })).containers : [];
  const redraws = terminal.interactive && options.stream && options.format === undefined;
  const request = { references, stream: options.stream };
  await untilInterrupted(terminal, async (signal) => {
    for await (const message of context.containers().stats(request, { signal })) {
      const text = formatUsage(rowsOf(message.containers, known), options.format, !options.trunc);
      await terminal.writeBytes(Buffer.from(`${redraws ? CLEAR_SCREEN : ''}${text}`));
    }
  });
}

export function addStats(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('stats')
    .description('Display a live stream of container resource usage statistics');
  command
    .argument('[container...]')
    .option('-a, --all', 'Show all containers (default shows just running)')
    .option('--no-stream', 'Disable streaming stats and only print the first result')
    .option('--no-trunc', 'Do not truncate output')
    .option(
      '--format <template>',
      'Format output as table, json, or with a Go template such as {{.Name}}: {{.CPUPerc}}',
    )
    .action((references: string[], options: StatsOptions) => stats(context, references, options));
}

const PERCENT = 100;
const UNKNOWN = '--';

/** A container in the output of `stats`. `usage` is absent when the container is not running. */
interface UsageRow {
  readonly id: string;
  readonly name: string;
  readonly usage?: ContainerUsage;
}

function percent(ratio: number | undefined): string {
  return ratio === undefined ? UNKNOWN : `${(ratio * PERCENT).toFixed(2)}%`;
}

function memoryRatio({ memoryBytes, memoryLimitBytes }: ContainerUsage): number {
  return memoryLimitBytes > 0 ? memoryBytes / memoryLimitBytes : 0;
}

function pair(left: string, right: string): string {
  return `${left} / ${right}`;
}

function usageColumns(noTrunc: boolean): readonly Column<UsageRow>[] {
  const cell = (show: (usage: ContainerUsage) => string, missing = UNKNOWN) => {
    return ({ usage }: UsageRow) => (usage === undefined ? missing : show(usage));
  };
  const none = pair(UNKNOWN, UNKNOWN);
  return [
    { title: 'CONTAINER ID', field: 'ID', cell: ({ id }) => (noTrunc ? id : shortId(id)) },
    { title: 'NAME', field: 'Name', cell: ({ name }) => name },
    { title: 'CPU %', field: 'CPUPerc', cell: cell(({ cpuRatio }) => percent(cpuRatio)) },
    {
      title: 'MEM USAGE / LIMIT',
      field: 'MemUsage',
      cell: cell(
        (usage) => pair(formatMemory(usage.memoryBytes), formatMemory(usage.memoryLimitBytes)),
        none,
      ),
    },
    { title: 'MEM %', field: 'MemPerc', cell: cell((usage) => percent(memoryRatio(usage))) },
    {
      title: 'NET I/O',
      field: 'NetIO',
      cell: cell((usage) => pair(formatByteSize(usage.receivedBytes), formatByteSize(usage.sentBytes)), none),
    },
    {
      title: 'BLOCK I/O',
      field: 'BlockIO',
      cell: cell((usage) => pair(formatByteSize(usage.readBytes), formatByteSize(usage.writtenBytes)), none),
    },
    { title: 'PIDS', field: 'PIDs', cell: cell(({ processes }) => String(processes)) },
  ];
}

function formatUsage(rows: readonly UsageRow[], format: string | undefined, noTrunc: boolean): string {
  const columns = usageColumns(noTrunc);
  const templateColumns = columns.concat({ title: 'CONTAINER', field: 'Container', cell: ({ id }) => id });
  const isTable = format === undefined || format === 'table';
  return formatList(isTable ? columns : templateColumns, rows, { format }, ({ id }) => id);
}
