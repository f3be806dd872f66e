// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Dockerfiles look like those of templates.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  createExpansionBudget,
  expandDocument,
  expandWord,
  expandWords,
  type Scope,
} from '../../../../agent/images/dockerfile/expand.ts';
import { refusalOf } from '../../../harness/refusal.ts';
import { textOf } from '../../../harness/text-of.ts';

const PLACE = { line: 1, column: 1 };

function scope(values: Readonly<Record<string, string>>, escapeSign = '\\'): Scope {
  return {
    syntax: { file: 'Dockerfile', escape: escapeSign },
    values: new Map(Object.entries(values)),
    budget: createExpansionBudget(),
  };
}

const VALUES = { A: 'one', EMPTY: '', TWO: 'x y', FILE: 'a/b.tar.gz', P: '*', _1: 'under', É: 'accent' };

function expanded(text: string): string {
  return expandWord(scope(VALUES), { text, position: PLACE });
}

describe('the variable expansion of a word', () => {
  it('refuses unset required variables with the given message', () => {
    assert.throws(() => expanded('${NONE:?give one}'), /^SkepError: Dockerfile:1:1: NONE: give one$/);
    assert.throws(() => expanded('${EMPTY:?}'), /EMPTY: must not be empty/);
    assert.throws(() => expanded('${NONE?}'), /NONE: must not be unset/);
  });

  const table: readonly (readonly [written: string, result: string])[] = [
    ['plain', 'plain'],
    ['$A', 'one'],
    ['${A}', 'one'],
    ['$A/$A-$NONE.', 'one/one-.'],
    ['$_1$É', 'underaccent'],
    ['$', '$'],
    ['a$ b', 'a$ b'],
    ['$/x', '$/x'],
    ['$1$A', 'one'],
    ['\\$A', '$A'],
    ['\\\\$A', '\\one'],
    ['a\\ b\\', 'a b'],
    ["'$A \\'", '$A \\'],
    ['"$A \\$A \\" \\n \\\\"', 'one $A " \\n \\'],
    ['"it\'s"', "it's"],
    ['a"b"\'c\'d', 'abcd'],
    ['${NONE:-d}', 'd'],
    ['${EMPTY:-d}', 'd'],
    ['${EMPTY-d}', ''],
    ['${NONE-d}', 'd'],
    ['${A:-d}', 'one'],
    ['${A:+d}', 'd'],
    ['${A+d}', 'd'],
    ['${EMPTY:+d}', ''],
    ['${EMPTY+d}', 'd'],
    ['${NONE+d}', ''],
    ['${A:?no}', 'one'],
    ['${EMPTY?no}', ''],
    ['${NONE:-${A}}', 'one'],
    ['${NONE:-"a } b"}', 'a } b'],
    ["${NONE:-'$A'}", '$A'],
    ['${NONE:-a\\}b}', 'a}b'],
    ['${FILE#*.}', 'tar.gz'],
    ['${FILE##*.}', 'gz'],
    ['${FILE%.*}', 'a/b.tar'],
    ['${FILE%%.*}', 'a/b'],
    ['${FILE##*/}', 'b.tar.gz'],
    ['${FILE#x}', 'a/b.tar.gz'],
    ['${FILE%?z}', 'a/b.tar.'],
    ['${FILE#$NONE}', 'a/b.tar.gz'],
    ['${P#\\*}', ''],
    ['${FILE/a/X}', 'X/b.tar.gz'],
    ['${FILE//a/X}', 'X/b.tXr.gz'],
    ['${FILE/.*/}', 'a/b'],
    ['${FILE//[.]/X}', 'a/b.tar.gz'],
    ['${FILE/\\//-}', 'a-b.tar.gz'],
    ['${FILE/b/${A}}', 'a/one.tar.gz'],
    ['${NONE/a/b}', ''],
    ['${EMPTY//*/b}', 'b'],
    ['${A//?/.}', '...'],
    ['${A//*/.}', '.'],
  ];
  for (const [written, result] of table) {
    it(`expands ${written} to ${JSON.stringify(result)}`, () => assert.equal(expanded(written), result));
  }

  it('uses a backtick as escape character if the file sets it, and then keeps backslashes', () => {
    const word = { text: 'c:\\x `$A $A', position: PLACE };
    assert.equal(expandWord(scope(VALUES, '`'), word), 'c:\\x $A one');
  });

  it('does not change text without special characters', async () => {
    await fc.assert(
      fc.property(
        fc.string().filter((text) => !/[$\\'"]/.test(text)),
        (text) => {
          assert.equal(expanded(text), text);
        },
      ),
    );
  });

  it('keeps single-quoted text', async () => {
    await fc.assert(
      fc.property(
        fc.string().filter((text) => !text.includes("'")),
        (text) => {
          assert.equal(expanded(`'${text}'`), text);
        },
      ),
    );
  });

  it('throws only errors with a position', async () => {
    const texts = textOf('${ } $A : - + ? # % / \\ " \' A NONE *', [' ']);
    await fc.assert(
      fc.property(texts, (text) => {
        const refusal = refusalOf(() => expanded(text));
        if (refusal !== undefined) assert.match(refusal.message, /^Dockerfile:1:\d+: /);
      }),
      { numRuns: 2_000 },
    );
  });
});

describe('the variable expansion to several words', () => {
  it('splits values at spaces, unless they are quoted', () => {
    const words = (text: string): readonly string[] => expandWords(scope(VALUES), { text, position: PLACE });
    assert.deepEqual(words('$TWO'), ['x', 'y']);
    assert.deepEqual(words('a${TWO}b'), ['ax', 'yb']);
    assert.deepEqual(words('"$TWO"'), ['x y']);
    assert.deepEqual(words('$NONE'), []);
  });
});

describe('the variable expansion of a here-document', () => {
  it('keeps quotes, and removes backslashes before special characters', () => {
    const text = "'$A' \"${A}\" \\$A \\\\ it's\n";
    assert.equal(
      expandDocument(scope(VALUES), { text, position: PLACE }, 1_000),
      "'one' \"one\" $A \\ it's\n",
    );
  });

  it('reports the line of an error', () => {
    assert.throws(
      () => expandDocument(scope(VALUES), { text: 'a\n b ${A!}\n', position: { line: 5, column: 1 } }, 1_000),
      /Dockerfile:6:4: unknown operator "!"/,
    );
  });
});

describe('the limits of variable expansion', () => {
  it('apply to the length of a value', () => {
    const values = { A: 'x'.repeat(70_000) };
    assert.throws(() => expandWord(scope(values), { text: '$A$A', position: PLACE }), {
      code: 'RESOURCE_EXHAUSTED',
      message: /Dockerfile:1:1: this text is longer than/,
    });
  });

  it('apply to the total length of the values in a stage', () => {
    const shared = scope({ A: 'x'.repeat(100_000) });
    const word = { text: '$A', position: PLACE };
    assert.throws(
      () => {
        for (let round = 0; round < 1_000; round++) expandWord(shared, word);
      },
      { code: 'RESOURCE_EXHAUSTED', message: /instructions of this stage exceed/ },
    );
  });

  it('apply to the time of pattern matching', () => {
    const shared = scope({ A: 'a'.repeat(60_000) });
    const word = { text: `\${A//${'*a'.repeat(200)}b/}`, position: PLACE };
    assert.throws(() => expandWord(shared, word), { code: 'RESOURCE_EXHAUSTED', message: /take too long/ });
  });
});
