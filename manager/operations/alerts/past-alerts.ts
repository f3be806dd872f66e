import type { PastAlert, PastAlerts } from '../../../proto/messages.ts';
import type { Store } from '../../store/store.ts';

export const MAX_PAST_ALERTS = 500;

/** Remembers the alerts that end, which the store drops once they are sent. Returns the function that lists them. */
export function followPastAlerts(store: Pick<Store, 'watch'>, startMs: number): () => PastAlerts {
  const past = new Map<string, PastAlert>();
  let sinceMs = startMs;
  store.watch((changes) => {
    for (const change of changes) {
      if (change.kind !== 'put' || change.object.kind !== 'alert') continue;
      const { id, problem, endedAtMs } = change.object;
      if (endedAtMs !== undefined) past.set(id, { problem, endedAtMs });
    }
    for (const [id, { endedAtMs }] of past) {
      if (past.size <= MAX_PAST_ALERTS) break;
      past.delete(id);
      sinceMs = Math.max(sinceMs, endedAtMs);
    }
  });
  return () => ({ alerts: [...past.values()].reverse(), sinceMs });
}
