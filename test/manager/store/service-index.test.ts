import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Service } from '../../../lib/domain/objects.ts';
import { createServiceIndex, type ServiceLookup } from '../../../manager/store/core/indexes.ts';
import { port, service, taskSpec } from '../api/cluster-samples.ts';

const NAMES = ['web', 'Web', 'db'];
const PORTS = [80, 81];

const anyService: fc.Arbitrary<Service> = fc
  .record({
    id: fc.constantFrom('a', 'b', 'c'),
    name: fc.constantFrom(...NAMES),
    alias: fc.constantFrom(...NAMES),
    wanted: fc.constantFrom(...PORTS),
    given: fc.constantFrom(...PORTS),
  })
  .map(({ id, name, alias, wanted, given }) =>
    service(
      id,
      {
        name,
        task: taskSpec({ networks: [{ target: 'net', aliases: [alias] }] }),
        endpoint: { mode: 'vip', ports: [port(wanted)] },
      },
      { endpoint: { mode: 'vip', ports: [port(given)], vips: [] } },
    ),
  );

function answers({ named, onPort, withAlias }: ServiceLookup): readonly (readonly string[])[] {
  const found = [
    ...NAMES.map(named),
    ...NAMES.map(withAlias),
    ...PORTS.map((publishedPort) => onPort({ publishedPort, protocol: 'tcp' })),
  ];
  return found.map((services) => services.map(({ id }) => id).sort());
}

describe('the index of services', () => {
  it('returns the same results after any changes as a new index', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(anyService, fc.boolean())), (changes) => {
        const services = new Map<string, Service>();
        const index = createServiceIndex(services);
        for (const [next, isRemoval] of changes) {
          index.update(services.get(next.id), isRemoval ? undefined : next);
          if (isRemoval) services.delete(next.id);
          else services.set(next.id, next);
        }
        assert.deepEqual(answers(index), answers(createServiceIndex(services)));
      }),
    );
  });

  it('finds services by name regardless of case, by alias, and by requested or assigned port', () => {
    const web = service(
      'a',
      { name: 'Web', endpoint: { mode: 'vip', ports: [port(80)] } },
      { endpoint: { mode: 'vip', ports: [port(81)], vips: [] } },
    );
    const index = createServiceIndex(new Map([[web.id, web]]));
    assert.deepEqual(answers(index), [['a'], ['a'], [], [], [], [], ['a'], ['a']]);
  });
});
