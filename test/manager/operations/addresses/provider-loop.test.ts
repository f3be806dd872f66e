import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { withRebootMark } from '../../../../lib/cluster/reboot-mark.ts';
import type { Node } from '../../../../lib/domain/objects.ts';
import { startProviderLoop } from '../../../../manager/operations/addresses/provider-loop.ts';
import type {
  ProviderAnswer,
  ProviderRequest,
  RunProvider,
} from '../../../../manager/operations/addresses/run-provider.ts';
import {
  findAddress,
  moveAddress,
  requestedAddress,
  storeAddress,
} from '../../../../manager/rules/addresses/address-rules.ts';
import { UPGRADED_CLUSTER } from '../../api/api-store.ts';
import { brief, openWatchedSwarm } from '../alerts/watched-swarm.ts';

const IP = '203.0.113.10';
const REQUEST = {
  name: IP,
  provider: 'cloud',
  constraints: ['node.labels.edge==yes'],
  link: '',
  options: {},
  credential: 'token',
  force: false,
};
const SAMPLE = UPGRADED_CLUSTER.find((object) => object.kind === 'node') as Node;

function edge(
  id: string,
  name: string,
  {
    webFault = '',
    isRebooted = false,
    missed = [] as readonly string[],
    availability = 'active' as Node['spec']['availability'],
  } = {},
): Node {
  const { manager: _, description = assert.fail(), ...node } = SAMPLE;
  const addressReports = { items: [{ name, generation: 0, obstacle: '' }], webFault };
  const spec = { role: 'worker', availability, labels: { edge: 'yes' } } as const;
  return {
    ...{ ...node, id, routerAddress: '' },
    spec: isRebooted ? withRebootMark(spec, false) : spec,
    description: {
      ...description,
      hostname: id,
      addressReports,
      unreached: { nodes: missed.map((peer) => ({ id: peer, sinceMs: 0 })), tasks: [] },
      publicAddress: `198.51.100.${id.charCodeAt(0)}`,
    },
  };
}

/** The nodes `a`, `b` and `c` can have the address. */
async function open(name = IP) {
  const swarm = await openWatchedSwarm(...['a', 'b', 'c'].map((id) => edge(id, name)));
  const { store, clock } = swarm;
  const cloud = {
    assigned: [] as readonly string[],
    calls: 0,
    clockOffsetMs: 0,
    answer: (_: ProviderRequest): ProviderAnswer | undefined => undefined,
  };
  const runProvider: RunProvider = async (request) => {
    cloud.calls++;
    const answer = cloud.answer(request);
    if (answer === undefined && request.operation === 'assign') cloud.assigned = request.wanted;
    return answer ?? { kind: 'state', assigned: cloud.assigned, foreign: [], unusable: {} };
  };
  const nowMs = () => clock.nowMs() + cloud.clockOffsetMs;
  startProviderLoop({ store, clock: { ...clock, nowMs }, runProvider, log: () => undefined });
  await store.update((view) =>
    storeAddress(view, requestedAddress(view, { ...REQUEST, name }, clock.nowMs())),
  );
  const after = (seconds: number) => swarm.pass(seconds).then(() => cloud.assigned.join());
  await after(10);
  const change = (id: string, state: Parameters<typeof edge>[2]) =>
    swarm.put({ ...edge(id, name, state), version: store.view().nodes.get(id)?.version ?? 0 });
  const messages = () =>
    swarm.messages
      .map(brief)
      .join()
      .match(/.address\/[^,]*/g) ?? [];
  return { swarm, cloud, after, change, messages };
}

