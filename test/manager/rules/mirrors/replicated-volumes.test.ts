import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { changesForOnlyManager } from '../../../../manager/backup/core/only-manager.ts';
import { standbyImages } from '../../../../manager/images/standby-images.ts';
import { stoppingTasks } from '../../../../manager/orchestrator/promotion.ts';
import { ordersFor, reportCopiesRule } from '../../../../manager/rules/mirrors/mirror-orders.ts';
import { adoptCopyRule } from '../../../../manager/rules/mirrors/mirror-rules.ts';
import { ADMINISTRATOR } from '../../../samples/call.ts';
import { DEPLOYER } from '../../access/two-stacks.ts';
import { APART, GIBIBYTE, KEY, NAME, openProtected, openSwarm } from './mirrored-swarm.ts';

describe('the switch of a replicated volume', () => {
  const addServiceThatAvoidsA = ({ must, image }: Awaited<ReturnType<typeof openProtected>>) =>
    must(
      ADMINISTRATOR,
      `service create -d --no-resolve-image --name report --constraint node.hostname!=a --mount src=${NAME},dst=/d,readonly ${image}`,
    );

  it('is not repeated soon for a task that waits, while another one starts', async () => {
    const swarm = await openProtected();
    const { store, volume, decide, context } = swarm;
    const lastMove = { toNodeId: 'b', endedAtMs: context.nowMs, problem: 'a: the device is busy' };
    await store.update(() => [{ kind: 'put', object: { ...volume(), lastMove } }]);
    await addServiceThatAvoidsA(swarm);
    await decide(60_000);
    assert.equal(volume().move, undefined);
    await decide(10 * 60_000);
    assert.equal(volume().move?.toNodeId, 'b');
  });

  it('ends when its target is silent, if some tasks can go back', async () => {
    const swarm = await openProtected();
    const { setNode, volume, plan, decide } = swarm;
    await addServiceThatAvoidsA(swarm);
    await decide();
    assert.equal(plan().stage, 'switching');
    await setNode('b', {}, 'disconnected');
    await decide();
    assert.deepEqual([plan().stage, volume().lastMove?.problem], ['active', 'b is disconnected']);
  });

  it('waits for a silent target during a drain, until the copies part', async () => {
    const { must, setNode, tell, plan, decide } = await openProtected();
    await must(ADMINISTRATOR, 'node update --availability drain a');
    await decide();
    await setNode('b', {}, 'disconnected');
    await decide();
    assert.equal(plan().stage, 'switching');
    for (let round = 0; round < 2; round++) await tell('a', { ...APART, connection: 'standalone' });
    assert.deepEqual([plan().stage, plan().phase], ['active', 'alone']);
  });
});

