import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Node } from '../../../lib/domain/objects.ts';
import {
  decideQuorum,
  decideWithoutQuorum,
  type ObservedMember,
  observeMembers,
  UNREACHABLE_AFTER_MS,
} from '../../../manager/quorum/core/members.ts';
import { stateFromObjects, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { nodeObject } from '../dispatcher/cluster-fixture.ts';
import { CLUSTER, demoted, managerNode, voter } from './quorum-samples.ts';

const SELF = { nodeId: 'a', raftId: 1 };
const A = managerNode('a', 1, { leader: true });
const B = managerNode('b', 2);
const C = managerNode('c', 3);
const silent = { reachability: 'unreachable', isReachable: false } as const;

function viewOf(...nodes: readonly Node[]) {
  return viewOfState(stateFromObjects([CLUSTER, ...nodes], 1));
}

function decide(nodes: readonly Node[], members: readonly ObservedMember[], self = SELF) {
  const { changes, actions, blocked } = decideQuorum(viewOf(...nodes), members, self);
  const steps = actions.map((action) =>
    action.kind === 'announce'
      ? `announce ${action.raftId} ${action.raftAddress}`
      : `${action.kind} ${action.raftId}`,
  );
  const managers = changes.flatMap((change) =>
    change.kind === 'put' && change.object.kind === 'node' ? [[change.object.id, change.object.manager]] : [],
  );
  return { steps, blocked, managers: Object.fromEntries(managers) as Record<string, Node['manager']> };
}

type Case = readonly [
  title: string,
  nodes: readonly Node[],
  members: readonly ObservedMember[],
  steps: readonly string[],
];

const three = [voter(1, 'a'), voter(2, 'b'), voter(3, 'c')];
const cases: readonly Case[] = [
  ['makes no change if the members match the managers', [A, B, C], three, []],
  [
    'promotes a learner that is up to date',
    [A, B],
    [voter(1, 'a'), voter(2, 'b', { isVoter: false })],
    ['promote 2'],
  ],
  [
    'waits for a learner that is behind',
    [A, B],
    [voter(1, 'a'), voter(2, 'b', { isVoter: false, isCaughtUp: false })],
    [],
  ],
  [
    'waits for an unreachable learner',
    [A, B],
    [voter(1, 'a'), voter(2, 'b', { isVoter: false, ...silent })],
    [],
  ],
  ['removes the member of a demoted node', [A, demoted(B), C], three, ['remove 2']],
  ['removes the member of a removed node', [A, C], three, ['remove 2']],
  ['transfers leadership if this node was demoted', [demoted(A), B, C], three, ['transfer 2']],
  ['transfers leadership to a manager', [demoted(A), demoted(B), C], three, ['remove 2', 'transfer 3']],
  [
    'removes the previous member of a node that joined again',
    [A, B, { ...C, manager: managerNode('c', 7).manager as NonNullable<Node['manager']> }],
    [...three.slice(0, 2), voter(3, 'c', silent), voter(7, 'c', { isVoter: false })],
    ['remove 3', 'promote 7'],
  ],
  ['keeps a member that is newer than the stored state', [A, B], [...three.slice(0, 2), voter(10, 'c')], []],
  ['identifies members by Raft id', [A, B], [voter(1, 'a'), voter(2, '', { raftAddress: 'b:2378' })], []],
  [
    'announces a new address of a member',
    [A, managerNode('b', 2, { raftAddress: 'elsewhere:1' })],
    three.slice(0, 2),
    ['announce 2 elsewhere:1'],
  ],
  [
    'does not announce an unknown address',
    [A, managerNode('b', 2, { raftAddress: '' })],
    three.slice(0, 2),
    [],
  ],
];

describe('decideQuorum', () => {
  for (const [title, nodes, members, steps] of cases) {
    it(title, () => {
      const decision = decide(nodes, members);
      assert.deepEqual(decision.steps, steps);
      assert.deepEqual(decision.blocked, []);
    });
  }

  it('keeps a member whose removal would leave too few reachable voters, and reports this', () => {
    const decision = decide([A, demoted(B), C], [voter(1, 'a'), voter(2, 'b'), voter(3, 'c', silent)]);
    assert.deepEqual(decision.steps, []);
    assert.match(
      decision.blocked.join(),
      /Member 2 of node b cannot be removed yet, although its node is now a worker/,
    );
  });

  it('waits without a message if a voter is unreachable for a moment', () => {
    const members = [voter(1, 'a'), voter(2, 'b'), voter(3, 'c', { isReachable: false })];
    const { steps, blocked } = decide([A, demoted(B), C], members);
    assert.deepEqual([steps, blocked], [[], []]);
  });

  it('does not count voters in an unknown state as reachable', () => {
    const members = [
      voter(1, 'a'),
      voter(2, 'b'),
      voter(3, 'c', { reachability: 'unknown', isReachable: false }),
    ];
    assert.deepEqual(decide([A, demoted(B), C], members).steps, []);
  });

  it('keeps the last voter', () => {
    const decision = decide([demoted(A), B], [voter(1, 'a'), voter(2, 'b', { isVoter: false, ...silent })]);
    assert.deepEqual(decision.steps, []);
    assert.equal(decision.blocked.length, 1);
  });

  it('removes a learner even if a voter cannot be removed', () => {
    const members = [voter(1, 'a'), voter(2, 'b', { isVoter: false }), voter(3, 'c', silent), voter(4, 'd')];
    assert.deepEqual(decide([A, demoted(B), C, managerNode('d', 4)], members).steps, ['remove 2']);
  });
});

describe('the stored status of managers', () => {
  it('contains the leader and which members are reachable', () => {
    const members = [voter(1, 'a'), voter(2, 'b'), voter(3, 'c', silent)];
    const { managers } = decide([managerNode('a', 1), managerNode('b', 2, { leader: true }), C], members);
    assert.equal(managers.a?.leader, true);
    assert.equal(managers.b?.leader, false);
    assert.equal(managers.c?.reachability, 'unreachable');
    assert.deepEqual(decide([A, B, C], three).managers, {});
  });

  it('is kept until this leader has contacted the member', () => {
    const unknown = voter(3, 'c', { reachability: 'unknown', isReachable: false });
    assert.deepEqual(decide([A, B, C], [...three.slice(0, 2), unknown]).managers, {});
    const lost = managerNode('c', 3, { reachability: 'unreachable' });
    assert.deepEqual(decide([A, B, lost], [...three.slice(0, 2), unknown]).managers, {});
  });

  it('is unknown for a manager that is not a member', () => {
    assert.equal(decide([A, B, C], three.slice(0, 2)).managers.c?.reachability, 'unknown');
  });

  it('is removed with the last member of a demoted node', () => {
    assert.deepEqual(decide([A, demoted(B)], three.slice(0, 2)).managers, {});
    assert.deepEqual(decide([A, demoted(B)], [voter(1, 'a'), voter(8, 'b')]).managers.b?.raftId, 2);
    const gone = decide([A, demoted(B)], three.slice(0, 1)).managers;
    assert.ok('b' in gone && gone.b === undefined);
  });

  it('is derived from the sessions of agents if etcd stores the state', () => {
    const withState = (id: string, state: Node['status']['state']): Node => ({
      ...managerNode(id, 0, { reachability: 'unknown' }),
      status: { state, message: '', address: '' },
    });
    const nodes = [withState('a', 'down'), withState('b', 'ready'), withState('c', 'down'), nodeObject('w')];
    const decided = (present: readonly Node[]) =>
      decideWithoutQuorum(viewOf(...present), 'a').flatMap((change) =>
        change.kind === 'put' && change.object.kind === 'node' ? [change.object] : [],
      );
    assert.deepEqual(
      decided(nodes).map(({ id, manager }) => [id, manager?.leader, manager?.reachability]),
      [
        ['a', true, 'reachable'],
        ['b', false, 'reachable'],
        ['c', false, 'unreachable'],
      ],
    );
    assert.deepEqual(decided(decided(nodes)), []);
    const [worker] = decided([demoted(withState('b', 'ready'))]);
    assert.ok(worker?.id === 'b' && worker.manager === undefined);
  });
});

describe('observeMembers', () => {
  const observe = (isReachable: boolean, earlier: Parameters<typeof observeMembers>[0], nowMs: number) => {
    const observed = observeMembers(earlier, [voter(2, 'b', { isReachable })], nowMs);
    return { lastContacts: observed.lastContacts, reachability: observed.members[0]?.reachability };
  };

  it('sets a member to unreachable after some time without contact, and to reachable immediately', () => {
    const reached = observe(true, new Map(), 1_000);
    assert.equal(reached.reachability, 'reachable');
    const missed = observe(false, reached.lastContacts, 1_000 + UNREACHABLE_AFTER_MS - 1);
    assert.equal(missed.reachability, 'reachable');
    const silent = observe(false, missed.lastContacts, 1_000 + UNREACHABLE_AFTER_MS);
    assert.equal(silent.reachability, 'unreachable');
    assert.equal(observe(true, silent.lastContacts, 9_000).reachability, 'reachable');
  });

  it('sets a new member to unknown until the first contact or a timeout', () => {
    const first = observe(false, new Map(), 1_000);
    assert.equal(first.reachability, 'unknown');
    assert.equal(
      observe(false, first.lastContacts, 1_000 + UNREACHABLE_AFTER_MS).reachability,
      'unreachable',
    );
  });
});
