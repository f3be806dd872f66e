import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { swarmPorts } from '../../../../agent/standalone/core/host-ports.ts';
import { fieldsOf } from '../../../../docker-api/json/fields.ts';
import { serviceSpecJson } from '../../../../docker-api/service-spec.ts';
import { parseServiceUpdate } from '../../../../docker-api/swarm/service-request.ts';
import type { PortConfig, Service, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { clientsAt } from '../../../../lib/network/port-access.ts';
import { formatPublished } from '../../../../lib/network/ports.ts';
import { takeBack } from '../../../../lib/services/previous-version.ts';
import { formatPublish, parsePublish } from '../../../../lib/specification/service-port.ts';
import { networkItems } from '../../../../manager/dispatcher/core/assignment-set.ts';
import { completeRequest } from '../../../../manager/rules/earlier-releases/earlier-clients.ts';
import { requireKnownRequest } from '../../../../manager/rules/earlier-releases/earlier-leaders.ts';
import { checkSwarmPorts } from '../../../../manager/rules/networks/swarm-ports.ts';
import { requireNoOpenTwin } from '../../../../manager/rules/services/service-checks.ts';
import { storeService } from '../../../../manager/rules/services/store-service.ts';
import { rollBack } from '../../../../manager/rules/versions/rollback-rules.ts';
import { LOG_FORMAT, THIRD_FORMAT } from '../../../../proto/log-format.ts';
import type { UpdateServiceRequest } from '../../../../proto/messages.ts';
import { type WebSwarm, withWebSwarm } from '../../../cli/commands/ingress/web-swarm.ts';
import { desired, findingsOf, projectServices } from '../../../stack/reading.ts';
import { node, service, serviceSpec, viewOf } from '../../api/cluster-samples.ts';

const CONTEXT = { nowMs: 0, newId: () => 'r1' };
const specWith = (...ports: readonly string[]): ServiceSpec =>
  serviceSpec({ endpoint: { mode: 'vip', ports: ports.flatMap(parsePublish) } });
const serviceWith = (...ports: readonly string[]): Service => ({
  ...service('s1', {}),
  spec: specWith(...ports),
});
const texts = (ports: readonly PortConfig[] = []) => ports.map(formatPublish);
const portsOf = ({ store }: WebSwarm) => texts(store.view().servicesBy.named('db')[0]?.spec.endpoint.ports);
const update = (swarm: WebSwarm, ...flags: readonly string[]) =>
  swarm.skep('service', 'update', '--detach', ...flags, 'db');
const refusedCreate = (swarm: WebSwarm, ...flags: readonly string[]) =>
  swarm.refused('service', 'create', '--detach', '--name', 'other', ...flags, 'web:1');

describe('the text of a private port', () => {
  for (const [written, stored, shown] of [
    ['127.0.0.1:81:80/udp', '', '127.0.0.1:81->80/udp'],
    ['[0::1]:81:80', '[::1]:81:80', '[::1]:81->80/tcp'],
    ['10.0.0.0/24:81:80', '', '10.0.0.0/24:81->80/tcp'],
    ['[fd00::/8]::80', '', '[fd00::/8]:0->80/tcp'],
    ['0.0.0.0:81:80', '81:80', '*:81->80/tcp'],
    ['[::]:81:80', '81:80', '*:81->80/tcp'],
    ['published=81,target=80,Host-IP=10.0.0.1', '10.0.0.1:81:80', '10.0.0.1:81->80/tcp'],
    ['published=81,target=80,allow=10.0.0.0/8,allow=::1', '', '*:81->80/tcp (from 10.0.0.0/8 ::1)'],
  ] as const) {
    it(`can be ${written}`, () => {
      const ports = parsePublish(written);
      assert.deepEqual([texts(ports), formatPublished(ports)], [[stored || written], shown]);
    });
  }

  for (const [written, why] of [
    [':81:80', /host address is empty/],
    ['10.0.0.9/24:81:80', /write 10\.0\.0\.9 or 10\.0\.0\.0\/24/],
    ['target=80,allow=fd00::1/64', /write fd00::1 or fd00::\/64/],
  ] as const)
    it(`cannot be ${written}`, () => assert.throws(() => parsePublish(written), why));

  it('tells who reaches an address', () => {
    const [port = {}] = parsePublish('target=80,host_ip=10.0.0.0/24,allow=10.0.0.7');
    assert.deepEqual(
      ['10.0.0.1', '10.0.1.1', 'fd00::1'].map((address) => clientsAt(port, address)),
      [['10.0.0.7'], [], []],
    );
  });

  const stack = (ports: string) => `services:\n  web:\n    image: web:1\n    ports: ${ports}\n`;

  it('has several addresses and clients in a stack file', () => {
    const file = stack('["127.0.0.1:81:80", "[::1]:81:80", {target: 90, x-allow: [10.0.0.7]}]');
    assert.deepEqual(findingsOf(file), []);
    const found = JSON.stringify(desired(file));
    assert.match(found, /"addresses":\["127\.0\.0\.1","::1"\]/);
    assert.match(found, /"clients":\["10\.0\.0\.7"\]/);
  });

  it('is refused by skep compose, which cannot check clients', () => {
    assert.equal(projectServices(stack('[{target: 80}]')).length, 1);
    assert.throws(
      () => projectServices(stack('[{target: 80, x-allow: [10.0.0.7]}]')),
      /x-allow only restricts/,
    );
  });

  for (const port of [
    'x-allow: []',
    'x-allow: ',
    'x-allow: [""]',
    'x-alow: [10.0.0.7]',
    'host_ip: "::,mode=host"',
  ])
    it(`is no public port with ${port}`, () =>
      assert.notDeepEqual(findingsOf(stack(`[{target: 80, ${port}}]`)), []));
});

describe('a private port', () => {
  it('is named by each command that closes or opens it', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('db', '-p', '5432:5432');
      assert.match(await update(swarm, '--publish-add', '127.0.0.1:5432:5432'), /5432\/tcp becomes private/);
      assert.equal(await update(swarm, '--env-add', 'A=1'), '');
      assert.match(
        await update(swarm, '--publish-add', '10.0.0.1:5432:5432'),
        /open to everybody on 10\.0\.0\.1/,
      );
      const moved = await update(swarm, '--publish-rm', '5432', '--publish-add', '5433:5432');
      assert.match(moved, /5433\/tcp becomes public/);
    }));

  it('stays private after a rollback, which says so, and after the next update', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('db', '-p', '81:80', '--label', 'skep.port.81=public');
      await update(swarm, '--label-add', 'skep.port.81=host_ip=127.0.0.1', '--env-add', 'A=1');
      for (const flags of [[], ['--to', '1']]) {
        const output = await swarm.skep('service', 'rollback', '--detach', ...flags, 'db');
        assert.match(output, /81\/tcp stays open only to each node's own processes/);
        await update(swarm, '--env-add', 'B=1');
        assert.deepEqual(portsOf(swarm), ['127.0.0.1:81:80']);
      }
    }));

  for (const [before, after, restored, said] of [
    [['81:80'], ['127.0.0.1:81:80'], ['127.0.0.1:81:80'], /81\/tcp stays open only/],
    [['80:80'], ['443:443'], ['80:80'], /^it failed$/],
    [['81:80'], ['127.0.0.1:82:90'], [], /81\/tcp stays closed/],
    [['81:80'], [], [], /81\/tcp stays closed/],
    [['81:80', '82:80'], ['82:80'], ['82:80'], /81\/tcp stays closed/],
    [['81:80', '81:80/udp'], ['81:80'], ['81:80'], /81\/udp stays closed/],
    [['81:80'], ['81:90'], ['81:80'], /^it failed$/],
    [['81:80'], ['82:80', '83:90'], ['81:80'], /^it failed$/],
  ] as const) {
    it(`is [${restored}] when an update from [${before}] to [${after}] is taken back`, () => {
      const updated = { ...serviceWith(...after), previousSpec: specWith(...before) };
      const { spec, updateStatus } = takeBack(updated, 'it failed', 0, (spec) => spec);
      assert.deepEqual(texts(spec.endpoint.ports), restored);
      assert.match(updateStatus?.message ?? '', said);
    });
  }

  for (const [state, restored, said] of [
    ['paused', [], /81\/tcp stays closed/],
    ['completed', ['81:80'], /81\/tcp is published again/],
  ] as const) {
    it(`is [${restored}] when a user rolls back its removal by a ${state} update`, () => {
      const updateStatus = { state, startedAtMs: 0, message: '' };
      const updated = { ...serviceWith(), previousSpec: specWith('81:80'), updateStatus };
      const { result } = rollBack(viewOf(updated), CONTEXT, updated);
      assert.deepEqual(texts(result.service.spec.endpoint.ports), restored);
      assert.match(result.warnings.join(), said);
    });
  }

  it('is not called private without naming the nodes that are cut off', () => {
    const [before, after] = [serviceWith('81:80'), serviceWith('127.0.0.1:81:80')];
    const absent = node('w9', {
      description: { logFormat: LOG_FORMAT },
      status: { state: 'down', message: '', address: '' },
    });
    const warningsOf = (from: Service, to: Service) =>
      storeService(viewOf(from, absent), CONTEXT, from, { service: to, warnings: [] }).result.warnings.join();
    assert.match(warningsOf(before, after), /may stay open as before on .*w9/);
    assert.match(warningsOf(before, serviceWith()), /may stay open/);
    assert.doesNotMatch(warningsOf(after, before), /may stay open/);
  });

  it('is refused while a worker does not know it', () =>
    withWebSwarm({ w2: { logFormat: THIRD_FORMAT } }, async (swarm) => {
      assert.match(await refusedCreate(swarm, '-p', '127.0.0.1:81:80'), /runs an earlier version/);
      const label = ['-p', '81:80', '--label', 'skep.port.81=allow=10.0.0.1'];
      assert.match(await refusedCreate(swarm, ...label), /runs an earlier version/);
    }));

  it('does not freeze its service when a worker returns to an earlier version', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create(
        'db',
        '-p',
        '127.0.0.1:81:80',
        '-p',
        '82:90',
        '--label',
        'skep.port.82=allow=10.0.0.1',
      );
      await swarm.store.update((view) => {
        const worker = view.nodes.get('w2');
        assert.ok(worker?.description !== undefined);
        const description = { ...worker.description, logFormat: THIRD_FORMAT };
        return [{ kind: 'put', object: { ...worker, description } }];
      });
      await swarm.skep('service', 'scale', '--detach', 'db=2');
      await update(swarm, '--env-add', 'A=1');
      await swarm.skep('service', 'rollback', '--detach', 'db');
      const view = swarm.store.view();
      // The check of a follower, before it forwards a request.
      requireKnownRequest(view, 'service', { spec: view.servicesBy.named('db')[0]?.spec });
      const added = await swarm.refused('service', 'update', '--publish-add', '127.0.0.1:83:80', 'db');
      assert.match(added, /runs an earlier version/);
    }));

  it('does not push a public port from the number that the swarm chose to the next', () => {
    const chosen: Service = {
      ...serviceWith('80'),
      endpoint: { mode: 'vip', vips: [], ports: parsePublish('30000:80') },
    };
    assert.throws(() => requireNoOpenTwin(chosen, specWith('80', '127.0.0.1:30000:80')), /would stay open/);
    for (const ports of [['127.0.0.1::80'], ['127.0.0.1:30000:80'], ['80', '127.0.0.1:81:80']])
      requireNoOpenTwin(chosen, specWith(...ports));
  });

  it('is like a domain, which warns once about an allowed range with host bits', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('db', '--domain', 'db.example.com:80');
      assert.match(await update(swarm, '--domain-allow-add', '10.0.0.7/24'), /all of 10\.0\.0\.0\/24/);
      assert.doesNotMatch(await update(swarm, '--domain-allow-add', '10.1.0.7'), /all of/);
    }));

  it('is refused if nobody can reach it, or if another service has its number', () =>
    withWebSwarm({}, async (swarm) => {
      assert.match(
        await refusedCreate(swarm, '-p', 'target=80,host_ip=::1,allow=10.0.0.1'),
        /no allowed client/,
      );
      await swarm.create('db', '-p', '127.0.0.1:81:80', '-p', '[::1]:81:80');
      assert.deepEqual(portsOf(swarm), ['published=81,target=80,host_ip=127.0.0.1,host_ip=::1']);
      assert.match(await refusedCreate(swarm, '-p', '10.0.0.1:81:80'), /even on different host addresses/);
    }));

  it('has a warning on an address that NAT replaces', () => {
    const hostRoutes = ['10.0.0.0/24'];
    const behindNat = { dataPathAddress: '203.0.113.11', hostRoutes };
    return withWebSwarm({ w1: { dataPathAddress: '10.0.0.5', hostRoutes }, w2: behindNat }, async (swarm) => {
      await swarm.create('db');
      assert.equal(await update(swarm, '--publish-add', '10.0.0.5:81:80'), '');
      assert.match(await update(swarm, '--publish-add', '203.0.113.11:82:90'), /behind NAT/);
    });
  });

  it('follows its label, which must have an effect', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('db', '-p', '81:80', '--label', 'skep.port.81=host_ip=127.0.0.1');
      await update(swarm, '--label-add', 'skep.port.81=host_ip=10.0.0.1');
      await update(swarm, '--label-rm', 'skep.port.81');
      assert.deepEqual(portsOf(swarm), ['10.0.0.1:81:80']);
      assert.match(await update(swarm, '--label-add', 'skep.port.81=public'), /becomes public/);
      // That another port has the same restriction makes no difference.
      await update(swarm, '--publish-add', '127.0.0.1:83:80');
      const narrowed = await swarm.refused('service', 'update', '--publish-add', '127.0.0.1:81:80', 'db');
      assert.match(narrowed, /label "skep\.port\.81" says otherwise/);
      for (const label of [
        'skep.port.80=allow=::1',
        'skep.ports.82=allow=::1',
        'skep.port.82=',
        'skep.port.82=::1',
      ])
        assert.match(await refusedCreate(swarm, '-p', '82:80', '--label', label), /the label/);
      const misplaced = ['-p', '82:80', '--container-label', 'skep.port.82=allow=::1'];
      assert.match(await refusedCreate(swarm, ...misplaced), /no effect on a container/);
    }));

  const stored = serviceWith('8080:80', '127.0.0.1:8081:80', '127.0.0.1:5432:5432', '10.0.0.1:53:53/udp');
  const sent = specWith('8081:80', '8080:80', '5433:5432', '53:5353/udp', '90:90');
  const kept = ['127.0.0.1:8081:80', '8080:80', '127.0.0.1:5433:5432', '10.0.0.1:53:5353/udp', '90:90'];

  it("stays private when Docker's client changes its numbers", () => {
    const body = fieldsOf(JSON.parse(JSON.stringify(serviceSpecJson(sent))));
    assert.deepEqual(texts(parseServiceUpdate(body, stored).spec.endpoint.ports), kept);
  });

  it('stays private when the client of 0.3.0 does', () => {
    const request = { reference: stored.id, version: 0, rollback: false, spec: sent };
    const client = { format: THIRD_FORMAT, isForwarded: false };
    const { spec } = completeRequest(viewOf(stored), 'service', request, client)
      .request as UpdateServiceRequest;
    assert.deepEqual(texts(spec?.endpoint.ports), kept);
  });

  it('is hidden from nodes of 0.3.0, also before the allocator has seen the restriction', () => {
    const { ports } = specWith('8080:80', '8081:80').endpoint;
    const behind: Service = { ...stored, endpoint: { mode: 'vip', vips: [], ports } };
    const item = networkItems(viewOf(behind)).get(`balancer/${stored.id}`);
    assert.ok(item?.kind === 'balancer');
    assert.deepEqual([texts(item.ports), texts(item.privatePorts)], [['8080:80'], ['127.0.0.1:8081:80']]);
  });
});

