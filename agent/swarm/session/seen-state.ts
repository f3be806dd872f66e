import { readFile } from 'node:fs/promises';
import { describeError, tryOr } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { replaceFile } from '../../../platform/files.ts';
import type { SeenState } from '../../../proto/messages.ts';

const SAVE_PERIOD_MS = 60_000;

/** Remembers how far the swarm has come, so that managers that have forgotten it can be told. */
export interface Witness {
  last(): SeenState | undefined;
  readonly note: (seen: SeenState) => void;
  saved(): Promise<void>;
}

/** A file that cannot be read only means that this node has nothing to tell. */
export async function openWitness(path: string, clock: Clock, log: Log): Promise<Witness> {
  const text = await readFile(path, 'utf8').catch(() => '');
  let stored = tryOr<SeenState | undefined>(() => JSON.parse(text), undefined);
  let last = stored;
  let dueAtMs = 0;
  let saving = Promise.resolve();
  return {
    last: () => last,
    note(seen) {
      last = seen;
      if (isSameData(seen, stored) || (seen.termId === stored?.termId && clock.nowMs() < dueAtMs)) return;
      stored = seen;
      dueAtMs = clock.nowMs() + SAVE_PERIOD_MS;
      saving = saving
        .then(() => replaceFile(path, JSON.stringify(seen)))
        .catch((thrown: unknown) =>
          log('debug', 'Cannot store how far the swarm has come.', { error: describeError(thrown) }),
        );
    },
    saved: () => saving,
  };
}
