import { SkepError } from '../../../lib/errors.ts';
import type { Codec } from '../../../proto/codec.ts';

type Plain = Readonly<Record<string, unknown>>;

function isPlain(value: unknown): value is Plain {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function refuse(path: string, why: string): SkepError {
  return new SkepError('INVALID_ARGUMENT', `${path === '' ? 'the request' : path} ${why}`);
}

/** Throws INVALID_ARGUMENT for a value in `given` that was lost or changed when the message was decoded into `read`. */
function rejectUnreadValues(given: unknown, read: unknown, path: string): void {
  if (given === null || given === undefined || given === read) return;
  if (read instanceof Uint8Array) {
    if (Buffer.from(read).toString('base64') !== given) throw refuse(path, 'must be bytes in base64');
    return;
  }
  if (Array.isArray(given)) {
    const items = read ?? [];
    if (!Array.isArray(items) || items.length !== given.length) throw refuse(path, 'cannot be a list');
    given.forEach((item, index) => {
      rejectUnreadValues(item, items[index], `${path}[${index}]`);
    });
    return;
  }
  if (!isPlain(given)) throw refuse(path, `cannot be ${JSON.stringify(given)}`);
  const fields = read ?? {};
  if (!isPlain(fields)) throw refuse(path, 'cannot be an object');
  for (const [name, value] of Object.entries(given)) {
    const inner = path === '' ? name : `${path}.${name}`;
    if (value === null) continue;
    const isEmpty = typeof value === 'object' && Object.keys(value).length === 0;
    if (Object.hasOwn(fields, name)) rejectUnreadValues(value, fields[name], inner);
    else if (!isEmpty) throw refuse(inner, 'is not a field of this request');
  }
}

/** Throws INVALID_ARGUMENT when a required part is missing. */
function rejectMissingFields(read: unknown, path: string): void {
  if (read === null) throw refuse(path, 'is missing');
  if (read instanceof Uint8Array || typeof read !== 'object') return;
  for (const [name, value] of Object.entries(read))
    rejectMissingFields(value, path === '' ? name : `${path}.${name}`);
}

/**
 * Reads a message from JSON with bytes in base64. Missing fields have their defaults, as in the binary format. Throws
 * INVALID_ARGUMENT for unknown fields and wrong types.
 */
export function readMessage<T>(codec: Codec<T>, given: unknown): T {
  const json = given ?? {};
  if (!isPlain(json)) throw refuse('', 'must be an object');
  let message: T;
  try {
    message = codec.decode(codec.encode(json as T));
  } catch (thrown) {
    throw new SkepError('INVALID_ARGUMENT', 'the request has a field of the wrong type', { cause: thrown });
  }
  rejectUnreadValues(json, message, '');
  rejectMissingFields(message, '');
  return message;
}

function toJson(value: unknown): unknown {
  if (value instanceof Uint8Array)
    return Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64');
  if (Array.isArray(value)) return value.map(toJson);
  if (!isPlain(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, toJson(inner)]));
}

/** Returns a message as JSON with bytes in base64. */
export function messageText(message: unknown): string {
  return JSON.stringify(toJson(message));
}
