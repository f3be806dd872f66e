import { hasCode } from '../../../lib/errors.ts';
import { removeUnused } from '../../../platform/unused-networks.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag } from '../../flag-values.ts';
import { filterRows } from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { confirmRemoval } from '../confirm.ts';
import { forEachReference } from '../each.ts';
import { addListOption, parseSince } from '../options.ts';
import { pruneTests } from '../pruned.ts';
import { everyNetwork, findListed, type ListedNetwork } from './every-network.ts';

/** The timeout is long, because the managers answer only after the last tasks on the network have ended. */
const REMOVAL_CALL = { timeoutMs: 75_000 };

async function removeOne(context: Context, all: readonly ListedNetwork[], reference: string): Promise<void> {
  const listed = findListed(all, reference);
  if (listed?.scope === 'swarm')
    await context.control().removeNetwork({ reference: listed.network.id }, REMOVAL_CALL);
  // An unknown name is also sent to the node, which answers with the error.
  else await context.networks().remove({ reference: listed?.network.id ?? reference });
}

async function remove(context: Context, references: readonly string[], flags: Flags): Promise<void> {
  const all = await everyNetwork(context);
  await forEachReference(context, references, async (reference) => {
    try {
      await removeOne(context, all, reference);
    } catch (thrown) {
      if (!hasCode(thrown, 'NOT_FOUND') || flags.force !== true) throw thrown;
      return;
    }
    context.terminal.writeOut(`${reference}\n`);
  });
}

interface PruneFilters {
  /** `key`, `key=value`, `key!=value`. */
  readonly labels: readonly string[];
  readonly untilMs?: number;
}

function parseFilters(filters: readonly string[], nowMs: number): PruneFilters {
  const labels: string[] = [];
  let untilMs: number | undefined;
  for (const filter of filters) {
    const [, key = '', not = '', value = ''] = /^(until|label)(!?)=(.+)$/s.exec(filter) ?? [];
    if (key === 'until' && not === '')
      untilMs = Math.min(untilMs ?? nowMs, parseSince(value, nowMs, '--filter until'));
    else if (key === 'label') labels.push(not === '' ? value : value.replace(/^([^=]*)(=|$)/s, '$1!$2'));
    else throw new UsageError(`invalid filter "${filter}"`, 'use until=, label= or label!=');
  }
  return { labels, ...(untilMs === undefined ? {} : { untilMs }) };
}

async function pruneSwarm(context: Context, filters: readonly string[]): Promise<readonly string[]> {
  const all = await everyNetwork(context);
  const candidates = all.filter(
    ({ scope, isComplete, network }) => scope === 'swarm' && isComplete && !network.spec.ingress,
  );
  const tests = pruneTests(context.terminal.nowMs(), ({ network }: ListedNetwork) => ({
    createdAtMs: network.createdAtMs,
    labels: network.spec.labels,
  }));
  const matching = filterRows(candidates, filters, tests);
  return removeUnused(
    matching.map(({ network }) => network),
    (reference) => context.control().removeNetwork({ reference }, REMOVAL_CALL),
  );
}

/** Removes unused networks that match the filters; returns their names. */
export async function pruneNetworks(
  context: Context,
  filters: readonly string[],
): Promise<readonly string[]> {
  const { names } = await context.networks().prune(parseFilters(filters, context.terminal.nowMs()));
  return [...names, ...(await pruneSwarm(context, filters))];
}

async function prune(context: Context, flags: Flags): Promise<void> {
  const { terminal } = context;
  const filters = listFlag(flags, 'filter');
  // Rejects invalid filters before asking for confirmation.
  parseFilters(filters, terminal.nowMs());
  const warning = 'This will remove all custom networks not used by at least one container.';
  if (!(await confirmRemoval(terminal, flags, warning))) return;
  const removed = await pruneNetworks(context, filters);
  if (removed.length > 0)
    terminal.writeOut(`Deleted Networks:\n${removed.map((name) => `${name}\n`).join('')}\n`);
}

export function addRemove(parent: SkepCommand, context: Context): void {
  const removeCommand = parent.command('rm').alias('remove').description('Remove networks');
  removeCommand.argument('<network...>').option('-f, --force', 'Ignore networks that do not exist');
  removeCommand.action((references: string[], flags: Flags) => remove(context, references, flags));

  const pruneCommand = parent.command('prune').description('Remove all unused networks');
  pruneCommand.option('-f, --force', 'Do not prompt for confirmation');
  addListOption(pruneCommand, '--filter <key=value>', 'Provide filter values: label=, label!= or until=');
  pruneCommand.action((flags: Flags) => prune(context, flags));
}
