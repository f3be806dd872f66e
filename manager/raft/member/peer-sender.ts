import { ensureError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import type { RaftMessage } from '../../../proto/raft-messages.ts';
import type { MemberId } from '../core/entry.ts';
import type { Message } from '../core/message.ts';
import type { SnapshotReader } from '../snapshot-file.ts';
import type { Outbox } from './outbox.ts';

/** How long a message with only a new commit index is delayed, in case a message with entries makes it redundant. */
const COMMIT_DELAY_MS = 10;

export interface PeerSenderOptions {
  readonly outbox: Outbox;
  readonly log: Log;
  readonly openSnapshot: (index: number) => Promise<SnapshotReader | undefined>;
  readonly onSnapshotSent: (to: MemberId, isDelivered: boolean) => void;
  /** Runs the callback of a timer like any other input of the member: see ReadyLoop. */
  readonly run: (input: () => void) => void;
}

/** Sends messages to the other members: snapshots separately, and commit indexes together with entries if possible. */
export interface PeerSender extends Pick<Outbox, 'setAddresses'> {
  /** Queues a message until `flush`. The transfer of a snapshot starts at once. */
  send(message: Message): void;
  flush(): void;
  /** Reports whether a queued message contains entries. */
  isSendingEntries(): boolean;
  stop(): void;
}

export function createPeerSender(options: PeerSenderOptions): PeerSender {
  const { outbox } = options;
  const commits = createDelayedCommits();
  let commitTimer: NodeJS.Timeout | undefined;
  let hasEntries = false;

  const sendCommits = (): void => {
    commitTimer = undefined;
    options.run(() => {
      for (const message of takeDelayed(commits)) outbox.send(message as RaftMessage);
    });
  };

  return {
    setAddresses: outbox.setAddresses,
    send: (message) => {
      if (message.type === 'MsgSnap') return void sendSnapshot(options, message);
      hasEntries ||= message.entries.length > 0;
      for (const current of delayCommit(commits, message)) outbox.send(current as RaftMessage);
      if (commits.delayed.size > 0) commitTimer ??= setTimeout(sendCommits, COMMIT_DELAY_MS);
    },
    flush: () => {
      outbox.flush();
      hasEntries = false;
    },
    isSendingEntries: () => hasEntries,
    stop: () => clearTimeout(commitTimer),
  };
}

async function sendSnapshot(options: PeerSenderOptions, message: Message): Promise<void> {
  let isDelivered = false;
  let snapshot: SnapshotReader | undefined;
  try {
    snapshot = await options.openSnapshot(message.snapshot?.index ?? 0);
    if (snapshot !== undefined) {
      await options.outbox.sendSnapshot(message as RaftMessage, snapshot);
      isDelivered = true;
    }
  } catch (thrown) {
    const fields = { member: message.to, error: ensureError(thrown).message };
    options.log('warn', 'Cannot send a snapshot to a member.', fields);
  }
  await snapshot?.close();
  options.onSnapshotSent(message.to, isDelivered);
}

/** The delayed messages that only contain a commit index, at most one for each member. */
interface DelayedCommits {
  readonly delayed: Map<MemberId, Message>;
}

export function createDelayedCommits(): DelayedCommits {
  return { delayed: new Map() };
}

/**
 * Returns the messages to send now when the core sends `message`. A MsgApp without entries only tells the member the
 * commit index. It is delayed, and not sent at all if a later MsgApp to the same member contains the index too.
 * Messages may overtake it, because Raft tolerates lost and reordered messages (Raft paper, section 5.1).
 */
export function delayCommit({ delayed }: DelayedCommits, message: Message): readonly Message[] {
  if (message.type !== 'MsgApp') return [message];
  const earlier = delayed.get(message.to);
  const isEarlierCovered = earlier === undefined || supersedes(message, earlier);
  delayed.delete(message.to);
  if (message.entries.length > 0) return isEarlierCovered ? [message] : [earlier, message];
  delayed.set(message.to, message);
  return isEarlierCovered ? [] : [earlier];
}

export function takeDelayed({ delayed }: DelayedCommits): readonly Message[] {
  const all = [...delayed.values()];
  delayed.clear();
  return all;
}

function supersedes(message: Message, earlier: Message): boolean {
  return message.term === earlier.term && message.index >= earlier.index && message.commit >= earlier.commit;
}
