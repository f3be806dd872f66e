import { assert, SkepError, unreachable } from '../../../lib/errors.ts';
import { type Entry, type EntryType, type MemberId, NO_DATA } from './entry.ts';
import type { ConfState } from './message.ts';
import { sortedIds } from './quorum.ts';
import {
  createProgress,
  isJoint,
  type Progress,
  type ProgressMap,
  type Tracker,
  type TrackerConfig,
} from './tracker.ts';

/** `update` leaves the configuration unchanged and only carries the context through the log. */
export type ChangeKind = 'add-voter' | 'add-learner' | 'remove' | 'update';

/** One membership change. Adding a voter as a learner demotes it; adding a learner as a voter promotes it. */
export interface MemberChange {
  readonly kind: ChangeKind;
  /** 0 makes the change a no-op: the application's way to reject a committed change. */
  readonly memberId: MemberId;
}

/**
 * `auto` uses a joint configuration only for several changes; the other two always use one. The leader leaves it
 * automatically, except with `joint-explicit`, where the application must propose an empty change.
 */
export type ChangeTransition = 'auto' | 'joint-implicit' | 'joint-explicit';

/** A configuration change (Raft thesis, section 4.3). An empty one leaves the joint configuration. */
export interface ConfChange {
  readonly transition: ChangeTransition;
  readonly changes: readonly MemberChange[];
  /** Application data, at most MAX_CONTEXT_BYTES. */
  readonly context: Uint8Array;
}

export type ChangeStep =
  | { readonly kind: 'leave-joint' }
  | { readonly kind: 'enter-joint'; readonly autoLeave: boolean }
  | { readonly kind: 'simple' };

export function isLeaveJoint(change: ConfChange): boolean {
  return change.transition === 'auto' && change.changes.length === 0;
}

export function stepOfChange(change: ConfChange): ChangeStep {
  if (isLeaveJoint(change)) return { kind: 'leave-joint' };
  if (change.transition === 'auto' && change.changes.length <= 1) return { kind: 'simple' };
  return { kind: 'enter-joint', autoLeave: change.transition !== 'joint-explicit' };
}

/*
 * The encoding of a change in an entry, integers little-endian:
 *   transition u8 | number of changes u16 | per change: kind u8, member id as f64 | context to the end
 * The empty change is encoded as no bytes, so that leaving a joint configuration never hits a size limit.
 */

const TRANSITIONS: readonly ChangeTransition[] = ['auto', 'joint-implicit', 'joint-explicit'];
const KINDS: readonly ChangeKind[] = ['add-voter', 'remove', 'update', 'add-learner'];
const HEADER_BYTES = 3;
const CHANGE_BYTES = 9;
const MAX_CHANGES = 1_024;
/** The context holds a member's name and address; larger data belongs in an ordinary entry. */
const MAX_CONTEXT_BYTES = 64 * 1_024;

/** Throws INVALID_ARGUMENT when the change is too large. */
export function encodeConfChange(change: ConfChange): Uint8Array {
  const { changes, context } = change;
  if (changes.length > MAX_CHANGES || context.byteLength > MAX_CONTEXT_BYTES) {
    throw new SkepError(
      'INVALID_ARGUMENT',
      `a change of ${changes.length} members with ${context.byteLength} bytes of context is too large`,
      { help: `at most ${MAX_CHANGES} members and ${MAX_CONTEXT_BYTES} bytes` },
    );
  }
  if (change.transition === 'auto' && changes.length === 0 && context.byteLength === 0) return NO_DATA;
  const bytes = new Uint8Array(HEADER_BYTES + changes.length * CHANGE_BYTES + context.byteLength);
  const view = new DataView(bytes.buffer);
  view.setUint8(0, TRANSITIONS.indexOf(change.transition));
  view.setUint16(1, changes.length, true);
  for (const [index, { kind, memberId }] of changes.entries()) {
    const offset = HEADER_BYTES + index * CHANGE_BYTES;
    view.setUint8(offset, KINDS.indexOf(kind));
    view.setFloat64(offset + 1, memberId, true);
  }
  bytes.set(context, HEADER_BYTES + changes.length * CHANGE_BYTES);
  return bytes;
}

/** Throws DATA_LOSS for bytes that `encodeConfChange` never produces. */
export function decodeConfChange(data: Uint8Array): ConfChange {
  if (data.byteLength === 0) return { transition: 'auto', changes: [], context: NO_DATA };
  const view = new DataView(data.buffer, data.byteOffset, data.byteLength);
  const count = data.byteLength < HEADER_BYTES ? MAX_CHANGES + 1 : view.getUint16(1, true);
  const contextAt = HEADER_BYTES + count * CHANGE_BYTES;
  const transition = TRANSITIONS[view.getUint8(0)];
  if (transition === undefined || count > MAX_CHANGES || contextAt > data.byteLength) throw unreadable();
  const changes: MemberChange[] = [];
  for (let position = 0; position < count; position++) {
    const offset = HEADER_BYTES + position * CHANGE_BYTES;
    const kind = KINDS[view.getUint8(offset)];
    const memberId = view.getFloat64(offset + 1, true);
    if (kind === undefined || !Number.isSafeInteger(memberId) || memberId < 0) throw unreadable();
    changes.push({ kind, memberId });
  }
  return { transition, changes, context: data.subarray(contextAt) };
}

