import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Ingress, ServiceSpec, StoreObject } from '../../../../lib/domain/objects.ts';
import { parseDomain } from '../../../../lib/ingress/domain.ts';
import { BLANK_INGRESS } from '../../../../lib/ingress/ingress.ts';
import { controlMethods } from '../../../../proto/services.ts';
import { assertRefused, CLUSTER, openApi, PRESENT_CLUSTER } from '../../api/api-store.ts';
import { node, port, service, serviceSpec } from '../../api/cluster-samples.ts';

/** A node with a web server. */
const EDGE = node('edge', { description: { webServer: 'HAProxy 2.6.12' } });

/** Returns an API whose cluster has a manager of the current version and a node with a web server. */
async function openReady(...objects: readonly StoreObject[]) {
  const opened = await openApi(...PRESENT_CLUSTER, ...objects);
  await opened.store.update(() => [{ kind: 'put', object: EDGE }]);
  return opened;
}

function ingress(domains: readonly string[], settings: Partial<Ingress> = {}): Ingress {
  return { routes: domains.map(parseDomain), redirects: [], ...settings };
}

function serving(name: string, domains: readonly string[], changes: Partial<ServiceSpec> = {}): ServiceSpec {
  return serviceSpec({ name, ingress: ingress(domains), ...changes });
}

const withLabels = (name: string, host: string): ServiceSpec =>
  serviceSpec({
    name,
    labels: {
      'traefik.enable': 'true',
      'traefik.http.routers.r.rule': `Host(\`${host}\`)`,
      'traefik.http.services.s.loadbalancer.server.port': '80',
    },
  });

const withPorts = (name: string, ...ports: readonly number[]): ServiceSpec =>
  serviceSpec({ name, endpoint: { mode: 'vip', ports: ports.map((number) => port(number)) } });

const onHost = (spec: ServiceSpec): ServiceSpec => ({
  ...spec,
  task: { ...spec.task, networks: [{ target: 'host', aliases: [] }] },
});

describe('a domain of a service', () => {
  it('belongs, with its path, to only one service', async () => {
    const { api, store } = await openReady();
    await api.createService(serving('shop', ['a.test', 'a.test/api:81']));
    const { warnings } = await api.createService(serving('docs', ['a.test/docs', 'b.test']));
    assert.deepEqual(warnings, []);
    const reason = /service "other": a\.test\/api is already a domain of service "shop"/;
    for (const spec of [serving('other', ['a.test/api']), withLabels('labelled', 'b.test')]) {
      const why = spec.name === 'other' ? reason : /b\.test is already a domain of service "docs"/;
      await assertRefused(store, () => api.createService(spec), 'FAILED_PRECONDITION', why);
    }
    const redirecting = serviceSpec({
      name: 'other',
      ingress: ingress(['c.test'], { redirects: ['b.test'] }),
    });
    await assertRefused(
      store,
      () => api.createService(redirecting),
      'FAILED_PRECONDITION',
      /b\.test is already/,
    );
  });

  it('can remain with services that shared it before, so that they can be updated', async () => {
    const both = ['one', 'two'].map((id) => service(id, withLabels(id, 'a.test')));
    const { api } = await openReady(...both);
    const [one] = both;
    assert.ok(one);
    const spec = { ...one.spec, priority: 5 };
    await api.updateService({ reference: 'one', version: 0, spec, rollback: false });
  });

  const refused: readonly (readonly [string, ServiceSpec, RegExp])[] = [
    ['on the host network', onHost(serving('web', ['a.test'])), /the network "host" cannot have domains/],
    ['given twice', serving('web', ['a.test', 'a.test:81']), /the domain a\.test is given twice/],
    ['of a job', serving('web', ['a.test'], { mode: { kind: 'global-job' } }), /a job cannot have domains/],
    [
      'not in lower case',
      serviceSpec({ ingress: { routes: [{ host: 'A.test', path: '', port: 80 }], redirects: [] } }),
      /the domain "A\.test" must be written as a\.test/,
    ],
    [
      'missing although there are other settings',
      serviceSpec({ ingress: ingress([], { rateLimit: 5 }) }),
      /the service has no domain/,
    ],
    [
      'served and redirected',
      serviceSpec({ ingress: ingress(['a.test'], { redirects: ['a.test'] }) }),
      /a\.test cannot be both served and redirected/,
    ],
    [
      'used with a password that has no hash',
      serviceSpec({ ingress: ingress(['a.test'], { users: [{ name: 'ann', passwordHash: 'secret' }] }) }),
      /"ann": the password is not a hash/,
    ],
    [
      'used with a header that contains a line break',
      serviceSpec({ ingress: ingress(['a.test'], { headers: [{ name: 'X-A', value: 'b\r\nX-C: d' }] }) }),
      /invalid value of the header X-A/,
    ],
  ];
  for (const [what, spec, reason] of refused) {
    it(`is refused when it is ${what}`, async () => {
      const { api, store } = await openReady();
      await assertRefused(store, () => api.createService(spec), 'INVALID_ARGUMENT', reason);
    });
  }

  it('is refused while a manager does not support domains', async () => {
    const { api, store } = await openApi(...CLUSTER, EDGE, node('old', { spec: { role: 'manager' } }));
    const create = () => api.createService(serving('web', ['a.test']));
    await assertRefused(store, create, 'FAILED_PRECONDITION', /without support for domains/);
  });

  it('causes a warning if no node has a web server', async () => {
    const { api } = await openApi(...PRESENT_CLUSTER);
    for (const spec of [serving('own', ['a.test']), withLabels('labelled', 'b.test')]) {
      const { warnings } = await api.createService(spec);
      assert.match(warnings.join(), /^no node can serve domains yet: .*apt-get install haproxy$/);
    }
  });
});

