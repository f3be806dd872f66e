import { mkdir, readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, SkepError, systemCodeOf } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import { MS_PER_SECOND, NANOSECONDS_PER_MS } from '../../lib/text/units.ts';
import { ifWritable, readRecord, readRecords, replaceFile, syncFolder } from '../../platform/files.ts';
import type { CopyToHeader, CopyToRequest, PathStat } from '../../proto/messages.ts';
import { openDiscardedFolders, removeTree } from '../containers/executor/writable-layers.ts';
import { createRecordWriter } from '../launch/supervisor/record-files.ts';
import type { ContainerOnNode } from './container-on-node.ts';
import type { StoredContainer } from './core/container-record.ts';
import { accessArguments, type ContainerPath, containerPath } from './core/unpack-arguments.ts';
import { type FileHelper, findOwner, formatOwner, prepareWritable } from './unpack-process.ts';

/**
 * The files of local containers.
 *
 *     ID/container.json   see container-record.ts
 *     ID/upper, ID/work   the writable layer
 *     ID/log/             the output
 *     .gone/              removed containers, deleted in the background and at every start of the daemon
 */
export interface ContainerFiles {
  /** Writes of one container happen in order; if several are waiting, only the newest is written. */
  save(stored: StoredContainer, options?: { readonly durably: boolean }): Promise<void>;
  load(): Promise<readonly StoredContainer[]>;
  /** Removes all files of a container at once. Idempotent. */
  discard(id: string): Promise<void>;
  /** Removes the `work` folder before a new mount, because overlayfs refuses one that a volatile mount has used. */
  removeWork(id: string): Promise<void>;
  folderOf(id: string): string;
}

const RECORD = 'container.json';
const GONE = '.gone';

interface PendingWrite {
  readonly stored: StoredContainer;
  readonly durably: boolean;
}

function loadRecord(folder: string, id: string, log: Log): Promise<StoredContainer | null> {
  return readRecord(join(folder, id, RECORD), async (path, thrown) => {
    // There is no record, so the creation never finished and no user has this ID. The files are discarded.
    if (systemCodeOf(thrown) === 'ENOENT') await ifWritable(rename(join(folder, id), join(folder, GONE, id)));
    else
      log('error', 'Cannot read the data of a container; it is ignored.', {
        path,
        error: describeError(thrown),
      });
  });
}

/** Opens `folder`, which is created when missing. */
export async function openContainerFiles(folder: string, log: Log): Promise<ContainerFiles> {
  const discarded = await openDiscardedFolders(join(folder, GONE), log);

  const writeNow = async (id: string, { stored, durably }: PendingWrite): Promise<void> => {
    await mkdir(join(folder, id), { mode: 0o711 }).catch((thrown: unknown) => {
      if (systemCodeOf(thrown) !== 'EEXIST') throw thrown;
    });
    await replaceFile(join(folder, id, RECORD), JSON.stringify(stored), { durably });
    if (durably) await syncFolder(folder);
  };
  const writer = createRecordWriter(writeNow, (waiting, { stored, durably }) => ({
    stored,
    durably: durably || waiting.durably,
  }));

  return {
    save: (stored, { durably } = { durably: false }) => writer.write(stored.id, { stored, durably }),
    async load() {
      await discarded.resume();
      const names = (await readdir(folder)).filter((name) => name !== GONE);
      return readRecords(names, (id) => loadRecord(folder, id, log));
    },
    async discard(id) {
      await writer.settled(id);
      await discarded.discard(join(folder, id));
    },
    removeWork: (id) => removeTree(join(folder, id, 'work')),
    folderOf: (id) => join(folder, id),
  };
}

/** The helper's `stat` output contains at most two paths, with two hexadecimal digits for each byte. */
const MAX_ANSWER_BYTES = 65_536;

async function prepareAccess(container: ContainerOnNode, writes: boolean): Promise<readonly string[]> {
  if (container.pid === 0) await prepareWritable(container);
  return accessArguments(container, writes);
}

function numberOrZero(value: unknown): number {
  return typeof value === 'number' ? value : 0;
}

