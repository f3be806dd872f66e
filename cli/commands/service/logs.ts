import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import { ignoreNotFound, SkepError } from '../../../lib/errors.ts';
import { shortId } from '../../../lib/identifiers.ts';
import type { LogLine, LogsRequest } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { untilInterrupted } from '../../terminal.ts';
import type { SkepCommand } from '../../usage.ts';
import { addLogOptions, addUnsupportedOptions, type LogFlags, logOptions } from '../options.ts';

export interface ServiceLogFlags extends LogFlags {
  readonly raw?: boolean;
  readonly grep?: string;
  readonly sidecar?: string;
  readonly trunc: boolean;
  readonly resolve: boolean;
  readonly taskIds: boolean;
}

async function selectorOf(context: Context, reference: string): Promise<LogsRequest['selector']> {
  const service = await context.control().getService({ reference }).catch(ignoreNotFound);
  if (service !== undefined) return { serviceIds: [service.id], taskIds: [] };
  const task = await context.control().getTask({ reference }).catch(ignoreNotFound);
  if (task !== undefined) return { serviceIds: [], taskIds: [task.id] };
  throw new SkepError('NOT_FOUND', `no such service or task: ${reference}`);
}

/** Returns a function that gives the `task@node` prefix of a line. It reloads the names when a task is unknown. */
function createPrefixer(context: Context, flags: ServiceLogFlags) {
  const tasks = new Map<string, Task>();
  const nodes = new Map<string, string>();
  const refresh = async (serviceId: string) => {
    const control = context.control();
    const [listed, { nodes: known }] = await Promise.all([
      control.listTasks({ serviceReferences: [serviceId], nodeReferences: [], desiredRunning: false }),
      control.listNodes({}),
    ]);
    for (const task of listed.tasks) tasks.set(task.id, task);
    for (const node of known) nodes.set(node.id, nodeName(node));
  };
  return async (line: LogLine): Promise<string> => {
    // The refresh fails if the service was removed. The prefix then shows IDs instead of names.
    const isKnown = line.forgotten === undefined ? tasks.has(line.taskId) : nodes.has(line.nodeId);
    if (!isKnown) await refresh(line.serviceId).catch(() => undefined);
    const task = tasks.get(line.taskId) ?? line.forgotten;
    const id = flags.trunc ? shortId(line.taskId) : line.taskId;
    const slotName =
      task === undefined ? '' : `${task.serviceName}.${task.slot > 0 ? task.slot : line.nodeId}`;
    const name = slotName === '' ? id : flags.taskIds ? `${slotName}.${id}` : slotName;
    return `${name}@${flags.resolve ? (nodes.get(line.nodeId) ?? line.nodeId) : line.nodeId}`;
  };
}

function formatLine(line: LogLine, name: string | undefined, withTime: boolean): string {
  const text = Buffer.from(line.data)
    .toString('utf8')
    .replace(/\r?\n$/, '');
  const time = withTime ? `${line.time || new Date(line.timestampMs).toISOString()} ` : '';
  return name === undefined ? `${time}${text}\n` : `${time}${name}    | ${text}\n`;
}

/** Prints the output of tasks, each line with the name of its task. */
export async function printTaskLogs(
  context: Context,
  selector: LogsRequest['selector'],
  flags: ServiceLogFlags,
): Promise<void> {
  const { terminal } = context;
  const { grep, sidecar } = flags;
  const options = {
    ...logOptions(flags, terminal.nowMs()),
    ...(grep === undefined ? {} : { grep }),
    ...(sidecar === undefined ? {} : { sidecar }),
  };
  let isAsAsked = grep === undefined && sidecar === undefined;
  const prefixOf = createPrefixer(context, flags);
  let width = 0;
  await untilInterrupted(terminal, async (signal) => {
    for await (const message of context.control().logs({ selector, options }, { signal })) {
      isAsAsked ||= message.searches === true;
      if (!isAsAsked) break;
      if (message.warning !== '') terminal.writeError(`Warning: ${message.warning}\n`);
      for (const line of message.lines) {
        const name = flags.raw === true ? undefined : await prefixOf(line);
        width = Math.max(width, name?.length ?? 0);
        const output = formatLine(line, name?.padEnd(width), flags.timestamps === true);
        if (line.stream === 'stderr') terminal.writeError(output);
        else terminal.writeOut(output);
      }
    }
    if (isAsAsked || signal.aborted) return;
    const [asked, other] =
      sidecar === undefined
        ? ['search the logs', 'pipe the output to grep']
        : ['read the logs of sidecars', `use skep logs SERVICE.NUMBER.${sidecar}`];
    throw new SkepError('UNIMPLEMENTED', `cannot ${asked}: a manager runs an earlier release`, {
      help: `upgrade the managers, or ${other}`,
    });
  });
}

export function addTaskLogOptions(command: SkepCommand): SkepCommand {
  addLogOptions(command, {
    tail: 'Number of lines from the end of each log, or all',
    until: 'Show logs before a timestamp or relative time',
  });
  return command
    .option('--grep <pattern>', 'Show only lines that match a regular expression')
    .option('--sidecar <name>', 'Show the logs of this sidecar instead of the main containers')
    .option('--raw', 'Do not neatly format logs')
    .option('--no-trunc', 'Do not truncate output')
    .option('--no-resolve', 'Do not map IDs to names in output')
    .option('--no-task-ids', 'Do not include task IDs in output');
}

async function logs(context: Context, reference: string, flags: ServiceLogFlags): Promise<void> {
  // Reports invalid flags before sending requests.
  logOptions(flags, context.terminal.nowMs());
  await printTaskLogs(context, await selectorOf(context, reference), flags);
}

export function addLogs(parent: SkepCommand, context: Context): void {
  const command = parent.command('logs').description('Fetch the logs of a service or task');
  addTaskLogOptions(command.argument('<service|task>')).action((reference: string, flags: ServiceLogFlags) =>
    logs(context, reference, flags),
  );
  addUnsupportedOptions(command, ['details']);
}