describe('Traefik labels of a service on the host network', () => {
  it('are accepted with a warning that they have no effect', async () => {
    const { api } = await openReady();
    const { warnings } = await api.createService(onHost(withLabels('web', 'a.test')));
    assert.deepEqual(warnings, [
      'its Traefik labels make no route: tasks on the network "host" have no addresses',
    ]);
  });
});

describe('ports 80 and 443', () => {
  it('cannot be published while another service has domains', async () => {
    const { api, store } = await openReady();
    await api.createService(serving('shop', ['a.test']));
    for (const number of [80, 443]) {
      const create = () => api.createService(withPorts('proxy', number));
      await assertRefused(
        store,
        create,
        'FAILED_PRECONDITION',
        /it would take the requests .* of service "shop"/,
      );
    }
    await api.createService(withPorts('proxy', 8080));
  });

  it('remain with a service that published them before, until it releases them', async () => {
    const { api } = await openApi(...PRESENT_CLUSTER);
    const { service: traefik } = await api.createService(withPorts('traefik', 80, 443));
    assert.deepEqual((await api.createService(withLabels('blog', 'b.test'))).warnings, []);
    const { warnings } = await api.createService(serving('shop', ['a.test']));
    assert.match(warnings[0] ?? '', /service "traefik" publishes port 80 and gets all requests there/);
    const update = (spec: ServiceSpec) =>
      api.updateService({ reference: 'traefik', version: 0, spec, rollback: false });
    await update({ ...traefik.spec, priority: 1 });
    await update({ ...traefik.spec, endpoint: { mode: 'vip', ports: [] } });
  });
});

describe('the domains of an existing service', () => {
  const change = async (changes: (spec: ServiceSpec) => ServiceSpec, before: ServiceSpec) => {
    const { api } = await openReady();
    const { service: first } = await api.createService(before);
    const spec = changes(first.spec);
    const { service: next } = await api.updateService({
      reference: first.id,
      version: 0,
      spec,
      rollback: false,
    });
    return { spec: next.spec, hasNewTasks: next.specVersion !== first.specVersion };
  };

  it('change without new tasks, except for the first domain of a service without ports', async () => {
    const first = (spec: ServiceSpec) => ({ ...spec, ingress: ingress(['a.test']) });
    assert.equal((await change(first, serviceSpec())).hasNewTasks, true);
    assert.equal((await change(first, withPorts('web', 8080))).hasNewTasks, false);
    const other = (spec: ServiceSpec) => ({
      ...spec,
      ingress: ingress(['b.test:81'], { maintenance: true }),
    });
    assert.equal((await change(other, serving('web', ['a.test']))).hasNewTasks, false);
    const none = ({ ingress: _, ...spec }: ServiceSpec) => spec;
    assert.equal((await change(none, serving('web', ['a.test']))).hasNewTasks, false);
  });

  it('lose their settings when the last domain is removed', async () => {
    const before = serviceSpec({ ingress: ingress(['a.test'], { rateLimit: 5 }) });
    const { spec } = await change((now) => ({ ...now, ingress: ingress([], { rateLimit: 5 }) }), before);
    assert.equal(spec.ingress, undefined);
  });

  it('can be in maintenance if they come from labels', async () => {
    const inMaintenance = (spec: ServiceSpec) => ({ ...spec, ingress: ingress([], { maintenance: true }) });
    const { spec, hasNewTasks } = await change(inMaintenance, withLabels('web', 'a.test'));
    assert.deepEqual([spec.ingress, hasNewTasks], [{ ...BLANK_INGRESS, maintenance: true }, false]);
    const available = (now: ServiceSpec) => ({ ...now, ingress: ingress([], { maintenance: false }) });
    assert.equal((await change(available, withLabels('web', 'a.test'))).spec.ingress, undefined);
  });
});

