import assert from 'node:assert/strict';
import type { MirrorReport, NodeDescription, NodeState } from '../../../../lib/domain/objects.ts';
import { copiesOf } from '../../../../lib/services/replicated-volumes.ts';
import { CONTROLLERS } from '../../../../manager/control-loop.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import { ordersFor, reportCopiesRule } from '../../../../manager/rules/mirrors/mirror-orders.ts';
import { replicationOf } from '../../../../manager/rules/mirrors/replication-status.ts';
import { ADMINISTRATOR } from '../../../samples/call.ts';
import { openOwnedSwarm } from '../../access/owned-swarm.ts';
import { counter } from '../../api/cluster-samples.ts';

export const GIBIBYTE = 1024 ** 3;
export const NAME = 'shop_data';
export const KEY = 'x-replicas: {size: 1g}';
export const APART = { connection: 'connecting', peerRole: 'unknown', peerDisk: 'unknown' } as const;

/** The nodes a, b and c have DRBD. Their reports are written by hand. */
export async function openSwarm(
  fields: Partial<NodeDescription> = {},
  role: 'manager' | 'worker' = 'manager',
) {
  const swarm = await openOwnedSwarm();
  const { store } = swarm;
  const context = { nowMs: Date.now(), newId: counter('id') };
  const nodeOf = (id: string) => store.view().nodes.get(id) ?? assert.fail(id);
  const setNode = (id: string, change: Partial<NodeDescription>, state: NodeState = 'ready') => {
    const node = store.view().nodes.get(id) ?? { ...nodeOf('m1'), id, version: 0, routerAddress: '' };
    const description = { ...(node.description ?? assert.fail()), hostname: id, ...change };
    const object = { ...node, description, spec: { ...node.spec, role }, status: { ...node.status, state } };
    return store.update(() => [{ kind: 'put', object }]);
  };
  for (const [place, id] of ['a', 'b', 'c'].entries())
    await setNode(id, {
      mirrorSupport: {},
      dataPathAddress: `192.168.7.${place + 1}`,
      memoryBytes: 4 * GIBIBYTE,
      ...fields,
    });
  const volume = () => store.view().volumes.get(NAME) ?? assert.fail();
  const plan = () => volume().mirror?.plan ?? assert.fail(volume().mirrorFailure?.message);
  const decide = async (laterMs = 0) => {
    context.nowMs += laterMs;
    for (let pass = 0; pass < 4; pass++)
      for (const one of CONTROLLERS) await store.update((view) => one.decide(view, context).changes);
  };
  const tell = async (
    nodeId: string,
    device: Partial<MirrorReport['device']> = {},
    other: Partial<MirrorReport> = {},
  ) => {
    const { id } = copiesOf(plan()).find((copy) => copy.nodeId === nodeId) ?? assert.fail();
    const [role, peerRole] =
      id === plan().primary.id ? (['primary', 'secondary'] as const) : (['secondary', 'primary'] as const);
    const report: MirrorReport = {
      ...{
        copyId: id,
        generation: plan().generation,
        fileBytes: GIBIBYTE,
        isTrusted: true,
        isStageDone: true,
        ageMinutes: 5,
        grownBytes: GIBIBYTE,
        ...other,
      },
      device: {
        connection: 'connected',
        role,
        peerRole,
        disk: 'up-to-date',
        peerDisk: 'up-to-date',
        isFrozen: false,
        ...device,
      },
    };
    await store.update((view) => reportCopiesRule(view, nodeId, [{ id, plan: plan(), report }]));
    await decide();
  };
  const held = (nodeId: string) => ({
    id: copiesOf(plan()).find((copy) => copy.nodeId === nodeId)?.id ?? '',
    plan: plan(),
  });
  return {
    ...{ ...swarm, context, nodeOf, setNode, volume, plan, decide, tell, held },
    status: () => replicationOf(store.view(), volume()) ?? assert.fail(),
    orderFor: (nodeId: string, copy = held(nodeId)) => ordersFor(store.view(), nodeId, [copy], String)[0],
    problems: () =>
      findProblems(store.view(), context.nowMs).problems.flatMap(({ kind, object }) =>
        object === `volume/${NAME}` && kind !== 'no-backup' ? kind : [],
      ),
  };
}

/** The primary is on a, and the secondary on b. */
export async function openProtected(serviceKeys = '') {
  const swarm = await openSwarm();
  await swarm.deploy(ADMINISTRATOR, 'shop', swarm.fileWith('data', KEY, serviceKeys));
  await swarm.decide();
  for (let round = 0; round < 6; round++) for (const nodeId of ['b', 'a']) await swarm.tell(nodeId);
  await swarm.setNode('a', {
    volumes: [NAME],
    volumeDetails: { identities: { [NAME]: swarm.plan().id }, onStorage: [] },
  });
  await swarm.setNode('b', {
    volumes: [NAME],
    volumeDetails: { identities: {}, onStorage: [], absent: [{ name: NAME, reason: 'link' }] },
  });
  await swarm.decide();
  assert.deepEqual([swarm.status().state, swarm.problems()], ['protected', []]);
  return swarm;
}
