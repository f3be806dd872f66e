import { SkepError } from '../../../lib/errors.ts';
import type { MemberId } from './entry.ts';
import type { RaftEvent } from './events.ts';
import type { RaftStorage } from './log/raft-log.ts';
import type { ReadOnlyOption } from './read-only.ts';

/** Times are in ticks; the caller of `tick()` decides how long a tick is. */
export interface RaftOptions {
  /** This member's id: positive and never reused, even after its removal. */
  readonly id: MemberId;
  readonly storage: RaftStorage;
  /** A number in [0, 1) that spreads the election timeouts, so that members do not all campaign at once. */
  readonly random: () => number;
  /** The election timeout, randomized up to twice this value. Must be above `heartbeatTicks`. */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** The last index applied by the application, if above the storage's snapshot. */
  readonly applied?: number;
  /** The limit of the entries in one MsgApp, in bytes. A single larger entry is still sent. Unlimited by default. */
  readonly maxMessageBytes?: number;
  /** The limit of committed entries that the application is applying, in bytes; default: `maxMessageBytes`. */
  readonly maxCommittedBytesPerReady?: number;
  /** The limit of uncommitted payload bytes on a leader: without a quorum, the log must not grow forever. */
  readonly maxUncommittedBytes?: number;
  /** The limits of unanswered MsgApp messages to one follower: their number, and their bytes (0 for no limit). */
  readonly maxInflightMessages?: number;
  readonly maxInflightBytes?: number;
  /**
   * A leader steps down after an election timeout without a quorum. In return, followers that hear from the leader
   * grant no votes to others.
   */
  readonly checkQuorum?: boolean;
  /** Ask whether an election could be won before increasing the term (Raft thesis, section 9.6). */
  readonly preVote?: boolean;
  readonly readOnly?: ReadOnlyOption;
  /** A follower drops proposals instead of forwarding them to the leader. */
  readonly disableProposalForwarding?: boolean;
  /** Appends every configuration change unchecked: only for an application that validates them itself. */
  readonly disableConfChangeValidation?: boolean;
  /** A leader that is removed or demoted becomes a follower once the change is applied. */
  readonly stepDownOnRemoval?: boolean;
  /** Returns the data to store as messages, so that several writes can be in progress: see raw-node.ts. */
  readonly asyncStorageWrites?: boolean;
  /** Receives events for logs and tests. Must not call back into the core. */
  readonly trace?: (event: RaftEvent) => void;
}

export type RaftSettings = Required<Omit<RaftOptions, 'storage' | 'applied'>>;

/** Throws INVALID_ARGUMENT for contradictory options. */
export function completeOptions(options: RaftOptions): RaftSettings {
  const maxMessageBytes = options.maxMessageBytes ?? Number.POSITIVE_INFINITY;
  const settings: RaftSettings = {
    id: options.id,
    random: options.random,
    electionTicks: options.electionTicks,
    heartbeatTicks: options.heartbeatTicks,
    maxMessageBytes,
    maxCommittedBytesPerReady: options.maxCommittedBytesPerReady ?? maxMessageBytes,
    maxUncommittedBytes: options.maxUncommittedBytes ?? Number.POSITIVE_INFINITY,
    maxInflightMessages: options.maxInflightMessages ?? 256,
    maxInflightBytes: options.maxInflightBytes ?? 0,
    checkQuorum: options.checkQuorum ?? false,
    preVote: options.preVote ?? false,
    readOnly: options.readOnly ?? 'safe',
    disableProposalForwarding: options.disableProposalForwarding ?? false,
    disableConfChangeValidation: options.disableConfChangeValidation ?? false,
    stepDownOnRemoval: options.stepDownOnRemoval ?? false,
    asyncStorageWrites: options.asyncStorageWrites ?? false,
    trace: options.trace ?? (() => undefined),
  };
  const problem = findProblem(settings);
  if (problem !== undefined)
    throw new SkepError('INVALID_ARGUMENT', `a Raft member cannot start: ${problem}`);
  return settings;
}

function findProblem(settings: RaftSettings): string | undefined {
  const { id, heartbeatTicks, electionTicks, maxMessageBytes, maxInflightBytes } = settings;
  if (!Number.isSafeInteger(id) || id <= 0) return `its id ${id} is not a positive integer`;
  if (!Number.isSafeInteger(heartbeatTicks) || heartbeatTicks <= 0) return 'heartbeatTicks must be positive';
  if (!Number.isSafeInteger(electionTicks) || electionTicks <= heartbeatTicks) {
    return 'electionTicks must be above heartbeatTicks';
  }
  if (!(settings.maxInflightMessages > 0)) return 'maxInflightMessages must be positive';
  if (maxInflightBytes !== 0 && maxInflightBytes < maxMessageBytes) {
    return 'maxInflightBytes must not be below maxMessageBytes';
  }
  if (!(settings.maxCommittedBytesPerReady > 0)) return 'maxCommittedBytesPerReady must be positive';
  if (!(settings.maxUncommittedBytes > 0)) return 'maxUncommittedBytes must be positive';
  if (settings.readOnly === 'lease-based' && !settings.checkQuorum)
    return 'lease-based reads require checkQuorum';
  return undefined;
}
