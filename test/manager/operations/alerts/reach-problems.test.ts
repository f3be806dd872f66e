import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Node } from '../../../../lib/domain/objects.ts';
import { registerNode } from '../../../../manager/dispatcher/core/session-table.ts';
import { UPGRADED_CLUSTER } from '../../api/api-store.ts';
import { NOW_MS, service } from '../../api/cluster-samples.ts';
import { brief, openWatchedSwarm } from './watched-swarm.ts';

const { manager: MANAGER, ...NODE } = UPGRADED_CLUSTER.find(({ kind }) => kind === 'node') as Node;

function host(id: string, peers: readonly string[], more: object = {}): Node {
  const unreached = { nodes: peers.map((peer) => ({ id: peer, sinceMs: NOW_MS })), tasks: [] };
  return { ...NODE, id, description: { ...NODE.description, hostname: id, unreached, ...more } } as Node;
}

async function causesAmong(...nodes: readonly Node[]): Promise<readonly string[]> {
  const swarm = await openWatchedSwarm();
  await swarm.put(...nodes);
  await swarm.pass(90);
  return swarm
    .problems()
    .flatMap(({ summary, causedBy, severity }) => (causedBy || severity === 'hint' ? [] : summary));
}

describe('what does not answer', () => {
  it('is a pair if both ends say so, or one is too old for that', async () => {
    const pair = ['nodes a and b cannot reach each other'];
    assert.deepEqual(await causesAmong(host('a', ['b']), host('b', ['a'])), pair);
    assert.deepEqual(await causesAmong(host('a', ['b']), host('b', [])), []);
    const old = host('b', [], { logFormat: 8 });
    assert.deepEqual(
      await causesAmong(host('a', ['b']), {
        ...old,
        role: 'worker',
        spec: { ...old.spec, role: 'worker' },
      } as Node),
      pair,
    );
  });

  it('is one node if several miss it', async () => {
    assert.deepEqual(await causesAmong(host('a', ['c']), host('b', ['c']), host('c', ['a', 'b'])), [
      'node c cannot be reached by a, b',
    ]);
  });

  it('explains a quorum at risk by a relayed session', async () => {
    const leader = { ...host(NODE.id, [], { hostname: 'a' }), manager: { ...MANAGER, leader: true } };
    const manager = { ...MANAGER, leader: false, reachability: 'unreachable' };
    const relayed = { ...host('b', []), manager, status: { ...NODE.status, isRelayed: true } };
    assert.deepEqual(await causesAmong(leader as Node, relayed as Node), [
      'nodes a and b cannot reach each other',
    ]);
  });

  it('is no broken link while a node is lost, or has just returned', async () => {
    const lost: Node = { ...host('b', ['a']), status: { ...NODE.status, state: 'down' } };
    const swarm = await openWatchedSwarm(host('a', ['b']), lost);
    await swarm.pass(90);
    const request = { description: lost.description ?? assert.fail() };
    await swarm.store.update((view) => registerNode(view, 'b', request, '', swarm.clock.nowMs()));
    await swarm.pass(40);
    assert.doesNotMatch(swarm.messages.map(brief).join(), /link-broken/);
    await swarm.pass(60);
    assert.match(swarm.messages.map(brief).join(), /link-broken/);
  });

  it('gives one message for a frozen task and its failed requests', async () => {
    const web = service('web', { mode: { kind: 'replicated', replicas: 1 } });
    const swarm = await openWatchedSwarm(web);
    await swarm.pass(5);
    const tasks = [...swarm.store.view().tasks.keys()].map((id) => ({ id, sinceMs: NOW_MS }));
    const items = [{ kind: 'requests', serviceId: web.id, container: '', sinceMs: NOW_MS, isSevere: true }];
    await swarm.put(host('a', [], { unreached: { nodes: [], tasks }, symptoms: { items } }));
    await swarm.pass(90);
    assert.deepEqual(swarm.messages.map(brief), ['+service/web task-silent']);
  });

  it('does not end the other alerts of its node', async () => {
    const swarm = await openWatchedSwarm({
      ...host('a', []),
      clockOffset: { aheadMs: 600_000, sinceMs: NOW_MS },
    });
    await swarm.pass(90);
    await swarm.setNode('a', 'down');
    await swarm.pass(90);
    assert.deepEqual(swarm.messages.map(brief), ['+node/a wrong-clock', '+node/a node-lost']);
  });

  it('names a service that goes down later, and ends with one plain message', async () => {
    const web = service('web', { mode: { kind: 'replicated', replicas: 1 } });
    const swarm = await openWatchedSwarm(web);
    await swarm.pass(5);
    await swarm.put(...['a', 'b', 'd', 'e'].map((id) => host(id, ['c'])), host('c', ['a', 'b', 'd', 'e']));
    await swarm.pass(90);
    const [task = assert.fail()] = swarm.store.view().tasks.values();
    const attachments = [{ networkId: 'net', address: '10.0.0.2', aliases: [] }];
    await swarm.put({ ...task, nodeId: 'c', attachments });
    await swarm.pass(20);
    const named = JSON.stringify(swarm.messages).includes('it affects service web');
    const items = [{ kind: 'requests', serviceId: web.id, container: '', sinceMs: NOW_MS, isSevere: true }];
    await swarm.put(host('a', [], { symptoms: { items } }), host('b', []), host('c', []));
    await swarm.pass(30);
    await swarm.put(host('a', []));
    await swarm.pass(90);
    const wrong = new Set(JSON.stringify(swarm.messages).match(/remov|requests-fail/g));
    assert.deepEqual({ named, wrong: [...wrong] }, { named: true, wrong: [] });
  });
});
