import { ensureError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { asList, asRecord, asText, parseJson } from '../../../lib/text/json-fields.ts';
import type { RunSerially } from '../../../platform/slots.ts';
import type { StoreFolder } from './store-state.ts';

interface UnsyncedLayers {
  readonly boot: string;
  readonly layers: readonly string[];
}

export function parseUnsynced(bytes: Uint8Array): UnsyncedLayers | null {
  try {
    const record = asRecord(parseJson(bytes, 'unsynced.json'), 'unsynced.json');
    const layers = asList(record.layers, 'layers').map((layer) => asText(layer, 'a layer'));
    return { boot: asText(record.boot, 'boot'), layers };
  } catch {
    return null;
  }
}

/** Returns the layers that a crash of the machine may have damaged, and those that this boot must still sync. */
export async function findUnsynced(
  disk: Pick<StoreFolder, 'readUnsynced'>,
  boot: string,
): Promise<{ readonly suspect: ReadonlySet<string>; readonly pending: readonly string[] }> {
  const bytes = await disk.readUnsynced();
  const recorded = bytes === null ? null : parseUnsynced(bytes);
  if (recorded === null) return { suspect: new Set(), pending: [] };
  return recorded.boot === boot
    ? { suspect: new Set(), pending: recorded.layers }
    : { suspect: new Set(recorded.layers), pending: [] };
}

/** The delay before new layers are synced, so that containers start first. The kernel's default writeback interval. */
export const LATE_SYNC_MS = 5_000;

/**
 * Syncs layers to disk in the background, if they can be fetched again. Until then, `unsynced.json` lists the layers
 * with the machine's boot ID. After a crash of the machine their files may be incomplete, so the next start removes
 * layers that were listed during another boot. If only the daemon crashes, the layers are intact.
 *
 * `pending` are unsynced layers of an earlier daemon of this boot. `sync` syncs all layers.
 */
export function createLateSync(options: {
  readonly disk: Pick<StoreFolder, 'writeUnsynced'>;
  readonly boot: string;
  readonly pending: readonly string[];
  readonly sync: () => Promise<void>;
  readonly delayMs: number;
  readonly runSerially: RunSerially;
  readonly log: Log;
}) {
  const { disk, boot, sync, delayMs, runSerially, log } = options;
  const unsynced = new Set(options.pending);
  let running = false;

  const write = (): Promise<void> =>
    disk.writeUnsynced(
      new TextEncoder().encode(`${JSON.stringify({ boot, layers: [...unsynced].sort() })}\n`),
    );
  /** Forgets layers that were synced or removed. */
  const forget = async (diffIds: readonly string[]): Promise<void> => {
    const forgotten = diffIds.filter((diffId) => unsynced.delete(diffId));
    if (forgotten.length > 0) await runSerially(write);
  };
  const syncAll = async (): Promise<void> => {
    running = true;
    try {
      while (unsynced.size > 0) {
        // The timer need not keep the process alive, because `unsynced.json` already lists the layers.
        await new Promise((resolve) => setTimeout(resolve, delayMs).unref());
        const layers = [...unsynced];
        await sync();
        await forget(layers);
      }
    } catch (error) {
      // `unsynced.json` keeps the layers, so the next start handles them.
      log('warn', 'Cannot sync layers to disk.', { error: ensureError(error).message });
    } finally {
      running = false;
    }
  };
  if (unsynced.size > 0) void syncAll();
  return {
    /** Lists the layers in `unsynced.json` and resolves. They are synced in the background a moment later. */
    syncLater: async (diffIds: readonly string[]) => {
      for (const diffId of diffIds) unsynced.add(diffId);
      await runSerially(write);
      if (!running) void syncAll();
    },
    forget,
  };
}
