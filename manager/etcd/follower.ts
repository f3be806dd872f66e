import { describeError, ensureError, hasCode } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import { pause } from '../../platform/system-clock.ts';
import type { EtcdContext } from './context.ts';
import type { KeyValue, WatchEnd, WatchEvent } from './core/etcd-request.ts';
import { decodeEntry, decodeReference } from './core/records.ts';
import type { Campaign } from './leader-term.ts';
import { load, type Outline, readOutline } from './loader.ts';

/** How often etcd is asked for the end of the log and the leader, in case the watch has missed changes. */
const POLL_EVERY_MS = 2_000;
const MIN_RETRY_MS = 100;
const MAX_RETRY_MS = 2_000;

interface FollowerOptions extends EtcdContext {
  readonly campaign: Pick<Campaign, 'knownRevision' | 'forgetRevisions'>;
  readonly onLeader: (key: KeyValue | undefined, revision: number) => void;
  /** Called when etcd has a change that no manager could have made. */
  readonly onForeignChange: (what: string) => void;
}

export interface Follower {
  /** Loads everything again, after a short pause. */
  reload(): void;
}

/**
 * Why a watch ended. `restart`: this manager ended the watch to load missing entries or, with `isFullReload`, the whole
 * state.
 */
type WatchEndReason =
  WatchEnd | { readonly kind: 'restart'; readonly isFullReload: boolean; readonly because: string };

/** Keeps the state in memory up to date with etcd, starting from the `loaded` state. */
export function startFollower(options: FollowerOptions, loaded: Outline): Follower {
  const { clock, log, signal } = options;
  /** A restart that was requested while no watch was open. */
  let pendingRestart: WatchEndReason | undefined;
  const deferRestart = (ending: WatchEndReason): void => {
    pendingRestart = ending;
  };
  /** Ends the open watch, or the next one if none is open. */
  let restart = deferRestart;
  const openWatch = (revision: number): ReturnType<typeof watchUntilEnd> =>
    watchUntilEnd(options, revision, (callback) => {
      restart = callback;
      if (pendingRestart !== undefined) callback(pendingRestart);
      pendingRestart = undefined;
    });

  const run = async (): Promise<void> => {
    let nextRevision = loaded.revision + 1;
    let retryMs = MIN_RETRY_MS;
    while (!signal.aborted) {
      const openedAtMs = clock.nowMs();
      const { ending, revision } = await openWatch(nextRevision);
      restart = deferRestart;
      nextRevision = revision;
      if (signal.aborted) return;
      if (clock.nowMs() - openedAtMs > MAX_RETRY_MS) retryMs = MIN_RETRY_MS;
      // Log an unavailable etcd only once.
      if (ending.kind !== 'broken' || retryMs === MIN_RETRY_MS) logWatchEnd(ending, log);
      await pause(clock, retryMs, signal);
      retryMs = Math.min(MAX_RETRY_MS, retryMs * 2);
      if (ending.kind === 'broken') continue;
      const isFullReload = ending.kind === 'restart' && ending.isFullReload;
      const outline = await loadUntilDone(options, isFullReload);
      if (outline !== undefined) nextRevision = outline.revision + 1;
    }
  };
  void run();
  void poll(options, (ending) => restart(ending));
  return {
    reload: () =>
      restart({ kind: 'restart', isFullReload: true, because: 'the state in memory differs from etcd' }),
  };
}

function logWatchEnd(ending: WatchEndReason, log: Log): void {
  if (ending.kind === 'broken') {
    log('warn', 'The watch on etcd broke; continuing where it ended.', {
      error: describeError(ending.error),
    });
  } else if (ending.kind === 'compacted') {
    log('warn', 'etcd no longer has the missed changes; loading the state again.');
  } else {
    log('warn', 'Opening a new watch on etcd.', { because: ending.because });
  }
}

/** Resolves when the watch ends, with the revision to continue from. */
function watchUntilEnd(
  options: FollowerOptions,
  fromRevision: number,
  onOpen: (restart: (ending: WatchEndReason) => void) => void,
): Promise<{ readonly ending: WatchEndReason; readonly revision: number }> {
  const { client, keys, signal } = options;
  return new Promise((resolve) => {
    let revision = fromRevision;
    const finish = (ending: WatchEndReason): void => {
      cancel();
      signal.removeEventListener('abort', stop);
      resolve({ ending, revision });
    };
    const stop = (): void => finish({ kind: 'broken', error: new Error('this manager is stopping') });
    const cancel = client.watch(keys.watched, fromRevision, {
      onEnd: finish,
      onEvents: (events, isComplete) => {
        const problem = applyEvents(options, events);
        if (problem !== undefined) return finish(problem);
        // The next watch begins with the first revision whose events did not all arrive.
        if (isComplete) revision = Math.max(revision, (events.at(-1)?.key.modRevision ?? 0) + 1);
      },
    });
    signal.addEventListener('abort', stop);
    if (signal.aborted) stop();
    onOpen(finish);
  });
}

