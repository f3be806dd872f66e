import type { SkepError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import type { RaftMessage } from '../../../proto/raft-messages.ts';
import { leaderReplaced } from '../../store/replica.ts';
import { confChangeOf } from '../core/confchange.ts';
import { type Entry, type EntryId, type MemberId, NO_DATA, NO_MEMBER, payloadBytes } from '../core/entry.ts';
import type { MemoryStorage } from '../core/log/memory-storage.ts';
import { lastIndex } from '../core/log/raft-log.ts';
import {
  type ConfState,
  LOCAL_APPEND_THREAD,
  LOCAL_APPLY_THREAD,
  type Message,
  makeMessage,
  type Snapshot,
} from '../core/message.ts';
import { createRaft } from '../core/raft.ts';
import { type RawNode, type Ready, rawNodeOf } from '../core/raw-node.ts';
import type { RaftState } from '../core/state.ts';
import { keyRingOf } from '../keys/key-ring.ts';
import type { MemberAddress } from '../snapshot-envelope.ts';
import { openSnapshot } from '../snapshot-file.ts';
import { type NumberedEntry, packBatch, unpackProposals } from './core/committed-batch.ts';
import { watchDisk } from './core/disk-watch.ts';
import { createKeyRotation, type KeyRotation } from './key-rotation.ts';
import type { MemberData } from './member-data.ts';
import {
  type ChangeContext,
  createPendingEntries,
  createRequestHandler,
  leadershipLost,
  notProposed,
  type PendingEntries,
  type RequestHandler,
  type WaitingRequest,
} from './member-requests.ts';
import type { Outbox } from './outbox.ts';
import { createOwnSnapshots, lowestMatch, type OwnSnapshots } from './own-snapshots.ts';
import { createPeerSender, type PeerSender } from './peer-sender.ts';
import { createReadBatches, type ReadBatches } from './reads.ts';
import {
  type ApplicationChannel,
  createApplicationChannel,
  createReceivedSnapshots,
  type ReceivedSnapshot,
  type ReceivedSnapshots,
} from './snapshots.ts';
import {
  type EventLoopDelay,
  type FromConsensus,
  type MemberSettings,
  type ToConsensus,
  toPlainError,
} from './thread-messages.ts';
import { createReadyLoop, createWriteQueue, type ReadyLoop, type WriteQueue } from './write-queue.ts';

/** An election starts after 10 to 20 ticks without a leader. */
const ELECTION_TICKS = 10;
const HEARTBEAT_TICKS = 1;
/** After this time without heartbeats, a member begins to check whether the leader still accepts connections. */
const SILENT_LEADER_TICKS = 2;
/** When the leader's process has ended, each member starts an election after a random delay up to this limit. */
const MAX_ELECTION_DELAY_TICKS = 3;
const ELECTION_RETRY_TICKS = 2;
const MAX_MESSAGE_BYTES = 1024 * 1024;
const MAX_INFLIGHT_MESSAGES = 256;
const MAX_UNCOMMITTED_BYTES = 64 * 1024 * 1024;
const MAX_COMMITTED_BYTES_PER_READY = 4 * 1024 * 1024;

export interface ConsensusOptions {
  readonly settings: MemberSettings;
  readonly data: MemberData;
  readonly outbox: Outbox;
  readonly log: Log;
  /** Differs for each start of each member. */
  readonly startId: string;
  readonly random: () => number;
  readonly eventLoopDelay: () => EventLoopDelay;
  readonly post: (message: FromConsensus, transfer?: readonly ArrayBuffer[]) => void;
  /** Called when the member cannot continue. */
  readonly onFailure: (thrown: unknown) => void;
}

/**
 * The work of the consensus thread, without its connections: passes messages, ticks and requests to the Raft core, and
 * does what the core returns: write the log, send messages, and apply committed entries.
 */
export interface Consensus {
  tick(): void;
  receive(messages: readonly RaftMessage[]): void;
  /** Handles a received snapshot and removes it if it is not needed. */
  receiveSnapshot(received: ReceivedSnapshot): void;
  /** Resolves once the application has restored the state from disk. */
  restored(): Promise<void>;
  /** Reports that messages to a member were lost. */
  reportUnreachable(id: MemberId): void;
  /** Reports that the process of a member has ended. If it was the leader, an election follows soon. */
  reportEnded(id: MemberId): void;
  /** Returns the common name in the certificate of a member, if known. */
  commonNameOf(id: MemberId): string | undefined;
  handle(message: ToConsensus): void;
  /** Resolves once all pending work is written. */
  stop(): Promise<void>;
}

/** A running member: first its state, then its components. */
interface RunningMember {
  readonly id: MemberId;
  readonly core: RaftState;
  readonly storage: MemoryStorage;
  readonly addresses: Map<MemberId, MemberAddress>;
  /** The requests that wait until their log entry is applied. */
  readonly pending: PendingEntries;
  /** For each batch that the application is applying: the messages that are due when the batch is applied. */
  readonly applying: (readonly Message[])[];
  confState: ConfState;
  /** The last entry passed to the application. */
  applied: EntryId;
  /** The term in which this member is the leader (0 when it is not), and whether the application knows. */
  localLeadership: { readonly term: number; readonly isAnnounced: boolean };
  /** The time until this member starts an election, because the leader's process has ended; 0 if none is planned. */
  ticksToElection: number;

  readonly node: RawNode;
  readonly loop: ReadyLoop;
  readonly peers: PeerSender;
  readonly writes: WriteQueue;
  readonly ownSnapshots: OwnSnapshots;
  readonly receivedSnapshots: ReceivedSnapshots;
  /** Sends messages to the application. A message waits while an earlier snapshot is being restored. */
  readonly application: ApplicationChannel;
  readonly reads: ReadBatches;
  readonly requests: RequestHandler;
  readonly keyRotation: KeyRotation;
}

export function createConsensus(options: ConsensusOptions): Consensus {
  const { data } = options;
  const member = createMember(options);
  const { core, node, loop, requests } = member;
  member.peers.setAddresses(member.addresses);
  if (data.snapshot !== undefined) member.application.restore(data.snapshot);
  // The only voter always wins, so it does not wait for an election timeout.
  if (isOnlyVoter(member.confState, member.id)) loop.run(() => node.campaign());
  const checkDisk = watchDisk(member, options.settings.tickMs, (isHanging) =>
    options.post({ kind: 'disk', isHanging }),
  );
  return {
    tick: () =>
      loop.run(() => {
        node.tick();
        checkDisk();
        void checkSilentLeader(member, options);
        tickPlannedElection(member);
        member.reads.tick();
        requests.completeTransfers();
        member.keyRotation.tick();
      }),
    receive: (messages) =>
      loop.run(() => {
        for (const message of messages) node.step(toCore(message));
      }),
    receiveSnapshot: ({ message, staged }) => {
      const { snapshot } = message;
      loop.run(() => {
        if (snapshot === undefined) return;
        node.step(makeMessage({ ...message, snapshot: { ...snapshot, data: NO_DATA } }));
      });
      member.receivedSnapshots.keep(staged, loop.isStopped() ? undefined : core.log.unstable.snapshot);
    },
    restored: member.application.idle,
    reportUnreachable: (id) => loop.run(() => node.reportUnreachable(id)),
    reportEnded: (id) =>
      loop.run(() => {
        if (core.lead === id) planElection(member, options);
      }),
    commonNameOf: (id) => member.addresses.get(id)?.commonName,
    handle: (message) => loop.run(() => handle(member, message)),
    stop: () => stopMember(member),
  };
}

/** Creates all components, which do nothing before the first input. */
function createMember(options: ConsensusOptions): RunningMember {
  const { settings, data, log } = options;
  const { id, folder, key } = settings;
  const { storage, diskLog } = data;
  const core = createCore(options, () => member.ownSnapshots.request());
  const node = rawNodeOf(core);
  const addresses = new Map(data.addresses);
  const pending = createPendingEntries();
  const loop = createReadyLoop(
    () => processReady(member),
    // `onFailure` ends this thread, so close the files of snapshots first.
    (thrown) => void member.application.stop().finally(() => options.onFailure(thrown)),
  );
  const application = createApplicationChannel(options.post, loop.fail);
  const { post } = application;
  const peers = createPeerSender({
    outbox: options.outbox,
    log,
    openSnapshot: (index) => openSnapshot(folder, key, index),
    onSnapshotSent: (to, isDelivered) => loop.run(() => node.reportSnapshot(to, isDelivered)),
    run: loop.run,
  });
  const writes = createWriteQueue({
    diskLog,
    storage,
    isSending: peers.isSendingEntries,
    saveSnapshot: (snapshot) => installSnapshot(member, snapshot),
    onDone: (work) =>
      loop.run(() => {
        for (const { responses } of work) deliver(member, responses);
      }),
    onFailure: loop.fail,
  });
  const { startSegment } = writes;
  const ownSnapshots = createOwnSnapshots({
    settings,
    diskLog,
    storage,
    log,
    requestState: () => post({ kind: 'take-snapshot' }),
    onPartDone: () => post({ kind: 'snapshot-more' }),
    startSegment,
    lowestMatch: () => lowestMatch(core),
  });
  const reads = createReadBatches({
    contextPrefix: `${id}.${options.startId}`,
    ask: (context) => void node.readIndex(context),
    onConfirmed: (readIds, index) => post({ kind: 'read-confirmed', readIds, index }),
  });
  const measurements = { eventLoopDelay: options.eventLoopDelay, diskWriteSeconds: diskLog.writeSeconds };
  const requests = createRequestHandler({ core, node, storage, pending, addresses, ...measurements, post });
  const keyRotation = createKeyRotation({
    folder,
    keyRing: keyRingOf(key),
    log,
    startSegment,
    requestSnapshot: ownSnapshots.requestReplacement,
    removeCovered: () => diskLog.removeThrough(storage.snapshot()?.index ?? 0),
    onDone: (requestId) => requests.answer(requestId),
  });
  const member: RunningMember = {
    id,
    core,
    storage,
    addresses,
    pending,
    applying: [],
    confState: data.confState,
    applied: { index: data.appliedIndex, term: storage.term(data.appliedIndex) ?? 0 },
    localLeadership: { term: 0, isAnnounced: false },
    ticksToElection: 0,
    node,
    loop,
    peers,
    writes,
    ownSnapshots,
    receivedSnapshots: createReceivedSnapshots(settings, ownSnapshots.saveReceived),
    application,
    reads,
    requests,
    keyRotation,
  };
  return member;
}

/** Most settings of the core are the same on all members. */
function createCore({ settings, data, random }: ConsensusOptions, onSnapshotOutdated: () => void): RaftState {
  return createRaft({
    id: settings.id,
    storage: data.storage,
    random,
    electionTicks: ELECTION_TICKS,
    heartbeatTicks: HEARTBEAT_TICKS,
    applied: data.appliedIndex,
    maxMessageBytes: MAX_MESSAGE_BYTES,
    maxInflightMessages: MAX_INFLIGHT_MESSAGES,
    maxUncommittedBytes: MAX_UNCOMMITTED_BYTES,
    maxCommittedBytesPerReady: MAX_COMMITTED_BYTES_PER_READY,
    preVote: true,
    checkQuorum: true,
    stepDownOnRemoval: true,
    disableProposalForwarding: true,
    asyncStorageWrites: true,
    trace: (event) => {
      if (event.kind === 'snapshot-outdated') onSnapshotOutdated();
    },
  });
}

function isOnlyVoter({ voters, votersOutgoing }: ConfState, id: MemberId): boolean {
  return voters.length === 1 && voters[0] === id && votersOutgoing.length === 0;
}

async function stopMember(member: RunningMember): Promise<void> {
  member.loop.stop();
  member.peers.stop();
  await Promise.all([member.application.stop(), member.writes.idle()]);
  await member.ownSnapshots.stop();
  await member.keyRotation.stop();
}

function handle(member: RunningMember, message: ToConsensus): void {
  const { ownSnapshots, requests } = member;
  if (message.kind === 'propose') propose(member, message.firstProposal, unpackProposals(message));
  else if (message.kind === 'compare-disks') member.node.propose(NO_DATA);
  else if (message.kind === 'read') member.reads.add(message.readId);
  else if (message.kind === 'applied') deliver(member, member.applying.splice(0, message.batches).flat());
  else if (message.kind === 'snapshot-part') ownSnapshots.add(message.part);
  else if (message.kind === 'snapshot-end') ownSnapshots.end();
  else if (message.kind === 'restored-part') member.application.onPartProcessed();
  else if (message.request.kind === 'rotate-key') {
    member.keyRotation.begin(message.requestId, message.request.key);
  } else requests.handle(message.requestId, message.request);
}

function propose(member: RunningMember, firstProposal: number, payloads: readonly Uint8Array[]): void {
  const { core, node, pending } = member;
  const firstIndex = lastIndex(core.log) + 1;
  const outcome = node.propose(...payloads);
  const requests = payloads.map(
    (_, position): WaitingRequest => ({ kind: 'proposal', proposal: firstProposal + position }),
  );
  if (outcome !== 'accepted') return void rejectRequests(member, requests, notProposed(outcome));
  for (const [position, request] of requests.entries()) {
    pending.add({ index: firstIndex + position, term: core.term }, request);
  }
}

/** Converts a received message. Its snapshot is dropped, because snapshots arrive through `receiveSnapshot`. */
function toCore(message: RaftMessage): Message {
  return makeMessage({ ...message, snapshot: undefined });
}

function processReady(member: RunningMember): void {
  const { node, loop, peers, reads } = member;
  while (!loop.isStopped() && node.hasReady()) {
    const ready = node.ready();
    for (const message of ready.messages) route(member, message);
    updateRole(member, ready);
    reads.confirm(ready.readStates);
  }
  peers.flush();
  beginSnapshotWhenDue(member);
}

function route(member: RunningMember, message: Message): void {
  if (message.to === LOCAL_APPEND_THREAD) member.writes.push(message);
  else if (message.to === LOCAL_APPLY_THREAD) applyCommitted(member, message);
  else member.peers.send(message);
}

/** Delivers the `responses` that the core attached to a piece of work, because that work is done now. */
function deliver({ id, node, peers }: RunningMember, responses: readonly Message[]): void {
  for (const message of responses) {
    if (message.to === id) node.step(message);
    else peers.send(message);
  }
}

/** Applies committed membership changes, and passes all other committed entries to the application. */
function applyCommitted(member: RunningMember, { entries, responses }: Message): void {
  const numbered: NumberedEntry[] = [];
  for (const entry of entries) {
    if (entry.type !== 'EntryNormal') changeMembers(member, entry);
    const proposal = completeRequest(member, entry);
    if (entry.type === 'EntryNormal' && entry.data.byteLength > 0) numbered.push({ entry, proposal });
  }
  const { index, term } = entries.at(-1) ?? member.applied;
  member.applied = { index, term };
  member.ownSnapshots.count(entries.length, payloadBytes(entries));
  member.applying.push(responses);
  const batch = packBatch(numbered, index);
  member.application.post(batch, [batch.bytes.buffer as ArrayBuffer]);
  announceLeadership(member);
}

/**
 * Completes the request that waits for the entry. A proposal is only complete once the application has applied it, so
 * its number is returned instead. Returns 0 in all other cases.
 */
function completeRequest(member: RunningMember, entry: Entry): number {
  const completed = member.pending.complete(entry);
  if (completed === undefined) return 0;
  const { request, isOwnEntry } = completed;
  if (!isOwnEntry) rejectRequests(member, [request], leaderReplaced());
  else if (request.kind === 'proposal') return request.proposal;
  else member.requests.answer(request.requestId);
  return 0;
}

function changeMembers(member: RunningMember, entry: Entry): void {
  const { node, addresses, peers } = member;
  member.confState = node.applyConfChange(entry) ?? member.confState;
  const change = confChangeOf(entry);
  for (const { kind, memberId } of change?.changes ?? []) if (kind === 'remove') addresses.delete(memberId);
  const text = Buffer.from(change?.context ?? NO_DATA).toString();
  if (text !== '') {
    const { memberId, address } = JSON.parse(text) as ChangeContext;
    addresses.set(memberId, address);
  }
  peers.setAddresses(addresses);
  // The others use a change only once they know that it is committed, and may be no quorum before. An entry tells them
  // at once, and makes the longest log one whose member knows.
  if (member.core.role === 'StateLeader') node.propose(NO_DATA);
}

/** Replaces the whole state of this member by a snapshot from the leader. */
async function installSnapshot(member: RunningMember, snapshot: Snapshot): Promise<void> {
  const saved = await member.receivedSnapshots.save(snapshot);
  member.confState = snapshot.confState;
  member.applied = { index: snapshot.index, term: snapshot.term };
  const { addresses, peers } = member;
  for (const [id, address] of Object.entries(saved.description.addresses)) addresses.set(Number(id), address);
  peers.setAddresses(addresses);
  member.application.restore(saved);
}

function beginSnapshotWhenDue(member: RunningMember): void {
  const { core, storage, applied, confState, addresses, ownSnapshots } = member;
  // Take no snapshot without any local state, or while one from the leader is being installed.
  if (applied.index === 0 || core.log.unstable.snapshot !== undefined || !ownSnapshots.isDue()) return;
  const latest = storage.snapshot()?.index ?? 0;
  if (applied.index < latest || (applied.index === latest && !ownSnapshots.mayReplaceLatest())) return;
  ownSnapshots.begin({ ...applied, confState, addresses: new Map(addresses) });
}

/** Tells the application when this member becomes leader or follower, or follows another leader. */
function updateRole(member: RunningMember, { softState }: Ready): void {
  const { core, pending, application } = member;
  const term = core.role === 'StateLeader' ? core.term : 0;
  const hasChanged = term !== member.localLeadership.term;
  if (hasChanged) {
    member.localLeadership = { term, isAnnounced: false };
    rejectRequests(member, pending.takeAll(), leadershipLost());
  }
  if (term === 0 && (hasChanged || softState !== undefined)) {
    application.post({ kind: 'leadership', isLeader: false, leader: core.lead, term: core.term });
  }
  announceLeadership(member);
  member.requests.completeTransfers();
}

/**
 * Tells the application that this member is the leader, once an entry of its own term is applied: only then does the
 * application have everything that earlier leaders committed.
 */
function announceLeadership(member: RunningMember): void {
  const { id, applied, application } = member;
  const { term, isAnnounced } = member.localLeadership;
  if (isAnnounced || term === 0 || applied.term !== term) return;
  member.localLeadership = { term, isAnnounced: true };
  application.post({ kind: 'leadership', isLeader: true, leader: id, term });
}

function rejectRequests(member: RunningMember, requests: readonly WaitingRequest[], error: SkepError): void {
  const proposals = requests.flatMap((request) => (request.kind === 'proposal' ? [request.proposal] : []));
  if (proposals.length > 0) {
    member.application.post({ kind: 'proposals-failed', proposals, error: toPlainError(error) });
  }
  for (const request of requests) {
    if (request.kind === 'change') member.requests.answer(request.requestId, error);
  }
}

/**
 * Starts an election early if the leader sends no heartbeats and accepts no connections, which suggests that its
 * machine has lost power or network. If the leader is still alive, the cost is one unnecessary election.
 */
async function checkSilentLeader(member: RunningMember, options: ConsensusOptions): Promise<void> {
  const { core, loop } = member;
  const { lead, role } = core;
  const mustCheck = core.electionElapsed % SILENT_LEADER_TICKS === 0;
  if (!mustCheck || role !== 'StateFollower' || lead === NO_MEMBER) return;
  if (await options.outbox.isListening(lead)) return;
  loop.run(() => {
    if (core.lead === lead && core.electionElapsed >= SILENT_LEADER_TICKS) planElection(member, options);
  });
}

/** This member forgets the leader at once, so that it can vote for others who also noticed that the leader is gone. */
function planElection(member: RunningMember, { random }: ConsensusOptions): void {
  member.node.forgetLeader();
  member.ticksToElection = 1 + Math.floor(random() * MAX_ELECTION_DELAY_TICKS);
}

/** Counts down to a planned election, and starts it unless there is a new leader. */
function tickPlannedElection(member: RunningMember): void {
  if (member.ticksToElection === 0 || --member.ticksToElection > 0) return;
  const { lead, role } = member.core;
  if (lead !== NO_MEMBER) return;
  // Members that notice the loss of the leader a moment later ignore the first attempt, so repeat it.
  member.ticksToElection = ELECTION_RETRY_TICKS;
  if (role !== 'StateCandidate') member.node.campaign();
}
