import { printable } from '../../lib/text/printable.ts';
import { outcomeText, summaryOf, wayText, whoText } from '../../proto/audit-text.ts';
import type { AuditEntry } from '../../proto/messages.ts';
import { type Column, formatList, isTable, type ListFormat } from './list.ts';

/** Texts are escaped once more, because they come from other nodes. */
function column(title: string, field: string, text: (entry: AuditEntry) => string): Column<AuditEntry> {
  return { title, field, cell: (entry) => printable(text(entry)) };
}

function timeText({ timeMs }: AuditEntry): string {
  const date = new Date(timeMs);
  return Number.isNaN(date.getTime()) ? '' : date.toISOString();
}

const TABLE: readonly Column<AuditEntry>[] = [
  column('TIME', 'Time', (entry) => timeText(entry).replace(/\.\d+/, '')),
  column('USER', 'User', whoText),
  column('FROM', 'From', ({ address, node }) => address || node),
  column('WAY', 'Way', wayText),
  column('VERB', 'Verb', ({ verb }) => verb),
  column('OBJECT', 'Object', ({ object }) => object),
  column('STACK', 'Stack', ({ stack }) => stack),
  column('OUTCOME', 'Outcome', outcomeText),
  column('DETAILS', 'Summary', summaryOf),
];

function changesValue({ changes }: AuditEntry): unknown {
  return changes.map(({ action, object, stack, settings }) => ({
    Action: printable(action),
    Object: printable(object),
    Stack: printable(stack),
    Settings: settings.map(({ name, before = '', after = '' }) => ({
      Name: printable(name),
      Before: printable(before),
      After: printable(after),
    })),
  }));
}

function detailsValue({ details }: AuditEntry): unknown {
  return Object.fromEntries(Object.entries(details).map((pair) => pair.map(printable)));
}

const TEXT_FIELDS = [
  'node',
  'user',
  'callerKind',
  'proof',
  'address',
  'way',
  'verb',
  'object',
  'stack',
  'service',
  'outcome',
  'errorCode',
] as const;

const FIELDS: readonly Column<AuditEntry>[] = [
  column('ID', 'ID', ({ id }) => id),
  column('TIME', 'Time', timeText),
  ...TEXT_FIELDS.map((name) =>
    column(
      name.replace(/[A-Z]/, ' $&').toUpperCase(),
      name.replace(/^./, (letter) => letter.toUpperCase()),
      (entry) => entry[name],
    ),
  ),
  column('DETAILS', 'Summary', summaryOf),
  { title: 'DETAILS', field: 'Details', cell: () => '', value: detailsValue },
  { title: 'CHANGES', field: 'Changes', cell: () => '', value: changesValue },
  {
    title: 'OMITTED',
    field: 'OmittedChanges',
    cell: () => '',
    value: ({ omittedChanges }) => omittedChanges,
  },
  { title: 'COUNT', field: 'Count', cell: () => '', value: ({ count }) => count },
];

export function formatAudit(entries: readonly AuditEntry[], options: ListFormat): string {
  return formatList(isTable(options) ? TABLE : FIELDS, entries, options, ({ id }) => printable(id));
}
