import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';

import { placeOf, TemplateFault } from '../../../lib/go-template/fault.ts';
import { FUNCTION_NAMES } from '../../../lib/go-template/functions.ts';
import { parseTemplate } from '../../../lib/go-template/parse.ts';
import { renderTemplate } from '../../../lib/go-template/render.ts';

const DATA = {
  name: 'web',
  n: 3,
  half: 0.5,
  yes: true,
  no: false,
  nil: null,
  empty: '',
  list: ['a', 'b', 'c'],
  none: [],
  map: { b: 'x', a: 'y' },
  deep: { items: [{ v: 1 }, { v: 2 }] },
};

function fill(template: string): string {
  return renderTemplate(parseTemplate(template, FUNCTION_NAMES), DATA);
}

/** The output of Docker's CLI (28.2) for the same templates and data. */
const FILLED: Readonly<Record<string, readonly (readonly [template: string, text: string])[]>> = {
  values: [
    ['{{.name}} {{.n}} {{.half}} {{.yes}}', 'web 3 0.5 true'],
    ['{{.nil}} {{.missing}} {{.missing.deeper}}', '<no value> <no value> <no value>'],
    ['{{.list}} {{.none}} {{.map}} {{.deep}}', '[a b c] [] map[a:y b:x] map[items:[map[v:1] map[v:2]]]'],
    ['{{"a\\tb\\x41\\u00e9\\101"}} {{`raw\\n`}} {{\'a\'}}', 'a\tbAéA raw\\n 97'],
    [
      '{{1_000}} {{0x1F}} {{0b11}} {{0o17}} {{017}} {{1e3}} {{.5}} {{1.5e-7}}',
      '1000 31 3 15 15 1000 0.5 1.5e-07',
    ],
    ['{{"}}"}}{{`}}`}}', '}}}}'],
  ],
  'blanks and comments': [
    ['a {{- .name -}} b', 'awebb'],
    ['a  {{ .name }}  b', 'a  web  b'],
    ['a {{- /* said to nobody */ -}} b', 'ab'],
    ['{{-3}}{{- -3}}', '-3-3'],
  ],
  conditions: [
    ['{{if .yes}}yes{{else}}no{{end}}', 'yes'],
    ['{{if .no}}1{{else if .n}}2{{else}}3{{end}}', '2'],
    ['{{if .none}}1{{end}}{{if .empty}}2{{end}}{{if .nil}}3{{end}}{{if .map}}4{{end}}', '4'],
    [
      '{{with .name}}{{.}}{{end}}{{with .nil}}1{{else}}2{{end}}{{with .nil}}{{else with .n}}{{.}}{{end}}',
      'web23',
    ],
    ['{{and .yes .n}} {{or .no .empty .name}} {{or .no .empty}} {{not .yes}}', '3 web  false'],
    ['{{or .name (index .list 9)}}', 'web'],
    [
      '{{eq .name "a" "web"}} {{ne .name "web"}} {{lt 1 2}} {{ge 2 3}} {{eq .nil nil}}',
      'true false true false true',
    ],
  ],
  loops: [
    ['{{range .list}}[{{.}}]{{end}}{{range .none}}1{{else}}none{{end}}', '[a][b][c]none'],
    ['{{range $i, $x := .list}}{{$i}}={{$x}};{{end}}', '0=a;1=b;2=c;'],
    ['{{range $k, $v := .map}}{{$k}}={{$v}};{{end}}', 'a=y;b=x;'],
    ['{{range .list}}{{if eq . "a"}}{{continue}}{{end}}{{.}}{{if eq . "b"}}{{break}}{{end}}{{end}}', 'b'],
    ['{{range 3}}{{.}}{{end}}', '012'],
  ],
  'variables and templates': [
    ['{{$x := 1}}{{$x}}{{if .yes}}{{$x = 2}}{{end}}{{$x}}', '12'],
    ['{{with .deep}}{{$.name}}{{end}}{{with $m := .map}}{{$m.a}}{{end}}', 'weby'],
    ['{{define "a"}}[{{.}}]{{end}}{{template "a" .name}}{{template "a"}}', '[web][<no value>]'],
    ['{{block "b" .name}}({{.}}){{end}}', '(web)'],
  ],
  functions: [
    ['{{len .list}} {{len .name}} {{index .list 1}} {{(index .deep.items 1).v}}', '3 3 b 2'],
    ['{{index .map "a"}} {{slice .name 1}} {{slice .list 1 2}}', 'y eb [b]'],
    [
      '{{json .}}',
      JSON.stringify(Object.fromEntries(Object.entries({ ...DATA, map: { a: 'y', b: 'x' } }).sort())),
    ],
    ['{{json "<&>"}} {{json .missing}}', '"<&>" null'],
    ['{{join .list ","}} {{split "a:b" ":"}} {{index (split "a:b" ":") 1}}', 'a,b,c [a b] b'],
    ['{{upper .name}} {{lower "ABC"}} {{title "hello big world"}}', 'WEB abc Hello Big World'],
    ['{{pad .name 2 3}}|{{pad "" 2 3}}|{{truncate .name 2}} {{truncate .name 10}}', '  web   ||we web'],
    ['{{print .name .n}} {{print 1 2 "x" 3 4}} {{println .name .n}}', 'web3 1 2x3 4 web 3\n'],
    ['{{.name | upper | printf "%s-%v" .n}}', '%!s(int=3)-WEB'],
    [
      '{{html "<a>&\\""}} {{urlquery "a b&c/*"}} {{js "it\'s <a>"}}',
      "&lt;a&gt;&amp;&#34; a+b%26c%2F%2A it\\'s \\u003Ca\\u003E",
    ],
  ],
  printf: [
    [
      '{{printf "%05d|%-5d|%5d|%+d|%x|%X|%o|%b|%c|%q|%U" 42 42 42 42 255 255 8 5 65 65 65}}',
      "00042|42   |   42|+42|ff|FF|10|101|A|'A'|U+0041",
    ],
    [
      '{{printf "%.2f|%8.3f|%-8.1f|%g|%e" .half .half .half .half .half}}',
      '0.50|   0.500|0.5     |0.5|5.000000e-01',
    ],
    ['{{printf "%q %5s|%-5s|%.2s|%x" .name .name .name .name .name}}', '"web"   web|web  |we|776562'],
    [
      '{{printf "%d" .name}} {{printf "%s"}} {{printf "x" 1}} {{printf "%t %v %%" .yes .nil}}',
      '%!d(string=web) %!s(MISSING) x%!(EXTRA int=1) true <nil> %',
    ],
    ['{{printf "%v %s %*d" .list .list 5 42}}', '[a b c] [a b c]    42'],
  ],
};

