import { imageInspection } from '../../../docker-api/images/image-json.ts';
import { shortId } from '../../../lib/identifiers.ts';
import type { VerifyImagesMessage } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags, textFlag } from '../../flag-values.ts';
import {
  clusterImageColumns,
  clusterImageFilters,
  clusterImageRows,
  formatHistory,
  formatImages,
  formatVerified,
  imageFilters,
  imageRows,
  inspectedImage,
} from '../../format/image-list.ts';
import { inspected } from '../../format/inspection/docker-objects.ts';
import { filterRows, formatInspection, formatList } from '../../format/list.ts';
import { createLiveDisplay, untilInterrupted } from '../../terminal.ts';
import { FAILURE_EXIT_CODE, type SkepCommand } from '../../usage.ts';
import { forEachReference } from '../each.ts';
import {
  addDefaultOnOption,
  addInspectOptions,
  addListOptions,
  type InspectOptions,
  type ListOptions,
} from '../options.ts';

interface ImageListOptions extends ListOptions {
  readonly trunc: boolean;
  readonly digests?: boolean;
  readonly cluster?: boolean;
}

/** Returns the values of `--filter`, plus a `reference` filter for the repository argument. */
function filtersOf(repository: string | undefined, { filter = [] }: ListOptions): readonly string[] {
  return repository === undefined ? filter : [...filter, `reference=${repository}`];
}

async function list(
  context: Context,
  repository: string | undefined,
  options: ImageListOptions,
): Promise<void> {
  if (options.cluster === true) return listClusterImages(context, repository, options);
  const { images } = await context.local().listImages({});
  const rows = imageRows(images);
  const filters = filtersOf(repository, options);
  const choices = { ...options, noTrunc: !options.trunc, digests: options.digests === true };
  const matching = filterRows(rows, filters, imageFilters(rows));
  context.terminal.writeOut(formatImages(matching, choices, context.terminal.nowMs()));
}

export function addList(listCommand: SkepCommand, context: Context): void {
  const command = addListOptions(listCommand.description('List images'));
  command
    .argument('[repository[:tag]]')
    .option('-a, --all', 'No effect: there are no intermediate images')
    .option('--cluster', 'List the images of all nodes, with the names of the nodes')
    .option('--digests', 'Show digests')
    .option('--no-trunc', 'Do not truncate output');
  command.action((repository: string | undefined, options: ImageListOptions) =>
    list(context, repository, options),
  );
}

export function addInspect(parent: SkepCommand, context: Context): void {
  const command = addInspectOptions(
    parent.command('inspect').description('Display detailed information on images'),
  );
  command.argument('<image...>');
  command.action(async (references: string[], options: InspectOptions) => {
    const images = await forEachReference(context, references, async (reference) =>
      context.local().inspectImage({ reference }),
    );
    const text =
      options.format === undefined
        ? formatInspection(images.map(inspectedImage), undefined)
        : formatInspection(images, options.format, (image) =>
            inspected('image', inspectedImage(image), imageInspection(image)),
          );
    context.terminal.writeOut(text);
  });
}

async function history(context: Context, reference: string, flags: Flags): Promise<void> {
  const { entries } = await context.images().history({ reference });
  const choices = {
    quiet: flags.quiet === true,
    format: textFlag(flags, 'format'),
    noTrunc: flags.trunc === false,
    human: booleanFlag(flags, 'human') !== false,
  };
  context.terminal.writeOut(formatHistory(entries, choices, context.terminal.nowMs()));
}

export function addHistory(parent: SkepCommand, context: Context): void {
  const command = parent.command('history').description('Show the history of an image');
  command
    .argument('<image>')
    .option(
      '--format <template>',
      'Format output as table, json, or with a Go template such as {{.CreatedBy}}',
    )
    .option('--no-trunc', 'Do not truncate output')
    .option('-q, --quiet', 'Only show image IDs');
  addDefaultOnOption(
    command,
    '-H, --human',
    'Print sizes and dates in human readable format (=false to disable)',
  );
  command.action((reference: string, flags: Flags) => history(context, reference, flags));
}

async function listClusterImages(
  context: Context,
  repository: string | undefined,
  options: ListOptions & { readonly trunc: boolean },
): Promise<void> {
  const { nodes } = await context.control().listNodes({});
  const filters = filtersOf(repository, options);
  const rows = filterRows(clusterImageRows(nodes), filters, clusterImageFilters);
  const idOf = ({ imageId }: { readonly imageId: string }) => (options.trunc ? shortId(imageId) : imageId);
  context.terminal.writeOut(formatList(clusterImageColumns(!options.trunc), rows, options, idOf));
}

async function verify(context: Context, references: readonly string[], flags: Flags): Promise<void> {
  const { terminal } = context;
  const display = createLiveDisplay((text) => terminal.writeError(text), terminal.nowMs);
  const layers: VerifyImagesMessage['layer'][] = [];
  await untilInterrupted(context.terminal, async (signal) => {
    try {
      for await (const { layer, done, total } of context.images().verify({ references }, { signal })) {
        layers.push(layer);
        if (terminal.errorIsInteractive) display.show(() => [`Verifying ${done}/${total}`]);
      }
    } finally {
      if (terminal.errorIsInteractive) display.show(() => [], true);
    }
    const choices = { quiet: flags.quiet === true, format: textFlag(flags, 'format') };
    terminal.writeOut(formatVerified(layers, { ...choices, noTrunc: flags.trunc === false }));
    if (layers.some(({ ok }) => !ok)) context.exitWith(FAILURE_EXIT_CODE);
  });
}

export function addVerify(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('verify')
    .description('Check images against their digests; exits with 1 when one is corrupt');
  command
    .argument('[image...]')
    .option('--format <template>', 'Format output as table, json, or with a Go template such as {{.Digest}}')
    .option('--no-trunc', 'Do not truncate output')
    .option('-q, --quiet', 'Only show the digests of corrupt content');
  command.action((references: string[], flags: Flags) => verify(context, references, flags));
}
