import { SkepError } from '../../../../lib/errors.ts';
import { joinBytes } from '../../../../lib/text/units.ts';
import type { TerminalSize } from '../executor.ts';
import {
  decodeFailure,
  decodeFields,
  decodeMessage,
  FIELDS,
  type Field,
  fieldNumber,
  type KeeperMessage,
  numberField,
} from '../protocol.ts';
import { clampSize } from './process-plan.ts';

/** Encodes and decodes the frames of a keeper connection that carries a program's standard streams (attach, exec). */

/** Maximum input in one frame; the keeper refuses longer ones. */
export const MAX_INPUT_FRAME_BYTES = 64 * 1024;

const MESSAGE_STREAM_OUTPUT = 103;
const MESSAGE_STREAM_ERRORS = 104;
const MESSAGE_STREAM_ENDED = 105;
const MESSAGE_STREAM_DETACHED = 106;
const MESSAGE_STREAM_INPUT = 107;
const MESSAGE_STREAM_END_OF_INPUT = 108;
const MESSAGE_STREAM_RESIZE = 109;

const MESSAGE_HEADER_BYTES = 6;
const FRAME_HEADER_BYTES = 4;

export type StreamMessage =
  | { readonly kind: 'output'; readonly stream: 'stdout' | 'stderr'; readonly data: Uint8Array }
  | { readonly kind: 'ended'; readonly exitCode: number }
  /** The keeper closed the stream while the program runs. If `isTemporary` is set, the client can open a new stream. */
  | { readonly kind: 'detached'; readonly reason: string; readonly isTemporary?: true }
  | { readonly kind: 'input-closed' }
  | { readonly kind: 'answer'; readonly message: KeeperMessage };

function encodeFrame(kind: number, body: Uint8Array): Uint8Array {
  const header = new Uint8Array(FRAME_HEADER_BYTES + MESSAGE_HEADER_BYTES);
  const view = new DataView(header.buffer);
  view.setUint32(0, MESSAGE_HEADER_BYTES + body.length, true);
  view.setUint16(4, kind, true);
  return joinBytes([header, body]);
}

export function encodeInput(data: Uint8Array): Uint8Array[] {
  const frames: Uint8Array[] = [];
  for (let offset = 0; offset < data.length; offset += MAX_INPUT_FRAME_BYTES) {
    frames.push(encodeFrame(MESSAGE_STREAM_INPUT, data.subarray(offset, offset + MAX_INPUT_FRAME_BYTES)));
  }
  return frames;
}

export function encodeEndOfInput(): Uint8Array {
  return encodeFrame(MESSAGE_STREAM_END_OF_INPUT, new Uint8Array());
}

export function encodeResize(size: TerminalSize): Uint8Array {
  const { columns, rows } = clampSize(size);
  return encodeFrame(
    MESSAGE_STREAM_RESIZE,
    joinBytes([numberField(FIELDS.columns, columns), numberField(FIELDS.rows, rows)]),
  );
}

function decodeDetached(fields: readonly Field[]): StreamMessage {
  const { kind, text: reason } = decodeFailure(fields);
  return { kind: 'detached', reason, ...(kind === 'busy' ? { isTemporary: true } : {}) };
}

/** Decodes a frame from the keeper, without its length prefix. Throws DATA_LOSS if it is invalid. */
export function decodeStreamMessage(bytes: Uint8Array): StreamMessage {
  if (bytes.length < MESSAGE_HEADER_BYTES) {
    throw new SkepError('DATA_LOSS', 'the keeper sent a message without a header');
  }
  const kind = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getUint16(0, true);
  const body = bytes.subarray(MESSAGE_HEADER_BYTES);
  switch (kind) {
    case MESSAGE_STREAM_OUTPUT:
      return { kind: 'output', stream: 'stdout', data: body };
    case MESSAGE_STREAM_ERRORS:
      return { kind: 'output', stream: 'stderr', data: body };
    case MESSAGE_STREAM_ENDED:
      return { kind: 'ended', exitCode: fieldNumber(decodeFields(body), FIELDS.exitCode) };
    case MESSAGE_STREAM_DETACHED:
      return decodeDetached(decodeFields(body));
    case MESSAGE_STREAM_END_OF_INPUT:
      return { kind: 'input-closed' };
    default:
      return { kind: 'answer', message: decodeMessage(bytes) };
  }
}