describe('a replicated volume', () => {
  for (const [fields, role, reason] of [
    [{}, 'worker', /needs 3 managers/],
    [
      { mirrorSupport: { obstacle: 'it lacks the package drbd-utils' } },
      'manager',
      /a: it lacks the package drbd-utils/,
    ],
    [{ dataPathAddress: '192.0.2.7' }, 'manager', /address is public.*--encrypt/],
  ] as const) {
    it(`is refused with its whole deploy: ${reason.source}`, async () => {
      const { deploy, fileWith, store } = await openSwarm(fields, role);
      const { index } = store.view();
      await assert.rejects(deploy(ADMINISTRATOR, 'shop', fileWith('data', KEY)), reason);
      assert.equal(store.view().index, index);
    });
  }

  it('is neither begun nor changed by a deployer', async () => {
    const { deploy, fileWith, volume, refuses } = await openProtected();
    for (const keys of [KEY, '', 'x-replicas: {size: 100m}'])
      await deploy(DEPLOYER, 'shop', fileWith('data', keys));
    for (const file of [
      fileWith('other', KEY),
      fileWith('data', 'x-replicas: {copies: 1}'),
      fileWith('data', 'x-replicas: {size: 2g}'),
    ])
      await assert.rejects(deploy(DEPLOYER, 'shop', file), /change the copies/);
    await refuses(DEPLOYER, `volume replicate ${NAME} --copies 1`, /may not/);
    assert.deepEqual(volume().spec.replicas, { copies: 2, sizeBytes: GIBIBYTE });
  });

  it('has the room and the image of its task on the second node', async () => {
    const { admin, image, decide, store } = await openProtected(
      'deploy: {resources: {reservations: {memory: 3g}}}',
    );
    for (const id of ['b', 'c'])
      await admin(
        `service create -d --name on-${id} --reserve-memory 2g --constraint node.hostname==${id} ${image}`,
      );
    await decide();
    const nodeOf = (name: string) =>
      [...store.view().tasks.values()].find((task) => task.serviceName === name)?.nodeId;
    assert.deepEqual(['shop_db', 'on-b', 'on-c'].map(nodeOf), ['a', '', 'c']);
    assert.ok(standbyImages(store.view()).has('b'));
  });

  it('loses its link when a node gets a public address', async () => {
    const { setNode, orderFor } = await openProtected();
    assert.equal(orderFor('a')?.details?.link?.peerAddress, '192.168.7.2');
    await setNode('b', { dataPathAddress: '192.0.2.7' });
    assert.deepEqual(
      ['a', 'b'].map((id) => orderFor(id)?.details?.link),
      [undefined, undefined],
    );
  });

  it('gets a new copy for one that stays away, whose files are kept until that is current', async () => {
    const { setNode, tell, decide, plan, problems, held, orderFor } = await openProtected();
    const old = held('b');
    await setNode('b', {}, 'down');
    await tell('a', { ...APART, isFrozen: true });
    for (const isFrozen of [true, false]) await tell('a', { ...APART, connection: 'standalone', isFrozen });
    await decide(6 * 60_000);
    assert.deepEqual(
      [plan().phase, plan().secondary?.nodeId, problems()],
      ['alone', 'b', ['volume-unprotected']],
    );
    await decide(5 * 60_000);
    for (const id of ['a', 'c']) await tell(id, { ...APART, connection: 'standalone' });
    assert.equal(orderFor('b', old)?.action, 'park');
    await tell('a');
    assert.equal(orderFor('b', old)?.action, 'discard');
  });

  it('lets its primary leave a secondary that has no disk', async () => {
    const { tell, plan, status } = await openProtected();
    await tell('a', { peerDisk: 'diskless' });
    assert.deepEqual([plan().survivorId, status().state], [plan().primary.id, 'unprotected']);
  });

  it('waits for a user if its only copy has rebooted, and then keeps the other one', async () => {
    const { setNode, tell, decide, status, problems, store, context, nodeOf, volume, held, orderFor } =
      await openProtected();
    const old = held('a');
    const adopt = () => store.update((view) => adoptCopyRule(view, context, NAME, nodeOf('b')));
    await assert.rejects(adopt(), /has a current copy on another node/);
    await setNode('a', {}, 'down');
    await tell('b', { ...APART, disk: 'consistent' }, { isTrusted: false });
    await decide(60 * 60_000);
    assert.match(status().reason, /a is down.*skep volume adopt shop_data --node b$/);
    assert.deepEqual([volume().nodeId, problems()], ['a', ['volume-stalled']]);
    await adopt();
    assert.deepEqual([volume().nodeId, orderFor('a', old)?.action], ['b', 'export']);
  });

  it('is left alone after a restore of the state, until both nodes have reported', async () => {
    const { store, tell, orderFor } = await openProtected();
    const self = { nodeId: 'm1', endpoints: { address: '', raftAddress: '' }, certificateExpiresAtMs: 0 };
    await store.update((view) => changesForOnlyManager(view, self));
    await tell('b');
    assert.equal(orderFor('b')?.action, 'wait');
    await tell('a');
    assert.equal(orderFor('b')?.action, 'follow');
  });

  it('is unprotected while its task has an ordinary volume too', async () => {
    const { admin, decide, status } = await openProtected();
    await admin('service update -d --mount-add src=logs,dst=/logs shop_db');
    await decide();
    assert.match(`${status().state}: ${status().reason}`, /^unprotected: .*logs, which is not replicated/);
  });

  it('keeps one earlier copy, however often its secondary is replaced, and lets a user adopt that', async () => {
    const { setNode, tell, decide, held, orderFor, status, store, context, nodeOf, plan } =
      await openProtected();
    const copies = [held('b')];
    for (const next of ['c', 'b']) {
      await tell('a', { ...APART, isFrozen: true });
      await tell('a', { ...APART, connection: 'standalone' });
      await tell('a', { ...APART, connection: 'standalone' });
      await decide(11 * 60_000);
      await tell(next, { ...APART, disk: 'inconsistent' });
      copies.push(held(next));
    }
    const actions = ordersFor(store.view(), 'm1', copies.slice(0, 2), String).map(({ action }) => action);
    assert.deepEqual(actions, ['park', 'discard']);
    await setNode('a', {}, 'down');
    assert.match(status().reason, /adopt shop_data --node b$/);
    await store.update((view) => adoptCopyRule(view, context, NAME, nodeOf('b')));
    assert.deepEqual([plan().primary.id, orderFor('b')?.action], [copies[0]?.id, 'follow']);
  });

  it('takes a plan from a node only after a restore, and no ID that is a path', async () => {
    const { store, plan, held, volume } = await openProtected();
    const before = plan();
    const send = (id: string) => {
      const later = { ...before, generation: 999, secondary: { id, nodeId: 'c' } };
      return store.update((view) => reportCopiesRule(view, 'a', [{ ...held('a'), plan: later }]));
    };
    await send('other');
    const object = { ...volume(), mirror: { ...(volume().mirror ?? assert.fail()), isUnconfirmed: true } };
    await store.update(() => [{ kind: 'put', object }]);
    await send('../../manager');
    assert.deepEqual(plan(), before);
  });

  it('makes the copy of a server that returns from an image anew', async () => {
    const { tell, held, orderFor, plan } = await openProtected();
    const old = held('b');
    await tell('b', APART, { ageMinutes: 2 });
    assert.deepEqual([plan().phase, orderFor('b')?.action], ['catching-up', 'park']);
    for (let round = 0; round < 3; round++) await tell('a', { ...APART, connection: 'standalone' });
    assert.notEqual(held('b').id, old.id);
  });

  it('keeps a rebooted primary from overwriting a peer whose daemon is away', async () => {
    const { tell, setNode, orderFor } = await openProtected();
    const rebooted = { ...APART, role: 'secondary', disk: 'consistent' } as const;
    await setNode('b', {}, 'down');
    await tell('a', rebooted, { isTrusted: false });
    assert.equal(orderFor('a')?.details?.link, undefined);
    await setNode('b', {});
    await tell('b', rebooted, { isTrusted: false });
    assert.ok(orderFor('a')?.details?.link);
  });

  it('does not go on with an image from before the primary was alone, however young', async () => {
    const { store, tell, setNode, held, orderFor, plan, volume, status } = await openProtected();
    const image = held('a');
    const { device: _, ...old } =
      volume().mirror?.reports.find(({ copyId }) => copyId === image.id) ?? assert.fail();
    await setNode('b', {}, 'down');
    for (let round = 0; round < 3; round++) await tell('a', { ...APART, connection: 'standalone' });
    assert.equal(plan().phase, 'alone');
    await store.update((view) =>
      reportCopiesRule(view, 'a', [{ ...image, report: { ...old, isTrusted: false } }]),
    );
    assert.equal(orderFor('a')?.action, 'park');
    await setNode('b', {});
    assert.match(status().reason, /a has returned with an older disk.*adopt shop_data --node b/);
  });

  it('does not fail over to a copy that has only told by itself that it has caught up', async () => {
    const { setNode, tell, volume } = await openProtected();
    await tell('b', { ...APART, disk: 'consistent' }, { isTrusted: false });
    await setNode('a', {}, 'down');
    for (let round = 0; round < 3; round++) await tell('b', { ...APART, connection: 'standalone' });
    assert.equal(volume().nodeId, 'a');
  });

  it('fails over from a disk that hangs, without waiting for the task that is stuck on it', async () => {
    const { setNode, tell, decide, volume, plan, store } = await openProtected('stop_grace_period: 10m');
    const taskOn = (id: string) =>
      [...store.view().tasks.values()].find(
        ({ nodeId, serviceName }) => nodeId === id && serviceName === 'shop_db',
      ) ?? assert.fail(id);
    const reach = (id: string, state: 'READY' | 'RUNNING') =>
      store.update(() => [
        { kind: 'put', object: { ...taskOn(id), status: { ...taskOn(id).status, state } } },
      ]);
    await reach('a', 'RUNNING');
    await setNode('a', { diskFault: { kind: 'hanging', sinceMs: 0 } });
    for (const laterMs of [0, 15_000]) await decide(laterMs);
    for (let round = 0; round < 2; round++) await tell('b', { ...APART, connection: 'standalone' });
    assert.equal(volume().nodeId, 'b');
    await setNode('b', { volumeDetails: { identities: { [NAME]: plan().id }, onStorage: [] } });
    await decide(5_000);
    await reach('b', 'READY');
    await decide(5_000);
    assert.deepEqual(stoppingTasks(store.view(), [taskOn('a')]), []);
    assert.equal(taskOn('b').desiredState, 'RUNNING');
  });

  it('stays if the disks of both nodes hang', async () => {
    const { setNode, decide, plan } = await openProtected();
    const before = plan();
    for (const id of ['a', 'b']) await setNode(id, { diskFault: { kind: 'hanging', sinceMs: 0 } });
    for (const laterMs of [0, 60_000]) await decide(laterMs);
    assert.deepEqual(plan(), before);
  });

  it('is not called protected before its size is known', async () => {
    const { tell, status, admin } = await openProtected();
    assert.match(
      await admin(`volume replicate ${NAME} --size 1g`),
      /verify: shop_data: protected, on a and b/,
    );
    await tell('a', {}, { grownBytes: undefined } as object);
    assert.equal(status().state, 'changing');
  });

  it('is not critical for a short pause after a long time without protection', async () => {
    const { setNode, decide, tell, problems } = await openProtected();
    await setNode('c', {}, 'down');
    for (const laterMs of [0, 6 * 60_000]) await decide(laterMs);
    await tell('a', { ...APART, isFrozen: true });
    assert.deepEqual(problems(), ['volume-unprotected']);
  });

  it('is not held up by a size that a disk has refused', async () => {
    const { admin, tell, status, store, setNode, decide } = await openProtected();
    await admin(`volume replicate -d ${NAME} --size 900g`);
    await tell('b', {}, { problem: 'no room', refusedBytes: 900 * GIBIBYTE });
    assert.equal(status().state, 'failed');
    await admin(`volume replicate -d ${NAME} --size 800g`);
    assert.equal(status().state, 'changing');
    await setNode('b', {}, 'down');
    for (const laterMs of [0, 10_000, 10_000, 11 * 60_000]) {
      await decide(laterMs);
      await tell('a', { ...APART, connection: 'standalone' }, { grownBytes: undefined } as object);
    }
    assert.deepEqual([status().state, status().sizeBytes], ['unprotected', GIBIBYTE]);
    assert.equal(ordersFor(store.view(), 'c', [], () => '')[0]?.details?.sizeBytes, GIBIBYTE);
  });

  it('gives its port to a service', async () => {
    const { admin, image, plan, decide } = await openProtected();
    const { port } = plan();
    await admin(`service create -d --name search -p ${port}:80 ${image}`);
    await decide();
    assert.notEqual(plan().port, port);
  });

  it('is unprotected without room beside its secondary, or without a quorum', async () => {
    const { setNode, decide, status } = await openProtected(
      'deploy: {resources: {reservations: {memory: 3g}}}',
    );
    await setNode('c', {}, 'down');
    assert.match(status().reason, /too few managers/);
    await setNode('b', { memoryBytes: GIBIBYTE });
    await decide();
    assert.match(status().reason, /^b: shop_db cannot start: insufficient memory/);
  });

  it('avoids a node that has another volume with its name', async () => {
    const { setNode, tell, store, status } = await openProtected();
    await setNode('c', { volumes: [NAME] });
    await store.update(() => [{ kind: 'remove', objectKind: 'node', id: 'b' }]);
    for (let round = 0; round < 3; round++) await tell('a', { ...APART, connection: 'standalone' });
    assert.deepEqual(status().nodeNames, ['a', 'a removed node']);
  });

  it('fails each deploy whose size a node refuses, until a smaller one is given', async () => {
    const { deploy, fileWith, tell, decide, store, orderFor } = await openProtected();
    const send = (size: string) =>
      deploy(ADMINISTRATOR, 'shop', fileWith('data', `x-replicas: {size: ${size}}`, 'deploy: {replicas: 0}'));
    for (let attempt = 0; attempt < 2; attempt++) {
      await send('9g');
      await tell('a', {}, { fileBytes: 9 * GIBIBYTE, grownBytes: GIBIBYTE });
      await tell('b', {}, { problem: 'no room' });
      await store.update(({ tasks }) =>
        [...tasks.keys()].map((id) => ({ kind: 'remove', objectKind: 'task', id })),
      );
      await decide(60_000);
      assert.match(
        [...store.view().deploys.values()].at(-1)?.message ?? '',
        /not as x-replicas says: b: no room/,
      );
    }
    await send('1g');
    assert.equal(orderFor('b')?.details?.sizeBytes, GIBIBYTE);
  });

  it('is a problem when it is nearly full', async () => {
    const { tell, problems } = await openProtected();
    await tell('a', {}, { usedPercent: 90 });
    assert.deepEqual(problems(), ['volume-full']);
  });
});
