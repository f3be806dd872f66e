import { readFile, rm } from 'node:fs/promises';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { replaceFile } from '../../../platform/files.ts';

/** Changes within this time are written together. */
const SAVE_DELAY_MS = 1_000;

/**
 * The last network state, from which the next daemon answers queries until it reaches a leader. The file is in the run
 * root, so it ends with the rules in the kernel that it describes.
 */
export interface SavedNames {
  /** What the previous daemon has saved; undefined if it has saved nothing. */
  readonly previous: NetworkState | undefined;
  save(networkState: NetworkState): void;
  remove(): Promise<void>;
  /** Writes what has not been written yet. */
  flush(): Promise<void>;
}

export async function openSavedNames(path: string, clock: Clock, log: Log): Promise<SavedNames> {
  let previous = await readFile(path, 'utf8')
    .then((text) => JSON.parse(text) as NetworkState)
    .catch(() => undefined);
  let unsaved: NetworkState | undefined;
  let cancel = (): void => undefined;
  let writing = Promise.resolve();

  function flush(): Promise<void> {
    cancel();
    if (unsaved === undefined) return writing;
    const text = JSON.stringify({ ...unsaved, peers: [] });
    unsaved = undefined;
    writing = writing
      .then(() => replaceFile(path, text, { mode: 0o600 }))
      .catch((thrown: unknown) =>
        log('warn', 'Cannot save the names of the swarm.', { error: describeError(thrown) }),
      );
    return writing;
  }

  return {
    get previous() {
      return previous;
    },
    save(networkState) {
      previous = undefined;
      if (unsaved === undefined) cancel = clock.schedule(SAVE_DELAY_MS, () => void flush());
      unsaved = networkState;
    },
    async remove() {
      previous = undefined;
      unsaved = undefined;
      await flush();
      await rm(path, { force: true });
    },
    flush,
  };
}
