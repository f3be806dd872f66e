import type { Transfer } from '../../../docker-api/images/progress-json.ts';
import type { ImageProgress, Platform } from '../../../lib/domain/image.ts';
import {
  formatReference,
  type ImageReference,
  parseReference,
  repositoryOf,
} from '../../../lib/images/image-reference.ts';
import type { PullImageMessage } from '../../../proto/messages.ts';
import type { Context, Terminal } from '../../context.ts';
import type { Flags } from '../../flag-values.ts';
import {
  applyProgress,
  drawTransfer,
  NO_TRANSFER,
  progressMessages,
  transferLines,
} from '../../format/image-progress.ts';
import { localPlatform } from '../../local-platform.ts';
import { loginFor } from '../../registry/credentials.ts';
import { createLiveDisplay, untilInterrupted } from '../../terminal.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { platformFlag } from './core/platform.ts';

/** The height of a terminal that does not report its size. */
const DEFAULT_ROWS = 24;

/** Where to write progress, and whether lines can be redrawn. */
export interface ProgressOutput {
  readonly terminal: Terminal;
  readonly write: (text: string) => void;
  readonly redraws: boolean;
}

/** Uses standard output, for commands whose only result is the transfer. */
export function progressOnOutput(terminal: Terminal): ProgressOutput {
  return { terminal, write: (text) => terminal.writeOut(text), redraws: terminal.interactive };
}

/** Uses standard error, for commands with other output. */
export function progressOnError(terminal: Terminal): ProgressOutput {
  return { terminal, write: (text) => terminal.writeError(text), redraws: terminal.errorIsInteractive };
}

/** Shows progress bars on a terminal, or else a line for each phase of a layer. */
export function createTransferProgress(transfer: Transfer, { terminal, write, redraws }: ProgressOutput) {
  let state = NO_TRANSFER;
  let display = createLiveDisplay(write, terminal.nowMs);
  const draw = () =>
    drawTransfer(transfer, state, {
      columns: terminal.columns(),
      rows: terminal.size()?.rows || DEFAULT_ROWS,
    });
  const writeLines = (lines: readonly string[]) => write(lines.map((line) => `${line}\n`).join(''));
  return {
    show: (updates: readonly ImageProgress[]) => {
      const before = state;
      state = applyProgress(state, updates);
      const messages = progressMessages(updates);
      if (redraws) {
        display.print(messages);
        display.show(draw);
      } else writeLines([...messages, ...transferLines(transfer, before, state)]);
    },
    /** Draws the final state, and resets the display for the next image. */
    finish: () => {
      if (redraws) display.show(draw, true);
      state = NO_TRANSFER;
      display = createLiveDisplay(write, terminal.nowMs);
    },
  };
}

/** Formats a reference including the registry: `docker.io/library/web:1`. */
export function formatFullReference({ domain, path, tag, digest }: ImageReference): string {
  return `${domain}/${path}${tag === null ? '' : `:${tag}`}${digest === null ? '' : `@${digest}`}`;
}

/** Reports whether a name has neither tag nor digest. */
export function isBareName(text: string): boolean {
  return !text.includes('@') && text.lastIndexOf(':') <= text.lastIndexOf('/');
}

function writeResult(write: (text: string) => void, result: NonNullable<PullImageMessage['result']>): void {
  const name = formatReference(parseReference(result.reference));
  const status = result.isNew ? `Downloaded newer image for ${name}` : `Image is up to date for ${name}`;
  write(`Digest: ${result.digest}\nStatus: ${status}\n`);
}

export interface PullSettings {
  readonly platform?: Platform | undefined;
  readonly allTags: boolean;
  readonly quiet: boolean;
}

