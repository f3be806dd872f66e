// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files look like those of templates.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createFindings, formatFinding } from '../../stack/text/findings.ts';
import { readEnvironmentText } from '../../stack/variables/environment-text.ts';
import { SubstitutionError, substitute } from '../../stack/variables/substitute.ts';
import { composedWeb, findingsOf } from './reading.ts';

const VARIABLES = new Map([
  ['SET', 'val'],
  ['EMPTY', ''],
]);
const get = (name: string): string | undefined => VARIABLES.get(name);

describe('variable substitution', () => {
  const cases: readonly (readonly [text: string, expected: string])[] = [
    ['$SET-x ${SET}', 'val-x val'],
    ['${UNSET:-d e:f}', 'd e:f'],
    ['${EMPTY-d}|${EMPTY:-d}', '|d'],
    ['${SET:+there}${UNSET:+there}${EMPTY+there}', 'therethere'],
    ['${UNSET:-${SET:-x}}', 'val'],
    ['${UNSET:-{{.Node.ID}}}', '{{.Node.ID}}'],
    ['$$SET ${UNSET-$$}', '$SET $'],
    ['{{if eq .Node.Role "manager"}}a{{end}}', '{{if eq .Node.Role "manager"}}a{{end}}'],
    ['${UNSET:-$2y$05$oZcj}', '$2y$05$oZcj'],
    ['${UNSET:-$apr1$x}', '$apr1$x'],
    ['${UNSET}', ''],
  ];
  for (const [text, expected] of cases) {
    it(`changes ${text} to ${JSON.stringify(expected)}`, () => assert.equal(substitute(text, get), expected));
  }

  const refused: readonly (readonly [text: string, message: RegExp])[] = [
    ['a$ b', /invalid variable "\$ b"/],
    ['s/$1/', /invalid variable/],
    ['${UNSET:?say why}', /UNSET is not set: say why/],
    ['${EMPTY:?}', /EMPTY is empty$/],
    ['${SET', /is not closed/],
    ['${SET:x}', /is not closed/],
    ['${}', /has no variable name/],
  ];
  for (const [text, message] of refused) {
    it(`refuses ${text}`, () => {
      assert.throws(
        () => substitute(text, get),
        (error) => error instanceof SubstitutionError && message.test(error.message),
      );
    });
  }
});

describe('an environment file', () => {
  const TEXT = [
    '# comment',
    'A=1 # why',
    'export B = two words ',
    "C='$A # kept'",
    'D="x\\n${A} \\$A"',
    'E: yaml',
    'F="two',
    'lines"',
    'G=${SET}-$A',
    'H',
    'I=',
    'URL=http://x/#y',
    "Q='it\\'s \\n me\\\\' # more",
    'R="\\a\\b\\f\\v\\0101\\0777\\q \\"so\\""',
  ].join('\r\n');

  it('has the syntax of Compose', () => {
    const findings = createFindings();
    const read = readEnvironmentText('.env', TEXT, get, findings);
    assert.deepEqual(findings.list(), []);
    assert.deepEqual(Object.fromEntries(read.map(({ name, value }) => [name, value])), {
      ...{ A: '1', B: 'two words', C: '$A # kept', D: 'x\n1 $A', E: 'yaml', F: 'two\nlines' },
      ...{ G: 'val-1', H: undefined, I: '', URL: 'http://x/#y' },
      ...{ Q: "it's \\n me\\\\", R: '\u0007\b\f\vA\\0777\\q "so"' },
    });
  });

  it('is refused with the lines of syntax errors', () => {
    const findings = createFindings();
    readEnvironmentText('.env', 'A=1\n=x\nB="open\n', get, findings);
    assert.deepEqual(findings.list().map(formatFinding), [
      '.env:2:1: expected KEY=value',
      '.env:3:1: unclosed quotation mark " in B',
    ]);
  });
});

describe('the variables of a stack', () => {
  const FILE = 'services:\n  web:\n    image: web:${TAG:-0}\n    environment: {OWN: , TAG: }\n';

  it('come from the environment, then from .env in the folder of the file', () => {
    const files = { 'stack.yml': FILE, '.env': 'TAG=1\nOWN=file\n' };
    assert.deepEqual(composedWeb(files, { environment: { OWN: 'mine' } }), {
      image: 'web:1',
      environment: { OWN: 'mine', TAG: '1' },
    });
  });

  it('come from other environment files instead of .env', () => {
    const files = { 'stack.yml': FILE, '.env': 'TAG=1\n', a: 'TAG=2\n', b: 'TAG=3\n' };
    assert.equal(composedWeb(files, { environmentFiles: ['a', 'b'] }).image, 'web:3');
    assert.match(findingsOf(files, { environmentFiles: ['none'] })[0] ?? '', /\/project\/none: no such file/);
  });

  it('cause one warning with their position if they are not set', () => {
    assert.deepEqual(findingsOf('services:\n  web:\n    image: web\n    user: "1$NONE"\n'), [
      'stack.yml:4:11: the variable NONE is not set: using an empty string',
    ]);
  });

  it('can be numbers and booleans', () => {
    const file = 'services:\n  web:\n    image: x\n    tty: ${T:-true}\n    deploy: {replicas: "${N:-3}"}\n';
    assert.deepEqual(composedWeb(file), { image: 'x', tty: true, deploy: { replicas: 3 } });
  });

  it('are refused with their line if the file is not valid UTF-8', () => {
    const latin = Buffer.from('A=1\nPASSWORD=geheim-\xfc\n', 'latin1');
    const stack = 'services: {web: {image: x, env_file: a.env}}';
    assert.match(
      findingsOf({ 'stack.yml': stack, 'a.env': latin }).join(),
      /line 2 of \/project\/a\.env is not valid UTF-8/,
    );
    const plain = 'services: {web: {image: x}}';
    const answer = findingsOf({ 'stack.yml': plain, '.env': latin }, { environmentFiles: ['/project/.env'] });
    assert.match(answer.join(), /line 2 of .*\.env is not valid UTF-8/);
  });

  it('in env_file are overridden by later files and by environment', () => {
    const files = {
      'stack.yml':
        'services:\n  web:\n    image: x\n    env_file: [a, {path: b, required: false}, {path: none, required: false}, {path: c, format: raw}]\n    environment: [OWN=1]\n',
      ...{ a: 'X=a\nOWN=2\nQ="q"\n', b: 'X=b\n', c: 'R="r"\n' },
    };
    assert.deepEqual(composedWeb(files).environment, { X: 'b', OWN: '1', Q: 'q', R: '"r"' });
  });
});
