import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { credentials } from '@grpc/grpc-js';
import { SkepError } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { createToLeader, LATE_ANSWER_MS } from '../../../manager/calls/to-leader.ts';
import type { Leading } from '../../../manager/leading.ts';
import type { Replica, ReplicaLeadership } from '../../../manager/store/replica.ts';
import type { Call } from '../../../proto/rpc.ts';
import { refusal } from '../../harness/refusal.ts';
import { steppedClock } from '../../harness/stepped-clock.ts';
import { ADMINISTRATOR, callBy } from '../../samples/call.ts';

const NO_LEADER: ReplicaLeadership = { isLeader: false, leaderId: null, term: 1 };
const LEADER: ReplicaLeadership = { isLeader: true, leaderId: 'n1', term: 2 };
const FOLLOWER: ReplicaLeadership = { isLeader: false, leaderId: 'n2', term: 2 };
const BEE = { id: 'n2', description: { hostname: 'bee' }, manager: { address: '192.0.2.2:2377' } };
const LEADING = {} as Leading;

/** A clock that skips to the next timer when nothing else is pending. */
function jumpingClock(): Clock {
  let nowMs = 0;
  return {
    nowMs: () => nowMs,
    schedule(delayMs, callback) {
      let isCancelled = false;
      setImmediate(() => {
        if (isCancelled) return;
        nowMs += delayMs;
        callback();
      });
      return () => {
        isCancelled = true;
      };
    },
  };
}

/** Returns a call with headers, which can show that another manager forwarded it. */
function callOf(headers: Readonly<Record<string, string>>): Call {
  return callBy(ADMINISTRATOR, { header: (name) => headers[name] });
}

/** Returns a manager with this leadership, which changes to `confirmed` after a read barrier. */
function setUp(
  first: ReplicaLeadership,
  confirmed = first,
  nodes: readonly { readonly id: string; readonly description?: object; readonly manager?: object }[] = [],
  clock = jumpingClock(),
) {
  let leadership = first;
  const listeners = new Set<() => void>();
  const replica = {
    leadership: () => leadership,
    onLeadership: (listener: () => void) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    readBarrier: async () => {
      leadership = confirmed;
    },
    store: { view: () => ({ nodes: new Map(nodes.map((node) => [node.id, node])) }) },
  } as unknown as Replica;
  const toLeader = createToLeader({
    replica,
    credentials: () => credentials.createInsecure(),
    onRenewal: () => () => undefined,
    leading: () => (leadership.isLeader ? LEADING : null),
    clock,
  });
  const lead = (next: ReplicaLeadership) => {
    leadership = next;
    for (const listener of [...listeners]) listener();
  };
  return { toLeader, lead, clock };
}

const failRemote = () => Promise.reject(new Error('it was sent to another manager'));
const nameInUse = () => Promise.reject(new SkepError('ALREADY_EXISTS', 'the name is taken'));

