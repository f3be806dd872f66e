// Which key a node gets for the backups of a volume (docs/decisions/0051-keys-of-volumes.md).

import { parseDestination } from '../../../lib/backups/destination.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import { describeError, failedPrecondition, hasCode } from '../../../lib/errors.ts';
import type { PairKeysOrder, RepositoryFiles, Storage } from '../../../proto/backup-messages.ts';
import { volumeCopiesMethods } from '../../../proto/services.ts';
import { findNode } from '../../rules/find.ts';
import { keyForNodes, lastGoodOf, mayLackOwnKey } from '../../rules/swarm/recovery.ts';
import { backupsOf, isFolder } from '../../rules/volumes/backup-access.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { askNode, type CalledNode, callNode, resultOf } from '../call-node.ts';

/** A node that is to open a storage. `storage` comes from `storageOf`, and must not be sent to the node. */
export interface Opening extends CalledNode {
  readonly view: StoreView;
  readonly storage: Storage;
  /** True if an admin lets a worker have the key of the swarm, should no other key work. */
  readonly sharesKey: boolean;
  /** True if an admin accepts the repository that is in the storage, wherever it came from. */
  readonly allowsNewStorage?: boolean;
}

export interface NodeAccess {
  readonly storage: Storage;
  /** Why a worker gets the key of the swarm. */
  readonly warning?: string;
}

function isOnManager({ view, nodeId }: Opening): boolean {
  return view.nodes.get(nodeId)?.spec.role === 'manager';
}

/** A leader of an earlier release only tries the key of the swarm, so managers write with that until all are upgraded. */
export function isAmongAbleManagers(opening: Opening): boolean {
  return isOnManager(opening) && managersHave(opening.view, 'repositoryKeys');
}

function withOwnKey(storage: Storage): Storage {
  return { ...storage, key: keyForNodes(storage.key, storage.volume) };
}

/**
 * Reports whether the node was given the key of the swarm for the last of these backups, so that it learns nothing.
 * In the formats without `keys`, a result names its node only in that case (see `withoutLaterFields`).
 */
export function hasKeyOfSwarm({
  view,
  nodeId,
  storage,
}: Pick<Opening, 'view' | 'nodeId' | 'storage'>): boolean {
  const [backup] = backupsOf(view, storage.volume, storage.to);
  // A failure proves nothing: until a backup succeeds, the key of the swarm can be replaced.
  const last = backup && lastGoodOf(backup);
  return last?.nodeId === nodeId && (last.keys ?? 'swarm') === 'swarm';
}

/** Reports whether a repository that only the key of the swarm opens may become that of the volume. */
export function mayAdopt({
  view,
  nodeId,
  storage,
  allowsNewStorage,
}: Pick<Opening, 'view' | 'nodeId' | 'storage' | 'allowsNewStorage'>): boolean {
  const [backup] = backupsOf(view, storage.volume, storage.to);
  const last = backup && lastGoodOf(backup);
  // Each node may have another folder at this path.
  const isElsewhere = isFolder(storage.to) && last?.nodeId !== nodeId;
  return allowsNewStorage === true || mayLackOwnKey(view, isElsewhere ? undefined : last);
}

/** Asks the managers in turn, because an order without a copy needs restic and a way to the storage. */
async function pairOnManager(opening: Opening, order: PairKeysOrder): Promise<RepositoryFiles> {
  let failure: unknown = failedPrecondition('no manager is ready to make a key');
  for (const node of opening.view.nodes.values()) {
    if (node.spec.role !== 'manager' || node.status.state !== 'ready' || !nodeHas(node, 'repositoryKeys'))
      continue;
    try {
      return await askNode({ ...opening, nodeId: node.id }, volumeCopiesMethods.pairKeys, order);
    } catch (cause) {
      if (opening.signal.aborted || hasCode(cause, 'PERMISSION_DENIED')) throw cause;
      failure = failedPrecondition(`manager ${nodeName(node)} cannot make a key: ${describeError(cause)}`);
    }
  }
  throw failure;
}

