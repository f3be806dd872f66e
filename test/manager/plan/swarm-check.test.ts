import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { withRebootMark } from '../../../lib/cluster/reboot-mark.ts';
import type { Node, ServiceSpec, StoreObject, SwarmAddress, TaskSpec } from '../../../lib/domain/objects.ts';
import { initialNetworks } from '../../../manager/allocator/initial-networks.ts';
import { CONTROLLERS } from '../../../manager/control-loop.ts';
import { checkSwarm } from '../../../manager/plan/swarm-check.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { node, nodeImage, port, service, taskSpec, viewOf } from '../api/cluster-samples.ts';
import { clusterObject, nextId } from '../dispatcher/cluster-fixture.ts';

const context = { nowMs: 1_700_000_000_000, newId: nextId };
const IP = '192.0.2.1';
const GIBIBYTE = 2 ** 30;
const { placement, container } = taskSpec();

function manager(id: string, raftAddress = id): Node {
  const images = id === 'h1' ? [nodeImage('sha256:01', 'web:1')] : [];
  return node(id, {
    spec: { role: 'manager' },
    manager: { raftId: 1, address: id, raftAddress, leader: false, reachability: 'reachable' },
    description: {
      hostname: id,
      logFormat: LOG_FORMAT,
      memoryBytes: 4 * GIBIBYTE,
      transferPort: 7946,
      images,
      addressReports: { items: [{ name: IP, generation: 1, obstacle: '' }], webFault: '' },
    },
  });
}

const THREE = ['h1', 'h2', 'h3'].map((id) => manager(id));

function web(replicas: number, task: Partial<TaskSpec> = {}, spec: Partial<ServiceSpec> = {}) {
  return service('web', {
    name: 'web',
    mode: { kind: 'replicated', replicas },
    task: taskSpec(task),
    ...spec,
  });
}

function check(...objects: readonly StoreObject[]) {
  const cluster = objects.some(({ kind }) => kind === 'cluster') ? [] : [clusterObject()];
  const view = viewOf(...cluster, ...initialNetworks(context), ...objects);
  return [...checkSwarm(view, CONTROLLERS, context)].flatMap((message) => message ?? []);
}

function linesOfFirst(...objects: readonly StoreObject[]) {
  return check(...objects)[0]?.verdict?.outages.map(
    ({ kind, effect, remedy }) => `${kind} ${effect}: ${remedy}`,
  );
}

describe('the check of a swarm', () => {
  const save = 'skep save web:1 | ssh NODE skep load';
  const replicate = 'skep volume replicate data --size SIZE';
  const mounts = [
    { kind: 'volume', source: 'data', target: '/data', readOnly: false, noCopy: false } as const,
  ];
  const cases: Readonly<Record<string, readonly [StoreObject, ...string[]]>> = {
    'two replicas': [web(2)],
    'one replica': [web(1), 'service interrupted: skep service scale web=2'],
    'a constraint': [
      web(1, { placement: { ...placement, constraints: ['node.hostname==h1'] } }),
      "service down: skep service update --constraint-rm 'node.hostname==h1' web",
    ],
    'a limit for each node': [
      web(3, { placement: { ...placement, maxReplicasPerNode: 1 } }),
      'service reduced: skep service update --replicas-max-per-node 2 web',
    ],
    'too little memory': [
      web(3, { reservations: { memoryBytes: 3 * GIBIBYTE } }),
      'service reduced: skep service update --reserve-memory LESS web',
    ],
    'a task that waits for its node': [
      web(1, {}, { onPartition: { action: 'keep' } }),
      'service down: skep service update --on-partition replace web',
    ],
    'an image on one node': [
      web(1, { container: { ...container, imageId: 'sha256:01' } }),
      `image down: ${save}`,
      `service down: ${save}`,
    ],
    'an ordinary volume': [
      web(1, { container: { ...container, mounts } }),
      `volume down: ${replicate}`,
      `service down: ${replicate}`,
    ],
  };
  for (const [name, [object, ...lines]] of Object.entries(cases))
    it(`says what helps with ${name}`, () => assert.deepEqual(linesOfFirst(...THREE, object), lines));

  it('needs both of two managers, unless etcd has the state', () => {
    assert.deepEqual(linesOfFirst(manager('h1'), manager('h2')), ['quorum down: skep machine add USER@HOST']);
    assert.deepEqual(linesOfFirst(manager('h1', ''), manager('h2', '')), []);
  });

  it('does not count on a replica that the overlay does not reach', () => {
    const missing = (id: string, ...peers: string[]): Node => {
      const whole = manager(id);
      const unreached = { nodes: peers.map((peer) => ({ id: peer, sinceMs: 0 })), tasks: [] };
      return node(id, { ...whole, description: { ...whole.description, unreached } });
    };
    const endpoint = { ...web(2).spec.endpoint, ports: [port(8080)] };
    const pair = web(
      2,
      { placement: { ...placement, constraints: ['node.hostname!=h2'] } },
      { endpoint, mode: { kind: 'global' } },
    );
    assert.deepEqual(linesOfFirst(...THREE, pair), []);
    const nodes = [missing('h1', 'h3'), missing('h2', 'h3'), missing('h3', 'h1', 'h2')];
    assert.match(linesOfFirst(...nodes, pair)?.join() ?? '', /^service down/);
  });

  it('suggests an address only to a swarm with visitors', () => {
    const endpoint = { ...web(2).spec.endpoint, ports: [port(8080)] };
    assert.match(check(...THREE, web(2, {}, { endpoint })).at(-1)?.hint ?? '', /skep address add/);
    assert.equal(check(...THREE, web(2)).at(-1)?.hint, undefined);
  });

  it('names a reboot that has not ended', () => {
    const marked = node('h4', { spec: withRebootMark(node('h4').spec, true) });
    assert.match(check(...THREE, marked).at(-1)?.hint ?? '', /reboot of .* has not ended/);
  });

  it('follows a long wait for a node to its end', () => {
    const [first] = check(...THREE, web(1, {}, { onPartition: { action: 'wait', waitMs: 7_200_000 } }));
    assert.equal(first?.verdict?.outages[0]?.downMs, 7_203_000);
  });
});