export function isConfChangeType(type: EntryType): boolean {
  return type !== 'EntryNormal';
}

/** Returns the change in an entry; undefined for an ordinary entry. Throws like `decodeConfChange`. */
export function confChangeOf(entry: Pick<Entry, 'type' | 'data'>): ConfChange | undefined {
  return isConfChangeType(entry.type) ? decodeConfChange(entry.data) : undefined;
}

function unreadable(): SkepError {
  return new SkepError('DATA_LOSS', 'cannot decode a configuration change in the log', {
    help: 'check that all managers run compatible versions',
  });
}

/** The result of a change; the tracker itself is not modified. */
export interface ChangedConfig {
  readonly config: TrackerConfig;
  readonly progress: ProgressMap;
}

/** The starting point of a change. New members are probed from `lastIndex`, the end of the local log. */
export interface ChangeBase {
  readonly tracker: Tracker;
  readonly lastIndex: number;
}

interface Draft {
  readonly base: ChangeBase;
  readonly incoming: Set<MemberId>;
  readonly outgoing: Set<MemberId>;
  readonly learners: Set<MemberId>;
  readonly learnersNext: Set<MemberId>;
  readonly progress: Map<MemberId, Progress>;
}

/** Throws FAILED_PRECONDITION when the change is invalid for the configuration. */
export function applyChange(base: ChangeBase, change: ConfChange): ChangedConfig {
  const step = stepOfChange(change);
  switch (step.kind) {
    case 'leave-joint':
      return leaveJoint(base);
    case 'enter-joint':
      return enterJoint(base, step.autoLeave, change.changes);
    case 'simple':
      return applySimpleChange(base, change.changes);
    default:
      return unreachable(step);
  }
}

/** Applies changes that replace at most one voter. Throws FAILED_PRECONDITION otherwise, or when joint. */
export function applySimpleChange(base: ChangeBase, changes: readonly MemberChange[]): ChangedConfig {
  const { config } = base.tracker;
  if (isJoint(config)) throw refused("can't apply simple config change in joint config");
  const draft = openDraft(base);
  applyChanges(draft, changes);
  if (differenceSize(config.voters.incoming, draft.incoming) > 1) {
    throw refused('more than one voter changed without entering joint config');
  }
  return closeDraft(draft, false);
}

/** Enters a joint configuration, in which both the old and the new voters must agree. */
export function enterJoint(
  base: ChangeBase,
  autoLeave: boolean,
  changes: readonly MemberChange[],
): ChangedConfig {
  const { config } = base.tracker;
  if (isJoint(config)) throw refused('config is already joint');
  if (config.voters.incoming.size === 0) throw refused("can't make a zero-voter config joint");
  const draft = openDraft(base);
  for (const id of draft.incoming) draft.outgoing.add(id);
  applyChanges(draft, changes);
  return closeDraft(draft, autoLeave);
}

/** Leaves a joint configuration: the new voters decide alone, and demoted voters become learners. */
export function leaveJoint(base: ChangeBase): ChangedConfig {
  if (!isJoint(base.tracker.config)) throw refused("can't leave a non-joint config");
  const draft = openDraft(base);
  for (const id of draft.learnersNext) {
    draft.learners.add(id);
    setLearner(draft, id, true);
  }
  draft.learnersNext.clear();
  for (const id of draft.outgoing) {
    if (!draft.incoming.has(id) && !draft.learners.has(id)) draft.progress.delete(id);
  }
  draft.outgoing.clear();
  return closeDraft(draft, false);
}

/** Restores the configuration of a snapshot or of the storage, with every member probed from `lastIndex`. */
export function restoreConfig(base: ChangeBase, state: ConfState): ChangedConfig {
  const draft: Draft = {
    base,
    incoming: new Set(state.voters),
    outgoing: new Set(state.votersOutgoing),
    learners: new Set(state.learners),
    learnersNext: new Set(state.learnersNext),
    progress: new Map(),
  };
  for (const id of [...draft.incoming, ...draft.outgoing, ...draft.learners]) {
    if (!draft.progress.has(id)) draft.progress.set(id, newProgress(base, draft.learners.has(id)));
  }
  return closeDraft(draft, state.autoLeave);
}

function openDraft(base: ChangeBase): Draft {
  const { config, progress } = base.tracker;
  return {
    base,
    incoming: new Set(config.voters.incoming),
    outgoing: new Set(config.voters.outgoing),
    learners: new Set(config.learners),
    learnersNext: new Set(config.learnersNext),
    progress: new Map(progress),
  };
}