describe('the maintenance page', () => {
  it('remains after a rollback to the previous version', async () => {
    const { api } = await openReady();
    const update = async (changes: Partial<ServiceSpec>) => {
      const { spec, version } = await api.getService({ reference: 'web' });
      await api.updateService({ reference: 'web', version, spec: { ...spec, ...changes }, rollback: false });
    };
    await api.createService(serving('web', ['a.test']));
    await update({ priority: 7 });
    await update({ ingress: ingress(['a.test'], { maintenance: true }) });
    await api.updateService({ reference: 'web', version: 0, rollback: true });
    const { spec } = await api.getService({ reference: 'web' });
    assert.deepEqual([spec.priority, spec.ingress?.maintenance], [undefined, true]);
  });
});

describe('the domains of a stack', () => {
  const open = async (...objects: readonly StoreObject[]) => {
    const { api, store } = await openReady(...objects);
    const { request } = controlMethods.deployStack;
    const deploy = async (...services: readonly ServiceSpec[]) => {
      const parts = {
        networks: [],
        externalNetworks: [],
        files: [],
        prune: false,
        resolveImage: 'always',
      } as const;
      const sent = request.encode({ name: 'shop', services: services.map((spec) => ({ spec })), ...parts });
      return api.deployStack(request.decode(sent), new Map(), 'm1');
    };
    const domainOf = (name: string) =>
      [...store.view().services.values()].find(({ spec }) => spec.name === name)?.spec.ingress?.routes[0]
        ?.host;
    return { store, deploy, domainOf };
  };

  it('can be exchanged between services, in any order', async () => {
    const before = [serving('one', ['a.test']), serving('two', ['b.test'])];
    const after = [serving('one', ['b.test']), serving('two', ['a.test'])];
    for (const order of [after, after.toReversed()]) {
      const { deploy, domainOf } = await open();
      await deploy(...before);
      await deploy(...order);
      assert.deepEqual(['one', 'two'].map(domainOf), ['b.test', 'a.test']);
    }
  });

  it('can move to a new service only if the old one releases them', async () => {
    for (const isReversed of [false, true]) {
      const inOrder = (...specs: readonly ServiceSpec[]) => (isReversed ? specs.toReversed() : specs);
      const { store, deploy, domainOf } = await open();
      await deploy(serving('old', ['a.test']));
      const both = () => deploy(...inOrder(serving('old', ['a.test']), serving('new', ['a.test'])));
      await assertRefused(
        store,
        both,
        'FAILED_PRECONDITION',
        /"new": a\.test is already a domain of service "old"/,
      );
      await deploy(...inOrder(serviceSpec({ name: 'old' }), serving('new', ['a.test'])));
      assert.deepEqual(['old', 'new'].map(domainOf), [undefined, 'a.test']);
    }
  });

  it('prevent a new service from publishing ports 80 and 443, in any order', async () => {
    const services = [withPorts('proxy', 80), serving('web', ['a.test'])];
    for (const order of [services, services.toReversed()]) {
      const { store, deploy } = await open();
      await assertRefused(store, () => deploy(...order), 'FAILED_PRECONDITION', /"proxy": port 80 cannot be/);
    }
  });

  it('keep the maintenance page unless the file changes it', async () => {
    const { store, deploy } = await open();
    const web = (maintenance?: boolean) =>
      serviceSpec({
        name: 'web',
        ingress: ingress(['a.test'], maintenance === undefined ? {} : { maintenance }),
      });
    const isInMaintenance = () => [...store.view().services.values()][0]?.spec.ingress?.maintenance;
    const seen = [];
    for (const wanted of [undefined, true, undefined, false, undefined]) {
      await deploy(web(wanted));
      seen.push(isInMaintenance());
    }
    assert.deepEqual(seen, [undefined, true, true, undefined, undefined]);
  });
});

describe('the ingress network', () => {
  it('is not removed while a service without tasks has a domain', async () => {
    const { api, store } = await openReady(service('docs', { ingress: ingress(['docs.test']) }));
    const remove = () => api.removeNetwork({ reference: 'ingress' });
    await assertRefused(store, remove, 'FAILED_PRECONDITION', /in use by service "docs"/);
  });
});
