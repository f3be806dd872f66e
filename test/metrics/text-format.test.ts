import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';

import { type Family, type FamilyDefinition, single } from '../../metrics/family.ts';
import { formatFor } from '../../metrics/text-format.ts';
import { metricsText } from './metrics-text.ts';

const OF_NODE = { labels: [], reportedBy: 'node' } as const;
const WAITING: FamilyDefinition = {
  ...OF_NODE,
  name: 'a_waiting',
  type: 'gauge',
  help: 'Those that "wait" \\ queue',
  labels: ['room', 'who'],
};
const READ: FamilyDefinition = {
  ...OF_NODE,
  name: 'a_read_bytes',
  type: 'counter',
  help: 'Read.',
};
const BUILD: FamilyDefinition = {
  ...OF_NODE,
  name: 'a_build',
  type: 'info',
  help: 'Build.',
  labels: ['version'],
};
const DELAY: FamilyDefinition = {
  ...OF_NODE,
  name: 'a_delay_seconds',
  type: 'histogram',
  help: 'Delay.',
  labels: ['disk'],
};

const FAMILIES: readonly Family[] = [
  {
    definition: WAITING,
    samples: [
      { labels: ['one', 'me'], value: 1.5 },
      { labels: ['two', ''], value: 0 },
    ],
  },
  single(READ, 12),
  single({ ...READ, name: 'a_lost_bytes' }, undefined),
  { definition: BUILD, samples: [{ labels: ['1.2'], value: 1 }] },
  {
    definition: DELAY,
    samples: [{ labels: ['a'], value: { bounds: [0.5, 1], counts: [2, 0, 3], sum: 40.25 } }],
  },
];

describe('the text format of metrics', () => {
  it('can be OpenMetrics, with units, suffixes and an end marker', () => {
    assert.equal(
      metricsText(FAMILIES, 'openmetrics'),
      `# TYPE a_waiting gauge
# HELP a_waiting Those that \\"wait\\" \\\\ queue
a_waiting{room="one",who="me"} 1.5
a_waiting{room="two"} 0
# TYPE a_read_bytes counter
# UNIT a_read_bytes bytes
# HELP a_read_bytes Read.
a_read_bytes_total 12
# TYPE a_build info
# HELP a_build Build.
a_build_info{version="1.2"} 1
# TYPE a_delay_seconds histogram
# UNIT a_delay_seconds seconds
# HELP a_delay_seconds Delay.
a_delay_seconds_bucket{disk="a",le="0.5"} 2
a_delay_seconds_bucket{disk="a",le="1.0"} 2
a_delay_seconds_bucket{disk="a",le="+Inf"} 5
a_delay_seconds_count{disk="a"} 5
a_delay_seconds_sum{disk="a"} 40.25
# EOF
`,
    );
  });

  it('has the same samples for older versions of Prometheus, without units and the type info', () => {
    const samplesOf = (text: string) => text.split('\n').filter((line) => !line.startsWith('#'));
    const text = metricsText(FAMILIES, 'prometheus');
    assert.deepEqual(samplesOf(text), samplesOf(metricsText(FAMILIES, 'openmetrics')));
    assert.deepEqual(
      text.split('\n').filter((line) => line.startsWith('#')),
      [
        '# HELP a_waiting Those that "wait" \\\\ queue',
        '# TYPE a_waiting gauge',
        '# HELP a_read_bytes_total Read.',
        '# TYPE a_read_bytes_total counter',
        '# HELP a_build_info Build.',
        '# TYPE a_build_info gauge',
        '# HELP a_delay_seconds Delay.',
        '# TYPE a_delay_seconds histogram',
      ],
    );
  });

  it('escapes any text in labels', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'grapheme', minLength: 1 }), fc.string({ minLength: 1 }), (room, who) => {
        const text = metricsText(
          [{ definition: WAITING, samples: [{ labels: [room, who], value: 1 }] }],
          'openmetrics',
        );
        const [, , sample = '', end] = text.split('\n');
        assert.equal(end, '# EOF');
        const [, ...values] =
          /^a_waiting\{room="((?:[^"\\]|\\.)*)",who="((?:[^"\\]|\\.)*)"\} 1$/su.exec(sample) ?? [];
        const read = values.map((value) =>
          value.replace(/\\(.)/g, (_, letter: string) => (letter === 'n' ? '\n' : letter)),
        );
        assert.deepEqual(read, [room, who]);
      }),
      { seed: 27 },
    );
  });
});

describe('the selected format of metrics', () => {
  for (const [accept, format] of [
    [undefined, 'prometheus'],
    ['*/*', 'prometheus'],
    ['text/plain', 'prometheus'],
    ['application/openmetrics-text', 'openmetrics'],
    [
      'application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1',
      'openmetrics',
    ],
    ['application/openmetrics-text; version=0.0.1,text/plain;version=0.0.4;q=0.5,*/*;q=0.1', 'prometheus'],
    ['text/plain;q=0.9, application/openmetrics-text;q=0.2', 'prometheus'],
    ['application/openmetrics-text;q=0', 'prometheus'],
  ] as const) {
    it(`is ${format} for ${accept ?? 'no header'}`, () => assert.equal(formatFor(accept), format));
  }
});