function closeDraft(draft: Draft, autoLeave: boolean): ChangedConfig {
  const progress = new Map<MemberId, Progress>();
  for (const id of sortedIds(draft.progress.keys())) {
    const memberProgress = draft.progress.get(id);
    if (memberProgress !== undefined) progress.set(id, memberProgress);
  }
  const { incoming, outgoing, learners, learnersNext } = draft;
  const config = { voters: { incoming, outgoing }, learners, learnersNext, autoLeave };
  checkInvariants(config, progress);
  return { config, progress };
}

function applyChanges(draft: Draft, changes: readonly MemberChange[]): void {
  for (const { kind, memberId } of changes) {
    if (memberId === 0) continue;
    switch (kind) {
      case 'add-voter':
        makeVoter(draft, memberId);
        break;
      case 'add-learner':
        makeLearner(draft, memberId);
        break;
      case 'remove':
        removeMember(draft, memberId);
        break;
      case 'update':
        break;
      default:
        unreachable(kind);
    }
  }
  if (draft.incoming.size === 0) throw refused('removed all voters');
}

function makeVoter(draft: Draft, id: MemberId): void {
  if (draft.progress.has(id)) setLearner(draft, id, false);
  else draft.progress.set(id, newProgress(draft.base, false));
  draft.learners.delete(id);
  draft.learnersNext.delete(id);
  draft.incoming.add(id);
}

function makeLearner(draft: Draft, id: MemberId): void {
  const existing = draft.progress.get(id);
  if (existing?.isLearner === true) return;
  removeMember(draft, id);
  draft.progress.set(id, existing ?? newProgress(draft.base, true));
  // A voter of the outgoing configuration can only become a learner after the joint configuration is left.
  if (draft.outgoing.has(id)) {
    draft.learnersNext.add(id);
  } else {
    draft.learners.add(id);
    setLearner(draft, id, true);
  }
}

function removeMember(draft: Draft, id: MemberId): void {
  draft.incoming.delete(id);
  draft.learners.delete(id);
  draft.learnersNext.delete(id);
  // An outgoing voter still counts, so replication to it must continue.
  if (!draft.outgoing.has(id)) draft.progress.delete(id);
}

function setLearner(draft: Draft, id: MemberId, isLearner: boolean): void {
  const progress = draft.progress.get(id);
  assert(progress !== undefined, `member ${id} has a progress`);
  // A copy, because the change may still be refused and the original belongs to the tracker.
  if (progress.isLearner !== isLearner) draft.progress.set(id, { ...progress, isLearner });
}

function newProgress(base: ChangeBase, isLearner: boolean): Progress {
  return createProgress({
    match: 0,
    // Start at the end of the log: the response to the first probe says where to continue.
    next: Math.max(base.lastIndex, 1),
    isLearner,
    // Otherwise the next quorum check would count a member that had no time to respond as inactive.
    isRecentlyActive: true,
    maxInflightMessages: base.tracker.maxInflightMessages,
    maxInflightBytes: base.tracker.maxInflightBytes,
  });
}

function differenceSize(left: ReadonlySet<MemberId>, right: ReadonlySet<MemberId>): number {
  let size = 0;
  for (const id of left) if (!right.has(id)) size++;
  for (const id of right) if (!left.has(id)) size++;
  return size;
}

/** Throws INTERNAL when the configuration and the members' progress are inconsistent. */
export function checkInvariants(config: TrackerConfig, progress: ProgressMap): void {
  const { incoming, outgoing } = config.voters;
  for (const id of [...incoming, ...outgoing, ...config.learners, ...config.learnersNext]) {
    assert(progress.has(id), `member ${id} has a progress`);
  }
  for (const id of progress.keys()) {
    const isKnown = incoming.has(id) || outgoing.has(id) || config.learners.has(id);
    assert(isKnown, `member ${id} of the progress is in the configuration`);
  }
  for (const id of config.learnersNext) {
    assert(outgoing.has(id), `member ${id} is demoted from the outgoing configuration`);
    assert(!incoming.has(id), `member ${id} is not demoted and kept at once`);
    assert(progress.get(id)?.isLearner === false, `member ${id} is a voter until the demotion`);
  }
  for (const id of config.learners) {
    assert(!incoming.has(id) && !outgoing.has(id), `member ${id} is not learner and voter at once`);
    assert(progress.get(id)?.isLearner === true, `member ${id} is marked as a learner`);
  }
  if (!isJoint(config)) {
    assert(config.learnersNext.size === 0, 'nobody is to be demoted outside of a joint configuration');
    assert(!config.autoLeave, 'only a joint configuration can be left');
  }
}

function refused(message: string): SkepError {
  return new SkepError('FAILED_PRECONDITION', message, {
    help: 'wait until the previous change is applied, then try again',
  });
}
