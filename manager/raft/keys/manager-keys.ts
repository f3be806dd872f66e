import { mkdir, open, rm } from 'node:fs/promises';
import path from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import { ifWritable } from '../../../platform/files.ts';
import { createSerialQueue } from '../../../platform/slots.ts';
import { putFile, temporaryName } from '../unfinished-file.ts';
import {
  decodeEnvelope,
  type Envelope,
  encodeEnvelope,
  type KeyFileContent,
  MAX_DATA_KEYS,
  MAX_KEY_FILE_BYTES,
  newEnvelope,
  newKey,
} from './envelope.ts';
import { isSameKey } from './key-ring.ts';

/**
 * The autolock setting of a cluster. With autolock, a manager needs the unlock key to read its own keys at the start.
 */
export interface ClusterLock {
  /** The unlock key of 32 bytes; null when autolock is off. */
  readonly unlockKey: Uint8Array | null;
  /** The version of the cluster object that contains the key. */
  readonly version: number;
}

/** The keys of a running manager. Changes are durable once the promise resolves. */
export interface ManagerKeys {
  current(): Envelope;
  /** Reports whether the key file requires the unlock key. */
  isLocked(): boolean;
  /**
   * Encrypts the key file with the unlock key of the cluster or, without autolock, stores it unencrypted. Does nothing
   * if the file is up to date or `lock` is older. When an unencrypted file becomes encrypted, it gets new keys,
   * because others could have read the old ones. The caller must then encrypt the data (finishDataKeyRotation) and the
   * TLS key with the new keys. Resolves with true if the file was written.
   */
  follow(lock: ClusterLock): Promise<boolean>;
  /** Adds a data key as the newest. Throws RESOURCE_EXHAUSTED while too many old ones are in use. */
  addDataKey(): Promise<void>;
  /** Removes all data keys except `newest`, because no file uses them. Does nothing if there is a newer key. */
  dropOldDataKeys(newest: Uint8Array): Promise<void>;
}

export type OpenedKeys =
  | { readonly kind: 'open'; readonly keys: ManagerKeys }
  /** The unlock key is required to read anything. */
  | { readonly kind: 'locked' };

/**
 * Opens the key file of a manager; undefined if there is none. Throws DATA_LOSS when it is damaged, PERMISSION_DENIED
 * for a wrong unlock key, and FAILED_PRECONDITION when others can read it or a newer version of Skep wrote it.
 */
export async function openManagerKeys(
  file: string,
  unlockKey: Uint8Array | null,
): Promise<OpenedKeys | undefined> {
  const content = await readKeyFile(file, unlockKey);
  if (content === undefined || content.kind === 'locked') return content;
  const { envelope, isLocked } = content;
  return { kind: 'open', keys: runningKeys(file, envelope, isLocked ? unlockKey : null) };
}

/** Creates a new manager's keys and replaces existing ones; encrypted unless the unlock key is null. */
export async function createManagerKeys(file: string, unlockKey: Uint8Array | null): Promise<ManagerKeys> {
  const envelope = newEnvelope();
  await writeKeyFile(file, envelope, unlockKey);
  return runningKeys(file, envelope, unlockKey);
}

function runningKeys(
  file: string,
  initialEnvelope: Envelope,
  initialUnlockKey: Uint8Array | null,
): ManagerKeys {
  let envelope = initialEnvelope;
  let unlockKey = initialUnlockKey;
  const runSerially = createSerialQueue();
  const write = async (next: Envelope, nextUnlockKey: Uint8Array | null): Promise<void> => {
    await writeKeyFile(file, next, nextUnlockKey);
    envelope = next;
    unlockKey = nextUnlockKey;
  };

  return {
    current: () => envelope,
    isLocked: () => unlockKey !== null,
    follow: (lock) =>
      runSerially(async () => {
        const change = lockChange({ unlockKey, version: envelope.unlockKeyVersion }, lock);
        if (change === 'none') return false;
        const nextEnvelope =
          change === 'lock' ? { ...withNewDataKey(envelope), identityKey: newKey() } : envelope;
        await write({ ...nextEnvelope, unlockKeyVersion: lock.version }, lock.unlockKey);
        return true;
      }),
    addDataKey: () => runSerially(() => write(withNewDataKey(envelope), unlockKey)),
    dropOldDataKeys: (expected) =>
      runSerially(async () => {
        const [newest, ...older] = envelope.dataKeys;
        if (older.length === 0 || !isSameKey(newest, expected)) return;
        await write({ ...envelope, dataKeys: [newest] }, unlockKey);
      }),
  };
}

