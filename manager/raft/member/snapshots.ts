// The transfer of snapshots: between the main thread (which runs the application) and the consensus thread, and between
// members.
import { performance } from 'node:perf_hooks';
import { assert, SkepError } from '../../../lib/errors.ts';
import type { RaftMessage, RaftSnapshotChunk } from '../../../proto/raft-messages.ts';
import type { Restoration } from '../../store/replica.ts';
import type { EntryId } from '../core/entry.ts';
import { decodeDescription, encodeDescription } from '../snapshot-envelope.ts';
import {
  openSnapshot,
  type SnapshotHead,
  type SnapshotReader,
  type SnapshotWriter,
  type StagedSnapshot,
} from '../snapshot-file.ts';
import type { FromConsensus, MemberSettings, ToConsensus } from './thread-messages.ts';

/** The longest time that the application encodes its state without a break for other work. */
const SLICE_MS = 5;
/** The maximum number of parts that were sent to the consensus thread and are not on disk yet. */
const MAX_UNWRITTEN_PARTS = 8;

export interface StateExchangeOptions {
  readonly post: (message: ToConsensus, transfer?: readonly ArrayBuffer[]) => void;
  readonly snapshot: () => Iterable<Uint8Array>;
  readonly restore: (index: number) => Restoration;
  /** Called when the application failed to return its state. */
  readonly onFailure: (thrown: unknown) => void;
}

export type StateMessage = Extract<
  FromConsensus,
  { readonly kind: 'restore-begin' | 'restore-part' | 'restore-end' | 'take-snapshot' | 'snapshot-more' }
>;

/**
 * Runs in the main thread: sends the state of the application to the consensus thread, or replaces the state, in parts.
 */
export interface StateExchange {
  /** Handles a message of the consensus thread. Throws the error of the application if a part is invalid. */
  receive(message: StateMessage): void;
  /** Sends no more parts. */
  stop(): void;
}

export function createStateExchange(options: StateExchangeOptions): StateExchange {
  const { post } = options;
  let parts: Iterator<Uint8Array> | undefined;
  let unwrittenParts = 0;
  let isScheduled = false;
  let restoration: Restoration | undefined;

  const sendSlice = (): void => {
    const untilMs = performance.now() + SLICE_MS;
    while (parts !== undefined && unwrittenParts < MAX_UNWRITTEN_PARTS && performance.now() < untilMs) {
      const next = parts.next();
      if (next.done === true) {
        parts = undefined;
        post({ kind: 'snapshot-end' });
        return;
      }
      const part = ownedBytes(next.value);
      post({ kind: 'snapshot-part', part }, [part.buffer]);
      unwrittenParts++;
    }
    if (unwrittenParts < MAX_UNWRITTEN_PARTS) schedule();
  };
  const schedule = (): void => {
    if (isScheduled || parts === undefined) return;
    isScheduled = true;
    setImmediate(() => {
      isScheduled = false;
      try {
        sendSlice();
      } catch (thrown) {
        parts = undefined;
        options.onFailure(thrown);
      }
    });
  };

  return {
    receive: (message) => {
      switch (message.kind) {
        case 'take-snapshot':
          assert(parts === undefined, 'one snapshot is taken at a time');
          // The snapshot contains the state at this moment, although its parts are encoded later.
          parts = options.snapshot()[Symbol.iterator]();
          schedule();
          return;
        case 'snapshot-more':
          unwrittenParts--;
          schedule();
          return;
        case 'restore-begin':
          restoration = message.hasState ? options.restore(message.index) : undefined;
          return;
        case 'restore-part':
          restoration?.add(message.part);
          // Adding a part takes some milliseconds, so let other work run before the next part arrives.
          setImmediate(() => post({ kind: 'restored-part' }));
          return;
        case 'restore-end':
          restoration?.finish();
          restoration = undefined;
      }
    },
    stop: () => {
      parts = undefined;
    },
  };
}

/**
 * Returns the bytes in a buffer of their own, so that it can be transferred to another thread. Copies if necessary.
 */
export function ownedBytes(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const { buffer } = bytes;
  const isWholeBuffer = buffer instanceof ArrayBuffer && buffer.byteLength === bytes.byteLength;
  return isWholeBuffer ? new Uint8Array(buffer) : new Uint8Array(bytes);
}

