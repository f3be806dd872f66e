import { failedPrecondition, type SkepError } from '../../lib/errors.ts';
import {
  type ClusterLock,
  createManagerKeys,
  type ManagerKeys,
  openManagerKeys,
} from '../../manager/raft/keys/manager-keys.ts';
import { createSerialQueue } from '../../platform/slots.ts';
import { loadStoredIdentity, saveIdentity } from './identity-file.ts';
import type { NodeIdentity } from './node-identity.ts';

/**
 * The secrets on a node's disk: its identity and, on a manager, the keys that encrypt its data. With autolock, reading
 * either needs the unlock key. The key file is replaced in one atomic write. The identity is encrypted with a key from
 * that file and is updated afterwards. After a crash at any point, the key file therefore still opens everything, and
 * the next start completes the change.
 */
export interface NodeSecrets {
  /** Null on a worker. */
  keys(): ManagerKeys | null;
  /** Saves the identity, encrypted if autolock is on. */
  save(identity: NodeIdentity): Promise<void>;
  /** Creates new data keys for a new manager, locked if the cluster has an unlock key. */
  addKeys(unlockKey: Uint8Array | null): Promise<ManagerKeys>;
  /** Forgets the keys of a former manager. The key file and the data may be removed only after that. */
  dropKeys(): Promise<void>;
  /**
   * Applies the cluster's autolock setting; does nothing on a worker. Called at each change of the cluster, and again
   * after an error. Afterwards, the caller must run finishDataKeyRotation and check `mustRenew`.
   */
  follow(lock: ClusterLock): Promise<void>;
  /**
   * Reports whether a locked manager needs a new certificate because its private key was once stored unencrypted. A
   * restart forgets this need; the next regular renewal then replaces the key.
   */
  mustRenew(): boolean;
}

export interface SecretsPaths {
  readonly dataRoot: string;
  readonly keyFile: string;
}

export type OpenedSecrets =
  | { readonly kind: 'open'; readonly secrets: NodeSecrets; readonly identity: NodeIdentity }
  /** Needs the unlock key. */
  | { readonly kind: 'locked' };

/** Creates the secrets of a node outside a cluster. Nothing is written before `save`. */
export function newNodeSecrets(paths: SecretsPaths): NodeSecrets {
  return createNodeSecrets(paths, { keys: null, identity: null, isSealed: false, plaintextKeyPem: '' });
}

/**
 * Opens the stored secrets; undefined if there are none. `isManager` is the node's last role; the key file of a former
 * manager is ignored. Throws PERMISSION_DENIED for a wrong `unlockKey` (32 bytes), and the errors of openManagerKeys
 * and loadStoredIdentity.
 */
export async function openNodeSecrets(
  paths: SecretsPaths,
  isManager: boolean,
  unlockKey: Uint8Array | null,
): Promise<OpenedSecrets | undefined> {
  const opened = isManager ? await openManagerKeys(paths.keyFile, unlockKey) : undefined;
  if (opened?.kind === 'locked') return opened;
  const keys = opened?.keys ?? null;
  const stored = await loadStoredIdentity(paths.dataRoot, keys?.current().identityKey ?? null);
  if (stored === undefined) return undefined;
  const { identity, isSealed } = stored;
  const secrets = createNodeSecrets(paths, {
    keys,
    identity,
    isSealed,
    plaintextKeyPem: isSealed ? '' : identity.keyPem,
  });
  if (isSealed !== (keys?.isLocked() ?? false)) await secrets.save(identity);
  return { kind: 'open', secrets, identity };
}

interface StoredSecrets {
  keys: ManagerKeys | null;
  identity: NodeIdentity | null;
  isSealed: boolean;
  /** The last private key that was stored unencrypted. */
  plaintextKeyPem: string;
}

function createNodeSecrets({ dataRoot, keyFile }: SecretsPaths, state: StoredSecrets): NodeSecrets {
  const runSerially = createSerialQueue();
  const write = async (identity: NodeIdentity, sealingKey: Uint8Array | null): Promise<void> => {
    await saveIdentity(dataRoot, identity, sealingKey);
    state.identity = identity;
    state.isSealed = sealingKey !== null;
    if (sealingKey === null) state.plaintextKeyPem = identity.keyPem;
  };
  const sealingKey = (): Uint8Array | null =>
    state.keys?.isLocked() === true ? state.keys.current().identityKey : null;
  /** Called before the identity's encryption key changes, so that a crash midway cannot leave it unreadable. */
  const saveUnencrypted = async (): Promise<void> => {
    if (state.isSealed && state.identity !== null) await write(state.identity, null);
  };
  const updateEncryption = async (): Promise<void> => {
    if (state.identity !== null && state.isSealed !== (sealingKey() !== null)) {
      await write(state.identity, sealingKey());
    }
  };

  return {
    keys: () => state.keys,
    save: (identity) => runSerially(() => write(identity, sealingKey())),
    addKeys: (unlockKey) =>
      runSerially(async () => {
        await saveUnencrypted();
        const keys = await createManagerKeys(keyFile, unlockKey);
        state.keys = keys;
        await updateEncryption();
        return keys;
      }),
    dropKeys: () =>
      runSerially(async () => {
        await saveUnencrypted();
        state.keys = null;
      }),
    follow: (lock) =>
      runSerially(async () => {
        const { keys } = state;
        if (keys === null) return;
        if (!keys.isLocked() && lock.unlockKey !== null) await saveUnencrypted();
        await keys.follow(lock);
        await updateEncryption();
      }),
    mustRenew: () => state.keys?.isLocked() === true && state.identity?.keyPem === state.plaintextKeyPem,
  };
}

export function managerIsLocked(): SkepError {
  return failedPrecondition('this manager is locked: it needs the unlock key after each start', {
    help: 'run skep swarm unlock; to get the key, run skep swarm unlock-key on an unlocked manager',
  });
}
