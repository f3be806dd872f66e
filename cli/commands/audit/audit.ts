import { hasCode, SkepError } from '../../../lib/errors.ts';
import { printable } from '../../../lib/text/printable.ts';
import type { AuditEntry, AuditGap, AuditQuery } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { formatAudit } from '../../format/audit-list.ts';
import { FAILURE_EXIT_CODE, type SkepCommand, UsageError } from '../../usage.ts';
import { parseSince } from '../options.ts';

const DEFAULT_LIMIT = 100;
/** All entries are in memory, because the oldest is printed first. */
const MAX_LIMIT = 100_000;
const PAGE_SIZE = 1_000;
const PAGE_TIMEOUT_MS = 60_000;

interface AuditFlags {
  readonly since?: string;
  readonly until?: string;
  readonly user?: string;
  readonly object?: string;
  readonly stack?: string;
  readonly refused?: boolean;
  readonly limit?: string;
  readonly before?: string;
  readonly format?: string;
}

function queryOf({ since, until, limit: _, format: __, ...filters }: AuditFlags, nowMs: number): AuditQuery {
  const [empty] = Object.entries(filters).find(([, value]) => value === '') ?? [];
  if (empty !== undefined) throw new UsageError(`--${empty} is empty`, 'leave it out to see all entries');
  const sinceMs = since === undefined ? undefined : parseSince(since, nowMs);
  const untilMs = until === undefined ? undefined : parseSince(until, nowMs, '--until');
  if (sinceMs !== undefined && untilMs !== undefined && sinceMs > untilMs)
    throw new UsageError('--since is later than --until', 'for example: --since 2h --until 1h');
  return {
    ...filters,
    ...(sinceMs === undefined ? {} : { sinceMs }),
    ...(untilMs === undefined ? {} : { untilMs }),
  };
}

function limitOf(text = String(DEFAULT_LIMIT)): number {
  const limit = /^\d{1,9}$/.test(text) ? Number(text) : 0;
  if (limit >= 1 && limit <= MAX_LIMIT) return limit;
  throw new UsageError(`invalid value "${text}" for --limit`, `use a number from 1 to ${MAX_LIMIT}`);
}

async function readPage(context: Context, query: AuditQuery) {
  try {
    return await context.audit().readAudit(query, { timeoutMs: PAGE_TIMEOUT_MS });
  } catch (cause) {
    if (!hasCode(cause, 'UNIMPLEMENTED')) throw cause;
    throw new SkepError('UNIMPLEMENTED', 'this node runs an earlier release, which keeps no audit log', {
      help: 'upgrade it, or ask another manager',
    });
  }
}

async function show(context: Context, flags: AuditFlags): Promise<void> {
  const { terminal } = context;
  const query = queryOf(flags, terminal.nowMs());
  const limit = limitOf(flags.limit);
  // Refuses a wrong template before the nodes are asked.
  formatAudit([], flags);
  const entries: AuditEntry[] = [];
  const gaps = new Map<string, AuditGap>();
  let { before } = query;
  do {
    const size = Math.min(PAGE_SIZE, limit - entries.length);
    const page = await readPage(context, {
      ...query,
      limit: size,
      ...(before === undefined ? {} : { before }),
    });
    entries.push(...page.entries);
    for (const gap of page.gaps) gaps.set(gap.message, gap);
    before = page.next === before ? undefined : page.next;
  } while (before !== undefined && entries.length < limit);
  terminal.writeOut(formatAudit(entries.reverse(), flags));
  if (before !== undefined)
    terminal.writeError(`There are older entries: raise --limit, or add --before ${printable(before)}\n`);
  for (const { reason, message } of gaps.values()) {
    terminal.writeError(`${reason === 'trimmed' ? 'Note' : 'Warning'}: ${printable(message)}\n`);
    if (reason !== 'trimmed') context.exitWith(FAILURE_EXIT_CODE);
  }
}

export function addAudit(program: SkepCommand, context: Context): void {
  program
    .command('audit')
    .description('Show who changed what, and what was refused')
    .option('--since <time>', 'Show entries since a timestamp or relative time')
    .option('--until <time>', 'Show entries until a timestamp or relative time')
    .option('--user <name>', 'Only this user, token, context or repository')
    .option('--object <kind/name>', 'Only this object, such as service/web; also a kind or a name alone')
    .option('--stack <name>', 'Only the objects of this stack')
    .option('--refused', 'Only refused calls and logins')
    .option('-n, --limit <number>', `Show this many of the newest entries (default ${DEFAULT_LIMIT})`)
    .option('--before <position>', 'Continue before the position that an earlier run printed')
    .option('--format <template>', 'Format output as table, json, or with a Go template such as {{.User}}')
    .action((flags: AuditFlags) => show(context, flags));
}
