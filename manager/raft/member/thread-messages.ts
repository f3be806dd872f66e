import { type ErrorCode, SkepError, toSkepError } from '../../../lib/errors.ts';
import type { LogFields, LogLevel } from '../../../lib/seams.ts';
import type { Distribution } from '../../../lib/time/histogram.ts';
import type { MemberId } from '../core/entry.ts';
import type { RaftStatus } from '../core/status.ts';
import type { KeyOrRing } from '../keys/key-ring.ts';
import type { MemberAddress } from '../snapshot-envelope.ts';
import type { MemberTls, TransportSettings } from './transport-settings.ts';

/** An error as plain data, because objects lose their class on the way to another thread. */
export interface PlainError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly help: string;
  readonly subject?: string;
}

/** Keys of 32 bytes, newest first. */
export type DataKeys = readonly [Uint8Array, ...(readonly Uint8Array[])];

/** The settings of a member as plain data, which the consensus thread gets at its start. */
export type ThreadData = Omit<MemberSettings, 'key'> & { readonly keys: DataKeys };

export interface MemberSettings {
  readonly folder: string;
  readonly key: KeyOrRing;
  readonly id: MemberId;
  readonly peers: Readonly<Record<string, MemberAddress>>;
  /** Voters of a new cluster; only used with an empty folder. Absent on a member that joins. */
  readonly bootstrapVoters?: readonly MemberId[];
  readonly transport: TransportSettings;
  readonly tickMs: number;
  readonly snapshotEveryEntries: number;
  readonly snapshotEveryBytes: number;
  readonly retainEntries: number;
  readonly segmentBytes?: number;
}

export type MembershipRequest =
  | { readonly kind: 'add'; readonly memberId: MemberId; readonly address: MemberAddress }
  | { readonly kind: 'promote' | 'demote' | 'remove'; readonly memberId: MemberId }
  | { readonly kind: 'announce'; readonly memberId: MemberId; readonly address: MemberAddress };

/** A request of the main thread. Its answer has the same `requestId`. */
export type MemberRequest =
  | { readonly kind: 'change'; readonly change: MembershipRequest }
  /** Transfers leadership to `to` or, by default, to the voter with the most entries. */
  | { readonly kind: 'transfer'; readonly to?: MemberId }
  | { readonly kind: 'status' }
  /** Answered once no file uses another key. */
  | { readonly kind: 'rotate-key'; readonly key: Uint8Array }
  /** Uses this certificate for all new connections. */
  | { readonly kind: 'renew'; readonly tls: MemberTls }
  | { readonly kind: 'close' };

/** Consecutive proposals in a single buffer, which moves to the other thread without a copy. */
export interface ProposedBatch {
  readonly kind: 'propose';
  readonly firstProposal: number;
  readonly bytes: Uint8Array;
  /** The end of each entry in `bytes`. */
  readonly ends: readonly number[];
}

/** The messages from the main thread, where the application is, to the consensus thread. */
export type ToConsensus =
  | ProposedBatch
  | { readonly kind: 'compare-disks' }
  | { readonly kind: 'read'; readonly readId: number }
  | { readonly kind: 'request'; readonly requestId: number; readonly request: MemberRequest }
  /** The application has applied this many more `committed` batches. */
  | { readonly kind: 'applied'; readonly batches: number }
  /** A part of the state, after `take-snapshot`. */
  | { readonly kind: 'snapshot-part'; readonly part: Uint8Array }
  | { readonly kind: 'snapshot-end' }
  /** The application has processed one `restore-part`. */
  | { readonly kind: 'restored-part' };

/** Consecutive committed entries in a single buffer, which moves to the other thread without a copy. */
export interface CommittedBatch {
  readonly kind: 'committed';
  readonly bytes: Uint8Array;
  readonly indexes: readonly number[];
  /** The end of each entry in `bytes`. */
  readonly ends: readonly number[];
  /** The number of each entry's proposal; 0 if it was not proposed here. */
  readonly proposals: readonly number[];
  /** The index of the last committed entry, which is not in the batch if it has no data for the application. */
  readonly lastIndex: number;
}

/** The event loop delay of the consensus thread since its start, in milliseconds. */
export interface EventLoopDelay {
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

/** The core's status with addresses and the state of the thread. */
export interface MemberStatus extends RaftStatus {
  readonly addresses: Readonly<Record<string, MemberAddress>>;
  readonly eventLoopDelayMs: EventLoopDelay;
  /** The duration of each write of the log since the member's start. */
  readonly diskWriteSeconds: Distribution;
}

/** The messages from the consensus thread to the main thread. */
export type FromConsensus =
  | CommittedBatch
  | { readonly kind: 'disk'; readonly isHanging: boolean }
  | { readonly kind: 'started'; readonly port: number }
  /** The application must replace its state by the parts that follow. Without `hasState`, only the index is new. */
  | { readonly kind: 'restore-begin'; readonly index: number; readonly hasState: boolean }
  | { readonly kind: 'restore-part'; readonly part: Uint8Array }
  | { readonly kind: 'restore-end'; readonly index: number }
  /** The application must send its state as `snapshot-part` messages. */
  | { readonly kind: 'take-snapshot' }
  /** One `snapshot-part` is written, so that another one may follow. */
  | { readonly kind: 'snapshot-more' }
  | {
      readonly kind: 'leadership';
      readonly isLeader: boolean;
      readonly leader: MemberId;
      readonly term: number;
    }
  | { readonly kind: 'proposals-failed'; readonly proposals: readonly number[]; readonly error: PlainError }
  | { readonly kind: 'read-confirmed'; readonly readIds: readonly number[]; readonly index: number }
  | {
      readonly kind: 'answer';
      readonly requestId: number;
      readonly status?: MemberStatus;
      readonly error?: PlainError;
    }
  | { readonly kind: 'log'; readonly level: LogLevel; readonly message: string; readonly fields: LogFields }
  | { readonly kind: 'failed'; readonly error: PlainError };

export function toPlainError(thrown: unknown): PlainError {
  const { code, message, help, cause, subject } = toSkepError(thrown);
  const reason = cause instanceof Error ? `${message}: ${cause.message}` : message;
  return { code, message: reason, help, ...(subject === undefined ? {} : { subject }) };
}

export function fromPlainError({ code, message, help, subject }: PlainError): SkepError {
  return new SkepError(code, message, { help, subject });
}
