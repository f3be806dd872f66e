import { SkepError } from '../lib/errors.ts';
import { CONTRACT } from './generated/calls.ts';
import type { ErrorDetail } from './messages.ts';
import { MAX_MESSAGE_BYTES } from './method.ts';

/**
 * The protocol between `skep` and its daemon: a line of JSON for each message. First both send {@link GREETING}, then
 * the caller sends the path of its call, its requests and an end. Each answer is one line, or several whose lists are
 * joined; then follows the end or an error.
 */
export type Line =
  | { readonly call: string }
  | { readonly request: unknown }
  | { readonly part: object }
  | { readonly answer: unknown }
  | { readonly error: ErrorDetail }
  | { readonly end: true };

/** If caller and daemon have different .proto files, they use gRPC instead, which tolerates unknown fields. */
export const GREETING = JSON.stringify({ contract: CONTRACT });

/** `{"$bytes":[3]}` represents three bytes after the line. No field has this name, and maps contain only text. */
const BYTES = /\{"\$bytes":\[(\d+)\]\}/g;
const LINE_END = 0x0a;

export interface ReceivedLine {
  readonly text: string;
  readonly bytes: Buffer;
}

function toJson(value: unknown, bytesAfter: Uint8Array[]): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => toJson(item, bytesAfter));
  if (value instanceof Uint8Array) {
    bytesAfter.push(value);
    return { $bytes: [value.length] };
  }
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, toJson(inner, bytesAfter)]));
}

/** Returns the bytes of a line, including those after it. */
export function writeLine(line: Line): Buffer {
  const bytesAfter: Uint8Array[] = [];
  const text = JSON.stringify(toJson(line, bytesAfter));
  return Buffer.concat([Buffer.from(`${text}\n`), ...bytesAfter]);
}

export function readLine({ text, bytes }: ReceivedLine): Line {
  if (text.search(BYTES) < 0) return JSON.parse(text);
  let start = 0;
  return JSON.parse(text, (_, value) => {
    const length = Array.isArray(value?.$bytes) ? value.$bytes[0] : undefined;
    if (length === undefined) return value;
    start += length;
    return bytes.subarray(start - length, start);
  });
}

/** Throws RESOURCE_EXHAUSTED for a line that is too long. */
export async function* linesOf(data: AsyncIterable<Buffer>): AsyncGenerator<ReceivedLine> {
  let pieces: Buffer[] = [];
  let heldBytes = 0;
  let text: string | undefined;
  let bytesAfterLine = 0;
  for await (const chunk of data) {
    pieces.push(chunk);
    heldBytes += chunk.length;
    if (heldBytes > 2 * MAX_MESSAGE_BYTES) {
      throw new SkepError('RESOURCE_EXHAUSTED', `a message is larger than ${MAX_MESSAGE_BYTES} bytes`);
    }
    // Join a long line only once, after its last piece.
    if (text === undefined ? !chunk.includes(LINE_END) : heldBytes < bytesAfterLine) continue;
    let held = Buffer.concat(pieces);
    for (;;) {
      if (text === undefined) {
        const end = held.indexOf(LINE_END);
        if (end < 0) break;
        text = held.toString('utf8', 0, end);
        held = held.subarray(end + 1);
        bytesAfterLine = [...text.matchAll(BYTES)].reduce((sum, [, length]) => sum + Number(length), 0);
      }
      if (held.length < bytesAfterLine) break;
      yield { text, bytes: held.subarray(0, bytesAfterLine) };
      held = held.subarray(bytesAfterLine);
      text = undefined;
    }
    pieces = [held];
    heldBytes = held.length;
  }
}
