import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { applyUpdateFlags, specOfCreate } from '../../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../../cli/flag-values.ts';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { ingressOf, urlsOf } from '../../../../lib/ingress/ingress.ts';
import { openApi, UPGRADED_CLUSTER } from '../../api/api-store.ts';

const USER = 'admin:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=';
const INPUTS = { environment: {}, files: {} };
const MIDDLEWARES = 'traefik.http.routers.r.middlewares';
const LABELS = [
  'traefik.enable=true',
  'traefik.http.routers.r.rule=Host(`l.test`)',
  'traefik.http.routers.r.tls=true',
  'traefik.http.services.s.loadbalancer.server.port=8080',
  `${MIDDLEWARES}=login,office`,
  `traefik.http.middlewares.login.basicauth.users=${USER}`,
  'traefik.http.middlewares.office.ipallowlist.sourcerange=192.0.2.0/24',
];
const OWN = { domain: ['old.test:8080'], domainAuth: [USER], domainAllow: ['192.0.2.0/24'] };

/** Creates a service, and returns a function that updates it as `skep service update` does. */
async function create(flags: Flags) {
  const { api } = await openApi(...UPGRADED_CLUSTER);
  let { service } = await api.createService(specOfCreate('web:1', [], { name: 'web', ...flags }, INPUTS));
  return async (change: Flags) => {
    const before = service.spec;
    const spec = applyUpdateFlags(before, change, INPUTS);
    const answer = await api.updateService({
      reference: 'web',
      version: service.version,
      rollback: false,
      spec,
    });
    service = answer.service;
    return { before, spec: service.spec, warnings: answer.warnings.join('\n') };
  };
}

function protectionOf(spec: ServiceSpec): readonly boolean[] {
  const { users = [], allowed = [] } = ingressOf(spec) ?? {};
  return [users.length > 0, allowed.length > 0];
}

describe('the password and the allow list of a site', () => {
  for (const change of [
    { domainTimeout: '5m' },
    { domainSticky: true },
    { domainAuthAdd: [USER.replace('admin', 'bob')] },
  ]) {
    it(`stay, if they come from labels, after ${JSON.stringify(change)}`, async () => {
      const { spec } = await (await create({ label: LABELS }))(change);
      assert.deepEqual(protectionOf(spec), [true, true]);
    });
  }

  it('stay with the labels when a domain is added, until that domain is removed', async () => {
    const update = await create({ label: LABELS });
    assert.equal((await update({ domainAdd: ['second.test:8080'] })).spec.ingress?.keepsLabels, true);
    assert.equal((await update({ domainRm: ['second.test'] })).spec.ingress, undefined);
  });

  it('end with the last domain, which a warning says', async () => {
    const { warnings } = await (await create(OWN))({ domainRm: ['old.test'] });
    assert.match(warnings, /its last domain takes its password and allow list with it: .* is public/);
  });

  it('are never asked for over plain HTTP because of labels', () => {
    const plain = LABELS.map((label) => label.replace('tls=true', 'entrypoints=web'));
    const urlOf = (flags: Flags) => urlsOf(specOfCreate('web:1', [], flags, INPUTS)).join();
    assert.equal(urlOf({ label: plain.slice(0, 4) }), 'http://l.test');
    assert.equal(urlOf({ label: plain }), 'https://l.test');
    assert.equal(urlOf({ label: plain.slice(0, 4), domainAuth: [USER] }), 'https://l.test');
  });

  it('serve nobody if the labels may ask for client certificates', () => {
    const urlsWith = (options: string) =>
      urlsOf(
        specOfCreate(
          'web:1',
          [],
          { label: [...LABELS, `traefik.http.routers.r.tls.options=${options}`] },
          INPUTS,
        ),
      );
    assert.deepEqual([urlsWith('mtls@file'), urlsWith('default@file')], [[], ['https://l.test']]);
  });

  it('serve nobody if the list in the labels is empty', () => {
    const labels = LABELS.map((label) => label.replace('192.0.2.0/24', ''));
    assert.deepEqual(urlsOf(specOfCreate('web:1', [], { label: labels }, INPUTS)), []);
  });

  it('never end without a warning that names the site, in any sequence of updates', () => {
    const change = fc.constantFrom<Flags>(
      ...[
        { domainTimeout: '5m' },
        { domainRate: '5/s' },
        { domainHttp: true },
        { domainHeaderAdd: ['A: 1'] },
      ],
      ...[
        { domainAdd: ['new.test'] },
        { domainRm: ['new.test'] },
        { domainRm: ['old.test'] },
        { domainRm: ['l.test'] },
      ],
      ...[{ domainAuthAdd: [USER] }, { domainAuthRm: ['admin'] }, { domainAllowRm: ['192.0.2.0/24'] }],
      ...[
        { labelAdd: LABELS },
        { labelAdd: LABELS.slice(0, 4) },
        { labelRm: [MIDDLEWARES] },
        { labelAdd: [`${MIDDLEWARES}=login`] },
      ],
    );
    const sequence = fc.property(
      fc.constantFrom<Flags>(OWN, { label: LABELS }),
      fc.array(change, { maxLength: 8 }),
      async (first, changes) => {
        const update = await create(first);
        for (const flags of changes) {
          const done = await update(flags).catch(({ code }) => assert.equal(code, 'INVALID_ARGUMENT'));
          const [site] = done === undefined ? [] : (ingressOf(done.spec)?.routes ?? []);
          if (done === undefined || site === undefined) continue;
          const now = protectionOf(done.spec);
          if (protectionOf(done.before).some((had, index) => had && !now[index]))
            assert.match(done.warnings, new RegExp(`can open .*${site.host}`));
        }
      },
    );
    return fc.assert(sequence, { seed: 1, numRuns: 150 });
  });
});