function parsePathStat({ path, name }: ContainerPath, text: string): PathStat {
  const answer = JSON.parse(text) as Record<string, unknown>;
  const target = Buffer.from(typeof answer.link === 'string' ? answer.link : '', 'hex').toString();
  const isAbsolute = target === '' || target.startsWith('/');
  return {
    name: name === '.' ? '/' : name,
    sizeBytes: numberOrZero(answer.size),
    mode: numberOrZero(answer.mode),
    modifiedAtMs:
      numberOrZero(answer.seconds) * MS_PER_SECOND +
      Math.floor(numberOrZero(answer.nanoseconds) / NANOSECONDS_PER_MS),
    // A relative target is resolved from the folder of the link.
    linkTarget: isAbsolute ? target : containerPath(`${path}/../${target}`).path,
  };
}

/** Returns the properties of a path in a container, running or not. Throws NOT_FOUND. */
export async function statContainerPath(
  fileHelper: FileHelper,
  container: ContainerOnNode,
  text: string,
  signal?: AbortSignal,
): Promise<PathStat> {
  const parsedPath = containerPath(text);
  const { path, followsLink } = parsedPath;
  const access = await prepareAccess(container, false);
  const operation = `read ${container.name}:${path}`;
  const command = ['stat', followsLink ? `${path}/` : path];
  let answer = '';
  for await (const piece of fileHelper.read([...access, ...command], operation, signal)) {
    answer += piece.toString();
    if (answer.length > MAX_ANSWER_BYTES)
      throw new SkepError('INTERNAL', `cannot ${operation}: the answer is too long`);
  }
  return parsePathStat(parsedPath, answer);
}

/**
 * Returns a tar archive of a path in a container. A symbolic link is archived as a link unless the path ends with a
 * slash. Throws NOT_FOUND. Other errors can also occur after part of the archive was returned.
 */
export async function* copyFromContainer(
  fileHelper: FileHelper,
  container: ContainerOnNode,
  text: string,
  signal?: AbortSignal,
): AsyncGenerator<{ readonly data: Uint8Array }> {
  const { path, name, followsLink } = containerPath(text);
  const access = await prepareAccess(container, false);
  const command = ['pack', followsLink ? `${path}/` : path, followsLink ? 'follow' : 'keep', name];
  const pieces = fileHelper.read([...access, ...command], `copy from ${container.name}:${path}`, signal);
  for await (const data of pieces) yield { data };
}

async function* dataOf(requests: AsyncIterator<CopyToRequest>): AsyncGenerator<Uint8Array> {
  for (let next = await requests.next(); next.done !== true; next = await requests.next()) {
    if (next.value.data.length > 0) yield next.value.data;
  }
}

/** Throws INVALID_ARGUMENT when the header is missing. */
export async function readCopyHeader(requests: AsyncIterator<CopyToRequest>): Promise<CopyToHeader> {
  const first = await requests.next();
  if (first.done === true || first.value.header === undefined) {
    throw new SkepError('INVALID_ARGUMENT', 'the first message of a copy must contain its header');
  }
  return first.value.header;
}

/**
 * Unpacks a tar archive into an existing folder of a container. Throws NOT_FOUND when it does not exist;
 * FAILED_PRECONDITION when it is not a folder, is read-only, or a file would replace a folder or the reverse;
 * INVALID_ARGUMENT for an invalid archive. Files unpacked before a failure stay.
 */
export async function copyToContainer(
  fileHelper: FileHelper,
  container: ContainerOnNode,
  header: CopyToHeader,
  requests: AsyncIterator<CopyToRequest>,
  signal?: AbortSignal,
): Promise<void> {
  const { path } = containerPath(header.path);
  if (container.pid === 0 && container.isTask) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `cannot copy to container ${container.name}: it belongs to a task that has ended`,
      { help: 'files can still be copied from it' },
    );
  }
  const access = await prepareAccess(container, true);
  const user = header.toUser === true ? container.processSettings.user : '';
  const keepsOwner = header.keepOwner || (header.toUser === true && user === '');
  const owner = keepsOwner ? 'keep' : formatOwner(await findOwner(fileHelper, access, user, signal));
  const command = ['place', path, owner];
  const operation = `copy to ${container.name}:${path}`;
  await fileHelper.write([...access, ...command], operation, dataOf(requests), signal);
}
