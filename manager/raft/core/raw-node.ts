import { assert } from '../../../lib/errors.ts';
import { type ConfChange, encodeConfChange } from './confchange.ts';
import { type Entry, type EntryType, type MemberId, totalEntryBytes } from './entry.ts';
import {
  acceptApplying,
  acceptUnstable,
  hasNextCommitted,
  hasNextUnstable,
  hasUnstableEntries,
  lastEntryId,
  nextCommitted,
  nextUnstableEntries,
  nextUnstableSnapshot,
} from './log/raft-log.ts';
import { applyConfChange } from './membership.ts';
import {
  type ConfState,
  type HardState,
  isEmptyHardState,
  isLocalMessage,
  isResponseMessage,
  isSameHardState,
  isStorageThread,
  LOCAL_APPEND_THREAD,
  LOCAL_APPLY_THREAD,
  type Message,
  type MessageFields,
  makeMessage,
  type ReadState,
  type Snapshot,
  type SoftState,
} from './message.ts';
import { stepRaft, tickRaft } from './raft.ts';
import { hardStateOf, type RaftState, type StepOutcome, softStateOf } from './state.ts';
import { type RaftStatus, statusOf } from './status.ts';

/**
 * The work to do now. Unless `asyncStorageWrites` is set, in this order: write `snapshot`, `hardState` and `entries`;
 * sync if `mustSync`, or if there is a snapshot; send `messages`; apply `snapshot` and `committedEntries`; then call
 * `advance()`. A leader may send its MsgApp before the write is done.
 */
export interface Ready {
  /** Undefined when unchanged, as is `hardState`. */
  readonly softState: SoftState | undefined;
  readonly hardState: HardState | undefined;
  /** Reads that may be answered once their index is applied. */
  readonly readStates: readonly ReadState[];
  /** Entries to write; they replace the end of the log from their first index on. */
  readonly entries: readonly Entry[];
  /** To be written, and to replace the application's state, before anything else is applied. */
  readonly snapshot: Snapshot | undefined;
  /** To be applied in order; configuration changes with `applyConfChange`. */
  readonly committedEntries: readonly Entry[];
  readonly messages: readonly Message[];
  /** Entries, term or vote changed: they must be synced to disk before `messages` are sent. */
  readonly mustSync: boolean;
}

/**
 * One cluster member as a deterministic state machine: input by calls, output by `ready()`. It never waits, reads a
 * clock or creates random numbers. Calls must not overlap. With `asyncStorageWrites` there is no `advance()`. Instead
 * `messages` contains MsgStorageAppend for LOCAL_APPEND_THREAD and MsgStorageApply for LOCAL_APPLY_THREAD, each type to
 * be processed in order; when one is done, its `responses` are delivered, those for this member by `step`. All other
 * messages may be sent at once. A snapshot in MsgStorageAppend also replaces the application's state; entries up to its
 * index that still wait to be applied are then skipped.
 */
export interface RawNode {
  tick(): void;
  /** Handles a message from another member or from the storage. */
  step(message: Message): StepOutcome;
  campaign(): void;
  /** Proposes entries to the leader, here or elsewhere. Even `accepted` entries may still be lost. */
  propose(...payloads: readonly Uint8Array[]): StepOutcome;
  proposeConfChange(change: ConfChange, type?: Exclude<EntryType, 'EntryNormal'>): StepOutcome;
  /**
   * Must be called for each committed configuration change. Returns the configuration to store in snapshots. Returns
   * undefined if a snapshot from the leader already covers the entry; take no local snapshot until it is applied.
   */
  applyConfChange(entry: Entry): ConfState | undefined;
  /** Requests a ReadState with this unique, non-empty `context`. It may get lost: then ask again. */
  readIndex(context: string): StepOutcome;
  /** Asks the leader to transfer leadership to that voter. */
  transferLeader(transferee: MemberId): StepOutcome;
  /** Forgets the leader until its next message, so that this member votes for the next candidate. */
  forgetLeader(): StepOutcome;
  /** Reports that the last message to that member was not delivered. */
  reportUnreachable(id: MemberId): void;
  reportSnapshot(id: MemberId, isDelivered: boolean): void;
  reportDisk(isHanging: boolean): void;
  hasReady(): boolean;
  /** Must not be called again before `advance()`. */
  ready(): Ready;
  advance(): void;
  status(): RaftStatus;
}

