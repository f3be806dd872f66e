import type { ChannelFilter, Silence } from '../../../lib/domain/objects.ts';
import { shortList } from '../../../lib/lists.ts';
import { listOr } from '../../../lib/text/requirements.ts';
import { formatAgo, parseLongDurationMs } from '../../../lib/text/units.ts';
import type { ChannelSummary, ListedProblem } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag, textFlag } from '../../flag-values.ts';
import {
  agoColumn,
  type Column,
  type FilterTests,
  filterRows,
  formatList,
  isTable,
} from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readPasswordInput } from '../../user-file.ts';
import { describeExpiry } from '../access/rights.ts';
import { actOnEach } from '../each.ts';
import { addListCommand, addListOption, type ListOptions } from '../options.ts';

/** A receiver has 15 s to answer. */
const TEST_TIMEOUT_MS = 150_000;

const CHANNEL_KINDS = {
  webhook: 'URL that gets JSON in the format of Alertmanager',
  slack: 'URL of an incoming webhook of Slack or Mattermost',
  discord: 'URL of a webhook of Discord',
  telegram: 'Token of a bot, with --to for the chat',
  ntfy: 'URL of a topic',
  mail: 'smtp://USER:PASSWORD@HOST:PORT or smtps://…, with --from and --to',
  heartbeat: 'URL that the leader requests every minute',
} as const;

const PROBLEM_FILTERS: FilterTests<ListedProblem> = {
  kind: ({ problem }, value) => problem.kind === value,
  object: ({ problem }, value) => problem.object === value,
  severity: ({ problem }, value) => problem.severity === value,
  stack: ({ problem }, value) => problem.stack === value,
};

function problemColumns(nowMs: number): readonly Column<ListedProblem>[] {
  return [
    { title: 'SEVERITY', field: 'Severity', cell: ({ problem }) => problem.severity },
    { title: 'OBJECT', field: 'Object', cell: ({ problem }) => problem.object },
    { title: 'KIND', field: 'Kind', cell: ({ problem }) => problem.kind },
    { title: 'SINCE', field: 'Since', cell: ({ problem }) => formatAgo(problem.sinceMs, nowMs) },
    {
      title: 'SILENCE ENDS',
      field: 'SilenceEnds',
      cell: ({ silencedUntilMs }) =>
        silencedUntilMs === undefined ? '' : describeExpiry(silencedUntilMs, nowMs),
    },
  ];
}

const PROBLEM_FIELDS: readonly Column<ListedProblem>[] = [
  { title: 'STACK', field: 'Stack', cell: ({ problem }) => problem.stack },
  { title: 'SUMMARY', field: 'Summary', cell: ({ problem }) => problem.summary },
  { title: 'CAUSE', field: 'Cause', cell: ({ problem }) => problem.cause },
  { title: 'NEXT', field: 'Next', cell: ({ problem }) => problem.help },
  { title: 'STARTED', field: 'StartedAt', cell: ({ problem }) => new Date(problem.sinceMs).toISOString() },
];

function explanation({ problem: { summary, cause, help } }: ListedProblem): string {
  return `    ${summary}${cause === '' ? '' : `: ${cause}`}\n    next: ${help}\n`;
}

async function listProblems(context: Context, options: ListOptions): Promise<void> {
  const { terminal } = context;
  const { problems, hasChannels } = await context.control().listProblems({});
  const rows = filterRows(problems, options.filter ?? [], PROBLEM_FILTERS);
  const columns = [...problemColumns(terminal.nowMs()), ...(isTable(options) ? [] : PROBLEM_FIELDS)];
  const text = formatList(columns, rows, options, ({ problem }) => problem.object);
  if (!isTable(options) || options.quiet === true) return terminal.writeOut(text);
  const [head, ...lines] = text.split('\n');
  terminal.writeOut(`${head}\n${rows.map((row, index) => `${lines[index]}\n${explanation(row)}`).join('')}`);
  if (!hasChannels) terminal.writeError('Nobody is told about problems; see skep alert channel add --help\n');
}

function filterOf(flags: Flags): ChannelFilter | undefined {
  const stacks = listFlag(flags, 'stack');
  const severity = textFlag(flags, 'severity')?.toLowerCase() ?? 'warning';
  if (severity !== 'warning' && severity !== 'critical')
    throw new UsageError(`invalid --severity "${severity}"`, 'use warning or critical');
  return stacks.length === 0 && severity === 'warning' ? undefined : { stacks, severity };
}

async function addChannel(context: Context, name: string, flags: Flags): Promise<void> {
  const kinds = Object.keys(CHANNEL_KINDS) as readonly (keyof typeof CHANNEL_KINDS)[];
  const [kind, ...others] = kinds.filter((one) => textFlag(flags, one) !== undefined);
  if (kind === undefined || others.length > 0)
    throw new UsageError(`a channel needs exactly one of ${listOr(kinds.map((one) => `--${one}`))}`);
  const { terminal } = context;
  const filter = filterOf(flags);
  const given = textFlag(flags, kind) ?? '';
  const read = () =>
    terminal.inputIsTerminal ? terminal.readSecret('Address: ') : readPasswordInput(terminal);
  const address = (given === '-' ? await read() : given).trim();
  const sender = textFlag(flags, 'from') ?? '';
  const channel = {
    name,
    kind,
    address,
    recipients: listFlag(flags, 'to'),
    sender,
    isPlainText: flags.plainText === true,
  };
  if (filter === undefined) await context.control().addChannel(channel);
  else await context.control().addLimitedChannel({ ...channel, filter });
  terminal.writeOut(`${name}\n`);
  terminal.writeError(`Check it with skep alert channel test ${name}\n`);
}

