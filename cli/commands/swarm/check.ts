import { counted, formatDuration } from '../../../lib/text/units.ts';
import type { NodeVerdict, Outage } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { formatInspection } from '../../format/list.ts';
import { FAILURE_EXIT_CODE, type SkepCommand } from '../../usage.ts';

interface CheckFlags {
  readonly format?: string;
}

function effectText({ effect, downMs = 0, remainingTasks }: Outage): string {
  if (effect === 'interrupted') return `down for about ${formatDuration(Math.ceil(downMs / 1_000) * 1_000)}`;
  if (effect === 'down') return 'down until the node returns';
  const rest = remainingTasks === undefined ? 'incomplete' : `only ${counted(remainingTasks, 'task')}`;
  return `${rest} until the node returns`;
}

function formatVerdict({ node, mayFail, outages }: NodeVerdict): string {
  const lines = outages.flatMap((outage) => {
    const { kind, name, reason, remedy } = outage;
    const line = `  ${name === '' ? kind : `${kind} ${name}`}: ${effectText(outage)}; ${reason}`;
    return remedy === '' ? [line] : [line, `    → ${remedy}`];
  });
  return [`${node} ${mayFail ? 'may fail' : 'must not fail'}`, ...lines, ''].join('\n');
}

async function check(context: Context, { format }: CheckFlags): Promise<void> {
  const { terminal } = context;
  for await (const { verdict, hint } of context.control().checkSwarm({})) {
    if (hint !== undefined) terminal.writeError(`Hint: ${hint}\n`);
    if (verdict === undefined) continue;
    terminal.writeOut(format === undefined ? formatVerdict(verdict) : formatInspection([verdict], format));
    if (!verdict.mayFail) context.exitWith(FAILURE_EXIT_CODE);
  }
}

export function addSwarmCheck(parent: SkepCommand, context: Context): void {
  const command = parent.command('check').description('Show what would be down after the loss of each node');
  command
    .option('--format <template>', 'Format output as json, or with a Go template such as {{.mayFail}}')
    .action((flags: CheckFlags) => check(context, flags));
}
