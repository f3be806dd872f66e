import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { FilterVerdict, TaskExplanation } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { formatInspection } from '../../format/list.ts';
import { formatTable } from '../../format/table.ts';
import type { SkepCommand } from '../../usage.ts';
import { forEachReference } from '../each.ts';

async function explain(
  context: Context,
  references: readonly string[],
  { format }: { readonly format?: string },
): Promise<void> {
  const { nodes } = await context.control().listNodes({});
  const names = new Map(nodes.map((node) => [node.id, nodeName(node)]));
  await forEachReference(context, references, async (reference) => {
    const explanation = await context.control().explainTask({ reference });
    const shown = shownExplanation(explanation, (id) => names.get(id) ?? id);
    context.terminal.writeOut(formatExplanation(shown, format));
  });
}

export function addTask(program: SkepCommand, context: Context): void {
  const task = program.command('task').description('Manage tasks');
  const explainCommand = task
    .command('explain')
    .description('Explain why tasks are pending or where they are placed');
  explainCommand
    .argument('<task...>')
    .option('--format <template>', 'Format output as json, or with a Go template such as {{.reasons}}');
  explainCommand.action((references: string[], options: { readonly format?: string }) =>
    explain(context, references, options),
  );
}

/** The explanation of a task's placement, with node names instead of IDs. */
interface ShownExplanation extends Omit<TaskExplanation, 'nodeId' | 'filters'> {
  /** Empty until a node is chosen. */
  readonly node: string;
  readonly filters: readonly ShownVerdict[];
}

interface ShownVerdict extends Omit<FilterVerdict, 'exampleNodeId'> {
  /** The name of one node that the filter rejected; empty when it rejected none. */
  readonly example: string;
}

/** Replaces node IDs by names. */
function shownExplanation(
  { nodeId, filters, ...explanation }: TaskExplanation,
  nameOf: (nodeId: string) => string,
): ShownExplanation {
  return {
    ...explanation,
    node: nameOf(nodeId),
    filters: filters.map(({ exampleNodeId, ...verdict }) => ({ ...verdict, example: nameOf(exampleNodeId) })),
  };
}

function formatExplanation(explanation: ShownExplanation, format: string | undefined): string {
  if (format !== undefined) return formatInspection([explanation], format);
  const { name, state, reasons, nodes, fitting, filters } = explanation;
  const lines = [`${name} (${state.toLowerCase()})`, ...reasons.map((reason) => `  ${reason}`)];
  const text = `${lines.join('\n')}\n`;
  if (filters.length === 0) return text;
  const rows = filters.map(({ filter, refused, example, remedy }) => [
    filter,
    String(refused),
    example,
    remedy,
  ]);
  const table = formatTable(['FILTER', 'REFUSES', 'FOR EXAMPLE', 'WHAT WOULD HELP'], rows);
  return `${text}\n${fitting} of ${nodes} nodes can run this task.\n${table}`;
}