/** The caller may still read the state, but must not change it. */
export function rawNodeOf(state: RaftState): RawNode {
  const output = createOutput(state);
  const { id } = state.settings;
  const local = (message: MessageFields): StepOutcome =>
    stepRaft(state, makeMessage(message, message.from ?? id));
  return {
    tick: () => tickRaft(state),
    step: (message) => {
      const isFromStorage = isStorageThread(message.from);
      if (isLocalMessage(message.type) && !isFromStorage) return 'local-message';
      const isUnknownPeer = !isFromStorage && !state.tracker.progress.has(message.from);
      if (isResponseMessage(message.type) && isUnknownPeer) return 'peer-not-found';
      return stepRaft(state, message);
    },
    campaign: () => {
      local({ type: 'MsgHup' });
    },
    propose: (...payloads) =>
      local({ type: 'MsgProp', entries: payloads.map((data) => proposal('EntryNormal', data)) }),
    proposeConfChange: (change, type = 'EntryConfChangeV2') =>
      local({ type: 'MsgProp', entries: [proposal(type, encodeConfChange(change))] }),
    applyConfChange: (entry) => applyConfChange(state, entry),
    readIndex: (context) => {
      assert(context !== '', 'a read has a context');
      return local({ type: 'MsgReadIndex', context });
    },
    transferLeader: (transferee) => local({ type: 'MsgTransferLeader', from: transferee }),
    forgetLeader: () => local({ type: 'MsgForgetLeader' }),
    reportUnreachable: (from) => {
      local({ type: 'MsgUnreachable', from });
    },
    reportSnapshot: (from, isDelivered) => {
      local({ type: 'MsgSnapStatus', from, reject: !isDelivered });
    },
    reportDisk: (isHanging) => {
      state.isDiskHanging = isHanging;
    },
    ...output,
    status: () => statusOf(state),
  };
}

function proposal(type: EntryType, data: Uint8Array): Entry {
  return { term: 0, index: 0, type, data };
}

/** Creates the methods that return the work to do. They remember what the last `Ready` contained. */
function createOutput(state: RaftState): Pick<RawNode, 'hasReady' | 'ready' | 'advance'> {
  let softState = softStateOf(state);
  let hardState = hardStateOf(state);
  /** Messages of this member to itself, which are due when the work of the last `Ready` is done. */
  let messagesOnAdvance: readonly Message[] = [];
  let awaitsAdvance = false;
  const isAsync = state.settings.asyncStorageWrites;
  // Entries may be applied before they are on disk only if both happen within the same Ready.
  const allowUnstable = !isAsync;

  const hasNewSoftState = (): boolean => softState.lead !== state.lead || softState.role !== state.role;

  const describeReady = (): Ready => {
    const nextHardState = hardStateOf(state);
    const entries = nextUnstableEntries(state.log.unstable);
    return {
      softState: hasNewSoftState() ? softStateOf(state) : undefined,
      hardState: isSameHardState(nextHardState, hardState) ? undefined : nextHardState,
      readStates: state.readStates,
      entries,
      snapshot: nextUnstableSnapshot(state.log.unstable),
      committedEntries: nextCommitted(state.log, allowUnstable),
      messages: state.messages,
      mustSync:
        entries.length > 0 || nextHardState.term !== hardState.term || nextHardState.vote !== hardState.vote,
    };
  };

  const accept = (ready: Ready): void => {
    softState = ready.softState ?? softState;
    hardState = ready.hardState ?? hardState;
    state.readStates = [];
    state.messages = [];
    state.messagesAfterAppend = [];
    acceptUnstable(state.log.unstable);
    const last = ready.committedEntries.at(-1);
    if (last !== undefined) {
      acceptApplying(state.log, last.index, totalEntryBytes(ready.committedEntries), allowUnstable);
    }
  };

  return {
    hasReady: () =>
      hasNewSoftState() ||
      state.messages.length > 0 ||
      state.messagesAfterAppend.length > 0 ||
      hasNextUnstable(state.log) ||
      hasNextCommitted(state.log, allowUnstable) ||
      state.readStates.length > 0 ||
      hasNewHardState(state, hardState),
    ready: () => {
      assert(!awaitsAdvance, 'advance() is called before the next ready()');
      const work = describeReady();
      const { messagesAfterAppend } = state;
      const stored = storageResponse(state, work.snapshot);
      if (isAsync) {
        const messages = [...work.messages, ...storageMessages(state, work, messagesAfterAppend, stored)];
        accept(work);
        return { ...work, messages };
      }
      const { id } = state.settings;
      messagesOnAdvance = [
        ...messagesAfterAppend.filter((message) => message.to === id),
        ...(stored === undefined ? [] : [stored]),
        ...(work.committedEntries.length === 0 ? [] : [applyResponse(state, work.committedEntries)]),
      ];
      awaitsAdvance = true;
      accept(work);
      return {
        ...work,
        messages: [...work.messages, ...messagesAfterAppend.filter((message) => message.to !== id)],
      };
    },
    advance: () => {
      assert(!isAsync, 'advance() is not used with asynchronous storage');
      awaitsAdvance = false;
      const messages = messagesOnAdvance;
      messagesOnAdvance = [];
      for (const message of messages) stepRaft(state, message);
    },
  };
}

