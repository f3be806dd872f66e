import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_CLUSTER_SPEC } from '../../../../lib/defaults.ts';
import type { AcmeSpec, Service, SiteCertificate, StoreObject } from '../../../../lib/domain/objects.ts';
import {
  addCertificateRule,
  authorityWarnings,
  certificateWarnings,
  overlapWarnings,
  removeCertificateRule,
  renewCertificateRule,
  showCertificate,
} from '../../../../manager/rules/web/certificate-rules.ts';
import { stateFromObjects, viewOfState } from '../../../../manager/store/core/memory-state.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { LOG_FORMAT, SECOND_FORMAT } from '../../../../proto/log-format.ts';
import { refusal } from '../../../harness/refusal.ts';
import { NOW_MS, service } from '../../api/cluster-samples.ts';
import { clusterObject, descriptionOf, nodeObject } from '../../dispatcher/cluster-fixture.ts';

const HOUR_MS = 3_600_000;
const CONTEXT = { nowMs: NOW_MS, newId: () => 'new' };
const ACME: AcmeSpec = { server: 'https://authority.example/dir', email: '' };
const GIVEN = {
  ...{ names: ['*.example.com'], chainPem: 'chain', keyPem: 'secret key' },
  ...{ notBeforeMs: NOW_MS - HOUR_MS, notAfterMs: NOW_MS + 90 * 24 * HOUR_MS },
};

const routes = [{ host: 'shop.example.com', path: '', port: 80 }];
const SHOP: Service = service('shop', { name: 'shop', ingress: { routes, redirects: [] } });

function certificate(fields: Partial<SiteCertificate> = {}): SiteCertificate {
  const meta = { kind: 'certificate', id: 'c1', version: 1, createdAtMs: 0, updatedAtMs: 0 } as const;
  return { ...meta, ...GIVEN, names: ['shop.example.com'], source: 'acme', ...fields };
}

function viewOf(
  objects: readonly StoreObject[],
  { logFormat = LOG_FORMAT, webServer = 'HAProxy 2.6' as string | null, acme = ACME } = {},
): StoreView {
  const server = webServer === null ? {} : { webServer };
  const spec = { role: 'manager', availability: 'active', labels: {} } as const;
  const manager = nodeObject('m', { spec, description: { ...descriptionOf('m'), logFormat, ...server } });
  const cluster = clusterObject(undefined, undefined, { acme });
  return viewOfState(stateFromObjects([cluster, manager, ...objects], 1));
}

const show = (view: StoreView, one: SiteCertificate) => showCertificate(view, one, NOW_MS, 'issuer');

describe('certificates of users', () => {
  it('are stored under a name, and replaced by later ones with the same name', () => {
    const { changes, result } = addCertificateRule(viewOf([]), CONTEXT, 'shop', GIVEN);
    assert.equal(result.created, true);
    assert.deepEqual(changes, [{ kind: 'put', object: result.certificate }]);
    const next = addCertificateRule(viewOf([result.certificate]), CONTEXT, 'Shop', {
      ...GIVEN,
      chainPem: 'next',
    });
    assert.deepEqual([next.result.created, next.result.certificate.id], [false, result.certificate.id]);
    assert.equal(next.result.certificate.chainPem, 'next');
  });

  it('are refused with an invalid name, or while a manager cannot store them', () => {
    assert.throws(
      () => addCertificateRule(viewOf([]), CONTEXT, '*.shop', GIVEN),
      refusal('INVALID_ARGUMENT'),
    );
    const mixed = viewOf([], { logFormat: SECOND_FORMAT });
    const isEarlier = refusal(
      'FAILED_PRECONDITION',
      /earlier version of Skep without support for certificates/,
    );
    assert.throws(() => addCertificateRule(mixed, CONTEXT, 'shop', GIVEN), isEarlier);
  });

  it('can always be removed, unlike those that the cluster manages for services', () => {
    const own = certificate({ id: 'c2', source: 'own', name: 'shop' });
    const needed = certificate();
    const view = viewOf([SHOP, own, needed]);
    assert.deepEqual(removeCertificateRule(view, 'shop').changes, [
      { kind: 'remove', objectKind: 'certificate', id: 'c2' },
    ]);
    assert.throws(
      () => removeCertificateRule(view, 'shop.example.com'),
      refusal('FAILED_PRECONDITION', /shop\.example\.com cannot be removed: service shop needs it/),
    );
    const unused = viewOf([certificate({ unusedSinceMs: 1 })]);
    assert.equal(removeCertificateRule(unused, 'shop.example.com').changes.length, 1);
  });
});

