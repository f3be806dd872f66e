import { ADDRESS_BUGS } from './address-bugs.ts';
import { DEPLOY_BUGS } from './deploy-bugs.ts';
import { ENCRYPTION_BUGS } from './encryption-bugs.ts';
import { GAP_BUGS } from './gap-bugs.ts';
import { HALF_WAY_BUGS } from './half-way-bugs.ts';
import { LIMIT_BUGS } from './limit-bugs.ts';
import { LOSS_BUGS } from './loss-bugs.ts';
import { MIRROR_BUGS } from './mirror-bugs.ts';
import type { PlantedBug } from './planted-bug.ts';
import { RECOVERY_BUGS } from './recovery-bugs.ts';
import { RELEASE_BUGS } from './release-bugs.ts';
import { VOLUME_BUGS } from './volume-bugs.ts';

const RAFT = 'manager/raft/core/raft';
const RAFT_LOG = 'manager/raft/core/log/raft-log';
const TRACKER = 'manager/raft/core/tracker';
const OLD_TERM = 'message.term !== 0 && message.term < state.term';

/** Bugs that the simulation finds. They are only inserted into modules while these are loaded. */
export const PLANTED_BUGS: readonly PlantedBug[] = [
  {
    name: 'does not sync its disks',
    features: ['consensus'],
    replacements: [],
    hasLyingDisks: true,
  },
  {
    name: 'keeps a leader whose disk hangs',
    features: ['consensus'],
    rule: 'a leader whose disk hangs hands over',
    replacements: [
      {
        module: 'manager/raft/member/core/disk-watch',
        from: 'overtakenMs < HANGING_MS',
        to: 'isPlanted || overtakenMs < HANGING_MS',
      },
    ],
  },
  {
    name: 'confirms a promotion before it tells the other managers',
    features: ['consensus'],
    rule: 'a majority with a new voter elects a leader',
    replacements: [
      {
        module: 'manager/raft/member/consensus',
        from: "member.core.role === 'StateLeader'",
        to: "!isPlanted && member.core.role === 'StateLeader'",
      },
    ],
  },
  {
    name: 'forgets a promotion that arrives together with its commit index',
    features: ['consensus'],
    rule: 'a majority with a new voter elects a leader',
    replacements: [
      {
        module: 'manager/raft/member/write-queue',
        from: 'index <= latest.commit',
        to: '!isPlanted && index <= latest.commit',
      },
    ],
  },
  {
    name: 'counts votes of an earlier term',
    features: ['consensus'],
    replacements: [
      { module: RAFT, from: OLD_TERM, to: `${OLD_TERM} && !(isPlanted && message.type === 'MsgVoteResp')` },
      // Votes of the previous election are also kept.
      { module: TRACKER, from: 'tracker.votes.clear()', to: 'isPlanted || tracker.votes.clear()' },
    ],
  },
  {
    name: 'accepts entries from the leader of an earlier term',
    features: ['consensus'],
    replacements: [
      { module: RAFT, from: OLD_TERM, to: `${OLD_TERM} && !(isPlanted && message.type === 'MsgApp')` },
    ],
  },
  {
    name: 'applies entries before they are committed',
    features: ['consensus'],
    replacements: [
      {
        module: RAFT_LOG,
        from: 'allowUnstable ? log.committed : Math.min(log.committed, log.unstable.offset - 1)',
        to: 'isPlanted ? log.unstable.offset - 1 : allowUnstable ? log.committed : Math.min(log.committed, log.unstable.offset - 1)',
      },
      // Disables assertions that would detect the bug.
      {
        module: RAFT_LOG,
        from: 'assert(index <= log.committed,',
        to: 'assert(isPlanted || index <= log.committed,',
      },
      {
        module: RAFT_LOG,
        from: 'index <= log.committed && index >= log.applied',
        to: '(isPlanted || index <= log.committed) && index >= log.applied',
      },
    ],
  },
  {
    name: 'lets a learner vote',
    features: ['consensus'],
    replacements: [
      {
        module: TRACKER,
        from: 'return jointVoters(tracker.config.voters)',
        to: 'return isPlanted ? [...jointVoters(tracker.config.voters), ...tracker.config.learners] : jointVoters(tracker.config.voters)',
      },
      {
        module: TRACKER,
        from: 'return jointVoteResult(tracker.config.voters, tracker.votes)',
        to: "return isPlanted && 2 * [...tracker.votes.values()].filter(Boolean).length > tracker.config.voters.incoming.size ? 'VoteWon' : jointVoteResult(tracker.config.voters, tracker.votes)",
      },
    ],
  },
  {
    name: 'reads without asking a majority of managers',
    features: ['consensus'],
    replacements: [
      {
        module: 'manager/raft/core/membership',
        from: "decidesAlone || state.readOnly.option === 'lease-based'",
        to: "decidesAlone || isPlanted || state.readOnly.option === 'lease-based'",
      },
    ],
  },
  {
    name: 'assigns an address twice',
    features: ['scheduling'],
    replacements: [
      {
        module: 'manager/allocator/subnets',
        from: 'findFree(space, true) ?? findFree(space, false)',
        to: 'isPlanted ? space.usable.first : (findFree(space, true) ?? findFree(space, false))',
      },
    ],
  },
  {
    name: 'stops a task before its successor has its image',
    features: ['scheduling'],
    replacements: [
      {
        module: 'manager/orchestrator/rollout/handover',
        from: '!canStart(context.view.nodes, successor) && !isDeadlocked',
        to: '!isPlanted && !canStart(context.view.nodes, successor) && !isDeadlocked',
      },
    ],
  },
  {
    name: 'updates more tasks at a time than allowed',
    features: ['scheduling'],
    replacements: [
      {
        module: 'manager/orchestrator/rollout/update',
        from: 'Math.max(0, limit - changing.length - countLateStarts(progress, isOutdated))',
        to: 'isPlanted ? outdated.length : Math.max(0, limit - changing.length - countLateStarts(progress, isOutdated))',
      },
    ],
  },
  {
    name: 'stops more tasks than a disruption budget allows',
    features: ['scheduling'],
    replacements: [
      {
        module: 'lib/services/disruption-budget',
        from: 'if (left < least)',
        to: 'if (left < (isPlanted ? 0 : least))',
      },
    ],
  },
  {
    name: 'starts tasks before their dependencies',
    features: ['scheduling'],
    replacements: [
      {
        module: 'manager/orchestrator/dependents',
        from: 'if (service.spec.dependsOn === undefined)',
        to: 'if (isPlanted || service.spec.dependsOn === undefined)',
      },
    ],
  },
  {
    name: 'stops tasks that still get connections',
    features: ['scheduling'],
    replacements: [
      {
        module: 'agent/swarm/session/session',
        from: 'withdrawn: withdrawnOf(state)',
        to: 'withdrawn: isPlanted ? new Set() : withdrawnOf(state)',
      },
    ],
  },
  ...GAP_BUGS,
  ...VOLUME_BUGS,
  ...RELEASE_BUGS,
  ...RECOVERY_BUGS,
  ...ENCRYPTION_BUGS,
  ...ADDRESS_BUGS,
  ...DEPLOY_BUGS,
  ...LIMIT_BUGS,
  ...MIRROR_BUGS,
  ...LOSS_BUGS,
  {
    name: 'takes a first version that crashed for one that ran',
    features: ['edits'],
    rule: 'success: ',
    replacements: [
      {
        module: 'manager/rules/versions/service-revisions',
        from: 'if (hasNeverHeld(',
        to: 'if (!isPlanted && hasNeverHeld(',
      },
    ],
  },
  {
    name: 'goes on removing a stack that is deployed again',
    features: ['edits'],
    rule: 'removal: ',
    replacements: [
      {
        module: 'manager/orchestrator/stacks',
        from: 'stack.removing && hasNewParts(',
        to: '!isPlanted && stack.removing && hasNewParts(',
      },
    ],
  },
  {
    name: 'runs a writer twice under a second name of its stack',
    features: ['edits'],
    rule: 'one writer: ',
    replacements: [
      {
        module: 'manager/rules/volumes/second-writers',
        from: 'other.id !== service.id &&',
        to: '!isPlanted && other.id !== service.id &&',
      },
    ],
  },
  {
    name: 'repeats a stop by hand in a rollback',
    features: ['edits'],
    rule: 'way back: ',
    replacements: [
      {
        module: 'manager/rules/deploys/earlier-replicas',
        from: 'if (replicas > service',
        to: 'if (!isPlanted && replicas > service',
      },
    ],
  },
  ...HALF_WAY_BUGS,
];
