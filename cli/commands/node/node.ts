import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { AddCommands } from '../../command-parts.ts';
import type { Context } from '../../context.ts';
import { filterRows, formatList, isTable } from '../../format/list.ts';
import { nodeColumns, nodeFields, nodeFilters, RAW_NODE } from '../../format/node-list.ts';
import { listedProblems } from '../listed-problems.ts';
import { addListCommand, type ListOptions } from '../options.ts';

async function list(context: Context, options: ListOptions): Promise<void> {
  const [{ nodes }, info, problems] = await Promise.all([
    context.control().listNodes({}),
    context.local().info({}),
    isTable(options) ? listedProblems(context, options) : [],
  ]);
  const sorted = [...nodes].sort((left, right) =>
    nodeName(left).localeCompare(nodeName(right), 'en', { numeric: true }),
  );
  const matching = filterRows(sorted, options.filter ?? [], nodeFilters);
  const columns = (isTable(options) ? nodeColumns : nodeFields)(info.nodeId);
  context.terminal.writeOut(formatList(columns, matching, options, (node) => node.id, RAW_NODE));
  const ready = new Set(
    matching.filter(({ status }) => status.state === 'ready').map((node) => `node/${nodeName(node)}`),
  );
  for (const { summary } of problems.filter(({ object }) => ready.has(object)))
    context.terminal.writeError(`Warning: ${summary}\n`);
}

export const addNode: AddCommands = async (program, context, [called]) => {
  const node = program.command('node').description('Manage swarm nodes');
  addListCommand(node, 'List nodes', (options) => list(context, options));
  // `ls` starts faster without loading the other subcommands.
  if (called !== 'ls') (await import('./manage.ts')).addManageCommands(node, context);
};
