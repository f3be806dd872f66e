import { parseBoolean } from '../../../lib/text/units.ts';
import type { PruneImagesRequest, PruneImagesResponse } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag } from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { confirmRemoval } from '../confirm.ts';
import { forEachReference } from '../each.ts';
import { addListOption, parseSince } from '../options.ts';
import { type Pruned, printPruned } from '../pruned.ts';

async function remove(context: Context, references: readonly string[], flags: Flags): Promise<void> {
  await forEachReference(context, references, async (reference) => {
    const answer = await context.local().removeImage({ reference, force: flags.force === true });
    const lines = [
      ...answer.untagged.map((name) => `Untagged: ${name}`),
      ...answer.deleted.map((id) => `Deleted: ${id}`),
    ];
    context.terminal.writeOut(lines.map((line) => `${line}\n`).join(''));
  });
}

export function addRemove(
  parent: SkepCommand,
  context: Context,
  name: string,
  aliases: readonly string[],
): void {
  const command = parent.command(name).description('Remove images from this node');
  command
    .aliases([...aliases])
    .argument('<image...>')
    .option('-f, --force', 'Force removal of the image')
    .option('--no-prune', 'No effect: there are no intermediate images');
  command.action((references: string[], flags: Flags) => remove(context, references, flags));
}

/** The timeout is long, because the daemon measures and removes all data before it answers. */
export const PRUNE_TIMEOUT_MS = 30 * 60_000;

/** Parses the filters of a prune; `dangling=false` means `--all`. Throws UsageError. */
export function pruneRequest(
  filters: readonly string[],
  all: boolean,
  what: Pick<PruneImagesRequest, 'images' | 'buildCache'>,
  nowMs: number,
): PruneImagesRequest {
  const labels: string[] = [];
  let untilMs = 0;
  let removesAll = all;
  for (const filter of filters) {
    const [, key, value = ''] = /^(until|label!|label|dangling)=(.+)$/s.exec(filter) ?? [];
    if (key === 'until') untilMs = parseSince(value, nowMs);
    else if (key === 'label') labels.push(value);
    else if (key === 'label!') labels.push(`!${value}`);
    else if (key === 'dangling' && parseBoolean(value) !== undefined)
      removesAll ||= parseBoolean(value) === false;
    else throw new UsageError(`invalid filter "${filter}"`, 'use until=, label= or label!=');
  }
  return { all: removesAll, untilMs, labels, ...what };
}

/** Describes the removed images as `docker image prune` does. */
export function prunedImages(answer: PruneImagesResponse): Pruned {
  const lines = [
    ...answer.untagged.map((name) => `untagged: ${name}`),
    ...answer.deleted.map((id) => `deleted: ${id}`),
  ];
  return { heading: 'Deleted Images', lines, reclaimedBytes: answer.reclaimedBytes };
}

export function prunedBuilds({ deleted, reclaimedBytes }: PruneImagesResponse): Pruned {
  return { heading: 'Deleted build cache objects', lines: deleted, reclaimedBytes };
}

interface Pruning {
  readonly what: Pick<PruneImagesRequest, 'images' | 'buildCache'>;
  readonly allWarning: string;
  readonly danglingWarning: string;
  readonly pruned: (answer: PruneImagesResponse) => Pruned;
}

const IMAGES: Pruning = {
  what: { images: true, buildCache: false },
  allWarning: 'This will remove all images without at least one container associated to them.',
  danglingWarning: 'This will remove all dangling images.',
  pruned: prunedImages,
};

const BUILDS: Pruning = {
  what: { images: false, buildCache: true },
  allWarning: 'This will remove all build cache.',
  danglingWarning: 'This will remove all dangling build cache.',
  pruned: prunedBuilds,
};

async function prune(context: Context, flags: Flags, pruning: Pruning): Promise<void> {
  const { what, allWarning, danglingWarning, pruned } = pruning;
  const nowMs = context.terminal.nowMs();
  const request = pruneRequest(listFlag(flags, 'filter'), flags.all === true, what, nowMs);
  if (!what.images && request.labels.length > 0)
    throw new UsageError('the build cache has no labels', 'use until=');
  const warning = request.all ? allWarning : danglingWarning;
  if (!(await confirmRemoval(context.terminal, flags, warning))) return;
  printPruned(context, [pruned(await context.images().prune(request, { timeoutMs: PRUNE_TIMEOUT_MS }))]);
}

function addPruneOptions(command: SkepCommand, all: string): SkepCommand {
  command.option('-a, --all', all).option('-f, --force', 'Do not prompt for confirmation');
  addListOption(command, '--filter <key=value>', 'Provide filter values: until=, label= or label!=');
  return command;
}

export function addPrune(parent: SkepCommand, context: Context): void {
  const command = parent.command('prune').description('Remove unused images');
  addPruneOptions(command, 'Remove all unused images, not just dangling ones');
  command.action((flags: Flags) => prune(context, flags, IMAGES));
}

export function addBuilderPrune(parent: SkepCommand, context: Context): void {
  const command = parent.command('prune').description('Remove the build cache');
  addPruneOptions(command, 'Remove all build cache, including what images use');
  command.action((flags: Flags) => prune(context, flags, BUILDS));
}
