import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  ignorePatterns,
  isIgnored,
  mayContainIncluded,
  parseIgnoreFile,
} from '../../../lib/text/path-pattern.ts';

function ignores(file: string, path: string): boolean {
  return isIgnored(parseIgnoreFile(file), path);
}

describe('a .dockerignore file', () => {
  const table: readonly (readonly [file: string, path: string, ignored: boolean])[] = [
    ['', 'a', false],
    ['a', 'a', true],
    ['a', 'a/b/c', true],
    ['a', 'b/a', false],
    ['/a', 'a', true],
    ['a/', 'a', true],
    ['./a', 'a', true],
    ['b/../a', 'a', true],
    ['../a', 'a', false],
    ['.', 'a', false],
    ['  a  ', 'a', true],
    ['a\r\nb\r\n', 'b', true],
    ['\uFEFFa', 'a', true],
    ['#a\na', '#a', false],
    [' #a', '#a', true],
    ['*', 'a', true],
    ['*', 'a/b', true],
    ['*.md', 'README.md', true],
    ['*.md', 'docs/README.md', false],
    ['*/temp*', 'some/temp.txt', true],
    ['*/temp*', 'some/other/temp.txt', false],
    ['temp?', 'tempa', true],
    ['temp?', 'temp', false],
    ['**', 'a/b', true],
    ['**/', 'a', true],
    ['**/*.go', 'a.go', true],
    ['**/*.go', 'a/b/c.go', true],
    ['**/a', 'a', true],
    ['**/a', 'b/a/c', true],
    ['**/a', 'b/xa', false],
    ['**a', 'b/xa', true],
    ['**a*', 'b/xa', false],
    ['a/**', 'a', false],
    ['a/**', 'a/b/c', true],
    ['a/**/b', 'a/b', true],
    ['a/**/b', 'a/x/y/b', true],
    ['a/**/b', 'a/xb', false],
    ['a**/b', 'ab', true],
    ['[a-c]x', 'bx', true],
    ['\\!a', '!a', true],
    ['a.b', 'axb', false],
    ['(a|b)+$', '(a|b)+$', true],
    ['*.md\n!README.md', 'README.md', false],
    ['*.md\n!README*.md\nREADME-secret.md', 'README-secret.md', true],
    ['*.md\nREADME-secret.md\n!README*.md', 'README-secret.md', false],
    ['!a\na', 'a', true],
    ['*\n! a', 'a', false],
    ['*\n!/a/', 'a/b', false],
    ['a\n!a/b', 'a/b', false],
    ['a\n!a/b', 'a/c', true],
    ['Dockerfile\n.dockerignore', 'Dockerfile', true],
  ];
  for (const [file, path, ignored] of table) {
    it(`${JSON.stringify(file)} ${ignored ? 'excludes' : 'includes'} ${path}`, () => {
      assert.equal(ignores(file, path), ignored);
    });
  }

  it('is refused with the line of an invalid pattern', () => {
    const assertRefused = (text: string, place: string): void =>
      assert.throws(() => parseIgnoreFile(text), {
        code: 'INVALID_ARGUMENT',
        message: new RegExp(`^${place}: invalid pattern`),
      });
    assertRefused('a\n[', '\\.dockerignore:2');
    assertRefused('!', '\\.dockerignore:1');
    assertRefused('a\\', '\\.dockerignore:1');
    assertRefused('a'.repeat(5_000), '\\.dockerignore:1');
    assert.throws(() => ignorePatterns(['[']), /^SkepError: --exclude:1: /);
    assert.throws(() => parseIgnoreFile('a\n'.repeat(1_001)), { code: 'RESOURCE_EXHAUSTED' });
  });

  it('has comments, unlike patterns in a flag', () => {
    assert.equal(isIgnored(ignorePatterns(['#a']), '#a'), true);
  });

  it('lets the search skip an excluded folder only if it cannot contain included files', () => {
    const patterns = parseIgnoreFile('*\n!a/b/*.c\n!**/deep\n');
    assert.deepEqual(
      ['a', 'a/b', 'x'].map((folder) => mayContainIncluded(patterns, folder)),
      [true, true, true],
    );
    const plain = parseIgnoreFile('*\n!a/b/*.c\n!d');
    assert.deepEqual(
      ['a', 'a/b', 'a/b/c', 'a/c', 'x', 'ab', 'd'].map((folder) => mayContainIncluded(plain, folder)),
      [true, true, false, false, false, false, false],
    );
  });

  it('includes the same files whether the search skips folders or not', async () => {
    const name = fc.constantFrom('a', 'b', 'ab', '*', '?', '**', '[ab]', 'a*');
    const line = fc.tuple(fc.constantFrom('', '!'), fc.array(name, { minLength: 1, maxLength: 3 }));
    const tree = ['a', 'b', 'ab'].flatMap((one) => [
      one,
      ...['a', 'b', 'ab'].flatMap((two) => [`${one}/${two}`, `${one}/${two}/a`]),
    ]);
    await fc.assert(
      fc.property(fc.array(line, { maxLength: 5 }), (lines) => {
        const patterns = ignorePatterns(lines.map(([sign, names]) => sign + names.join('/')));
        const isSkipped = (path: string): boolean => {
          const folders = path
            .split('/')
            .map((_, index, names) => names.slice(0, index).join('/'))
            .slice(1);
          return folders.some(
            (folder) => isIgnored(patterns, folder) && !mayContainIncluded(patterns, folder),
          );
        };
        const included = tree.filter((path) => !isIgnored(patterns, path));
        assert.deepEqual(
          included.filter((path) => !isSkipped(path)),
          included,
        );
      }),
      { numRuns: 500 },
    );
  });

  it('is evaluated quickly with any pattern', () => {
    assert.equal(ignores(`${'a*'.repeat(1_000)}b`, 'a'.repeat(3_000)), false);
    assert.equal(ignores(`${'**/'.repeat(500)}b`, `${'a/'.repeat(200)}c`), false);
  });
});