/** Applies the events of a watch. Returns why the watch must end, or undefined if it can continue. */
function applyEvents(options: FollowerOptions, events: readonly WatchEvent[]): WatchEndReason | undefined {
  const { keys, onForeignChange } = options;
  for (const event of events) {
    try {
      if (applyEvent(options, event) !== 'gap') continue;
      return { kind: 'restart', isFullReload: false, because: 'entries are missing' };
    } catch (thrown) {
      const what = event.key.key === keys.latest ? 'the snapshot reference' : 'an entry';
      onForeignChange(`${what} cannot be read: ${ensureError(thrown).message}`);
    }
  }
  return undefined;
}

function applyEvent(options: FollowerOptions, { kind, key }: WatchEvent): 'gap' | 'ok' {
  const { keys, journal, onLeader, onForeignChange } = options;
  if (key.key === keys.leader) {
    onLeader(kind === 'put' ? key : undefined, key.modRevision);
  } else if (key.key === keys.latest && kind === 'put') {
    journal.noteSnapshot(decodeReference(key.value));
  } else if (key.key === keys.head || key.key === keys.latest) {
    if (kind === 'delete') onForeignChange(`${key.key} was deleted`);
  } else {
    return applyEntry(options, kind, key, keys.indexOf(key.key));
  }
  return 'ok';
}

function applyEntry(
  { journal, onForeignChange }: FollowerOptions,
  kind: WatchEvent['kind'],
  { key, value, modRevision, version }: KeyValue,
  index: number | undefined,
): 'gap' | 'ok' {
  if (index === undefined) {
    if (kind === 'put') onForeignChange(`${key} is not a key of a manager`);
  } else if (kind === 'delete') {
    if (index > journal.snapshotIndex()) onForeignChange(`log entry ${index} was deleted`);
  } else if (index > journal.index()) {
    return journal.apply(decodeEntry(value, index), modRevision) === 'gap' ? 'gap' : 'ok';
  } else if (version > 1) {
    onForeignChange(`log entry ${index} was overwritten`);
  }
  return 'ok';
}

/** Retries loading until it succeeds; undefined when the replica closes first. */
async function loadUntilDone(options: FollowerOptions, isFullReload: boolean): Promise<Outline | undefined> {
  const { clock, log, signal } = options;
  let retryMs = MIN_RETRY_MS;
  while (!signal.aborted) {
    try {
      return await loadNow(options, isFullReload);
    } catch (thrown) {
      const isDamaged = hasCode(thrown, 'DATA_LOSS');
      log(isDamaged ? 'error' : 'warn', 'Cannot read the state from etcd; keeping the previous one.', {
        error: describeError(thrown),
      });
      if (isDamaged) options.onForeignChange('the state cannot be read');
    }
    await pause(clock, retryMs, signal);
    retryMs = Math.min(MAX_RETRY_MS, retryMs * 2);
  }
  return undefined;
}

/** Brings the state in memory up to date with etcd. Throws like readOutline and load. */
export async function loadNow(
  { client, keys, journal, onLeader }: Pick<FollowerOptions, 'client' | 'keys' | 'journal' | 'onLeader'>,
  isFullReload = false,
): Promise<Outline> {
  const outline = await readOutline(client, keys);
  await load(client, keys, journal, outline, isFullReload);
  onLeader(outline.leader, outline.revision);
  return outline;
}

/** Regularly checks whether the watch has missed changes, because a watch can hang without an error. */
async function poll(options: FollowerOptions, restart: (ending: WatchEndReason) => void): Promise<void> {
  const { client, keys, journal, clock, signal, campaign, onLeader, onForeignChange } = options;
  let expectedIndex = 0;
  for (;;) {
    await pause(clock, POLL_EVERY_MS, signal);
    if (signal.aborted) return;
    try {
      // Taken before the read, whose result can be older than events that arrive in the meantime.
      const revision = campaign.knownRevision();
      const outline = await readOutline(client, keys);
      if (outline.revision < revision) {
        campaign.forgetRevisions();
        onForeignChange('etcd went back to an older revision');
        restart({ kind: 'restart', isFullReload: false, because: 'etcd went back to an older revision' });
      } else if (journal.index() < expectedIndex) {
        restart({ kind: 'restart', isFullReload: false, because: 'the previous watch missed changes' });
      }
      onLeader(outline.leader, outline.revision);
      expectedIndex = outline.lastIndex;
    } catch {
      // The next attempt follows soon, and the watch reports a lasting error.
    }
  }
}
