import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { after, before, describe, it } from 'node:test';
import fc from 'fast-check';
import type { IngressState } from '../../../../lib/domain/assignment.ts';
import { tryOr } from '../../../../lib/errors.ts';
import { validateIngress } from '../../../../lib/validation/ingress.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { serviceSpec } from '../../../manager/api/cluster-samples.ts';
import { type IngressHost, startIngressHost } from './ingress-namespace.ts';
import { certificateFor, PORT, type Site, skip, stateOf } from './sites.ts';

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
  });

  it('get a certificate that is too large for a command', async () => {
    const names = Array.from({ length: 600 }, (_, index) => `DNS:${'n'.repeat(40)}${index}.example`);
    const large = { ...certificateFor('large', `shop.example,${names.join()}`), names: ['shop.example'] };
    assert.ok(large.pem.length > 32 * 1024);
    await apply(stateOf({ shop: {}, blog: {} }, [large]));
    assert.deepEqual([(await https('shop.example')).certificate, await problems()], ['large', []]);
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
      ...fc.sample(texts, { seed: 1, numRuns: 60 }),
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
