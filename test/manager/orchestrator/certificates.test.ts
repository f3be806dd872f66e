import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { AcmeSpec, Service, SiteCertificate, StoreObject } from '../../../lib/domain/objects.ts';
import { DAY_MS } from '../../../lib/text/units.ts';
import { LOG_FORMAT, SECOND_FORMAT } from '../../../proto/log-format.ts';
import { clusterSample } from '../../samples/cluster.ts';
import { NOW_MS } from '../api/cluster-samples.ts';
import { type ControlPlane, createControlPlane } from '../control-plane.ts';
import { node, service } from './objects.ts';

const ACME: AcmeSpec = { server: 'https://authority.example/dir', email: '' };

function site(id: string, ...hosts: readonly string[]): Service {
  const owner = service({ id, mode: { kind: 'replicated', replicas: 0 } });
  const routes = hosts.map((host) => ({ host, path: '', port: 80 }));
  return { ...owner, spec: { ...owner.spec, ingress: { routes, redirects: [] } } };
}

function certificate(name: string, fields: Partial<SiteCertificate> = {}): SiteCertificate {
  return {
    ...{ kind: 'certificate', id: `c-${name}`, version: 0, createdAtMs: 0, updatedAtMs: 0, names: [name] },
    ...{
      source: 'acme',
      chainPem: 'chain',
      keyPem: 'key',
      notBeforeMs: NOW_MS,
      notAfterMs: NOW_MS + 90 * DAY_MS,
    },
    ...fields,
  };
}

function plane(
  acme: AcmeSpec | undefined,
  objects: readonly StoreObject[],
  logFormat = LOG_FORMAT,
): ControlPlane {
  const manager = node('m');
  const spec = { ...DEFAULT_CLUSTER_SPEC, ...(acme === undefined ? {} : { acme }) };
  const made = createControlPlane([
    clusterSample({ spec }),
    {
      ...manager,
      spec: { ...manager.spec, role: 'manager' },
      ...(manager.description && { description: { ...manager.description, logFormat } }),
    },
    ...objects,
  ]);
  made.settle();
  return made;
}

const sourcesOf = ({ view }: ControlPlane): Readonly<Record<string, string>> =>
  Object.fromEntries([...view.certificates.values()].map(({ names, source }) => [names.join(), source]));

