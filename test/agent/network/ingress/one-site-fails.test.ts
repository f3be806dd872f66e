import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { after, before, describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { IngressState } from '../../../../lib/domain/assignment.ts';
import type { WebStep } from '../../../../lib/domain/objects.ts';
import { tryOr } from '../../../../lib/errors.ts';
import { patternFor } from '../../../../lib/ingress/domain.ts';
import { validateIngress } from '../../../../lib/validation/ingress.ts';
import { eventually } from '../../../harness/eventually.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { serviceSpec } from '../../../manager/api/cluster-samples.ts';
import { type IngressHost, startIngressHost } from './ingress-namespace.ts';
import {
  certificateFor,
  condition,
  match,
  outcomeOf,
  PORT,
  receivedIn,
  routedState,
  type Site,
  skip,
  stateOf,
} from './sites.ts';

const HASH = `{SHA}${createHash('sha1').update('password').digest('base64')}`;

describe('the sites beside one that HAProxy refuses', { skip }, () => {
  let host: IngressHost;

  before(async () => {
    host = startIngressHost(makeFolder());
    await host.serve('127.0.0.2', PORT);
  });
  after(() => host?.close());

  const apply = async (state: IngressState) => assert.deepEqual(await host.apply(state), []);
  const https = (name: string, path = '/', headers = {}) =>
    host.ask({ scheme: 'https', host: name, path, headers });
  const problems = async () =>
    (await host.problems()).map(({ serviceId, reason }) => `${serviceId}: ${reason}`);

  // The validation accepts no such name, so it stands for the next text that nobody has thought of.
  const BROKEN = 'ad{min';
  const withBroken = (others: Readonly<Record<string, Site>>) =>
    stateOf({ ...others, [BROKEN]: { routes: [{ host: 'shop.example', path: '/admin', port: PORT }] } });

  it('start, and get none of its requests', async () => {
    await apply(withBroken({ shop: {} }));
    assert.equal((await https('shop.example')).status, 200);
    assert.equal((await https('shop.example', '/admin/users')).status, 503);
    assert.match(
      (await problems()).join(),
      /^ad\{min: its domains are not served, because HAProxy refuses .*invalid|^ad\{min: .*not permitted/,
    );
  });

  it('can still change, and the problem ends with its cause', async () => {
    await apply(withBroken({ shop: {}, blog: {} }));
    assert.equal((await https('blog.example')).status, 200);
    assert.equal((await problems()).length, 1);
    assert.deepEqual(await host.outcome(), { refusals: await host.problems() });
    await apply(stateOf({ shop: {} }));
    assert.deepEqual([(await https('shop.example', '/admin')).status, await problems()], [200, []]);
  });

  it('keep their certificates if it is a certificate', async () => {
    const good = certificateFor('good', 'blog.example');
    const bad = certificateFor('bad', 'shop.example');
    const withoutKey = { ...bad, pem: bad.pem.slice(bad.pem.indexOf('-----BEGIN CERTIFICATE')) };
    await apply(stateOf({ shop: {}, blog: {} }, [withoutKey, good]));
    assert.deepEqual(
      [(await https('blog.example')).certificate, (await https('shop.example')).certificate],
      ['good', 'node'],
    );
    assert.match((await problems()).join(), /^shop: HAProxy refuses the certificate of shop.example: /);
    assert.deepEqual(await host.outcome(), { refusals: [] }, 'no deploy could repair this');
  });

  it('get a certificate that is too large for a command', async () => {
    const names = Array.from({ length: 600 }, (_, index) => `DNS:${'n'.repeat(40)}${index}.example`);
    const large = { ...certificateFor('large', `shop.example,${names.join()}`), names: ['shop.example'] };
    assert.ok(large.pem.length > 32 * 1024);
    await apply(stateOf({ shop: {}, blog: {} }, [large]));
    assert.deepEqual([(await https('shop.example')).certificate, await problems()], ['large', []]);
  });

  it('get none of its requests if it is a condition, and keep their own', async () => {
    const huge = condition('path', 'pattern', `^/(?:${'[a-c]/'.repeat(10)}){1000}`);
    const post = condition('method', 'equals', 'POST');
    await apply(
      routedState({
        shop: [{}],
        admin: [{ matches: [match('shop.example', { path: '/admin', conditions: [huge], priority: 9 })] }],
        all: [{ matches: [match('', { conditions: [huge], priority: 9 })] }],
        steps: [
          {
            matches: [match('', { conditions: [post, condition('path', 'pattern', 'z$')], priority: 9 })],
            steps: [{ rewrite: { pattern: '(', replacement: '' } }],
          },
        ],
      }),
    );
    const outcome = async (name: string, path: string, method = 'GET') =>
      outcomeOf(await host.ask({ scheme: 'http', host: name, path, method }));
    assert.deepEqual(
      [
        await outcome('shop.example', '/z'),
        await outcome('shop.example', '/admin'),
        await outcome('other', '/'),
      ],
      ['shop/0', 503, 503],
    );
    assert.deepEqual(
      [await outcome('shop.example', '/z', 'POST'), await outcome('shop.example', '/y', 'POST')],
      [503, 'shop/0'],
    );
    assert.deepEqual((await host.problems()).map(({ serviceId }) => serviceId).sort(), [
      'admin',
      'all',
      'steps',
    ]);
  });

  it('are not needed for any text in steps and conditions, which stays text', async () => {
    const unit = fc.constantFrom(
      ...'{}()[]!#$%&\'"*+,-./;<=>?@\\^_`|~aZ0 é\n',
      '%[src]',
      '$1',
      ' if ',
      '\\1',
    );
    const texts = await fc.sample(fc.string({ unit, minLength: 1, maxLength: 6 }), { seed: 1, numRuns: 60 });
    const target = { port: PORT, protocol: 'http' } as const;
    const everywhere = (text: string): readonly WebStep[] => {
      const [list, pattern] = [[text], patternFor(text)];
      const headers = { requestHeaders: list, responseHeaders: list, responseHeaderPattern: pattern };
      return [
        { otherHost: text },
        { redirect: { pattern, replacement: text, status: 302 } },
        { allow: { blocks: list } },
        { rate: { perSecond: 1, burst: 1, counter: text } },
        { password: { users: [{ name: text, passwordHash: HASH }], realm: text, userHeader: text } },
        { login: { serviceId: text, target, host: text, path: text, cookies: list, ...headers } },
        {
          cors: {
            ...{
              origins: list,
              originPatterns: [pattern],
              methods: list,
              headers: list,
              exposedHeaders: list,
            },
            ...{ allowsCredentials: true, maxAgeSeconds: 0, addsVary: true },
          },
        },
        { strip: { prefixes: list, patterns: [pattern] } },
        { addPrefix: text },
        { rewrite: { replacement: text } },
      ];
    };
    const routesFor = (text: string, index: number) => {
      const tests = (['equals', 'prefix', 'pattern'] as const).map(
        (test) => [test, test === 'pattern' ? patternFor(text) : text] as const,
      );
      const subjects = ['host', 'path', 'method', 'header', 'client'] as const;
      const others = subjects.flatMap((subject) => tests.map((test) => condition(subject, ...test, text)));
      const inQuery = tests.map((test) => condition('query', ...test, text));
      return [
        {
          matches: [match(`s${index}.example`, { conditions: text.includes('\n') ? [] : inQuery })],
          steps: [
            { requestHeaders: { headers: [{ name: 'X-Text', value: `<${text}>` }] } },
            {
              redirect: {
                pattern: '^.*/go.*',
                replacement: `<${text.replaceAll('$', '$$$$')}>`,
                status: 302,
              },
            },
          ],
        },
        {
          matches: [match('never.example', { path: `/${text}`, conditions: others })],
          steps: everywhere(text),
        },
      ];
    };
    await apply(
      routedState(Object.fromEntries(texts.map((text, index) => [`s${index}`, routesFor(text, index)]))),
    );
    assert.deepEqual(await problems(), []);
    for (const [index, text] of texts.entries()) {
      const query = new URLSearchParams([[text, text]]);
      const ask = (path: string) =>
        host.ask({ scheme: 'http', host: `s${index}.example`, path: `${path}?${query}` });
      const expected = Buffer.from(`<${text.replaceAll('\n', ' ')}>`).toString('latin1');
      const found = [receivedIn(await ask('/')).headers['x-text'], (await ask('/go')).headers.location];
      assert.deepEqual(found, [expected, expected]);
    }
  });

  it('are not needed for any text that the validation accepts, which has its effect', async () => {
    const signs = fc.constantFrom(...'{}()[]!#$%&\'"*+,-./;<=>?@\\^_`|~aZ0');
    const word = fc.oneof(
      fc.string({ unit: signs, minLength: 1, maxLength: 4 }),
      fc.constantFrom('or', '||', '-i', 'if', 'unless', '$HOME', '%[src]'),
    );
    const isAccepted = (site: Site): boolean => {
      const ingress = { routes: [{ host: 'a.example', path: '', port: PORT }], redirects: [], ...site };
      return tryOr(() => validateIngress('', serviceSpec({ ingress })) === undefined, false);
    };
    const texts = fc.record({
      user: word.filter((name) => isAccepted({ users: [{ name, passwordHash: HASH }] })),
      header: word.filter((name) => isAccepted({ headers: [{ name, value: 'a' }] })),
      value: word,
      cookie: word.filter((stickyCookie) => isAccepted({ stickyCookie })),
    });
    const samples = [
      { user: '}', header: "X-It's", value: '}', cookie: 'a%b' },
      ...(await fc.sample(texts, { seed: 1, numRuns: 60 })),
    ];
    const sites = samples.map(
      ({ user, header, value, cookie }): Site => ({
        users: [{ name: user, passwordHash: HASH }],
        headers: [{ name: header, value }],
        stickyCookie: cookie,
      }),
    );
    await apply(stateOf(Object.fromEntries(sites.map((site, index) => [`s${index}`, site]))));
    assert.deepEqual(await problems(), []);
    for (const [index, sample] of samples.entries()) {
      const login = (user: string) =>
        https(`s${index}.example`, '/', { authorization: `Basic ${btoa(`${user}:password`)}` });
      const [{ status, headers }, other] = [await login(sample.user), await login('nobody')];
      const cookie = headers['set-cookie']?.[0]?.split('=')[0];
      assert.deepEqual(
        [status, other.status, headers[sample.header.toLowerCase()], cookie],
        [200, 401, sample.value, sample.cookie],
        JSON.stringify(sample),
      );
    }
  });
});

it('all sites are reported while another program has port 80', { skip }, async (test) => {
  const host = startIngressHost(makeFolder());
  test.after(() => host.close());
  await host.serve('127.0.0.2', PORT);
  const other = host.run(
    process.execPath,
    '-e',
    'net.createServer().listen(80, "127.0.0.1", () => console.log())',
  );
  test.after(() => other.kill());
  await once(other.stdout ?? other, 'data');
  await host.apply(stateOf({ shop: {} }));
  const [problem] = await host.problems();
  assert.match(
    `${problem?.serviceId}: ${problem?.reason}`,
    /^shop: .* not served, .*Address already in use.*:80/,
  );
  other.kill();
  await eventually('the problem ends', async () => (await host.problems()).length === 0);
});
