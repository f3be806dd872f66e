interface Pending<Content> {
  running: Promise<void>;
  next: Content | null;
}

export interface RecordWriter<Content> {
  /** Writes for one container are in order. Only the latest pending one is written. */
  write(id: string, content: Content): Promise<void>;
  /** Resolves when no write is pending, also after failures. */
  settled(id: string): Promise<void>;
}

/** `merge` combines a pending write with a newer one. By default, the newer write replaces the pending one. */
export function createRecordWriter<Content>(
  writeNow: (id: string, content: Content) => Promise<void>,
  merge: (waiting: Content, newer: Content) => Content = (_waiting, newer) => newer,
): RecordWriter<Content> {
  const pending = new Map<string, Pending<Content>>();

  async function drain(id: string, entry: Pending<Content>): Promise<void> {
    try {
      while (entry.next !== null) {
        const content = entry.next;
        entry.next = null;
        await writeNow(id, content);
      }
    } finally {
      // There is no await after the last check of `next`, so later writes create a new entry.
      pending.delete(id);
    }
  }

  return {
    write(id, content) {
      const existing = pending.get(id);
      if (existing !== undefined) {
        existing.next = existing.next === null ? content : merge(existing.next, content);
        return existing.running;
      }
      const entry: Pending<Content> = { running: Promise.resolve(), next: content };
      pending.set(id, entry);
      entry.running = drain(id, entry);
      return entry.running;
    },
    settled: async (id) => pending.get(id)?.running.catch(() => undefined),
  };
}
