import { openKeeperSocket } from '../../../../agent/containers/executor/keeper-client.ts';

/** A connection to the keeper for invalid requests. */
export interface RawKeeper {
  send(bytes: Uint8Array): void;
  /** Returns all data until the keeper closes the connection, or sends nothing for `quietMs`. */
  receive(quietMs: number): Promise<{ readonly bytes: Buffer; readonly closed: boolean }>;
  /** Returns the first data, or an empty buffer if the keeper closes the connection. */
  receiveSomething(): Promise<Buffer>;
  destroy(): void;
}

const LONGEST_WAIT_MS = 10_000;

export async function connectRaw(path: string): Promise<RawKeeper> {
  const socket = await openKeeperSocket(path);
  const chunks: Buffer[] = [];
  let closed = false;
  let wake = (): void => {};
  socket.on('data', (chunk: Buffer) => {
    chunks.push(chunk);
    wake();
  });
  socket.on('close', () => {
    closed = true;
    wake();
  });
  socket.on('error', () => {});
  /** Returns true if nothing was received for that time. */
  const isQuiet = (quietMs: number): Promise<boolean> =>
    new Promise((done) => {
      const timer = setTimeout(done, quietMs, true);
      wake = () => {
        clearTimeout(timer);
        done(false);
      };
    });
  return {
    send: (bytes) => {
      socket.write(bytes);
    },
    receive: async (quietMs) => {
      while (!closed) if (await isQuiet(quietMs)) break;
      return { bytes: Buffer.concat(chunks.splice(0)), closed };
    },
    receiveSomething: async () => {
      if (chunks.length === 0 && !closed) await isQuiet(LONGEST_WAIT_MS);
      return Buffer.concat(chunks.splice(0));
    },
    destroy: () => socket.destroy(),
  };
}
