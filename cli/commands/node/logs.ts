import { pause, systemClock } from '../../../platform/system-clock.ts';
import type { NodeLogRequest } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { untilInterrupted } from '../../terminal.ts';
import type { SkepCommand } from '../../usage.ts';
import { addLogOptions, type LogFlags, logOptions } from '../options.ts';

const FOLLOW_PERIOD_MS = 1_000;

async function logs(context: Context, node: string, flags: LogFlags): Promise<void> {
  const { terminal } = context;
  const { follow, ...range } = logOptions(flags, terminal.nowMs());
  const reference = node === 'self' ? (await context.local().info({})).nodeId : node;
  await untilInterrupted(terminal, async (signal) => {
    for (let request: NodeLogRequest = { reference, ...range }; !signal.aborted;) {
      const { lines, untilMs } = await context.holdings().nodeLog(request, { signal });
      terminal.writeOut(lines.map((line) => `${line}\n`).join(''));
      if (!follow || untilMs === range.untilMs) return;
      request = { ...request, tail: -1, sinceMs: Math.max(untilMs, range.sinceMs ?? 0) };
      await pause(systemClock, FOLLOW_PERIOD_MS, signal);
    }
  });
}

export function addLogs(node: SkepCommand, context: Context): void {
  const command = node
    .command('logs')
    .description("Show the end of the log of a node's daemon")
    .argument('<self|node>');
  addLogOptions(command, {
    tail: 'Number of lines from the end of the log, or all',
    until: 'Show logs before a timestamp or relative time',
  });
  command.action((reference: string, flags: LogFlags) => logs(context, reference, flags));
}