/** The maximum number of parts that the application has received but not processed yet, because each needs memory. */
const MAX_UNPROCESSED_PARTS = 2;

type Post = (message: FromConsensus, transfer?: readonly ArrayBuffer[]) => void;

/**
 * Runs in the consensus thread: sends messages and snapshots to the application. A snapshot is sent part by part, and
 * later messages wait behind it.
 */
export interface ApplicationChannel {
  /** Sends a message after all earlier snapshots. */
  readonly post: Post;
  /** Replaces the state of the application by the snapshot, then closes the snapshot. */
  restore(snapshot: SnapshotReader): void;
  onPartProcessed(): void;
  /** Resolves once all snapshots are sent. */
  idle(): Promise<void>;
  /** Sends nothing more. Resolves once all snapshot files are closed; ending the thread would leave them open. */
  stop(): Promise<void>;
}

type Job =
  | { readonly kind: 'message'; readonly message: FromConsensus; readonly transfer?: readonly ArrayBuffer[] }
  | { readonly kind: 'snapshot'; readonly snapshot: SnapshotReader };

/** `onFailure` is called for an unreadable snapshot. */
export function createApplicationChannel(
  post: Post,
  onFailure: (thrown: unknown) => void,
): ApplicationChannel {
  const jobs: Job[] = [];
  let running: Promise<void> | undefined;
  let unprocessedParts = 0;
  let isStopped = false;
  let wake: (() => void) | undefined;

  const sendSnapshot = async (snapshot: SnapshotReader): Promise<void> => {
    const { index, description } = snapshot;
    const { hasState } = description;
    try {
      post({ kind: 'restore-begin', index, hasState });
      for await (const part of snapshot.parts()) {
        const bytes = ownedBytes(part);
        post({ kind: 'restore-part', part: bytes }, [bytes.buffer]);
        unprocessedParts++;
        while (unprocessedParts >= MAX_UNPROCESSED_PARTS && !isStopped) {
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
        }
        if (isStopped) return;
      }
      post({ kind: 'restore-end', index });
    } finally {
      await snapshot.close();
    }
  };
  const run = async (): Promise<void> => {
    try {
      for (let job = jobs.shift(); job !== undefined && !isStopped; job = jobs.shift()) {
        if (job.kind === 'message') post(job.message, job.transfer);
        else await sendSnapshot(job.snapshot);
      }
    } catch (thrown) {
      isStopped = true;
      onFailure(thrown);
    }
    running = undefined;
  };

  return {
    post: (message, transfer) => {
      if (isStopped) return;
      if (running === undefined) post(message, transfer);
      else jobs.push({ kind: 'message', message, ...(transfer === undefined ? {} : { transfer }) });
    },
    restore: (snapshot) => {
      if (isStopped) {
        void snapshot.close().catch(() => undefined);
        return;
      }
      jobs.push({ kind: 'snapshot', snapshot });
      running ??= run();
    },
    onPartProcessed: () => {
      unprocessedParts--;
      wake?.();
    },
    idle: async () => {
      while (running !== undefined) await running;
    },
    stop: async () => {
      isStopped = true;
      wake?.();
      const unsent = jobs.splice(0);
      await Promise.allSettled(
        unsent.map((job) => (job.kind === 'snapshot' ? job.snapshot.close() : undefined)),
      );
      await running;
    },
  };
}

/*
 * How the leader sends a snapshot to another member: a chunk with the message and the description, one chunk per part
 * of the state, and a final chunk without data whose `totalBytes` is the size of all parts. The final chunk
 * distinguishes a complete snapshot from a broken stream.
 */

/** Larger than any state that fits in a manager's memory. */
const MAX_SNAPSHOT_BYTES = 2 * 1024 * 1024 * 1024;
const NO_BYTES = new Uint8Array(0);

/** Encodes a snapshot for another member. Throws if the file cannot be read. */
export async function* sendChunks(
  message: RaftMessage,
  snapshot: SnapshotReader,
): AsyncGenerator<RaftSnapshotChunk> {
  yield { message, totalBytes: 0, data: encodeDescription(snapshot.description) };
  let totalBytes = 0;
  for await (const data of snapshot.parts()) {
    if (data.byteLength === 0) continue;
    totalBytes += data.byteLength;
    yield { message: undefined, totalBytes: 0, data };
  }
  yield { message: undefined, totalBytes, data: NO_BYTES };
}

