import type { Repository } from '../../lib/domain/objects.ts';
import { shortList } from '../../lib/lists.ts';
import { counted, formatAgo } from '../../lib/text/units.ts';
import type { Column, FilterTests } from './list.ts';

const SHORT_COMMIT_LENGTH = 7;

const WORDS: Readonly<Record<Repository['status']['state'], string>> = {
  new: 'New',
  synced: 'Synced',
  'out-of-sync': 'OutOfSync',
  failed: 'Failed',
};

export function stateOfRepository({ spec, status }: Repository): string {
  return spec.suspended ? 'Suspended' : WORDS[status.state];
}

/** Managers of 0.3.0 send no warnings. */
export function warningsOfRepository({ status: { warnings = [] } }: Repository): readonly string[] {
  return warnings;
}

function messageOf(repository: Repository): string {
  const { state, message, attempt } = repository.status;
  const updating = state === 'failed' ? [] : (attempt?.updating ?? []);
  const { length } = warningsOfRepository(repository);
  const parts = [
    message,
    updating.length === 0 ? '' : `still updating ${shortList(updating)}`,
    length === 0 ? '' : counted(length, 'warning'),
  ];
  return parts.filter((part) => part !== '').join('; ');
}

export function repositoryColumns(nowMs: number): readonly Column<Repository>[] {
  return [
    { title: 'STACK', field: 'Stack', cell: ({ spec }) => spec.name },
    { title: 'REPOSITORY', field: 'Repository', cell: ({ spec }) => spec.url },
    {
      title: 'COMMIT',
      field: 'Commit',
      cell: ({ status }) => status.commit.slice(0, SHORT_COMMIT_LENGTH),
      value: ({ status }) => status.commit,
    },
    { title: 'STATE', field: 'State', cell: stateOfRepository },
    {
      title: 'SINCE',
      field: 'Since',
      cell: ({ status }) => formatAgo(status.sinceMs, nowMs),
      value: ({ status }) => new Date(status.sinceMs).toISOString(),
    },
    { title: 'MESSAGE', field: 'Message', cell: messageOf },
  ];
}

/** Returns the columns of the table, plus the fields that only templates can use. */
export function repositoryFields(nowMs: number): readonly Column<Repository>[] {
  const flag = (value: boolean) => String(value);
  return [
    { title: 'ID', field: 'ID', cell: ({ id }) => id },
    ...repositoryColumns(nowMs),
    { title: 'BRANCH', field: 'Branch', cell: ({ spec }) => spec.branch },
    { title: 'PATH', field: 'Path', cell: ({ spec }) => spec.path },
    { title: 'INTERVAL', field: 'Interval', cell: ({ spec }) => `${spec.intervalMs / 1_000}s` },
    { title: 'SECRET', field: 'Secret', cell: ({ spec }) => spec.secret },
    { title: 'SELF HEAL', field: 'SelfHeal', cell: ({ spec }) => flag(spec.selfHeal) },
    { title: 'PRUNE', field: 'Prune', cell: ({ spec }) => flag(spec.prune) },
    { title: 'WEBHOOK', field: 'Webhook', cell: ({ id }) => (id === '' ? '' : `/hooks/${id}`) },
    { title: 'ROLE', field: 'Role', cell: ({ spec }) => spec.role ?? 'admin' },
    {
      title: 'WARNINGS',
      field: 'Warnings',
      cell: (repository) => warningsOfRepository(repository).join('\n'),
    },
    { title: 'DIFFERENCES', field: 'Differences', cell: ({ status }) => status.differences },
  ];
}

export const repositoryFilters: FilterTests<Repository> = {
  id: ({ id }, value) => id.startsWith(value),
  name: ({ spec }, value) => spec.name.includes(value),
  state: (repository, value) => stateOfRepository(repository).toLowerCase() === value.toLowerCase(),
};
