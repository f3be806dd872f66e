import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Volume } from '../../../../lib/domain/objects.ts';
import { reportMissingLeader } from '../../../../manager/operations/alerts/alert-loop.ts';
import { addChannel, removeChannel } from '../../../../manager/operations/alerts/core/channel-rules.ts';
import { partsOf, requestOf, textOf } from '../../../../manager/operations/alerts/core/messages.ts';
import { MAX_ALERTS } from '../../../../manager/operations/alerts/core/problems.ts';
import { addSilence } from '../../../../manager/operations/alerts/core/silence-rules.ts';
import { ADMINISTRATOR } from '../../../samples/call.ts';
import { node, service, taskSpec } from '../../api/cluster-samples.ts';
import { sampleObject } from '../../store/store-samples.ts';
import { brief, openWatchedSwarm } from './watched-swarm.ts';

const ONE = { mode: { kind: 'replicated', replicas: 1 } } as const;
const pinned = (name: string) =>
  service(name, {
    ...ONE,
    task: taskSpec({ placement: { constraints: ['node.id==w1'], maxReplicasPerNode: 0 } }),
  });
const restarting = (restart: object) => ({
  ...ONE,
  task: taskSpec({ restart: { ...taskSpec().restart, ...restart } }),
});
const CROWDED = {
  mode: { kind: 'replicated', replicas: 4 },
  task: taskSpec({ placement: { constraints: [], maxReplicasPerNode: 1 } }),
} as const;
const LOST = ['+node/w1 node-lost', '-node/w1 node-lost'];

/** Adds a channel for mail, whose server refuses the recipients in `refused`. */
async function openMailedSwarm() {
  const swarm = await openWatchedSwarm();
  const [ada, bob] = ['ada@example.com', 'bob@example.com'];
  const request = {
    name: 'mail',
    kind: 'mail',
    address: 'smtp://a.test',
    recipients: [ada, bob],
    sender: ada,
  } as const;
  await swarm.store.update((view) => addChannel(view, request, 'mail', swarm.clock.nowMs()));
  const refused = new Set([bob]);
  const mails: string[] = [];
  swarm.answer = async ({ recipients }, message) => {
    const reached = recipients.filter((one) => !refused.has(one));
    mails.push(...reached.map((one) => `${one.split('@')[0]}: ${brief(message)}`));
    return reached.length === recipients.length ? undefined : { problem: 'no bob', retryAfterMs: 0, reached };
  };
  return { swarm, refused, mails };
}

