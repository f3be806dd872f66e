import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { type Match, parseRule } from '../../../lib/ingress/traefik-rule.ts';

/** Formats a match as `a.test/api`, with `*` for all hosts, and `=` after an exact path. */
function shown({ host = '*', path, isExact }: Match): string {
  return `${host}${path}${isExact ? '=' : ''}`;
}

describe('a Traefik rule', () => {
  const rules = [
    ['Host(`a.test`)', ['a.test']],
    ['Host(`A.test`, `b.test`)', ['a.test', 'b.test']],
    ['Host("a.test") || Host(`b.test`)', ['a.test', 'b.test']],
    ['Host(`a.test`) && PathPrefix(`/api/`)', ['a.test/api']],
    ['host(`a.test`)&&pathprefix(`/`)', ['a.test']],
    [
      '(Host(`a.test`) || Host(`b.test`)) && (PathPrefix(`/x`) || Path(`/y`))',
      ['a.test/x', 'a.test/y=', 'b.test/x', 'b.test/y='],
    ],
    ['Host(`a.test`) || Host(`b.test`) && PathPrefix(`/x`)', ['a.test', 'b.test/x']],
    ['PathPrefix(`/x`)', ['*/x']],
    ['PathPrefix(`/x`) && PathPrefix(`/x/y`) && Host(`a.test`)', ['a.test/x/y']],
    ['Host(`a.test`) && Host(`b.test`) || Host(`c.test`)', ['c.test']],
    ['HostRegexp(`{sub:[a-z0-9-]+}.a.test`)', ['*.a.test']],
    ['HostRegexp(`^[^.]+\\.a\\.test$`)', ['*.a.test']],
    ['HostRegexp(`^[a-zA-Z0-9-]+\\.a\\.test$`) && Host(`x.a.test`)', ['x.a.test']],
  ] as const;
  for (const [rule, expected] of rules) {
    it(`is supported: ${rule}`, () => {
      const { matches, problem } = parseRule(rule);
      assert.equal(problem, undefined);
      assert.deepEqual(matches.map(shown), expected);
    });
  }

  const others = [
    ['', /syntax/],
    ['Host(`a.test`', /syntax/],
    ['Host(a.test)', /syntax/],
    ['Host(`a.test`) Host(`b.test`)', /syntax/],
    ['Host:a.test', /syntax/],
    ['Host(`a.test`) && Method(`GET`)', /Method is not supported/],
    ['!Host(`a.test`)', /"!" is not supported/],
    [`${'!'.repeat(50_000)}Host(\`a.test\`)`, /"!" is not supported/],
    ['HostRegexp(`a{any:.*}`)', /only patterns/],
    ['HostRegexp(`^.+\\.a\\.test$`)', /only patterns/],
    ['Path(`/{id:[0-9]+}`)', /patterns in paths/],
    ['Host(`a b`)', /not a host name/],
    ['Host(`a.test`) && Host(`b.test`)', /no request matches/],
    [`${'('.repeat(50)}Host(\`a.test\`)${')'.repeat(50)}`, /parentheses/],
    [Array(9).fill('(Host(`a.test`) || PathPrefix(`/x`))').join(' && '), /combinations/],
  ] as const;
  for (const [rule, reason] of others) {
    it(`is not supported: ${rule.slice(0, 50)}`, () => assert.match(parseRule(rule).problem ?? '', reason));
  }

  it('that is not supported matches more requests, never fewer', () => {
    assert.deepEqual(parseRule('Host(`a.test`) && Method(`GET`)').matches.map(shown), ['a.test']);
    assert.deepEqual(parseRule('Host(`a.test`) || Method(`GET`)').matches.map(shown), ['a.test', '*']);
  });

  it('is parsed without an exception for any text', () => {
    const word = fc.constantFrom(
      'Host',
      'Path',
      '(',
      ')',
      '&&',
      '||',
      '!',
      ',',
      '`a.test`',
      '`/x`',
      ' ',
      '`',
    );
    fc.assert(
      fc.property(fc.array(word, { maxLength: 30 }), (words) => {
        const { matches, problem } = parseRule(words.join(''));
        assert.ok(problem !== undefined || matches.length > 0);
      }),
      { seed: 1, numRuns: 500 },
    );
  });
});
