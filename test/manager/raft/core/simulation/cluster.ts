import assert from 'node:assert/strict';
import type { ChangeKind, ChangeTransition } from '../../../../../manager/raft/core/confchange.ts';
import { NO_DATA } from '../../../../../manager/raft/core/entry.ts';
import { EMPTY_CONF_STATE, type Message, type Snapshot } from '../../../../../manager/raft/core/message.ts';
import { type Chance, createChance } from './chance.ts';
import { type Checker, createChecker } from './checker.ts';
import { createMember, type Member, type MemberOptions } from './member.ts';

export interface SimulationOptions {
  readonly seed: number;
  readonly memberCount: number;
  /** The number of random events before the cluster recovers. */
  readonly steps: number;
  readonly hasCarelessDisks?: boolean;
}

/** The numbers of events, which show that each kind occurred. */
export interface SimulationCounts {
  leaders: number;
  committed: number;
  crashes: number;
  dropped: number;
  duplicated: number;
  partitions: number;
  snapshots: number;
  changes: number;
  transfers: number;
  reads: number;
}

interface Cluster {
  readonly chance: Chance;
  readonly checker: Checker;
  readonly members: readonly Member[];
  readonly counts: SimulationCounts;
  /** Links without a connection, as `from>to`. */
  readonly cut: Set<string>;
  network: Message[];
  /** Delayed messages, which arrive much later. */
  readonly late: Message[];
  proposals: number;
  isRecovering: boolean;
  /** The highest commit index of all members at the start of each read. */
  readonly readFloors: Map<string, number>;
}

/** The maximum number of messages in the network. Later ones are lost. */
const MAX_NETWORK = 400;
const MAX_LATE = 100;
/** Enough rounds for a cluster without faults to elect a leader and update all members. */
const LIVENESS_ROUNDS = 600;

/**
 * Runs a cluster with random faults and checks its safety at each step. Then all faults end, and the cluster has to
 * recover. Throws an AssertionError if a check fails.
 */
export function simulate(options: SimulationOptions): SimulationCounts {
  const cluster = createCluster(options);
  for (let step = 0; step < options.steps; step++) {
    runRandomAction(cluster);
    if (step % 50 === 0) cluster.checker.compareLogs(cluster.members.filter((member) => member.isUp()));
  }
  recover(cluster);
  cluster.checker.compareLogs(cluster.members);
  cluster.counts.leaders = cluster.checker.leaderCount();
  cluster.counts.committed = cluster.checker.highestCommit();
  return cluster.counts;
}

function createCluster(options: SimulationOptions): Cluster {
  const chance = createChance(options.seed);
  const ids = Array.from({ length: options.memberCount }, (_, place) => place + 1);
  const first: Snapshot = {
    index: 1,
    term: 1,
    confState: { ...EMPTY_CONF_STATE, voters: ids },
    data: new Uint8Array(4),
  };
  const members: Member[] = [];
  const cluster: Cluster = {
    chance,
    checker: createChecker(),
    members,
    counts: {
      leaders: 0,
      committed: 0,
      crashes: 0,
      dropped: 0,
      duplicated: 0,
      partitions: 0,
      snapshots: 0,
      changes: 0,
      transfers: 0,
      reads: 0,
    },
    cut: new Set(),
    network: [],
    late: [],
    proposals: 0,
    isRecovering: false,
    readFloors: new Map(),
  };
  const memberOptions = drawOptions(chance, options.hasCarelessDisks === true);
  for (const id of ids) {
    members.push(
      createMember(id, first, memberOptions, {
        chance,
        checker: cluster.checker,
        send: (message) => post(cluster, message),
        onRead: (context, index) => checkRead(cluster, context, index),
      }),
    );
  }
  return cluster;
}

