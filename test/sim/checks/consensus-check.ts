import assert from 'node:assert/strict';
import { crc32 } from 'node:zlib';
import type { Entry, MemberId } from '../../../manager/raft/core/entry.ts';
import type { MemoryStorage } from '../../../manager/raft/core/log/memory-storage.ts';
import type { HardState, Message } from '../../../manager/raft/core/message.ts';

/** Checks the logs of all members, and throws as soon as a guarantee of Raft is broken. */
export interface ConsensusCheck {
  /** Called when a member sends a message. Only leaders may send some types. */
  noteSent(storage: MemoryStorage, message: Pick<Message, 'type' | 'from' | 'term'>): void;
  /** Called when a member has written entries to its disk. */
  noteStored(member: MemberId, storage: MemoryStorage, entries: readonly Entry[]): void;
  noteHardState(member: MemberId, storage: MemoryStorage, hardState: HardState): void;
  /** Called when a member passes an entry to its store. */
  noteApplied(member: MemberId, index: number, data: Uint8Array): void;
  noteElected(): void;
  highestCommit(): number;
  leaderCount(): number;
}

interface Chosen {
  readonly term: number;
  readonly sum: number;
  /** The term in which the entry was committed, or a later one. */
  readonly inTerm: number;
}

const LEADER_MESSAGES: ReadonlySet<string> = new Set(['MsgApp', 'MsgHeartbeat', 'MsgSnap', 'MsgTimeoutNow']);

export function createConsensusCheck(): ConsensusCheck {
  const leaderOfTerm = new Map<number, MemberId>();
  /** The checksum of each entry, and the term of the previous entry, by term and index. */
  const known = new Map<string, { readonly sum: number; readonly previousTerm: number | undefined }>();
  const chosen = new Map<number, Chosen>();
  const committed = new Map<MemberId, number>();
  const applied = new Map<number, number>();
  const votes = new Map<string, MemberId>();
  let highestCommit = 0;
  let leaderCount = 0;

  const checkComplete = (leader: MemberId, term: number, storage: MemoryStorage): void => {
    for (let index = storage.firstIndex(); index <= highestCommit; index++) {
      const entry = chosen.get(index);
      if (entry === undefined || entry.inTerm >= term) continue;
      const isPresent = storage.term(index) === entry.term;
      assert.ok(isPresent, `leader ${leader} of term ${term} does not have committed entry ${index}`);
    }
  };

  const checkCommit = (member: MemberId, storage: MemoryStorage, { commit, term }: HardState): void => {
    const from = Math.max(storage.firstIndex(), (committed.get(member) ?? 0) + 1);
    for (let index = from; index <= Math.min(commit, storage.lastIndex()); index++) {
      const entry = storage.entries(index, index + 1, 1)?.[0];
      assert.ok(entry !== undefined, `member ${member} committed entry ${index}, which it does not have`);
      const sum = sumOf(entry);
      const before = chosen.get(index);
      if (before === undefined) chosen.set(index, { term: entry.term, sum, inTerm: term });
      const isSame = before === undefined || (before.term === entry.term && before.sum === sum);
      assert.ok(isSame, `member ${member} committed another entry at ${index} than others`);
    }
    committed.set(member, Math.max(commit, committed.get(member) ?? 0));
    highestCommit = Math.max(highestCommit, Math.min(commit, storage.lastIndex()));
  };

  return {
    noteSent: (storage, { type, from, term }) => {
      if (!LEADER_MESSAGES.has(type)) return;
      const leader = leaderOfTerm.get(term);
      assert.ok(
        leader === undefined || leader === from,
        `members ${leader} and ${from} both lead in term ${term}`,
      );
      if (leader !== undefined) return;
      leaderOfTerm.set(term, from);
      checkComplete(from, term, storage);
    },
    noteStored: (member, storage, entries) => {
      for (const entry of entries) {
        const key = `${entry.term}.${entry.index}`;
        const previousTerm = storage.term(entry.index - 1);
        const sum = sumOf(entry);
        const before = known.get(key);
        if (before === undefined) {
          known.set(key, { sum, previousTerm });
          continue;
        }
        assert.ok(sum === before.sum, `member ${member} has another entry ${key} than others`);
        if (previousTerm === undefined || before.previousTerm === undefined) continue;
        assert.ok(previousTerm === before.previousTerm, `the logs before entry ${key} of ${member} differ`);
      }
    },
    noteHardState: (member, storage, hardState) => {
      const { term, vote } = hardState;
      const key = `${member} in ${term}`;
      const before = votes.get(key);
      if (vote !== 0) {
        assert.ok(
          before === undefined || before === vote,
          `member ${key} votes for ${before} and for ${vote}`,
        );
        votes.set(key, vote);
      }
      checkCommit(member, storage, hardState);
    },
    noteApplied: (member, index, data) => {
      const sum = crc32(data);
      const before = applied.get(index);
      assert.ok(sum === (before ?? sum), `member ${member} applies another entry at ${index} than others`);
      applied.set(index, sum);
      const entry = chosen.get(index);
      const isChosen = entry === undefined || entry.sum === sum;
      assert.ok(isChosen, `member ${member} applies an entry at ${index} that was not committed there`);
    },
    highestCommit: () => highestCommit,
    noteElected: () => void leaderCount++,
    leaderCount: () => leaderCount,
  };
}

function sumOf({ data }: Entry): number {
  return crc32(data);
}
