import { type Entry, type EntryId, type MemberId, NO_MEMBER } from './entry.ts';

/** A configuration as stored in snapshots and on disk. All lists are sorted. */
export interface ConfState {
  readonly voters: readonly MemberId[];
  /** Voters of the outgoing half of a joint configuration; otherwise empty. */
  readonly votersOutgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
  /** Outgoing voters that become learners when the joint configuration is left. */
  readonly learnersNext: readonly MemberId[];
  readonly autoLeave: boolean;
}

export const EMPTY_CONF_STATE: ConfState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

/** Reports whether `id` is a member. `learnersNext` are outgoing voters too, so three lists are enough. */
export function namesMember({ voters, learners, votersOutgoing }: ConfState, id: MemberId): boolean {
  return voters.includes(id) || learners.includes(id) || votersOutgoing.includes(id);
}

/** The application's state at an entry. The core only reads the metadata. */
export interface Snapshot {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
  /** Application data; may be empty when the state is sent separately. */
  readonly data: Uint8Array;
}

/** The state that must be on disk before any response that depends on it is sent (Raft thesis, section 3.8). */
export interface HardState {
  readonly term: number;
  readonly vote: MemberId;
  readonly commit: number;
}

export const EMPTY_HARD_STATE: HardState = { term: 0, vote: NO_MEMBER, commit: 0 };

export function isSameHardState(left: HardState, right: HardState): boolean {
  return left.term === right.term && left.vote === right.vote && left.commit === right.commit;
}

export function isEmptyHardState(state: HardState): boolean {
  return isSameHardState(state, EMPTY_HARD_STATE);
}

export type RoleName = 'StateFollower' | 'StatePreCandidate' | 'StateCandidate' | 'StateLeader';

/** State for display and routing that need not survive a restart. */
export interface SoftState {
  readonly lead: MemberId;
  readonly role: RoleName;
}

/** The application may answer the read named by `context` once it has applied `index`. */
export interface ReadState {
  readonly index: number;
  readonly context: string;
}

export type MessageType =
  | 'MsgHup'
  | 'MsgBeat'
  | 'MsgProp'
  | 'MsgApp'
  | 'MsgAppResp'
  | 'MsgVote'
  | 'MsgVoteResp'
  | 'MsgSnap'
  | 'MsgHeartbeat'
  | 'MsgHeartbeatResp'
  | 'MsgUnreachable'
  | 'MsgSnapStatus'
  | 'MsgCheckQuorum'
  | 'MsgTransferLeader'
  | 'MsgTimeoutNow'
  | 'MsgReadIndex'
  | 'MsgReadIndexResp'
  | 'MsgPreVote'
  | 'MsgPreVoteResp'
  | 'MsgStorageAppend'
  | 'MsgStorageAppendResp'
  | 'MsgStorageApply'
  | 'MsgStorageApplyResp'
  | 'MsgForgetLeader';

/** A message between members, or from a member to itself. `type` determines which fields are used. */
export interface Message {
  readonly type: MessageType;
  readonly to: MemberId;
  readonly from: MemberId;
  /** 0 in messages without a term: proposals, read requests and local messages. */
  readonly term: number;
  /** MsgApp: term of the entry before `entries`. Votes: term of the last entry. */
  readonly logTerm: number;
  /** MsgApp: index of the entry before `entries`. MsgAppResp: the last index held, or the refused one. */
  readonly index: number;
  readonly commit: number;
  /** Only in MsgStorageAppend, where term, vote and commit are a hard state. */
  readonly vote: MemberId;
  readonly reject: boolean;
  /** In a refused MsgApp: the highest index at which the logs can match. */
  readonly rejectHint: number;
  /** In a refused vote: the last entry that the voter knows to be committed. */
  readonly voterCommit: EntryId | undefined;
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | undefined;
  /** Identifies a read; in a vote request, CAMPAIGN_TRANSFER or empty. */
  readonly context: string;
  /** Only in messages to the storage: delivered once the requested work is durable or applied. */
  readonly responses: readonly Message[];
}

/** In a vote request: the leader itself asked for this election, so its lease does not prevent it. */
export const CAMPAIGN_TRANSFER = 'CampaignTransfer';

/** Target of MsgStorageAppend: the writer of the log. */
export const LOCAL_APPEND_THREAD: MemberId = -1;

/** Target of MsgStorageApply: the component that applies committed entries. */
export const LOCAL_APPLY_THREAD: MemberId = -2;

/** Reports whether `id` is one of the two local targets. */
export function isStorageThread(id: MemberId): boolean {
  return id === LOCAL_APPEND_THREAD || id === LOCAL_APPLY_THREAD;
}

/** The input of `makeMessage`: the type, and any other fields that are not zero. */
export type MessageFields = Partial<Message> & Pick<Message, 'type'>;

/** Creates a message with zero values for missing fields. Giving all messages one shape keeps V8 fast. */
export function makeMessage(
  fields: MessageFields,
  from: MemberId = fields.from ?? NO_MEMBER,
  term: number = fields.term ?? 0,
): Message {
  return {
    type: fields.type,
    to: fields.to ?? NO_MEMBER,
    from,
    term,
    logTerm: fields.logTerm ?? 0,
    index: fields.index ?? 0,
    commit: fields.commit ?? 0,
    vote: fields.vote ?? NO_MEMBER,
    reject: fields.reject ?? false,
    rejectHint: fields.rejectHint ?? 0,
    voterCommit: fields.voterCommit,
    entries: fields.entries ?? NO_ENTRIES,
    snapshot: fields.snapshot,
    context: fields.context ?? '',
    responses: fields.responses ?? NO_MESSAGES,
  };
}

const NO_ENTRIES: readonly Entry[] = [];
const NO_MESSAGES: readonly Message[] = [];

const LOCAL_TYPES: ReadonlySet<MessageType> = new Set<MessageType>([
  'MsgHup',
  'MsgBeat',
  'MsgUnreachable',
  'MsgSnapStatus',
  'MsgCheckQuorum',
  'MsgStorageAppend',
  'MsgStorageAppendResp',
  'MsgStorageApply',
  'MsgStorageApplyResp',
]);

const RESPONSE_TYPES: ReadonlySet<MessageType> = new Set<MessageType>([
  'MsgAppResp',
  'MsgVoteResp',
  'MsgHeartbeatResp',
  'MsgUnreachable',
  'MsgReadIndexResp',
  'MsgPreVoteResp',
  'MsgStorageAppendResp',
  'MsgStorageApplyResp',
]);

/** Reports whether only the member itself may send this type; such messages from the network are refused. */
export function isLocalMessage(type: MessageType): boolean {
  return LOCAL_TYPES.has(type);
}

/** Reports whether the type is a response, which is only valid from a member of the configuration. */
export function isResponseMessage(type: MessageType): boolean {
  return RESPONSE_TYPES.has(type);
}

export function voteResponseType(type: 'MsgVote' | 'MsgPreVote'): 'MsgVoteResp' | 'MsgPreVoteResp' {
  return type === 'MsgVote' ? 'MsgVoteResp' : 'MsgPreVoteResp';
}
