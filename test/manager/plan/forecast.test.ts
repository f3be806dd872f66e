import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { ServiceMode, ServiceSpec, StoreObject } from '../../../lib/domain/objects.ts';
import { initialNetworks } from '../../../manager/allocator/initial-networks.ts';
import { CONTROLLERS } from '../../../manager/control-loop.ts';
import {
  type Forecast,
  forecastChange,
  type PlacedTask,
  placedTasks,
  taskMoves,
} from '../../../manager/plan/forecast.ts';
import type { Rule } from '../../../manager/rules/rule.ts';
import { createServiceRule, updateServiceRule } from '../../../manager/rules/services/service-rules.ts';
import { updateNodeRule } from '../../../manager/rules/swarm/node-rules.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { node, service, serviceSpec, taskSpec } from '../api/cluster-samples.ts';
import { clusterObject, nextId } from '../dispatcher/cluster-fixture.ts';
import { liveCluster } from './live-cluster.ts';

const START_MS = 1_700_000_000_000;
const context = { nowMs: START_MS, newId: nextId };

function runForecast<T>(view: StoreView, rule: Rule<T>): Forecast<T> {
  const steps = forecastChange(view, rule, CONTROLLERS, context);
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

const clusterOf = (...objects: readonly StoreObject[]) =>
  liveCluster([clusterObject(), ...initialNetworks(context), ...objects], START_MS);

const updating =
  (reference: string, spec: ServiceSpec): Rule<unknown> =>
  (view) =>
    updateServiceRule(view, context, { reference, version: 0, rollback: false, spec });

/** Returns the nodes of tasks, without random ids. */
const places = (tasks: readonly PlacedTask[]) =>
  tasks.map(({ serviceName, slot, nodeId, reason }) => `${serviceName}.${slot} ${nodeId || reason}`).sort();

const actions = ({ before, after }: Forecast<unknown>) =>
  taskMoves(before, after).map(
    ({ serviceName, slot, fromNodeId, toNodeId }) => `${serviceName}.${slot} ${fromNodeId}→${toNodeId}`,
  );

describe('the forecast of a change', () => {
  it('lists the tasks that an update replaces, and does not change the store', async () => {
    const web = service('web', { mode: { kind: 'replicated', replicas: 3 } });
    const cluster = await clusterOf(node('n1'), node('n2'), web);
    try {
      await cluster.rest();
      const { index } = cluster.store.view();
      const spec = {
        ...web.spec,
        task: taskSpec({ container: { ...web.spec.task.container, args: ['-v'] } }),
      };
      const forecast = runForecast(cluster.store.view(), updating('web', spec));
      assert.deepEqual(
        actions(forecast).map((action) => action.replace(/ n(\d)→n\1$/, ' stays')),
        ['web.1 stays', 'web.2 stays', 'web.3 stays'],
      );
      assert.equal(forecast.isCutShort, false);
      assert.equal(cluster.store.view().index, index);
      const scaled = { ...web.spec, mode: { kind: 'replicated', replicas: 4 } } as const;
      assert.match(
        actions(runForecast(cluster.store.view(), updating('web', scaled))).join(),
        /^web\.4 →n[12]$/,
      );
      assert.deepEqual(actions(runForecast(cluster.store.view(), updating('web', web.spec))), []);
    } finally {
      cluster.close();
    }
  });

  it('shows where tasks of a drained node move, and why a task cannot move', async () => {
    const pinned = taskSpec({ placement: { constraints: ['node.id==n1'], maxReplicasPerNode: 0 } });
    const cluster = await clusterOf(node('n1'), node('n2'), service('web'), service('db', { task: pinned }));
    try {
      await cluster.rest();
      const drain = { role: 'worker', availability: 'drain', labels: {} } as const;
      const forecast = runForecast(cluster.store.view(), (view) =>
        updateNodeRule(view, { reference: 'n1', version: 0, spec: drain }, 0),
      );
      const left = taskMoves(forecast.before, forecast.after);
      assert.ok(left.every(({ fromNodeId }) => fromNodeId === 'n1'));
      assert.ok(
        left.filter(({ serviceName }) => serviceName === 'web').every(({ toNodeId }) => toNodeId === 'n2'),
      );
      assert.match(left.find(({ serviceName }) => serviceName === 'db')?.reason ?? '', /no suitable node/);
    } finally {
      cluster.close();
    }
  });

  it('is refused if the change is invalid', async () => {
    const cluster = await clusterOf(node('n1'), service('web'));
    try {
      const taken = serviceSpec({ name: 'web' });
      assert.throws(
        () => runForecast(cluster.store.view(), (view) => createServiceRule(view, context, taken)),
        /web/,
      );
    } finally {
      cluster.close();
    }
  });

  const mode: fc.Arbitrary<ServiceMode> = fc.oneof(
    fc.constant({ kind: 'global' } as const),
    fc.nat(5).map((replicas) => ({ kind: 'replicated', replicas }) as const),
  );
  const specs = fc.record({
    mode,
    onlyOn: fc.constantFrom([], ['node.labels.zone==a'], ['node.labels.zone!=a']),
    memoryGib: fc.constantFrom(0, 1, 3),
    order: fc.constantFrom('stop-first', 'start-first'),
    parallelism: fc.nat(3),
  });
  const specOf = (
    name: string,
    { mode, onlyOn, memoryGib, order, parallelism }: Sample,
    argument = '',
  ): ServiceSpec => {
    const base = serviceSpec({ name, mode });
    const placement = { constraints: onlyOn, maxReplicasPerNode: 0 };
    const reservations = memoryGib === 0 ? {} : { memoryBytes: memoryGib * 1024 ** 3 };
    const container = { ...base.task.container, args: [argument] };
    return {
      ...base,
      task: { ...base.task, placement, reservations, container },
      update: { ...base.update, order, parallelism },
    };
  };
  type Sample = typeof specs extends fc.Arbitrary<infer T> ? T : never;

  it('matches the actual result of the change', async () => {
    const clusters = fc.record({
      nodes: fc.integer({ min: 1, max: 4 }),
      services: fc.array(specs, { minLength: 1, maxLength: 3 }),
      change: specs,
      isNewImage: fc.boolean(),
    });
    const property = fc.property(clusters, async ({ nodes, services, change, isNewImage }) => {
      const hosts = Array.from({ length: nodes }, (_, place) =>
        node(`n${place}`, { spec: { labels: { zone: place % 2 === 0 ? 'a' : 'b' } } }),
      );
      const cluster = await clusterOf(
        ...hosts,
        ...services.map((sample, place) => service(`s${place}`, specOf(`s${place}`, sample))),
      );
      try {
        await cluster.rest();
        const wanted = specOf(
          's0',
          { ...change, mode: services[0]?.mode ?? change.mode },
          isNewImage ? 'new' : '',
        );
        const rule = updating('s0', wanted);
        const forecast = runForecast(cluster.store.view(), rule);
        await cluster.store.update((view) => rule(view).changes);
        await cluster.rest();
        assert.deepEqual(places(forecast.after), places(placedTasks(cluster.store.view())));
      } finally {
        cluster.close();
      }
    });
    await fc.assert(property, { seed: 15, numRuns: 25 });
  });
});
