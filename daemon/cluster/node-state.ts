import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError } from '../../lib/errors.ts';
import { FIRST_RAFT_ID } from '../../manager/new-cluster.ts';
import { nullIfMissing, replaceFile } from '../../platform/files.ts';
import type { ManagerAddress } from '../../proto/messages.ts';

/** The cluster membership of a node, as stored on disk. */
export interface NodeState {
  readonly nodeId: string;
  readonly clusterId: string;
  readonly role: 'worker' | 'manager';
  /** The Raft ID of a manager; 0 on a worker, or when etcd stores the state. */
  readonly raftId: number;
  /** `etcd://…` on a manager whose state is in etcd; otherwise empty. */
  readonly storeAddress: string;
  readonly listenAddress: string;
  readonly advertiseAddress: string;
  /** The address for overlay traffic. */
  readonly dataPathAddress: string;
  /** Whether the advertised address stays while no interface has it. Absent in release 0.3.0 and earlier. */
  readonly keepsAddress?: boolean;
  readonly dataPathPort: number;
  /** Applies unless `--transfer-port` names an unusual one. Absent = the usual port. */
  readonly defaultTransferPort?: number;
  /** The addresses of the machine that last had a session. Absent in release 0.4.0 and earlier. */
  readonly confirmed?: { readonly advertiseAddress: string; readonly ownAddresses: readonly string[] };
  /** A Raft ID that must not vote again, because it was removed, or its log lacks entries that it had confirmed. */
  readonly outdatedRaftId?: number;
  /** The last known managers. */
  readonly managers: readonly ManagerAddress[];
}

function stateFilePath(dataRoot: string): string {
  return join(dataRoot, 'node.json');
}

type StoredState = Omit<NodeState, 'raftId' | 'storeAddress'> & {
  readonly raftId?: number;
  readonly storeAddress?: string;
};

/** Fills in the fields that older versions did not store. Those versions had only one manager per cluster. */
function withDefaults(stored: StoredState): NodeState {
  const raftId = stored.raftId ?? (stored.role === 'manager' ? FIRST_RAFT_ID : 0);
  return { ...stored, raftId, storeAddress: stored.storeAddress ?? '' };
}

/** Returns the stored membership; null outside a cluster. Throws DATA_LOSS when the file is unreadable. */
export async function loadNodeState(dataRoot: string): Promise<NodeState | null> {
  const text = await nullIfMissing(readFile(stateFilePath(dataRoot), 'utf8'));
  if (text === null) return null;
  try {
    return withDefaults(JSON.parse(text) as StoredState);
  } catch (cause) {
    throw new SkepError('DATA_LOSS', `cannot read ${stateFilePath(dataRoot)}`, {
      help: 'move the file away and join the cluster again',
      cause,
    });
  }
}

/** Replaces the stored membership atomically and durably. */
export async function saveNodeState(dataRoot: string, state: NodeState): Promise<void> {
  await replaceFile(stateFilePath(dataRoot), `${JSON.stringify(state, null, 2)}\n`);
}

export async function removeNodeState(dataRoot: string): Promise<void> {
  await rm(stateFilePath(dataRoot), { force: true });
}
