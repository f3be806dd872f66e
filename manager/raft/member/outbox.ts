import { ensureError, SkepError, systemCodeOf } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { findPortState } from '../../../platform/try-ports.ts';
import type { RaftFrame, RaftMessage } from '../../../proto/raft-messages.ts';
import { type Entry, type MemberId, totalEntryBytes } from '../core/entry.ts';
import type { MemberAddress } from '../snapshot-envelope.ts';
import type { SnapshotReader } from '../snapshot-file.ts';
import { connectToPeer, type FrameSource, peerHeaders, streamToPeer } from './peer-stream.ts';
import { sendChunks } from './snapshots.ts';
import { splitAddress, type Transport } from './transport-settings.ts';

const RETRY_MS = 100;
/** The timeout of `isListening`. A kernel accepts a connection within a round trip, even if the program is busy. */
const ACCEPT_TIMEOUT_MS = 300;
/** A stream that lasted this long counts as working. Its end is logged, but failed reconnections are not. */
const WORKING_STREAM_MS = 5_000;
/** The timeout after which a snapshot transfer starts again. */
const SNAPSHOT_TIMEOUT_MS = 10 * 60_000;

export interface OutboxOptions {
  readonly id: MemberId;
  readonly transport: Transport;
  readonly log: Log;
  /** Called when messages to that member were lost, because the connection broke or too many were waiting. */
  readonly onUnreachable: (id: MemberId) => void;
  /** Called when that member's machine refuses connections, which means that the member's process has ended. */
  readonly onEnded: (id: MemberId) => void;
}

/** The connections to the other members. */
export interface Outbox {
  /** Opens, moves and closes connections according to the addresses. */
  setAddresses(addresses: ReadonlyMap<MemberId, MemberAddress>): void;
  /** Queues a message, or drops it if the member has no address. Nothing is sent before `flush`. */
  send(message: RaftMessage): void;
  /** Sends all queued messages, one frame per member. */
  flush(): void;
  /** Streams a snapshot as fast as the member accepts it; resolves once the member has all of it. */
  sendSnapshot(message: RaftMessage, snapshot: SnapshotReader): Promise<void>;
  /** Reports whether the member still accepts connections. The kernel accepts them even while the member is busy. */
  isListening(id: MemberId): Promise<boolean>;
  close(): void;
}

interface Peer extends FrameSource {
  readonly memberId: MemberId;
  readonly address: MemberAddress;
  readonly queue: PeerQueue;
  /** Aborted when the member is removed or its address changes. */
  readonly closing: AbortController;
  /** True when the stream must end after the messages in transit, so that the next one uses a new certificate. */
  mustReconnect: boolean;
}

/** Creates the queues; connections start with `setAddresses`. */
export function createOutbox(options: OutboxOptions): Outbox {
  const peers = new Map<MemberId, Peer>();
  /** The members with messages that were queued since the last flush. */
  const unflushed = new Set<Peer>();
  const snapshotConnections = new Set<ReturnType<typeof connectToPeer>>();

  const open = (memberId: MemberId, address: MemberAddress): void => {
    const queue = createPeerQueue();
    const peer: Peer = {
      memberId,
      address,
      queue,
      closing: new AbortController(),
      mustReconnect: false,
      take: queue.take,
      isEnding: () => peer.mustReconnect,
      wake: () => undefined,
    };
    peers.set(memberId, peer);
    void keepStreaming(peer, options);
  };

  const close = (peer: Peer): void => {
    peer.closing.abort();
    peers.delete(peer.memberId);
    unflushed.delete(peer);
  };

  let usedCertificate = options.transport.tls()?.certificatePem;
  options.transport.onRenewal(() => {
    const certificate = options.transport.tls()?.certificatePem;
    // If only the root certificates changed, the open connections can stay.
    if (certificate === usedCertificate) return;
    usedCertificate = certificate;
    for (const peer of peers.values()) {
      peer.mustReconnect = true;
      peer.wake();
    }
  });

  return {
    setAddresses: (addresses) => {
      for (const peer of [...peers.values()]) {
        const next = addresses.get(peer.memberId);
        const { address, commonName } = peer.address;
        if (next?.address !== address || next.commonName !== commonName) close(peer);
      }
      for (const [id, address] of addresses) if (id !== options.id && !peers.has(id)) open(id, address);
    },
    send: (message) => {
      const peer = peers.get(message.to);
      if (peer === undefined) return;
      if (peer.queue.push(message)) unflushed.add(peer);
      else options.onUnreachable(peer.memberId);
    },
    flush: () => {
      for (const peer of unflushed) peer.wake();
      unflushed.clear();
    },
    sendSnapshot: async (message, snapshot) => {
      const peer = peers.get(message.to);
      if (peer === undefined) throw new Error(`the address of member ${message.to} is unknown`);
      // A separate connection, so that heartbeats do not wait behind the snapshot.
      const connection = connectToPeer(peer.address, options.transport);
      snapshotConnections.add(connection);
      try {
        await connection.call.sendSnapshot(sendChunks(message, snapshot), {
          timeoutMs: SNAPSHOT_TIMEOUT_MS,
          headers: peerHeaders(options.id, message.to),
        });
      } finally {
        snapshotConnections.delete(connection);
        connection.close();
      }
    },
    isListening: async (id) => {
      const peer = peers.get(id);
      if (peer === undefined) return true;
      const { host, port } = splitAddress(peer.address.address);
      return (await findPortState(host, port, ACCEPT_TIMEOUT_MS)) === 'open';
    },
    close: () => {
      for (const peer of [...peers.values()]) close(peer);
      for (const connection of snapshotConnections) connection.close();
    },
  };
}