describe('an address with a provider', () => {
  it('goes to a better node only, and stays on a poor one if there is none', async () => {
    const { swarm, after, change } = await open();
    await change('b', { webFault: 'it has no HAProxy' });
    await change('a', { availability: 'drain' });
    assert.equal(await after(10), 'c');
    assert.throws(
      () => moveAddress(swarm.store.view(), { name: IP, toNode: '' }, 0),
      /a \(it is drained\), b \(it has no HAProxy\)/,
    );
    await swarm.setNode('c', 'down');
    assert.equal(await after(10), 'a');
    await swarm.setNode('a', 'down');
    assert.equal(await after(10), 'b');
    await change('b', {});
    await change('a', {});
    assert.equal(await after(10), 'b');
  });

  it('leaves both ends of a broken link', async () => {
    const { after, change } = await open();
    await change('a', { missed: ['b'] });
    assert.equal(await after(10), 'a', 'one end alone may have old news');
    await change('b', { missed: ['a'] });
    assert.equal(await after(10), 'c');
    await change('c', { webFault: 'it has no HAProxy' });
    assert.equal(await after(10), 'a');
  });

  it('goes to a node that is being rebooted only if no other one serves', async () => {
    const { after, change } = await open();
    await change('c', { isRebooted: true });
    await change('a', { missed: ['b'] });
    await change('b', { missed: ['a'] });
    assert.equal(await after(10), 'a');
    await change('b', { webFault: 'it has no HAProxy' });
    await change('a', { webFault: 'it has no HAProxy' });
    assert.equal(await after(10), 'c');
    await change('b', { availability: 'drain' });
    assert.equal(await after(10), 'b');
  });

  it('stays on a node that misses one which nobody reaches', async () => {
    const { swarm, after, change } = await open();
    await change('b', { missed: [...swarm.store.view().nodes.keys()].filter((id) => id !== 'b') });
    await change('a', { missed: ['b'] });
    assert.equal(await after(10), 'a');
  });

  it('stays on a node that is late for a new leader', async () => {
    const { swarm, after } = await open();
    await swarm.setNode('a', 'disconnected');
    await after(1);
    await swarm.setNode('a', 'ready');
    assert.equal(await after(10), 'a');
    await swarm.setNode('a', 'disconnected');
    assert.equal(await after(5), 'b');
  });

  it('still moves after the clock was set back during a call', async () => {
    const { swarm, cloud, after } = await open();
    cloud.answer = ({ operation }) => {
      if (operation === 'assign') cloud.clockOffsetMs = -3_600_000;
      return undefined;
    };
    await swarm.setNode('a', 'down');
    assert.equal(await after(10), 'b');
    await swarm.setNode('b', 'down');
    assert.equal(await after(10), 'c');
  });

  it('undoes a late call, and writes nothing while all is well', async () => {
    const { swarm, cloud, after } = await open();
    cloud.assigned = ['c'];
    assert.equal(await after(35), 'a');
    const [calls, version] = [cloud.calls, swarm.store.view().cluster?.version];
    await after(100);
    assert.deepEqual([cloud.calls - calls, swarm.store.view().cluster?.version], [3, version]);
  });

  it('tries the next node if the provider refuses one, or only pretends to move it', async () => {
    const answers: readonly ProviderAnswer[] = [
      { kind: 'failed', reason: 'no' },
      { kind: 'state', assigned: ['a'], foreign: [], unusable: {} },
    ];
    for (const answer of answers) {
      const { swarm, cloud, after } = await open();
      cloud.answer = ({ wanted }) => (wanted.includes('b') ? answer : undefined);
      await swarm.setNode('a', 'down');
      assert.equal(await after(15), 'c');
    }
  });

  it('pauses as the provider asks, and tells the team of the failed move and its end', async () => {
    const { swarm, cloud, after, messages } = await open();
    cloud.answer = () => ({ kind: 'failed', reason: 'too many requests', retryAfterMs: 120_000 });
    cloud.calls = 0;
    await swarm.setNode('a', 'down');
    await after(100);
    assert.equal(cloud.calls, 1);
    assert.equal(
      swarm.problems().find(({ kind }) => kind === 'address-not-served')?.cause,
      'cloud: too many requests',
    );
    cloud.answer = () => undefined;
    assert.equal(await after(600), 'b');
    assert.deepEqual(messages(), [`+address/${IP} address-not-served`, `-address/${IP} address-not-served`]);
  });

  it('stays at risk after a failed move, until one succeeds', async () => {
    const { swarm, cloud, after, messages } = await open();
    const move = () =>
      swarm.store.update((view) => moveAddress(view, { name: IP, toNode: 'b' }, swarm.clock.nowMs()));
    cloud.answer = ({ wanted }) =>
      wanted.includes('a') ? undefined : { kind: 'failed', reason: 'read-only' };
    await move();
    assert.equal(await after(120), 'a');
    assert.deepEqual(messages(), [`+address/${IP} address-at-risk`]);
    cloud.answer = () => undefined;
    await move();
    assert.equal(await after(10), 'b');
    assert.equal(findAddress(swarm.store.view(), IP).failure, undefined);
  });

  it('is left to a server outside the swarm for as long as that has it', async () => {
    for (const name of [IP, 'www.example.com']) {
      const { swarm, cloud, after, messages } = await open(name);
      cloud.assigned = [];
      cloud.answer = ({ operation }) =>
        operation === 'status'
          ? { kind: 'state', assigned: [], foreign: ['192.0.2.9'], unusable: {} }
          : undefined;
      await after(40);
      await swarm.setNode('a', 'down');
      assert.equal(await after(100), '');
      assert.deepEqual(messages(), [`+address/${name} address-not-served`]);
      cloud.answer = () => undefined;
      assert.match(await after(40), /^b/);
    }
  });

  it('refuses a second address of one floating IP', async () => {
    const { store } = (await open()).swarm;
    const add = (name: string) =>
      store.update((view) =>
        storeAddress(view, requestedAddress(view, { ...REQUEST, name, provider: 'hetzner' }, 0)),
      );
    for (const name of ['2001:db8::1', '2001:db8::1', '2001:db8:0:1::1']) await add(name);
    await assert.rejects(add('2001:db8::2'), /same floating IP as 2001:db8::1/);
  });

  it('warns of a token that has expired', async () => {
    const { cloud, after, messages } = await open();
    cloud.answer = () => ({ kind: 'failed', reason: 'unauthorized' });
    assert.equal(await after(400), 'a');
    assert.deepEqual(messages(), [`+address/${IP} address-at-risk`]);
  });

  it('keeps the last record of a name', async () => {
    const { swarm, after } = await open('www.example.com');
    assert.equal(await after(1), 'a,b,c');
    for (const [id, left] of [
      ['a', 'b,c'],
      ['b', 'c'],
      ['c', 'c'],
    ] as const) {
      await swarm.setNode(id, 'down');
      assert.equal(await after(40), left);
    }
    assert.ok(swarm.problems().some(({ kind }) => kind === 'address-not-served'));
  });

  it('keeps its token unless the options change, and refuses bad input', async () => {
    const view = (await open()).swarm.store.view();
    const request = (fields: object) => requestedAddress(view, { ...REQUEST, credential: '', ...fields }, 0);
    assert.equal(request({}).credential, 'token');
    assert.equal(request({ options: { endpoint: 'https://other.test' } }).credential, '');
    assert.ok(request({}).generation > findAddress(view, IP).generation);
    assert.equal(request({ name: '2001:DB8:0::1' }).spec.name, '2001:db8::1');
    for (const name of [
      '',
      '10.0.0.1/24',
      '10.0.0.256',
      '127.0.0.1',
      'ff02::1',
      '::ffff:10.0.0.1',
      'a b.example.com',
    ])
      assert.throws(() => request({ name }), { code: 'INVALID_ARGUMENT' }, name);
    assert.throws(() => request({ provider: '../sh' }), /invalid provider/);
    assert.throws(() => request({ provider: '' }), /has 203.0.113.10 with --provider cloud/);
  });
});
