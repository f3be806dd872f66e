import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createFindings, formatFinding } from '../../stack/text/findings.ts';
import { composed, composedWeb, desired, findingsOf, printed } from './reading.ts';

describe('YAML values', () => {
  const values: readonly (readonly [written: string, environment: string | null])[] = [
    ['1.50', '1.5'],
    ['0x10', '16'],
    ['1e3', '1000'],
    ['010', '8'],
    ['0o10', '8'],
    ['22:22', '22:22'],
    ['yes', 'yes'],
    ['true', 'true'],
    ['12345678901234567890', '12345678901234567890'],
    ['2020-01-01', '2020-01-01'],
    ['"007"', '007'],
    ['!!str 007', '007'],
    ['~', null],
  ];
  for (const [written, environment] of values) {
    it(`parse ${written} as ${environment}`, () => {
      const web = composedWeb(`services:\n  web:\n    image: x\n    environment:\n      A: ${written}\n`);
      assert.deepEqual(web.environment, { A: environment });
    });
  }

  it('cause a warning if a number without quotes loses digits', () => {
    assert.deepEqual(findingsOf('services: {web: {image: x, environment: {A: 1.50}}}'), [
      'stack.yml:1:45: services.web.environment.A: 1.50 is parsed as the number 1.5 (write "1.50" in quotes to keep it)',
    ]);
  });
});

describe('a stack file', () => {
  const TEXT = 'services:\n  web:\n    image: web:1 # a bee\n    labels: {a: "ü"}\n';
  const plain = composed(TEXT);
  const swapped = Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16();
  const encodings: readonly (readonly [encoding: string, content: string | Uint8Array])[] = [
    ['a byte-order mark', `\ufeff${TEXT}`],
    ['Windows line endings', TEXT.replaceAll('\n', '\r\n')],
    ['classic Mac line endings', TEXT.replaceAll('\n', '\r')],
    ['UTF-16 with a byte-order mark', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
    ['UTF-16 without a byte-order mark', Buffer.from(TEXT, 'utf16le')],
    ['big-endian UTF-16', swapped],
    ['Latin-1 in a comment', Buffer.concat([Buffer.from('# f\xfcr\n', 'latin1'), Buffer.from(TEXT)])],
  ];
  for (const [encoding, content] of encodings) {
    it(`can have ${encoding}`, () => assert.deepEqual(composed({ 'stack.yml': content }), plain));
  }

  it('is refused if a value contains Latin-1', () => {
    const content = Buffer.from('services: {web: {image: x, user: f\xfcr}}', 'latin1');
    assert.equal(
      findingsOf({ 'stack.yml': content })[0],
      'stack.yml:1:34: the text contains invalid UTF-8 (save the file as UTF-8)',
    );
  });
});

describe('errors in a stack file', () => {
  const refused: readonly (readonly [text: string, ...found: readonly string[]])[] = [
    ['services:\n\tweb:\n', 'stack.yml:2:1: the line starts with a tab (use spaces for indentation)'],
    [
      'services:\n  a: {image: x}\n  a: {image: y}\n',
      'stack.yml:3:3: duplicate key "a" (already defined in line 2: remove one of them)',
    ],
    [
      'services:\n  a:\n    image: x\n    hostname: {{.Node.Hostname}}\n',
      'stack.yml:4:15: a template without quotes is parsed as a mapping (put the value in quotes: "{{…}}")',
    ],
    ['a: *b\n', 'stack.yml:1:4: undefined anchor &b'],
    ['a: &a [*a]\n', 'stack.yml:1:8: the alias *a refers to itself'],
    ['', 'stack.yml:1:1: the file is empty (it must start with "services:")'],
    ['- a\n', 'stack.yml:1:1: the file must be a mapping (it must start with "services:")'],
    [
      'services:\n  a:\n    imagee: x\n    ports: 80\n    deploy: {replicas: -1}\n',
      'stack.yml:2:3: services.a needs an image (add image: NAME:TAG, or build: DIRECTORY)',
      'stack.yml:3:5: services.a has the unknown key "imagee" (did you mean image?)',
      'stack.yml:4:12: services.a.ports must be a list, not a number (add "- " before the value)',
      'stack.yml:5:24: services.a.deploy.replicas must be an integer of at least 0, not -1',
    ],
    [
      'services:\n  a:\n    image: x\n    stop_grace_period: 10\n    deploy: {resources: {limits: {memory: 64Mi}}}\n',
      'stack.yml:4:24: services.a.stop_grace_period must be a duration, not a number (use a number with a unit: 10s, 1m30s, 500ms)',
      'stack.yml:5:43: services.a.deploy.resources.limits.memory: invalid number of bytes "64Mi" (did you mean 64M or 64MiB?)',
    ],
  ];
  for (const [text, ...found] of refused) {
    it(`have positions: ${JSON.stringify(text).slice(0, 70)}`, () => {
      const { findings } = desired(text);
      const errors = findingsOf(text).filter((_, index) => findings[index]?.severity === 'error');
      assert.deepEqual(errors, found);
    });
  }
});

describe('the printed file', () => {
  it('defines the same stack without other files and variables', () => {
    const files = {
      'stack.yml':
        'services:\n  web:\n    image: x:$TAG\n    command: echo $$HOME\n    env_file: a\n    labels: {on: "yes", mode: "0440"}\n',
      ...{ a: 'X=1\n', '.env': 'TAG=5\n' },
    };
    const text = printed(files) ?? '';
    assert.deepEqual(composed(text), composed(files));
    assert.deepEqual(composedWeb(text), {
      ...{
        image: 'x:5',
        command: ['echo', '$HOME'],
        environment: { X: '1' },
        labels: { on: 'yes', mode: '0440' },
      },
    });
  });
});

describe('the findings of several files', () => {
  it('are sorted by position within each file, with the files in the order of their first findings', () => {
    const findings = createFindings();
    findings.warn({ file: 'stack.yml', line: 9, column: 1 }, 'late');
    findings.warn({ file: 'base.yml', line: 5, column: 1 }, 'other');
    findings.warn({ file: 'stack.yml', line: 2, column: 1 }, 'early');
    assert.deepEqual(findings.list().map(formatFinding), [
      'stack.yml:2:1: early',
      'stack.yml:9:1: late',
      'base.yml:5:1: other',
    ]);
  });
});
