import { ensureError, hasCode, SkepError } from '../../lib/errors.ts';
import { pause } from '../../platform/system-clock.ts';
import { leaderReplaced, notLeading } from '../store/replica.ts';
import type { EtcdContext } from './context.ts';
import { stopping, tooMany, unknownOutcome } from './core/etcd-request.ts';
import {
  type BatchOutcome,
  batchOutcome,
  batchRequest,
  batchSize,
  type EntryBatch,
  evidenceRequest,
} from './core/records.ts';
import type { LeaderTerm } from './leader-term.ts';

/** The maximum number of waiting proposals; more are refused instead of held in memory. */
const MAX_WAITING = 4_096;
/** The time limit for writing a batch or determining its result. */
const OUTCOME_TIMEOUT_MS = 15_000;
const RETRY_MS = 100;

/** The key `head` in etcd, which contains the end of the log, as this leader has last written it. */
export interface HeadPosition {
  readonly index: number;
  readonly revision: number;
}

export interface Proposals {
  /** Resolves with the index of the entry once it is written and applied here. */
  propose(entry: Uint8Array): Promise<number>;
  /** Resolves once no write of an earlier term is pending. */
  settled(): Promise<void>;
  /** Accepts proposals from now on. They are written after the entry that `head` names. */
  begin(leaderTerm: LeaderTerm, head: HeadPosition): void;
  /** Refuses waiting and future proposals. */
  end(): void;
}

interface WaitingProposal {
  readonly entry: Uint8Array;
  readonly resolve: (index: number) => void;
  readonly reject: (error: Error) => void;
}

/** Writes proposals in order with one transaction at a time, which contains all waiting proposals if possible. */
export function createProposals(options: EtcdContext): Proposals {
  const { journal } = options;
  let leaderTerm: LeaderTerm | undefined;
  let head: HeadPosition = { index: 0, revision: 0 };
  let waiting: WaitingProposal[] = [];
  let running: Promise<void> | undefined;

  const end = (): void => {
    leaderTerm = undefined;
    const refused = waiting;
    waiting = [];
    for (const { reject } of refused) reject(options.signal.aborted ? stopping() : notLeading());
  };

  const run = async (): Promise<void> => {
    while (leaderTerm !== undefined && waiting.length > 0) {
      const proposals = waiting.slice(0, batchSize(waiting.map(({ entry }) => entry)));
      waiting = waiting.slice(proposals.length);
      await write(leaderTerm, proposals);
    }
    running = undefined;
  };

  const write = async (currentTerm: LeaderTerm, proposals: readonly WaitingProposal[]): Promise<void> => {
    const { term } = currentTerm;
    const payloads = proposals.map(({ entry }) => entry);
    const batch = { first: head.index + 1, payloads, term, headRevision: head.revision };
    try {
      const outcome = await writeBatch(options, currentTerm, batch);
      if (outcome.kind === 'not-written') {
        const isDeposed = outcome.because === 'deposed';
        currentTerm.lose(isDeposed ? 'another manager is the leader' : 'someone else wrote the head');
        throw leaderReplaced();
      }
      head = { index: head.index + payloads.length, revision: outcome.revision };
      for (const [index, payload] of payloads.entries()) {
        journal.apply({ index: batch.first + index, term, payload }, outcome.revision);
      }
      // The entries are usually applied at once, except while the state is being loaded again.
      await journal.reached(head.index, OUTCOME_TIMEOUT_MS);
      for (const [index, { resolve }] of proposals.entries()) resolve(batch.first + index);
    } catch (thrown) {
      const error = ensureError(thrown);
      // The batch may or may not have been written. Step down: the next leader finds out by reading the log.
      if (hasCode(error, 'UNAVAILABLE')) currentTerm.lose('etcd does not respond');
      for (const { reject } of proposals) reject(error);
    }
  };

  return {
    propose: (entry) =>
      new Promise((resolve, reject) => {
        if (options.signal.aborted) throw stopping();
        if (leaderTerm === undefined || !leaderTerm.isLeading()) throw notLeading();
        if (waiting.length >= MAX_WAITING) throw tooMany('changes', waiting.length);
        waiting.push({ entry, resolve, reject });
        running ??= run();
      }),
    settled: async () => {
      await running;
    },
    begin: (newTerm, newHead) => {
      leaderTerm = newTerm;
      head = newHead;
    },
    end,
  };
}

type FinalOutcome = Extract<BatchOutcome, { kind: 'written' | 'not-written' }>;

/**
 * Writes a batch. If etcd does not respond, sends the batch again; the conditions of the transaction prevent a second
 * write. After the term has ended, only determines whether the batch was written. Throws UNAVAILABLE if that stays
 * unknown.
 */
async function writeBatch(
  options: EtcdContext,
  leaderTerm: LeaderTerm,
  batch: EntryBatch,
): Promise<FinalOutcome> {
  const { client, keys, clock, monotonicMs, signal } = options;
  const untilMs = monotonicMs() + OUTCOME_TIMEOUT_MS;
  let isUncertain = false;
  let cause: unknown;
  for (;;) {
    const isWriting = leaderTerm.isLeading();
    try {
      const request = isWriting ? batchRequest(keys, batch) : evidenceRequest(keys, batch);
      const answer = await client.transact(request);
      if (isWriting && answer.succeeded) return { kind: 'written', revision: answer.revision };
      const outcome = batchOutcome(answer.found, batch);
      if (outcome.kind === 'written' || outcome.kind === 'not-written') return outcome;
      if (outcome.kind === 'unknowable') break;
    } catch (thrown) {
      const isRefused = thrown instanceof SkepError && thrown.code !== 'UNAVAILABLE';
      if (isWriting && isRefused && !isUncertain) throw thrown;
      isUncertain ||= isWriting;
      cause = thrown;
    }
    if (signal.aborted || monotonicMs() >= untilMs) break;
    await pause(clock, RETRY_MS, signal);
  }
  throw unknownOutcome(OUTCOME_TIMEOUT_MS, cause);
}