/** Makes the key that the repository lacks. Returns the access for the node, with the files that it has to add. */
async function makeMissingKey(opening: Opening): Promise<Storage> {
  const { view, nodeId, storage } = opening;
  const node = findNode(view, nodeId);
  const own = withOwnKey(storage);
  const order = { storage, nodeKey: own.key, adopts: mayAdopt(opening) };
  const { kind } = parseDestination(storage.to);
  if (kind !== 's3' && nodeHas(node, 'repositoryKeys')) {
    const copy = await askNode(opening, volumeCopiesMethods.readKeyFiles, own);
    const addedKeys = await pairOnManager(opening, { ...order, copy });
    return addedKeys.items.length === 0 ? own : { ...own, addedKeys };
  }
  if (kind === 'folder')
    throw failedPrecondition(`node ${nodeName(node)} needs an upgrade of Skep to add a key to a folder`);
  await pairOnManager(opening, order);
  return own;
}

async function writeAddedKeys(node: CalledNode, storage: Storage): Promise<void> {
  if (storage.addedKeys !== undefined)
    await resultOf(callNode(node, volumeCopiesMethods.writeKeyFiles, storage));
}

export async function addMissingKey(opening: Opening): Promise<void> {
  await writeAddedKeys(opening, await makeMissingKey(opening));
}

/** Returns the access that a node tries first. That to a part of a backup of the swarm has its own key already. */
function firstAccess(opening: Opening): Storage {
  const { storage } = opening;
  return storage.path !== undefined || isOnManager(opening) ? storage : withOwnKey(storage);
}

/** Gives a worker the key of the swarm. With that, it may be able to add the key that it uses from then on. */
async function shareKey(opening: Opening, reason: string): Promise<NodeAccess> {
  const { view, nodeId, storage, signal } = opening;
  const node = findNode(view, nodeId);
  if (nodeHas(node, 'repositoryKeys')) {
    const order = { storage, nodeKey: withOwnKey(storage).key, adopts: true };
    await askNode(opening, volumeCopiesMethods.pairKeys, order).catch(() => signal.throwIfAborted());
  }
  return { storage, warning: `node ${nodeName(node)} got the key of all backups: ${reason}` };
}

/** Returns another access after the first has failed with `refusal`. Throws that unless it is about the key. */
async function secondAccess(opening: Opening, refusal: unknown): Promise<NodeAccess> {
  const { view, nodeId, storage, signal } = opening;
  if (!hasCode(refusal, 'PERMISSION_DENIED') || storage.path !== undefined) throw refusal;
  if (isOnManager(opening)) return { storage: withOwnKey(storage) };
  let made: Storage | undefined;
  try {
    made = await makeMissingKey(opening);
    await writeAddedKeys(opening, made);
    return { storage: withOwnKey(storage) };
  } catch (thrown) {
    if (signal.aborted || (made === undefined && hasCode(thrown, 'PERMISSION_DENIED'))) throw thrown;
    if (made !== undefined && isFolder(storage.to)) return { storage: made };
    const [name, reason] = [nodeName(findNode(view, nodeId)), describeError(thrown)];
    if (opening.sharesKey || hasKeyOfSwarm(opening)) return shareKey(opening, reason);
    throw failedPrecondition(
      `worker ${name} has no key for the backups of volume ${storage.volume}: ${reason}`,
      {
        help: `if you trust ${name} with all backups, including the secrets in those of the swarm, run the command with --share-key`,
      },
    );
  }
}

/** Runs `work` with an access that the node may have. A wrong key fails before anything is changed. */
export async function* withNodeAccess<Item>(
  opening: Opening,
  work: (storage: Storage) => AsyncIterable<Item>,
): AsyncGenerator<Item> {
  try {
    yield* work(firstAccess(opening));
  } catch (thrown) {
    yield* work((await secondAccess(opening, thrown)).storage);
  }
}

/**
 * Like {@link withNodeAccess}, for a new backup; also returns the access that has worked. A manager writes with the key
 * of the volume too, because that of the swarm would open any repository that a worker puts in its place.
 */
export async function withWritingAccess<Result>(
  opening: Opening,
  write: (storage: Storage) => Promise<Result>,
): Promise<NodeAccess & { readonly result: Result }> {
  const { storage } = opening;
  const writeWith = async (access: NodeAccess) => ({ ...access, result: await write(access.storage) });
  const isAbleManager = isAmongAbleManagers(opening);
  try {
    return await writeWith({ storage: isAbleManager ? withOwnKey(storage) : firstAccess(opening) });
  } catch (thrown) {
    if (!isAbleManager) return writeWith(await secondAccess(opening, thrown));
    if (!hasCode(thrown, 'PERMISSION_DENIED')) throw thrown;
    if (mayAdopt(opening)) return writeWith({ storage });
    // Its error tells the backups of another swarm from those of another volume.
    await makeMissingKey(opening);
    throw thrown;
  }
}
