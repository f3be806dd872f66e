// Counts repeated refusals and reads instead of writing each.

import type { AuditEntry } from '../../../proto/messages.ts';
import { type Series, seriesOf } from './entries.ts';

export const REPEAT_PERIOD_MS = 60_000;
/** How many different entries are written in a period, before the others are only counted. */
const MAX_DIFFERENT: Readonly<Record<Series, number>> = {
  strangers: 30,
  refusals: 300,
  calls: 3_000,
  automatic: 0,
};

export type Repeats = ReturnType<typeof createRepeats>;

export function createRepeats() {
  /** The last repeat of each entry with the number of repeats; null until there is one. */
  const counted = new Map<string, AuditEntry | null>();
  const different = new Map<Series, number>();
  const count = (key: string, entry: AuditEntry): void => {
    counted.set(key, { ...entry, count: (counted.get(key)?.count ?? 0) + 1 });
  };
  return {
    /** Reports whether the entry is to be written now. Otherwise it is counted. */
    isFirst(entry: AuditEntry): boolean {
      const key = JSON.stringify({ ...entry, id: '', timeMs: 0 });
      if (counted.has(key)) {
        count(key, entry);
        return false;
      }
      const series = seriesOf(entry);
      const seen = different.get(series) ?? 0;
      if (seen < MAX_DIFFERENT[series]) {
        different.set(series, seen + 1);
        counted.set(key, null);
        return true;
      }
      // Those who have proved their name keep it.
      const user = series === 'strangers' ? entry.callerKind : entry.user;
      const blank = { address: '', proof: '', way: '', stack: '', service: '', errorCode: '', details: {} };
      count(`${entry.outcome} ${entry.callerKind} ${user}`, {
        ...entry,
        ...blank,
        user,
        verb: 'various',
        object: '',
      });
      return false;
    },
    /** Ends the period, and returns an entry with the count for everything that was repeated. */
    take(): readonly AuditEntry[] {
      const entries = [...counted.values()].filter((entry) => entry !== null);
      counted.clear();
      different.clear();
      return entries;
    },
  };
}