const REFUSED: readonly (readonly [template: string, place: string, message: RegExp])[] = [
  ['{{.name', '1:1', /unclosed/],
  ['{{ .name }', '1:10', /unclosed/],
  ['a\n{{if .yes}}x', '2:1', /unexpected EOF/],
  ['{{end}}', '1:1', /unexpected \{\{end\}\}/],
  ['{{nosuch .n}}', '1:3', /function "nosuch" not defined/],
  ['{{$x}}', '1:3', /undefined variable "\$x"/],
  ['{{.name "x"}}', '1:3', /\.name is not a function and takes no arguments/],
  ['{{.name.x}}', '1:3', /cannot read \.x of a string/],
  ['{{.nil.x}}', '1:3', /cannot read \.x of nil/],
  ['{{index .list 5}}', '1:3', /error calling index: index out of range: 5/],
  ['{{upper .n}}', '1:3', /error calling upper/],
  ['{{eq .name 1}}', '1:3', /cannot be compared/],
  ['{{range .name}}{{end}}', '1:9', /can't iterate over a string/],
  ['{{break}}', '1:1', /outside/],
  ['{{.name | "x"}}', '1:11', /expected a function after "\|"/],
  ['{{nil}}', '1:3', /nil is not a command/],
  ['{{template "a"}}', '1:1', /template "a" not defined/],
  ['{{constructor}}', '1:3', /not defined/],
  ['{{99999999999999999999}}', '1:3', /integer overflow/],
];

describe('Go templates', () => {
  for (const [subject, rows] of Object.entries(FILLED)) {
    for (const [template, text] of rows) {
      it(`support ${subject}: ${template}`, () => assert.equal(fill(template), text));
    }
  }

  for (const [template, place, message] of REFUSED) {
    it(`are refused with the position: ${template}`, () => {
      assert.throws(
        () => fill(template),
        (thrown) => {
          assert.ok(thrown instanceof TemplateFault);
          assert.match(thrown.message, message);
          assert.equal(placeOf(template, thrown.at), place);
          return true;
        },
      );
    });
  }

  it('cannot access inherited properties of JavaScript objects', () => {
    assert.equal(
      fill('{{.constructor}} {{.map.toString}} {{index .map "__proto__"}}'),
      '<no value> <no value> ',
    );
  });

  const endless: Readonly<Record<string, string>> = {
    recursion: '{{define "a"}}{{template "a"}}{{end}}{{template "a"}}',
    'exponential recursion': '{{define "a"}}{{template "a"}}{{template "a"}}{{end}}{{template "a"}}',
    'nested loops': `${'{{range 999999}}'.repeat(9)}x${'{{end}}'.repeat(9)}`,
    'doubled text': '{{$x := "aa"}}{{range 99}}{{$x = print $x $x}}{{end}}',
    'a large width': '{{printf "%999999999d" 1}}',
    'a large margin': '{{pad "a" 999999999 0}}',
    'many parentheses': `{{${'('.repeat(99_999)}}}`,
    'many blocks': '{{if .yes}}'.repeat(99_999),
  };
  for (const [kind, template] of Object.entries(endless)) {
    it(`are stopped if they have ${kind}`, () => assert.throws(() => fill(template), TemplateFault));
  }

  it('return a text or an error for any input', async () => {
    const piece = fc.constantFrom(
      ...[
        '{{',
        '}}',
        '{{- ',
        ' -}}',
        '{{end}}',
        '{{else}}',
        '{{if .yes}}',
        '{{range .list}}',
        '{{with .map}}',
      ],
      ...[
        '"',
        '`',
        "'",
        '\\',
        '(',
        ')',
        '|',
        ',',
        ':=',
        '=',
        '$',
        '$x',
        ' ',
        '\n',
        '.',
        '/*',
        '*/',
        '%*.*f',
        '%v',
      ],
      ...[
        '.name',
        '.list',
        '.map',
        '.nil',
        '.deep.items',
        '0',
        '-1',
        '1e9',
        '"a"',
        'é',
        'define',
        'template',
      ],
      ...FUNCTION_NAMES.map((name) => `${name} `),
    );
    const action = fc.array(piece, { maxLength: 6 }).map((pieces) => `{{${pieces.join('')}}}`);
    const template = fc.array(fc.oneof(piece, action), { maxLength: 12 }).map((parts) => parts.join(''));
    await fc.assert(
      fc.property(template, (text) => {
        try {
          assert.equal(typeof fill(text), 'string');
        } catch (thrown) {
          if (!(thrown instanceof TemplateFault)) throw thrown;
          assert.ok(thrown.at >= 0 && thrown.at <= text.length);
        }
      }),
      { seed: 17, numRuns: 3_000 },
    );
  });
});
