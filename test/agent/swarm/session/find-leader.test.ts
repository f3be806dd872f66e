import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  findLeader,
  type LeaderSearch,
  managersToAsk,
  searchSlowdown,
} from '../../../../agent/swarm/session/find-leader.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { fastClock } from './fast-clock.ts';

type Answer = { readonly isSelf: boolean; readonly address: string } | SkepError | 'silent';

const IS_LEADER: Answer = { isSelf: true, address: '' };
const names = (address: string): Answer => ({ isSelf: false, address });

/** Asks managers with the given answers. Silent ones do not respond. */
async function search(answers: Readonly<Record<string, Answer>>, lost = '') {
  const clock = fastClock();
  const open = new Set<string>();
  const connectTo = (address: string) => {
    open.add(address);
    const word = answers[address] ?? 'silent';
    const answer =
      word === 'silent'
        ? new Promise((_, reject) =>
            clock.schedule(2_000, () => reject(new SkepError('DEADLINE_EXCEEDED', 'late'))),
          )
        : word instanceof SkepError
          ? Promise.reject(word)
          : Promise.resolve(word);
    return { call: { leader: () => answer }, close: () => open.delete(address) };
  };
  const options: LeaderSearch = {
    managers: Object.keys(answers),
    lost,
    connectTo: connectTo as unknown as LeaderSearch['connectTo'],
    timeoutMs: 2_000,
    clock,
  };
  const outcome = await findLeader(options, new AbortController().signal).catch(
    (thrown: SkepError) => thrown.code,
  );
  return { outcome, tookMs: clock.nowMs() };
}

describe('the search for the leader', () => {
  it('uses the first answer with a leader, and does not wait for silent managers', async () => {
    assert.deepEqual(await search({ a: 'silent', b: IS_LEADER, c: 'silent' }), { outcome: 'b', tookMs: 0 });
    assert.deepEqual(await search({ a: 'silent', b: names('c'), c: 'silent' }), { outcome: 'c', tookMs: 0 });
  });

  it('trusts only the lost manager itself if others name it as leader', async () => {
    assert.equal((await search({ a: 'silent', b: names('a'), c: names('a') }, 'a')).outcome, 'NOT_LEADER');
    assert.equal((await search({ a: IS_LEADER, b: names('a') }, 'a')).outcome, 'a');
  });

  it('finds a leader again after a short disconnection, even if only a follower named it', async () => {
    const answers: Readonly<Record<string, Answer>> = { follower: names('leader'), leader: IS_LEADER };
    const order = managersToAsk(['follower'], 'leader');
    assert.deepEqual(order, ['leader', 'follower']);
    const received = Object.fromEntries(order.map((name) => [name, answers[name] ?? 'silent']));
    assert.equal((await search(received, 'leader')).outcome, 'leader');
    assert.deepEqual(managersToAsk(['a', 'b'], 'b'), ['b', 'a']);
  });

  it('fails soon if no manager knows a leader, so that it can be repeated', async () => {
    const { outcome, tookMs } = await search({ a: 'silent', b: names(''), c: names('') });
    assert.equal(outcome, 'NOT_LEADER');
    assert.ok(tookMs < 500, `${tookMs} ms`);
  });

  it('reports that the node was removed rather than a timeout', async () => {
    const removed = new SkepError('PERMISSION_DENIED', 'the node was removed');
    assert.equal((await search({ a: 'silent', b: removed })).outcome, 'PERMISSION_DENIED');
    assert.equal((await search({ a: 'silent' })).outcome, 'DEADLINE_EXCEEDED');
  });
});

describe('the search for the leader in a large cluster', () => {
  for (const [nodeCount, heartbeatPeriodMs, expected] of [
    [3, 20_000, 1],
    [100, 20_000, 1],
    [1_000, 20_000, 10],
    [1_000, 5_000, 5],
    [1_000, 500, 1],
  ] as const) {
    it(`is ${expected} times slower with ${nodeCount} nodes and a heartbeat of ${heartbeatPeriodMs} ms`, () =>
      assert.equal(searchSlowdown({ nodeCount, heartbeatPeriodMs }), expected));
  }
});
