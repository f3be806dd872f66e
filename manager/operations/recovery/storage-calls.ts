// How the leader reads and writes the repositories of a backup of the swarm, through nodes.

import {
  findSwarmBackup,
  noSwarmBackupError,
  type Snapshot,
  type SwarmSnapshot,
  swarmBackupsAmong,
  wrongKeyError,
} from '../../../lib/backups/snapshots.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { SwarmRestore } from '../../../lib/domain/objects.ts';
import { hasCode, toCancellation, tryOr } from '../../../lib/errors.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import { until } from '../../../platform/until.ts';
import type { RecoveryProgress, Storage } from '../../../proto/backup-messages.ts';
import { swarmCopiesMethods } from '../../../proto/services.ts';
import { decodeBackup, objectsOfBackup } from '../../backup/backup-decoder.ts';
import { emptyTables, type ObjectTables, tableToChange } from '../../store/core/indexes.ts';
import { type CalledNode, callNode, type NodeCallOptions, resultOf, withRetries } from '../call-node.ts';
import { CONTENTS_FILE, type Contents, decodeContents, STATE_FILE } from './core/contents.ts';
import { managerFor } from './core/swarm-backup-rules.ts';

const MAX_NODES_AT_ONCE = 4;
/** Long enough for a reboot. */
const NODE_WAIT_MS = 3 * MINUTE_MS;

export interface StorageContext extends NodeCallOptions {
  readonly signal: AbortSignal;
  readonly report: (progress: RecoveryProgress) => void;
}

export function step(doing: string): RecoveryProgress {
  return { doing, copiedBytes: 0, totalBytes: 0 };
}

/** Waits a limited time for a node that a new leader has not heard from, or that has only just gone. */
export async function untilNodeIsBack(
  { store, clock, signal, report }: StorageContext,
  nodeId: string,
): Promise<void> {
  const node = store.view().nodes.get(nodeId);
  if (node === undefined || node.status.state === 'ready') return;
  const { state, downSinceMs = 0 } = node.status;
  const timeoutMs = NODE_WAIT_MS - (state === 'down' ? Math.max(0, clock.nowMs() - downSinceMs) : 0);
  if (timeoutMs <= 0) return;
  report(step(`waiting for node ${nodeName(node)}, for at most ${NODE_WAIT_MS / MINUTE_MS} minutes`));
  const isSettled = (): boolean => (store.view().nodes.get(nodeId)?.status.state ?? 'ready') === 'ready';
  await until(clock, isSettled, { watch: store.watch, timeoutMs, signal });
  if (signal.aborted) throw toCancellation(signal);
}

/** A new leader continues the work before it has heard from any node. */
export async function untilManagerIsReady({ store, clock, signal }: StorageContext): Promise<void> {
  const isReady = (): boolean => tryOr(() => managerFor(store.view(), '') !== undefined, false);
  await until(clock, isReady, { watch: store.watch, timeoutMs: NODE_WAIT_MS, signal });
}

/** Calls `work` with a manager, because workers must get neither the state nor its key. */
export function onManager<Result>(
  context: StorageContext,
  { to }: Storage,
  work: (node: CalledNode) => Promise<Result>,
): Promise<Result> {
  return withRetries(context, () => work({ ...context, nodeId: managerFor(context.store.view(), to).id }));
}

/** Returns undefined if the storage has no such repository. */
export function listRepository(
  context: StorageContext,
  storage: Storage,
): Promise<readonly Snapshot[] | undefined> {
  return onManager(context, storage, async (node) => {
    let all: Snapshot[] | undefined;
    for await (const { snapshots } of callNode(node, swarmCopiesMethods.listRepository, storage)) {
      all ??= [];
      all.push(...snapshots);
    }
    return all;
  });
}

