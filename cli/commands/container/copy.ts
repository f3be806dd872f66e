import { constants } from 'node:fs';
import { lstat, readlink, realpath, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { failedPrecondition, hasCode, notFound } from '../../../lib/errors.ts';
import { lastName, normalizePath } from '../../../lib/text/normalize-path.ts';
import { formatByteSize } from '../../../lib/text/units.ts';
import { toByteString } from '../../../platform/archive/core/tar-codec.ts';
import { exportArchive } from '../../../platform/archive/export-filter.ts';
import { dataOf, uploadMessages } from '../../../proto/data-messages.ts';
import type { PathStat } from '../../../proto/messages.ts';
import { packTree } from '../../archive/pack-tree.ts';
import { unpackTree } from '../../archive/unpack-tree.ts';
import { type Context, NO_TIMEOUT } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import { untilInterrupted } from '../../terminal.ts';
import { FAILURE_EXIT_CODE, type SkepCommand, UsageError } from '../../usage.ts';
import { checkOutput, writeArchive } from '../image/archives.ts';
import {
  type CopyDestination,
  type CopySide,
  meansFolder,
  parseCopySide,
  planCopy,
  renameRoot,
} from './core/copy-plan.ts';

/** The kernel's limit for following links. */
const MAX_LINKS = 40;

interface CopyFlags {
  readonly archive?: boolean;
  readonly followLink?: boolean;
  readonly quiet?: boolean;
}
type ContainerSide = Extract<CopySide, { kind: 'container' }>;

function isLink({ mode }: PathStat): boolean {
  return (mode & constants.S_IFMT) === constants.S_IFLNK;
}

function isFolder({ mode }: PathStat): boolean {
  return (mode & constants.S_IFMT) === constants.S_IFDIR;
}

/** Returns a path in a container and its status, which is absent for a missing path. `follow` resolves links. */
async function statInContainer(
  context: Context,
  { reference, path }: ContainerSide,
  follow: boolean,
): Promise<{ readonly path: string; readonly status?: PathStat }> {
  let current = normalizePath(path);
  for (let links = 0; links < MAX_LINKS; links++) {
    let status: PathStat;
    try {
      status = await context.containers().statPath({ reference, path: current });
    } catch (thrown) {
      if (!hasCode(thrown, 'NOT_FOUND')) throw thrown;
      // NOT_FOUND may also mean that the container is missing. In that case, this request for `/` throws.
      if (current !== '/') await context.containers().statPath({ reference, path: '/' });
      return { path: current };
    }
    if (!follow || !isLink(status)) return { path: current, status };
    const target = status.linkTarget;
    current = normalizePath(target.startsWith('/') ? target : `${dirname(current)}/${target}`);
  }
  throw failedPrecondition(`too many symbolic links in ${reference}:${path}`);
}

/** Resolves a local destination. A dangling link resolves to its missing target. */
async function resolveLocalDestination(written: string): Promise<CopyDestination> {
  let path = resolve(written);
  for (let links = 0; links < MAX_LINKS; links++) {
    const status = await lstat(path).catch((thrown: NodeJS.ErrnoException) => {
      if (thrown.code === 'ENOENT') return undefined;
      throw thrown;
    });
    if (status === undefined) {
      const parent = await realpath(dirname(path)).catch(() => undefined);
      if (parent === undefined) {
        throw notFound(`the destination directory ${dirname(path)} does not exist`);
      }
      return { written, path: resolve(parent, lastName(path)), kind: 'missing' };
    }
    if (!status.isSymbolicLink()) {
      return { written, path: await realpath(path), kind: status.isDirectory() ? 'folder' : 'other' };
    }
    path = resolve(dirname(path), await readlink(path));
  }
  throw failedPrecondition(`too many symbolic links in ${written}`);
}

async function* countBytes<Piece extends Uint8Array>(
  pieces: AsyncIterable<Piece>,
  onBytes: (count: number) => void,
): AsyncGenerator<Piece> {
  for await (const piece of pieces) {
    onBytes(piece.length);
    yield piece;
  }
}

function reportSkipped(context: Context): (name: string) => void {
  return (name) => {
    context.terminal.writeError(`Warning: skipped ${name}: it is a device, pipe or socket\n`);
    context.exitWith(FAILURE_EXIT_CODE);
  };
}

async function copyOut(
  context: Context,
  source: ContainerSide,
  target: CopySide,
  flags: CopyFlags,
): Promise<number> {
  // A path such as `link/` or `link/.` refers to the target of the link.
  const follow = flags.followLink === true || meansFolder(source.path);
  const found = await statInContainer(context, source, follow);
  if (found.status === undefined) {
    throw notFound(`cannot find ${source.path} in ${source.reference}`);
  }
  let bytes = 0;
  const count = (pieceBytes: number) => {
    bytes += pieceBytes;
  };
  const archive = countBytes(
    dataOf(context.containers().copyFrom({ reference: source.reference, path: found.path })),
    count,
  );
  if (target.kind !== 'local') {
    if (context.terminal.outputIsTerminal) {
      throw new UsageError('refusing to write an archive to a terminal', 'use a pipe or a file');
    }
    for await (const piece of archive) await context.terminal.writeBytes(piece);
    return bytes;
  }
  const plan = planCopy(
    {
      written: source.path,
      name: lastName(normalizePath(source.path)),
      isFolder: isFolder(found.status),
    },
    await resolveLocalDestination(target.path),
  );
  await unpackTree(archive, {
    folder: toByteString(plan.folder),
    rename: renameRoot(toByteString(plan.rootName)),
    keepOwner: flags.archive === true,
    onSkip: reportSkipped(context),
  });
  return bytes;
}

/** Returns the archive of a local source, and the directory in the container to extract it to. */
async function localSource(
  context: Context,
  written: string,
  destination: CopyDestination,
  flags: CopyFlags,
): Promise<{ readonly folder: string; readonly archive: AsyncIterable<Uint8Array> }> {
  const path = resolve(written);
  const follow = flags.followLink === true || meansFolder(written);
  const status = await (follow ? stat : lstat)(path).catch((cause: unknown) => {
    throw notFound(`cannot read ${written}`, { cause });
  });
  const { folder, rootName } = planCopy(
    { written, name: lastName(path), isFolder: status.isDirectory() },
    destination,
  );
  const archive = packTree(toByteString(path), toByteString(rootName), follow, reportSkipped(context));
  return { folder, archive };
}

async function copyIn(
  context: Context,
  source: CopySide,
  target: ContainerSide,
  flags: CopyFlags,
): Promise<number> {
  const found = await statInContainer(context, target, true);
  let kind: CopyDestination['kind'] = 'missing';
  if (found.status !== undefined) kind = isFolder(found.status) ? 'folder' : 'other';
  const destination: CopyDestination = { written: target.path, path: found.path, kind };
  if (source.kind !== 'local' && kind !== 'folder') {
    throw failedPrecondition(`${target.path} in ${target.reference} is not a directory`, {
      help: 'an archive can only be extracted to an existing directory',
    });
  }
  if (source.kind !== 'local' && context.terminal.inputIsTerminal) {
    throw new UsageError('refusing to read an archive from a terminal', 'use a pipe or a file');
  }
  const { folder, archive } =
    source.kind === 'local'
      ? await localSource(context, source.path, destination, flags)
      : { folder: found.path, archive: context.terminal.readInput() };
  let bytes = 0;
  const pieces = countBytes(archive, (pieceBytes) => {
    bytes += pieceBytes;
  });
  const header = { reference: target.reference, path: folder, keepOwner: flags.archive === true };
  await context.containers().copyTo(uploadMessages(header, pieces), NO_TIMEOUT);
  return bytes;
}

async function copy(context: Context, from: string, to: string, flags: CopyFlags): Promise<void> {
  const source = parseCopySide(from);
  const target = parseCopySide(to);
  if (source.kind === 'container' && target.kind === 'container') {
    throw new UsageError('copying between containers is not supported', 'copy to the local machine first');
  }
  if (source.kind !== 'container' && target.kind !== 'container') {
    throw new UsageError('must specify at least one container source', 'use CONTAINER:PATH');
  }
  const bytes =
    source.kind === 'container'
      ? await copyOut(context, source, target, flags)
      : await copyIn(context, source, target as ContainerSide, flags);
  if (flags.quiet === true || target.kind === 'archive') return;
  context.terminal.writeError(`Successfully copied ${formatByteSize(bytes)} to ${to}\n`);
}

export function addCopy(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('cp')
    .description('Copy files between a container and the local file system; - is a tar archive');
  command
    .argument('<container:path|path|->')
    .argument('<container:path|path|->')
    .option('-a, --archive', 'Archive mode: keep the owner and setuid bits')
    .option('-L, --follow-link', 'Follow symbolic links in the source path')
    .option('-q, --quiet', 'Suppress the result message')
    .action((from: string, to: string, flags: CopyFlags) => copy(context, from, to, flags));
}

async function exportContainer(context: Context, reference: string, flags: Flags): Promise<void> {
  const output = textFlag(flags, 'output');
  await checkOutput(context, output);
  const { spec } = await context.containers().inspect({ reference, size: false });
  const targets = spec.container.mounts.map(({ target }) => target);
  await untilInterrupted(context.terminal, async (signal) => {
    const pieces = dataOf(context.containers().copyFrom({ reference, path: '/' }, { signal }));
    await writeArchive(context, output, exportArchive(pieces, targets));
  });
}

export function addExport(parent: SkepCommand, context: Context): void {
  const command = parent.command('export').description("Export a container's file system as a tar archive");
  command.argument('<container>').option('-o, --output <file>', 'Write to a file instead of standard output');
  command.action((reference: string, flags: Flags) => exportContainer(context, reference, flags));
}
