import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Mount } from '../../lib/domain/container-spec.ts';
import {
  isWanted,
  type Node,
  type NodeState,
  type ServiceSpec,
  type TaskSpec,
} from '../../lib/domain/objects.ts';
import { networkItems } from '../../manager/dispatcher/core/assignment-set.ts';
import { NODE_DOWN_BEFORE_ORPHANS_MS } from '../../manager/orchestrator/reaper.ts';
import { decideStandIns } from '../../manager/orchestrator/stand-ins.ts';
import { serviceStatus } from '../../manager/rules/services/service-status.ts';
import { THIRD_FORMAT } from '../../proto/log-format.ts';
import { GIB, port, serviceSpec, taskSpec } from './api/cluster-samples.ts';
import { createSwarm, host, NAMES } from './volume-swarm.ts';

const ONE = { kind: 'replicated', replicas: 1 } as const;
const WEB = { endpoint: { mode: 'vip', ports: [port(80)] } } as const;
const BIND: Mount = { kind: 'bind', source: '/srv', target: '/data', readOnly: false };

function withTask(changes: Partial<TaskSpec>, container: Partial<TaskSpec['container']> = {}) {
  const task = taskSpec(changes);
  return { task: { ...task, container: { ...task.container, ...container } } };
}

function placed(changes: Partial<TaskSpec['placement']>) {
  return withTask({ placement: { ...taskSpec().placement, ...changes } });
}

/** Returns a swarm that runs the service, whose first task is on h1. `rejects` names nodes that cannot prepare it. */
function running(changes: Partial<ServiceSpec>, hosts: readonly Node[] = NAMES.map((id) => host(id))) {
  const rejects = new Set<string>();
  const swarm = createSwarm(hosts, (_image, { nodeId }) => ({ isMissing: rejects.has(nodeId) }));
  const { plane, agents } = swarm;
  const spec = serviceSpec({ mode: ONE, ...changes });
  swarm.create(spec);
  const [service] = plane.view.services.values();
  assert.ok(service !== undefined);
  const tasks = () => plane.view.tasksOfService(service.id);
  const first = tasks().find(({ nodeId }) => nodeId === 'h1');
  assert.ok(first !== undefined);
  const change = (id: string, next: (node: Node) => Partial<Node>, runMs = 1_000): void => {
    const node = plane.view.nodes.get(id);
    assert.ok(node !== undefined);
    plane.apply([{ kind: 'put', object: { ...node, ...next(node) } }]);
    agents.run(runMs);
  };
  return {
    ...{ swarm, spec, rejects, tasks, change, firstId: first.id },
    service: () => plane.view.services.get(service.id) ?? service,
    become(state: NodeState, id = 'h1', runMs = 1_000): void {
      const since = ({ status }: Node) =>
        state !== 'ready' && { downSinceMs: status.downSinceMs ?? plane.nowMs() };
      change(id, (node) => ({ status: { state, message: '', address: '', ...since(node) } }), runMs);
    },
    isFirstKept: () => plane.view.tasks.get(first.id)?.desiredState === 'RUNNING',
    /** Returns the nodes that get the traffic. */
    served: () =>
      [...networkItems(plane.view).values()].flatMap((item) =>
        item.kind === 'backend' && item.ready ? item.nodeId : [],
      ),
  };
}