describe('the messages of a leader', () => {
  it('are none for a node that is away for 10 s', async () => {
    const swarm = await openWatchedSwarm(pinned('db'));
    await swarm.setNode('w1', 'down');
    await swarm.pass(10);
    await swarm.setNode('w1', 'ready');
    await swarm.pass(600);
    assert.deepEqual(swarm.messages, []);
  });

  it('are not repeated for the problems that a webhook has accepted', async () => {
    const swarm = await openWatchedSwarm(service('a', ONE), service('b', ONE), service('c', ONE));
    const accepted: string[] = [];
    swarm.answer = async (_, { notices }) => {
      accepted.push(notices[0]?.problem.object ?? '');
      return notices.length > 1 ? { problem: 'busy', retryAfterMs: 0, acceptedNotices: 1 } : undefined;
    };
    swarm.crash = { afterMs: 0 };
    await swarm.pass(240);
    assert.deepEqual(accepted.sort(), ['service/a', 'service/b', 'service/c']);
  });

  for (const afterMs of [0, 30_000, 240_000]) {
    it(`are one for an hour of crashes after ${afterMs} ms, and one at its end`, async () => {
      const swarm = await openWatchedSwarm(service('web', ONE));
      swarm.crash = { afterMs };
      await swarm.pass(3_600);
      assert.deepEqual(swarm.messages.map(brief), ['+service/web crash-loop']);
      assert.equal(swarm.messages[0]?.notices[0]?.problem.cause, 'task: non-zero exit (3)');
      assert.equal(swarm.problems()[0]?.sinceMs, swarm.messages[0]?.notices[0]?.problem.sinceMs);
      swarm.crash = undefined;
      await swarm.pass(800);
      assert.deepEqual(swarm.messages.map(brief), ['+service/web crash-loop', '-service/web crash-loop']);
      assert.equal(swarm.store.view().alerts.size, 0);
    });
  }

  const EXIT_0 = { state: 'COMPLETE', error: '' } as const;
  for (const [title, spec, afterMs, expected] of [
    ['a server that ends at once', ONE, 0, ['+service/web crash-loop']],
    ['a program that runs once', restarting({ condition: 'none' }), 0, []],
    ['a program that runs every five minutes', restarting({ delayMs: 300_000 }), 0, []],
    ['a replica without a node, while the others restart', CROWDED, 100_000, ['+service/web too-few-tasks']],
  ] as const) {
    it(`are ${expected.length} for ${title}`, async () => {
      const swarm = await openWatchedSwarm(service('web', spec));
      swarm.crash = { afterMs, status: EXIT_0 };
      await swarm.pass(900);
      assert.deepEqual(swarm.messages.map(brief), expected);
    });
  }

  it('do not call a crash loop ended while the next version has no task either', async () => {
    const swarm = await openWatchedSwarm(service('web', ONE));
    swarm.crash = { afterMs: 0 };
    await swarm.pass(120);
    await swarm.put({ ...pinned('web'), specVersion: 2 });
    await swarm.put(
      ...[...swarm.store.view().nodes.values()].map((one) => ({
        ...one,
        spec: { ...one.spec, availability: 'drain' as const },
      })),
    );
    await swarm.pass(400);
    assert.deepEqual(swarm.messages.map(brief), ['+service/web crash-loop']);
  });

  it('are one for a lost node with 50 services, and one at its return', async () => {
    const swarm = await openWatchedSwarm(...Array.from({ length: 50 }, (_, index) => pinned(`db${index}`)));
    await swarm.setNode('w1', 'down');
    await swarm.pass(400);
    assert.equal(swarm.problems().length, 51);
    assert.match(swarm.messages[0]?.notices[0]?.problem.cause ?? '', /^it affects service db0, /);
    await swarm.setNode('w1', 'ready');
    await swarm.pass(200);
    assert.deepEqual(swarm.messages.map(brief), LOST);
  });

  it('do not present a removal or a drain as a recovery', async () => {
    const swarm = await openWatchedSwarm(node('w2'), node('w3'));
    for (const id of ['w1', 'w2', 'w3']) await swarm.setNode(id, 'down');
    await swarm.pass(120);
    await swarm.setNode('w1', 'ready');
    await swarm.store.update(({ nodes }) => {
      const drained = nodes.get('w2') ?? assert.fail();
      return [
        { kind: 'put', object: { ...drained, spec: { ...drained.spec, availability: 'drain' } } },
        { kind: 'remove', objectKind: 'node', id: 'w3' },
      ];
    });
    await swarm.pass(120);
    const message = swarm.messages[1] ?? assert.fail();
    assert.deepEqual(textOf(message, 'mail').split('\n\n').slice(1), [
      'Ended after 3 minutes: node w1 is lost',
      'Closed after 3 minutes, because node w2 was drained: node w2 is lost',
      'Closed after 3 minutes, because node w3 was removed: node w3 is lost',
    ]);
    const [channel = assert.fail()] = swarm.store.view().cluster?.alerting?.channels ?? [];
    assert.match(
      partsOf(channel, message, 0)
        .map((part) => requestOf(channel, part).body)
        .join(),
      /"closed":"node w3 was removed"/,
    );
  });

  it('are not lost when the leader is killed, at any second or during a request', async () => {
    for (let killAt = 55; killAt < 185; killAt += killAt % 100 < 85 ? 1 : 10) {
      const swarm = await openWatchedSwarm();
      // A request takes three seconds, and one that is cut off does not arrive.
      swarm.answer = (_channel, _message, signal) =>
        new Promise(
          (resolve) =>
            void swarm.clock.schedule(3_000, () =>
              resolve(signal.aborted ? { problem: 'cut', retryAfterMs: 0 } : undefined),
            ),
        );
      await swarm.setNode('w1', 'down');
      for (let second = 0; second < 280; second++) {
        if (second === 100) await swarm.setNode('w1', 'ready');
        if (second === killAt) swarm.killLeader();
        await swarm.pass(1);
      }
      assert.deepEqual(swarm.messages.map(brief), LOST, `killed after ${killAt} s`);
    }
  });

  it('are repeated by the next leader if the last one could not record them', async () => {
    const swarm = await openWatchedSwarm();
    swarm.answer = async () => {
      swarm.answer = async () => undefined;
      swarm.killLeader();
      return undefined;
    };
    await swarm.setNode('w1', 'down');
    await swarm.pass(200);
    assert.deepEqual(swarm.messages.map(brief), [LOST[0], LOST[0]]);
  });

  it('reach one channel while others refuse or never answer, and then report those', async () => {
    const swarm = await openWatchedSwarm();
    const tries: Record<string, number> = { busy: 0, broken: 0, mute: 0 };
    for (const name of Object.keys(tries)) await swarm.addChannel(name);
    swarm.answer = async ({ name }) => {
      tries[name] = (tries[name] ?? 0) + 1;
      if (name === 'mute') return new Promise(() => undefined);
      return name === 'ops' ? undefined : { problem: name, retryAfterMs: name === 'busy' ? 200_000 : 0 };
    };
    await swarm.setNode('w1', 'down');
    await swarm.pass(80);
    assert.deepEqual(swarm.messages.map(brief), [LOST[0]]);
    await swarm.pass(320);
    assert.deepEqual(tries, { busy: 2, broken: 7, mute: 1, ops: 2 });
    assert.equal(
      swarm.messages.map(brief)[1],
      '+channel/broken channel-failed, +channel/busy channel-failed',
    );
  });

  it('tell a channel that was unreachable about a problem that has ended meanwhile', async () => {
    const swarm = await openWatchedSwarm();
    swarm.answer = async () => ({ problem: 'down', retryAfterMs: 0 });
    await swarm.setNode('w1', 'down');
    await swarm.pass(80);
    await swarm.setNode('w1', 'ready');
    await swarm.pass(100);
    swarm.answer = async () => undefined;
    await swarm.pass(200);
    assert.deepEqual(swarm.messages.map(brief), [LOST[1]]);
    assert.equal(swarm.store.view().cluster?.alerting?.channels[0]?.failure, undefined);
  });

  it('are repeated only for the recipient that a mail server refuses, who delays nobody', async () => {
    const { swarm, refused, mails } = await openMailedSwarm();
    const failure = () => swarm.store.view().cluster?.alerting?.channels[1]?.failure?.message;
    await swarm.setNode('w1', 'down');
    await swarm.pass(100);
    swarm.killLeader();
    await swarm.pass(400);
    await swarm.setNode('w1', 'ready');
    await swarm.pass(80);
    assert.deepEqual(mails.splice(0), [
      `ada: ${LOST[0]}`,
      'ada: +channel/mail channel-failed',
      `ada: ${LOST[1]}`,
    ]);
    assert.equal(failure(), 'no bob');
    refused.clear();
    await swarm.pass(400);
    assert.deepEqual(mails, [
      `bob: +channel/mail channel-failed, ${LOST[1]}`,
      ...['ada', 'bob'].map((name) => `${name}: -channel/mail channel-failed`),
    ]);
    assert.deepEqual([failure(), swarm.store.view().alerts.size], [undefined, 0]);
  });

  it('say that there are too many problems for them, and follow when others have ended', async () => {
    const swarm = await openWatchedSwarm();
    const volumes = Array.from({ length: MAX_ALERTS + 1 }, (_, index) => ({
      ...(sampleObject('volume', `v${index}`, `v${index}`) as Volume),
      nodeId: 'gone',
    }));
    await swarm.put(...volumes.slice(0, MAX_ALERTS));
    await swarm.put(...volumes.slice(MAX_ALERTS));
    await swarm.pass(120);
    const told = swarm.messages.splice(0);
    assert.equal(told.flatMap(({ notices }) => notices).length, MAX_ALERTS + 1);
    assert.equal(told.map(brief).at(-1), '+swarm too-many-alerts');
    assert.equal(swarm.problems()[0]?.kind, 'too-many-alerts');
    await swarm.store.update(() =>
      volumes.slice(0, 5).map(({ id }) => ({ kind: 'remove', objectKind: 'volume', id })),
    );
    await swarm.pass(200);
    assert.deepEqual(swarm.messages.slice(1).map(brief), [
      '+volume/v999 volume-lost',
      '-swarm too-many-alerts',
    ]);
    await swarm.store.update((view) => removeChannel(view, 'ops'));
    await swarm.pass(120);
    assert.equal(swarm.store.view().alerts.size, 0);
  });

  it('wait for the end of a silence', async () => {
    const swarm = await openWatchedSwarm(pinned('db'));
    const request = { name: 'node/w1', durationMs: 600_000, comment: '' };
    await swarm.store.update((view) => addSilence(view, ADMINISTRATOR, request, swarm.clock.nowMs()).changes);
    await swarm.setNode('w1', 'down');
    await swarm.pass(595);
    assert.deepEqual(swarm.messages, []);
    await swarm.pass(20);
    assert.deepEqual(swarm.messages.map(brief), [LOST[0]]);
  });

  it('leave nothing stored after the last channel is removed', async () => {
    const swarm = await openWatchedSwarm();
    await swarm.setNode('w1', 'down');
    await swarm.pass(80);
    await swarm.store.update((view) => removeChannel(view, 'ops'));
    await swarm.pass(10);
    assert.deepEqual([swarm.store.view().alerts.size, swarm.store.view().cluster?.alerting], [0, undefined]);
  });

  it('need no work while nothing changes', async () => {
    const swarm = await openWatchedSwarm(service('web', ONE));
    const before = swarm.views;
    await swarm.pass(1_800);
    assert.equal(swarm.views, before);
  });

  it('include a heartbeat every minute', async () => {
    const swarm = await openWatchedSwarm();
    let beats = 0;
    swarm.answer = async () => void beats++;
    await swarm.addChannel('beat', 'heartbeat');
    await swarm.pass(290);
    assert.equal(beats, 5);
  });
});

describe('a manager without a leader', () => {
  it('says so after a minute, and when it has one again', async () => {
    const swarm = await openWatchedSwarm();
    const told: string[] = [];
    let hasLeader = false;
    reportMissingLeader(
      { clock: swarm.clock, send: async (_, message) => void told.push(brief(message)) },
      () => ({ store: swarm.store, nodeId: 'm1', hasLeader: async () => hasLeader }),
    );
    await swarm.pass(55);
    assert.deepEqual(told, []);
    await swarm.pass(300);
    hasLeader = true;
    await swarm.pass(60);
    assert.deepEqual(told, ['+swarm no-leader', '-swarm no-leader']);
  });

  it('does not repeat its mail for all recipients because one is refused', async () => {
    const { swarm, mails } = await openMailedSwarm();
    let hasLeader = false;
    reportMissingLeader({ clock: swarm.clock, send: swarm.answer }, () => ({
      store: swarm.store,
      nodeId: 'm1',
      hasLeader: async () => hasLeader,
    }));
    await swarm.pass(200);
    hasLeader = true;
    await swarm.pass(60);
    assert.deepEqual(mails, ['ada: +swarm no-leader', 'ada: -swarm no-leader']);
  });
});
