import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { RUN_FLAGS } from '../../../cli/commands/container/core/run-flags.ts';
import { CREATE_FLAGS, UPDATE_FLAGS } from '../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import {
  applyFlags,
  flagsOf,
  itemsFlag,
  onOffFlag,
  repeatedFlag,
  valueFlag,
} from '../../../cli/specification/flag.ts';
import { UsageError } from '../../../cli/usage.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import {
  inside,
  labelsField,
  lensesOf,
  listField,
  readBoolean,
  readCount,
  readLabel,
  readText,
  unchangedByZero,
  valueField,
  withoutEmpty,
  wordsField,
} from '../../../lib/specification/field.ts';

interface Hive {
  readonly frames: number;
  readonly keeper?: string;
  readonly guarded?: boolean;
  readonly flowers: readonly string[];
  readonly notes: Readonly<Record<string, string>>;
  readonly roof?: { readonly layers: readonly string[] };
}

const lens = lensesOf<Hive>();
const roof = withoutEmpty(lens('roof'), ({ layers }) => layers.length === 0);
const layers = inside(roof, lensesOf<{ readonly layers: readonly string[] }>()('layers'), { layers: [] });

const rows = [
  valueFlag('--frames <count>', 'Frames', unchangedByZero(valueField(lens('frames'), readCount))),
  valueFlag('-k, --bee-keeper <name>', 'Who keeps it', valueField(lens('keeper'), readText, '')),
  onOffFlag('--guarded', 'Guard the entrance', valueField(lens('guarded'), readBoolean, false)),
  itemsFlag('-f, --flower <name>', 'flower nearby', wordsField(lens('flowers'))),
  itemsFlag('--note <key=value>', 'note', labelsField(lens('notes'), readLabel)),
  repeatedFlag(
    '--roof-layer <name>',
    'Cover the roof',
    listField(layers, (text) => [text], { keyOf: (text) => text, newLast: true }),
  ),
];

const hive: Hive = { frames: 10, flowers: ['clover'], notes: { color: 'red' } };
const after = (flags: Flags, before = hive) =>
  applyFlags(before, rows, flags, { environment: {}, files: {} });

describe('a flag', () => {
  it('does not change the specification if it is not given', () => {
    assert.equal(after({}), hive);
    const service = blankServiceSpec('web', { kind: 'replicated', replicas: 1 }, 'web:1');
    const plain = applyFlags(service, UPDATE_FLAGS, { healthcheck: true }, { environment: {}, files: {} });
    assert.deepEqual(plain, service);
  });

  it('sets a field, or removes it with a special value', () => {
    const kept = after({ frames: '12', beeKeeper: 'ann', guarded: 'true' });
    assert.deepEqual(kept, { ...hive, frames: 12, keeper: 'ann', guarded: true });
    assert.deepEqual(after({ frames: '0', beeKeeper: '', guarded: 'false' }, kept), { ...hive, frames: 12 });
  });

  it('of a list has the forms -add and -rm in an update', () => {
    assert.deepEqual(after({ flower: ['lime', 'clover'] }).flowers, ['clover', 'lime']);
    const changed = after({ flowerAdd: ['lime'], flowerRm: ['clover'], noteAdd: ['color=blue', 'old'] });
    assert.deepEqual([changed.flowers, changed.notes], [['lime'], { color: 'blue', old: '' }]);
    const [, , , flower] = rows;
    assert.deepEqual(flower?.create, [
      { declaration: '-f, --flower <name>', help: 'Add a flower nearby', kind: 'repeated' },
    ]);
    assert.deepEqual(
      flower?.update.map(({ declaration, help }) => [declaration, help]),
      [
        ['--flower-add <name>', 'Add or replace a flower nearby'],
        ['--flower-rm <name>', 'Remove a flower nearby'],
      ],
    );
  });

  it('creates the object that contains its field, which is removed when it is empty', () => {
    assert.deepEqual(after({ roofLayer: ['straw'] }).roof, { layers: ['straw'] });
    assert.equal('roof' in roof.put(after({ roofLayer: ['straw'] }), { layers: [] }), false);
  });

  it('also works for a nested specification', () => {
    const yard = { name: 'south', hive };
    const ofYard = flagsOf(lensesOf<typeof yard>()('hive'), rows);
    const changed = applyFlags(yard, ofYard, { frames: '3' }, { environment: {}, files: {} });
    assert.deepEqual(changed, { name: 'south', hive: { ...hive, frames: 3 } });
  });

  it('is named in errors as the user wrote it', () => {
    for (const [flags, message] of [
      [{ frames: 'many' }, 'invalid value "many" for --frames: expected an integer of at least 0'],
      [{ guarded: 'maybe' }, 'invalid value "maybe" for --guarded: expected true or false'],
      [{ note: ['=x'] }, 'invalid value "=x" for --note: expected key=value'],
      [{ noteAdd: ['=x'] }, 'invalid value "=x" for --note-add: expected key=value'],
    ] as const) {
      assert.throws(
        () => after(flags),
        (thrown) => thrown instanceof UsageError && thrown.message === message,
      );
    }
  });
});

describe('the flags of services and containers', () => {
  for (const [command, texts] of [
    ['service create', CREATE_FLAGS.flatMap(({ create }) => create)],
    ['service update', UPDATE_FLAGS.flatMap(({ update }) => update)],
    ['run', RUN_FLAGS.flatMap(({ create }) => create)],
  ] as const) {
    it(`have unique names, and values that the help can show: ${command}`, () => {
      const names = texts.map(
        ({ declaration }) => /^(?:-[a-zA-Z], )?(--[a-z0-9-]+)(?: <.+>| \[.+\])?$/.exec(declaration)?.[1],
      );
      assert.deepEqual(
        names.filter((name, index) => name === undefined || names.indexOf(name) !== index),
        [],
      );
    });
  }
});
