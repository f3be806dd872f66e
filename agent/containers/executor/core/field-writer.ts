import { SkepError } from '../../../../lib/errors.ts';

/**
 * Writes fields of the keeper's protocol into one buffer. A field is a u16 tag, a u32 length and the data. A request
 * to start a container has hundreds of fields, and allocating an array for each would dominate its cost.
 */
export interface FieldWriter {
  /** Begins a field that contains other fields or data; pass the result to `end`, which fills in the length. */
  begin(tag: number): number;
  end(start: number): void;
  uint16(value: number): void;
  uint32(value: number): void;
  /** Writes NUL-terminated text. Throws INVALID_ARGUMENT when the text contains a NUL. */
  text(text: string): void;
  bytes(bytes: Uint8Array): void;
  stringField(tag: number, text: string): void;
  numberField(tag: number, value: number | bigint): void;
  bytesField(tag: number, bytes: Uint8Array): void;
  /** Returns a copy of everything written since the last `take`. */
  take(): Uint8Array;
}

const INITIAL_BYTES = 64 * 1024;
const LENGTH_BYTES = 4;
/** A UTF-16 unit takes at most three bytes in UTF-8. */
const MAX_BYTES_PER_UNIT = 3;

const textEncoder = new TextEncoder();

export function utf8(text: string): Uint8Array {
  return textEncoder.encode(text);
}

function refuseNul(text: string): never {
  const shown = JSON.stringify(text.slice(0, 40));
  throw new SkepError(
    'INVALID_ARGUMENT',
    `text with a NUL character cannot be passed to the kernel: ${shown}`,
  );
}

export function createFieldWriter(): FieldWriter {
  let buffer = new Uint8Array(INITIAL_BYTES);
  let view = new DataView(buffer.buffer);
  let at = 0;

  const reserve = (length: number): void => {
    if (at + length <= buffer.length) return;
    const larger = new Uint8Array(Math.max(buffer.length * 2, at + length));
    larger.set(buffer);
    buffer = larger;
    view = new DataView(buffer.buffer);
  };
  const uint16 = (value: number): void => {
    reserve(2);
    view.setUint16(at, value, true);
    at += 2;
  };
  const uint32 = (value: number): void => {
    reserve(4);
    view.setUint32(at, value, true);
    at += 4;
  };
  const text = (value: string): void => {
    reserve(value.length * MAX_BYTES_PER_UNIT + 1);
    if (value.includes('\0')) refuseNul(value);
    at += textEncoder.encodeInto(value, buffer.subarray(at)).written;
    buffer[at++] = 0;
  };
  const bytes = (value: Uint8Array): void => {
    reserve(value.length);
    buffer.set(value, at);
    at += value.length;
  };
  const begin = (tag: number): number => {
    uint16(tag);
    uint32(0);
    return at;
  };
  const end = (start: number): void => view.setUint32(start - LENGTH_BYTES, at - start, true);

  return {
    begin,
    end,
    uint16,
    uint32,
    text,
    bytes,
    stringField: (tag, value) => {
      const start = begin(tag);
      text(value);
      end(start);
    },
    numberField: (tag, value) => {
      uint16(tag);
      uint32(8);
      reserve(8);
      view.setBigUint64(at, BigInt(value), true);
      at += 8;
    },
    bytesField: (tag, value) => {
      uint16(tag);
      uint32(value.length);
      bytes(value);
    },
    take: () => {
      const taken = buffer.slice(0, at);
      at = 0;
      return taken;
    },
  };
}
