import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { invalidArgument, notFound } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { createHolds, createSlots, type RunSerially } from '../../../platform/slots.ts';
import { unlessCancelled } from '../../../registry/cancellation.ts';
import type { KnownBlob } from './image-exchange.ts';
import type { LayerBlob } from './image-intake.ts';
import { createLateSync } from './late-sync.ts';
import { type RecordedLayer, syncFileSystem, type UnpackedBlob, unpackBlob } from './layer-assemble.ts';
import { encodeStoredFacts, type StoredFacts, type StoreFolder, withBlob } from './store-state.ts';

export interface ArrivingLayer {
  readonly source: LayerBlob['content'];
  /** Digest of the uncompressed tar; null = unknown. */
  readonly diffId: string | null;
  /** Expected digest of the input; null = not checked. */
  readonly inputDigest: string | null;
  readonly onBytes: (bytes: number) => void;
  readonly signal: AbortSignal;
}

export interface ReceivedLayer {
  readonly diffId: string;
  readonly release: () => void;
  /** True when the content was read and checked; false when the layer already existed. */
  readonly wasRead: boolean;
}

/** The unpacked layers. A layer appears when it is complete, and is removed when it is neither needed nor claimed. */
export interface LayerStore {
  /** Properties of every layer on disk, including those of images that are being added. */
  facts(diffId: string): StoredFacts | undefined;
  /** Protects a layer from removal until the returned function is called. The layer need not exist yet. */
  claim(diffId: string): () => void;
  /** Adds and claims a layer. Concurrent calls for a layer unpack it once. INVALID_ARGUMENT for a wrong digest. */
  receive(arriving: ArrivingLayer): Promise<ReceivedLayer>;
  /** Syncs the layers to disk. With `mayDefer`, only records them for a later sync (see late-sync.ts). */
  sync(diffIds: readonly string[], mayDefer: boolean): Promise<void>;
  /** Removes an unclaimed layer. Call only inside `runSerially`. */
  drop(diffId: string): Promise<void>;
  remember(diffId: string, blob: KnownBlob): Promise<void>;
  /** Returns the paths for reading a layer's tar. Throws NOT_FOUND. */
  recorded(diffId: string): RecordedLayer;
}

/** The limit for layers that are unpacked at once; more would only compete for the processors. */
const MAX_UNPACKING = 3;

interface LayerStoreOptions {
  readonly disk: StoreFolder;
  readonly unpackBinaryPath: string;
  /** The layers that are on disk at the start. */
  readonly facts: ReadonlyMap<string, StoredFacts>;
  readonly runSerially: RunSerially;
  readonly boot: string;
  /** Unsynced layers of an earlier daemon of this boot. */
  readonly pending: readonly string[];
  readonly lateSyncMs: number;
  readonly log: Log;
}

function requireDigests(wanted: ArrivingLayer, found: UnpackedBlob): void {
  for (const [kind, expected, actual] of [
    ['digest', wanted.inputDigest, found.inputDigest],
    ['uncompressed digest', wanted.diffId, found.diffId],
  ] as const) {
    if (expected === null || actual === expected) continue;
    throw invalidArgument(`the layer is damaged: its ${kind} is ${actual}, not ${expected}`);
  }
}

async function unpackToTemporary({ disk, unpackBinaryPath }: LayerStoreOptions, arriving: ArrivingLayer) {
  const temporary = await disk.newTemporary();
  try {
    const treeFolder = join(temporary, 'tree');
    await mkdir(treeFolder, { mode: 0o755 });
    const unpacked = await unpackBlob(
      {
        source: arriving.source,
        treeFolder,
        recordFolder: temporary,
        allowsMissingEnd: arriving.diffId !== null,
        hashesInput: arriving.inputDigest !== null,
        binaryPath: unpackBinaryPath,
      },
      arriving.onBytes,
      arriving.signal,
    );
    requireDigests(arriving, unpacked);
    const { diffId, entries, contentBytes, opaqueRoot, tarBytes } = unpacked;
    const facts: StoredFacts = { entries, contentBytes, opaqueRoot, tarBytes, blobs: [] };
    await writeFile(join(temporary, 'layer.json'), encodeStoredFacts(facts), { mode: 0o600 });
    return { temporary, diffId, facts };
  } catch (error) {
    await disk.discard(temporary);
    throw error;
  }
}

