import { describeError } from '../../../lib/errors.ts';
import { formatByteSize } from '../../../lib/text/units.ts';
import type { ClusterVolume } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Column, formatList } from '../../format/list.ts';
import type { SkepCommand } from '../../usage.ts';
import { addListOptions, type ListOptions } from '../options.ts';
import { volumesOfCluster } from './node-volumes.ts';

type Row = ClusterVolume & { readonly usedBytes: number | undefined };

const COLUMNS: readonly Column<Row>[] = [
  { title: 'VOLUME NAME', field: 'Name', cell: ({ name }) => name },
  { title: 'STACK', field: 'Stack', cell: ({ stack = '' }) => stack },
  { title: 'NODE', field: 'Node', cell: ({ nodeName }) => nodeName },
  {
    title: 'SIZE',
    field: 'Size',
    cell: ({ usedBytes }) => (usedBytes === undefined ? 'N/A' : formatByteSize(usedBytes)),
  },
];

async function measure(context: Context, { nodeId, nodeName, nodeState }: ClusterVolume) {
  try {
    return nodeState === 'ready' ? (await context.holdings().nodeVolumes({ reference: nodeId })).volumes : [];
  } catch (thrown) {
    context.terminal.writeError(`Warning: the sizes on ${nodeName} are missing: ${describeError(thrown)}\n`);
    return [];
  }
}

export function addSizes(parent: SkepCommand, context: Context): void {
  const command = parent.command('df').description('Show the size and the stack of the volumes of all nodes');
  addListOptions(command).action(async (options: ListOptions) => {
    const volumes = await volumesOfCluster(context);
    const nodes = new Map(volumes.map((row) => [row.nodeId, row]));
    const held = new Map(
      await Promise.all([...nodes].map(async ([id, row]) => [id, await measure(context, row)] as const)),
    );
    const rows = volumes.map((row) => ({
      ...row,
      usedBytes: held.get(row.nodeId)?.find(({ name }) => name === row.name)?.usedBytes,
    }));
    context.terminal.writeOut(formatList(COLUMNS, rows, options, ({ name }) => name));
  });
}