describe('the description of a certificate', () => {
  it('contains its state, error and services, but not its key', () => {
    const order = { server: '', url: '', startedAtMs: 0, keyPem: 'secret key' };
    const problem = { message: 'no address', atMs: 1, attempts: 2 };
    const view = viewOf([SHOP]);
    const cases: readonly (readonly [Partial<SiteCertificate>, string, string])[] = [
      [{ server: ACME.server }, 'issued', ''],
      [{ order }, 'ordering', ''],
      [{ problem }, 'failed', 'no address'],
      [{ notAfterMs: NOW_MS }, 'expired', ''],
      [{ unusedSinceMs: 1 }, 'unused', ''],
    ];
    for (const [fields, state, message] of cases) {
      const shown = show(view, certificate(fields));
      assert.deepEqual([shown.state, shown.message, shown.services], [state, message, ['shop']]);
      assert.equal(JSON.stringify(shown).includes('secret'), false);
    }
  });

  it('tells administrators how to solve a problem', () => {
    const local = certificate({ source: 'local' });
    const withoutAuthority = viewOfState(stateFromObjects([clusterObject(), SHOP, local], 1));
    assert.match(show(withoutAuthority, local).message, /skep swarm update --acme-server letsencrypt/);
    assert.match(
      certificateWarnings(withoutAuthority, SHOP.spec).join(),
      /shop\.example\.com: no authority is set/,
    );
    const withoutServer = viewOf([SHOP], { webServer: null });
    assert.match(show(withoutServer, certificate()).message, /apt-get install haproxy/);
    assert.deepEqual(certificateWarnings(viewOf([SHOP]), SHOP.spec), []);
    const own = certificate({ source: 'own', names: ['*.example.com'] });
    const covered = viewOfState(stateFromObjects([clusterObject(), own], 1));
    assert.deepEqual(certificateWarnings(covered, SHOP.spec), []);
  });
});

it('a certificate can be renewed by users, but only once an hour', () => {
  const renew = (fields: Partial<SiteCertificate>) =>
    renewCertificateRule(viewOf([SHOP, certificate(fields)]), CONTEXT, 'shop.example.com').result;
  assert.equal(renew({ server: ACME.server, issuedAtMs: NOW_MS - HOUR_MS }).renewAtMs, NOW_MS);
  const refusals: readonly (readonly [Partial<SiteCertificate>, RegExp])[] = [
    [{ server: ACME.server, issuedAtMs: NOW_MS - HOUR_MS + 1 }, /less than an hour old/],
    [{ source: 'local' }, /signed by the cluster/],
    [{ source: 'own' }, /added by a user/],
  ];
  for (const [fields, reason] of refusals) {
    assert.throws(() => renew(fields), refusal('FAILED_PRECONDITION', reason));
  }
});

it('warns of an uploaded certificate that stays in use for a name of a new one', () => {
  const added = certificate({ id: 'c2', source: 'own', name: 'new', notAfterMs: GIVEN.notAfterMs + 1 });
  const beside = (...names: readonly string[]) =>
    overlapWarnings(viewOf([added, certificate({ source: 'own', name: 'old', names })]), added).join();
  assert.match(beside('shop.example.com', 'blog.example.com'), /old also names shop.example.com, so/);
  assert.equal(beside('shop.example.com') + beside('blog.example.com'), '');
});

it('says what another authority means for valid certificates', () => {
  const objects = [SHOP, certificate({ server: ACME.server })];
  const staging = { ...ACME, server: 'https://acme-staging.example/dir' };
  const warningOf = (acme: AcmeSpec) =>
    authorityWarnings(viewOf(objects), { ...DEFAULT_CLUSTER_SPEC, acme }, NOW_MS).join();
  assert.equal(warningOf({ ...ACME, email: 'admin@example.com' }), '');
  assert.match(warningOf(staging), /shop.example.com stay, but are not renewed/);
  assert.match(warningOf({ ...ACME, server: 'https://other.example/dir' }), /replaces .* shop.example.com/);
  assert.throws(
    () => renewCertificateRule(viewOf(objects, { acme: staging }), CONTEXT, 'shop.example.com'),
    refusal('FAILED_PRECONDITION', /staging server/),
  );
});

it('does not replace a valid certificate with one that is not valid yet', () => {
  const view = viewOf([certificate({ source: 'own', name: 'shop' })]);
  const add = (name: string) =>
    addCertificateRule(view, CONTEXT, name, { ...GIVEN, notBeforeMs: NOW_MS + HOUR_MS });
  assert.throws(() => add('shop'), refusal('FAILED_PRECONDITION', /not valid yet/));
  assert.equal(add('next').result.created, true);
});