/** Keeps a stream to the member open until the member is removed or its address changes. */
async function keepStreaming(peer: Peer, options: OutboxOptions): Promise<void> {
  const { memberId: to, address } = peer;
  const { id: from, transport } = options;
  const { signal } = peer.closing;
  let isFailureLogged = false;
  while (!signal.aborted) {
    const startedAtMs = Date.now();
    const hasWorked = () => Date.now() - startedAtMs >= WORKING_STREAM_MS;
    peer.mustReconnect = false;
    try {
      await streamToPeer(peer, { from, to, address, transport, signal });
    } catch (thrown) {
      if (signal.aborted) return;
      if (!isFailureLogged || hasWorked()) {
        options.log('warn', 'Cannot reach a member.', {
          member: to,
          address: address.address,
          error: ensureError(thrown).message,
        });
      }
      isFailureLogged = true;
      if (isConnectionRefused(thrown)) options.onEnded(to);
    }
    if (peer.mustReconnect) continue;
    // Drop the queued messages: when the member returns, the core sends everything that is still needed.
    peer.queue.clear();
    options.onUnreachable(to);
    // After a working stream, connect at once: this shows whether the member's process has ended.
    if (!hasWorked()) await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

function isConnectionRefused(thrown: unknown): boolean {
  return thrown instanceof SkepError && systemCodeOf(thrown.cause) === 'ECONNREFUSED';
}

/** The limit above which messages to a slow member are dropped. The core repeats the important ones. */
const MAX_QUEUED_BYTES = 32 * 1024 * 1024;
/** The size limit of a frame, unless a single message is larger. */
const MAX_FRAME_BYTES = 2 * 1024 * 1024;
const MESSAGE_OVERHEAD_BYTES = 64;

interface PeerQueue {
  /** Returns false when the queue is full. */
  push(message: RaftMessage): boolean;
  /** Removes the first messages and returns them as one frame; undefined when empty. */
  take(): RaftFrame | undefined;
  clear(): void;
}

function createPeerQueue(): PeerQueue {
  let queue: RaftMessage[] = [];
  let queuedBytes = 0;
  return {
    push: (message) => {
      const bytes = messageBytes(message);
      if (queuedBytes + bytes > MAX_QUEUED_BYTES && queue.length > 0) return false;
      queue.push(message);
      queuedBytes += bytes;
      return true;
    },
    take: () => {
      if (queue.length === 0) return undefined;
      let frameBytes = 0;
      let count = 0;
      for (const message of queue) {
        const bytes = messageBytes(message);
        if (count > 0 && frameBytes + bytes > MAX_FRAME_BYTES) break;
        frameBytes += bytes;
        count++;
      }
      queuedBytes -= frameBytes;
      return { messages: queue.splice(0, count) };
    },
    clear: () => {
      queue = [];
      queuedBytes = 0;
    },
  };
}

function messageBytes(message: RaftMessage): number {
  return MESSAGE_OVERHEAD_BYTES + totalEntryBytes(message.entries as readonly Entry[]);
}
