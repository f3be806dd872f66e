import type { StoreObject } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { transactionCodec } from '../../proto/messages.ts';
import type { Store } from './store.ts';

/** The current leader, as far as this manager knows. */
export interface ReplicaLeadership {
  /** True while this manager may change the store; only then does it run the control loops. */
  readonly isLeader: boolean;
  /** The leader's node ID; null while unknown. */
  readonly leaderId: string | null;
  /** Increases with every leader: a term of Raft or a revision of etcd. */
  readonly term: number;
}

/** The copy of the store on this manager, and the replication that keeps it up to date. */
export interface Replica {
  readonly store: Store;
  leadership(): ReplicaLeadership;
  onLeadership(listener: (leadership: ReplicaLeadership) => void): () => void;
  /**
   * Resolves once the store here has every change that any manager acknowledged before the call. Rejects with
   * UNAVAILABLE if there is no leader.
   */
  readBarrier(): Promise<void>;
  /** Transfers leadership if possible, then stops. */
  close(): Promise<void>;
}

/** The minimum size of each part of a snapshot except the last one. Encoding a part takes a few milliseconds. */
const PART_BYTES = 256 * 1024;

/** Replaces the state by a snapshot, which arrives in parts. The old state stays in use until `finish`. */
export interface Restoration {
  /** Throws DATA_LOSS when the part is invalid. */
  add(part: Uint8Array): void;
  /** Makes the new state the current one. */
  finish(): void;
}

/**
 * Encodes objects as the parts of a snapshot, each about 256 KiB large and in its own buffer. A part is encoded when it
 * is requested. It has the format of a log entry that adds its objects.
 */
export function* encodeParts(objects: readonly StoreObject[]): Generator<Uint8Array, void> {
  let pieces: Uint8Array[] = [];
  let byteLength = 0;
  for (const object of objects) {
    // Encoded messages in a row decode as one message with all changes, because Protocol Buffers merge them.
    const piece = transactionCodec.encode({ changes: [{ kind: 'put', object }], proposedAtMs: 0 });
    pieces.push(piece);
    byteLength += piece.byteLength;
    if (byteLength < PART_BYTES) continue;
    yield joinPieces(pieces, byteLength);
    pieces = [];
    byteLength = 0;
  }
  if (byteLength > 0) yield joinPieces(pieces, byteLength);
}

/** Decodes the objects of a part, in order. Throws for invalid bytes. */
export function decodePart(part: Uint8Array): readonly StoreObject[] {
  return transactionCodec
    .decode(part)
    .changes.flatMap((change) => (change.kind === 'put' ? [change.object] : []));
}

function joinPieces(pieces: readonly Uint8Array[], byteLength: number): Uint8Array {
  const part = new Uint8Array(byteLength);
  let offset = 0;
  for (const piece of pieces) {
    part.set(piece, offset);
    offset += piece.byteLength;
  }
  return part;
}

/** The error of an update on a manager that is not the leader. It is the same for Raft and etcd. */
export function notLeading(): SkepError {
  return new SkepError('NOT_LEADER', 'this manager is not the leader; nothing was changed', {
    help: 'try again in a moment',
  });
}

/** The error of an update whose entry was never committed, because the leader changed. */
export function leaderReplaced(): SkepError {
  return new SkepError('NOT_LEADER', 'another manager became the leader; nothing was changed', {
    help: 'try again',
  });
}
