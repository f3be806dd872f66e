import { createHash, randomBytes } from 'node:crypto';
import { SkepError } from '../../../lib/errors.ts';
import { createSealer, KEY_BYTES, newSalt } from '../seal.ts';

/*
 * The key file is a line of JSON followed by a line with its SHA-256 in hexadecimal digits.
 *
 *   open     {"format":…,"unlockKeyVersion":…,"dataKeys":[…],"identityKey":…}
 *   locked   {"format":…,"unlockKeyVersion":…,"salt":…,"keyCheck":…,"sealed":…}
 *
 * `sealed` contains the keys of the open form, encrypted with a key derived from the unlock key; format and version
 * are authenticated with it. Bytes are base64.
 */
const FORMAT = 'skep-manager-keys-1';
const FORMAT_PATTERN = /^skep-manager-keys-\d+$/;

/** The maximum number of data keys: one for new files, the others for older files. */
export const MAX_DATA_KEYS = 8;
/** Much larger than any key file. */
export const MAX_KEY_FILE_BYTES = 64 * 1024;

/** The keys of a manager, as the key file contains them. */
export interface Envelope {
  /** The keys for the log and the snapshots, newest first. An older key is removed once no file uses it. */
  readonly dataKeys: readonly [Uint8Array, ...(readonly Uint8Array[])];
  /** Encrypts the TLS key of a locked manager. It is stored here to be replaced together with the data keys. */
  readonly identityKey: Uint8Array;
  /** The version of the cluster object whose autolock setting was last applied to this file; 0 for none. */
  readonly unlockKeyVersion: number;
}

/** The content of a key file, as far as the given unlock key can open it. */
export type KeyFileContent =
  | { readonly kind: 'open'; readonly envelope: Envelope; readonly isLocked: boolean }
  /** The unlock key is required. */
  | { readonly kind: 'locked' };

/** Creates the keys of a manager without data. */
export function newEnvelope(): Envelope {
  return { dataKeys: [newKey()], identityKey: newKey(), unlockKeyVersion: 0 };
}

/** Returns a new random key of 32 bytes. */
export function newKey(): Uint8Array {
  return new Uint8Array(randomBytes(KEY_BYTES));
}

/** Encodes the key file, encrypted unless `unlockKey` (32 bytes) is null. */
export function encodeEnvelope(envelope: Envelope, unlockKey: Uint8Array | null): Uint8Array {
  const { dataKeys, identityKey, unlockKeyVersion } = envelope;
  const secrets = { dataKeys: dataKeys.map(toBase64), identityKey: toBase64(identityKey) };
  const line = JSON.stringify({
    format: FORMAT,
    unlockKeyVersion,
    ...(unlockKey === null ? secrets : sealSecrets(secrets, unlockKey, unlockKeyVersion)),
  });
  return Buffer.from(`${line}\n${sha256(line)}\n`);
}

/**
 * Throws DATA_LOSS when damaged, FAILED_PRECONDITION when written by a newer version of Skep, and
 * PERMISSION_DENIED when locked with a key other than `unlockKey`. An unlocked file ignores `unlockKey`.
 */
export function decodeEnvelope(
  file: string,
  bytes: Uint8Array,
  unlockKey: Uint8Array | null,
): KeyFileContent {
  const fields = readFields(file, bytes);
  const { unlockKeyVersion } = fields;
  if (fields.sealed === undefined) {
    return { kind: 'open', envelope: readSecrets(file, fields, unlockKeyVersion), isLocked: false };
  }
  if (unlockKey === null) return { kind: 'locked' };
  const secrets = openSecrets(file, fields, unlockKey);
  return { kind: 'open', envelope: readSecrets(file, secrets, unlockKeyVersion), isLocked: true };
}

interface Secrets {
  readonly dataKeys?: readonly string[];
  readonly identityKey?: string;
}

interface Fields extends Secrets {
  readonly format: string;
  readonly unlockKeyVersion: number;
  readonly salt?: string;
  readonly keyCheck?: string;
  readonly sealed?: string;
}

function sealSecrets(secrets: Secrets, unlockKey: Uint8Array, version: number): Partial<Fields> {
  const sealer = createSealer(unlockKey, newSalt());
  const text = sealer.seal(Buffer.from(JSON.stringify(secrets)), contextOf(version));
  return { salt: toBase64(sealer.salt), keyCheck: toBase64(sealer.keyCheck), sealed: toBase64(text) };
}

function openSecrets(file: string, fields: Fields, unlockKey: Uint8Array): Secrets {
  const sealer = createSealer(unlockKey, fromBase64(fields.salt));
  if (Buffer.compare(sealer.keyCheck, fromBase64(fields.keyCheck)) !== 0) throw wrongUnlockKey();
  try {
    const text = sealer.open(fromBase64(fields.sealed), contextOf(fields.unlockKeyVersion));
    return JSON.parse(Buffer.from(text).toString()) as Secrets;
  } catch (cause) {
    throw damaged(file, 'its content cannot be decrypted', cause);
  }
}

function wrongUnlockKey(): SkepError {
  return new SkepError('PERMISSION_DENIED', 'invalid key: it does not unlock this manager', {
    help:
      'run "skep swarm unlock-key" on another manager to show the current key; a manager that was down during a ' +
      'key rotation needs the previous key once',
  });
}

/** Parses the first line after verifying its hash. */
function readFields(file: string, bytes: Uint8Array): Fields {
  const [line = '', hash = '', end, ...rest] = Buffer.from(bytes).toString('utf8').split('\n');
  if (sha256(line) !== hash || end !== '' || rest.length > 0) throw damaged(file, 'its hash does not match');
  let fields: Fields;
  try {
    fields = JSON.parse(line) as Fields;
  } catch (cause) {
    throw damaged(file, 'it is not a key file', cause);
  }
  if (fields.format !== FORMAT && FORMAT_PATTERN.test(fields.format)) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `the key file ${file} was written by a newer version of Skep`,
      { help: 'start that version' },
    );
  }
  if (fields.format !== FORMAT || !Number.isSafeInteger(fields.unlockKeyVersion)) {
    throw damaged(file, 'it is not a key file');
  }
  return fields;
}

function readSecrets(file: string, secrets: Secrets, unlockKeyVersion: number): Envelope {
  const [newest, ...older] = (secrets.dataKeys ?? []).map(fromBase64);
  const identityKey = fromBase64(secrets.identityKey);
  const isComplete = [newest, ...older, identityKey].every((key) => key?.byteLength === KEY_BYTES);
  if (newest === undefined || !isComplete || older.length >= MAX_DATA_KEYS)
    throw damaged(file, 'keys are missing');
  return { dataKeys: [newest, ...older], identityKey, unlockKeyVersion };
}

function contextOf(version: number): Uint8Array {
  return Buffer.from(`${FORMAT} ${version}`);
}

function damaged(file: string, reason: string, cause?: unknown): SkepError {
  return new SkepError('DATA_LOSS', `the key file ${file} is damaged: ${reason}`, {
    help: 'restore the key file from a backup of this manager, or remove the manager and join it again',
    cause,
  });
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

function toBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}

function fromBase64(text: string | undefined): Uint8Array {
  return new Uint8Array(Buffer.from(text ?? '', 'base64'));
}
