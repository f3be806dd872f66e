import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Dependency, Service, Task } from '../../../lib/domain/objects.ts';
import { dependencyCycle, type ServicesByName, unmetDependency } from '../../../lib/services/dependencies.ts';
import { createServiceIndex } from '../../../manager/store/core/indexes.ts';
import { node, service, task } from '../../manager/orchestrator/objects.ts';

function dependent(id: string, ...names: readonly string[]): Service {
  const plain = service({ id });
  const items = names.map((name) => ({ service: name, condition: 'started' }) as const);
  return { ...plain, spec: { ...plain.spec, dependsOn: { items } } };
}

function stored(...all: readonly Service[]): ServicesByName {
  return createServiceIndex(new Map(all.map((one) => [one.id, one])));
}

function reason(condition: Dependency['condition'], db: Service | undefined, ...tasks: readonly Task[]) {
  const view = {
    servicesBy: stored(...(db === undefined ? [] : [db])),
    nodes: new Map([['n1', node('n1')]]),
    tasksOfService: (id: string) => (id === db?.id ? tasks : []),
  };
  const { spec } = service();
  return unmetDependency(view, {
    ...service({ id: 'dependent' }),
    spec: { ...spec, dependsOn: { items: [{ service: 'DB', condition }] } },
  });
}

describe('unmetDependency', () => {
  const db = service({ id: 'db', mode: { kind: 'replicated', replicas: 3 } });
  const job = service({ id: 'db', mode: { kind: 'replicated-job', replicas: 2 } });

  it('returns the current state of the other service', () => {
    assert.equal(reason('started', undefined), 'waits until DB has started: the service does not exist yet');
    assert.equal(
      reason('healthy', db, task('a', db, { state: 'STARTING' })),
      'waits until DB is healthy: 0 of 3',
    );
    assert.equal(
      reason('completed', job, task('a', job, { state: 'COMPLETE' }), task('b', job, { slot: 2 })),
      'waits until DB has completed: 1 of 2',
    );
  });

  it('returns undefined after the first task of a service is healthy, or the last one of a job is complete', () => {
    assert.equal(reason('healthy', db, task('a', db)), undefined);
    assert.equal(reason('started', job, task('a', job, { state: 'COMPLETE' })), undefined);
    const done = [1, 2].map((slot) => task(`t${slot}`, job, { slot, state: 'COMPLETE' }));
    assert.equal(reason('completed', job, ...done), undefined);
  });
});

describe('dependencyCycle', () => {
  it('returns the names of a cycle, regardless of case', () => {
    const services = stored(dependent('b', 'c', 'x'), dependent('c', 'A'));
    assert.deepEqual(dependencyCycle(services, dependent('a', 'b').spec), ['a', 'b', 'c', 'a']);
    assert.deepEqual(dependencyCycle(stored(), dependent('a', 'a').spec), ['a', 'a']);
  });

  it('returns undefined if dependencies only share a service, and uses the new specification', () => {
    const services = stored(
      dependent('b', 'd'),
      dependent('c', 'd'),
      service({ id: 'd' }),
      dependent('a', 'a'),
    );
    assert.equal(dependencyCycle(services, dependent('a', 'b', 'c').spec), undefined);
    assert.equal(dependencyCycle(services, service({ id: 'a' }).spec), undefined);
  });
});
