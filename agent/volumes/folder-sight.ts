import { lstat, opendir, readdir, readFile, readlink, realpath } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { isBind, volumeMountOf } from '../../lib/validation/volume-driver.ts';
import { nullIfMissing } from '../../platform/files.ts';
import { runUntilExit } from '../../platform/run-program.ts';
import type { SeenFolder, Sight } from './core/data-proof.ts';
import { hasStorage, type VolumeRecord } from './core/volume-record.ts';
import { isMountPoint } from './volume-mount.ts';

const MAX_ENTRIES = 8;
const LOOK_TIMEOUT_MS = 10_000;
/** What a new file system and a new folder of volumes have. */
const NO_DATA = ['lost+found', '.temporary'];
const UNKNOWN: Sight = { kind: 'unknown' };
const EXIT_MISSING = 3;

/** Prints the real path of $1, its inode, those of the other arguments that it has, and its first entries. */
const LOOK_SCRIPT = `cd -P -- "$1" || exit ${EXIT_MISSING}; shift
printf '%s\\0' "$PWD"; stat --printf '%i-%W\\0' . || exit
for name; do [ -e "./$name" ] && printf '%s\\0' "$name"; done
find . -mindepth 1 -maxdepth 1 -printf '%f\\0' | head -zn ${MAX_ENTRIES + NO_DATA.length}`;

function fewOf(names: readonly string[]): readonly string[] {
  return [...new Set(names)].filter((name) => !NO_DATA.includes(name)).slice(0, MAX_ENTRIES);
}

/** Returns the deepest file system at or above a path, from a table in the format of fstab(5). */
export async function mountAbove(path: string, table: string) {
  const lines = ((await nullIfMissing(readFile(table, 'utf8'))) ?? '').split('\n');
  const mounts = lines.flatMap((line) => {
    const [device = '', escaped = '', type = '', options = ''] = line.trim().split(/[ \t]+/);
    if (device.startsWith('#') || !escaped.startsWith('/') || options.split(',').includes('noauto'))
      return [];
    const point = resolve(
      escaped.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8))),
    );
    return `${path}/`.startsWith(join(point, '/')) ? { point, type } : [];
  });
  return (
    mounts.sort((left, right) => left.point.length - right.point.length).at(-1) ?? { point: '/', type: '' }
  );
}

/** A program looks, because a server that does not answer would block a thread of this process. */
async function lookElsewhere(
  target: string,
  seen: SeenFolder | undefined,
  fstabPath: string,
): Promise<Sight> {
  const args = ['-c', LOOK_SCRIPT, 'sh', target, ...(seen?.entries ?? [])];
  const { code, stdout } = await runUntilExit('sh', args, { timeoutMs: LOOK_TIMEOUT_MS });
  if (code !== 0) return code === EXIT_MISSING ? { kind: 'missing', path: target } : UNKNOWN;
  const [path = '', inode = '', ...names] = stdout.split('\0').slice(0, -1);
  const { point: mountPoint, type } = await mountAbove(path, '/proc/self/mounts');
  const { point: listed } = await mountAbove(path, fstabPath);
  // Files in memory are meant to end with a reboot.
  const isVolatile = type === 'tmpfs' && (seen?.entries.length ?? 0) === 0;
  return {
    kind: 'folder',
    folder: { path, mountPoint, fileSystem: type, inode, entries: isVolatile ? [] : fewOf(names) },
    unmounted: listed.length > mountPoint.length ? listed : undefined,
  };
}

async function lookBeside(path: string, fstabPath: string): Promise<Sight> {
  const names: string[] = [];
  for await (const { name } of await opendir(path)) if (names.push(name) > MAX_ENTRIES) break;
  const { ino, birthtimeMs } = await lstat(path, { bigint: true });
  return {
    kind: 'folder',
    folder: { path, inode: `${ino}-${birthtimeMs / 1_000n}`, entries: fewOf(names) },
    unmounted: (await mountAbove(path, fstabPath)).point === path ? path : undefined,
  };
}

/** Looks at a folder of Skep, which an administrator may have replaced with a link or a mount. */
export async function lookAtFolder(
  folder: string,
  seen: SeenFolder | undefined,
  fstabPath: string,
): Promise<Sight> {
  const parent = await realpath(dirname(folder));
  const path = join(parent, basename(folder));
  // Storage that does not answer would block a look at the folder itself.
  const entry = (await readdir(parent, { withFileTypes: true })).find(({ name }) => name === basename(path));
  if (entry === undefined) return { kind: 'missing', path };
  if (entry.isSymbolicLink()) return lookElsewhere(resolve(parent, await readlink(path)), seen, fstabPath);
  if (!(await isMountPoint(path))) return lookBeside(path, fstabPath);
  const sight = await lookElsewhere(path, seen, fstabPath);
  return sight.kind === 'folder' ? { ...sight, isMountPoint: true } : sight;
}

/** Looks at the folder that containers get for a volume. */
export async function lookAtData(
  record: VolumeRecord,
  dataFolder: string,
  fstabPath: string,
): Promise<Sight> {
  const { seen, driver, options = {}, isOfService } = record;
  if (!hasStorage(record)) return lookAtFolder(dataFolder, seen, fstabPath);
  const { device } = volumeMountOf(options);
  if (driver !== undefined || !isBind(options)) return UNKNOWN;
  const source = await lookElsewhere(device, seen, fstabPath);
  // The mount reports a folder that never existed.
  if (source.kind === 'missing' && seen === undefined && isOfService !== true) return UNKNOWN;
  if (source.kind === 'folder' && source.folder.inode === seen?.inode) return source;
  if (!(await isMountPoint(dataFolder))) return source;
  // A bind keeps its folder, whatever has happened to the source since.
  const bound = await lookElsewhere(dataFolder, undefined, fstabPath);
  const isSame =
    source.kind === 'folder' && bound.kind === 'folder' && source.folder.inode === bound.folder.inode;
  return isSame ? source : UNKNOWN;
}
