import { open, readdir } from 'node:fs/promises';
import path from 'node:path';
import { describeError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { nullIfMissing } from '../../../platform/files.ts';
import type { KeyRing } from '../keys/key-ring.ts';
import { createSealer, KEY_CHECK_BYTES, SALT_BYTES } from '../seal.ts';

/** The interval of the checks for files with other keys. */
const CHECK_EVERY_TICKS = 5;
/**
 * The delay before the next snapshot if files with other keys remain after the first one. The delay doubles after each
 * snapshot.
 */
const FIRST_RETRY_TICKS = 10;
const MAX_RETRY_TICKS = 600;

export interface KeyRotationOptions {
  readonly folder: string;
  readonly keyRing: KeyRing;
  readonly log: Log;
  /** Continues the log in a segment with the newest key, after the current writes. */
  readonly startSegment: () => void;
  /** Requests a snapshot, even if one with the same index exists. */
  readonly requestSnapshot: () => void;
  /** Removes the segments covered by the last snapshot. */
  readonly removeCovered: () => Promise<void>;
  readonly onDone: (requestId: number) => void;
}

/**
 * Replaces the key that encrypts the files of a running member. New files use the new key; a snapshot makes the older
 * files unnecessary.
 */
export interface KeyRotation {
  /** Uses the key for new files. Completes the request when no file uses another key. */
  begin(requestId: number, key: Uint8Array): void;
  /** Regularly checks for files with other keys. */
  tick(): void;
  /** Resolves once no check accesses the folder. */
  stop(): Promise<void>;
}

export function createKeyRotation(options: KeyRotationOptions): KeyRotation {
  const { folder, keyRing } = options;
  let requests: readonly number[] = [];
  let ticks = 0;
  let nextSnapshotTick = 0;
  let retryTicks = FIRST_RETRY_TICKS;
  let checking: Promise<void> | undefined;
  let isStopped = false;

  const check = async (): Promise<void> => {
    const current = requests;
    const newest = keyRing.newest();
    await options.removeCovered();
    const usesOnlyNewestKey = !keyRing.isWriting() && (await filesWithOtherKeys(folder, newest)).length === 0;
    if (isStopped) return;
    if (usesOnlyNewestKey && keyRing.newest() === newest) {
      keyRing.keepNewest();
      requests = requests.filter((requestId) => !current.includes(requestId));
      for (const requestId of current) options.onDone(requestId);
    } else if (ticks >= nextSnapshotTick) {
      options.requestSnapshot();
      nextSnapshotTick = ticks + retryTicks;
      retryTicks = Math.min(2 * retryTicks, MAX_RETRY_TICKS);
    }
  };

  return {
    begin: (requestId, key) => {
      keyRing.add(key);
      requests = [...requests, requestId];
      ticks = 0;
      nextSnapshotTick = 0;
      retryTicks = FIRST_RETRY_TICKS;
      options.startSegment();
    },
    tick: () => {
      if (requests.length === 0 || checking !== undefined || isStopped) return;
      if (++ticks % CHECK_EVERY_TICKS !== 0) return;
      checking = check()
        .catch((thrown: unknown) => {
          options.log('warn', 'Cannot check for files with old keys; retrying.', {
            reason: describeError(thrown),
          });
        })
        .finally(() => {
          checking = undefined;
        });
    },
    stop: async () => {
      isStopped = true;
      await checking;
    },
  };
}

/**
 * The encrypted files: segments of the log and snapshots, also unfinished ones. All begin with a magic number, a salt
 * and a key check.
 */
const SEALED_FILE = /^(log|snapshot)-/;
const MAGIC_BYTES = 8;
const HEAD_BYTES = MAGIC_BYTES + SALT_BYTES + KEY_CHECK_BYTES;

/** Returns the names of the files that are not encrypted with `key`, or whose header is still being written. */
export async function filesWithOtherKeys(folder: string, key: Uint8Array): Promise<string[]> {
  const otherFiles: string[] = [];
  for (const name of (await readdir(folder)).filter((file) => SEALED_FILE.test(file))) {
    const head = await readHead(path.join(folder, name));
    if (head !== undefined && !usesKey(head, key)) otherFiles.push(name);
  }
  return otherFiles;
}

function usesKey(head: Uint8Array, key: Uint8Array): boolean {
  if (head.byteLength < HEAD_BYTES) return false;
  const keyCheckOffset = MAGIC_BYTES + SALT_BYTES;
  const { keyCheck } = createSealer(key, head.subarray(MAGIC_BYTES, keyCheckOffset));
  return Buffer.compare(keyCheck, head.subarray(keyCheckOffset)) === 0;
}

async function readHead(file: string): Promise<Uint8Array | undefined> {
  const handle = await nullIfMissing(open(file, 'r'));
  if (handle === null) return undefined;
  try {
    const { bytesRead, buffer } = await handle.read(Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await handle.close();
  }
}
