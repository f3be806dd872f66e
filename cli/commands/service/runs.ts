import type { Service, ServiceRun } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { localTimeText, runDuration, runReason, scheduleSentence } from '../../../lib/schedules/run-text.ts';
import { openRuns } from '../../../lib/schedules/runs.ts';
import { scheduleOf } from '../../../lib/schedules/schedule.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags } from '../../flag-values.ts';
import { type Column, formatList, isTable } from '../../format/list.ts';
import type { SkepCommand } from '../../usage.ts';
import { awaitDone, type OperationState } from '../await-done.ts';
import { actOnEach } from '../each.ts';
import type { ListOptions } from '../options.ts';

const isoText = (timeMs: number | undefined) => (timeMs === undefined ? '' : new Date(timeMs).toISOString());

/** Formats the runs of a service, newest first, with times in the time zone of its schedule. */
export function formatRuns(service: Service, options: ListOptions, nowMs: number): string {
  const timeZone = scheduleOf(service.spec)?.times.timeZone ?? 'UTC';
  const timeText = (timeMs: number | undefined) =>
    timeMs === undefined ? '' : localTimeText(timeMs, timeZone);
  const columns: readonly Column<ServiceRun>[] = [
    {
      title: 'PLANNED',
      field: 'Planned',
      cell: ({ manual, plannedAtMs }) => (manual === true ? 'by hand' : timeText(plannedAtMs)),
      value: ({ plannedAtMs }) => isoText(plannedAtMs),
    },
    {
      title: 'STARTED',
      field: 'Started',
      cell: ({ startedAtMs }) => timeText(startedAtMs),
      value: ({ startedAtMs }) => isoText(startedAtMs),
    },
    { title: 'DURATION', field: 'Duration', cell: (run) => runDuration(run, nowMs) },
    { title: 'RESULT', field: 'Result', cell: ({ state }) => state },
    { title: 'REASON', field: 'Reason', cell: runReason },
  ];
  const templateColumns: readonly Column<ServiceRun>[] = [
    { title: 'ENDED', field: 'Ended', cell: ({ endedAtMs }) => isoText(endedAtMs) },
    { title: 'EXIT CODE', field: 'ExitCode', cell: ({ exitCode }) => String(exitCode ?? '') },
    { title: 'MANUAL', field: 'Manual', cell: ({ manual }) => String(manual === true) },
  ];
  const rows = (service.runs?.items ?? []).toReversed();
  const shown = isTable(options) ? columns : [...columns, ...templateColumns];
  return formatList(shown, rows, options, ({ plannedAtMs }) => isoText(plannedAtMs));
}

async function printRuns(context: Context, reference: string, options: ListOptions): Promise<void> {
  const { terminal } = context;
  const service = await context.control().getService({ reference });
  const sentence = scheduleSentence(service, terminal.nowMs());
  if (sentence === undefined) {
    throw new SkepError('FAILED_PRECONDITION', `service "${service.spec.name}" has no schedule`, {
      help: 'view its tasks with skep service ps',
    });
  }
  terminal.writeOut(formatRuns(service, options, terminal.nowMs()));
  if (isTable(options) && options.quiet !== true) terminal.writeError(`${sentence}\n`);
}

function runLine(service: Service, plannedAtMs: number, nowMs: number): OperationState {
  const { name } = service.spec;
  const run = service.runs?.items.find((item) => item.plannedAtMs === plannedAtMs);
  if (run === undefined) {
    const why =
      scheduleOf(service.spec) === undefined
        ? 'its schedule was removed'
        : 'later runs have replaced it in the list';
    throw new SkepError('FAILED_PRECONDITION', `the result of the run of ${name} is unknown: ${why}`, {
      help: `view its tasks with skep service ps ${name}`,
    });
  }
  if (run.state === 'running') return { line: `${name} is running`, isDone: false };
  const reason = runReason(run);
  const line = `The run of ${name} ${run.state} after ${runDuration(run, nowMs)}${reason === '' ? '' : `: ${reason}`}`;
  if (run.state === 'succeeded') return { line, isDone: true };
  throw new SkepError('FAILED_PRECONDITION', line, {
    help: `view its output with skep service logs ${name}`,
  });
}

async function runNow(context: Context, reference: string, flags: Flags): Promise<void> {
  const control = context.control();
  const service = await control.runService({ reference });
  context.terminal.writeOut(`${reference}\n`);
  const run = openRuns(service).findLast(({ manual }) => manual === true);
  if (run === undefined || booleanFlag(flags, 'detach') === true) return;
  const check = async () =>
    runLine(await control.getService({ reference: service.id }), run.plannedAtMs, context.terminal.nowMs());
  await awaitDone(context, { name: 'run', check });
}

export function addRuns(parent: SkepCommand, context: Context): void {
  const runs = parent.command('runs').description('List the runs of a service with a schedule');
  runs
    .argument('<service>')
    .option('--format <template>', 'Format output as table, json, or with a Go template such as {{.Result}}')
    .option('-q, --quiet', 'Only display the planned times')
    .action((reference: string, options: ListOptions) => printRuns(context, reference, options));

  const now = parent.command('run-now').description('Start a run of a service with a schedule now');
  now
    .argument('<service>')
    .option('-d, --detach', 'Exit immediately instead of waiting until the run has ended')
    .action((reference: string, flags: Flags) => runNow(context, reference, flags));

  for (const [name, suspended, description] of [
    ['suspend', true, 'Suspend the schedules of services; runs in progress continue'],
    ['resume', false, 'Resume the schedules of services, without the runs that were due meanwhile'],
  ] as const) {
    const command = parent.command(name).description(description).argument('<service...>');
    actOnEach(command, context, (reference) => context.control().suspendService({ reference, suspended }));
  }
}