describe('a web service without data, whose node is silent', () => {
  it('is served by a stand-in, which goes away when the node returns', () => {
    const web = running(WEB);
    web.become('disconnected', 'h1', 10_000);
    assert.deepEqual([web.swarm.places(), web.served()], [['h1', 'h2'], ['h2']]);
    assert.equal(serviceStatus(web.swarm.plane.view, web.service()).running, 1);
    web.become('ready');
    assert.deepEqual([web.tasks().map(({ id }) => id), web.served()], [[web.firstId], ['h1']]);
  });

  it('keeps the stand-in when the node is down', () => {
    const web = running(WEB);
    web.become('disconnected');
    const standIn = web.swarm.agents.runningOn('h2');
    web.become('down');
    web.become('ready');
    assert.deepEqual(NAMES.flatMap(web.swarm.agents.runningOn), standIn);
    assert.deepEqual(
      web.tasks().map(({ standsInFor }) => standsInFor),
      [undefined, undefined],
    );
  });

  it('keeps its traffic until its stand-in is healthy, also when the node is down', () => {
    const web = running(WEB);
    const { plane } = web.swarm;
    web.become('disconnected');
    const standIn = web.tasks().at(-1) ?? assert.fail();
    const node = plane.view.nodes.get('h1') ?? assert.fail();
    plane.apply([
      { kind: 'put', object: { ...standIn, status: { ...standIn.status, state: 'STARTING' } } },
      { kind: 'put', object: { ...node, status: { ...node.status, state: 'down' } } },
    ]);
    assert.deepEqual(decideStandIns(plane.view, web.swarm.context()).changes, []);
    assert.deepEqual(web.served(), ['h1']);
  });

  it('keeps its first task after it was scaled', () => {
    const web = running(WEB);
    web.swarm.update('web', { ...web.spec, mode: { ...ONE, replicas: 2 } });
    web.become('disconnected');
    web.become('ready');
    assert.deepEqual([web.isFirstKept(), web.tasks().length], [true, 2]);
  });

  it('gets another stand-in when the node of the first falls silent too', () => {
    const web = running(WEB);
    web.become('disconnected');
    web.become('disconnected', 'h2');
    assert.deepEqual(web.served(), ['h3']);
    web.become('ready', 'h2');
    assert.deepEqual(web.swarm.places(), ['h1', 'h2']);
  });

  it('loses the stand-in when it is scaled to zero', () => {
    const web = running(WEB);
    web.become('disconnected');
    web.swarm.update('web', { ...web.spec, mode: { ...ONE, replicas: 0 } });
    web.swarm.agents.run(1_000);
    assert.deepEqual(web.tasks().filter(isWanted), []);
  });

  it('is updated without waiting for the node', () => {
    const web = running(WEB);
    web.become('disconnected');
    web.swarm.update('web', { ...web.spec, ...withTask({ forceUpdate: 1 }) });
    web.swarm.agents.run(6_000);
    assert.equal(web.service().updateStatus?.state, 'completed');
    web.become('ready');
    assert.deepEqual(
      web
        .tasks()
        .filter(isWanted)
        .map(({ specVersion }) => specVersion),
      [2],
    );
    assert.equal(web.swarm.places().length, 1);
  });

  it('keeps a canary although its stand-in cannot start', () => {
    const release = { kind: 'canary', steps: [50], promote: 'manual' } as const;
    const web = running({ ...WEB, release, update: { ...serviceSpec().update, order: 'start-first' } });
    web.swarm.update('web', { ...web.spec, ...withTask({ forceUpdate: 1 }) });
    web.swarm.agents.run(1_000);
    const before = web.tasks().map(({ id }) => id);
    const { nodeId = '' } = web.tasks().at(-1) ?? {};
    for (const id of NAMES) web.rejects.add(id);
    web.become('disconnected', nodeId, 10_000);
    assert.ok(web.tasks().some(({ status }) => status.state === 'REJECTED'));
    web.become('ready', nodeId);
    assert.deepEqual([web.service().release?.state, web.tasks().map(({ id }) => id)], ['watching', before]);
  });

  it('stops no task of lower priority until the node is down', () => {
    const large = withTask({ reservations: { memoryBytes: 6 * GIB } });
    const web = running({ ...WEB, ...large, priority: 10 });
    web.swarm.create(serviceSpec({ name: 'batch', ...large }));
    const before = NAMES.flatMap(web.swarm.agents.runningOn);
    web.become('disconnected', 'h1', 10_000);
    assert.deepEqual(NAMES.flatMap(web.swarm.agents.runningOn), before);
    web.become('down');
    assert.equal(web.served().length, 1);
  });
});