function withNewDataKey(envelope: Envelope): Envelope {
  if (envelope.dataKeys.length < MAX_DATA_KEYS) {
    return { ...envelope, dataKeys: [newKey(), ...envelope.dataKeys] };
  }
  throw new SkepError(
    'RESOURCE_EXHAUSTED',
    `cannot add an encryption key for the Raft log: this manager already has the maximum of ${MAX_DATA_KEYS}`,
    { help: 'try again once its log is encrypted with the newest key' },
  );
}

/** What rotateDataKey needs of a running member. */
export interface KeyedMember {
  /**
   * Uses `key` for new files. Resolves once no file uses another key, and rejects with UNAVAILABLE if the member stops.
   */
  rotateDataKey(key: Uint8Array): Promise<void>;
}

/** Encrypts the data of a member with a new key and removes the old ones. May take as long as writing two snapshots. */
export async function rotateDataKey(keys: ManagerKeys, member: KeyedMember): Promise<void> {
  await keys.addDataKey();
  await finishDataKeyRotation(keys, member);
}

/**
 * Encrypts the data of a member with the newest key if some files may use an older one. Call it after `follow`, and at
 * each start because a crash may have interrupted the rotation. If another key is added in the meantime, the next call
 * removes the older ones.
 */
export async function finishDataKeyRotation(keys: ManagerKeys, member: KeyedMember): Promise<void> {
  const [newest, ...older] = keys.current().dataKeys;
  if (older.length === 0) return;
  await member.rotateDataKey(newest);
  await keys.dropOldDataKeys(newest);
}

/** Returns how the key file must change. Ignores an outdated `wanted`, which comes from replaying the log. */
export function lockChange(
  current: ClusterLock,
  wanted: ClusterLock,
): 'none' | 'lock' | 'change-key' | 'unlock' {
  if (wanted.version <= current.version) return 'none';
  if (wanted.unlockKey === null) return current.unlockKey === null ? 'none' : 'unlock';
  if (current.unlockKey === null) return 'lock';
  return isSameKey(current.unlockKey, wanted.unlockKey) ? 'none' : 'change-key';
}

const OTHERS_MAY_READ = 0o077;

/** Throws FAILED_PRECONDITION when others may read the file. */
async function readKeyFile(file: string, unlockKey: Uint8Array | null): Promise<KeyFileContent | undefined> {
  // A crash may have left a temporary file with keys that are less protected than those in the file itself.
  await ifWritable(rm(temporaryName(file), { force: true }));
  const bytes = await readPrivateFile(file);
  return bytes === undefined ? undefined : decodeEnvelope(file, bytes, unlockKey);
}

/** Replaces the key file atomically. Calls must not overlap. `unlockKey` is null for an unlocked file. */
async function writeKeyFile(file: string, envelope: Envelope, unlockKey: Uint8Array | null): Promise<void> {
  await mkdir(path.dirname(file), { recursive: true, mode: 0o700 });
  await putFile(file, [encodeEnvelope(envelope, unlockKey)]);
}

async function readPrivateFile(file: string): Promise<Uint8Array | undefined> {
  const handle = await open(file, 'r').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw new SkepError('UNAVAILABLE', `cannot read the key file ${file}`, { cause: error });
  });
  if (handle === undefined) return undefined;
  try {
    const { mode, size } = await handle.stat();
    if ((mode & OTHERS_MAY_READ) !== 0) {
      throw new SkepError('FAILED_PRECONDITION', `other users can read the key file ${file}`, {
        help: `chmod 600 ${file}`,
      });
    }
    if (size <= MAX_KEY_FILE_BYTES) return await handle.readFile();
    throw new SkepError('DATA_LOSS', `${file} is not a key file: it has ${size} bytes`, {
      help: 'restore the key file from a backup of this manager',
    });
  } finally {
    await handle.close();
  }
}
