import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { describeError, hasCode, SkepError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { nextPauseMs, type RetryPauses } from '../../../lib/time/timing.ts';
import { singleFlight } from '../../../platform/slots.ts';
import type { KeeperClient, KeeperReply } from './keeper-client.ts';
import { ensureKeeper, type KeeperPaths, type RunningKeeper } from './keeper-process.ts';
import {
  FIELDS,
  type KeeperContainer,
  type KeeperFailure,
  numberField,
  type RequestKind,
  stringField,
} from './protocol.ts';

const REQUEST_TIMEOUT_MS = 30_000;
const RETRIES: RetryPauses = { firstMs: 50, longestMs: 5_000 };

/** The connection to the keeper across reconnects. */
export interface KeeperLink {
  request(kind: RequestKind, fields: readonly Uint8Array[], timeoutMs?: number): Promise<KeeperReply>;
  instance(): string;
  close(): void;
}

export interface KeeperLinkEvents {
  onExit(container: KeeperContainer): void;
  /** Called after every connect, including the first, to sync the containers. Exit events are already subscribed. */
  onConnected(link: KeeperLink): Promise<void>;
}

/** Maintains the keeper connection: reconnects, starts a missing keeper, and replaces a keeper of another build. */
export async function openKeeperLink(
  paths: KeeperPaths,
  events: KeeperLinkEvents,
  log: Log,
  timing?: UpgradeTiming,
): Promise<KeeperLink> {
  const upgrade = createKeeperUpgrade(paths.binaryPath, log, timing);
  let closed = false;
  let instance = '';
  let current: RunningKeeper | null = null;

  const request = async (
    kind: RequestKind,
    fields: readonly Uint8Array[],
    timeoutMs = REQUEST_TIMEOUT_MS,
  ) => {
    await upgrade.untilReady();
    const keeper = current ?? (await connectUnlessClosed());
    return keeper.client.request(kind, fields, timeoutMs);
  };

  const connectUnlessClosed = (): Promise<RunningKeeper> => {
    if (closed) throw new SkepError('UNAVAILABLE', 'the executor is closed');
    return connect();
  };

  const connect = singleFlight(async (): Promise<RunningKeeper> => {
    const keeper = await ensureKeeper(paths, { onExit: events.onExit, onLost: handleLoss }, () => !closed);
    if (closed) {
      keeper.client.close();
      throw new SkepError('UNAVAILABLE', 'the executor is closed');
    }
    try {
      await keeper.client.request('subscribe', [], REQUEST_TIMEOUT_MS);
      if (instance !== '' && instance !== keeper.greeting.instance) {
        log('error', 'The keeper was replaced and its containers are gone.', {
          instance: keeper.greeting.instance,
        });
      }
      instance = keeper.greeting.instance;
      current = keeper;
      await events.onConnected(link);
    } catch (error) {
      current = null;
      keeper.client.close();
      throw error;
    }
    upgrade.check(keeper);
    return keeper;
  });

  const handleLoss = (reason: Error): void => {
    current = null;
    if (closed) return;
    if (!upgrade.isReplacing()) {
      log('warn', 'The connection to the keeper was lost.', { reason: describeError(reason) });
    }
    void reconnect();
  };

  const reconnect = async (): Promise<void> => {
    let pauseMs = 0;
    while (!closed && current === null) {
      try {
        await connectUnlessClosed();
        return;
      } catch (error) {
        if (closed) return;
        log('warn', 'The keeper could not be reached.', { reason: describeError(error) });
      }
      pauseMs = nextPauseMs(RETRIES, pauseMs);
      await sleep(pauseMs, undefined, { ref: false });
    }
  };

  const link: KeeperLink = {
    request,
    instance: () => instance,
    close: () => {
      closed = true;
      upgrade.close();
      current?.client.close();
      current = null;
    },
  };
  await connectUnlessClosed();
  return link;
}

/** The keeper waits at most 10 s for its successor, and 1 s for pending requests. */
const TAKEOVER_TIMEOUT_MS = 20_000;
const BUILD_TIMEOUT_MS = 10_000;

/** Replaces a running keeper with the keeper binary of this agent, without stopping the containers. */
interface KeeperUpgrade {
  /** Compares a connected keeper's build with that of the binary, and replaces an outdated keeper in the background. */
  check(keeper: RunningKeeper): void;
  /** True while a replacement is expected to end the connection. */
  isReplacing(): boolean;
  /** Resolves when requests can be sent. A request during a takeover would be lost with the connection. */
  untilReady(): Promise<void>;
  close(): void;
}

/** Returns the build ID of the keeper binary. Logs a warning and returns null if the binary reports none. */
async function readBuild(binaryPath: string, log: Log): Promise<string | null> {
  try {
    const { stdout } = await promisify(execFile)(binaryPath, ['--build'], {
      env: {},
      timeout: BUILD_TIMEOUT_MS,
    });
    const build = stdout.trim();
    if (/^[0-9a-f]{16}$/.test(build)) return build;
    throw new SkepError('FAILED_PRECONDITION', `invalid answer from ${binaryPath} --build`);
  } catch (error) {
    log('warn', 'The keeper program does not report its build, so the running keeper is not replaced.', {
      reason: describeError(error),
    });
    return null;
  }
}

async function askToTakeOver(
  client: KeeperClient,
  binaryPath: string,
  force: boolean,
): Promise<UpgradeAnswer> {
  const fields = [stringField(FIELDS.program, binaryPath), numberField(FIELDS.force, force ? 1 : 0)];
  try {
    const reply = await client.request('takeOver', fields, TAKEOVER_TIMEOUT_MS);
    if ('refused' in reply) return { kind: 'refused', failure: reply.refused };
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE')) return { kind: 'connection-ended' };
    throw error;
  }
  throw new SkepError('DATA_LOSS', 'the keeper agreed to be replaced, but is still running');
}

function createKeeperUpgrade(
  binaryPath: string,
  log: Log,
  timing: UpgradeTiming = DEFAULT_UPGRADE_TIMING,
): KeeperUpgrade {
  const cancellation = new AbortController();
  /** Resolves at the end of the current attempt; null when there is none. */
  let currentAttempt: Promise<void> | null = null;
  let replacing = false;
  let gaveUp = false;

  const attempt = async (client: KeeperClient, force: boolean): Promise<UpgradeAnswer> => {
    const pendingAnswer = askToTakeOver(client, binaryPath, force);
    currentAttempt = pendingAnswer.then(
      () => {},
      () => {},
    );
    replacing = true;
    try {
      const answer = await pendingAnswer;
      replacing = answer.kind === 'connection-ended';
      return answer;
    } catch (error) {
      replacing = false;
      throw error;
    } finally {
      currentAttempt = null;
    }
  };

  const replace = async (client: KeeperClient): Promise<void> => {
    const startedMs = performance.now();
    let force = false;
    let hasLoggedBusy = false;
    while (!cancellation.signal.aborted) {
      const answer = await attempt(client, force);
      const step = nextUpgradeStep(answer, performance.now() - startedMs, timing);
      if (step.kind === 'done') return;
      if (step.kind === 'give-up') throw new SkepError('FAILED_PRECONDITION', step.reason);
      if (!hasLoggedBusy && answer.kind === 'refused') {
        log('info', 'The keeper is busy; its new version takes over later.', { reason: answer.failure.text });
      }
      hasLoggedBusy = true;
      force = step.force;
      await sleep(step.afterMs, undefined, { ref: false, signal: cancellation.signal });
    }
  };

  const compare = async ({ client, greeting }: RunningKeeper): Promise<void> => {
    // Read the build ID every time, because the binary may have been replaced.
    const build = await readBuild(binaryPath, log);
    if (build === null || gaveUp || cancellation.signal.aborted) return;
    const plan = planUpgrade(greeting.build, build, replacing);
    if (plan === 'current' && replacing) log('info', 'A new version of the keeper took over.', { build });
    replacing = false;
    if (plan === 'current') return;
    if (plan === 'take-over') return replace(client);
    throw new SkepError('FAILED_PRECONDITION', 'the new version could not load its state');
  };

  return {
    check: (keeper) => {
      compare(keeper).catch((error: unknown) => {
        if (cancellation.signal.aborted) return;
        gaveUp = true;
        log('warn', 'The new version of the keeper could not take over; the old one continues to run.', {
          reason: describeError(error),
        });
      });
    },
    isReplacing: () => replacing,
    untilReady: async () => {
      while (currentAttempt !== null) await currentAttempt;
    },
    close: () => cancellation.abort(),
  };
}

export interface UpgradeTiming {
  readonly retryMs: number;
  /** How long open attach and exec streams may delay a takeover. After that, the keeper is told to end them. */
  readonly forceAfterMs: number;
}

const DEFAULT_UPGRADE_TIMING: UpgradeTiming = { retryMs: 10_000, forceAfterMs: 600_000 };

type UpgradePlan = 'current' | 'failed' | 'take-over';

/** Compares the build of the `running` keeper with the `installed` one. `replacing` is true right after a takeover. */
export function planUpgrade(running: string, installed: string, replacing: boolean): UpgradePlan {
  if (running === installed) return 'current';
  return replacing ? 'failed' : 'take-over';
}

/** The result of an attempt: the connection ended, as expected, or the keeper refused. */
type UpgradeAnswer =
  { readonly kind: 'connection-ended' } | { readonly kind: 'refused'; readonly failure: KeeperFailure };

type UpgradeStep =
  | { readonly kind: 'done' }
  | { readonly kind: 'give-up'; readonly reason: string }
  | { readonly kind: 'retry'; readonly afterMs: number; readonly force: boolean };

/** Returns the next step after an answer, when the first attempt was made `waitedMs` ago. */
export function nextUpgradeStep(answer: UpgradeAnswer, waitedMs: number, timing: UpgradeTiming): UpgradeStep {
  if (answer.kind === 'connection-ended') return { kind: 'done' };
  if (answer.failure.kind !== 'busy') return { kind: 'give-up', reason: answer.failure.text };
  const force = waitedMs + timing.retryMs >= timing.forceAfterMs;
  return { kind: 'retry', afterMs: timing.retryMs, force };
}
