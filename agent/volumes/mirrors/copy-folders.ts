import { constants, link, mkdir, open, readdir, readFile, rename, rm, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { MirrorPlan } from '../../../lib/domain/objects.ts';
import { nullIfMissing, syncFolder } from '../../../platform/files.ts';
import { runProgram } from '../../../platform/run-program.ts';
import { copyLocally, forgetCopiedFiles, markRecentFilesStale, syncVolume } from '../volume-copy.ts';
import type { Copy } from './drbd.ts';

/** The content of `copy.json`. */
export interface CopyRecord extends Copy {
  /** 0 while its files are being created or deleted. */
  readonly fileBytes: number;
  readonly plan: MirrorPlan;
  /** The last stage whose work this node has done. */
  readonly doneStageId: string;
  readonly ageMinutes: number;
  /** A copy that is found `open` without its device has lost power, or is an image of its disk. Absent = `open`. */
  readonly mark?: 'closed' | 'open' | 'unverified';
}

/** The second round copies what changed during the first, so that little is left for the stop. */
const LIVE_ROUNDS = 2;

/** Fails unless the disk of the folder $2 has room for the files of the copy $1, and half a gibibyte for the node. */
const REQUIRE_ROOM = `need=$(($(stat -f -c '(%b - %f) * %S' "$1/mount") / 1048576 + 512))
[ $need -lt $(($(stat -f -c '%a * %S' "$2") / 1048576)) ] || { echo "its files need $need MiB of free disk space" >&2; exit 1; }`;

/** The mount ends with the namespace, also after a crash. */
const EXPORT = `mkdir -p "$1/mount"
mount -t ext4 -o loop "$1/data.img" "$1/mount"
${REQUIRE_ROOM}
cp --archive "$1/mount/data" "$2/"`;

/** Replaces a small file atomically, with the block of its last version but one: a full disk must not stop a failover. */
async function rewrite(path: string, text: string): Promise<void> {
  const [spare, last] = [`${path}.spare`, `${path}.last`];
  const file = await open(spare, constants.O_WRONLY | constants.O_CREAT, 0o600);
  try {
    await file.writeFile(text);
    await file.truncate(Buffer.byteLength(text));
    await file.sync();
  } finally {
    await file.close();
  }
  await rm(last, { force: true });
  await nullIfMissing(link(path, last));
  await rename(spare, path);
  await nullIfMissing(rename(last, spare));
  await syncFolder(dirname(path));
}

async function copyFiles(from: string, to: string, isFinal: boolean): Promise<void> {
  if (isFinal) await copyLocally(from, to);
  else await markRecentFilesStale(to, 0);
  for (let round = 0; !isFinal && round < LIVE_ROUNDS; round++) {
    const sinceMs = Date.now();
    await syncVolume(from);
    await copyLocally(from, to);
    await markRecentFilesStale(to, sinceMs);
  }
  if (isFinal) await forgetCopiedFiles(to);
  await syncVolume(to);
}

export type CopyFolders = ReturnType<typeof copyFolders>;

/**
 * The copies of a node on disk. `root`/ID has `copy.json`, the file system in `data.img`, DRBD's notes in `meta.img`,
 * the mounted files in `mount/data`, and in `plain` those that are on their way back to an ordinary volume.
 */
export function copyFolders(root: string) {
  const filesOf = (id: string) => join(root, id, 'mount', 'data');
  const plainOf = (id: string) => join(root, id, 'plain');
  const removeTree = (...paths: readonly string[]) =>
    runProgram('rm', ['-rf', '--one-file-system', '--', ...paths], {});
  return {
    async ids(): Promise<readonly string[]> {
      const entries = (await nullIfMissing(readdir(root, { withFileTypes: true }))) ?? [];
      return entries.flatMap((entry) => (entry.isDirectory() ? entry.name : []));
    },
    async read(id: string): Promise<CopyRecord | undefined> {
      const text = await nullIfMissing(readFile(join(root, id, 'copy.json'), 'utf8'));
      return text === null ? undefined : (JSON.parse(text) as CopyRecord);
    },
    async save(record: CopyRecord): Promise<void> {
      const isNew = (await mkdir(join(root, record.id), { recursive: true, mode: 0o700 })) !== undefined;
      await rewrite(join(root, record.id, 'copy.json'), JSON.stringify(record));
      if (isNew) await Promise.all([root, dirname(root)].map((folder) => syncFolder(folder)));
    },
    remove: async (id: string): Promise<void> =>
      void (await removeTree(join(root, id, 'data.img'), plainOf(id), join(root, id))),
    copyIn: (id: string, from: string, isFinal: boolean) => copyFiles(from, filesOf(id), isFinal),
    async copyOut(id: string, isFinal: boolean): Promise<void> {
      if (!isFinal) {
        await removeTree(plainOf(id));
        await runProgram('sh', ['-ec', REQUIRE_ROOM, 'sh', join(root, id), root], {});
      }
      await mkdir(plainOf(id), { recursive: true });
      await copyFiles(filesOf(id), plainOf(id), isFinal).catch(async (thrown: unknown) => {
        await removeTree(plainOf(id));
        throw thrown;
      });
    },
    /** These three create the folder `data` of a new volume in `temporary`. */
    makeLink: (id: string, temporary: string) => symlink(filesOf(id), join(temporary, 'data')),
    makeFromCopied: (id: string, temporary: string) => rename(plainOf(id), join(temporary, 'data')),
    async makeFromFile(id: string, temporary: string): Promise<void> {
      await runProgram('unshare', ['--mount', 'sh', '-ec', EXPORT, 'sh', join(root, id), temporary], {});
      await syncVolume(temporary);
    },
  };
}
