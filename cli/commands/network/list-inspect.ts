import { SkepError } from '../../../lib/errors.ts';
import { shortId } from '../../../lib/identifiers.ts';
import type { NetworkUse } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { inspected } from '../../format/inspection/docker-objects.ts';
import { filterRows, formatInspection, formatList, isTable } from '../../format/list.ts';
import {
  networkColumns,
  networkFields,
  networkFilters,
  networkInspection,
  RAW_NETWORK,
} from '../../format/network-list.ts';
import type { SkepCommand } from '../../usage.ts';
import { forEachReference } from '../each.ts';
import { addInspectOptions, addListOptions, type InspectOptions, type ListOptions } from '../options.ts';
import { everyNetwork, findListed, isNoManager, type ListedNetwork } from './every-network.ts';

interface NetworkListOptions extends ListOptions {
  readonly trunc: boolean;
}

interface NetworkInspectOptions extends InspectOptions {
  readonly verbose?: boolean;
}

async function list(context: Context, options: NetworkListOptions): Promise<void> {
  const all = await everyNetwork(context);
  const filters = options.filter ?? [];
  const hasLabelFilter = filters.some((filter) => filter.startsWith('label'));
  if (hasLabelFilter && all.some(({ isComplete }) => !isComplete)) {
    context.terminal.writeError('Only managers know the labels of swarm networks.\n');
  }
  const noTrunc = !options.trunc;
  const idOf = ({ network }: ListedNetwork) => (noTrunc ? network.id : shortId(network.id));
  const columns = isTable(options) ? networkColumns(noTrunc) : networkFields(noTrunc);
  const matching = filterRows(all, filters, networkFilters);
  context.terminal.writeOut(formatList(columns, matching, options, idOf, RAW_NETWORK));
}

/** Returns the managers' data about a swarm network; undefined when no manager answers. */
async function fetchUsage(context: Context, reference: string): Promise<NetworkUse | undefined> {
  try {
    return await context.control().networkUse({ reference });
  } catch (thrown) {
    if (isNoManager(thrown)) return undefined;
    throw thrown;
  }
}

async function inspectOne(
  context: Context,
  all: readonly ListedNetwork[],
  reference: string,
  verbose: boolean,
) {
  const listed = findListed(all, reference);
  if (listed === undefined) {
    // Throws an error that tells whether no network or several networks match.
    await context.networks().inspect({ reference });
    throw new SkepError('NOT_FOUND', `no such network: ${reference}`, {
      help: 'list the networks with skep network ls',
    });
  }
  const { id, spec } = listed.network;
  if (listed.scope === 'local') return networkInspection(listed, undefined, verbose);
  const use = await fetchUsage(context, id);
  if (use === undefined) {
    context.terminal.writeError(`Network ${spec.name}: only managers know its containers on other nodes.\n`);
  }
  const network = use?.network ?? listed.network;
  return networkInspection({ ...listed, network }, use, verbose);
}

export function addListAndInspect(parent: SkepCommand, context: Context): void {
  const listCommand = addListOptions(parent.command('ls').alias('list').description('List networks'));
  listCommand.option('--no-trunc', 'Do not truncate output');
  listCommand.action((options: NetworkListOptions) => list(context, options));

  const inspectCommand = addInspectOptions(
    parent.command('inspect').description('Display detailed information on networks'),
  );
  inspectCommand
    .argument('<network...>')
    .option('-v, --verbose', 'Include services and the tasks on all nodes');
  inspectCommand.action(async (references: string[], options: NetworkInspectOptions) => {
    const all = await everyNetwork(context);
    const found = await forEachReference(context, references, (reference) =>
      inspectOne(context, all, reference, options.verbose === true),
    );
    context.terminal.writeOut(
      formatInspection(found, options.format, (network) => inspected('network', network)),
    );
  });
}
