import type { TestContext } from 'node:test';
import type { RegistryLogin } from '../../lib/domain/image.ts';
import type { Clock, Random } from '../../lib/seams.ts';
import { createRegistryClient } from '../../registry/create-registry-client.ts';
import type { RegistryClient, RegistrySettings } from '../../registry/registry-client.ts';
import { PASSWORD, USERNAME } from './programs.ts';

/** A clock that records delays, but only waits for a moment. */
export interface QuickClock extends Clock {
  readonly delaysMs: number[];
  /** The real duration of delays of a minute or more. */
  watchMs: number;
  /** The offset from the real time. */
  aheadMs: number;
}

/** Delays of at least this length only detect stalled connections, and are not shortened. */
const MINUTE_MS = 60_000;

export function createQuickClock(): QuickClock {
  const clock: QuickClock = {
    delaysMs: [],
    watchMs: MINUTE_MS,
    aheadMs: 0,
    nowMs: () => Date.now() + clock.aheadMs,
    schedule(delayMs, callback) {
      if (delayMs < MINUTE_MS) clock.delaysMs.push(delayMs);
      const timer = setTimeout(callback, delayMs < MINUTE_MS ? 1 : clock.watchMs);
      return () => clearTimeout(timer);
    },
  };
  return clock;
}

let counter = 0;
/** Returns predictable values, and different bytes each time. */
export const countingRandom: Random = {
  fraction: () => 0.5,
  bytes(length) {
    counter += 1;
    const bytes = Buffer.alloc(length);
    bytes.writeUInt32BE(counter, length - 4);
    return bytes;
  },
};

export const NO_SETTINGS: RegistrySettings = { insecure: [], mirrors: [], certificateFolders: [] };

export function quickClient(
  settings: Partial<RegistrySettings> = {},
  clock: Clock = createQuickClock(),
  stallTimeoutMs = MINUTE_MS,
): RegistryClient {
  return createRegistryClient(
    { ...NO_SETTINGS, ...settings },
    { clock, random: countingRandom, log: () => {}, stallTimeoutMs },
  );
}

/** Creates a client that is closed after the test. */
export function clientFor(test: TestContext, ...settings: Parameters<typeof quickClient>): RegistryClient {
  const client = quickClient(...settings);
  test.after(() => client.close());
  return client;
}

export function loginFor(server: string, password = PASSWORD): RegistryLogin {
  return { server, username: USERNAME, password, identityToken: '' };
}

export const forever = (): AbortSignal => new AbortController().signal;
