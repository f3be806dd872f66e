import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { BLANK_INGRESS } from '../../../lib/ingress/ingress.ts';
import { portChanges } from '../../../lib/ingress/version-ports.ts';
import { sampleService } from '../../manager/store/store-samples.ts';

type Ports = Readonly<Record<string, number>>;

const { spec } = sampleService('web', 'web');

function withDomains(ports: Ports): ServiceSpec {
  const routes = Object.entries(ports).map(([host, port]) => ({ host, path: '', port }));
  return { ...spec, ingress: { ...BLANK_INGRESS, routes } };
}

const CASES: Readonly<Record<string, readonly [before: Ports, after: Ports, ownPorts: Ports]>> = {
  'nothing changes': [{ a: 80 }, { a: 80 }, {}],
  'one of two ports changes': [{ a: 80, b: 81 }, { a: 80, b: 91 }, { 91: 81 }],
  'a domain gets a port of its own': [{ a: 80, b: 80 }, { a: 80, b: 81 }, { 81: 80 }],
  'the only domain is renamed too': [{ a: 80 }, { b: 90 }, { 90: 80 }],
  'a domain with a new port is added': [{ a: 80 }, { a: 80, b: 81 }, {}],
  'two ports become one': [
    { a: 80, admin: 81 },
    { a: 90, admin: 90 },
    { a: 80, admin: 81 },
  ],
  'two ports are swapped': [
    { a: 80, admin: 81 },
    { a: 81, admin: 80 },
    { a: 80, admin: 81 },
  ],
  'a new domain shares a changed port': [{ a: 80, admin: 81 }, { a: 80, admin: 91, b: 91 }, { admin: 81 }],
};

describe('the ports of a task of the earlier version', () => {
  for (const [name, [before, after, expected]] of Object.entries(CASES)) {
    it(`when ${name}`, () => {
      const ownTargets = portChanges(withDomains(after), withDomains(before));
      assert.deepEqual(
        Object.fromEntries(ownTargets.map(({ route, port, ownPort }) => [route ?? port, ownPort])),
        expected,
      );
    });
  }

  it('when labels change the port and the protocol', () => {
    const labelled = (port: string, scheme: string) => ({
      ...spec,
      labels: {
        'traefik.enable': 'true',
        'traefik.http.routers.r.rule': 'Host(`a.test`)',
        'traefik.http.services.r.loadbalancer.server.port': port,
        'traefik.http.services.r.loadbalancer.server.scheme': scheme,
      },
    });
    assert.deepEqual(portChanges(labelled('443', 'https'), labelled('80', 'http')), [
      { port: 443, protocol: 'https', ownPort: 80, ownProtocol: 'http' },
    ]);
  });
});