/** Makes the node pull an image with the user's login, and shows the progress. */
export async function pullImage(
  context: Context,
  text: string,
  settings: PullSettings,
  output: ProgressOutput,
  signal: AbortSignal,
): Promise<void> {
  const reference = parseReference(text);
  const write = settings.quiet ? () => undefined : output.write;
  const login = await loginFor(reference.domain, context.terminal.environment);
  if (!settings.allTags && isBareName(text)) write('Using default tag: latest\n');
  const named = reference.digest ?? reference.tag ?? '';
  if (!settings.allTags) write(`${named}: Pulling from ${reference.path}\n`);
  else write(`Pulling all tags of ${reference.domain}/${reference.path}\n`);
  const request = {
    reference: settings.allTags ? repositoryOf(reference) : formatReference(reference),
    allTags: settings.allTags,
    ...(login === null ? {} : { login }),
    ...(settings.platform === undefined ? {} : { platform: settings.platform }),
  };
  const progress = createTransferProgress('pull', { ...output, write });
  for await (const { progress: updates, result } of context.images().pull(request, { signal })) {
    progress.show(updates);
    if (result === undefined) continue;
    progress.finish();
    writeResult(write, result);
  }
}

/** Reports whether `--all-tags` is set. Throws UsageError if it is combined with a tag or digest. */
function allTagsFlag(text: string, flags: Flags): boolean {
  if (flags.allTags !== true) return false;
  if (isBareName(text)) return true;
  throw new UsageError("tag can't be used with --all-tags/-a", 'specify only the repository');
}

async function pull(context: Context, text: string, flags: Flags): Promise<void> {
  const allTags = allTagsFlag(text, flags);
  const settings = { allTags, quiet: flags.quiet === true, platform: platformFlag(flags, localPlatform()) };
  await untilInterrupted(context.terminal, async (signal) => {
    await pullImage(context, text, settings, progressOnOutput(context.terminal), signal);
    const reference = parseReference(text);
    const full = formatFullReference(allTags ? { ...reference, tag: null } : reference);
    context.terminal.writeOut(`${full}\n`);
  });
}

export function addPull(parent: SkepCommand, context: Context): void {
  const command = parent.command('pull').description('Download an image from a registry');
  command
    .argument('<name[:tag|@digest]>')
    .option('-a, --all-tags', 'Download all tagged images in the repository')
    .option('--platform <platform>', 'Platform of the image, such as linux/amd64 (default that of this node)')
    .option('-q, --quiet', 'Suppress verbose output');
  command.action((text: string, flags: Flags) => pull(context, text, flags));
}

async function push(context: Context, text: string, flags: Flags): Promise<void> {
  const { terminal } = context;
  const allTags = allTagsFlag(text, flags);
  const reference = parseReference(text);
  if (reference.digest !== null) {
    throw new UsageError('cannot push a digest reference', 'specify a tag');
  }
  const login = await loginFor(reference.domain, terminal.environment);
  const write = flags.quiet === true ? () => undefined : (out: string) => terminal.writeOut(out);
  const progress = createTransferProgress('push', { ...progressOnOutput(terminal), write });
  const request = {
    reference: allTags ? repositoryOf(reference) : formatReference(reference),
    allTags,
    ...(login === null ? {} : { login }),
  };
  await untilInterrupted(context.terminal, async (signal) => {
    if (!allTags && isBareName(text)) write('Using default tag: latest\n');
    write(`The push refers to repository [${reference.domain}/${reference.path}]\n`);
    for await (const { progress: updates, result } of context.images().push(request, { signal })) {
      progress.show(updates);
      if (result === undefined) continue;
      progress.finish();
      const { tag } = parseReference(result.reference);
      write(`${tag ?? 'latest'}: digest: ${result.digest} size: ${result.sizeBytes}\n`);
    }
    if (flags.quiet === true) {
      terminal.writeOut(`${formatFullReference(allTags ? { ...reference, tag: null } : reference)}\n`);
    }
  });
}

export function addPush(parent: SkepCommand, context: Context): void {
  const command = parent.command('push').description('Upload an image to a registry');
  command
    .argument('<name[:tag]>')
    .option('-a, --all-tags', 'Push all tags of an image to the repository')
    .option('-q, --quiet', 'Suppress verbose output');
  command.action((text: string, flags: Flags) => push(context, text, flags));
}

export function addTag(parent: SkepCommand, context: Context): void {
  const command = parent.command('tag').description('Give an image another name');
  command.argument('<image>').argument('<name[:tag]>');
  command.action(async (source: string, target: string) => {
    await context.images().tag({ source, target });
  });
}
