import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Autoscale, Service, TaskSpec } from '../../../lib/domain/objects.ts';
import type { LoadSample } from '../../../lib/services/load-windows.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';
import { decideAutoscale, SCALE_DOWN_WINDOW_MS, scaled } from '../../../manager/orchestrator/autoscale.ts';
import { cluster, counter, viewOf } from '../api/cluster-samples.ts';
import { sampleService } from '../store/store-samples.ts';

const SECOND_MS = 1_000;

function serviceWith(replicas: number, autoscale: Partial<Autoscale>, task: Partial<TaskSpec> = {}): Service {
  const service = sampleService('web', 'web');
  const { spec } = service;
  const limits = { minReplicas: 1, maxReplicas: 20 };
  const mode = { kind: 'replicated', replicas } as const;
  return {
    ...service,
    spec: { ...spec, mode, task: { ...spec.task, ...task }, autoscale: { ...limits, ...autoscale } },
  };
}

function windowOf(samples: readonly LoadSample[]) {
  return {
    completeSinceMs: 0,
    silentNodes: [],
    nodes: new Map(),
    missingSinceMs: new Map(),
    tasks: new Map(),
    samples,
  };
}

const IDLE = { measured: 2, cpus: 0, memoryBytes: 0, requests: 0, connections: 0 };

/** Returns samples with the same load in each second of six minutes. */
function constant(load: Partial<LoadSample>, seconds = 360): readonly LoadSample[] {
  return Array.from({ length: seconds }, (_, second) => ({
    ...{ ready: 2, ...IDLE, ...load },
    atMs: second * SECOND_MS,
  }));
}

/** Returns the number of replicas after the last sample, with the reason of a change. */
function replicasAfter(service: Service, samples: readonly LoadSample[]): string {
  const next = scaled(service, windowOf(samples), samples.length * SECOND_MS);
  const { mode } = next.spec;
  assert.ok(mode.kind === 'replicated');
  return next === service ? `${mode.replicas}` : `${mode.replicas} ${next.scaling?.cause}`;
}