function channelColumns(nowMs: number): readonly Column<ChannelSummary>[] {
  return [
    { title: 'NAME', field: 'Name', cell: ({ name }) => name },
    { title: 'KIND', field: 'Kind', cell: ({ kind }) => kind },
    {
      title: 'HOST',
      field: 'Host',
      cell: ({ host, isPlainText }) => (isPlainText ? `${host} (plain text)` : host),
    },
    { title: 'TO', field: 'To', cell: ({ recipients }) => shortList(recipients) },
    agoColumn('CREATED', 'CreatedAt', nowMs, ({ createdAtMs }) => createdAtMs),
    { title: 'ERROR', field: 'Error', cell: ({ failure }) => failure?.message ?? '' },
    { title: 'STACKS', field: 'Stacks', cell: ({ filter }) => filter?.stacks.join(', ') ?? '' },
    { title: 'SEVERITY', field: 'Severity', cell: ({ filter }) => filter?.severity ?? '' },
  ];
}

function addChannels(alert: SkepCommand, context: Context): void {
  const { terminal } = context;
  const parent = alert.command('channel').description('Manage where messages about problems go');
  const add = parent
    .command('add')
    .description('Add a channel; the address - is read from standard input')
    .argument('<name>');
  for (const [kind, help] of Object.entries(CHANNEL_KINDS)) add.option(`--${kind} <address>`, help);
  add.option('--from <address>', 'Sender of the mail');
  addListOption(add, '--to <recipient>', 'Recipient of the mail, or chat of Telegram');
  add.option('--plain-text', 'Send the mail without TLS, to a server that has none');
  addListOption(add, '--stack <name>', 'Only the problems of this stack (default the whole swarm)');
  add.option('--severity <severity>', 'Only problems from this severity on: warning (default) or critical');
  add.action((name: string, flags: Flags) => addChannel(context, name, flags));
  addListCommand(parent, 'List channels', async (options) => {
    const { channels } = await context.control().listChannels({});
    const filters: FilterTests<ChannelSummary> = {
      kind: ({ kind }, value) => kind === value,
      name: ({ name }, value) => name.includes(value),
    };
    const rows = filterRows(channels, options.filter ?? [], filters);
    terminal.writeOut(formatList(channelColumns(terminal.nowMs()), rows, options, ({ name }) => name));
  });
  const test = parent
    .command('test')
    .description('Send a test message from the leader')
    .argument('<name...>');
  actOnEach(test, context, (reference) =>
    context.control().testChannel({ reference }, { timeoutMs: TEST_TIMEOUT_MS }),
  );
  const remove = parent.command('rm').alias('remove').description('Remove a channel').argument('<name...>');
  actOnEach(remove, context, (reference) => context.control().removeChannel({ reference }));
}

function silenceDurationMs(text: string | undefined): number {
  if (text === undefined) throw new UsageError('a silence needs --for', 'for example --for 2h or --for 3d');
  const durationMs = parseLongDurationMs(text);
  if (durationMs === undefined) throw new UsageError(`invalid --for "${text}"`, 'for example 2h or 3d');
  return durationMs;
}

function addSilences(alert: SkepCommand, context: Context): void {
  const { terminal } = context;
  const silence = alert
    .command('silence')
    .description('Send no new messages about node/NAME, service/NAME, stack/NAME, another object, or all')
    .argument('<object...>')
    .option('--for <duration>', 'How long the silence lasts (required)')
    .option('--comment <text>', 'Why');
  actOnEach(silence, context, (name, flags) => {
    const durationMs = silenceDurationMs(textFlag(flags, 'for'));
    return context.control().addSilence({ name, durationMs, comment: textFlag(flags, 'comment') ?? '' });
  });
  const end = alert.command('unsilence').description('End a silence').argument('<object...>');
  actOnEach(end, context, (reference) => context.control().removeSilence({ reference }));
  alert
    .command('silences')
    .description('List silences')
    .option('--format <template>', 'Format output as table, json, or with a Go template such as {{.Object}}')
    .option('-q, --quiet', 'Only display the objects')
    .action(async (options: ListOptions) => {
      const { silences } = await context.control().listSilences({});
      const columns: readonly Column<Silence>[] = [
        { title: 'OBJECT', field: 'Object', cell: ({ object }) => object },
        { title: 'ENDS', field: 'Ends', cell: ({ untilMs }) => describeExpiry(untilMs, terminal.nowMs()) },
        { title: 'COMMENT', field: 'Comment', cell: ({ comment }) => comment },
        {
          title: 'SET BY',
          field: 'SetBy',
          cell: ({ stack }) => (stack === undefined ? 'operator' : `deployer of ${stack}`),
        },
      ];
      terminal.writeOut(formatList(columns, silences, options, ({ object }) => object));
    });
}

export function addAlert(program: SkepCommand, context: Context): void {
  const alert = program.command('alert').description('Show what is wrong, and choose who is told');
  addListCommand(
    alert,
    'List the problems of the swarm, each with its cause and the next command',
    (options) => listProblems(context, options),
  );
  addChannels(alert, context);
  addSilences(alert, context);
}
