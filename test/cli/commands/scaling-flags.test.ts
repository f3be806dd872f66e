import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyUpdateFlags, specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import { formatServicePretty } from '../../../cli/format/service-pretty.ts';
import type { Autoscale, Scaling } from '../../../lib/domain/objects.ts';
import { formatScaling } from '../../../lib/specification/autoscale-text.ts';
import { usageError } from '../../harness/refusal.ts';
import { sampleService } from '../sample-objects.ts';

const INPUTS = { environment: {}, files: {} };

const create = (flags: Flags) => specOfCreate('shop:1', [], { name: 'shop', ...flags }, INPUTS);

describe('the flags for autoscaling', () => {
  const rows: readonly (readonly [flags: Flags, expected: Partial<Autoscale>])[] = [
    [{}, {}],
    [{ minReplicas: '0' }, { minReplicas: 0 }],
    [{ targetCpu: '70%' }, { cpu: 0.7 }],
    [{ targetCpu: '70' }, { cpu: 0.7 }],
    [{ targetMemory: '12.5 %' }, { memory: 0.125 }],
    [{ targetRequests: '50/s' }, { requests: 50 }],
    [
      { targetRequests: '30/m', targetConnections: '100' },
      { requests: 0.5, connections: 100 },
    ],
  ];
  for (const [flags, expected] of rows) {
    it(`accept ${JSON.stringify(flags)}`, () => {
      const { autoscale } = create({ maxReplicas: '9', ...flags });
      assert.deepEqual(autoscale, { minReplicas: 1, maxReplicas: 9, ...expected });
    });
  }

  it('change single values, and turn autoscaling off with a maximum of zero', () => {
    const spec = create({ maxReplicas: '9', targetCpu: '70%' });
    const changed = applyUpdateFlags(spec, { targetCpu: '0', targetRequests: '5/s' }, INPUTS).autoscale;
    assert.deepEqual(changed, { minReplicas: 1, maxReplicas: 9, requests: 5 });
    assert.equal(applyUpdateFlags(spec, { maxReplicas: '0' }, INPUTS).autoscale, undefined);
  });

  it('refuse a CPU target without a clear unit', () => {
    for (const targetCpu of ['0.7', 'much', '-5%'])
      assert.throws(() => create({ maxReplicas: '9', targetCpu }), usageError(/--target-cpu.*70%/));
  });
});

describe('a change of the number of replicas', () => {
  const of = (change: Partial<Scaling>) =>
    formatScaling({ changedAtMs: 0, from: 2, to: 4, cause: 'cpu', ...change });

  it('is shown with its reason', () => {
    assert.equal(of({ load: 0.914, target: 0.7 }), '2 to 4 replicas: cpu 91.4% per task, target 70%');
    assert.equal(
      of({ cause: 'requests', load: 22.16, target: 20 }),
      '2 to 4 replicas: requests 22.2/s per task, target 20/s',
    );
    assert.equal(of({ cause: 'idle', to: 0 }), '2 to 0 replicas: no web requests for 5 minutes');
  });

  it('is shown by inspect --pretty', () => {
    const service = sampleService();
    const scaling = { changedAtMs: 0, from: 2, to: 1, cause: 'user' } as const;
    const text = formatServicePretty(
      {
        ...service,
        spec: { ...service.spec, autoscale: { minReplicas: 1, maxReplicas: 9, requests: 5 } },
        ...{ scaling, unmeasured: { nodeIds: ['n1'] } },
      },
      0,
    );
    assert.match(text, /Limits:\t1 to 9 replicas, requests 5\/s/);
    assert.match(text, /Last change:\t2 to 1 replica: scaled by a user/);
    assert.match(text, /Not measured:\tn1 \(earlier version/);
  });
});
