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
}

export type LogForwarding = ReturnType<typeof createLogForwarding>;

/** Keeps one forwarder running for each wanted log. */
export function createLogForwarding(dependencies: ForwarderDependencies) {
  const providers = new Set<() => readonly LogSource[]>();
  const entries = new Map<string, Entry>();
  const stopping = new Set<Promise<void>>();
  let cancel = (): void => undefined;
  let isClosed = false;

  function start(source: LogSource): void {
    const entry: Entry = { source, forwarder: startForwarder(source, dependencies), isDone: false };
    entries.set(source.containerId, entry);
    void entry.forwarder.done.then(() => {
      entry.isDone = true;
    });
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
    for (const source of wanted.values()) {
      const entry = entries.get(source.containerId);
      // A restarted container continues its log.
      if (entry === undefined || (entry.isDone && source.isLive())) start(source);
    }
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
    /** Stops immediately. The next agent sends the rest. */
    close: async () => {
      isClosed = true;
      cancel();
      for (const entry of [...entries.values()]) end(entry, 0);
      await Promise.all(stopping);
    },
  };
}
