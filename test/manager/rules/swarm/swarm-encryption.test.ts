import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type {
  Cluster,
  ClusterSpec,
  Node,
  NodeDescription,
  NodeState,
} from '../../../../lib/domain/objects.ts';
import type { ControlApi } from '../../../../manager/api/control-api.ts';
import { changesForOnlyManager } from '../../../../manager/backup/core/only-manager.ts';
import { networkItems } from '../../../../manager/dispatcher/core/assignment-set.ts';
import { createNetworkStates } from '../../../../manager/dispatcher/core/network-state.ts';
import { describeNode } from '../../../../manager/dispatcher/core/session-table.ts';
import { createDispatcher } from '../../../../manager/dispatcher/dispatcher.ts';
import { addressOf } from '../../../../manager/images/locate-image.ts';
import { decideEncryption } from '../../../../manager/orchestrator/encryption.ts';
import { requireEncryptingJoin } from '../../../../manager/rules/swarm/encryption-admission.ts';
import { decideScheduling } from '../../../../manager/scheduler/scheduling.ts';
import { systemRandom } from '../../../../platform/system-clock.ts';
import { FOURTH_FORMAT, THIRD_FORMAT } from '../../../../proto/log-format.ts';
import { nodeDescription } from '../../../samples/node.ts';
import { assertRefused, openApi } from '../../api/api-store.ts';
import { cluster, node, service, settle, task, viewOf } from '../../api/cluster-samples.ts';
import { createManualClock } from '../../dispatcher/cluster-fixture.ts';

function swarm(encrypt: boolean, stage?: string): Cluster {
  const { spec } = cluster();
  return cluster({
    spec: { ...spec, ...(encrypt && { encrypt }) },
    ...(stage && { encryptionStage: stage }),
  });
}

function member(id: string, changes: Partial<NodeDescription> = {}, state: NodeState = 'ready'): Node {
  const encryptionKeys = [{ publicKey: id, port: 4790 }];
  const usual = {
    hostname: id,
    logFormat: FOURTH_FORMAT,
    dataPathAddress: '192.168.5.1',
    transferPort: 7946,
  };
  return node(id, {
    spec: { role: id === 'm' ? 'manager' : 'worker' },
    status: { state, message: '', address: '192.168.5.1' },
    routerAddress: '10.255.1.2',
    description: { ...usual, encryptionKeys, ...changes },
  });
}

const at = (stage: string, ...unreachedNodeIds: string[]) => ({ encryption: { stage, unreachedNodeIds } });
const NO_KEYS = { encryptionKeys: [] };

async function update(api: ControlApi, changes: Partial<ClusterSpec>) {
  const { version, spec: stored } = await api.getCluster();
  const { encrypt: _, ...spec } = stored;
  const unchanged = { rotateWorkerToken: false, rotateManagerToken: false, rotateUnlockKey: false };
  return api.updateCluster({ ...unchanged, version, spec: { ...spec, ...changes } });
}

describe('the setting of encryption', () => {
  it('is refused with the names of all nodes that cannot follow, also those that are down', async () => {
    const { description: _, ...silent } = member('new', {}, 'unknown');
    const old = member('old', { logFormat: THIRD_FORMAT }, 'down');
    const { api, store } = await openApi(swarm(false), member('m'), old, member('bare', NO_KEYS), silent);
    const reasons =
      /earlier version of Skep on old; no WireGuard in the kernel of bare; no report yet from new/;
    await assertRefused(store, () => update(api, { encrypt: true }), 'FAILED_PRECONDITION', reasons);
  });

  it('survives clients that do not know it, and a manager that has not reported its version', async () => {
    const { api, store } = await openApi(swarm(false), member('m'));
    await update(api, { encrypt: true });
    const { description: _, ...joined } = { ...member('m', {}, 'down'), id: 'm2' };
    await store.update(() => [{ kind: 'put', object: joined }]);
    assert.equal((await update(api, { taskHistoryLimit: 1 })).spec.encrypt, true);
    assert.deepEqual(decideEncryption(store.view(), { nowMs: 0, newId: () => '' }).changes, []);
    assert.equal((await update(api, { encrypt: false })).spec.encrypt, undefined);
  });
});

it('a swarm that continues with one new manager keeps its encryption', async () => {
  const { store } = await openApi(swarm(true, 'required'), member('m'));
  const self = {
    nodeId: 'new',
    endpoints: { address: 'a:2377', raftAddress: 'a:2378' },
    certificateExpiresAtMs: 0,
  };
  // The second change is made while the only manager has not reported its format.
  for (let count = 0; count < 2; count++) await store.update((view) => changesForOnlyManager(view, self));
  const { spec, encryptionStage } = store.view().cluster ?? {};
  assert.deepEqual([spec?.encrypt, encryptionStage], [true, 'required']);
});

