import type { Socket } from 'node:net';
import { ensureError, SkepError } from '../../../lib/errors.ts';
import {
  decodeStreamMessage,
  encodeEndOfInput,
  encodeInput,
  encodeResize,
  type StreamMessage,
} from './core/stream-frames.ts';
import type { ContainerStream, OutputPiece } from './executor.ts';
import { frameReader, openKeeperSocket } from './keeper-client.ts';
import { keeperError } from './keeper-errors.ts';
import { encodeRequest, FIELDS, type Field, fieldNumber, type RequestKind } from './protocol.ts';

/** The limit on unread output. Above it, the socket is paused, which makes the keeper slow the program down. */
const MAX_QUEUED_BYTES = 256 * 1024;
/** How long `close` waits for the keeper to take the remaining input. */
const CLOSE_TIMEOUT_MS = 5_000;

interface OutputQueue {
  readonly pieces: AsyncIterable<OutputPiece>;
  push(piece: OutputPiece): void;
  /** Ends the queue; `failure` is thrown after the remaining output was read. */
  end(failure: Error | null): void;
  discard(): void;
}

/** Creates an output queue that calls `setFlowing` with false while it is full. */
function createOutputQueue(setFlowing: (isFlowing: boolean) => void): OutputQueue {
  let queue: OutputPiece[] = [];
  let queuedBytes = 0;
  let hasEnded = false;
  let failed: Error | null = null;
  let wake = (): void => {};

  async function* take(): AsyncGenerator<OutputPiece, void> {
    for (;;) {
      const piece = queue.shift();
      if (piece !== undefined) {
        queuedBytes -= piece.data.length;
        if (queuedBytes <= MAX_QUEUED_BYTES) setFlowing(true);
        yield piece;
        continue;
      }
      if (failed !== null) throw failed;
      if (hasEnded) return;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  }

  return {
    pieces: { [Symbol.asyncIterator]: take },
    push: (piece) => {
      if (hasEnded) return;
      queue.push(piece);
      queuedBytes += piece.data.length;
      if (queuedBytes > MAX_QUEUED_BYTES) setFlowing(false);
      wake();
    },
    end: (failure) => {
      if (hasEnded) return;
      hasEnded = true;
      failed = failure;
      wake();
    },
    discard: () => {
      hasEnded = true;
      queue = [];
      failed = null;
      setFlowing(true);
      wake();
    },
  };
}

interface InputWriter {
  write(frames: readonly Uint8Array[]): Promise<void>;
  /** Resolves once all earlier writes were sent. */
  idle(): Promise<void>;
  /** Rejects all pending and later writes, because the program accepts no more input. */
  stop(): void;
}

/** Sends writes one after the other, each as fast as the socket accepts it. */
function createInputWriter(socket: Socket): InputWriter {
  let lastWrite: Promise<void> = Promise.resolve();
  let isStopped = false;
  let wake = (): void => {};
  socket.on('drain', () => wake());

  const send = async (frames: readonly Uint8Array[]): Promise<void> => {
    for (const frame of frames) {
      if (!isStopped && !socket.write(frame)) {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
      if (isStopped) throw new SkepError('CANCELLED', 'the program accepts no more input');
    }
  };

  return {
    write: (frames) => {
      const sent = lastWrite.then(() => send(frames));
      lastWrite = sent.catch(() => {});
      return sent;
    },
    idle: () => lastWrite,
    stop: () => {
      isStopped = true;
      wake();
    },
  };
}

interface StreamEvents {
  onMessage(message: StreamMessage): void;
  /** Called once, when the connection is lost. */
  onLost(reason: Error): void;
}

function listen(socket: Socket, events: StreamEvents): void {
  const readFrames = frameReader((bytes) => events.onMessage(decodeStreamMessage(bytes)));
  let reason = new Error('the keeper closed the connection');
  socket.on('data', (chunk: Uint8Array) => {
    try {
      readFrames(chunk);
    } catch (error) {
      socket.destroy(ensureError(error));
    }
  });
  socket.on('error', (error) => {
    reason = error;
  });
  socket.on('close', () => events.onLost(reason));
}

interface Answer {
  readonly promise: Promise<readonly Field[]>;
  accept(fields: readonly Field[]): void;
  refuse(failure: Error): void;
}

function expectAnswer(operation: string, timeoutMs: number): Answer {
  let accept = (_fields: readonly Field[]): void => {};
  let refuse = (_failure: Error): void => {};
  const answered = new Promise<readonly Field[]>((resolve, reject) => {
    accept = resolve;
    refuse = reject;
  });
  const timer = setTimeout(() => {
    refuse(new SkepError('DEADLINE_EXCEEDED', `${operation}: no answer within ${timeoutMs} ms`));
  }, timeoutMs);
  return { promise: answered.finally(() => clearTimeout(timer)), accept, refuse };
}

/** Turns a connection into a stream. `answer` settles when the keeper has accepted or refused the request. */
function pumpStream(socket: Socket, operation: string, answer: Answer): Omit<ContainerStream, 'pid'> {
  const output = createOutputQueue((isFlowing) => {
    if (isFlowing) socket.resume();
    else socket.pause();
  });
  const input = createInputWriter(socket);
  let closed = false;
  let finish = (_exitCode: number | null): void => {};
  const ended = new Promise<number | null>((resolve) => {
    finish = resolve;
  });

  const end = (exitCode: number | null, failure: Error | null): void => {
    closed = true;
    finish(exitCode);
    input.stop();
    output.end(failure);
    socket.destroy();
  };
  const receive = (message: StreamMessage): void => {
    if (message.kind === 'output') output.push(message);
    else if (message.kind === 'input-closed') input.stop();
    else if (message.kind === 'ended') end(message.exitCode, null);
    else if (message.kind === 'detached') {
      const code = message.isTemporary === true ? 'UNAVAILABLE' : 'DEADLINE_EXCEEDED';
      end(null, new SkepError(code, `${operation}: the stream ended: ${message.reason}`));
    } else if (message.message.kind === 'error')
      answer.refuse(keeperError(operation, message.message.failure, true));
    else if (message.message.kind === 'ok') answer.accept(message.message.fields);
  };
  listen(socket, {
    onMessage: receive,
    onLost: (reason) => {
      answer.refuse(
        new SkepError('UNAVAILABLE', `${operation}: the keeper ended the connection`, { cause: reason }),
      );
      end(null, null);
    },
  });

  return {
    output: output.pieces,
    write: (data) => {
      if (!closed) return input.write(encodeInput(data));
      return Promise.reject(new SkepError('CANCELLED', `${operation}: the stream is closed`));
    },
    endInput: () => {
      if (!closed) void input.write([encodeEndOfInput()]).catch(() => {});
    },
    resize: (size) => {
      if (!closed) socket.write(encodeResize(size));
    },
    ended,
    close: () => {
      if (closed) return;
      closed = true;
      finish(null);
      output.discard();
      setTimeout(() => socket.destroy(), CLOSE_TIMEOUT_MS).unref();
      void input.idle().then(() => socket.end());
    },
  };
}

/**
 * Opens a separate connection to the keeper and turns it into a stream. Rejects with the keeper's error, prefixed with
 * `operation`; UNAVAILABLE when the keeper is not running or closes the connection; DEADLINE_EXCEEDED after
 * `timeoutMs`.
 */
export async function openContainerStream(
  socketPath: string,
  kind: RequestKind,
  fields: readonly Uint8Array[],
  operation: string,
  timeoutMs: number,
): Promise<ContainerStream> {
  const frame = encodeRequest(kind, 1, fields);
  const socket = await openKeeperSocket(socketPath);
  const answer = expectAnswer(operation, timeoutMs);
  const stream = pumpStream(socket, operation, answer);
  socket.write(frame);
  try {
    const fields = await answer.promise;
    return { ...stream, pid: fieldNumber(fields, FIELDS.pid) };
  } catch (error) {
    socket.destroy();
    throw error;
  }
}
