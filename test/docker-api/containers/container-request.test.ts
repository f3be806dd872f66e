import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseContainer } from '../../../docker-api/containers/container-request.ts';
import { fieldsOf } from '../../../docker-api/json/fields.ts';
import type { LocalContainerSpec } from '../../../lib/domain/local-container.ts';
import { NO_HEALTH_CHECK } from '../../../lib/services/health-check.ts';
import { refusal } from '../../harness/refusal.ts';

function read(body: object): LocalContainerSpec {
  return parseContainer('web', fieldsOf({ Image: 'box', ...body }), () => undefined);
}

/** A request body, and the expected part of the specification. */
const CASES: readonly (readonly [
  what: string,
  body: object,
  get: (spec: LocalContainerSpec) => unknown,
  expected: unknown,
])[] = [
  [
    'a command',
    { Cmd: ['a', 'b'] },
    ({ container }) => [container.command, container.args],
    [[], ['a', 'b']],
  ],
  [
    'an entrypoint',
    { Entrypoint: 'x', Cmd: ['a'] },
    ({ container }) => [container.command, container.args],
    [['x'], ['a']],
  ],
  [
    'no entrypoint',
    { Entrypoint: [''], Cmd: ['a', 'b'] },
    ({ container }) => [container.command, container.args],
    [['a', 'b'], []],
  ],
  [
    'an empty list as the entrypoint',
    { Entrypoint: [], Cmd: ['a', 'b'] },
    ({ container }) => [container.command, container.args],
    [['a', 'b'], []],
  ],
  [
    'null, which means the entrypoint of the image',
    { Entrypoint: null, Cmd: ['a'] },
    ({ container }) => [container.command, container.args],
    [[], ['a']],
  ],
  ['variables', { Env: ['A=b', 'GONE'] }, ({ container }) => container.env, ['A=b', 'GONE']],
  [
    'links in all forms of Docker',
    { HostConfig: { Links: ['db', 'db:data', '/db:/web/old'] } },
    ({ links }) => links,
    ['db:db', 'db:data', 'db:old'],
  ],
  [
    'a MAC address for a network, as since API 1.44',
    { NetworkingConfig: { EndpointsConfig: { default: { MacAddress: '02:42:ac:11:00:09' } } } },
    ({ macAddress }) => macAddress,
    '02:42:ac:11:00:09',
  ],
  ['a stop timeout of zero', { StopTimeout: 0 }, ({ container }) => container.stopGracePeriodMs, 0],
  ['memory', { HostConfig: { Memory: 64_000_000 } }, ({ limits }) => limits, { memoryBytes: 64_000_000 }],
  [
    'processors',
    { HostConfig: { NanoCpus: 500_000_000 } },
    ({ limits }) => limits,
    { nanoCpus: 500_000_000 },
  ],
  ['no limit of processes', { HostConfig: { PidsLimit: -1 } }, ({ limits }) => limits, {}],
  [
    'zero values of Go',
    { HostConfig: { Memory: 0, CapAdd: null, Devices: [], NetworkMode: 'default' } },
    ({ limits, network }) => [limits, network],
    [{}, 'bridge'],
  ],
  [
    'a restart policy',
    { HostConfig: { RestartPolicy: { Name: 'on-failure', MaximumRetryCount: 3 } } },
    ({ restart }) => restart,
    { name: 'on-failure', maxRetries: 3 },
  ],
  [
    'a capability',
    { HostConfig: { CapAdd: ['net_admin'] } },
    ({ container }) => container.capabilityAdd,
    ['CAP_NET_ADMIN'],
  ],
  [
    'a capability that is added and dropped',
    { HostConfig: { CapAdd: ['net_admin'], CapDrop: ['NET_ADMIN'] } },
    ({ container }) => container.capabilityAdd,
    ['CAP_NET_ADMIN'],
  ],
  [
    'a seccomp profile as text',
    { HostConfig: { SecurityOpt: ['seccomp={"defaultAction": "SCMP_ACT_ALLOW"}', 'label=disable'] } },
    ({ container }) => container.seccompProfile,
    '{"defaultAction":"SCMP_ACT_ALLOW"}',
  ],
  [
    'a device',
    {
      HostConfig: {
        Devices: [{ PathOnHost: '/dev/net/tun', PathInContainer: '/dev/net/tun', CgroupPermissions: 'rw' }],
      },
    },
    ({ container }) => container.devices?.mappings,
    [{ pathOnHost: '/dev/net/tun', pathInContainer: '/dev/net/tun', permissions: 'rw' }],
  ],
  [
    'a log driver',
    { HostConfig: { LogConfig: { Type: 'json-file', Config: { 'max-size': '1m' } } } },
    ({ container }) => container.logDriver,
    { name: 'json-file', options: { 'max-size': '1m' } },
  ],
  [
    'a bind',
    { HostConfig: { Binds: ['/a:/b:ro'] } },
    ({ container }) => container.mounts,
    [{ kind: 'bind', source: '/a', target: '/b', readOnly: true, createMountpoint: true }],
  ],
  [
    'a named volume at the path of an anonymous one',
    { Volumes: { '/data': {} }, HostConfig: { Mounts: [{ Type: 'volume', Source: 'db', Target: '/data' }] } },
    ({ container }) => container.mounts,
    [{ kind: 'volume', source: 'db', target: '/data', readOnly: false }],
  ],
  [
    'two anonymous volumes at one path',
    {
      Volumes: { '/data': {} },
      HostConfig: { Mounts: [{ Type: 'volume', Target: '/data', ReadOnly: true }] },
    },
    ({ container }) => container.mounts,
    [{ kind: 'volume', source: '', target: '/data', readOnly: true }],
  ],
  [
    'published ports',
    {
      HostConfig: {
        PortBindings: {
          '80/tcp': [{ HostIp: '', HostPort: '8080' }],
          '53/udp': [{ HostIp: '::1', HostPort: '' }],
        },
      },
    },
    ({ ports }) =>
      ports.map(({ protocol, hostAddress, hostPort, containerPort }) => [
        protocol,
        hostAddress,
        hostPort,
        containerPort,
      ]),
    [
      ['tcp', '', 8080, 80],
      ['udp', '::1', 0, 53],
    ],
  ],
  [
    'a network with names and an address',
    {
      HostConfig: { NetworkMode: 'n' },
      NetworkingConfig: {
        EndpointsConfig: { n: { Aliases: ['db'], IPAMConfig: { IPv4Address: '10.1.0.5' } } },
      },
    },
    ({ network, networks }) => [network, networks],
    ['n', [{ network: 'n', aliases: ['db'], address: '10.1.0.5' }]],
  ],
  [
    'links on a network with name resolution',
    { HostConfig: { NetworkMode: 'n', Links: ['bee:wax'] } },
    ({ network }) => network,
    'n',
  ],
  [
    'a health check',
    { Healthcheck: { Test: ['CMD', 'true'], Interval: 5_000_000_000 } },
    ({ container }) => [container.health?.test, container.health?.intervalMs],
    [['CMD', 'true'], 5_000],
  ],
  [
    'no health check',
    { Healthcheck: { Test: ['NONE'] } },
    ({ container }) => container.health?.test,
    ['NONE'],
  ],
];