export async function listSwarmBackups(
  context: StorageContext,
  storage: Storage,
): Promise<readonly SwarmSnapshot[]> {
  const snapshots = await listRepository(context, storage).catch((cause: unknown) => {
    throw hasCode(cause, 'PERMISSION_DENIED') ? wrongKeyError(storage.to) : cause;
  });
  if (snapshots === undefined) throw noSwarmBackupError(storage.to);
  return swarmBackupsAmong(snapshots);
}

export async function forgetSnapshots(context: StorageContext, storage: Storage, ids: readonly string[]) {
  if (ids.length === 0) return;
  await onManager(context, storage, (node) =>
    resultOf(callNode(node, swarmCopiesMethods.forgetSnapshots, { storage, ids, timeZone: 'UTC' })),
  );
}

async function* bytesOf(node: CalledNode, storage: Storage, snapshotId: string, name: string) {
  for await (const { data } of callNode(node, swarmCopiesMethods.readSavedFile, {
    storage,
    snapshotId,
    name,
  })) {
    yield data;
  }
}

export function readContents(context: StorageContext, storage: Storage, id: string): Promise<Contents> {
  return onManager(context, storage, async (node) => {
    const pieces: Uint8Array[] = [];
    for await (const data of bytesOf(node, storage, id, CONTENTS_FILE)) pieces.push(data);
    return decodeContents(Buffer.concat(pieces));
  });
}

function readState(context: StorageContext, storage: Storage, id: string): Promise<ObjectTables> {
  return onManager(context, storage, async (node) => {
    const objects = await objectsOfBackup(await decodeBackup(bytesOf(node, storage, id, STATE_FILE)));
    const tables = emptyTables();
    for (const object of objects) {
      if (object.kind !== 'cluster') tableToChange(tables, object.kind).set(object.id, object);
    }
    return { ...tables, cluster: objects.find((object) => object.kind === 'cluster') };
  });
}

/** Returns the state and the list of the parts of a backup. */
export async function readBackup(context: StorageContext, storage: Storage, id: string) {
  const [saved, contents] = await Promise.all([
    readState(context, storage, id),
    readContents(context, storage, id),
  ]);
  return { saved, contents };
}

/** Like {@link readBackup}, for the beginning of an ID, or the newest complete backup if `reference` is empty. */
export async function chooseBackup(
  context: StorageContext,
  storage: Storage,
  reference: string,
  failed?: SwarmRestore,
) {
  const all = await listSwarmBackups(context, storage);
  const backup = findSwarmBackup(all, reference, failed);
  return { all, backup, ...(await readBackup(context, storage, backup.id)) };
}

/** Runs `work` for each item: those of one node in order, and a few nodes at a time. Stops at the first error. */
export async function forEachByNode<Item extends { readonly nodeId: string }>(
  context: StorageContext,
  items: readonly Item[],
  work: (item: Item, context: StorageContext) => Promise<void>,
): Promise<void> {
  const failed = new AbortController();
  const signal = AbortSignal.any([context.signal, failed.signal]);
  // The step of the oldest item is shown, because the others would hide one that waits.
  const steps = new Map<Item, RecoveryProgress>();
  const showOldest = (): void => {
    const [oldest] = steps.values();
    if (oldest !== undefined) context.report(oldest);
  };
  const queues = [...Map.groupBy(items, ({ nodeId }) => nodeId).values()];
  const errors: unknown[] = [];
  const drain = async (): Promise<void> => {
    for (let queue = queues.shift(); queue !== undefined; queue = queues.shift()) {
      for (const item of queue) {
        if (signal.aborted) throw toCancellation(signal);
        const report = (progress: RecoveryProgress): void => {
          steps.set(item, progress);
          showOldest();
        };
        await work(item, { ...context, signal, report });
        steps.delete(item);
        showOldest();
      }
    }
  };
  const fail = (thrown: unknown): void => {
    errors.push(thrown);
    failed.abort();
  };
  await Promise.all(Array.from({ length: MAX_NODES_AT_ONCE }, () => drain().catch(fail)));
  if (errors.length > 0) throw errors[0];
}