function drawOptions(chance: Chance, hasCarelessDisk: boolean): MemberOptions {
  return {
    hasCarelessDisk,
    electionTicks: 10,
    heartbeatTicks: 2,
    asyncStorageWrites: chance.happens(0.5),
    // If both are off, a learner with a later term cannot return, which is intended.
    ...chance.pick([
      { preVote: true, checkQuorum: true },
      { preVote: true, checkQuorum: false },
      { preVote: false, checkQuorum: true },
    ]),
    stepDownOnRemoval: chance.happens(0.7),
    maxMessageBytes: chance.pick([40, 200, Number.POSITIVE_INFINITY]),
    maxCommittedBytesPerReady: chance.pick([1, 100, Number.POSITIVE_INFINITY]),
    maxInflightMessages: chance.pick([1, 3, 256]),
    maxUncommittedBytes: chance.pick([100, Number.POSITIVE_INFINITY]),
  };
}

function post(cluster: Cluster, message: Message): void {
  const { chance, counts } = cluster;
  if (!cluster.isRecovering && (chance.happens(0.05) || cluster.network.length >= MAX_NETWORK)) {
    lose(cluster, message);
    return;
  }
  if (!cluster.isRecovering && chance.happens(0.08)) {
    // Some messages are delayed, others are duplicated.
    const isTwice = chance.happens(0.6);
    if (isTwice) counts.duplicated++;
    if (cluster.late.length < MAX_LATE) cluster.late.push(message);
    if (!isTwice) return;
  }
  cluster.network.push(message);
}

function lose(cluster: Cluster, message: Message): void {
  cluster.counts.dropped++;
  const sender = memberOf(cluster, message.from);
  if (!sender.isUp()) return;
  // The sender always notices a lost snapshot, and sometimes other losses.
  if (message.type === 'MsgSnap') sender.raft().reportSnapshot(message.to, false);
  else if (cluster.chance.happens(0.3)) sender.raft().reportUnreachable(message.to);
}

function memberOf(cluster: Cluster, id: number): Member {
  const member = cluster.members[id - 1];
  assert.ok(member !== undefined, `no member ${id}`);
  return member;
}

function deliver(cluster: Cluster, message: Message): void {
  const target = memberOf(cluster, message.to);
  if (!target.isUp() || cluster.cut.has(`${message.from}>${message.to}`)) {
    lose(cluster, message);
    return;
  }
  target.raft().step(message);
  cluster.checker.observe(target);
  if (message.type !== 'MsgSnap') return;
  cluster.counts.snapshots++;
  const sender = memberOf(cluster, message.from);
  if (sender.isUp()) sender.raft().reportSnapshot(message.to, true);
}

function checkRead(cluster: Cluster, context: string, index: number): void {
  const floor = cluster.readFloors.get(context);
  assert.ok(floor !== undefined, `read ${context} was requested`);
  assert.ok(index >= floor, `read ${context} returned ${index}, but ${floor} was committed before`);
  cluster.counts.reads++;
}

type Action = (cluster: Cluster, member: Member) => void;

/** The events for a running member, with their relative frequencies. */
const ACTIONS: readonly (readonly [number, Action])[] = [
  [240, (_, member) => member.raft().tick()],
  [450, (cluster) => deliverAny(cluster)],
  [20, deliverLate],
  [450, (_, member) => member.work(0.004)],
  [50, propose],
  [12, changeMembers],
  [12, read],
  [
    3,
    (cluster, member) => {
      cluster.counts.transfers++;
      member.raft().transferLeader(cluster.chance.pick(cluster.members).id);
    },
  ],
  [5, (_, member) => member.raft().campaign()],
  [1, (_, member) => void member.raft().forgetLeader()],
  [8, (_, member) => member.takeSnapshot()],
  [3, (_, member) => member.crash()],
  [6, partition],
  [6, (cluster) => cluster.cut.clear()],
];
const TOTAL_WEIGHT = ACTIONS.reduce((sum, [weight]) => sum + weight, 0);

function runRandomAction(cluster: Cluster): void {
  const { chance, members } = cluster;
  const member = chance.pick(members);
  if (!member.isUp()) {
    if (chance.happens(0.02)) {
      cluster.counts.crashes++;
      member.restart();
    }
    return;
  }
  let draw = chance.below(TOTAL_WEIGHT);
  for (const [weight, action] of ACTIONS) {
    draw -= weight;
    if (draw >= 0) continue;
    action(cluster, member);
    break;
  }
  if (member.isUp()) cluster.checker.observe(member);
}

