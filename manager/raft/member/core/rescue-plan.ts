import { SkepError } from '../../../../lib/errors.ts';
import { applyChange, type ConfChange, confChangeOf, restoreConfig } from '../../core/confchange.ts';
import { type Entry, type MemberId, NO_DATA } from '../../core/entry.ts';
import { type ConfState, EMPTY_CONF_STATE, namesMember } from '../../core/message.ts';
import { sortedIds } from '../../core/quorum.ts';
import { confStateOf, createTracker, isJoint, type Tracker } from '../../core/tracker.ts';

export interface RescueInput {
  /** The members before the entries. */
  readonly confState: ConfState;
  /** All entries that will be applied. */
  readonly entries: readonly Entry[];
  /** The member that will be the only voter. */
  readonly id: MemberId;
}

export interface RescuePlan {
  /** At least one change, to be applied one by one after the entries. */
  readonly changes: readonly ConfChange[];
  readonly removed: readonly MemberId[];
}

/** Plans the changes that leave `id` as the only voter. Throws FAILED_PRECONDITION when `id` was never a member. */
export function planSingleVoter({ confState, entries, id }: RescueInput): RescuePlan {
  let tracker = trackerOf(confState);
  let wasMember = namesMember(confState, id);
  for (const entry of entries) {
    const change = confChangeOf(entry);
    if (change === undefined) continue;
    tracker = changedTracker(tracker, change);
    wasMember ||= namesMember(confStateOf(tracker.config), id);
  }
  if (!wasMember) {
    throw new SkepError('FAILED_PRECONDITION', `the data does not belong to member ${id}`, {
      help: 'use the data folder of this manager',
    });
  }
  const changes: ConfChange[] = [];
  const plan = (...memberChanges: ConfChange['changes']): void => {
    const change: ConfChange = { transition: 'auto', changes: memberChanges, context: NO_DATA };
    tracker = changedTracker(tracker, change);
    changes.push(change);
  };
  // An empty change is the signal to exit a joint configuration.
  if (isJoint(tracker.config)) plan();
  const { voters, learners } = confStateOf(tracker.config);
  if (!voters.includes(id)) plan({ kind: 'add-voter', memberId: id });
  const removed = sortedIds([...voters, ...learners].filter((member) => member !== id));
  for (const memberId of removed) plan({ kind: 'remove', memberId });
  // The caller attaches the address of the remaining member to this last change.
  plan({ kind: 'update', memberId: id });
  return { changes, removed };
}

export function singleVoter(id: MemberId): ConfState {
  return { ...EMPTY_CONF_STATE, voters: [id] };
}

function trackerOf(confState: ConfState): Tracker {
  const empty = createTracker(1, 0);
  const { config, progress } = restoreConfig({ tracker: empty, lastIndex: 0 }, confState);
  return { ...empty, config, progress };
}

function changedTracker(tracker: Tracker, change: ConfChange): Tracker {
  return { ...tracker, ...applyChange({ tracker, lastIndex: 0 }, change) };
}
