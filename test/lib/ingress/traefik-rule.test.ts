import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { type Match, parseRule } from '../../../lib/ingress/traefik-rule.ts';

/** Formats a match as `a.test/api`, with `*` for all hosts, `=` after an exact path, and then its conditions. */
function shown({ host, path, pathKind, conditions }: Match): string {
  const words = conditions.map(
    ({ subject, name, test, value, isNegated }) =>
      `${isNegated ? '!' : ''}${subject}${name && `.${name}`}${{ equals: '=', prefix: '^', pattern: '~' }[test]}${value}`,
  );
  return [`${host || '*'}${path}${pathKind === 'exact' ? '=' : ''}`, ...words].join(' ');
}

describe('a Traefik rule', () => {
  const rules = [
    ['Host(`a.test`)', ['a.test']],
    ['Host(`A.test`, `b.test`)', ['a.test', 'b.test']],
    ['Host("a.test") || Host(`b.test`)', ['a.test', 'b.test']],
    ['Host(`a.test`) && PathPrefix(`/api/`)', ['a.test/api/']],
    ['Host(`a.test`) && Path(`/foo/`)', ['a.test/foo/=']],
    ['Host(`a.test`) && PathPrefix(`/é b`, `/%c3%a9`)', ['a.test/%C3%A9%20b', 'a.test/%C3%A9']],
    ['host(`a.test`)&&pathprefix(`/`)', ['a.test']],
    [
      '(Host(`a.test`) || Host(`b.test`)) && (PathPrefix(`/x`) || Path(`/y`))',
      ['a.test/x', 'a.test/y=', 'b.test/x', 'b.test/y='],
    ],
    ['Host(`a.test`) || Host(`b.test`) && PathPrefix(`/x`)', ['a.test', 'b.test/x']],
    ['PathPrefix(`/x`)', ['*/x']],
    ['PathPrefix(`/x`) && PathPrefix(`/x/y`) && Host(`a.test`)', ['a.test/x/y']],
    ['Host(`a.test`) && Host(`b.test`) || Host(`c.test`)', ['c.test']],
    ['Host(`192.0.2.1`)', ['* host~^192\\.0\\.2\\.1$']],
    ['HostRegexp(`{sub:[a-z0-9-]+}.a.test`)', ['*.a.test']],
    ['HostRegexp(`^[^.]+\\.a\\.test$`)', ['*.a.test']],
    ['HostRegexp(`^.+\\.a\\.test$`)', ['*.a.test', '* host~^.+\\.a\\.test$']],
    ['HostRegexp(`^[a-zA-Z0-9-]+\\.a\\.test$`) && Host(`x.a.test`)', ['x.a.test']],
    ['HostRegexp(`{host:.+}`) || HostRegexp(`.*`)', ['*', '*']],
    ['Path(`/{id:[0-9]{2}}.json`)', ['* path~^/[0-9]{2}\\.json$']],
    ['PathPrefix(`/{lang:de|en}`)', ['* path~^/(?:de|en)']],
    ['Host(`a.test`) && Method(`get`, `HEAD`)', ['a.test method=GET', 'a.test method=HEAD']],
    [
      'Host(`a.test`) && !(PathPrefix(`/x`) || ClientIP(`10.0.0.1`))',
      ['a.test !path^/x !client=10.0.0.1/32'],
    ],
    ['Host(`a.test`) && !(Path(`/x`) && !Header(`A`, `1`))', ['a.test !path=/x', 'a.test header.A=1']],
    ['!Host(`*.a.test`)', ['* !host~^[^.]+\\.a\\.test$']],
    [
      'Query(`a=1`, `b=2`) || Query(`c`) || QueryRegexp(`d`, "^\\\\d")',
      ['* query.a=1 query.b=2', '* query.c=', '* query.d~^\\d'],
    ],
    [`${'!'.repeat(50_000)}Host(\`a.test\`)`, ['a.test']],
  ] as const;
  for (const [rule, expected] of rules) {
    it(`is supported: ${rule.slice(0, 80)}`, () => {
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
    ['Host(`a.test`) && Moon(`full`)', /Moon is not supported/],
    ['PathRegexp(`(?=a)`)', /not a valid pattern/],
    ['Header(`A`)', /needs a name and a value/],
    ['Host(`a b`)', /not a host name/],
    ['Host(`a.test`) && Host(`b.test`)', /no request matches/],
    [`${'('.repeat(50)}Host(\`a.test\`)${')'.repeat(50)}`, /parentheses/],
    [Array(9).fill('(Host(`a.test`) || PathPrefix(`/x`))').join(' && '), /combinations/],
  ] as const;
  for (const [rule, reason] of others) {
    it(`is not supported: ${rule.slice(0, 50)}`, () => assert.match(parseRule(rule).problem ?? '', reason));
  }

  it('that is not supported matches more requests, never fewer', () => {
    const matches = (rule: string) => parseRule(rule).matches.map(shown);
    assert.deepEqual(matches('Host(`a.test`) && !Moon(`full`)'), ['a.test']);
    assert.deepEqual(matches('Host(`a.test`) || Moon(`full`)'), ['a.test', '*']);
    assert.deepEqual(matches('Host(`a.test`) && PathPrefix(`/admin`'), ['a.test/admin']);
  });

  it('is parsed without an exception for any text', async () => {
    const word = fc.oneof(
      fc.constantFrom(
        ...'Host Path PathRegexp HostRegexp Query ( ) && || ! , `a.test` `/x` `{a:(}` `'.split(' '),
      ),
      fc.string({ unit: 'binary', maxLength: 3 }),
    );
    await fc.assert(
      fc.property(fc.array(word, { maxLength: 30 }), (words) => {
        const { matches, problem } = parseRule(words.join(''));
        assert.ok(problem !== undefined || matches.length > 0);
      }),
      { seed: 1, numRuns: 500 },
    );
  });
});
