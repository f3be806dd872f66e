// Both ends of the requests from the main thread to the consensus thread: first the handler in the consensus thread,
// then `createRequests` for the main thread.
import { SkepError } from '../../../lib/errors.ts';
import type { Distribution } from '../../../lib/time/histogram.ts';
import { notLeading } from '../../store/replica.ts';
import { type EntryId, type MemberId, NO_DATA, NO_MEMBER } from '../core/entry.ts';
import type { MemoryStorage } from '../core/log/memory-storage.ts';
import { lastIndex } from '../core/log/raft-log.ts';
import type { RawNode } from '../core/raw-node.ts';
import type { RaftState, StepOutcome } from '../core/state.ts';
import type { MemberAddress } from '../snapshot-envelope.ts';
import { bestTransferee, planChange } from './core/change-rules.ts';
import {
  type EventLoopDelay,
  type FromConsensus,
  fromPlainError,
  type MemberRequest,
  type MemberStatus,
  type MembershipRequest,
  type ToConsensus,
  toPlainError,
} from './thread-messages.ts';
import type { MemberTls } from './transport-settings.ts';

export interface RequestHandlerOptions {
  /** The state of `node`, only to be read. */
  readonly core: RaftState;
  readonly node: RawNode;
  readonly storage: MemoryStorage;
  readonly pending: PendingEntries;
  readonly addresses: ReadonlyMap<MemberId, MemberAddress>;
  readonly eventLoopDelay: () => EventLoopDelay;
  readonly diskWriteSeconds: () => Distribution;
  readonly post: (message: FromConsensus) => void;
}

/** The additional data in the log entry of a membership change: the address of the member. */
export interface ChangeContext {
  readonly memberId: MemberId;
  readonly address: MemberAddress;
}

/** Handles membership changes, leadership transfers and requests for the status. */
export interface RequestHandler {
  handle(requestId: number, request: MemberRequest): void;
  /** Sends the result of a request: success, or the error `thrown`. */
  answer(requestId: number, thrown?: unknown): void;
  /** Answers the requests whose transfer has ended. Call it regularly and when roles may have changed. */
  completeTransfers(): void;
}

interface Transfer {
  readonly requestId: number;
  readonly to: MemberId;
}

export function createRequestHandler(options: RequestHandlerOptions): RequestHandler {
  const { core, node, post } = options;
  let transfers: Transfer[] = [];

  const answer = (requestId: number, thrown?: unknown): void => {
    post({ kind: 'answer', requestId, ...(thrown === undefined ? {} : { error: toPlainError(thrown) }) });
  };

  const startTransfer = (requestId: number, wanted: MemberId | undefined): void => {
    if (core.role !== 'StateLeader') throw notProposed('no-leader');
    const status = node.status();
    const to = wanted ?? bestTransferee(status);
    if (to === undefined || !status.confState.voters.includes(to)) throw transferFailed(to ?? NO_MEMBER);
    if (to === status.id) {
      answer(requestId);
      return;
    }
    node.transferLeader(to);
    transfers.push({ requestId, to });
  };

  const handle = (requestId: number, request: MemberRequest): void => {
    if (request.kind === 'change') proposeChange(options, requestId, request.change);
    else if (request.kind === 'transfer') startTransfer(requestId, request.to);
    else if (request.kind === 'status') {
      const addresses = [...options.addresses].map(([id, address]) => [String(id), address]);
      post({
        kind: 'answer',
        requestId,
        status: {
          ...node.status(),
          addresses: Object.fromEntries(addresses),
          eventLoopDelayMs: options.eventLoopDelay(),
          diskWriteSeconds: options.diskWriteSeconds(),
        },
      });
    }
  };

  return {
    answer,
    handle: (requestId, request) => {
      try {
        handle(requestId, request);
      } catch (thrown) {
        // The caller gets the reason for a refusal. Any other error is a fault of this member, which must stop.
        if (!(thrown instanceof SkepError) || thrown.code === 'INTERNAL') throw thrown;
        answer(requestId, thrown);
      }
    },
    completeTransfers: () => {
      const isLeader = core.role === 'StateLeader';
      // A leader gives up a transfer after an election timeout. Another member knows the result once it has a leader.
      const hasEnded = ({ to }: Transfer): boolean =>
        isLeader ? core.leadTransferee !== to : core.lead !== NO_MEMBER;
      const ended = transfers.filter(hasEnded);
      transfers = transfers.filter((transfer) => !hasEnded(transfer));
      for (const { requestId, to } of ended) {
        answer(requestId, !isLeader && core.lead === to ? undefined : transferFailed(to));
      }
    },
  };
}

function proposeChange(
  { core, node, storage, pending }: RequestHandlerOptions,
  requestId: number,
  request: MembershipRequest,
): void {
  if (core.role !== 'StateLeader') throw notProposed('no-leader');
  if (storage.snapshot()?.index === 0) {
    throw new SkepError('UNAVAILABLE', 'this manager has no snapshot for new members yet', {
      help: 'try again in a moment',
    });
  }
  const planned = planChange(node.status(), request);
  const context: ChangeContext | undefined =
    'address' in request ? { memberId: request.memberId, address: request.address } : undefined;
  const index = lastIndex(core.log) + 1;
  const outcome = node.proposeConfChange({
    transition: 'auto',
    changes: [planned],
    context: context === undefined ? NO_DATA : Buffer.from(JSON.stringify(context)),
  });
  if (outcome === 'conf-change-ignored') {
    throw new SkepError('UNAVAILABLE', 'another membership change is in progress', {
      help: 'try again in a moment',
    });
  }
  if (outcome !== 'accepted') throw notProposed(outcome);
  pending.add({ index, term: core.term }, { kind: 'change', requestId });
}

