import { hasCode, SkepError } from '../../../lib/errors.ts';
import { formatReference, parseReference } from '../../../lib/images/image-reference.ts';
import { formatPlatform, platformRank } from '../../../lib/images/platform.ts';
import type { Context } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import { localPlatform } from '../../local-platform.ts';
import { untilInterrupted } from '../../terminal.ts';
import { platformFlag } from '../image/core/platform.ts';

function isMissingImage(context: Context, image: string): Promise<boolean> {
  const inspection = context.local().inspectImage({ reference: image });
  return inspection.then(
    () => false,
    (thrown: unknown) => hasCode(thrown, 'NOT_FOUND'),
  );
}

/** Returns the full name of an image; undefined for references that only the node can resolve, such as IDs. */
function nameToPull(image: string): string | undefined {
  try {
    return formatReference(parseReference(image));
  } catch {
    return undefined;
  }
}

function withHelp(thrown: unknown, image: string): unknown {
  if (!(thrown instanceof SkepError) || thrown.help !== '') return thrown;
  return new SkepError(thrown.code, thrown.message, {
    cause: thrown.cause,
    help: `without a registry, use skep image load -i FILE, or skep image import FILE ${image}`,
  });
}

async function pullWithProgress(context: Context, image: string, flags: Flags): Promise<void> {
  // Loads the code for pulling only when it is needed.
  const { progressOnError, pullImage } = await import('../image/transfer.ts');
  const choices = {
    allTags: false,
    quiet: flags.quiet === true,
    platform: platformFlag(flags, localPlatform()),
  };
  const output = progressOnError(context.terminal);
  await untilInterrupted(context.terminal, async (signal) => {
    try {
      await pullImage(context, image, choices, output, signal);
    } catch (thrown) {
      throw withHelp(thrown, image);
    }
  });
}

/** Returns the platform of the local image when it differs from the requested one. */
async function mismatchedPlatform(
  context: Context,
  image: string,
  flags: Flags,
): Promise<string | undefined> {
  const requested = platformFlag(flags, localPlatform());
  if (requested === undefined) return undefined;
  try {
    const { os, architecture, variant } = await context.local().inspectImage({ reference: image });
    const imagePlatform = { os, architecture, variant: variant || requested.variant };
    return architecture === '' || platformRank(requested, imagePlatform) !== undefined
      ? undefined
      : formatPlatform(imagePlatform);
  } catch (thrown) {
    if (hasCode(thrown, 'NOT_FOUND')) return undefined;
    throw thrown;
  }
}

/** Calls `create`, pulling the image as `--pull` specifies: always, never, or when it is missing on the node. */
export async function withImage<Result>(
  context: Context,
  image: string,
  flags: Flags,
  create: () => Promise<Result>,
): Promise<Result> {
  const policy = textFlag(flags, 'pull') ?? 'missing';
  const local = await mismatchedPlatform(context, image, flags);
  if (local !== undefined && policy === 'never') {
    const platform = textFlag(flags, 'platform') ?? '';
    throw new SkepError('NOT_FOUND', `the image ${image} on this node is for ${local}, not for ${platform}`, {
      help: 'omit --pull never to pull it for that platform',
    });
  }
  if (policy === 'always' || local !== undefined) {
    await pullWithProgress(context, image, flags);
    return create();
  }
  try {
    return await create();
  } catch (thrown) {
    if (!hasCode(thrown, 'NOT_FOUND')) throw thrown;
    // If the image exists, retry: another command may have just pulled it. If something else is missing, this throws.
    if (!(await isMissingImage(context, image))) return create();
    const name = nameToPull(image);
    if (policy === 'never' || name === undefined) throw withHelp(thrown, image);
    if (flags.quiet !== true) context.terminal.writeError(`Unable to find image '${name}' locally\n`);
    await pullWithProgress(context, image, flags);
  }
  return create();
}