export interface ReceivedSnapshot {
  readonly message: RaftMessage;
  readonly staged: StagedSnapshot;
}

export interface ReceiveOptions {
  /** Throws when the message is not from the member that opened the stream. */
  readonly check: (message: RaftMessage) => void;
  readonly open: (head: SnapshotHead) => Promise<SnapshotWriter>;
}

/**
 * Writes a received snapshot to disk, part by part. If it is invalid or incomplete, removes the file and throws
 * INVALID_ARGUMENT.
 */
export async function receiveChunks(
  chunks: AsyncIterable<RaftSnapshotChunk>,
  { check, open }: ReceiveOptions,
): Promise<ReceivedSnapshot> {
  let writer: SnapshotWriter | undefined;
  let message: RaftMessage | undefined;
  let receivedBytes = 0;
  let isComplete = false;
  try {
    for await (const chunk of chunks) {
      if (isComplete || (message === undefined) === (chunk.message === undefined)) throw malformed();
      if (chunk.message !== undefined) {
        message = chunk.message;
        check(message);
        writer = await open(headOf(message, chunk.data));
      } else if (chunk.data.byteLength > 0) {
        receivedBytes += chunk.data.byteLength;
        if (receivedBytes > MAX_SNAPSHOT_BYTES) throw malformed();
        await writer?.add(chunk.data);
      } else {
        isComplete = chunk.totalBytes === receivedBytes;
      }
    }
    if (!isComplete || message === undefined || writer === undefined) throw malformed();
    return { message, staged: await writer.finish() };
  } catch (thrown) {
    await writer?.discard();
    throw thrown;
  }
}

function headOf({ type, snapshot }: RaftMessage, bytes: Uint8Array): SnapshotHead {
  if (type !== 'MsgSnap' || snapshot === undefined) throw malformed();
  const { index, term } = snapshot;
  return { index, term, origin: 'received', description: decodeDescription(bytes) };
}

function malformed(): SkepError {
  return new SkepError('INVALID_ARGUMENT', 'received an invalid or incomplete snapshot from another manager');
}

/** Snapshots from the leader that are complete on disk, until the core installs or ignores them. */
export interface ReceivedSnapshots {
  /** Keeps the snapshot if it is the one that the core accepted. Removes its file otherwise. */
  keep(staged: StagedSnapshot, accepted: EntryId | undefined): void;
  /** Publishes and opens the snapshot of that entry, and removes all earlier snapshots. */
  save(id: EntryId): Promise<SnapshotReader>;
}

/** `publish` puts a snapshot in its final place on disk. */
export function createReceivedSnapshots(
  { folder, key }: Pick<MemberSettings, 'folder' | 'key'>,
  publish: (staged: StagedSnapshot) => Promise<void>,
): ReceivedSnapshots {
  let pending: StagedSnapshot[] = [];
  let saved: EntryId = { index: 0, term: 0 };
  return {
    keep: (staged, accepted) => {
      const isAccepted = accepted !== undefined && isSameEntry(accepted, staged);
      // The leader sends a snapshot again after a timeout. The copy is not needed.
      const isKnown = [saved, ...pending].some((known) => isSameEntry(known, staged));
      if (isAccepted && !isKnown) pending.push(staged);
      else void staged.discard().catch(() => undefined);
    },
    save: async (id) => {
      const staged = pending.find((snapshot) => isSameEntry(snapshot, id));
      assert(staged !== undefined, `the snapshot of entry ${id.index} has arrived`);
      const outdated = pending.filter((snapshot) => snapshot !== staged && snapshot.index <= id.index);
      pending = pending.filter((snapshot) => snapshot.index > id.index);
      saved = staged;
      for (const snapshot of outdated) await snapshot.discard();
      await publish(staged);
      const reader = await openSnapshot(folder, key, id.index);
      if (reader !== undefined) return reader;
      throw new SkepError('DATA_LOSS', `the snapshot of entry ${id.index} is missing in ${folder}`);
    },
  };
}

function isSameEntry(left: EntryId, right: EntryId): boolean {
  return left.index === right.index && left.term === right.term;
}