describe('the body of POST /containers/create', () => {
  for (const [what, body, get, expected] of CASES) {
    it(`can contain ${what}`, () => assert.deepEqual(get(read(body)), expected));
  }

  it('inherits missing fields of the health check from the image', () => {
    const ofImage = { ...NO_HEALTH_CHECK, test: ['CMD', 'true'], intervalMs: 60_000, retries: 7 };
    const check = (Healthcheck: object) =>
      parseContainer('web', fieldsOf({ Image: 'box', Healthcheck }), () => undefined, ofImage).container
        .health;
    assert.deepEqual(check({ Interval: 5_000_000_000 }), { ...ofImage, intervalMs: 5_000 });
    assert.deepEqual(check({ Test: ['CMD', 'a'], Retries: 2 }), {
      ...ofImage,
      test: ['CMD', 'a'],
      retries: 2,
    });
    assert.deepEqual(check({ Test: ['NONE'] }), NO_HEALTH_CHECK);
    assert.equal(check({}), undefined);
  });

  it('is refused with the name of an unsupported field', () => {
    const refused = (body: object, message: RegExp) =>
      assert.throws(() => read(body), refusal('INVALID_ARGUMENT', message));
    refused({ Image: '' }, /the value is missing/);
    refused({ HostConfig: { Links: ['a:b:c'] } }, /^HostConfig.Links: "a:b:c": expected NAME or NAME:ALIAS/);
    refused({ HostConfig: { StorageOpt: { size: '1G' } } }, /^HostConfig.StorageOpt: not supported by Skep/);
    refused({ HostConfig: { Runtime: 'kata' } }, /unknown runtime "kata"/);
    refused({ HostConfig: { CpusetCpus: {} } }, /^HostConfig.CpusetCpus must be a single value/);
    refused({ HostConfig: { IpcMode: 'odd' } }, /^HostConfig.IpcMode: "odd"/);
  });
});