/** Returns the error for a proposal that the core did not accept. */
export function notProposed(outcome: StepOutcome): SkepError {
  if (outcome === 'too-much-uncommitted') {
    return new SkepError('RESOURCE_EXHAUSTED', 'too many changes are waiting for a quorum of managers', {
      help: 'try again in a moment',
    });
  }
  return notLeading();
}

/** Returns the error for requests whose entry may or may not be committed by the next leader. */
export function leadershipLost(): SkepError {
  return new SkepError(
    'UNAVAILABLE',
    'this manager lost leadership: the change may or may not have been made',
    { help: 'check whether it was made, then try again' },
  );
}

function transferFailed(to: MemberId): SkepError {
  return new SkepError('UNAVAILABLE', `cannot transfer leadership to member ${to}`, {
    help: 'check that the member is a voter and reachable',
  });
}

/** A proposal of the application, or a membership change. */
export type WaitingRequest =
  | { readonly kind: 'proposal'; readonly proposal: number }
  | { readonly kind: 'change'; readonly requestId: number };

interface CompletedEntry {
  readonly request: WaitingRequest;
  /** True when the applied entry is the request's own; false when a later leader committed another one there. */
  readonly isApplied: boolean;
}

/**
 * The requests that wait until their log entry is applied. The leader knows term and index of each entry that it
 * proposes, so the entry itself needs no id.
 */
export interface PendingEntries {
  add(entry: EntryId, request: WaitingRequest): void;
  /** Removes and returns the request that waits for the index of an applied entry; undefined if there is none. */
  complete(entry: EntryId): CompletedEntry | undefined;
  /** Removes and returns all requests, because after a loss of leadership their result is unknown. */
  takeAll(): readonly WaitingRequest[];
}

export function createPendingEntries(): PendingEntries {
  const pending = new Map<number, { readonly term: number; readonly request: WaitingRequest }>();
  return {
    add: ({ index, term }, request) => {
      pending.set(index, { term, request });
    },
    complete: ({ index, term }) => {
      const entry = pending.get(index);
      if (entry === undefined) return undefined;
      pending.delete(index);
      return { request: entry.request, isApplied: entry.term === term };
    },
    takeAll: () => {
      const all = [...pending.values()].map(({ request }) => request);
      pending.clear();
      return all;
    },
  };
}

/** Longer than any election. A request without an answer after this time was lost together with its leader. */
const TIMEOUT_MS = 15_000;
/** Enough to write two snapshots of any size. */
const KEY_ROTATION_TIMEOUT_MS = 600_000;

type Answer = Extract<FromConsensus, { readonly kind: 'answer' }>;

interface PendingRequest {
  readonly resolve: (answer: Answer) => void;
  readonly reject: (error: Error) => void;
  readonly timer: NodeJS.Timeout;
}

/** Sends requests to the consensus thread, and waits for the answers. */
export interface Requests {
  change(change: MembershipRequest): Promise<void>;
  transfer(to?: MemberId): Promise<void>;
  status(): Promise<MemberStatus>;
  rotateKey(key: Uint8Array): Promise<void>;
  renew(tls: MemberTls): Promise<void>;
  close(): Promise<void>;
  answer(answer: Answer): void;
  rejectAll(error: SkepError): void;
}

export function createRequests(post: (message: ToConsensus) => void): Requests {
  const pending = new Map<number, PendingRequest>();
  let nextId = 1;

  const send = (request: MemberRequest, timeoutMs = TIMEOUT_MS): Promise<Answer> =>
    new Promise((resolve, reject) => {
      const requestId = nextId++;
      const timer = setTimeout(() => {
        pending.delete(requestId);
        reject(unanswered(request));
      }, timeoutMs);
      pending.set(requestId, { resolve, reject, timer });
      post({ kind: 'request', requestId, request });
    });

  return {
    change: async (change) => void (await send({ kind: 'change', change })),
    transfer: async (to) => void (await send({ kind: 'transfer', ...(to === undefined ? {} : { to }) })),
    status: async () => {
      const { status } = await send({ kind: 'status' });
      if (status === undefined) throw new SkepError('INTERNAL', 'the consensus thread returned no status');
      return status;
    },
    renew: async (tls) => void (await send({ kind: 'renew', tls })),
    rotateKey: async (key) => void (await send({ kind: 'rotate-key', key }, KEY_ROTATION_TIMEOUT_MS)),
    close: async () => void (await send({ kind: 'close' })),
    answer: (answer) => {
      const request = pending.get(answer.requestId);
      if (request === undefined) return;
      pending.delete(answer.requestId);
      clearTimeout(request.timer);
      if (answer.error === undefined) request.resolve(answer);
      else request.reject(fromPlainError(answer.error));
    },
    rejectAll: (error) => {
      for (const { reject, timer } of pending.values()) {
        clearTimeout(timer);
        reject(error);
      }
      pending.clear();
    },
  };
}

function unanswered(request: MemberRequest): SkepError {
  const what = request.kind === 'change' ? `membership change "${request.change.kind}"` : `"${request.kind}"`;
  return new SkepError('UNAVAILABLE', `the managers did not complete ${what} in time`, {
    help: 'check that the managers are up and can reach one another, and whether the change was made',
  });
}
