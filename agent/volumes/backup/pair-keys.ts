// Gives a repository both of its keys: that of the swarm, and the one for nodes.

import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import {
  MAX_FILE_BYTES,
  type RepositoryFile,
  requireBoundedFiles,
} from '../../../lib/backups/repository-files.ts';
import { refusedKeyError, untrustedFolderError } from '../../../lib/backups/restic-command.ts';
import { readSnapshots, type Snapshot, STATE_PATH } from '../../../lib/backups/snapshots.ts';
import { failedPrecondition, hasCode } from '../../../lib/errors.ts';
import { asRecord, parseJson } from '../../../lib/text/json-fields.ts';
import { decryptFile, unwrapKey, wrapKey } from '../../../platform/restic/key-wrapping.ts';
import type { PairKeysOrder, RepositoryFiles, Storage } from '../../../proto/backup-messages.ts';
import { decompressed } from '../../images/store/decompressed.ts';
import { UNPACK_BINARY } from '../../images/store/layer-program.ts';
import type { BackupPrograms, Repository } from './backup-programs.ts';
import { isSwarmPart } from './core/stored-backups.ts';
import { noBackupError } from './make-backup.ts';

/** The first byte of a snapshot, which is compressed. The content of a saved file never begins with it. */
const SNAPSHOT_ENCODING = 2;
const INTERIM_KEY_BYTES = 32;

function requireAdoption({ storage: { volume, path, to }, adopts }: PairKeysOrder): void {
  // The parts of a backup of the swarm have always had their keys, so `requireOwnSnapshot` refuses them in any case.
  const isPart = path !== undefined && path !== STATE_PATH;
  if (adopts !== true && !isPart) throw untrustedFolderError(`${to}/${path ?? volume}`);
}

/**
 * Throws unless a snapshot shows that this is the repository of the volume. A worker can write to the storage, and
 * could have put the keys of the state, or of another volume, in its place.
 */
function requireOwnSnapshot(snapshots: readonly Snapshot[], { volume, path, to }: Storage): void {
  if (path === undefined && snapshots.length > 0 && !snapshots.some(isSwarmPart)) return;
  throw failedPrecondition(
    `${to}/${path ?? volume} has no key for nodes, and no backup that was made under this name`,
    {
      help: 'move this folder away',
    },
  );
}

/** Adds the missing key with restic. `storage` has that of the swarm. */
export async function pairKeys(
  programs: BackupPrograms,
  order: PairKeysOrder,
  signal: AbortSignal,
): Promise<void> {
  const { storage, nodeKey } = order;
  const withKey = <Result>(key: string, work: (repository: Repository) => Promise<Result>) =>
    programs.withRepository({ ...storage, key }, signal, work);
  const tryKey = (key: string) =>
    withKey(key, async (repository) => ((await repository.exists()) ? 'opens' : 'missing')).catch(
      (thrown: unknown) => {
        if (hasCode(thrown, 'PERMISSION_DENIED')) return 'refused' as const;
        throw thrown;
      },
    );
  const [ofNodes, ofSwarm] = await Promise.all([tryKey(nodeKey), tryKey(storage.key)]);
  if (ofNodes === 'refused') {
    if (ofSwarm !== 'opens') throw refusedKeyError(storage.to);
    requireAdoption(order);
    // No worker ever gets this key.
    if (storage.path === STATE_PATH) return withKey(storage.key, (repository) => repository.addKey(nodeKey));
    // The files can change between two runs of restic. Unlike the key of the swarm, this one opens a single repository.
    const interimKey = randomBytes(INTERIM_KEY_BYTES).toString('hex');
    await withKey(storage.key, async (repository) => {
      requireOwnSnapshot(await repository.snapshots(storage.volume), storage);
      await repository.addKey(interimKey);
    });
    return withKey(interimKey, async (repository) => {
      requireOwnSnapshot(await repository.snapshots(storage.volume), storage);
      // A replacement needs the right to delete, and the repository for itself.
      await repository.addKey(nodeKey, 'instead').catch(() => repository.addKey(nodeKey));
    });
  }
  if (ofSwarm === 'opens') return;
  if (ofNodes === 'missing' && storage.path === undefined) throw noBackupError(storage);
  await withKey(nodeKey, async (repository) => {
    if (ofNodes === 'missing') await repository.create();
    await repository.addKey(storage.key);
  });
}

/** Returns the snapshot in a file, if it belongs to the master key and was made of this volume. */
async function snapshotsIn(
  file: Uint8Array,
  master: Uint8Array,
  volume: string,
): Promise<readonly Snapshot[]> {
  const encoded = decryptFile(master, file);
  if (encoded?.[0] !== SNAPSHOT_ENCODING) return [];
  let json = Buffer.alloc(0);
  for await (const piece of decompressed(Readable.from([encoded.subarray(1)]), UNPACK_BINARY)) {
    json = Buffer.concat([json, piece]);
    if (json.length > MAX_FILE_BYTES) return [];
  }
  const fields = asRecord(parseJson(json, 'a snapshot'), 'a snapshot');
  // A lock has a host name too, but no tree.
  return fields.hostname === volume && fields.tree !== undefined
    ? readSnapshots([{ ...fields, id: '' }])
    : [];
}

/** Returns the key file that a repository with these files lacks, if any. Needs neither restic nor the storage. */
async function missingKeyFile(
  order: PairKeysOrder,
  files: readonly RepositoryFile[],
  signal: AbortSignal,
): Promise<Uint8Array | undefined> {
  const { storage, nodeKey } = order;
  requireBoundedFiles(files);
  const ofKind = (wanted: RepositoryFile['kind']) =>
    files.filter(({ kind }) => kind === wanted).map(({ data }) => data);
  const [config] = ofKind('config');
  if (config === undefined) throw noBackupError(storage);
  const masterKeyFor = async (password: string) => {
    for (const file of ofKind('keys')) {
      signal.throwIfAborted();
      const master = await unwrapKey(file, password);
      if (master !== undefined && decryptFile(master, config) !== undefined) return master;
    }
    return undefined;
  };
  const [ofNodes, ofSwarm] = [await masterKeyFor(nodeKey), await masterKeyFor(storage.key)];
  if (ofNodes !== undefined)
    return ofSwarm === undefined ? wrapKey(ofNodes, storage.key, randomBytes) : undefined;
  if (ofSwarm === undefined) throw refusedKeyError(storage.to);
  requireAdoption(order);
  const snapshots: Snapshot[] = [];
  for (const file of ofKind('snapshots'))
    snapshots.push(...(await snapshotsIn(file, ofSwarm, storage.volume)));
  requireOwnSnapshot(snapshots, storage);
  return wrapKey(ofSwarm, nodeKey, randomBytes);
}

/** Pairs the keys in the storage, or in the copy of its files that the order has. */
export async function pairKeysOfVolume(
  programs: BackupPrograms,
  order: PairKeysOrder,
  signal: AbortSignal,
): Promise<RepositoryFiles> {
  const { copy } = order;
  if (copy === undefined) {
    await pairKeys(programs, order, signal);
    return { items: [] };
  }
  const data = await missingKeyFile(order, copy.items, signal);
  return { items: data === undefined ? [] : [{ kind: 'keys', data }] };
}
