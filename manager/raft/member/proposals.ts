import { SkepError } from '../../../lib/errors.ts';
import { packProposals } from './core/committed-batch.ts';
import type { ToConsensus } from './thread-messages.ts';

/** The maximum number of waiting proposals; more are refused instead of held in memory. */
const MAX_WAITING = 4_096;
/** The limits of one message to the consensus thread. A larger entry is sent alone. */
const MAX_BATCH_ENTRIES = 512;
const MAX_BATCH_BYTES = 1024 * 1024;
/**
 * The time limit of a proposal, in case a disk or thread hangs. A leader without a quorum steps down much earlier,
 * which rejects its proposals.
 */
const TIMEOUT_MS = 15_000;
const CHECK_MS = 1_000;

/** Runs in the main thread: sends proposals to the consensus thread. Results refer to proposals by number. */
export interface Proposals {
  /** Resolves with the index of the entry once the entry is applied here. */
  propose(entry: Uint8Array): Promise<number>;
  /** Resolves the proposal with this number, whose entry was applied at `index`. Does nothing for the number 0. */
  resolve(proposal: number, index: number): void;
  reject(proposals: readonly number[], error: SkepError): void;
  rejectAll(error: SkepError): void;
  /** Reports whether an entry may still be applied although its caller has got the timeout. */
  hasOverdue(): boolean;
  /** For a new term, in which a leader first applies all earlier entries. */
  forgetOverdue(): void;
}

interface Waiter {
  readonly resolve: (index: number) => void;
  readonly reject: (error: Error) => void;
  readonly untilMs: number;
}

/** Creates an empty queue; the proposals of one event loop turn are sent together. */
export function createProposals(
  post: (message: ToConsensus, transfer: readonly ArrayBuffer[]) => void,
  explainTimeout?: () => SkepError | undefined,
): Proposals {
  const waiters = new Map<number, Waiter>();
  const overdue = new Set<number>();
  let nextProposal = 1;
  let queued: Uint8Array[] = [];
  let checking: NodeJS.Timeout | undefined;

  const flush = (): void => {
    let first = nextProposal - queued.length;
    for (const entries of splitBatches(queued)) {
      const batch = packProposals(entries, first);
      post(batch, [batch.bytes.buffer as ArrayBuffer]);
      first += entries.length;
    }
    queued = [];
  };
  const takeWaiter = (proposal: number): Waiter | undefined => {
    const waiter = waiters.get(proposal);
    waiters.delete(proposal);
    overdue.delete(proposal);
    if (waiters.size === 0) {
      clearInterval(checking);
      checking = undefined;
    }
    return waiter;
  };
  const rejectUnanswered = (): void => {
    const [oldest] = waiters.values();
    if (oldest === undefined || oldest.untilMs > Date.now()) return;
    for (const proposal of [...waiters.keys()]) {
      takeWaiter(proposal)?.reject(explainTimeout?.() ?? unanswered());
      overdue.add(proposal);
    }
  };

  return {
    propose: (entry) =>
      new Promise((resolve, reject) => {
        if (waiters.size >= MAX_WAITING) throw tooMany();
        if (queued.length === 0) setImmediate(flush);
        queued.push(entry);
        waiters.set(nextProposal++, { resolve, reject, untilMs: Date.now() + TIMEOUT_MS });
        checking ??= setInterval(rejectUnanswered, CHECK_MS);
      }),
    resolve: (proposal, index) => {
      if (proposal !== 0) takeWaiter(proposal)?.resolve(index);
    },
    reject: (proposals, error) => {
      for (const proposal of proposals) takeWaiter(proposal)?.reject(error);
    },
    hasOverdue: () => overdue.size > 0,
    forgetOverdue: () => overdue.clear(),
    rejectAll: (error) => {
      for (const proposal of [...waiters.keys()]) takeWaiter(proposal)?.reject(error);
    },
  };
}

function splitBatches(entries: readonly Uint8Array[]): Uint8Array[][] {
  const batches: Uint8Array[][] = [];
  let batch: Uint8Array[] = [];
  let bytes = 0;
  for (const data of entries) {
    bytes += data.byteLength;
    if (batch.length > 0 && (batch.length >= MAX_BATCH_ENTRIES || bytes > MAX_BATCH_BYTES)) {
      batches.push(batch);
      batch = [];
      bytes = data.byteLength;
    }
    batch.push(data);
  }
  if (batch.length > 0) batches.push(batch);
  return batches;
}

function unanswered(): SkepError {
  return new SkepError(
    'UNAVAILABLE',
    `no quorum of managers confirmed the change within ${TIMEOUT_MS / 1_000} s: it may or may not have been made`,
    { help: 'check that the managers are up and can reach one another, and whether the change was made' },
  );
}

function tooMany(): SkepError {
  return new SkepError('RESOURCE_EXHAUSTED', `${MAX_WAITING} changes are already waiting for the managers`, {
    help: 'try again in a moment',
  });
}

export function stillUnanswered(): SkepError {
  return new SkepError(
    'UNAVAILABLE',
    'an earlier change still waits for the managers: this one was not made',
    {
      help: 'check that the managers are up and can reach one another, and try again',
    },
  );
}
