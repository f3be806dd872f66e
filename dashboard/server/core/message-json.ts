import { SkepError } from '../../../lib/errors.ts';
import { isRecord } from '../../../lib/text/json-fields.ts';
import type { Codec } from '../../../proto/codec.ts';

function invalidField(path: string, reason: string): SkepError {
  return new SkepError('INVALID_ARGUMENT', `${path === '' ? 'the request' : path} ${reason}`);
}

/** Compares the JSON `input` with the message decoded from it. Throws INVALID_ARGUMENT for a lost or changed value. */
function rejectUnreadValues(input: unknown, decoded: unknown, path: string): void {
  if (input === null || input === undefined || input === decoded) return;
  if (decoded instanceof Uint8Array) {
    if (Buffer.from(decoded).toString('base64') !== input)
      throw invalidField(path, 'must be bytes in base64');
    return;
  }
  if (Array.isArray(input)) {
    const items = decoded ?? [];
    if (!Array.isArray(items) || items.length !== input.length) throw invalidField(path, 'cannot be a list');
    input.forEach((item, index) => {
      rejectUnreadValues(item, items[index], `${path}[${index}]`);
    });
    return;
  }
  if (!isRecord(input)) throw invalidField(path, `cannot be ${JSON.stringify(input)}`);
  const fields = decoded ?? {};
  if (!isRecord(fields)) throw invalidField(path, 'cannot be an object');
  for (const [name, value] of Object.entries(input)) {
    const inner = path === '' ? name : `${path}.${name}`;
    if (value === null) continue;
    const isEmpty = typeof value === 'object' && Object.keys(value).length === 0;
    if (Object.hasOwn(fields, name)) rejectUnreadValues(value, fields[name], inner);
    else if (!isEmpty) throw invalidField(inner, 'is not a field of this request');
  }
}

/** Throws INVALID_ARGUMENT when a required part is missing. */
function rejectMissingFields(decoded: unknown, path: string): void {
  if (decoded === null) throw invalidField(path, 'is missing');
  if (decoded instanceof Uint8Array || typeof decoded !== 'object') return;
  for (const [name, value] of Object.entries(decoded))
    rejectMissingFields(value, path === '' ? name : `${path}.${name}`);
}

/**
 * Reads a message from JSON with bytes in base64. Missing fields have their defaults, as in the binary format. Throws
 * INVALID_ARGUMENT for unknown fields and wrong types.
 */
export function readMessage<T>(codec: Codec<T>, input: unknown): T {
  const json = input ?? {};
  if (!isRecord(json)) throw invalidField('', 'must be an object');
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
  if (!isRecord(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, toJson(inner)]));
}

/** Returns a message as JSON with bytes in base64. */
export function messageText(message: unknown): string {
  return JSON.stringify(toJson(message));
}
