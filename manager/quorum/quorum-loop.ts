import { describeError, ignoreNotFound, SkepError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { createDelayedRun } from '../../lib/time/timing.ts';
import { mayAffect, type Store } from '../store/store.ts';
import {
  createRetryPlan,
  decideQuorum,
  decideWithoutQuorum,
  type LastContacts,
  observeMembers,
  type QuorumAction,
  type QuorumDecision,
  type RetryPlan,
} from './core/members.ts';
import { checkReach, type Patience } from './core/unreached-leader.ts';
import type { QuorumControl } from './quorum-control.ts';

/**
 * The interval of the checks. Once a second, Raft forgets which members it has heard from. With an interval that
 * divides a second, every check could come right after such a reset.
 */
const CHECK_EVERY_MS = 700;
/** The delay of a check after a change, so that one check covers several changes. */
const CHANGE_DELAY_MS = 10;

export interface QuorumLoopDependencies {
  readonly store: Store;
  /** Null with etcd, where there are no members: only the status of managers in the store is updated. */
  readonly quorum: QuorumControl | null;
  /** This manager's node, which is the leader. */
  readonly nodeId: string;
  /** Reports whether other nodes send heartbeats to this manager; absent = they do. */
  readonly hearsOthers?: () => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

export interface QuorumLoop {
  /** Stops after the current step. */
  close(): void;
}

/**
 * Runs on the leader, regularly and after each change of a node. Makes the members of the quorum match the managers in
 * the store, one step at a time, and updates the status of the managers in the store.
 */
export function startQuorumLoop(dependencies: QuorumLoopDependencies): QuorumLoop {
  const { store, clock } = dependencies;
  const check = createCheck(dependencies);
  let isClosed = false;
  let isChecking = false;
  let isDue = false;
  const next = createDelayedRun(clock, run);

  async function run(): Promise<void> {
    isDue = false;
    isChecking = true;
    const result = await check(() => isClosed);
    isChecking = false;
    const isUrgent = result === 'tried' || (result === 'idle' && isDue);
    next.in(isUrgent ? CHANGE_DELAY_MS : CHECK_EVERY_MS);
  }

  const unwatch = store.watch((changes) => {
    if (!mayAffect(changes, 'node') || isDue) return;
    isDue = true;
    if (!isChecking) next.in(CHANGE_DELAY_MS);
  });
  next.in(0);
  return {
    close() {
      isClosed = true;
      unwatch();
      next.close();
    },
  };
}

/** Returns a function that runs one check with at most one step, and never rejects. */
function createCheck({ store, quorum, nodeId, hearsOthers, clock, log }: QuorumLoopDependencies) {
  let lastContacts: LastContacts = new Map();
  let patience: Patience | undefined;
  let loggedBlocks: readonly string[] = [];
  const retries = createRetryPlan();

  async function decide(): Promise<QuorumDecision> {
    if (quorum === null) {
      await store.update((view) => decideWithoutQuorum(view, nodeId));
      return { changes: [], actions: [], blocked: [] };
    }
    const observed = observeMembers(lastContacts, await quorum.members(), clock.nowMs());
    lastContacts = observed.lastContacts;
    let decision: QuorumDecision | undefined;
    await store.update((view) => {
      decision = decideQuorum(view, observed.members, { nodeId, raftId: quorum.raftId });
      return decision.changes;
    });
    if (decision === undefined) throw new SkepError('INTERNAL', 'the store did not execute the decision');
    const reach = checkReach(patience, {
      members: observed.members,
      ownRaftId: quorum.raftId,
      hearsOthers: hearsOthers?.() ?? true,
      nowMs: clock.nowMs(),
    });
    patience = reach.patience;
    return { ...decision, actions: [...decision.actions, ...reach.actions] };
  }

  return async (isClosed: () => boolean): Promise<'tried' | 'idle' | 'failed'> => {
    let decision: QuorumDecision;
    try {
      decision = await decide();
      retries.succeeded(CHECK_KEY, clock.nowMs());
    } catch (thrown) {
      reportFailure(log, retries, CHECK_KEY, thrown, clock.nowMs());
      return 'failed';
    }
    for (const sentence of decision.blocked) if (!loggedBlocks.includes(sentence)) log('warn', sentence);
    loggedBlocks = decision.blocked;
    retries.keepOnly([CHECK_KEY, ...decision.actions.map(keyOf)]);
    const action = decision.actions.find((candidate) => retries.mayTry(keyOf(candidate), clock.nowMs()));
    if (action === undefined || quorum === null || isClosed()) return 'idle';
    try {
      await perform(quorum, action);
      retries.succeeded(keyOf(action), clock.nowMs());
      log('info', SUCCESS_MESSAGES[action.kind], { ...action });
    } catch (thrown) {
      reportFailure(log, retries, keyOf(action), thrown, clock.nowMs());
    }
    // Even a step that failed may have had an effect, so decide again before another step.
    return 'tried';
  };
}

/** The key of the whole check in the retry plan, which also has a key for each step. */
const CHECK_KEY = 'check';

const SUCCESS_MESSAGES: Readonly<Record<QuorumAction['kind'], string>> = {
  announce: 'Changed the address of a member.',
  promote: 'Promoted a member of the quorum to voter.',
  remove: 'Removed a member from the quorum.',
  transfer: 'Transferred leadership.',
};

function keyOf(action: QuorumAction): string {
  return `${action.kind} ${action.raftId}`;
}

async function perform(quorum: QuorumControl, action: QuorumAction): Promise<void> {
  switch (action.kind) {
    case 'announce':
      return quorum.announce(action.raftId, action.raftAddress);
    case 'promote':
      return quorum.promote(action.raftId);
    case 'transfer':
      return quorum.transfer(action.raftId);
    case 'remove':
      return removeMember(quorum, action.raftId);
  }
}

/** Removes a member, unless it is already removed. */
export async function removeMember(quorum: QuorumControl, raftId: number): Promise<void> {
  await quorum.remove(raftId).catch(ignoreNotFound);
}

/** These errors are normal while the leader changes, or while another membership change is in progress. */
const EXPECTED_ERRORS: ReadonlySet<string> = new Set(['UNAVAILABLE', 'NOT_LEADER']);
/** Earlier failures are normal: Raft may refuse a step right after it has reset its record of active members. */
const WARN_AFTER_FAILURES = 3;

/** Logs a repeated failure once, until it changes or the step succeeds. */
function reportFailure(log: Log, retries: RetryPlan, key: string, thrown: unknown, nowMs: number): void {
  const isExpected = thrown instanceof SkepError && EXPECTED_ERRORS.has(thrown.code);
  const error = describeError(thrown);
  const { count, isNewReason } = retries.failed(key, error, nowMs);
  const isSerious =
    !isExpected && (count === WARN_AFTER_FAILURES || (isNewReason && count > WARN_AFTER_FAILURES));
  if (!isNewReason && !isSerious) return;
  const message = 'A membership change failed; retrying.';
  log(isSerious ? 'warn' : 'debug', message, { step: key, error });
}
