import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { checkedChanges } from '../../../../manager/rules/check/check-write.ts';
import { removeNetworkRule } from '../../../../manager/rules/networks/network-rules.ts';
import {
  createServiceRule,
  removeServiceRule,
  updateServiceRule,
} from '../../../../manager/rules/services/service-rules.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { PRESENT_CLUSTER } from '../../api/api-store.ts';
import { counter, NOW_MS, port, service, serviceSpec, taskSpec, viewOf } from '../../api/cluster-samples.ts';

/** Counts the values that are read by iteration, not by key. */
class WatchedTable<Value> extends Map<string, Value> {
  visited = 0;

  override *values(): MapIterator<Value> {
    for (const value of super.values()) {
      this.visited += 1;
      yield value;
    }
  }

  override *entries(): MapIterator<[string, Value]> {
    for (const entry of super.entries()) {
      this.visited += 1;
      yield entry;
    }
  }

  override [Symbol.iterator](): MapIterator<[string, Value]> {
    return this.entries();
  }
}

/** Returns a service with all settings that are compared with those of other services. */
function fullSpec(place: number): ServiceSpec {
  return serviceSpec({
    name: `s${place}`,
    task: taskSpec({ networks: [{ target: 'net', aliases: [`alias${place}`] }] }),
    endpoint: { mode: 'vip', ports: [port(10_000 + place)] },
    dependsOn: { items: [{ service: `s${place - 1}`, condition: 'started' }] },
  });
}

function clusterWith(services: number) {
  const objects = Array.from({ length: services }, (_, place) => service(`id${place}`, fullSpec(place)));
  const view = viewOf(...PRESENT_CLUSTER, ...objects);
  const table = new WatchedTable<Service>(view.services);
  const watched: StoreView = { ...view, services: table };
  return { table, view: watched, context: { nowMs: NOW_MS, newId: counter('new') } };
}

describe('the validation of a service', () => {
  // A stack can have a thousand services. Comparing each with all others would need a million comparisons.
  it('does not iterate over all services', () => {
    const { table, view, context } = clusterWith(300);
    const { result } = createServiceRule(view, context, fullSpec(300));
    assert.deepEqual(result.warnings, []);
    const spec = serviceSpec({ ...fullSpec(299), mode: { kind: 'replicated', replicas: 3 } });
    updateServiceRule(view, context, { reference: 'id299', version: 0, spec, rollback: false });
    removeServiceRule(view, 'id7');
    assert.throws(() => checkedChanges(view, removeNetworkRule(view, 'net').changes), /is in use/);
    assert.equal(table.visited, 0);
  });

  it('still finds conflicts with other services', () => {
    const { view, context } = clusterWith(3);
    const create = (changes: Partial<ServiceSpec>) => () =>
      createServiceRule(view, context, { ...fullSpec(9), ...changes });
    assert.throws(create({ name: 'S1' }), /a service named "s1" already exists/);
    assert.throws(create({ endpoint: fullSpec(1).endpoint }), /is already published by service "s1"/);
    const { result } = create({ name: 'alias2' })();
    assert.match(
      result.warnings.join(),
      /the alias "alias2" of service "s2" resolves to the service "alias2"/,
    );
  });
});
