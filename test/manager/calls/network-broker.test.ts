import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { createNetworkBrokerClient } from '../../../agent/network/local/network-broker-client.ts';
import { SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { decideAllocation } from '../../../manager/allocator/allocation.ts';
import { networkBrokerHandlers } from '../../../manager/calls/network-broker.ts';
import type { ToLeader } from '../../../manager/calls/to-leader.ts';
import { startControlLoop } from '../../../manager/control-loop.ts';
import { itemKey, networkItems } from '../../../manager/dispatcher/core/assignment-set.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';
import { callBy, nodeCaller } from '../../samples/call.ts';
import { CLUSTER, openApi } from '../api/api-store.ts';
import { network } from '../api/cluster-samples.ts';

const OPEN = network('open', { attachable: true, subnet: '10.7.0.0/29' }, '10.7.0.0/29');
const log = () => undefined;
const { store } = await openApi(...CLUSTER, OPEN, network('wide', { attachable: true }, '10.8.0.0/24'));
const loop = startControlLoop({
  store,
  controllers: [{ name: 'allocation', decide: decideAllocation }],
  clock: systemClock,
  newId: () => newId(systemRandom),
  log,
});
after(() => loop.close());

/** Returns the calls of one node with this session. Permissions are tested elsewhere. */
function nodeOf(nodeId: string, sessions: ReadonlySet<string>) {
  const requireSession = (caller: string, sessionId: string): void => {
    if (!sessions.has(`${caller}/${sessionId}`)) throw new SkepError('NOT_FOUND', 'no such session');
  };
  const toLeader = { requireLeading: () => ({ dispatcher: { requireSession } }) } as unknown as ToLeader;
  const handlers = networkBrokerHandlers(toLeader, {
    store,
    clock: systemClock,
    random: systemRandom,
    log,
  });
  const call = callBy(nodeCaller(nodeId));
  const client = createNetworkBrokerClient();
  const calls = {
    attach: (request: Parameters<typeof handlers.attach>[0]) => handlers.attach(request, call),
    detach: (request: Parameters<typeof handlers.detach>[0]) => handlers.detach(request, call),
    keep: (request: Parameters<typeof handlers.keep>[0]) => handlers.keep(request, call),
  };
  return { client, open: (sessionId: string) => client.open({ calls: calls as never, sessionId }) };
}

const sessions = new Set(['w1/s1', 'w2/s2']);
const first = nodeOf('w1', sessions);
const second = nodeOf('w2', sessions);
first.open('s1');
second.open('s2');
const request = (containerId: string, change: object = {}) => ({
  containerId,
  containerName: `name-${containerId}`,
  network: 'open',
  aliases: [],
  ...change,
});
const attached = () => [...store.view().attachments.values()].map(({ containerId }) => containerId).sort();

describe('the broker for networks', () => {
  it('assigns addresses to containers, announces them to all nodes, and releases them', async () => {
    const box = await first.client.attach(request('box', { aliases: ['db'] }));
    const remote = await second.client.attach(request('remote', { address: '10.7.0.6' }));
    assert.equal(remote.address, '10.7.0.6');
    assert.match(box.address, /^10\.7\.0\.[2-5]$/);
    assert.deepEqual(networkItems(store.view()).get(itemKey({ kind: 'backend', id: 'box' })), {
      kind: 'backend',
      id: 'box',
      serviceId: '',
      nodeId: 'w1',
      taskName: 'name-box',
      attachments: [{ networkId: 'open', address: box.address, aliases: ['db'] }],
      ready: true,
    });
    // A repeated request, as after a restart of the daemon, gets the same address.
    assert.equal((await first.client.attach(request('box'))).address, box.address);
    await second.client.detach('box', '');
    assert.deepEqual(attached(), ['box', 'remote']);
    await first.client.detach('box', 'open');
    await second.client.detach('remote', '');
    assert.deepEqual(attached(), []);
  });

  it('combines the networks of a container in one item', async () => {
    await first.client.attach(request('box'));
    await first.client.attach(request('box', { network: 'wide' }));
    const item = networkItems(store.view()).get(itemKey({ kind: 'backend', id: 'box' }));
    assert.ok(item?.kind === 'backend');
    assert.deepEqual(
      item.attachments.map(({ networkId }) => networkId),
      ['open', 'wide'],
    );
    await first.client.detach('box', '');
    assert.deepEqual(attached(), []);
  });

  it('refuses invalid requests with a reason, and keeps no address for them', async () => {
    await first.client.attach(request('box', { address: '10.7.0.4' }));
    await assert.rejects(
      second.client.attach(request('two', { address: '10.7.0.4' })),
      /container "name-two": network open: the address 10\.7\.0\.4 is in use by container name-box/,
    );
    await Promise.all(['a', 'b', 'c', 'd'].map((id) => first.client.attach(request(id))));
    await assert.rejects(first.client.attach(request('e')), /all 5 addresses of 10\.7\.0\.0\/29 are in use/);
    assert.deepEqual(attached(), ['a', 'b', 'box', 'c', 'd']);
    await first.client.keep(() => []);
  });

  it('releases addresses that a node no longer uses, except for new ones', async () => {
    await Promise.all([first.client.attach(request('old')), first.client.attach(request('kept'))]);
    await second.client.attach(request('remote'));
    const attaching = first.client.attach(request('new'));
    await Promise.all([attaching, first.client.keep(() => ['kept'])]);
    assert.deepEqual(attached(), ['kept', 'new', 'remote']);
    await Promise.all([first.client.keep(() => []), second.client.keep(() => [])]);
    assert.deepEqual(attached(), []);
  });

  it('works only during a session, and reports when one starts', async () => {
    const third = nodeOf('w2', sessions);
    await assert.rejects(third.client.attach(request('x')), /not connected to a manager/);
    let opened = 0;
    const stop = third.client.onOpen(() => (opened += 1));
    const end = third.open('a session that is over');
    assert.equal(opened, 1);
    await assert.rejects(third.client.attach(request('x')), /no such session/);
    end();
    await assert.rejects(
      third.client.keep(() => []),
      /not connected to a manager/,
    );
    stop();
    third.open('s2');
    assert.equal(opened, 1);
    assert.deepEqual(attached(), []);
  });
});
