import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { PortAccess } from '../../../lib/domain/objects.ts';
import {
  type ExposureFacts,
  encryptionFinding,
  exposureFindings,
} from '../../../lib/host-check/exposure-check.ts';
import type { PortHolder } from '../../../lib/host-check/host-facts.ts';
import { allListeningSockets } from '../../../lib/host-check/machine-texts.ts';
import { DEFAULT_PORTS } from '../../../lib/network/ports.ts';

const OWN = { hostname: 'a', address: '203.0.113.1' };
const eth0 = (...addresses: string[]) => addresses.map((address) => ({ link: 'eth0', address }));
const MACHINE: ExposureFacts = {
  ...{ addresses: eth0(OWN.address), defaultLink: 'eth0', advertised: [OWN.address], own: OWN },
  hasPeers: true,
  ...{ ports: DEFAULT_PORTS, sockets: [], listeners: [], services: [], containers: [] },
};

function socket(program: string, port: number, changes: Partial<PortHolder> = {}): PortHolder {
  return {
    protocol: 'tcp',
    port,
    address: '0.0.0.0',
    pid: 1,
    program,
    isSkep: program === 'skepd',
    ...changes,
  };
}

function published(service: string, publishedPort: number, targetPort: number, access?: PortAccess) {
  const port = { protocol: 'tcp', publishMode: 'ingress', publishedPort, targetPort } as const;
  return { service, port: { ...port, ...(access && { access }) } };
}

/** Returns the lines after the one that names the addresses. */
function found(changes: Partial<ExposureFacts>): readonly string[] {
  return exposureFindings({ ...MACHINE, ...changes })
    .slice(1)
    .map(({ state, text }) => `${state}: ${text}`);
}

describe('the ports that the internet sees', () => {
  it('are information, except for a database that everybody can reach', () => {
    const services = [
      ...[8080, 8081].map((port) => published('web', port, 80)),
      published('db', 15432, 5432),
      published('local', 5432, 5432, { addresses: ['127.0.0.1'], clients: [] }),
      published('office', 3306, 3306, { addresses: [], clients: ['198.51.100.0/24'] }),
    ];
    const ports = [{ protocol: 'tcp', hostAddress: '', hostPort: 6379, containerPort: 6379 }] as const;
    const containers = [
      { name: 'cache', ports },
      { name: 'hidden', ports: [{ ...ports[0], hostAddress: '127.0.0.1', hostPort: 6380 }] },
    ];
    assert.deepEqual(found({ services, containers }), [
      'worse: 6379/tcp on 203.0.113.1, to everybody: container cache, on the usual port of Redis',
      'fine: 8080-8081/tcp on 203.0.113.1, to everybody: service web',
      'worse: 15432/tcp on 203.0.113.1, to everybody: service db, on the usual port of PostgreSQL',
      'fine: 3306/tcp on 203.0.113.1, to 198.51.100.0/24: service office',
    ]);
  });

  it('come with advice that keeps the protocol, and replaces a port that the swarm has chosen', () => {
    const advice = (...services: ExposureFacts['services']) =>
      exposureFindings({ ...MACHINE, services })[1]?.remedy ?? '';
    const cache = published('cache', 11211, 11211);
    assert.match(
      advice({ ...cache, port: { ...cache.port, protocol: 'udp' } }),
      /11211\/udp cache;.*11211\/udp in its/,
    );
    assert.match(
      advice({ ...cache, port: { ...cache.port, publishMode: 'host' } }),
      /mode=host.*write host_ip:/,
    );
    assert.match(
      advice(
        published('db', 30000, 5432),
        published('db', 5433, 5432, { addresses: ['10.0.0.1'], clients: [] }),
      ),
      /--publish-rm 5432\/tcp --publish-add 127.0.0.1:30000:5432 --publish-add 10.0.0.1:5433:5432 db;/,
    );
  });

  it('name the purpose of each socket, on the addresses that it listens on', () => {
    const sockets = [
      socket('sshd', 22, { address: '::' }),
      socket('haproxy', 443),
      socket('skepd', 8443),
      socket('postgres', 5432, { address: '127.0.0.1' }),
      socket('skepd', 40000, { protocol: 'udp' }),
    ];
    const listeners = [{ port: 8443, use: 'dashboard' }];
    assert.deepEqual(found({ sockets, listeners, addresses: eth0(OWN.address, '2001:db8::1', '10.0.0.1') }), [
      'fine: 22/tcp on 203.0.113.1, 2001:db8::1, to everybody: the program sshd',
      'fine: 443/tcp on 203.0.113.1, to everybody: the domains of services',
      'fine: 8443/tcp on 203.0.113.1, to everybody: the dashboard, with TLS and a login',
    ]);
  });

  it('leave out the ports that encryption closes', () => {
    const sockets = [socket('skepd', 2377), socket('skepd', 7946), socket('', 4789, { protocol: 'udp' })];
    assert.match(found({ sockets }).join('\n'), /2377,7946\/tcp.*\nworse: 4789\/udp/);
    assert.doesNotMatch(found({ sockets, hasPeers: false }).join(), /4789/);
    assert.match(
      found({ sockets, own: { ...OWN, encryptionStage: 'required' } }).join('\n'),
      /^fine: 2377\/tcp.*$/,
    );
  });

  it('include those of the private address behind one-to-one NAT', () => {
    const behindNat = {
      addresses: eth0('10.0.0.5'),
      services: [published('db', 5432, 5432, { addresses: ['10.0.0.5'], clients: [] })],
    };
    assert.match(found(behindNat).join(), /^worse: 5432\/tcp on 203.0.113.1, to everybody/);
    const services = [published('web', 80, 80, { addresses: [OWN.address], clients: [] })];
    assert.match(found({ ...behindNat, services }).join(), /^worse: 80\/tcp .* arrive at 10.0.0.5$/);
    assert.deepEqual(found({ ...behindNat, advertised: ['10.0.0.5'] }), []);
  });

  it('come from both tables of /proc/net', () => {
    const addresses = [
      '0100007F',
      '0'.repeat(32),
      'B80D0120000000000000000001000000',
      `${'0'.repeat(16)}FFFF0000017100CB`,
    ];
    const table = addresses.map((address) => `0: ${address}:0016 0:0000 0A 0:0 0:0 0 0 0 77`).join('\n');
    assert.deepEqual(
      allListeningSockets(table, 'tcp').map(({ address }) => address),
      ['127.0.0.1', '::', '2001:db8::1', '203.0.113.1'],
    );
  });
});

it('traffic between nodes is a warning if it is not encrypted and one of them is public', () => {
  const inside = { hostname: 'b', address: '10.0.0.2' };
  assert.equal(encryptionFinding(inside, [OWN], true).remedy, 'skep swarm update --encrypt');
  assert.equal(encryptionFinding(inside, [inside], true).state, 'fine');
  const stateAt = (encryptionStage: string, hasWireguard = true) =>
    encryptionFinding({ ...OWN, encryptionStage }, [OWN], hasWireguard).state;
  assert.deepEqual(
    [stateAt('accepted'), stateAt('required'), stateAt('required', false)],
    ['worse', 'fine', 'fails'],
  );
});