describe('a request to the leader', () => {
  it('is handled locally on the leader', async () => {
    const { toLeader } = setUp(LEADER);
    assert.equal(await toLeader.run(async () => 'done', failRemote), 'done');
  });

  it('waits for an election, and is handled when this manager becomes the leader', async () => {
    const { toLeader, lead, clock } = setUp(NO_LEADER);
    const answer = toLeader.run(async () => 'done', failRemote);
    clock.schedule(0, () => lead(LEADER));
    assert.equal(await answer, 'done');
  });

  it('is repeated if the manager was no longer the leader and changed nothing', async () => {
    const { toLeader } = setUp(LEADER);
    let tries = 0;
    const answer = await toLeader.run(async () => {
      tries++;
      if (tries < 3) throw new SkepError('NOT_LEADER', 'not any more');
      return 'done';
    }, failRemote);
    assert.deepEqual([answer, tries], ['done', 3]);
  });

  it('is repeated with the new leader if the old one took long to refuse it', async () => {
    const { toLeader, lead, clock } = setUp(FOLLOWER, undefined, [BEE]);
    const refuseLate = async () => {
      await new Promise<void>((resolve) => clock.schedule(12_000, resolve));
      lead(LEADER);
      throw new SkepError('NOT_LEADER', 'not any more');
    };
    assert.equal(await toLeader.run(async () => 'done', refuseLate), 'done');
  });

  it('uses a new connection after a time without a leader', async () => {
    const { toLeader, lead } = setUp(FOLLOWER, undefined, [BEE]);
    const usedCalls = () => toLeader.run<object>(failRemote, async (calls) => ({ calls }));
    const first = await usedCalls();
    assert.deepEqual(await usedCalls(), first);
    lead(NO_LEADER);
    lead(FOLLOWER);
    const second = await usedCalls();
    assert.notDeepEqual(second, first);
    assert.deepEqual(await usedCalls(), second);
    toLeader.close();
  });

  it('is not repeated if it may have had an effect', async () => {
    const { toLeader } = setUp(LEADER);
    let tries = 0;
    await assert.rejects(
      toLeader.run(async () => {
        tries++;
        throw new SkepError('UNAVAILABLE', 'the lead was lost meanwhile');
      }, failRemote),
      /lost meanwhile/,
    );
    assert.equal(tries, 1);
  });

  it('fails after a timeout without a leader, with the size of the quorum', async () => {
    const { toLeader, clock } = setUp(NO_LEADER);
    await assert.rejects(
      toLeader.run(async () => 'done', failRemote),
      (error: SkepError) =>
        error.code === 'NOT_LEADER' && /nothing was changed: 1 of its 0/.test(error.message),
    );
    assert.ok(clock.nowMs() >= 10_000, 'it waited for a leader');
  });

  it('fails with the name of the leader and its reason', async () => {
    const { toLeader } = setUp(FOLLOWER, undefined, [BEE]);
    await assert.rejects(
      toLeader.run(failRemote, async () => {
        throw new SkepError('NOT_LEADER', 'not any more');
      }),
      (error: SkepError) =>
        error.code === 'NOT_LEADER' && /^cannot reach the leader bee; .*: not any more$/.test(error.message),
    );
  });

  it('fails with the name of the leader if its version does not support the request', async () => {
    const { toLeader } = setUp(FOLLOWER, undefined, [BEE]);
    await assert.rejects(
      toLeader.run(failRemote, async () => {
        throw new SkepError('UNIMPLEMENTED', 'The server does not implement the method');
      }),
      refusal('FAILED_PRECONDITION', /^the leader "bee" runs an earlier version/),
    );
  });

  it('fails immediately on another manager if it was already forwarded', async () => {
    const { toLeader, clock } = setUp(NO_LEADER);
    await assert.rejects(
      toLeader.answer(callOf({ 'skep-forwarded': '1' }), async () => 'done', failRemote),
      (error: SkepError) => error.code === 'NOT_LEADER',
    );
    assert.equal(clock.nowMs(), 0);
  });

  it('fails because of the local state if this manager is still the leader', async () => {
    const { toLeader } = setUp(LEADER);
    const isInUse = (error: SkepError) => error.code === 'ALREADY_EXISTS';
    await assert.rejects(toLeader.answer(callOf({}), nameInUse, failRemote), isInUse);
    await assert.rejects(toLeader.run(nameInUse, failRemote), isInUse);
  });

  it('does not fail because of the state of a replaced leader', async () => {
    for (const now of [NO_LEADER, { ...LEADER, term: 7 }]) {
      const { toLeader } = setUp(LEADER, now);
      const forwarded = callOf({ 'skep-forwarded': '1' });
      await assert.rejects(
        toLeader.answer(forwarded, nameInUse, failRemote),
        (error: SkepError) => error.code === 'NOT_LEADER',
      );
    }
  });

  it('is repeated with the new leader if a replaced one refused it', async () => {
    const { toLeader } = setUp(LEADER, { ...LEADER, term: 7 });
    let tries = 0;
    const answer = toLeader.run(async () => {
      tries++;
      return tries === 1 ? nameInUse() : 'done';
    }, failRemote);
    assert.equal(await answer, 'done');
  });
});

describe('a request that the leader has received but not answered', () => {
  async function sendRequest(test: TestContext) {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const manager = { address: `127.0.0.1:${(server.address() as AddressInfo).port}` };
    const { clock, advance } = steppedClock();
    const { toLeader, lead } = setUp(FOLLOWER, undefined, [{ ...BEE, manager }], clock);
    const result = toLeader.run<object>(failRemote, (calls, settings) => calls.leave({}, settings));
    const [stream] = (await once(server, 'stream')) as [ServerHttp2Stream];
    stream.on('error', () => undefined);
    test.after(() => {
      toLeader.close();
      server.close();
    });
    const refuse = () =>
      stream.respond({ 'content-type': 'application/grpc', 'grpc-status': '5' }, { endStream: true });
    return { result, lead, advance, refuse };
  }

  it('fails with an unknown result after the leader is replaced', async (test) => {
    const { result, lead, advance } = await sendRequest(test);
    lead(NO_LEADER);
    advance(LATE_ANSWER_MS - 1);
    lead(LEADER);
    advance(1);
    await assert.rejects(result, refusal('UNAVAILABLE', /unknown whether the change was made/));
  });

  it('gets a late answer of the replaced leader', async (test) => {
    const { result, lead, advance, refuse } = await sendRequest(test);
    lead(LEADER);
    advance(LATE_ANSWER_MS - 1);
    refuse();
    await assert.rejects(result, { code: 'NOT_FOUND' });
  });

  it('keeps waiting if the same leader returns', async (test) => {
    const { result, lead, advance, refuse } = await sendRequest(test);
    lead(NO_LEADER);
    lead(FOLLOWER);
    advance(LATE_ANSWER_MS);
    refuse();
    await assert.rejects(result, { code: 'NOT_FOUND' });
  });
});
