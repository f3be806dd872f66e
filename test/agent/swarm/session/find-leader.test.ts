import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  createLeaderWatch,
  findRoute,
  type LeaderSearch,
} from '../../../../agent/swarm/session/find-leader.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { type Answer, IS_LEADER, managersWith, names } from './managers.ts';

const find = (search: LeaderSearch) => findRoute(search, () => undefined, new AbortController().signal);
const REMOVED = new SkepError('PERMISSION_DENIED', 'the node was removed');

describe('the search for the leader', () => {
  for (const [what, answers, leader, via = leader] of [
    ['does not wait for silent managers', { a: 'silent', b: IS_LEADER }, 'b'],
    ['asks the manager that a follower names', { a: names('c'), c: IS_LEADER }, 'c'],
    ['ignores the refusal of a follower that is behind', { a: REMOVED, b: IS_LEADER }, 'b'],
    ['takes a relay to a leader that it cannot reach', { a: new Error('gone'), b: names('a') }, 'a', 'b'],
    ['takes a relay to a leader that never answers', { a: 'silent', b: names('a') }, 'a', 'b'],
    ['takes no relay to a slow leader', { a: { ...IS_LEADER, afterMs: 5_000 }, b: names('a') }, 'a'],
  ] as readonly (readonly [string, Record<string, Answer>, string, string?])[]) {
    it(what, async () => assert.deepEqual(await find(managersWith(answers, ['a', 'b'])), { leader, via }));
  }

  it('takes a relay although another follower refuses the node', async () => {
    const search = managersWith({ a: 'silent', b: REMOVED, c: names('a') });
    assert.deepEqual(await find(search), { leader: 'a', via: 'c' });
  });

  it('leaves the others alone if the first manager leads', async () => {
    const search = managersWith({ a: IS_LEADER, b: names('a') });
    await find(search);
    assert.deepEqual(search.connected, ['a']);
  });

  it('asks a slow manager once', async () => {
    const search = managersWith({ a: { ...IS_LEADER, afterMs: 30_000 } });
    await find(search);
    assert.deepEqual(search.asked, ['a']);
  });

  it('keeps its connections through a long election, and asks less and less', async () => {
    const answers: Record<string, Answer> = { a: names(''), b: 'silent' };
    const search = managersWith(answers);
    search.clock.schedule(120_000, () => Object.assign(answers, { a: IS_LEADER }));
    await find(search);
    assert.deepEqual(search.connected, ['a', 'b']);
    assert.ok(search.asked.length < 150, `${search.asked.length} questions`);
  });

  it('keeps no connection to a follower of an earlier release', async () => {
    const { links, connected } = managersWith({ a: { isSelf: false, address: '' } });
    await links.askForLeader('a');
    await links.askForLeader('a');
    assert.deepEqual(connected, ['a', 'a']);
  });

  it('reports that the node was removed', () =>
    assert.rejects(find(managersWith({ a: 'silent', b: REMOVED })), REMOVED));
});

describe('a node that waits for the leader', () => {
  async function waitFor(delaysMs: readonly number[], others: Record<string, Answer>) {
    const search = managersWith({ a: IS_LEADER, ...others });
    const found = new Set<string>();
    const awaitLeader = createLeaderWatch(search, { leader: 'a', via: 'a' }, search.links.take('a'), (one) =>
      found.add(one),
    );
    for (const delayMs of delaysMs) await awaitLeader(pause(search.clock, delayMs), 1_000);
    return { found: [...found], connected: search.connected, asked: search.asked };
  }

  it('asks nobody while that answers', async () => {
    assert.deepEqual((await waitFor([10, 600, 10], { b: names('a') })).connected, ['a']);
  });

  it('hears of a new one from the others', async () => {
    assert.deepEqual((await waitFor([5_000], { c: names('b') })).found, ['b']);
    assert.deepEqual((await waitFor([1_000], { b: IS_LEADER })).found, ['b']);
  });

  it('does not leave it for the word of a manager that is behind', async () => {
    assert.deepEqual((await waitFor([2_000], { b: names('a'), c: names('b') })).found, []);
    assert.deepEqual((await waitFor([9_000], { b: names('a'), c: names('c') })).found, []);
  });

  it('stays with a slow one, and gets used to it', async () => {
    const { found, connected, asked } = await waitFor(Array(50).fill(2_000), { b: names('a'), c: names('') });
    assert.deepEqual([found, connected], [[], ['a', 'b', 'c']]);
    assert.ok(asked.length < 25, `${asked.length} questions`);
  });
});
