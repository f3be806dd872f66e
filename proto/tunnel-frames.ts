import { SkepError } from '../lib/errors.ts';
import { detailToError, errorToDetail } from './error-detail.ts';
import type { TunnelFrame } from './messages.ts';
import { MAX_MESSAGE_BYTES } from './method.ts';

/** Maximum size of a frame; longer messages take several frames. */
export const MAX_PIECE_BYTES = 256 * 1024;

export const BLANK_FRAME: TunnelFrame = { id: '', accepted: false, more: false, end: false };
export const END_FRAME: TunnelFrame = { ...BLANK_FRAME, end: true };

/** Returns the frame that ends the requests or the answers with an error. */
export function errorFrame(thrown: unknown): TunnelFrame {
  return { ...BLANK_FRAME, error: errorToDetail(thrown) };
}

export function* piecesOf(message: Uint8Array): Generator<TunnelFrame> {
  let start = 0;
  do {
    const piece = message.subarray(start, start + MAX_PIECE_BYTES);
    start += MAX_PIECE_BYTES;
    yield { ...BLANK_FRAME, message: piece, more: start < message.byteLength };
  } while (start < message.byteLength);
}

/** Yields the frames of each message, then the end frame. Errors from the source propagate. */
export async function* framesOf(messages: AsyncIterable<Uint8Array>): AsyncGenerator<TunnelFrame> {
  for await (const message of messages) yield* piecesOf(message);
  yield END_FRAME;
}

/**
 * Reassembles messages from frames. Throws the other side's error, UNAVAILABLE if the frames end early, or
 * RESOURCE_EXHAUSTED if a message is too large.
 */
export async function* messagesOf(frames: AsyncIterable<TunnelFrame>): AsyncGenerator<Uint8Array> {
  let pieces: Uint8Array[] = [];
  let size = 0;
  for await (const frame of frames) {
    if (frame.error !== undefined) throw detailToError(frame.error);
    if (frame.message !== undefined) {
      size += frame.message.byteLength;
      if (size > MAX_MESSAGE_BYTES) {
        throw new SkepError('RESOURCE_EXHAUSTED', `a message is larger than ${MAX_MESSAGE_BYTES} bytes`);
      }
      pieces.push(frame.message);
      if (!frame.more) {
        yield pieces.length === 1 ? frame.message : Buffer.concat(pieces);
        pieces = [];
        size = 0;
      }
    }
    if (frame.end) return;
  }
  throw new SkepError('UNAVAILABLE', 'the connection to the container was lost');
}
