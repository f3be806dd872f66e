import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { dataDifferences } from '../../../lib/same-data.ts';
import { describeDifferences } from '../../../lib/settings/differences.ts';
import { isRecord } from '../../../lib/text/json-fields.ts';
import { servicesWithEverySetting } from '../../samples/every-setting.ts';

const specOf = (flags: Flags) => specOfCreate('web:1', [], flags, { environment: {}, files: {} });

function rows(before: unknown, after: unknown): readonly (readonly string[])[] {
  const described = describeDifferences(dataDifferences(before, after));
  return described.map(({ title, removed, added }) => [title, removed.join(), added.join()]);
}

/** Returns a copy of the data for each of its values, with only that value changed. */
function singleChanges(data: unknown): readonly unknown[] {
  if (Array.isArray(data))
    return data.flatMap((item, index) => singleChanges(item).map((changed) => data.with(index, changed)));
  if (isRecord(data))
    return Object.entries(data).flatMap(([name, inner]) =>
      singleChanges(inner).map((changed) => ({ ...data, [name]: changed })),
    );
  if (typeof data === 'string') return [`${data}x`];
  return [typeof data === 'number' ? data + 1 : !data];
}

describe('the differences between services', () => {
  const cases: readonly (readonly [Flags, Flags, readonly (readonly string[])[]])[] = [
    [
      {},
      { domain: ['a.example:81'], domainRate: '30/m' },
      [
        ['Domains', '', 'a.example:81'],
        ['Requests per client', '', '30/m'],
      ],
    ],
    [{ env: ['A=1', 'B=1'] }, { env: ['A=1', 'B=2'] }, [['Environment', 'B=1', 'B=2']]],
    [{ dns: ['::1', '::2'] }, { dns: ['::2', '::1'] }, [['DNS servers', '::1,::2', '::2,::1']]],
    [{ label: ['a.b=1', 'c=1'] }, { label: ['a.b=2', 'c=1'] }, [['Service labels', 'a.b=1', 'a.b=2']]],
    [{ limitMemory: '1g' }, {}, [['Memory limit', '1g', '']]],
    [{}, { rollbackDelay: '90s' }, [['Rollbacks: delay between tasks', '0s', '1m30s']]],
    [{ onPartition: 'wait=5m' }, { onPartition: 'keep' }, [['On partition', 'wait=5m0s', 'keep']]],
    [{ onPartition: 'wait=5s' }, { onPartition: 'wait=6s' }, [['On partition', 'wait=5s', 'wait=6s']]],
    [{ blueGreen: true }, { blueGreen: true, blueGreenPromote: 'manual' }, [['Promotion', '', 'manual']]],
    [{ updateOrder: 'start-first' }, { blueGreen: true }, [['Kind of updates', '', 'blue-green']]],
  ];
  for (const [before, after, expected] of cases) {
    it(`show ${expected.map(([title]) => title).join(' and ')} for ${JSON.stringify(after)}`, () =>
      assert.deepEqual(rows(specOf(before), specOf(after)), expected));
  }

  const specs: readonly ServiceSpec[] = servicesWithEverySetting('web:1', ['true']);

  it('show a change of any value', () => {
    for (const spec of specs) {
      for (const changed of singleChanges(spec)) {
        const isShown = rows(spec, changed).some(([, removed, added]) => removed !== added);
        assert.ok(isShown, JSON.stringify(dataDifferences(spec, changed)));
      }
    }
  });

  it('have a title and a text for each setting', () => {
    for (const row of specs.flatMap((spec) => rows(specOf({}), spec))) {
      assert.match(row[0] ?? '', /^[A-Z][^.]*$/);
      assert.doesNotMatch(row.join(), /\[object|undefined|NaN/);
    }
  });
});
