// Finds a remote storage in a folder of this node, where a service of the swarm may keep it.

import { randomBytes } from 'node:crypto';
import { lstat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { literalPattern } from '../../../lib/backups/host-paths.ts';
import { HOUR_MS } from '../../../lib/text/units.ts';
import { type ResticAccess, runRestic } from '../../../platform/restic/run-restic.ts';
import { runUntilExit } from '../../../platform/run-program.ts';
import type { Repository, StorageProbe, StorageRole, StorageSearch } from './backup-programs.ts';

/** Servers keep smaller objects among their metadata. */
const PROBE_BYTES = 256 * 1024;

async function outputOf(access: ResticAccess, args: readonly string[], signal: AbortSignal): Promise<Buffer> {
  const pieces: Uint8Array[] = [];
  await runRestic(access, [...args, '--no-lock'], { signal, onBytes: (bytes) => void pieces.push(bytes) });
  return Buffer.concat(pieces);
}

async function idsOf(
  access: ResticAccess,
  kind: 'keys' | 'packs',
  signal: AbortSignal,
): Promise<readonly string[]> {
  return String(await outputOf(access, ['list', kind], signal)).match(/^[0-9a-f]{64}$/gm) ?? [];
}

/** Ignores the exit code, because containers may remove files meanwhile. */
async function find(args: readonly string[], signal: AbortSignal): Promise<readonly string[]> {
  const { stdout } = await runUntilExit('env', ['LC_ALL=C', 'find', ...args], { signal, timeoutMs: HOUR_MS });
  return stdout.split('\0').slice(0, -1);
}

/** Returns the first arguments of `find`, with which it sees only what a backup would copy. */
function within({ folder, excluded }: StorageSearch, ...options: readonly string[]): readonly string[] {
  const pruned = excluded.flatMap((path) => ['-path', literalPattern(join(folder, path)), '-prune', '-o']);
  return [folder, '-xdev', ...options, ...pruned];
}

/** The name of a key is unique. SFTP servers store it as a file, and MinIO as a folder. */
export async function placesIn(
  access: ResticAccess,
  search: StorageSearch,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const { folder, path } = search;
  const candidates = await find(
    [...within(search, '-maxdepth', '8'), ...'-name _swarm -type d -prune -printf %P\\0'.split(' ')],
    signal,
  );
  const [key] = candidates.length === 0 ? [] : await idsOf(access, 'keys', signal);
  if (key === undefined) return [];
  const places: string[] = [];
  for (const place of candidates.map(dirname))
    if (await lstat(join(folder, place, path, 'keys', key)).catch(() => undefined)) places.push(place);
  return places;
}

/** Encrypted bytes do not compress, so servers store them as they are. */
async function hasPartOf(
  pack: Buffer,
  search: StorageSearch,
  sinceMs: number,
  signal: AbortSignal,
): Promise<boolean> {
  const [part] = /[^\0\n]{24}/.exec(pack.toString('latin1')) ?? [];
  if (part === undefined) return false;
  const pattern = Buffer.from(part, 'latin1').toString('hex').replace(/../g, '\\x$&');
  const changed = [...within(search), '-type', 'f', '-newerct', `@${Math.floor(sinceMs / 1_000) - 1}`];
  // Grep keeps a whole line in memory, and a file need have no ends of lines.
  const script = `for file; do tr '\\0' '\\n' <"$file" | grep -qaP "$0" && printf 'found\\0'; done`;
  return (await find([...changed, '-exec', 'sh', '-c', script, pattern, '{}', '+'], signal)).length > 0;
}

async function* randomFile() {
  yield { name: 'probe', data: randomBytes(PROBE_BYTES) };
}

export async function probeStorage(
  access: ResticAccess,
  repository: Repository,
  { places, tags, ...search }: StorageProbe,
  signal: AbortSignal,
): Promise<StorageRole> {
  if (places.length > 0) {
    // Restic writes the file of the snapshot last, so a mirror does not have it yet.
    const { id } = await repository.saveFiles(randomFile(), tags);
    const lists = places.map((place) => join(search.folder, place, search.path, 'snapshots'));
    const found = await find([...lists, '-maxdepth', '1', '-name', `${id}*`, '-print0'], signal);
    return found.length > 0 ? 'named' : 'none';
  }
  const earlier = new Set(await idsOf(access, 'packs', signal));
  const sinceMs = Date.now();
  const { id } = await repository.saveFiles(randomFile(), tags);
  for (const packId of await idsOf(access, 'packs', signal)) {
    if (earlier.has(packId)) continue;
    const pack = await outputOf(access, ['cat', 'pack', packId], signal);
    // The small pack lists the file, and is also in the cache of the node.
    if (pack.length < PROBE_BYTES) continue;
    if (!(await hasPartOf(pack, search, sinceMs, signal))) break;
    // A mirror may just have got the repository for the first time.
    if ((await placesIn(access, search, signal)).length > 0) break;
    // The leader only clears up the repositories that get a backup. A storage may refuse removals.
    await repository
      .forget([id])
      .then(repository.prune)
      .catch(() => undefined);
    return 'opaque';
  }
  return 'none';
}