describe('autoscaling', () => {
  it('creates as many replicas as the load needs', () => {
    const reserved = { reservations: { nanoCpus: 5e8 } };
    const rows: readonly (readonly [string, Partial<Autoscale>, Partial<LoadSample>, Partial<TaskSpec>?])[] =
      [
        ['2', { requests: 50 }, { requests: 110 }],
        ['3 requests', { requests: 50 }, { requests: 111 }],
        ['6 requests', { requests: 50 }, { requests: 900 }],
        ['4 connections', { requests: 50, connections: 10 }, { requests: 111, connections: 40 }],
        ['3 cpu', { cpu: 0.7 }, { cpus: 2 }],
        ['6 cpu', { cpu: 0.7 }, { cpus: 2 }, reserved],
        ['3 cpu', { cpu: 0.7 }, { cpus: 1 }, { ...reserved, limits: { nanoCpus: 2e9 } }],
        ['3 cpu', {}, { cpus: 2 }],
        ['3 memory', { memory: 0.8 }, { memoryBytes: 2_000 }, { limits: { memoryBytes: 1_000 } }],
        ['2', { cpu: 0.7 }, { cpus: 9, measured: 0 }],
        ['2', { requests: 50 }, {}, { limits: {} }],
      ];
    for (const [expected, autoscale, load, task] of rows) {
      const samples = constant(load, 100);
      assert.equal(
        replicasAfter(serviceWith(2, autoscale, task), samples),
        expected,
        JSON.stringify([autoscale, load]),
      );
    }
  });

  it('leaves a sample for the next check if it arrives in the millisecond of a check', () => {
    const view = viewOf(serviceWith(2, { requests: 50 }));
    const sample = { ...IDLE, ready: 2, requests: 900, atMs: 10_000 };
    const loads = new Map([['web', { ...windowOf([sample]), silentNodes: ['n2'] }]]);
    const countChanges = (nowMs: number) =>
      decideAutoscale(view, { nowMs, newId: counter('new'), loads }).changes.length;
    assert.deepEqual([10_000, 10_499, 10_500].map(countChanges), [0, 0, 1]);
  });

  it('stays within the limits of the stack', () => {
    const web = serviceWith(2, { requests: 50 });
    const loads = new Map([['web', windowOf(constant({ requests: 900 }, 10))]]);
    const modesWith = (tasks: number) => {
      const items = [
        { name: 'shop', limits: { tasks }, formerNeed: { memoryBytes: 0, nanoCpus: 0, tasks: 0 } },
      ];
      const spec = { ...web.spec, labels: { [STACK_LABEL]: 'shop' } };
      const view = viewOf(cluster({ limitedStacks: { items } }), { ...web, spec });
      return decideAutoscale(view, { nowMs: 10_000, newId: counter('new'), loads }).changes.flatMap(
        (change) =>
          change.kind === 'put' && change.object.kind === 'service' ? change.object.spec.mode : [],
      );
    };
    assert.deepEqual([1, 4].map(modesWith), [[], [{ kind: 'replicated', replicas: 4 }]]);
  });

  it('does not count the reservations of sidecars', () => {
    const { container } = sampleService('web', 'web').spec.task;
    const reservations = { nanoCpus: 5e7, memoryBytes: 100 };
    const sidecars = { items: [{ name: 'proxy', container, limits: {}, reservations }] };
    const task = { limits: { nanoCpus: 1e9, memoryBytes: 1_000 }, reservations, sidecars };
    const service = serviceWith(2, { cpu: 0.7, memory: 0.8 }, task);
    assert.equal(replicasAfter(service, constant({ cpus: 1, memoryBytes: 1_000 }, 100)), '2');
    assert.equal(replicasAfter(service, constant({ cpus: 2 }, 100)), '3 cpu');
  });

  it('at most doubles the replicas, or adds four, in 15 seconds', () => {
    let service = serviceWith(1, { requests: 10 });
    const numbers = [];
    for (let second = 100; second < 135; second++) {
      service = scaled(service, windowOf(constant({ requests: 1_000 }, second)), second * SECOND_MS);
      numbers.push(service.spec.mode.kind === 'replicated' ? service.spec.mode.replicas : 0);
    }
    assert.deepEqual([...new Set(numbers)], [5, 10, 20]);
    assert.deepEqual([numbers.indexOf(10), numbers.indexOf(20)], [15, 30]);
  });

  it('keeps the maximum that was needed in the last five minutes', () => {
    const samples = constant({ requests: 100 });
    const peak = samples.map((sample) =>
      sample.atMs >= 100_000 && sample.atMs < 103_000 ? { ...sample, requests: 290 } : sample,
    );
    const service = serviceWith(9, { requests: 50 });
    assert.equal(replicasAfter(service, samples), '3 requests');
    assert.equal(replicasAfter(service, peak), '7 requests');
    assert.equal(
      replicasAfter(serviceWith(3, { requests: 50 }), samples),
      '3',
      'a slightly higher load would need it again',
    );
    assert.equal(replicasAfter(serviceWith(9, { requests: 50, minReplicas: 6 }), samples), '6 requests');
  });

  it('does not remove replicas while measurements are missing', () => {
    const samples = constant({ requests: 10, cpus: 0.1 });
    const service = serviceWith(9, { requests: 50, cpu: 0.7 });
    const withChange = (change: (sample: LoadSample) => LoadSample | readonly LoadSample[]) =>
      replicasAfter(
        service,
        samples.flatMap((sample) => (sample.atMs === 200_000 ? change(sample) : sample)),
      );
    assert.equal(replicasAfter(service, samples), '1 requests');
    const { requests: _missing, ...withoutRequests } = samples[200] ?? assert.fail();
    assert.equal(
      withChange(() => withoutRequests),
      '9',
    );
    assert.equal(
      withChange((sample) => ({ ...sample, measured: 0 })),
      '9',
    );
    assert.equal(
      withChange((sample) => ({ ...sample, ready: 6 })),
      '3 cpu',
      'tasks without measurements can be busy',
    );
    assert.equal(replicasAfter(service, samples.slice(0, 280)), '9', 'a new leader has few samples');
    const gap = samples.filter(({ atMs }) => atMs < 200_000 || atMs > 212_000);
    assert.equal(scaled(service, windowOf(gap), 360_000), service);
    assert.equal(scaled(service, undefined, 360_000), service);
  });

  it('removes no replicas for five minutes after an increase', () => {
    const scaling = { changedAtMs: 100_000, from: 2, to: 9, cause: 'user' } as const;
    const service = { ...serviceWith(9, { requests: 50 }), scaling };
    assert.equal(replicasAfter(service, constant({}, 399)), '9');
    assert.equal(replicasAfter(service, constant({}, 400)), '1 requests');
  });

  it('respects its limits, and does not start a service that is scaled to zero', () => {
    assert.equal(replicasAfter(serviceWith(30, {}), []), '20 limits');
    assert.equal(replicasAfter(serviceWith(1, { minReplicas: 3 }), []), '3 limits');
    assert.equal(replicasAfter(serviceWith(0, { requests: 1 }), constant({ requests: 99 })), '0');
  });

  it('scales to zero only without requests, and starts a replica for the next request', () => {
    const limits = { minReplicas: 0, cpu: 0.7 };
    assert.equal(replicasAfter(serviceWith(2, limits), constant({})), '0 idle');
    assert.equal(replicasAfter(serviceWith(2, limits), constant({ connections: 1 })), '1 cpu');
    assert.equal(replicasAfter(serviceWith(1, limits), constant({ requests: 0.1 })), '1');
    assert.equal(replicasAfter(serviceWith(0, limits), constant({ ready: 0, measured: 0 })), '0');
    const asked = [...constant({ ready: 0 }), { ready: 0, ...IDLE, atMs: 360_000, requests: 0.9 }];
    assert.equal(replicasAfter(serviceWith(0, limits), asked), '1 request');
    const scaling = { changedAtMs: 357_000, from: 1, to: 0, cause: 'user' } as const;
    assert.equal(replicasAfter({ ...serviceWith(0, limits), scaling }, asked), '0', 'an earlier request');
  });

  it('rarely changes the replicas at a constant load with noise', () => {
    // A sum of random numbers has approximately a normal distribution.
    let seed = 1;
    const noise = (): number => {
      let sum = 0;
      for (let count = 0; count < 12; count++) {
        seed = (seed * 1_103_515_245 + 12_345) % 2 ** 31;
        sum += seed / 2 ** 31;
      }
      return sum - 6;
    };
    for (const load of [0.85, 2.05, 7.1]) {
      let service = serviceWith(1, { requests: 50 });
      const samples: LoadSample[] = [];
      let changes = 0;
      for (let second = 1; second <= 86_400; second++) {
        const mean = load * 50;
        const requests = Math.max(0, mean + noise() * Math.sqrt(mean));
        samples.push({ ready: 2, ...IDLE, requests, atMs: second * SECOND_MS });
        if (samples.length > SCALE_DOWN_WINDOW_MS / SECOND_MS + 10) samples.shift();
        const next = scaled(service, windowOf(samples), second * SECOND_MS);
        if (next !== service) changes += 1;
        service = next;
      }
      assert.ok(changes <= 6, `${changes} changes in a day at ${load}`);
      const { mode } = service.spec;
      assert.ok(
        mode.kind === 'replicated' && mode.replicas >= load / 1.1 && mode.replicas <= load * 1.2 + 1.2,
      );
    }
  });
});
