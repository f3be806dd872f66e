import assert from 'node:assert/strict';
import path from 'node:path';
import { describe, it } from 'node:test';
import type { Node } from '../../../lib/domain/objects.ts';
import { createManagers } from '../../../manager/quorum/managers.ts';
import { type QuorumLoop, startQuorumLoop } from '../../../manager/quorum/quorum-loop.ts';
import { type Member, startMember } from '../../../manager/raft/member/member.ts';
import { membersOf, quorumControlOf } from '../../../manager/raft-quorum.ts';
import { createStore, type ReplicatedStore } from '../../../manager/store/memory-store.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import { eventually } from '../../harness/eventually.ts';
import { makeFolder } from '../../harness/folder.ts';
import { freePort } from '../../harness/free-port.ts';
import { put } from '../dispatcher/cluster-fixture.ts';
import { CLUSTER, demoted, managerNode } from './quorum-samples.ts';

const log = (): void => undefined;

interface Manager {
  readonly nodeId: string;
  readonly raftId: number;
  readonly store: ReplicatedStore;
  readonly member: Member;
  close(): Promise<void>;
}

/** Starts a member with its store, which runs the quorum loop while it is the leader. */
async function startManager(
  folder: string,
  own: { readonly nodeId: string; readonly raftId: number; readonly listen: string },
  peers: Readonly<Record<string, { readonly address: string; readonly commonName: string }>>,
): Promise<Manager> {
  const { nodeId, raftId, listen } = own;
  const store = createStore({ nowMs: Date.now, log });
  let loop: QuorumLoop | undefined;
  let started: Member | undefined;
  const follow = (isLeader: boolean): void => {
    loop?.close();
    loop = undefined;
    // The member can become the leader before its start is complete. `follow` is then called again.
    if (!isLeader || started === undefined) return;
    const quorum = quorumControlOf(started, raftId);
    loop = startQuorumLoop({ store, quorum, nodeId, clock: systemClock, log });
  };
  const member = await startMember({
    folder: path.join(folder, nodeId),
    key: new Uint8Array(32).fill(7),
    id: raftId,
    peers: { ...peers, [raftId]: { address: listen, commonName: nodeId } },
    ...(Object.keys(peers).length === 0 ? { bootstrapVoters: [raftId] } : {}),
    transport: { listen },
    apply: store.apply,
    snapshot: store.snapshot,
    restore: store.restore,
    onLeadership: ({ isLeader }) => follow(isLeader),
    log,
    tickMs: 50,
  });
  store.connect(member);
  started = member;
  follow(member.leadership().isLeader);
  return {
    nodeId,
    raftId,
    store,
    member,
    close: async () => {
      follow(false);
      store.close();
      await member.close();
    },
  };
}

/** Adds a node as a new manager does: the leader assigns an id, with which the member starts. */
async function join(folder: string, leader: Manager, nodeId: string): Promise<Manager> {
  const { manager: _none, ...node } = managerNode(nodeId, 0);
  await put(leader.store, node);
  const quorum = quorumControlOf(leader.member, leader.raftId);
  const managers = createManagers({ ...leader, quorum, clock: systemClock, log });
  const raftAddress = `127.0.0.1:${await freePort()}`;
  const { raftId, peers } = await managers.join(nodeId, { address: 'unused:1', raftAddress });
  const others = peers.filter((peer) => peer.raftId !== raftId);
  return startManager(
    folder,
    { nodeId, raftId, listen: raftAddress },
    Object.fromEntries(
      others.map((peer) => [peer.raftId, { address: peer.raftAddress, commonName: peer.nodeId }]),
    ),
  );
}

async function votersSeenBy({ member }: Manager): Promise<string> {
  const members = membersOf(await member.status());
  return members.map(({ nodeId, isVoter }) => (isVoter ? nodeId : `(${nodeId})`)).join(' ');
}

function nodeOf({ store }: Manager, id: string): Node {
  const node = store.view().nodes.get(id);
  assert.ok(node !== undefined);
  return node;
}

describe('managers with Raft', () => {
  it('join as learners, become voters when they are up to date, and leave when they are demoted', async () => {
    const folder = makeFolder();
    const started: Manager[] = [];
    try {
      const listen = `127.0.0.1:${await freePort()}`;
      const a = await startManager(folder, { nodeId: 'a', raftId: 1, listen }, {});
      started.push(a);
      await eventually('the first manager is the leader', () => a.member.leadership().isLeader || undefined);
      const first = managerNode('a', 1, { raftAddress: listen, reachability: 'unknown' });
      await put(a.store, { ...CLUSTER, lastRaftId: 1 }, first);
      const b = await join(folder, a, 'b');
      started.push(b);
      const c = await join(folder, a, 'c');
      started.push(c);
      await eventually('three voters', async () => (await votersSeenBy(a)) === 'a b c' || undefined);
      await eventually(
        'all reachable',
        () => nodeOf(c, 'b').manager?.reachability === 'reachable' || undefined,
      );
      assert.deepEqual([nodeOf(a, 'a').manager?.leader, nodeOf(a, 'b').manager?.leader], [true, false]);

      await put(a.store, demoted(nodeOf(a, 'b')));
      await eventually('b has left', () => nodeOf(a, 'b').manager === undefined || undefined);
      assert.equal(await votersSeenBy(a), 'a c');

      await put(a.store, demoted(nodeOf(a, 'a')));
      await eventually('a has left', () => nodeOf(c, 'a').manager === undefined || undefined);
      assert.equal(await votersSeenBy(c), 'c');
      assert.equal(nodeOf(c, 'c').manager?.leader, true);
      assert.equal(nodeOf(c, 'c').manager?.raftId, 3);
    } finally {
      await Promise.all(started.map((manager) => manager.close()));
    }
  });
});