describe('a task that must not run twice', () => {
  const declaring = NAMES.map((id) => host(id)).map((node) => ({
    ...node,
    ...(node.description && {
      description: {
        ...node.description,
        images: node.description.images.map((image) => ({ ...image, volumes: ['/data'] })),
      },
    }),
  }));
  const cases: readonly (readonly [string, Partial<ServiceSpec>, (readonly Node[])?])[] = [
    ['without ports', {}],
    ['with a writable bind mount', { ...WEB, ...withTask({}, { mounts: [BIND] }) }],
    ['whose image declares a volume', WEB, declaring],
    ['of a job', { mode: { kind: 'replicated-job', replicas: 1 } }],
    ['in a swarm with an earlier manager', WEB, [host('h1'), host('h2'), host('h3', [], THIRD_FORMAT)]],
  ];
  for (const [what, changes, hosts] of cases) {
    it(`${what} is only replaced when its node is down`, () => {
      const db = running(changes, hosts);
      db.become('disconnected', 'h1', 14_000);
      const served = db.spec.endpoint.ports.length === 0 ? [] : ['h1'];
      assert.deepEqual([db.tasks().length, db.isFirstKept(), db.served()], [1, true, served]);
      db.become('down');
      db.become('ready');
      assert.deepEqual([db.isFirstKept(), db.swarm.places()], [false, ['h2']]);
    });
  }

  it('has no stand-in with --on-partition keep or wait', () => {
    for (const onPartition of [{ action: 'keep' }, { action: 'wait', waitMs: 60_000 }] as const) {
      const web = running({ ...WEB, onPartition });
      web.become('disconnected');
      web.become('down', 'h1', 30_000);
      assert.equal(web.tasks().length, 1);
    }
  });

  it('is replaced before its node is down if --on-partition asks for that', () => {
    const db = running({ onPartition: { action: 'wait', waitMs: 2_000 } });
    db.become('disconnected');
    assert.equal(db.tasks().length, 1);
    db.swarm.agents.run(1_000);
    assert.deepEqual([db.isFirstKept(), db.swarm.places()], [false, ['h1', 'h2']]);
  });

  it('does not overlap with its successor in an update', () => {
    const db = running({});
    db.become('disconnected');
    db.swarm.update('web', { ...db.spec, ...withTask({ forceUpdate: 1 }) });
    db.swarm.agents.run(10_000);
    assert.deepEqual(db.swarm.places(), ['h1']);
    db.become('ready');
    assert.deepEqual(db.swarm.places(), ['h2']);
  });

  it('stays on a drained node while the only other one is disconnected', () => {
    for (const [state, places] of [
      ['ready', ['h2']],
      ['down', []],
    ] as const) {
      const db = running({}, [host('h1'), host('h2')]);
      db.become('disconnected', 'h2');
      db.change('h1', ({ spec }) => ({ spec: { ...spec, availability: 'drain' } }));
      assert.deepEqual(db.swarm.places(), ['h1']);
      db.become(state, 'h2');
      assert.deepEqual(db.swarm.places(), places);
    }
  });

  it('is replaced in the zone of its node despite an anti-affinity to itself', () => {
    const zoned = NAMES.map((id) => host(id)).map((node) => ({
      ...node,
      spec: { ...node.spec, labels: { zone: 'a' } },
    }));
    const db = running(placed({ antiAffinity: { rules: ['service=web,per=node.labels.zone'] } }), zoned);
    db.become('down');
    assert.deepEqual([db.isFirstKept(), db.swarm.places()], [false, ['h1', 'h2']]);
  });
});

describe('a task that can only run on its node', () => {
  const three = { mode: { ...ONE, replicas: 3 } };
  const cases: readonly (readonly [string, Partial<ServiceSpec>, (readonly string[])?])[] = [
    ['of a global service', { mode: { kind: 'global' } }],
    ['of a global job', { mode: { kind: 'global-job' } }],
    ['with a constraint', { ...WEB, ...placed({ constraints: ['node.hostname==h1'] }) }],
    [
      'with a port of the node',
      { ...three, endpoint: { mode: 'vip', ports: [port(80, { publishMode: 'host' })] } },
    ],
    ['with one replica per node', { ...three, ...placed({ maxReplicasPerNode: 1 }) }],
    ['with a folder that others lack', withTask({}, { mounts: [BIND] }), ['h2', 'h3']],
  ];
  for (const [what, changes, rejects = []] of cases) {
    it(`${what} is never stopped`, () => {
      const tied = running(changes);
      const before = tied.tasks().map(({ id }) => id);
      for (const id of rejects) tied.rejects.add(id);
      tied.become('disconnected');
      tied.become('down', 'h1', rejects.length > 0 ? 600_000 : 2 * NODE_DOWN_BEFORE_ORPHANS_MS);
      tied.become('ready');
      assert.deepEqual(
        tied.tasks().map(({ id }) => id),
        before,
      );
      assert.ok(tied.tasks().every(isWanted));
    });
  }

  it('of a global service does not count while the node is down, and is updated when it returns', () => {
    const agent = running({ mode: { kind: 'global' }, minAvailable: '50%' });
    agent.become('down');
    agent.swarm.update('web', { ...agent.spec, ...withTask({ forceUpdate: 1 }) });
    agent.swarm.agents.run(60_000);
    const { running: count, desired } = serviceStatus(agent.swarm.plane.view, agent.service());
    assert.deepEqual([agent.service().updateStatus?.state, count, desired], ['completed', 2, 2]);
    agent.become('ready', 'h1', 60_000);
    assert.deepEqual(
      agent
        .tasks()
        .filter(isWanted)
        .map(({ specVersion }) => specVersion),
      [2, 2, 2],
    );
  });
});