describe('the check of an address', () => {
  function held(spec: Partial<SwarmAddress['spec']> = {}, fields: Partial<SwarmAddress> = {}): StoreObject {
    const address: SwarmAddress = {
      spec: { name: IP, way: 'lan', constraints: [], link: '', provider: '', options: {}, ...spec },
      credential: '',
      nodeIds: ['h1'],
      reachedNodeIds: ['h1'],
      generation: 1,
      unusable: {},
      ...fields,
    };
    return { ...clusterObject(), addresses: { items: [address] } };
  }
  const MOVES = 'address interrupted: ';

  it('needs the task of a local port on the next node', () => {
    const lineWith = (published: ReturnType<typeof port>, ...constraints: string[]) => {
      const endpoint = { ...web(1).spec.endpoint, ports: [published] };
      const proxy = web(
        1,
        { placement: { ...placement, constraints } },
        { endpoint, mode: { kind: 'global' } },
      );
      return linesOfFirst(...THREE, held(), proxy)?.join();
    };
    const rule = 'node.hostname!=h2';
    for (const local of [port(8080, { publishMode: 'host' }), port(8080, { policy: 'local-only' })]) {
      assert.equal(lineWith(local, rule), `address down: skep address add ${IP} --constraint '${rule}'`);
      assert.equal(lineWith(local), MOVES);
      assert.equal(lineWith({ ...local, access: { addresses: ['127.0.0.1'], clients: [] } }, rule), MOVES);
    }
    assert.equal(lineWith(port(8080), rule), MOVES);
  });

  it('does not count on a provider that fails, and repeats all settings but the values of options', () => {
    const spec = {
      way: 'provider',
      provider: 'own',
      link: 'eth1',
      constraints: ['node.role==manager'],
      options: { zone: 'private' },
    } as const;
    assert.deepEqual(linesOfFirst(...THREE, held(spec)), [MOVES]);
    assert.deepEqual(linesOfFirst(...THREE, held(spec, { failure: { reason: '403', sinceMs: 0 } })), [
      `address down: skep address add ${IP} --provider own --credential-file FILE --interface eth1 --constraint 'node.role==manager' --opt zone=VALUE`,
    ]);
  });

  it('asks to widen only the constraint that is in the way', () => {
    assert.deepEqual(
      linesOfFirst(...THREE, held({ constraints: ['node.role==manager', 'node.hostname==h1'] })),
      [`address down: skep address add ${IP} --constraint 'node.role==manager' --constraint 'WIDER'`],
    );
  });
});