describe('the stage of encryption', () => {
  const stageAfter = (before: Cluster, ...nodes: Node[]) =>
    settle(decideEncryption, [before, ...nodes]).view.cluster?.encryptionStage;

  it('moves by one in either direction, and stays at its end', () => {
    assert.equal(stageAfter(swarm(true), member('m')), 'accepted');
    assert.equal(stageAfter(swarm(true, 'used'), member('m', at('used'))), 'required');
    assert.equal(stageAfter(swarm(true, 'required'), member('m'), member('w', NO_KEYS)), 'required');
    assert.equal(stageAfter(swarm(false, 'used'), member('m', at('used'))), 'accepted');
    assert.equal(stageAfter(swarm(false, 'accepted'), member('m', at('accepted', 'w'))), undefined);
  });

  it('waits for all nodes but those that are down', () => {
    const beside = (other: Node) => stageAfter(swarm(true, 'accepted'), member('m', at('accepted')), other);
    assert.equal(beside(member('w')), 'accepted');
    assert.equal(beside(member('w', at('accepted'), 'unknown')), 'accepted');
    assert.equal(beside(member('w', at('accepted'), 'disconnected')), 'accepted');
    assert.equal(beside(member('w', { ...at('accepted'), ...NO_KEYS })), 'accepted');
    assert.equal(beside(member('w', {}, 'down')), 'used');
  });

  it('only uses encryption when all ready nodes reach each other', () => {
    const beside = (other: Node) =>
      stageAfter(swarm(true, 'accepted'), member('m', at('accepted', 'w')), other);
    assert.equal(beside(member('w', at('accepted'))), 'accepted');
    assert.equal(beside(member('w', at('accepted', 'm'), 'down')), 'used');
  });

  it('can be switched off for a node that has lost WireGuard', () => {
    assert.equal(
      stageAfter(swarm(false, 'required'), member('m', at('required')), member('w', NO_KEYS)),
      'used',
    );
  });

  it('keeps the ready nodes of a list of unreached nodes that is too long', () => {
    const down = Array.from({ length: 150 }, (_, place) => member(`d${place}`, {}, 'down'));
    const report = nodeDescription('m', at('accepted', 'unknown', ...down.map(({ id }) => id), 'w'));
    const [change] = describeNode(viewOf(member('m'), member('w'), ...down), 'm', report);
    assert.ok(change?.kind === 'put' && change.object.kind === 'node');
    const kept = change.object.description?.encryption?.unreachedNodeIds ?? [];
    assert.deepEqual([kept.length, kept.includes('w'), kept.includes('unknown')], [100, true, false]);
  });
});

describe('a swarm that encrypts', () => {
  it('tells each node a new stage', async () => {
    const { store } = await openApi(swarm(true), member('m'));
    const states = createNetworkStates();
    states.update(store.view());
    await store.update((view) => decideEncryption(view, { nowMs: 0, newId: () => '' }).changes);
    const peer = states.update(store.view()).get('peer/m');
    assert.equal(peer?.kind === 'peer' && peer.encryptionStage, 'accepted');
  });

  it('tells the address from which a node connects, if it is another IPv4 address', () => {
    const seen = (address: string) => {
      const status = { state: 'ready', message: '', address } as const;
      const peer = networkItems(viewOf(swarm(false), { ...member('w'), status })).get('peer/w');
      return peer?.kind === 'peer' && peer.seenAddress;
    };
    const addresses = ['203.0.113.9', '192.168.5.1', '127.0.0.1', '2001:db8::1', ''];
    assert.deepEqual(addresses.map(seen), ['203.0.113.9', undefined, undefined, undefined, undefined]);
  });

  it('copies images and volumes from inner addresses, and never falls back to the outer one', () => {
    assert.equal(addressOf({ cluster: swarm(true, 'accepted') }, member('w')), '192.168.5.1:7946');
    assert.equal(addressOf({ cluster: swarm(true, 'used') }, member('w')), '247.83.1.2:7946');
    assert.equal(addressOf({ cluster: swarm(true, 'required') }, member('w', NO_KEYS)), undefined);
  });

  it('gives no tasks to a node without WireGuard', () => {
    const objects = [
      swarm(true, 'required'),
      service('web'),
      task('t1', 'web', 'PENDING'),
      member('w', NO_KEYS),
    ];
    const { status } = settle(decideScheduling, objects).view.tasks.get('t1') ?? {};
    assert.equal(status?.message, 'no suitable node (1 node without WireGuard)');
  });

  it('lets only nodes join that can encrypt, also during a switch', () => {
    for (const each of [swarm(true), swarm(false, 'used')]) {
      assert.throws(() => requireEncryptingJoin({ cluster: each }, {}), /the version of Skep on this node/);
      assert.throws(() => requireEncryptingJoin({ cluster: each }, { hasWireguard: false }), /no WireGuard/);
      requireEncryptingJoin({ cluster: each }, { hasWireguard: true });
    }
    requireEncryptingJoin({ cluster: swarm(false) }, {});
  });

  it('gives a downgraded node no session', async () => {
    const { store } = await openApi(swarm(true, 'required'), member('m'), member('w', {}, 'down'));
    const seams = { clock: createManualClock().clock, random: systemRandom, log: () => undefined };
    const dispatcher = createDispatcher({ nodeId: 'm', store, managers: () => [], ...seams });
    await dispatcher.start();
    const request = { description: nodeDescription('w', { logFormat: THIRD_FORMAT }), updates: [] };
    const caller = { nodeId: 'w', address: '192.0.2.7:1', signal: new AbortController().signal };
    const first = dispatcher.session(request, caller)[Symbol.asyncIterator]().next();
    await assert.rejects(first.finally(dispatcher.stop), { code: 'PERMISSION_DENIED', message: /encrypts/ });
    assert.equal(store.view().nodes.get('w')?.status.state, 'down');
  });
});