function deliverAny(cluster: Cluster): void {
  if (cluster.network.length === 0) return;
  // Messages mostly arrive approximately in order.
  const range = cluster.chance.happens(0.1) ? cluster.network.length : Math.min(4, cluster.network.length);
  const [message] = cluster.network.splice(cluster.chance.below(range), 1);
  if (message !== undefined) deliver(cluster, message);
}

function deliverLate(cluster: Cluster): void {
  if (cluster.late.length === 0) return;
  const [message] = cluster.late.splice(cluster.chance.below(cluster.late.length), 1);
  if (message !== undefined) deliver(cluster, message);
}

function read(cluster: Cluster, member: Member): void {
  const context = `read ${cluster.readFloors.size}`;
  cluster.readFloors.set(context, cluster.checker.highestCommit());
  member.raft().readIndex(context);
}

function propose(cluster: Cluster, member: Member): void {
  cluster.proposals++;
  member.raft().propose(new TextEncoder().encode(`v${cluster.proposals}`));
}

const KINDS: readonly ChangeKind[] = ['add-voter', 'add-voter', 'add-learner', 'remove'];
const TRANSITIONS: readonly ChangeTransition[] = ['auto', 'auto', 'joint-implicit', 'joint-explicit'];

function changeMembers(cluster: Cluster, member: Member): void {
  const { chance, members, counts } = cluster;
  const count = chance.below(4);
  const changes = Array.from({ length: count }, () => ({
    kind: chance.pick(KINDS),
    memberId: chance.pick(members).id,
  }));
  // A change without members leaves a joint configuration, for which the transition must be `auto`.
  const transition = count === 0 ? 'auto' : chance.pick(TRANSITIONS);
  const outcome = member.raft().proposeConfChange({ transition, changes, context: NO_DATA });
  if (outcome === 'accepted') counts.changes++;
}

/** Disconnects some members in one or both directions. */
function partition(cluster: Cluster): void {
  const { chance, members } = cluster;
  cluster.counts.partitions++;
  const isOneWay = chance.happens(0.3);
  const side = new Set(members.filter(() => chance.happens(0.4)).map(({ id }) => id));
  for (const from of members) {
    for (const to of members) {
      const isCrossing = side.has(from.id) !== side.has(to.id);
      if (isCrossing && (!isOneWay || side.has(from.id))) cluster.cut.add(`${from.id}>${to.id}`);
    }
  }
}

/** Ends all faults. A leader must then be elected, and all members must receive new entries. */
function recover(cluster: Cluster): void {
  cluster.isRecovering = true;
  cluster.cut.clear();
  // A leader waits for the result of each snapshot, so that none may be lost now.
  cluster.network.push(...cluster.late.splice(0));
  for (const member of cluster.members) {
    if (!member.isUp()) member.restart();
  }
  let target = 0;
  for (let round = 0; round < LIVENESS_ROUNDS; round++) {
    playRound(cluster);
    const leader = findLeader(cluster);
    if (leader === undefined) continue;
    if (round % 100 === 99) propose(cluster, leader);
    if (round < LIVENESS_ROUNDS / 2) target = leader.view().lastIndex;
    if (round > LIVENESS_ROUNDS / 2 && target > 0 && areUpToDate(cluster, leader, target)) return;
  }
  const views = cluster.members
    .map((member) => {
      const { confState, progress } = member.raft().status();
      return JSON.stringify({ ...member.view(), confState, progress: [...progress] });
    })
    .join('\n');
  assert.fail(`the cluster does not recover\n${views}`);
}

function playRound(cluster: Cluster): void {
  for (const member of cluster.members) {
    member.raft().tick();
    for (let turn = 0; turn < 100 && member.work(0); turn++);
  }
  const messages = cluster.network;
  cluster.network = [];
  for (const message of messages) deliver(cluster, message);
}

function findLeader(cluster: Cluster): Member | undefined {
  return cluster.members
    .filter((member) => member.view().role === 'StateLeader')
    .sort((one, other) => other.view().term - one.view().term)[0];
}

function areUpToDate(cluster: Cluster, leader: Member, target: number): boolean {
  const { voters, learners } = leader.raft().status().confState;
  return [...voters, ...learners].every((id) => memberOf(cluster, id).view().applied >= target);
}
