import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyUpdateFlags, specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import { formatServicePretty } from '../../../cli/format/service-pretty.ts';
import type { Release, ReleasePolicy, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';
import { desired } from '../../stack/reading.ts';
import { withDaemon } from '../daemon-double.ts';
import { sampleService } from '../sample-objects.ts';

const INPUTS = { environment: {}, files: {} };

function create(flags: Flags): ServiceSpec {
  const spec = specOfCreate('shop:1', [], { name: 'shop', ...flags }, INPUTS);
  validateServiceSpec(spec);
  return spec;
}

/** Flags, the equivalent keys below `deploy:`, and the stored policy. */
const CASES: readonly (readonly [flags: Flags, keys: string, expected: ReleasePolicy])[] = [
  [{ canary: '10%,50%' }, 'x-canary: [10%, 50%]', { kind: 'canary', steps: [10, 50] }],
  [{ canary: '5' }, 'x-canary: 5', { kind: 'canary', steps: [5] }],
  [
    {
      canary: '10%',
      canaryPause: '1m',
      canaryPromote: 'manual',
      canarySuccessRate: '99.5%',
      canaryLatency: '500ms',
    },
    'x-canary: {steps: 10%, pause: 1m, promote: manual, success-rate: 99.5%, latency: 500ms}',
    {
      ...{ kind: 'canary', steps: [10], pauseMs: 60_000, promote: 'manual' },
      ...{ successRate: 99.5, latencyMs: 500 },
    },
  ],
  [{ blueGreen: true }, 'x-blue-green: true', { kind: 'blue-green', steps: [] }],
  [
    { blueGreen: true, blueGreenKeep: '10m' },
    'x-blue-green: {keep: 10m}',
    { kind: 'blue-green', steps: [], keepMs: 600_000 },
  ],
];

describe('the settings of canary and blue-green updates', () => {
  for (const [flags, keys, expected] of CASES) {
    it(`are equal as flags and in a stack file: ${keys}`, () => {
      const { release, update } = create(flags);
      assert.deepEqual(release, expected);
      assert.equal(update.order, 'start-first');
      const text = `services:\r\n  shop:\r\n    image: shop:1\r\n    deploy:\r\n      ${keys}\r\n`;
      const { result, findings } = desired(text);
      assert.deepEqual(findings, []);
      assert.deepEqual(result?.services[0]?.spec.release, expected);
    });
  }

  it('can be changed, replaced and removed', () => {
    const before = create({ canary: '10%', canaryPause: '1m' });
    const update = (flags: Flags) => applyUpdateFlags(before, flags, INPUTS).release;
    assert.deepEqual(update({ canary: '20%' }), { kind: 'canary', steps: [20], pauseMs: 60_000 });
    assert.deepEqual(update({ blueGreen: true }), { kind: 'blue-green', steps: [] });
    assert.equal(update({ canary: 'none' }), undefined);
    assert.deepEqual(update({ blueGreen: 'false' }), before.release);
    const plain = { kind: 'canary', steps: [10] };
    assert.deepEqual(update({ canaryPause: '' }), plain);
    assert.deepEqual(update({ canaryPause: '', canaryLatency: '0' }), plain);
  });

  const refused: readonly (readonly [Flags, RegExp])[] = [
    [{ canary: '50%,10%' }, /must increase: 10 % follows 50 %/],
    [{ canary: '100%' }, /a step of the canary \(in percent\)/],
    [{ canary: 'half' }, /expected percentages such as 10%,50%/],
    [{ canaryPause: '1m' }, /needs a service with canary updates/],
    [
      { canary: '10%', updateOrder: 'stop-first' },
      /run two versions at the same time, but the update order is stop-first/,
    ],
    [{ canary: '10%', mode: 'global' }, /a global service has one task on each node/],
    [{ canary: '10%', mode: 'replicated-job' }, /--canary cannot be used with a job/],
    [{ blueGreen: true, publish: ['mode=host,published=80,target=80'] }, /host port 80/],
  ];
  for (const [flags, reason] of refused) {
    it(`refuse ${JSON.stringify(flags)}`, () => {
      assert.throws(() => create(flags), reason);
    });
  }
});

describe('a canary update in inspect --pretty', () => {
  it('has a success rate and a latency only after a request', () => {
    const shown = (requests: number) => {
      const release: Release = {
        ...{ state: 'watching', sinceMs: 0, startedAtMs: 0, newVersion: 2, step: 0, share: 10 },
        policy: { kind: 'canary', steps: [10] },
        numbers: { requests, errors: 0, slow: 0, latencyMs: 5, sinceMs: 0, untilMs: 1 },
      };
      return formatServicePretty(sampleService({}, { release }), 0);
    };
    assert.match(shown(4), / Requests:\t4\n Succeeded:\t100 %\n Latency \(95 %\):\t5ms\n/);
    assert.match(shown(0), / Requests:\t0\nUpdateConfig:/);
  });
});

describe('skep service promote and abort', () => {
  const watching = sampleService(
    {},
    {
      release: {
        ...{ state: 'watching', sinceMs: 0, startedAtMs: 0, newVersion: 2, step: 1, share: 50 },
        policy: { kind: 'canary', steps: [10, 50] },
      },
    },
  );

  it('wait until the new version has its share of the traffic', async () => {
    const asked: unknown[] = [];
    const control = {
      promoteService: async (request: unknown) => {
        asked.push(request);
        return watching;
      },
      getService: async () => watching,
    };
    await withDaemon({ control }, async ({ run }) => {
      const { exitCode, stdout } = await run(['service', 'promote', '--full', 'web']);
      assert.deepEqual([exitCode, stdout], [0, 'web\nverify: canary with 50 % of the traffic\n']);
    });
    assert.deepEqual(asked, [{ reference: 'web', full: true }]);
  });

  it('fail if the version is withdrawn or replaced meanwhile', async () => {
    const reason = 'update rolled back: web.1 failed';
    const updateStatus = { state: 'rollback_completed', startedAtMs: 0, message: reason, reason };
    for (const [change, expected] of [
      [{ state: 'withdrawn' }, /was withdrawn: .*web.1 failed/],
      [{ newVersion: 3 }, /was withdrawn: a later version/],
    ] as const) {
      const later = { ...watching, updateStatus, release: { ...watching.release, ...change } } as Service;
      const control = { promoteService: async () => watching, getService: async () => later };
      await withDaemon({ control }, async ({ run }) => {
        const { exitCode, stderr } = await run(['service', 'promote', 'web']);
        assert.equal(exitCode, 1);
        assert.match(stderr, expected);
      });
    }
  });

  it('are suggested by service ps while the update waits', async () => {
    const policy = { kind: 'canary', steps: [10, 50], promote: 'manual' } as const;
    const waiting = { ...watching, release: watching.release && { ...watching.release, policy } } as Service;
    const control = {
      getService: async () => waiting,
      listTasks: async () => ({ tasks: [] }),
      listNodes: async () => ({ nodes: [] }),
    };
    await withDaemon({ control }, async ({ run }) => {
      const { stderr } = await run(['service', 'ps', 'web']);
      assert.equal(stderr, 'web: canary with 50 % of the traffic: waiting for skep service promote web\n');
    });
  });

  it('explain that no update is in progress', async () => {
    const control = {
      abortService: async () => {
        throw new SkepError(
          'FAILED_PRECONDITION',
          'service "web": no canary or blue-green update is in progress',
        );
      },
    };
    await withDaemon({ control }, async ({ run }) => {
      const { exitCode, stderr } = await run(['service', 'abort', 'web']);
      assert.equal(exitCode, 1);
      assert.match(stderr, /no canary or blue-green update is in progress/);
    });
  });
});
