import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isCutOff } from '../../../lib/cluster/cut-off.ts';
import type { Node, Service, Task } from '../../../lib/domain/objects.ts';
import { createTrafficShares } from '../../../manager/dispatcher/core/traffic-shares.ts';
import { decideStandIns } from '../../../manager/orchestrator/stand-ins.ts';
import { replaceSpec } from '../../../manager/rules/versions/service-revisions.ts';
import { decideScheduling } from '../../../manager/scheduler/scheduling.ts';
import { UPGRADED_CLUSTER } from '../api/api-store.ts';
import { type ModelStore, modelStore, setObject, settle, step, tasksOf, webOf } from './model-store.ts';
import { changed, node, service, serviceSpec, type TaskOptions, task } from './objects.ts';

function missing(id: string, ...peers: readonly string[]): Node {
  const { description = assert.fail(), ...rest } = node(id);
  const unreached = { nodes: peers.map((peer) => ({ id: peer, sinceMs: 0 })), tasks: [] };
  return { ...rest, description: { ...description, unreached } };
}

const NODES = [missing('n1', 'n2', 'n3'), missing('n2', 'n1'), missing('n3', 'n1')];
const WITHOUT_DAEMON = { ...missing('n2', 'n1'), status: node('n2', { state: 'down' }).status };
const MANAGER = UPGRADED_CLUSTER.find(({ kind }) => kind === 'node') ?? assert.fail();
const attachments = [{ networkId: 'net', address: '10.0.0.2', aliases: [] }];
const WEB = service();
const TWO = { mode: { kind: 'replicated', replicas: 2 } } as const;

function on(nodeId: string, owner: Service, options: TaskOptions = {}): Task {
  return task(`on-${nodeId}`, owner, { nodeId, ...options }, { attachments });
}

function desiredOn({ view }: ModelStore, nodeId: string) {
  return view.tasks.get(`on-${nodeId}`)?.desiredState;
}

it('names the disk for which an update waits', () => {
  const { description = assert.fail(), ...rest } = node('n1');
  const frozen: Node = {
    ...rest,
    description: { ...description, diskFault: { kind: 'hanging', sinceMs: 0 } },
  };
  const store = modelStore([frozen, changed(WEB, { image: 'web:2' }), on('n1', WEB)]);
  settle(store);
  setObject(store, on('n1', WEB, { desired: 'SHUTDOWN' }));
  settle(store);
  assert.match(webOf(store).updateStatus?.message ?? '', /the disk of node n1 hangs/);
});

