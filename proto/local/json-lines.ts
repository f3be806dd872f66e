import { SkepError } from '../../lib/errors.ts';
import { CONTRACT } from '../generated/calls.ts';
import type { ErrorDetail } from '../messages.ts';
import { MAX_MESSAGE_BYTES } from '../method.ts';

/**
 * The protocol between `skep` and its daemon: one line of JSON per message. Both sides first send {@link GREETING}. The
 * caller then sends `call`, its requests, and `end`. The daemon sends its answers, then `end` or `error`. An answer
 * with long lists is preceded by `part` lines, which the caller merges.
 */
export type Line =
  | { readonly call: string; readonly headers?: Readonly<Record<string, string>> }
  | { readonly request: unknown }
  | { readonly part: object }
  | { readonly answer: unknown }
  | { readonly error: ErrorDetail }
  | { readonly end: true };

/** If caller and daemon have different .proto files, they use gRPC instead, which tolerates unknown fields. */
export const GREETING = JSON.stringify({ contract: CONTRACT });

/** `{"$bytes":[3]}` stands for three raw bytes that follow the line. No real field or map entry looks like this. */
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

/** Encodes a line, followed by the raw bytes that it refers to. */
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
  let bufferedBytes = 0;
  let text: string | undefined;
  let bytesAfterLine = 0;
  for await (const chunk of data) {
    pieces.push(chunk);
    bufferedBytes += chunk.length;
    if (bufferedBytes > 2 * MAX_MESSAGE_BYTES) {
      throw new SkepError('RESOURCE_EXHAUSTED', `a message is larger than ${MAX_MESSAGE_BYTES} bytes`);
    }
    // Join a long line only once, after its last piece.
    if (text === undefined ? !chunk.includes(LINE_END) : bufferedBytes < bytesAfterLine) continue;
    let buffered = Buffer.concat(pieces);
    for (;;) {
      if (text === undefined) {
        const end = buffered.indexOf(LINE_END);
        if (end < 0) break;
        text = buffered.toString('utf8', 0, end);
        buffered = buffered.subarray(end + 1);
        bytesAfterLine = [...text.matchAll(BYTES)].reduce((sum, [, length]) => sum + Number(length), 0);
      }
      if (buffered.length < bytesAfterLine) break;
      yield { text, bytes: buffered.subarray(0, bytesAfterLine) };
      buffered = buffered.subarray(bytesAfterLine);
      text = undefined;
    }
    pieces = [buffered];
    bufferedBytes = buffered.length;
  }
}
