import { ignoreNotFound } from '../../../lib/errors.ts';
import { mergeByTime } from '../../../platform/merge-by-time.ts';
import { pause, systemClock } from '../../../platform/system-clock.ts';
import type { ContainerLogLine, LocalContainerMessage } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { untilInterrupted } from '../../terminal.ts';
import { InterruptedError } from '../../usage.ts';

const POLL_MS = 250;

interface LogSettings {
  readonly follow: boolean;
  readonly tail: number;
  readonly sinceMs?: number;
  readonly untilMs?: number;
}

type NamedLine = ContainerLogLine & { readonly name: string };

async function isActive(context: Context, reference: string): Promise<boolean> {
  const container = await context.containers().inspect({ reference, size: false }).catch(ignoreNotFound);
  return container !== undefined && ['running', 'restarting', 'paused'].includes(container.state);
}

/** Yields the output of a container. With `follow`, continues after the container restarts. */
async function* linesOf(
  context: Context,
  { id, name }: LocalContainerMessage,
  settings: LogSettings,
  signal: AbortSignal,
): AsyncGenerator<readonly NamedLine[]> {
  let request = { reference: id, ...settings };
  let lastSeen = '';
  let newest = '';
  for (;;) {
    for await (const { lines } of context.containers().logs(request, { signal })) {
      const newLines = lines.filter(({ time }) => time > lastSeen);
      for (const { time } of newLines) if (time > newest) newest = time;
      yield newLines.map((line) => ({ ...line, name }));
    }
    if (!settings.follow || signal.aborted || !(await isActive(context, id))) return;
    // `sinceMs` is less precise than the timestamps, so the next response repeats some lines. `lastSeen` skips them.
    lastSeen = newest;
    if (newest !== '') request = { ...request, tail: -1, sinceMs: Date.parse(newest) - 1 };
    await pause(systemClock, POLL_MS, signal);
  }
}

/** Prints the output of containers, sorted by time, until it ends. Returns false when the user interrupted it. */
export async function printLogs(
  context: Context,
  containers: readonly LocalContainerMessage[],
  settings: LogSettings,
  { isPrefixed, withTime = false }: { readonly isPrefixed: boolean; readonly withTime?: boolean },
): Promise<boolean> {
  const { terminal } = context;
  const width = Math.max(0, ...containers.map(({ name }) => name.length));
  try {
    await untilInterrupted(terminal, async (signal) => {
      const sources = containers.map((container) => linesOf(context, container, settings, signal));
      for await (const lines of mergeByTime(sources, settings.follow, systemClock)) {
        for (const { name, time, data, stream } of lines) {
          const text = Buffer.from(data)
            .toString('utf8')
            .replace(/\r?\n$/, '');
          const prefix = `${isPrefixed ? `${name.padEnd(width)}  | ` : ''}${withTime ? `${time} ` : ''}`;
          if (stream === 'stderr') terminal.writeError(`${prefix}${text}\n`);
          else terminal.writeOut(`${prefix}${text}\n`);
        }
      }
      signal.throwIfAborted();
    });
    return true;
  } catch (thrown) {
    if (thrown instanceof InterruptedError) return false;
    throw thrown;
  }
}