describe('a node that most others cannot reach', () => {
  it('is the last choice for tasks on the overlay', () => {
    const placed = (owner: Service, nodes = NODES, fields = {}) => {
      const store = modelStore([...nodes, owner, { ...on('', owner, { state: 'PENDING' }), ...fields }]);
      step(store, decideScheduling);
      return tasksOf(store)[0]?.nodeId;
    };
    assert.equal(placed(WEB), 'n2');
    assert.equal(placed(WEB, NODES, { attachments: [] }), 'n1');
    assert.equal(placed(service({ constraints: ['node.id==n1'] })), 'n1');
    assert.equal(placed(WEB, [missing('n1', 'n2'), missing('n2', 'n1'), node('n3')]), 'n1');
  });

  it('takes neither traffic nor slot from a task whose daemon is away, until it is reached', () => {
    const original = on('n2', WEB);
    const store = modelStore([
      ...NODES,
      MANAGER,
      WEB,
      original,
      { ...on('n1', WEB), standsInFor: original.id },
    ]);
    setObject(store, WITHOUT_DAEMON);
    assert.equal(createTrafficShares(store.view)(original).ready, true);
    step(store, decideStandIns);
    assert.equal(desiredOn(store, 'n2'), 'RUNNING');
    setObject(store, node('n1'));
    step(store, decideStandIns);
    assert.equal(desiredOn(store, 'n2'), 'SHUTDOWN');
  });

  it('gets no stand-in that would end the original, until it is reached', () => {
    const { container } = WEB.spec.task;
    const mounts = [{ kind: 'bind', source: '/srv', target: '/data', readOnly: false }] as const;
    const spec = { ...WEB.spec.task, container: { ...container, mounts } };
    const original = { ...on('n2', WEB), spec };
    const standIn = { ...on('', WEB, { state: 'PENDING' }), spec, standsInFor: original.id };
    const store = modelStore([...NODES, WEB, original, standIn]);
    const third = missing('n3', 'n1');
    setObject(store, { ...third, spec: { ...third.spec, availability: 'pause' } });
    setObject(store, WITHOUT_DAEMON);
    step(store, decideScheduling);
    assert.match(
      store.view.tasks.get(standIn.id)?.status.error ?? '',
      /1 node that most others cannot reach/,
    );
    setObject(store, node('n1'));
    step(store, decideScheduling);
    assert.equal(store.view.tasks.get(standIn.id)?.nodeId, 'n1');
  });

  it('is found without reading all reports again for each task', () => {
    const ids = Array.from({ length: 50 }, (_, index) => `n${index}`);
    let reads = 0;
    const counted = (id: string): Node => {
      const { description = assert.fail(), ...rest } = missing(id, ...ids.filter((peer) => peer !== id));
      return {
        ...rest,
        get description() {
          reads++;
          return description;
        },
      };
    };
    const nodes = new Map(ids.map((id) => [id, counted(id)]));
    assert.equal(isCutOff(nodes, on('n1', WEB)), false);
    reads = 0;
    isCutOff(nodes, on('n2', WEB));
    assert.ok(reads < ids.length, `${reads} reads`);
    nodes.set('n0', node('n0'));
    assert.equal(isCutOff(nodes, on('n1', WEB)), true);
  });

  for (const order of ['start-first', 'stop-first'] as const) {
    it(`fails a ${order} update that moves a task there, unless all nodes look bad`, () => {
      const updated = (nodes: readonly Node[]) => {
        const next = changed(WEB, { image: 'web:2', update: { order } });
        const store = modelStore([...nodes, next, on('n2', WEB)]);
        settle(store);
        const created = tasksOf(store).at(-1) ?? assert.fail();
        const status = { ...created.status, state: created.desiredState };
        setObject(store, { ...created, nodeId: 'n1', attachments, status });
        settle(store);
        return store;
      };
      const store = updated(NODES);
      assert.equal(desiredOn(store, 'n2'), 'RUNNING');
      assert.match(webOf(store).updateStatus?.message ?? '', /paused: web.1 is on node n1, which most/);
      assert.equal(desiredOn(updated([missing('n1', 'n2'), missing('n2', 'n1')]), 'n2'), 'SHUTDOWN');
    });
  }

  it('withdraws a release that starts there', () => {
    const next = replaceSpec(
      WEB,
      serviceSpec({ image: 'web:2', release: { kind: 'blue-green', steps: [] } }),
    );
    const store = modelStore([...NODES, next, on('n2', WEB)]);
    settle(store);
    setObject(store, { ...(tasksOf(store).at(-1) ?? assert.fail()), nodeId: 'n1', attachments });
    settle(store);
    assert.equal(desiredOn(store, 'n2'), 'RUNNING');
    assert.match(webOf(store).updateStatus?.message ?? '', /rolled back: web.1 is on node n1/);
  });

  it('is left first by scaling down, and by an update', () => {
    const tasks = [on('n1', WEB), on('n2', WEB, { slot: 2 })];
    const scaled = modelStore([...NODES, WEB, ...tasks]);
    settle(scaled);
    assert.equal(desiredOn(scaled, 'n2'), 'RUNNING');
    const next = changed(service(TWO), { ...TWO, image: 'web:2' });
    const updated = modelStore([...NODES, next, on('n2', WEB), on('n1', WEB, { slot: 2 })]);
    settle(updated);
    assert.equal(tasksOf(updated).at(-1)?.slot, 2);
  });
});