export function createLayerStore(options: LayerStoreOptions): LayerStore {
  const { disk, unpackBinaryPath, runSerially } = options;
  const facts = new Map(options.facts);
  const claims = createHolds();
  /** Layers that are being unpacked, by digest. */
  const unpackings = new Map<string, Promise<unknown>>();
  /** Layers that are fully unpacked, but not yet synced to disk. */
  const unsynced = new Set<string>();
  const slots = createSlots(MAX_UNPACKING);
  const syncNow = async (): Promise<void> => {
    const synced = [...unsynced];
    await syncFileSystem(disk.layers, unpackBinaryPath, new AbortController().signal);
    for (const diffId of synced) unsynced.delete(diffId);
  };
  for (const diffId of options.pending) if (facts.has(diffId)) unsynced.add(diffId);
  const delayMs = options.lateSyncMs;
  const lateSync = createLateSync({ ...options, pending: [...unsynced], sync: syncNow, delayMs });

  const unpackAndAdopt = async (arriving: ArrivingLayer) => {
    const unpacked = await slots.run(() => unpackToTemporary(options, arriving), arriving.signal);
    const { diffId, temporary } = unpacked;
    try {
      return await runSerially(async () => {
        if (!facts.has(diffId)) {
          await disk.adoptLayer(temporary, diffId);
          facts.set(diffId, unpacked.facts);
          unsynced.add(diffId);
        }
        return { diffId, release: claims.take(diffId), wasRead: true };
      });
    } finally {
      await disk.discard(temporary);
    }
  };
  const receive: LayerStore['receive'] = async (arriving) => {
    const { diffId } = arriving;
    if (diffId === null) return unpackAndAdopt(arriving);
    for (;;) {
      if (facts.has(diffId)) return { diffId, release: claims.take(diffId), wasRead: false };
      const runningUnpack = unpackings.get(diffId);
      if (runningUnpack === undefined) break;
      // If the running unpack fails, this call unpacks the layer from its own source.
      await unlessCancelled(
        runningUnpack.catch(() => undefined),
        arriving.signal,
      );
    }
    const unpacking = unpackAndAdopt(arriving);
    unpackings.set(diffId, unpacking);
    try {
      return await unpacking;
    } finally {
      unpackings.delete(diffId);
    }
  };
  return {
    facts: (diffId) => facts.get(diffId),
    claim: claims.take,
    receive,
    sync: async (diffIds, mayDefer) => {
      const waiting = diffIds.filter((diffId) => unsynced.has(diffId));
      if (waiting.length === 0) return;
      if (mayDefer) return lateSync.syncLater(waiting);
      const synced = [...unsynced];
      await syncNow();
      await lateSync.forget(synced);
    },
    drop: async (diffId) => {
      if (claims.has(diffId) || !facts.has(diffId)) return;
      facts.delete(diffId);
      unsynced.delete(diffId);
      await disk.dropLayer(diffId);
    },
    remember: (diffId, blob) =>
      runSerially(async () => {
        const before = facts.get(diffId);
        if (before === undefined) return;
        const after = withBlob(before, blob);
        if (after === before) return;
        await disk.replaceLayerFacts(diffId, encodeStoredFacts(after));
        facts.set(diffId, after);
      }),
    recorded: (diffId) => {
      if (!facts.has(diffId)) throw notFound(`no layer ${diffId} on this node`);
      const folder = disk.layerFolder(diffId);
      return { treeFolder: disk.layerTree(diffId), recordFolder: folder, binaryPath: unpackBinaryPath };
    },
  };
}
