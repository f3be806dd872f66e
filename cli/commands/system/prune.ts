import type { Context } from '../../context.ts';
import { type Flags, listFlag } from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { confirmRemoval } from '../confirm.ts';
import { pruneContainers } from '../container/lifecycle.ts';
import { PRUNE_TIMEOUT_MS, prunedBuilds, prunedImages, pruneRequest } from '../image/remove.ts';
import { pruneNetworks } from '../network/remove.ts';
import { addListOption } from '../options.ts';
import { type Pruned, printPruned } from '../pruned.ts';
import { prunedVolumes, volumeLabelTests } from '../volume/volume.ts';

interface PruneOptions {
  readonly all: boolean;
  readonly volumes: boolean;
  readonly filters: readonly string[];
}

function pruneOptions(flags: Flags, nowMs: number): PruneOptions {
  const all = flags.all === true;
  const volumes = flags.volumes === true;
  const filters = listFlag(flags, 'filter');
  const invalid = filters.find((filter) => !/^(?:until|label!?)=./s.test(filter));
  if (invalid !== undefined)
    throw new UsageError(`invalid filter "${invalid}"`, 'use until=, label= or label!=');
  // Validates all filters before anything is removed.
  pruneRequest(filters, all, { images: true, buildCache: true }, nowMs);
  if (volumes) volumeLabelTests(filters);
  return { all, volumes, filters };
}

/** Returns Docker's description of what is removed. */
function warningOf({ all, volumes, filters }: PruneOptions): string {
  const kinds = [
    'all stopped containers',
    'all networks not used by at least one container',
    ...(volumes ? ['all anonymous volumes not used by at least one container'] : []),
    all ? 'all images without at least one container associated to them' : 'all dangling images',
    all ? 'all build cache' : 'unused build cache',
  ];
  const list = (lines: readonly string[]) => lines.map((line) => `  - ${line}\n`).join('');
  const filtered =
    filters.length === 0 ? '' : `\n  Items to be pruned will be filtered with:\n${list(filters)}`;
  return `This will remove:\n${list(kinds)}${filtered}`;
}

/**
 * Prunes containers first, so that their networks, volumes and images become unused. The build cache has no labels, so
 * it is skipped when there is a label filter.
 */
async function pruneAll(
  context: Context,
  { all, volumes, filters }: PruneOptions,
): Promise<readonly Pruned[]> {
  const settings = { timeoutMs: PRUNE_TIMEOUT_MS };
  const containers = await pruneContainers(context, filters);
  const networks = await pruneNetworks(context, filters);
  const pruned = [containers, { heading: 'Deleted Networks', lines: networks, reclaimedBytes: 0 }];
  if (volumes) {
    const request = { all: false, labels: volumeLabelTests(filters) };
    pruned.push(prunedVolumes(await context.local().pruneVolumes(request, settings)));
  }
  const request = (what: { readonly images: boolean; readonly buildCache: boolean }) =>
    context.images().prune(pruneRequest(filters, all, what, context.terminal.nowMs()), settings);
  pruned.push(prunedImages(await request({ images: true, buildCache: false })));
  if (filters.every((filter) => filter.startsWith('until=')))
    pruned.push(prunedBuilds(await request({ images: false, buildCache: true })));
  return pruned;
}

export function addPrune(parent: SkepCommand, context: Context): void {
  const command = parent.command('prune').description('Remove unused data');
  command
    .option('-a, --all', 'Remove all unused images not just dangling ones')
    .option('--volumes', 'Prune anonymous volumes')
    .option('-f, --force', 'Do not prompt for confirmation');
  addListOption(command, '--filter <key=value>', 'Provide filter values: label=, label!= or until=');
  command.action(async (flags: Flags) => {
    const options = pruneOptions(flags, context.terminal.nowMs());
    if (!(await confirmRemoval(context.terminal, flags, warningOf(options)))) return;
    printPruned(context, await pruneAll(context, options));
  });
}
