import { open, stat } from 'node:fs/promises';
import { SkepError } from '../../../lib/errors.ts';
import { dataOf } from '../../../proto/data-messages.ts';
import type { ImageList, ImageUpload } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { formatByteProgress, progressBar } from '../../format/image-progress.ts';
import { createLiveDisplay, untilInterrupted } from '../../terminal.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { addListOption } from '../options.ts';
import { writeFileAtomically } from '../swarm/whole-file.ts';

/** Throws unless the path is a regular file or new: devices and pipes are never replaced. */
export async function requireRegularFile(path: string): Promise<void> {
  const status = await stat(path).catch(() => undefined);
  if (status !== undefined && !status.isFile()) {
    throw new UsageError(`${path} is not a file`, 'specify a file, or omit --output and use a pipe');
  }
}

/** Writes an archive atomically to the file `output`, or to standard output when `output` is undefined. */
export async function writeArchive(
  context: Context,
  output: string | undefined,
  archive: AsyncIterable<{ readonly data: Uint8Array }>,
): Promise<void> {
  if (output === undefined) {
    for await (const { data } of archive) await context.terminal.writeBytes(data);
    return;
  }
  await writeFileAtomically(output, dataOf(archive), { overwrite: true });
}

/** Throws early when the archive cannot be written. */
export async function checkOutput(context: Context, output: string | undefined): Promise<void> {
  if (output !== undefined) await requireRegularFile(output);
  else if (context.terminal.outputIsTerminal) {
    throw new UsageError('refusing to write an archive to a terminal', 'use --output FILE or a pipe');
  }
}

async function save(context: Context, references: readonly string[], flags: Flags): Promise<void> {
  const output = textFlag(flags, 'output');
  await checkOutput(context, output);
  await untilInterrupted(context.terminal, (signal) =>
    writeArchive(
      context,
      output,
      context.images().save({ references, format: 'docker-archive' }, { signal }),
    ),
  );
}

export function addSave(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('save')
    .description('Save one or more images to a tar archive (Docker and OCI format)');
  command.argument('<image...>').option('-o, --output <file>', 'Write to a file instead of standard output');
  command.action((references: string[], flags: Flags) => save(context, references, flags));
}

const BAR_LABEL = 'Loading ';

function loadedNames({ images }: ImageList): readonly string[] {
  return images.flatMap((image) =>
    image.references.length === 0
      ? [`Loaded image ID: ${image.id}`]
      : image.references.map((name) => `Loaded image: ${name}`),
  );
}

function uploadBar(context: Context, totalBytes: number) {
  const { terminal } = context;
  const display = createLiveDisplay((text) => terminal.writeError(text), terminal.nowMs);
  const line = (sentBytes: number) => {
    const sizes = formatByteProgress(sentBytes, totalBytes);
    const barWidth = terminal.columns() - 1 - BAR_LABEL.length - sizes.length;
    return `${BAR_LABEL}${progressBar(sentBytes, totalBytes, barWidth)}${sizes}`;
  };
  return {
    move: (sentBytes: number) => display.show(() => [line(sentBytes)]),
    clear: () => display.show(() => [], true),
  };
}

async function load(context: Context, flags: Flags): Promise<void> {
  const { terminal } = context;
  const input = await openUpload(context, textFlag(flags, 'input') ?? '-');
  const header = { reference: '', changes: [], message: '' };
  const bar =
    flags.quiet === true || !terminal.errorIsInteractive ? undefined : uploadBar(context, input.sizeBytes);
  await untilInterrupted(context.terminal, async (signal) => {
    try {
      const upload = uploadOf(input, header, bar?.move);
      const answer = await context.local().loadImages(upload, { timeoutMs: UPLOAD_TIMEOUT_MS, signal });
      bar?.clear();
      terminal.writeOut(
        loadedNames(answer)
          .map((line) => `${line}\n`)
          .join(''),
      );
    } finally {
      bar?.clear();
    }
  });
}

export function addLoad(parent: SkepCommand, context: Context): void {
  const command = parent.command('load').description('Load images from a tar archive (Docker or OCI format)');
  command
    .option('-i, --input <file>', 'Read from a tar archive file instead of standard input')
    .option('-q, --quiet', 'Suppress the load output');
  command.action((flags: Flags) => load(context, flags));
}

async function importImage(
  context: Context,
  path: string,
  reference: string,
  moreChanges: readonly string[],
  flags: Flags,
): Promise<void> {
  const changes = listFlag(flags, 'change');
  if (changes.length === 0 && moreChanges.length > 0) {
    throw new UsageError(`too many arguments: "${moreChanges[0] ?? ''}"`, 'specify changes with --change');
  }
  if (/^https?:\/\//.test(path)) {
    throw new UsageError(`cannot fetch ${path}`, 'download it first: curl … | skep image import - NAME');
  }
  const header = {
    reference,
    changes: [...changes, ...moreChanges],
    message: textFlag(flags, 'message') ?? '',
  };
  const input = await openUpload(context, path);
  const settings = { timeoutMs: UPLOAD_TIMEOUT_MS };
  const answer = await context.local().importImage(uploadOf(input, header), settings);
  context.terminal.writeOut(answer.images.map((image) => `${image.id}\n`).join(''));
}

export function addImport(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('import')
    .description('Import the contents from a tar archive to create an image');
  command
    .argument('<rootfs.tar|->', 'tar archive, or - for standard input')
    .argument('[name:tag]', 'without a name, the image only has an ID', '')
    .argument('[change...]')
    .option('-m, --message <text>', 'Set commit message for the imported image');
  addListOption(command, '-c, --change <instruction>', 'CMD, ENTRYPOINT, ENV, EXPOSE, USER, WORKDIR, …');
  command.action((path: string, reference: string, more: string[], flags: Flags) =>
    importImage(context, path, reference, more, flags),
  );
}

/** The size of uploaded chunks: well below the size limit of RPC messages, and large enough for full throughput. */
const CHUNK_BYTES = 1024 * 1024;
/** The time limit of an image upload, including the daemon's disk writes. */
const UPLOAD_TIMEOUT_MS = 30 * 60_000;

interface UploadInput {
  readonly bytes: AsyncIterable<Uint8Array>;
  /** 0 = unknown. */
  readonly sizeBytes: number;
}

/**
 * Opens a file, or standard input for `-`. Throws before anything is sent when the file is not readable or the input is
 * a terminal.
 */
async function openUpload(context: Context, path: string): Promise<UploadInput> {
  if (path === '-') {
    if (context.terminal.inputIsTerminal) {
      throw new UsageError('refusing to read an image from a terminal', 'specify a file or use a pipe');
    }
    return { bytes: context.terminal.readInput(), sizeBytes: 0 };
  }
  try {
    const file = await open(path);
    const status = await file.stat();
    const bytes = file.createReadStream({ highWaterMark: CHUNK_BYTES }) as AsyncIterable<Uint8Array>;
    return { bytes, sizeBytes: status.isFile() ? status.size : 0 };
  } catch (cause) {
    throw new SkepError('NOT_FOUND', `cannot read ${path}`, { cause });
  }
}

/** Yields the messages of an upload, and reports the number of bytes sent so far to `onBytes`. */
async function* uploadOf(
  { bytes }: UploadInput,
  header: NonNullable<ImageUpload['header']>,
  onBytes: (sentBytes: number) => void = () => undefined,
): AsyncGenerator<ImageUpload> {
  let sentBytes = 0;
  yield { header, data: new Uint8Array() };
  for await (const data of bytes) {
    yield { data };
    sentBytes += data.length;
    onBytes(sentBytes);
  }
}
