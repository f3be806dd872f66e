import { roughly } from '../../../../lib/time/timing.ts';
import { type Forwarder, type ForwarderDependencies, type LogSource, startForwarder } from './forwarder.ts';

/** How often forwarders are started and stopped to match the list of logs. */
const RECONCILE_PERIOD_MS = 1_000;
/** How long the last lines of a removed log may take to be sent. */
const STOP_GRACE_MS = 5_000;

interface Entry {
  readonly source: LogSource;
  readonly forwarder: Forwarder;
  isDone: boolean;
  isRemoved: boolean;
}

export type LogForwarding = ReturnType<typeof createLogForwarding>;

/** Keeps one forwarder running for each wanted log. */
export function createLogForwarding(dependencies: ForwarderDependencies) {
  const providers = new Set<() => readonly LogSource[]>();
  const entries = new Map<string, Entry>();
  const stopping = new Set<Promise<void>>();
  let cancel = (): void => undefined;
  let isClosed = false;

  /** Starts a forwarder for a new log, or for one that a restarted container has continued. */
  function entryOf(source: LogSource): Entry {
    const known = entries.get(source.containerId);
    const isContinued =
      known?.isDone === true && (source.isLive() || source.endedRuns !== known.source.endedRuns);
    if (known !== undefined && (known.isRemoved || !isContinued)) return known;
    const forwarder = startForwarder(source, dependencies);
    const entry: Entry = { source, forwarder, isDone: false, isRemoved: false };
    entries.set(source.containerId, entry);
    void entry.forwarder.done.then(() => {
      entry.isDone = true;
    });
    return entry;
  }

  function end({ source, forwarder }: Entry, graceMs: number): void {
    entries.delete(source.containerId);
    forwarder.stop(graceMs);
    stopping.add(forwarder.done);
    void forwarder.done.then(() => stopping.delete(forwarder.done));
  }

  function reconcile(): void {
    const wanted = new Map<string, LogSource>();
    for (const provider of providers) for (const source of provider()) wanted.set(source.containerId, source);
    for (const entry of [...entries.values()])
      if (!wanted.has(entry.source.containerId)) end(entry, STOP_GRACE_MS);
    for (const source of wanted.values()) entryOf(source);
  }

  async function finish(source: LogSource): Promise<void> {
    if (isClosed) return;
    const entry = entryOf(source);
    entry.isRemoved = true;
    entry.forwarder.stop(STOP_GRACE_MS, true);
    const { promise: timeout, resolve } = Promise.withResolvers<void>();
    const cancelTimeout = dependencies.clock.schedule(STOP_GRACE_MS, resolve);
    await Promise.race([entry.forwarder.done, timeout]);
    cancelTimeout();
  }

  function reconcilePeriodically(): void {
    reconcile();
    cancel = roughly(dependencies.clock).schedule(RECONCILE_PERIOD_MS, reconcilePeriodically);
  }

  return {
    /** Adds a function that lists logs, which is called regularly. Returns a function that removes it. */
    addSources(sources: () => readonly LogSource[]): () => void {
      providers.add(sources);
      cancel();
      if (!isClosed) reconcilePeriodically();
      return () => providers.delete(sources);
    },
    /** Sends the rest of logs that are about to be removed. Resolves when that is done, or after a few seconds. */
    finish: async (sources: readonly LogSource[]) => void (await Promise.all(sources.map(finish))),
    /** Stops immediately. The next agent sends the rest. */
    close: async () => {
      isClosed = true;
      cancel();
      for (const entry of [...entries.values()]) end(entry, 0);
      await Promise.all(stopping);
    },
  };
}
