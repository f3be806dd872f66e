import { SkepError, toCancellation } from '../../lib/errors.ts';
import type { createMessageQueue } from '../../platform/message-queue.ts';
import { systemClock } from '../../platform/system-clock.ts';
import { until } from '../../platform/until.ts';
import type { BuildkitJob, BuildkitJobResult, BuildkitStatus } from '../../proto/messages.ts';
import type { Call } from '../../proto/method.ts';
import { callClient, type OpenCall } from './grpc.ts';

export const SESSION_HEADER = 'x-docker-expose-session-uuid';

/** Clients open their connections and calls at the same time, so one waits for another only briefly. */
export const MEETING_TIMEOUT_MS = 20_000;

/**
 * Connects the calls of a client that belong together and arrive in any order. Clients choose the IDs, so a caller only
 * finds its own values. `what` names a value in errors.
 */
function createMeetingPoint<Value>(what: string, timeoutMs: number) {
  const values = new Map<string, Value>();
  const listeners = new Set<() => void>();
  const keyOf = ({ caller }: Call, id: string) => JSON.stringify([caller.kind, caller.name, id]);
  const watch = (listener: () => void) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };
  return {
    /** Returns a function that removes the value. Throws ALREADY_EXISTS. */
    add(call: Call, id: string, value: Value): () => void {
      const key = keyOf(call, id);
      if (values.has(key)) throw new SkepError('ALREADY_EXISTS', `the ${what} ${id} is open already`);
      values.set(key, value);
      for (const listener of listeners) listener();
      return () => void values.delete(key);
    },
    /** Throws NOT_FOUND if the value does not arrive in time. */
    async find(call: Call, id: string): Promise<Value> {
      const { signal } = call;
      const key = keyOf(call, id);
      await until(systemClock, () => values.has(key), { watch, timeoutMs, signal });
      const value = values.get(key);
      if (value !== undefined) return value;
      if (signal.aborted) throw toCancellation(signal);
      throw new SkepError('NOT_FOUND', `the client has not opened the ${what} ${id}`, {
        help: 'a proxy in front of this API has to pass on /grpc and /session with their upgrade to h2c',
      });
    },
  };
}

/** A build from the call that opens it to the one that returns its result. */
export interface Job {
  readonly request: BuildkitJob;
  /** Aborts when the job ends. */
  readonly signal: AbortSignal;
  readonly status: ReturnType<typeof createMessageQueue<BuildkitStatus>>;
  /** True once a call reads `status`. */
  isWatched: boolean;
  /** What the client is told about the image; absent until it is built. */
  facts?: BuildkitJobResult['facts'];
  end(error: SkepError | undefined): void;
}

export type OpenBuilds = ReturnType<typeof createOpenBuilds>;

/** Holds the jobs of buildx, and the sessions through which its clients offer files, secrets and logins. */
export function createOpenBuilds(timeoutMs = MEETING_TIMEOUT_MS) {
  const sessions = createMeetingPoint<OpenCall>('session', timeoutMs);
  return {
    jobs: createMeetingPoint<Job>('build', timeoutMs),
    findSession: sessions.find,
    /** Makes a connection available to builds until it ends. Yields the data for the client. */
    async *holdSession(call: Call, id: string, input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      const { open, output } = callClient(input);
      const remove = sessions.add(call, id, open);
      try {
        yield* output;
      } finally {
        remove();
      }
    },
  };
}
