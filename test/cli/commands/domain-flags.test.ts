import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyUpdateFlags, specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import { formatServicePretty } from '../../../cli/format/service-pretty.ts';
import type { Ingress, ServiceSpec } from '../../../lib/domain/objects.ts';
import { BLANK_INGRESS } from '../../../lib/ingress/ingress.ts';
import { hashPassword } from '../../../lib/ingress/password-hash.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';
import type { UpdateServiceRequest } from '../../../proto/messages.ts';
import { refusal, usageError } from '../../harness/refusal.ts';
import { withDaemon } from '../daemon-double.ts';
import { sampleNode, sampleService } from '../sample-objects.ts';

const INPUTS = { environment: {}, files: {}, hashPassword };
const DOMAIN = { domain: ['shop.example.com:8080'] };

function create(flags: Flags): ServiceSpec {
  const spec = specOfCreate('shop:1', [], { name: 'shop', ...flags }, INPUTS);
  validateServiceSpec(spec);
  return spec;
}

function update(before: Flags, flags: Flags): Ingress | undefined {
  return applyUpdateFlags(create(before), flags, INPUTS).ingress;
}

describe('the flags for domains', () => {
  const rows: readonly (readonly [flags: Flags, expected: Partial<Ingress>])[] = [
    [{}, {}],
    [{ domainRedirect: ['WWW.example.com'] }, { redirects: ['www.example.com'] }],
    [{ domainHttp: 'true' }, { plainHttp: true }],
    [{ domainHttp: 'false' }, {}],
    [{ domainAllow: ['10.0.0.0/8', '2001:db8::1'] }, { allowed: ['10.0.0.0/8', '2001:db8::1/128'] }],
    [{ domainRate: '100/s' }, { rateLimit: 100 }],
    [{ domainRate: '90/m' }, { rateLimit: 1.5 }],
    [{ domainSticky: 'true' }, { stickyCookie: 'skep' }],
    [{ domainSticky: 'where' }, { stickyCookie: 'where' }],
    [{ domainTimeout: '5m' }, { responseTimeoutMs: 300_000 }],
    [{ domainHeader: ['X-A: b: c', 'x-a:d'] }, { headers: [{ name: 'x-a', value: 'd' }] }],
  ];
  for (const [flags, expected] of rows) {
    it(`accept ${JSON.stringify(flags)}`, () => {
      const routes = [{ host: 'shop.example.com', path: '', port: 8080 }];
      assert.deepEqual(create({ ...DOMAIN, ...flags }).ingress, { routes, redirects: [], ...expected });
    });
  }

  it('store a hash instead of the password, which is the same each time', () => {
    const flags = { ...DOMAIN, domainAuth: ['ann:secret', `bob:$2y$05$${'a'.repeat(53)}`] };
    const { users = [] } = create(flags).ingress ?? {};
    assert.match(users[0]?.passwordHash ?? '', /^\$5\$rounds=/);
    assert.equal(users[1]?.passwordHash, `$2y$05$${'a'.repeat(53)}`);
    assert.deepEqual(create(flags).ingress?.users, users);
  });

  for (const [flags, reason] of [
    [{ domainRate: 'fast' }, /--domain-rate.*100\/s/],
    [{ domainHeader: ['X-A'] }, /--domain-header.*"Name: value"/],
    [{ domainHttp: 'maybe' }, /--domain-http/],
  ] as const) {
    it(`refuse ${JSON.stringify(flags)}`, () => {
      assert.throws(() => create({ ...DOMAIN, ...flags }), usageError(reason));
    });
  }

  it('require a domain', () => {
    assert.throws(
      () => create({ domainRate: '5' }),
      refusal('INVALID_ARGUMENT', /the service has no domain/),
    );
  });

  it('add and remove single domains', () => {
    const before = { domain: ['a.test:1', 'a.test/api:2', 'b.test:3'], domainRate: '5' };
    const changed = update(before, {
      domainAdd: ['A.test:4'],
      domainRm: ['https://b.test/'],
      domainRate: '0',
    });
    assert.deepEqual(changed, {
      routes: [
        { host: 'a.test', path: '', port: 4 },
        { host: 'a.test', path: '/api', port: 2 },
      ],
      redirects: [],
    });
    assert.equal(update({ domain: ['a.test'] }, { domainRm: ['a.test'] }), undefined);
  });

  it('appear in inspect --pretty', () => {
    const flags = {
      ...DOMAIN,
      domainRedirect: ['www.example.com'],
      domainRate: '90/m',
      domainAuth: ['ann:secret'],
    };
    const text = formatServicePretty({ ...sampleService({}), spec: create(flags) }, 0);
    assert.match(text, /^Domains:\n https:\/\/shop\.example\.com:\tport 8080\nDomain settings:\n/m);
    assert.match(text, /Redirected:\twww\.example\.com\n Users:\tann\n Rate limit:\t90\/m/);
  });
});

describe('a daemon of an earlier version', () => {
  it('gets no setting that it would drop', async () => {
    const control = { listNodes: async () => ({ nodes: [sampleNode('n1', 'old', true)] }) };
    await withDaemon({ control }, async ({ run }) => {
      for (const flag of ['--domain=a.test/admin,auth=ann:x', '--domain-login=http://guard/']) {
        const { stderr } = await run(['service', 'create', '--domain', 'a.test', flag, 'shop:1']);
        assert.match(stderr, /node "old" runs an earlier version of Skep without support for/);
      }
    });
  });
});

describe('skep service maintenance', () => {
  it('changes only the maintenance page', async () => {
    const service = { ...sampleService({}), spec: create(DOMAIN) };
    const requests: UpdateServiceRequest[] = [];
    const control = {
      getService: async () => service,
      updateService: async (request: UpdateServiceRequest) => {
        requests.push(request);
        return { service, warnings: [] };
      },
    };
    await withDaemon({ control }, async ({ run }) => {
      assert.equal((await run(['service', 'maintenance', 'on', 'shop'])).exitCode, 0);
      assert.equal((await run(['service', 'maintenance', 'of', 'shop'])).exitCode, 2);
    });
    const ingress = { ...BLANK_INGRESS, ...service.spec.ingress, maintenance: true };
    assert.deepEqual(
      requests.map(({ spec }) => spec),
      [{ ...service.spec, ingress }],
    );
  });
});
