const SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const;
/** The exit code of shells for a process that a signal ended. */
const ENDED_BY_SIGNAL = 143;

const waiting = new Set<() => Promise<unknown>>();

function closeAll(): void {
  Promise.allSettled([...waiting].map((close) => close())).then(() => process.exit(ENDED_BY_SIGNAL));
}

function watchForEnd(): void {
  for (const signal of SIGNALS) process.on(signal, closeAll);
  process.stdout.on('error', closeAll);
}

function stopWatching(): void {
  for (const signal of SIGNALS) process.off(signal, closeAll);
  process.stdout.off('error', closeAll);
}

/**
 * Calls `close` also if this process ends in the middle of its tests. This happens when the runner stops a file that
 * takes too long, or when the runner itself has ended, so that nothing reads the output. Returns a function that calls
 * `close` at the normal end.
 */
export function closeInAnyCase(close: () => Promise<void>): () => Promise<void> {
  if (waiting.size === 0) watchForEnd();
  let closed: Promise<void> | undefined;
  // A signal interrupts the test, whose own cleanup then also calls this function.
  const closeOnce = () => {
    closed ??= close();
    return closed;
  };
  waiting.add(closeOnce);
  return async () => {
    await closeOnce();
    waiting.delete(closeOnce);
    if (waiting.size === 0) stopWatching();
  };
}
