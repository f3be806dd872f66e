import { toCancellation } from '../../lib/errors.ts';
import { addValue, removeValue } from '../../lib/lists.ts';

/** Passed to a client that attached to a stopped container, once the start request arrives. */
export interface StartRequest {
  /** True when this client starts the container with its stream, so that no output is lost. */
  readonly starts: boolean;
  /** Called when the container runs with the stream attached, or failed to start. */
  done(failure?: unknown): void;
}

type Waiter = (startRequest: StartRequest) => void;

/**
 * Docker clients attach to a container and then start it with a separate request. Skep attaches and starts in one call.
 * This table pairs the two requests.
 */
export type WaitingClients = ReturnType<typeof createWaitingClients>;

export function createWaitingClients() {
  const waiting = new Map<string, readonly Waiter[]>();
  return {
    /** Resolves when the container should be started. Throws CANCELLED when `signal` aborts. */
    waitForStart: (id: string, signal: AbortSignal): Promise<StartRequest> =>
      new Promise((resolve, reject) => {
        const waiter: Waiter = (startRequest) => {
          signal.removeEventListener('abort', onAbort);
          resolve(startRequest);
        };
        const onAbort = () => {
          removeValue(waiting, id, waiter);
          reject(toCancellation(signal));
        };
        if (signal.aborted) return onAbort();
        signal.addEventListener('abort', onAbort, { once: true });
        addValue(waiting, id, waiter);
      }),
    /** Lets a waiting client start the container; returns false if none is waiting. Throws when the start fails. */
    start: async (id: string): Promise<boolean> => {
      const [first, ...others] = waiting.get(id) ?? [];
      if (first === undefined) return false;
      waiting.delete(id);
      try {
        await new Promise<void>((resolve, reject) => {
          first({ starts: true, done: (failure) => (failure === undefined ? resolve() : reject(failure)) });
        });
      } finally {
        for (const other of others) other({ starts: false, done: () => undefined });
      }
      return true;
    },
  };
}
