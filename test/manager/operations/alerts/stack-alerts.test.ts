import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { AlertChannel, ChannelFilter, Problem } from '../../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { addChannel } from '../../../../manager/operations/alerts/core/channel-rules.ts';
import {
  activeSilences,
  addSilence,
  silencedUntilMs,
} from '../../../../manager/operations/alerts/core/silence-rules.ts';
import { problemForChannel } from '../../../../manager/operations/alerts/core/visible-problems.ts';
import { ADMINISTRATOR } from '../../../samples/call.ts';
import { DEPLOYER, openTwoStacks } from '../../access/two-stacks.ts';
import { service, taskSpec } from '../../api/cluster-samples.ts';
import { brief, openWatchedSwarm } from './watched-swarm.ts';

const OF_SHOP: ChannelFilter = { stacks: ['Shop'], severity: 'warning' };
const BACKUP = {
  kind: 'backup-failed',
  object: 'backup/shop_data',
  stack: 'shop',
  cause: 's3://a',
} as Problem;

const pinned = (stack: string, replicas = 1) =>
  service(`${stack}_db`, {
    labels: { [STACK_LABEL]: stack },
    mode: { kind: 'replicated', replicas },
    task: taskSpec({ placement: { constraints: ['node.id==w1'], maxReplicasPerNode: 1 } }),
  });

async function openWithChannel(filter: ChannelFilter, replicas = 1) {
  const swarm = await openWatchedSwarm(pinned('shop', replicas), pinned('blog'));
  const request = {
    name: 'own',
    kind: 'webhook',
    address: 'http://a.test',
    recipients: [],
    sender: '',
    filter,
  } as const;
  await swarm.store.update((view) => addChannel(view, request, 'own', swarm.clock.nowMs()));
  const own: string[] = [];
  swarm.answer = async ({ name }, message) => void (name === 'own' && own.push(brief(message)));
  return { swarm, own };
}

describe('a channel with a filter', () => {
  it('hears what a lost node does to its stack, while the others hear only of the node', async () => {
    const { swarm, own } = await openWithChannel(OF_SHOP);
    await swarm.setNode('w1', 'down');
    await swarm.pass(200);
    await swarm.setNode('w1', 'ready');
    await swarm.pass(200);
    assert.deepEqual(own, ['+service/shop_db no-tasks', '-service/shop_db no-tasks']);
    assert.deepEqual(swarm.messages.map(brief), ['+node/w1 node-lost', '-node/w1 node-lost']);
    assert.equal(swarm.store.view().alerts.size, 0);
  });

  it('hears of its stack although the node is silenced', async () => {
    const { swarm, own } = await openWithChannel(OF_SHOP);
    const silence = { name: 'node/w1', durationMs: 3_600_000, comment: '' };
    await swarm.store.update((view) => addSilence(view, ADMINISTRATOR, silence, swarm.clock.nowMs()).changes);
    await swarm.setNode('w1', 'down');
    await swarm.pass(200);
    assert.deepEqual([swarm.messages, own], [[], ['+service/shop_db no-tasks']]);
  });

  it('keeps no problem from the others that outlasts its cause', async () => {
    const { swarm, own } = await openWithChannel(OF_SHOP);
    await swarm.setNode('w1', 'down');
    await swarm.pass(200);
    swarm.crash = { afterMs: 0 };
    await swarm.setNode('w1', 'ready');
    await swarm.pass(400);
    assert.deepEqual(own, ['+service/shop_db no-tasks']);
    assert.match(swarm.messages.map(brief).join(), /\+service\/shop_db/);
  });

  it('hears of a warning only when it has become critical', async () => {
    const { swarm, own } = await openWithChannel({ ...OF_SHOP, severity: 'critical' }, 2);
    await swarm.pass(900);
    assert.deepEqual([swarm.messages.map(brief), own], [['+service/shop_db too-few-tasks'], []]);
    await swarm.setNode('w1', 'down');
    await swarm.pass(200);
    assert.deepEqual(own, ['+service/shop_db no-tasks']);
  });

  it('is not told the storage of a backup', async () => {
    const { admin, store } = await openTwoStacks();
    await admin('alert channel add own --webhook http://a.test --stack shop --severity Critical');
    assert.equal(await admin('alert channel ls --format {{.Stacks}}/{{.Severity}}'), 'shop/critical');
    const channel = store.view().cluster?.alerting?.channels[0] as AlertChannel;
    assert.equal(problemForChannel(store.view(), channel, BACKUP).cause, '');
  });
});

describe('a deployer', () => {
  it('silences its own stack, but not what needs an admin', async () => {
    const { must, skep, store } = await openTwoStacks();
    for (const object of ['all', 'node/w1', 'stack/blog', 'service/blog_web', 'backup/shop_data'])
      assert.equal((await skep(DEPLOYER, `alert silence ${object} --for 1h`)).code, 1, object);
    await must(DEPLOYER, 'alert silence stack/shop service/shop_web --for 1h');
    const isSilenced = (problem: Problem) =>
      silencedUntilMs(activeSilences(store.view(), 0), problem, 0) !== undefined;
    const down = { ...BACKUP, kind: 'no-tasks', object: 'service/shop_web' } as const;
    assert.deepEqual([down, { ...down, stack: 'blog' }, BACKUP].map(isSilenced), [true, false, false]);
  });

  it('neither ends nor reads the silences of others', async () => {
    const { must, skep, admin } = await openTwoStacks();
    await admin('alert silence stack/shop stack/blog --for 1h --comment unpaid');
    await must(DEPLOYER, 'alert silence stack/shop --for 1m');
    await must(DEPLOYER, 'alert unsilence stack/shop');
    assert.match((await skep(DEPLOYER, 'alert unsilence stack/shop')).output, /may not end the silence/);
    assert.equal(await must(DEPLOYER, 'alert silences --format {{.Object}}{{.Comment}}'), 'stack/shop');
  });
});