describe('certificates for the domains of services', () => {
  it('are created once for each name, and requested from an authority if it can validate the name', () => {
    const sites = [
      site('shop', 'shop.example.com', 'shop.localhost'),
      site('blog', 'shop.example.com', '*.example.org'),
    ];
    const local = { 'shop.example.com': 'local', 'shop.localhost': 'local', '*.example.org': 'local' };
    assert.deepEqual(sourcesOf(plane(undefined, sites)), local);
    assert.deepEqual(sourcesOf(plane(ACME, sites)), { ...local, 'shop.example.com': 'acme' });
    const withDns = { ...local, 'shop.example.com': 'acme', '*.example.org': 'acme' };
    assert.deepEqual(sourcesOf(plane({ ...ACME, dnsProvider: 'dns' }, sites)), withDns);
    assert.deepEqual(
      sourcesOf(plane(ACME, sites, SECOND_FORMAT)),
      {},
      'an earlier version does not support certificates',
    );
  });

  it('of the user give way to those that last longer and have all their names', () => {
    const own = (id: string, days: number, names: readonly string[], fields: Partial<SiteCertificate> = {}) =>
      certificate(id, { source: 'own', names, notAfterMs: NOW_MS + days * DAY_MS, ...fields });
    const unusedOf = (...all: readonly SiteCertificate[]) =>
      [...plane(undefined, all).view.certificates.values()].flatMap(({ id, unusedSinceMs }) =>
        unusedSinceMs === undefined ? [] : [id],
      );
    const [shop, blog] = ['shop.example.com', 'blog.example.com'];
    const wildcard = own('all', 90, ['*.example.com']);
    assert.deepEqual(unusedOf(own('old', 10, [shop]), own('new', 90, [shop, blog])), ['c-old']);
    assert.deepEqual(unusedOf(own('old', 10, [shop, blog]), own('new', 90, [shop])), []);
    assert.deepEqual(unusedOf(own('old', 10, [shop]), wildcard), []);
    assert.deepEqual(unusedOf(own('old', 0.5, [shop]), wildcard), ['c-old']);
    const early = own('new', 900, [shop], { notBeforeMs: NOW_MS + 400 * DAY_MS });
    assert.deepEqual(unusedOf(own('old', 500, [shop]), early), ['c-new']);
    assert.equal(
      sourcesOf(plane(ACME, [site('shop', shop), { ...early, names: ['*.example.com'] }]))[shop],
      'acme',
    );
    assert.deepEqual(unusedOf(own('old', 10, [shop], { unusedSinceMs: NOW_MS })), []);
  });

  it('are not created for names that a wildcard or a certificate of the user includes', () => {
    const all = [site('all', '*.example.com', 'shop.example.com', 'example.com')];
    const dns = { ...ACME, dnsProvider: 'dns' };
    assert.deepEqual(Object.keys(sourcesOf(plane(dns, all))).sort(), ['*.example.com', 'example.com']);
    // Browsers only trust the certificate of the authority.
    assert.deepEqual(sourcesOf(plane(ACME, all)), {
      ...{ '*.example.com': 'local', 'shop.example.com': 'acme', 'example.com': 'acme' },
    });
    const own = certificate('*.example.com', { source: 'own' });
    const covered = certificate('shop.example.com', { server: ACME.server });
    assert.deepEqual(sourcesOf(plane(ACME, [...all, own, covered])), {
      '*.example.com': 'own',
      'example.com': 'acme',
    });
  });

  it('stay in use until an authority has issued the wildcard that replaces them', () => {
    const all = site('all', '*.example.com', 'shop.example.com');
    const shop = certificate('shop.example.com', { server: ACME.server });
    const isUsedWith = (wildcard: SiteCertificate) =>
      plane({ ...ACME, dnsProvider: 'dns' }, [all, shop, wildcard]).view.certificates.get(shop.id)
        ?.unusedSinceMs === undefined;
    assert.equal(isUsedWith(certificate('*.example.com')), true);
    assert.equal(isUsedWith(certificate('*.example.com', { server: ACME.server })), false);
  });

  it('are kept for two weeks after their service is removed if an authority issued them', () => {
    const shop = site('shop', 'shop.example.com');
    const known = certificate('shop.example.com', { server: ACME.server });
    const cluster = plane(ACME, [shop, known, certificate('gone.example.com')]);
    assert.deepEqual(Object.keys(sourcesOf(cluster)), ['shop.example.com']);
    cluster.apply([{ kind: 'remove', objectKind: 'service', id: 'shop' }]);
    cluster.settle();
    assert.equal(cluster.view.certificates.get(known.id)?.unusedSinceMs, NOW_MS);
    cluster.passTime(13 * DAY_MS);
    cluster.apply([{ kind: 'put', object: shop }]);
    cluster.settle();
    assert.equal(cluster.view.certificates.get(known.id)?.unusedSinceMs, undefined);
    cluster.apply([{ kind: 'remove', objectKind: 'service', id: 'shop' }]);
    cluster.settle();
    const removedAtMs = cluster.nowMs();
    while (cluster.view.certificates.size > 0) {
      cluster.passTime((cluster.dueAtMs() ?? Number.NaN) - cluster.nowMs());
      cluster.settle();
    }
    assert.equal(cluster.nowMs() - removedAtMs, 14 * DAY_MS);
  });

  it('with an order in progress are kept until the leader has ended it', () => {
    const order = { server: ACME.server, url: 'order', startedAtMs: 1, keyPem: '' };
    const ordered = certificate('gone.example.com', { notAfterMs: 0, order });
    const cluster = plane(ACME, [ordered]);
    const [waiting] = cluster.view.certificates.values();
    assert.ok(waiting?.order !== undefined && waiting.unusedSinceMs !== undefined);
    const { order: _, ...ended } = waiting;
    cluster.apply([{ kind: 'put', object: ended }]);
    cluster.settle();
    assert.equal(cluster.view.certificates.size, 0);
  });

  it('that are unused are limited in number', () => {
    const unused = Array.from({ length: 120 }, (_, place) =>
      certificate(`s${place}.example.com`, { server: ACME.server, unusedSinceMs: NOW_MS - place }),
    );
    const left = [...plane(ACME, unused).view.certificates.values()].map(
      ({ unusedSinceMs = 0 }) => NOW_MS - unusedSinceMs,
    );
    assert.deepEqual(
      left.sort((one, other) => one - other),
      Array.from({ length: 100 }, (_, place) => place),
    );
  });
});
