// A copy must not fill its disk even for a moment, because databases on other volumes exit when a write fails.

import { formatByteSize } from '../../../lib/text/units.ts';
import { diskSpaceOf } from '../../images/store/upkeep.ts';

const MAX_SPARE_BYTES = 64 * 1024 * 1024;
/** On a small file system, such as that of a replicated volume. */
const SPARE_SHARE = 0.1;
const CHECK_PERIOD_MS = 100;

async function spareBytesOf(folder: string): Promise<number> {
  return Math.min(MAX_SPARE_BYTES, Math.ceil((await diskSpaceOf(folder)).totalBytes * SPARE_SHARE));
}

/** Returns why so many bytes do not fit into the folder; undefined if they do. */
export async function whyNoRoom(folder: string, bytes: number): Promise<string | undefined> {
  const neededBytes = bytes + (await spareBytesOf(folder));
  const { freeBytes } = await diskSpaceOf(folder);
  if (freeBytes >= neededBytes) return undefined;
  return `it needs ${formatByteSize(neededBytes)} including a reserve, and ${formatByteSize(freeBytes)} are free`;
}

/** Aborts `write` when only the reserve of the folder's disk is left. */
export async function whileSpaceRemains<Result>(
  folder: string,
  noSpace: (reason: string) => Error,
  write: (full: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const spareBytes = await spareBytesOf(folder);
  const full = new AbortController();
  const check = async (): Promise<void> => {
    if ((await diskSpaceOf(folder)).freeBytes < spareBytes)
      full.abort(noSpace(`less than ${formatByteSize(spareBytes)} would remain`));
  };
  await check();
  full.signal.throwIfAborted();
  const timer = setInterval(() => void check().catch(() => undefined), CHECK_PERIOD_MS);
  try {
    return await write(full.signal);
  } catch (thrown) {
    full.signal.throwIfAborted();
    throw thrown;
  } finally {
    clearInterval(timer);
  }
}
