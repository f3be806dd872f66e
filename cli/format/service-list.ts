import type { Service } from '../../lib/domain/objects.ts';
import { shortId } from '../../lib/identifiers.ts';
import { imageWithoutDigest } from '../../lib/images/image-reference.ts';
import { urlsOf } from '../../lib/ingress/ingress.ts';
import { formatPublished, listedPorts } from '../../lib/network/ports.ts';
import { scheduleSummary } from '../../lib/schedules/run-text.ts';
import { isJob } from '../../lib/services/service-mode.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import { matchesLabel } from '../../lib/text/labels.ts';
import { formatAgo } from '../../lib/text/units.ts';
import type { ServiceRevision, ServiceStatus } from '../../proto/messages.ts';
import {
  type Column,
  type FilterTests,
  formatList,
  isTable,
  type ListFormat,
  labelsColumn,
  type RawLines,
} from './list.ts';

export interface ServiceRow {
  readonly service: Service;
  readonly status: ServiceStatus | undefined;
  /** The kinds of its problems. */
  readonly problems?: readonly string[];
}

function replicas({ service, status }: ServiceRow): string {
  const { mode, task } = service.spec;
  const desired = status?.desired ?? (mode.kind === 'replicated' ? mode.replicas : 0);
  if (isJob(mode)) {
    const completed = status?.completed ?? 0;
    const total = mode.kind === 'replicated-job' ? mode.replicas : desired + completed;
    return `${status?.running ?? 0}/${desired} (${completed}/${total} completed)`;
  }
  const maxPerNode = task.placement.maxReplicasPerNode;
  return `${status?.running ?? 0}/${desired}${maxPerNode > 0 ? ` (max ${maxPerNode} per node)` : ''}`;
}

/** Columns that are added when any listed service has a schedule. */
export const scheduleColumns = (nowMs: number): readonly Column<ServiceRow>[] => [
  {
    title: 'SCHEDULE',
    field: 'Schedule',
    cell: ({ service }) => scheduleSummary(service, nowMs)?.schedule ?? '',
  },
  { title: 'NEXT RUN', field: 'NextRun', cell: ({ service }) => scheduleSummary(service, nowMs)?.next ?? '' },
  { title: 'LAST RUN', field: 'LastRun', cell: ({ service }) => scheduleSummary(service, nowMs)?.last ?? '' },
];

/** The column that is added when any listed service has a problem. */
export const PROBLEM_COLUMN: Column<ServiceRow> = {
  title: 'PROBLEM',
  field: 'Problem',
  cell: ({ problems = [] }) => problems.join(', '),
};

export const serviceColumns: readonly Column<ServiceRow>[] = [
  { title: 'ID', field: 'ID', cell: ({ service }) => shortId(service.id) },
  { title: 'NAME', field: 'Name', cell: ({ service }) => service.spec.name },
  { title: 'MODE', field: 'Mode', cell: ({ service }) => service.spec.mode.kind.replace('-', ' ') },
  { title: 'REPLICAS', field: 'Replicas', cell: replicas },
  {
    title: 'IMAGE',
    field: 'Image',
    cell: ({ service }) => imageWithoutDigest(mainContainerOf(service.spec.task).image),
  },
  { title: 'PORTS', field: 'Ports', cell: ({ service }) => formatPublished(listedPorts(service)) },
];

export const serviceFields: readonly Column<ServiceRow>[] = [
  ...serviceColumns,
  { title: 'DOMAINS', field: 'Domains', cell: ({ service }) => urlsOf(service.spec).join(', ') },
  labelsColumn(({ service }) => service.spec.labels),
];

export const RAW_SERVICE: RawLines = {
  id: 'ID',
  name: 'Name',
  mode: 'Mode',
  replicas: 'Replicas',
  image: 'Image',
  ports: 'Ports',
};

export const serviceFilters: FilterTests<ServiceRow> = {
  id: ({ service }, value) => service.id.startsWith(value),
  name: ({ service }, value) => service.spec.name.startsWith(value),
  mode: ({ service }, value) => service.spec.mode.kind === value,
  label: ({ service }, value) => matchesLabel(service.spec.labels, value),
};

/** Formats the list of `service history`, newest first; the table marks the current revision with an asterisk. */
export function formatRevisions(
  revisions: readonly ServiceRevision[],
  choices: ListFormat,
  nowMs: number,
): string {
  const forTable = isTable(choices);
  const marked = ({ number, current }: ServiceRevision) => `${number}${forTable && current ? ' *' : ''}`;
  const columns: readonly Column<ServiceRevision>[] = [
    { title: 'REVISION', field: 'Revision', cell: marked },
    {
      title: 'CREATED',
      field: 'CreatedSince',
      cell: ({ askedAtMs }) => (askedAtMs === 0 ? '' : formatAgo(askedAtMs, nowMs)),
    },
    { title: 'BY', field: 'By', cell: ({ author }) => author },
    { title: 'IMAGE', field: 'Image', cell: ({ image }) => imageWithoutDigest(image) },
    { title: 'OUTCOME', field: 'Outcome', cell: ({ outcome }) => outcome },
  ];
  const templateColumns: readonly Column<ServiceRevision>[] = [
    {
      title: 'CREATED AT',
      field: 'CreatedAt',
      cell: ({ askedAtMs }) => (askedAtMs === 0 ? '' : new Date(askedAtMs).toISOString()),
    },
    { title: 'CURRENT', field: 'Current', cell: ({ current }) => String(current) },
    { title: 'COMMIT', field: 'Commit', cell: ({ commit = '' }) => commit },
  ];
  const rows = revisions.toReversed();
  return formatList(forTable ? columns : [...columns, ...templateColumns], rows, choices, ({ number }) =>
    String(number),
  );
}
