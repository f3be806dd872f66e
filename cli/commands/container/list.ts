import {
  containerFilters,
  containerStatus,
  networkNames,
  unpublishedPorts,
} from '../../../docker-api/containers/container-summary.ts';
import { shortId } from '../../../lib/identifiers.ts';
import { formatExposedPorts, formatPorts, portsOfBothFamilies } from '../../../lib/network/ports.ts';
import { formatByteSize } from '../../../lib/text/units.ts';
import type { LocalContainerMessage } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, integerFlag } from '../../flag-values.ts';
import {
  agoColumn,
  type Column,
  createdAtColumn,
  filterRows,
  formatList,
  isTable,
  type ListFormat,
  labelsColumn,
  type RawLines,
} from '../../format/list.ts';
import { ellipsis } from '../../format/table.ts';
import type { SkepCommand } from '../../usage.ts';
import { addListOptions, type ListOptions } from '../options.ts';

interface ContainerListOptions extends ListOptions {
  readonly all?: boolean;
  readonly trunc: boolean;
  readonly latest?: boolean;
  readonly size?: boolean;
}

/** Reports whether a filter selects by status or exit code. Such a filter implies `--all`. */
function hasStatusFilter(filters: readonly string[]): boolean {
  return filters.some((filter) => /^(?:status|exited)=/.test(filter));
}

async function list(context: Context, options: ContainerListOptions, flags: Flags): Promise<void> {
  const last = options.latest === true ? 1 : (integerFlag(flags, 'last') ?? -1);
  const filters = options.filter ?? [];
  const size = options.size === true;
  // `before` and `since` may name a stopped container, so all containers must be fetched.
  const hasTimeFilter = filters.some((filter) => /^(?:before|since)=/.test(filter));
  const showsStopped = options.all === true || last >= 0 || hasStatusFilter(filters);
  const answer = await context.containers().list({ all: showsStopped || hasTimeFilter, size });
  const all = newestFirst(answer.containers);
  const live = all.filter(({ state }) => ['running', 'paused', 'restarting'].includes(state));
  const matching = filterRows(showsStopped ? all : live, filters, containerFilters(all));
  const listed = last >= 0 ? matching.slice(0, last) : matching;
  const choices = { ...options, noTrunc: !options.trunc, size };
  context.terminal.writeOut(formatContainers(listed, choices, context.terminal.nowMs()));
}

export function addList(listCommand: SkepCommand, context: Context): void {
  const command = addListOptions(listCommand.description('List containers'));
  command
    .option('-a, --all', 'Show all containers (default shows just running)')
    .option('-n, --last <count>', 'Show the last created containers (includes all states)')
    .option('-l, --latest', 'Show the latest created container (includes all states)')
    .option('-s, --size', 'Display the size of the files that each container wrote')
    .option('--no-trunc', 'Do not truncate output')
    .action((options: ContainerListOptions & Flags) => list(context, options, options));
}

const MAX_COMMAND_LENGTH = 20;

function commandText(container: LocalContainerMessage, noTrunc: boolean): string {
  const text = container.argv.join(' ');
  return JSON.stringify(noTrunc ? text : ellipsis(text, MAX_COMMAND_LENGTH));
}

function mountNames(container: LocalContainerMessage): readonly string[] {
  return container.spec.container.mounts.flatMap((mount) =>
    mount.kind === 'tmpfs' || mount.source === '' ? [] : [mount.source],
  );
}

/** Returns the name of the image, or its ID when the container has no image name. */
function imageName(container: LocalContainerMessage): string {
  return container.spec.container.image === '' ? shortId(container.imageId) : container.spec.container.image;
}

function portsText(container: LocalContainerMessage): string {
  const parts = [
    formatPorts(portsOfBothFamilies(container)),
    formatExposedPorts(unpublishedPorts(container)),
  ];
  return parts.filter((part) => part !== '').join(', ');
}

/** The columns of the `ps` table; other fields are only for templates. */
const TABLE_FIELDS = ['ID', 'Image', 'Command', 'RunningFor', 'Status', 'Ports', 'Names'];

function containerColumns(nowMs: number, noTrunc: boolean): readonly Column<LocalContainerMessage>[] {
  return [
    { title: 'CONTAINER ID', field: 'ID', cell: ({ id }) => (noTrunc ? id : shortId(id)) },
    { title: 'IMAGE', field: 'Image', cell: imageName },
    { title: 'COMMAND', field: 'Command', cell: (container) => commandText(container, noTrunc) },
    agoColumn('CREATED', 'RunningFor', nowMs, ({ createdAtMs }) => createdAtMs),
    createdAtColumn(({ createdAtMs }) => createdAtMs),
    { title: 'STATUS', field: 'Status', cell: (container) => containerStatus(container, nowMs) },
    { title: 'STATE', field: 'State', cell: ({ state }) => state },
    { title: 'PORTS', field: 'Ports', cell: portsText },
    { title: 'NAMES', field: 'Names', cell: ({ name }) => name },
    { title: 'SIZE', field: 'Size', cell: ({ writableBytes = 0 }) => formatByteSize(writableBytes) },
    labelsColumn(({ spec }) => spec.container.labels),
    { title: 'MOUNTS', field: 'Mounts', cell: (container) => mountNames(container).join(',') },
    { title: 'NETWORKS', field: 'Networks', cell: (container) => networkNames(container).join(',') },
    {
      title: 'LOCAL VOLUMES',
      field: 'LocalVolumes',
      cell: ({ spec }) => String(spec.container.mounts.filter(({ kind }) => kind === 'volume').length),
    },
    { title: 'SERVICE', field: 'Service', cell: ({ serviceName }) => serviceName },
    { title: 'TASK', field: 'Task', cell: ({ taskId }) => taskId },
  ];
}

const RAW_CONTAINER: RawLines = {
  container_id: 'ID',
  image: 'Image',
  command: 'Command',
  created_at: 'CreatedAt',
  state: 'State',
  status: 'Status',
  names: 'Names',
  labels: 'Labels',
  ports: 'Ports',
};

interface ContainerListChoices extends ListFormat {
  readonly noTrunc: boolean;
  readonly size: boolean;
}

/** Formats the list of `ps`; templates have more fields than the table. */
function formatContainers(
  containers: readonly LocalContainerMessage[],
  choices: ContainerListChoices,
  nowMs: number,
): string {
  const columns = containerColumns(nowMs, choices.noTrunc);
  const shown = choices.size ? [...TABLE_FIELDS, 'Size'] : TABLE_FIELDS;
  const chosen = isTable(choices) ? columns.filter(({ field }) => shown.includes(field)) : columns;
  const raw = choices.size ? { ...RAW_CONTAINER, size: 'Size' } : RAW_CONTAINER;
  return formatList(chosen, containers, choices, ({ id }) => (choices.noTrunc ? id : shortId(id)), raw);
}

function newestFirst(containers: readonly LocalContainerMessage[]): readonly LocalContainerMessage[] {
  return [...containers].sort(
    (left, right) => right.createdAtMs - left.createdAtMs || left.id.localeCompare(right.id),
  );
}
