import type { StreamInput, TerminalSize } from './messages.ts';

const NO_DATA = new Uint8Array();

export function streamInput(fields: Partial<StreamInput>): StreamInput {
  return { data: NO_DATA, end: false, ...fields };
}

/** Messages waiting to be sent on an attach or exec stream: at most one input, and the latest terminal size. */
export interface StreamOutbox {
  /** Resolves once the message was taken, so that input is read only as fast as it is sent. */
  put(message: StreamInput): Promise<void>;
  /** Replaces a pending size. */
  resize(size: TerminalSize): void;
  close(): void;
  messages(): AsyncGenerator<StreamInput>;
}

export function createOutbox(header: StreamInput): StreamOutbox {
  let waiting: { readonly message: StreamInput; readonly taken: () => void } | undefined;
  let size: TerminalSize | undefined;
  let isClosed = false;
  let wake: () => void = () => undefined;
  async function* messages(): AsyncGenerator<StreamInput> {
    yield header;
    while (!isClosed) {
      if (size !== undefined) {
        const message = streamInput({ size });
        size = undefined;
        yield message;
      } else if (waiting !== undefined) {
        const { message, taken } = waiting;
        waiting = undefined;
        taken();
        yield message;
      } else {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    }
  }
  return {
    put: (message) =>
      new Promise((resolve) => {
        if (isClosed) return resolve();
        waiting = { message, taken: resolve };
        wake();
      }),
    resize: (next) => {
      size = next;
      wake();
    },
    close: () => {
      isClosed = true;
      waiting?.taken();
      waiting = undefined;
      wake();
    },
    messages,
  };
}