it('a port that an automatic rollback would need is closed, but not free for containers', () => {
  const { spec, ...moved } = serviceWith('8011:80');
  const usedPortsWith = (state: Partial<Service>) => {
    const updated: Service = {
      ...moved,
      spec: { ...spec, update: { ...spec.update, failureAction: 'rollback' } },
      previousSpec: specWith('8010:80'),
      endpoint: { mode: 'vip', vips: [], ports: spec.endpoint.ports },
      ...state,
    };
    const item = networkItems(viewOf(updated)).get(`balancer/${updated.id}`);
    assert.ok(item?.kind === 'balancer');
    assert.deepEqual(texts(item.ports), ['8011:80']);
    return swarmPorts({ peers: [], networks: [], balancers: [item], backends: [] }, 'n1').map(
      ({ hostPort }) => hostPort,
    );
  };
  assert.deepEqual(usedPortsWith({ unproven: 'spec' }), [8011, 8010]);
  assert.deepEqual(usedPortsWith({}), [8011]);
});

it('a port of the swarm is refused on all addresses if the nodes need it, and otherwise gets a warning', () => {
  const check = (port: string, ...before: readonly string[]) =>
    checkSwarmPorts(viewOf(), specWith(port), specWith(...before)).join();
  for (const port of ['2377:80', '2378:80', '4789:80/udp'])
    assert.throws(() => check(port), /nodes use port/);
  assert.throws(() => check('2377:80', '127.0.0.1:2377:80'), /nodes use port/);
  for (const port of ['7946:80', '4790:80/udp', '127.0.0.1:2377:80'])
    assert.match(check(port), /may get that/);
  assert.equal(check('4789:80'), '');
  assert.equal(check('2377:81', '2377:80'), '');
});

it('a port of the swarm is refused at the address where the nodes use it', () => {
  const manager = { address: '10.0.0.5:2377' } as never;
  const view = viewOf(
    node('m', { manager, description: { dataPathAddress: '10.1.0.5' } }),
    node('w', { description: { dataPathAddress: '10.1.0.6' } }),
  );
  const check = (port: string, ...before: readonly string[]) =>
    checkSwarmPorts(view, specWith(port), specWith(...before)).join();
  for (const port of ['10.0.0.5:2377:80', '10.0.0.0/24:2378:80', '10.1.0.6:4789:80/udp'])
    assert.throws(() => check(port), /nodes use port/, port);
  assert.throws(() => check('10.0.0.5:2377:80', '127.0.0.1:2377:80'), /nodes use port/);
  for (const port of ['10.1.0.6:2377:80', '10.0.0.5:4789:80/udp']) assert.match(check(port), /may get that/);
});