function hasNewHardState(state: RaftState, known: HardState): boolean {
  const next = hardStateOf(state);
  return !isEmptyHardState(next) && !isSameHardState(next, known);
}

/**
 * Returns the message that this member gets when the write is done; undefined when none is needed. The message names
 * the last entry of the whole log, not of this write. When several writes are in progress, the response to the last one
 * therefore covers the earlier ones, even if their entries were replaced and later written again.
 */
function storageResponse(state: RaftState, snapshot: Snapshot | undefined): Message | undefined {
  const hasEntries = hasUnstableEntries(state.log);
  if (!hasEntries && snapshot === undefined) return undefined;
  const last = hasEntries ? lastEntryId(state.log) : { term: 0, index: 0 };
  return makeMessage({
    type: 'MsgStorageAppendResp',
    to: state.settings.id,
    from: LOCAL_APPEND_THREAD,
    // The message is ignored in a later term, because the entries may have been replaced by then.
    term: state.term,
    index: last.index,
    logTerm: last.term,
    snapshot,
  });
}

/** Returns the message that this member gets when the application has applied the entries. */
function applyResponse(state: RaftState, entries: readonly Entry[]): Message {
  return makeMessage({
    type: 'MsgStorageApplyResp',
    to: state.settings.id,
    from: LOCAL_APPLY_THREAD,
    entries,
  });
}

/** Messages to other members that must wait until the work is on disk are attached as `responses`. */
function storageMessages(
  state: RaftState,
  work: Ready,
  messagesAfterAppend: readonly Message[],
  stored: Message | undefined,
): readonly Message[] {
  const { id } = state.settings;
  const { hardState, entries, snapshot, committedEntries } = work;
  const messages: Message[] = [];
  const hasWrites = entries.length > 0 || hardState !== undefined || snapshot !== undefined;
  if (hasWrites || messagesAfterAppend.length > 0) {
    messages.push(
      makeMessage({
        type: 'MsgStorageAppend',
        to: LOCAL_APPEND_THREAD,
        from: id,
        entries,
        snapshot,
        ...hardState,
        responses: stored === undefined ? messagesAfterAppend : [...messagesAfterAppend, stored],
      }),
    );
  }
  if (committedEntries.length > 0) {
    messages.push(
      makeMessage({
        type: 'MsgStorageApply',
        to: LOCAL_APPLY_THREAD,
        from: id,
        entries: committedEntries,
        responses: [applyResponse(state, committedEntries)],
      }),
    );
  }
  return messages;
}
