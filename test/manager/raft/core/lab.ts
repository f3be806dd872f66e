import assert from 'node:assert/strict';
import { NO_DATA } from '../../../../manager/raft/core/entry.ts';
import type { RaftEvent } from '../../../../manager/raft/core/events.ts';
import { createMemoryStorage, type MemoryStorage } from '../../../../manager/raft/core/log/memory-storage.ts';
import { EMPTY_CONF_STATE, type Message, type ReadState } from '../../../../manager/raft/core/message.ts';
import type { RaftOptions } from '../../../../manager/raft/core/options.ts';
import { createRaft } from '../../../../manager/raft/core/raft.ts';
import { type RawNode, rawNodeOf } from '../../../../manager/raft/core/raw-node.ts';

export interface LabMember {
  readonly id: number;
  readonly raft: RawNode;
  readonly storage: MemoryStorage;
  readonly applied: string[];
  readonly reads: ReadState[];
  readonly events: RaftEvent[];
}

/** A small cluster that delivers messages immediately, unless a test drops them. */
export interface Lab {
  readonly members: readonly LabMember[];
  member(id: number): LabMember;
  /** Returns whether a message is delivered. By default, all are. */
  arrives: (message: Message) => boolean;
  /** Processes messages until none are left. */
  settle(): void;
  /** Makes the member the leader. */
  elect(id: number): void;
  tick(id: number, times: number): void;
}

export interface LabOptions extends Partial<Omit<RaftOptions, 'id' | 'storage'>> {
  readonly voters?: readonly number[];
  readonly learners?: readonly number[];
}

/** Creates members with the ids of `voters` and `learners`, by default three voters. */
export function createLab(options: LabOptions = {}): Lab {
  const { voters = [1, 2, 3], learners = [], ...raftOptions } = options;
  const members: LabMember[] = [];
  const lab: Lab = {
    members,
    arrives: () => true,
    member: (id) => {
      const member = members.find((one) => one.id === id);
      assert.ok(member !== undefined, `no member with id ${id}`);
      return member;
    },
    settle: () => {
      for (let round = 0; round < 1_000; round++) {
        const sent = members.flatMap((member) => (member.raft.hasReady() ? [work(member)] : []));
        if (sent.length === 0) return;
        for (const message of sent.flat()) {
          const target = members.find(({ id }) => id === message.to);
          if (target !== undefined && lab.arrives(message)) target.raft.step(message);
        }
      }
      assert.fail('the members do not finish their work');
    },
    elect: (id) => {
      lab.member(id).raft.campaign();
      lab.settle();
      assert.equal(lab.member(id).raft.status().role, 'StateLeader');
    },
    tick: (id, times) => {
      for (let time = 0; time < times; time++) lab.member(id).raft.tick();
      lab.settle();
    },
  };
  for (const id of [...voters, ...learners]) {
    const storage = createMemoryStorage();
    storage.applySnapshot({
      index: 1,
      term: 1,
      confState: { ...EMPTY_CONF_STATE, voters, learners },
      data: NO_DATA,
    });
    storage.setHardState({ term: 1, vote: 0, commit: 1 });
    const events: RaftEvent[] = [];
    const raft = rawNodeOf(
      createRaft({
        random: () => 0,
        electionTicks: 10,
        heartbeatTicks: 1,
        trace: (event) => void events.push(event),
        ...raftOptions,
        id,
        storage,
        applied: 1,
      }),
    );
    members.push({ id, raft, storage, applied: [], reads: [], events });
  }
  return lab;
}

/** Processes one Ready, and returns the messages to deliver. */
export function work({ raft, storage, applied, reads }: LabMember): readonly Message[] {
  const ready = raft.ready();
  if (ready.hardState !== undefined) storage.setHardState(ready.hardState);
  if (ready.snapshot !== undefined) storage.applySnapshot(ready.snapshot);
  storage.append(ready.entries);
  reads.push(...ready.readStates);
  for (const entry of ready.committedEntries) {
    if (entry.type !== 'EntryNormal') raft.applyConfChange(entry);
    else if (entry.data.byteLength > 0) applied.push(new TextDecoder().decode(entry.data));
  }
  raft.advance();
  return ready.messages;
}

export function text(value: string): Uint8Array {
  return new TextEncoder().encode(value);
}
