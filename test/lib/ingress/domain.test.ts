import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { formatDomain, parseDomain, parseHost } from '../../../lib/ingress/domain.ts';
import { refusal, refusalOf } from '../../harness/refusal.ts';

const route = (host: string, path = '', port = 80) => ({ host, path, port });
const SHOP = 'shop.example.com';

describe('a domain', () => {
  const accepted = [
    [SHOP, route(SHOP)],
    [`${SHOP}:8080`, route(SHOP, '', 8080)],
    [`${SHOP}/api:8080`, route(SHOP, '/api', 8080)],
    [`${SHOP}:8080/api`, route(SHOP, '/api', 8080)],
    [`host=${SHOP},path=/api,port=8080,strip-path`, { ...route(SHOP, '/api', 8080), stripPath: true }],
    [`${SHOP}/api:8080,strip-path`, { ...route(SHOP, '/api', 8080), stripPath: true }],
    [`port=8080, host=${SHOP}, strip-path=false`, route(SHOP, '', 8080)],
    ['*.example.com', route('*.example.com')],
    ['localhost', route('localhost')],
    // Common variants of user input.
    [' Shop.Example.COM. ', route(SHOP)],
    [`https://${SHOP}/`, route(SHOP)],
    [`HTTPS://${SHOP}/api/:8080`, route(SHOP, '/api', 8080)],
    [`host=https://${SHOP}/`, route(SHOP)],
    [`${SHOP}/api/*`, route(SHOP, '/api')],
    ['bücher.example', route('xn--bcher-kva.example')],
    ['BÜCHER.example/größe', route('xn--bcher-kva.example', '/gr%C3%B6%C3%9Fe')],
    ['例え。テスト', route('xn--r8jz45g.xn--zckzah')],
  ] as const;
  for (const [text, expected] of accepted) {
    it(`is parsed from "${text}"`, () => assert.deepEqual(parseDomain(text), expected));
  }

  const refused: readonly (readonly [string, RegExp])[] = [
    ['', /expected HOST/],
    [':8080', /expected HOST/],
    ['shop example', /"shop example" is not a host name/],
    ['shop_.example.com', /not a host name/],
    ['-shop.example.com', /not a host name/],
    ['my–shop.example.com', /contains –, which only looks like "-"/],
    ['you@example.com', /not a host name/],
    ['a.*.example.com', /"\*" can only be the first part/],
    ['192.0.2.1:80', /an IP address is not a domain/],
    ['[2001:db8::1]:80', /an IP address is not a domain/],
    [`${SHOP}:http`, /"http" is not a port/],
    [`${SHOP}:0`, /"0" is not a port/],
    [`${SHOP}:80/api:81`, /expected HOST/],
    [`${SHOP}/?a=b`, /a path ends before/],
    [`${SHOP},www.example.com`, /unknown field "www\.example\.com"/],
    [`${SHOP},strip-path`, /strip-path needs a path/],
    ['path=/api', /"host" is missing/],
    [`${'a'.repeat(64)}.example.com`, /not a host name/],
  ];
  for (const [text, reason] of refused) {
    it(`is refused as "${text.slice(0, 40)}"`, () => {
      assert.throws(() => parseDomain(text), refusal('INVALID_ARGUMENT', reason));
    });
  }

  it('is parsed again from its text without a change', async () => {
    const part = fc.stringMatching(/^[a-z0-9A-ZäöüßÉ]([a-z0-9-]{0,8}[a-z0-9])?$/);
    const host = fc.array(part, { minLength: 1, maxLength: 4 }).map((parts) => parts.join('.'));
    const path = fc.array(fc.stringMatching(/^[\wäß~.%-]{0,5}$/), { maxLength: 3 });
    await fc.assert(
      fc.property(host, path, fc.integer({ min: 1, max: 65_535 }), (name, segments, port) => {
        const text = `${[name, ...segments].join('/')}:${port}`;
        if (refusalOf(() => parseDomain(text)) !== undefined) return;
        const domain = parseDomain(text);
        assert.deepEqual(parseDomain(formatDomain(domain)), domain);
      }),
      { seed: 1 },
    );
  });

  it('is never a name that browsers would interpret as another host', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary', maxLength: 12 }), (text) => {
        if (refusalOf(() => parseHost(text)) !== undefined) return;
        assert.match(parseHost(text), /^(?:\*\.)?[a-z0-9_-]+(?:\.[a-z0-9_-]+)*$/);
      }),
      { seed: 1, numRuns: 500 },
    );
  });
});
