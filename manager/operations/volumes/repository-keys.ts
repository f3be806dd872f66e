// Which key a node gets for the backups of a volume (docs/decisions/0051-keys-of-volumes.md).

import { parseDestination } from '../../../lib/backups/destination.ts';
import { untrustedFolderError } from '../../../lib/backups/restic-command.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../lib/domain/abilities.ts';
import { describeError, failedPrecondition, hasCode } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { PairKeysOrder, RepositoryFiles, Storage } from '../../../proto/backup-messages.ts';
import { volumeCopiesMethods } from '../../../proto/services.ts';
import { findNode } from '../../rules/find.ts';
import { hasUsedKeyOfSwarm, keyForNodes, lastGoodOf, mayAdopt } from '../../rules/swarm/recovery.ts';
import { backupsOf, isFolder } from '../../rules/volumes/backup-access.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { askNode, type CalledNode, callNode, resultOf } from '../call-node.ts';

/** Restic tries for minutes to write with read-only credentials. */
const MAX_ADOPTION_MS = 30_000;

/** A node that is to open a storage. `storage` comes from `storageOf`, and must not be sent to the node. */
export interface Opening extends CalledNode {
  readonly view: StoreView;
  readonly storage: Storage;
  /** True if an admin lets the node use the key of the swarm, should no other key work. */
  readonly sharesKey: boolean;
  /** True if the volume gets its data from these backups. */
  readonly isRestored?: boolean;
}

export interface NodeAccess {
  readonly storage: Storage;
  /** Why the node gets the key of the swarm. */
  readonly warning?: string;
}

function isOnManager({ view, nodeId }: Opening): boolean {
  return view.nodes.get(nodeId)?.spec.role === 'manager';
}

function withOwnKey(storage: Storage): Storage {
  return { ...storage, key: keyForNodes(storage.key, storage.volume) };
}

/** Reports whether the node was given the key of the swarm for the last of these backups, so that it learns nothing. */
export function hasKeyOfSwarm({
  view,
  nodeId,
  storage,
}: Pick<Opening, 'view' | 'nodeId' | 'storage'>): boolean {
  const [backup] = backupsOf(view, storage.volume, storage.to);
  // A failure proves nothing: until a backup succeeds, the key of the swarm can be replaced.
  const last = backup && lastGoodOf(backup);
  return last?.nodeId === nodeId && hasUsedKeyOfSwarm(last);
}

function isTrusted({ view, storage, isRestored = false }: Opening): boolean {
  return mayAdopt(backupsOf(view, storage.volume, storage.to)[0], { isRestored });
}

/** Returns the access with the key that an existing repository may get. No backup is written with the one for reading. */
function withAddedKey(opening: Opening): Storage {
  const { storage } = opening;
  if (isTrusted(opening)) return withOwnKey(storage);
  return { ...storage, key: keyForNodes(storage.key, `_reading/${storage.volume}`) };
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
async function makeMissingKey(
  opening: Opening,
  own: Storage,
  { adopts }: { readonly adopts: boolean },
): Promise<Storage> {
  const { view, nodeId, storage } = opening;
  const node = findNode(view, nodeId);
  const order = { storage, nodeKey: own.key, adopts };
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
  const made = await makeMissingKey(opening, withOwnKey(opening.storage), { adopts: isTrusted(opening) });
  await writeAddedKeys(opening, made);
}

/**
 * Lets the backups of a volume continue where a manager has restored it from; a worker has added the key in order to
 * read. If this fails, the next backup says what to do.
 */
export async function adoptAfterRestore(opening: Opening, clock: Clock): Promise<void> {
  if (!isOnManager(opening) || opening.storage.path !== undefined || !isTrusted(opening)) return;
  const ended = new AbortController();
  const signal = AbortSignal.any([opening.signal, ended.signal]);
  const adding = addMissingKey({ ...opening, signal }).catch(() => undefined);
  await Promise.race([adding, pause(clock, MAX_ADOPTION_MS, signal)]);
  ended.abort();
}

/** Gives a node the key of the swarm. With that, it may be able to add the key that it uses from then on. */
async function shareKey(opening: Opening, reason: string): Promise<NodeAccess> {
  const { view, nodeId, storage, signal } = opening;
  const node = findNode(view, nodeId);
  if (nodeHas(node, 'repositoryKeys')) {
    const order = { storage, nodeKey: withAddedKey(opening).key, adopts: true };
    await askNode(opening, volumeCopiesMethods.pairKeys, order).catch(() => signal.throwIfAborted());
  }
  return { storage, warning: `node ${nodeName(node)} got the key of all backups: ${reason}` };
}

/** Returns the access to a repository that has refused the key of the volume. */
async function accessToEarlierBackups(opening: Opening): Promise<NodeAccess> {
  const { view, nodeId, storage, signal } = opening;
  const added = withAddedKey(opening);
  let made: Storage | undefined;
  try {
    made = await makeMissingKey(opening, added, { adopts: true });
    await writeAddedKeys(opening, made);
    return { storage: added };
  } catch (thrown) {
    if (signal.aborted || (made === undefined && hasCode(thrown, 'PERMISSION_DENIED'))) throw thrown;
    if (made !== undefined && isFolder(storage.to)) return { storage: made };
    const [name, reason] = [nodeName(findNode(view, nodeId)), describeError(thrown)];
    if (opening.sharesKey) return shareKey(opening, reason);
    if (isOnManager(opening)) throw thrown;
    if (hasKeyOfSwarm(opening)) return shareKey(opening, reason);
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
  const { storage } = opening;
  // The access to a part of a backup of the swarm has its own key already.
  if (storage.path !== undefined) return yield* work(storage);
  try {
    yield* work(isOnManager(opening) ? storage : withOwnKey(storage));
  } catch (thrown) {
    if (!hasCode(thrown, 'PERMISSION_DENIED')) throw thrown;
    yield* work(isOnManager(opening) ? withOwnKey(storage) : (await accessToEarlierBackups(opening)).storage);
  }
}

/** Returns the refusal of a repository that is not trusted. A manager can tell whether another swarm has made it. */
async function refusalOf(opening: Opening): Promise<unknown> {
  const { storage } = opening;
  const failure = await makeMissingKey(opening, withOwnKey(storage), { adopts: false }).catch(
    (thrown: unknown) => thrown,
  );
  return hasCode(failure, 'PERMISSION_DENIED')
    ? failure
    : untrustedFolderError(`${storage.to}/${storage.volume}`);
}

/**
 * Like {@link withNodeAccess}, for a new backup; also returns the access that has worked. A manager writes with the key
 * of the volume too, because that of the swarm would open any repository that a worker puts in its place.
 */
export async function withWritingAccess<Result>(
  opening: Opening,
  write: (storage: Storage) => Promise<Result>,
): Promise<NodeAccess & { readonly result: Result }> {
  const { view, storage } = opening;
  const writeWith = async (access: NodeAccess) => ({ ...access, result: await write(access.storage) });
  // A leader of an earlier release only tries the key of the swarm, so managers write with that until all are upgraded.
  const prefersKeyOfSwarm = isOnManager(opening) && !managersHave(view, 'repositoryKeys');
  try {
    return await writeWith({ storage: prefersKeyOfSwarm ? storage : withOwnKey(storage) });
  } catch (thrown) {
    if (!hasCode(thrown, 'PERMISSION_DENIED')) throw thrown;
    if (prefersKeyOfSwarm) return writeWith({ storage: withOwnKey(storage) });
    if (!isTrusted(opening)) throw await refusalOf(opening);
    return writeWith(await accessToEarlierBackups(opening));
  }
}
