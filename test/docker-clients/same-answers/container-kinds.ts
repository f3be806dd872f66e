import * as fc from 'fast-check';

import {
  container,
  filters,
  flag,
  image,
  labels,
  maybe,
  PROGRAMS,
  pathRequest,
  query,
  type RequestKind,
  randomFields,
} from './draws.ts';

const hostConfig = randomFields<Readonly<Record<string, unknown>>>({
  RestartPolicy: fc.constantFrom(
    { Name: 'no' },
    { Name: 'on-failure', MaximumRetryCount: 1 },
    { Name: 'unless-stopped' },
  ),
  Binds: fc.constantFrom(['v1:/data'], ['v1:/data:ro', '/srv:/host'], ['v2:/deep/er']),
  Mounts: fc.constantFrom([], [{ Type: 'volume', Source: 'v2', Target: '/mounted' }]),
  NetworkMode: fc.constantFrom('n1', 'n1', 'n2', 'bridge', 'default', 'none', 'host', 'container:k1'),
  Memory: fc.constantFrom(0, 67_108_864),
  NanoCpus: fc.constantFrom(0, 500_000_000),
  PidsLimit: fc.constantFrom(0, 100),
  ReadonlyRootfs: fc.boolean(),
  AutoRemove: fc.boolean(),
  Tmpfs: fc.constantFrom({ '/t': '' }, { '/t': 'size=3M' }),
  CapAdd: fc.constantFrom(null, ['NET_ADMIN']),
  ExtraHosts: fc.constantFrom(null, ['db:10.0.0.9']),
  Dns: fc.constantFrom([], ['10.0.0.53']),
  ShmSize: fc.constantFrom(0, 1_048_576),
  Ulimits: fc.constantFrom(null, [{ Name: 'nofile', Soft: 100, Hard: 200 }]),
  LogConfig: fc.constantFrom(
    { Type: 'json-file', Config: {} },
    { Type: 'json-file', Config: { 'max-size': '1m' } },
    { Type: 'json-file', Config: { tag: '{{.Name}}', mode: 'non-blocking' } },
  ),
  PortBindings: fc.constantFrom({}, { '80/tcp': [{ HostIp: '', HostPort: '18080' }] }),
  Links: fc.constantFrom(null, ['k1:db'], ['k2']),
  Privileged: fc.boolean(),
  Runtime: fc.constantFrom('', 'runc'),
  VolumeDriver: fc.constantFrom('', 'local'),
  SecurityOpt: fc.constantFrom(null, ['no-new-privileges']),
});

const containerConfig = randomFields<Readonly<Record<string, unknown>>>({
  Env: fc.constantFrom([], ['A=1', 'B='], ['BARE']),
  Labels: labels,
  Tty: fc.boolean(),
  OpenStdin: fc.boolean(),
  Hostname: fc.constantFrom('', 'hive'),
  User: fc.constantFrom('', 'bee', '1000:1001'),
  WorkingDir: fc.constantFrom('', '/tmp'),
  StopSignal: fc.constantFrom('SIGTERM', 'SIGINT'),
  StopTimeout: fc.constantFrom(1, 2),
  ExposedPorts: fc.constantFrom({}, { '80/tcp': {} }),
  Volumes: fc.constantFrom({}, { '/anonymous': {} }),
  Healthcheck: fc.constantFrom({ Test: ['NONE'] }, { Interval: 5_000_000_000 }, { Test: ['CMD', 'true'] }),
  NetworkingConfig: fc.constantFrom(
    {},
    { EndpointsConfig: { n1: { Aliases: ['web'] } } },
    { EndpointsConfig: { n1: { IPAMConfig: { IPv4Address: '10.77.1.9' } } } },
    { EndpointsConfig: { n1: { Links: ['k1:db'] } } },
  ),
});

const program = fc.constantFrom(
  PROGRAMS.lasts,
  PROGRAMS.lasts,
  PROGRAMS.lasts,
  PROGRAMS.ends,
  PROGRAMS.fails,
);
const command = fc.oneof(
  { weight: 8, arbitrary: program.map((text) => ({ Cmd: ['sh', '-c', text] })) },
  {
    weight: 1,
    arbitrary: fc.constantFrom(
      {},
      { Cmd: ['nosuch'] },
      { Entrypoint: [], Cmd: ['true'] },
      { Entrypoint: [] },
      { Entrypoint: ['echo'], Cmd: ['x'] },
      { Entrypoint: ['true'] },
    ),
  },
);

/**
 * A program that ends immediately would restart forever and never reach a stable state, so only lasting programs get
 * this policy. The image `shop` runs the command in a shell, which ends.
 */
function withSteadyPolicy(
  Image: string,
  { Cmd }: { readonly Cmd?: readonly string[] },
  host: Readonly<Record<string, unknown>>,
) {
  const lasts = Image !== 'shop' && Cmd?.includes(PROGRAMS.lasts) === true;
  const { RestartPolicy, ...others } = host;
  const isForEver = (RestartPolicy as { readonly Name?: string } | undefined)?.Name === 'unless-stopped';
  return lasts || !isForEver ? host : others;
}

const containerFilters = fc.constantFrom(
  { label: ['a'] },
  { label: ['a=b'] },
  { status: ['running'] },
  { status: ['exited', 'created'] },
  { name: ['k1'] },
  { exited: ['0'] },
  { exited: ['3'] },
  { volume: ['v1'] },
  { network: ['n1'] },
  { ancestor: ['box'] },
  { before: ['k2'] },
  { since: ['k1'] },
  { publish: ['18080'] },
  { expose: ['80'] },
  { health: ['none'] },
  { status: ['odd'] },
);

/** Requests about containers. */
export const CONTAINERS: Readonly<Record<string, RequestKind>> = {
  'container create': {
    weight: 12,
    request: fc
      .tuple(container, image, command, containerConfig, hostConfig)
      .map(([name, Image, cmd, config, HostConfig]) => ({
        method: 'POST',
        path: `/containers/create?name=${name}`,
        body: { Image, ...config, ...cmd, HostConfig: withSteadyPolicy(Image, cmd, HostConfig) },
      })),
  },
  'container start': {
    weight: 12,
    request: pathRequest(
      'POST',
      container.map((name) => `/containers/${name}/start`),
      { settles: true },
    ),
  },
  'container inspect': {
    weight: 10,
    request: pathRequest(
      'GET',
      container.map((name) => `/containers/${name}/json`),
    ),
  },
  'container list': {
    weight: 5,
    request: pathRequest(
      'GET',
      fc
        .tuple(maybe(flag), maybe(containerFilters))
        .map(([all, by]) => `/containers/json${query({ all, filters: by && filters(by) })}`),
    ),
  },
  'container stop': {
    weight: 4,
    request: pathRequest(
      'POST',
      container.map((name) => `/containers/${name}/stop?t=3`),
    ),
  },
  'container restart': {
    weight: 3,
    request: pathRequest(
      'POST',
      container.map((name) => `/containers/${name}/restart?t=3`),
      { settles: true },
    ),
  },
  'container kill': {
    weight: 4,
    request: pathRequest(
      'POST',
      container.map((name) => `/containers/${name}/kill`),
    ),
  },
  'container signal': {
    weight: 2,
    request: pathRequest(
      'POST',
      fc
        .tuple(container, fc.constantFrom('TERM', 'SIGUSR1', '9', 'ODD'))
        .map(([name, signal]) => `/containers/${name}/kill?signal=${signal}`),
      { settles: true },
    ),
  },
  'container pause': {
    weight: 3,
    request: pathRequest(
      'POST',
      container.map((name) => `/containers/${name}/pause`),
    ),
  },
  'container unpause': {
    weight: 3,
    request: pathRequest(
      'POST',
      container.map((name) => `/containers/${name}/unpause`),
      { settles: true },
    ),
  },
  'container rename': {
    weight: 2,
    request: pathRequest(
      'POST',
      fc
        .tuple(container, fc.constantFrom('k3', 'k4', 'k1', '', '/'))
        .map(([name, to]) => `/containers/${name}/rename?name=${to}`),
    ),
  },
  'container update': {
    weight: 2,
    request: fc
      .tuple(
        container,
        fc.constantFrom(
          { Memory: 134_217_728, MemorySwap: -1 },
          { RestartPolicy: { Name: 'on-failure', MaximumRetryCount: 2 } },
          { PidsLimit: 50 },
          {},
        ),
      )
      .map(([name, body]) => ({ method: 'POST', path: `/containers/${name}/update`, body })),
  },
  'container wait': {
    weight: 2,
    request: pathRequest(
      'POST',
      fc
        .tuple(container, fc.constantFrom('', 'not-running', 'odd'))
        .map(([name, condition]) => `/containers/${name}/wait?condition=${condition}`),
    ),
  },
  'container remove': {
    weight: 5,
    request: pathRequest(
      'DELETE',
      fc
        .tuple(container, maybe(flag), maybe(flag), maybe(fc.constant('1')))
        .map(
          ([name, force, v, link]) =>
            `/containers/${name}${query({ force, v, link: force === '1' ? link : undefined })}`,
        ),
    ),
  },
  'container prune': {
    weight: 1,
    request: pathRequest(
      'POST',
      maybe(fc.constantFrom({ label: ['a'] }, { 'label!': ['a'] })).map(
        (by) => `/containers/prune${query({ filters: by && filters(by) })}`,
      ),
    ),
  },
  'container logs': {
    weight: 3,
    request: pathRequest(
      'GET',
      fc
        .tuple(container, flag, flag, maybe(fc.constantFrom('1', 'all')))
        .map(([name, stdout, stderr, tail]) => `/containers/${name}/logs${query({ stdout, stderr, tail })}`),
      { answer: 'frames' },
    ),
  },
  'container top': {
    weight: 1,
    request: pathRequest(
      'GET',
      container.map((name) => `/containers/${name}/top`),
      { answer: 'processes' },
    ),
  },
  'container changes': {
    weight: 2,
    request: pathRequest(
      'GET',
      container.map((name) => `/containers/${name}/changes`),
      { answer: 'changes' },
    ),
  },
  'container commit': {
    weight: 2,
    request: fc
      .tuple(
        container,
        fc.constantFrom(
          {},
          { Cmd: ['echo', 'kept'] },
          { Env: ['KEPT=1'], Labels: { kept: 'yes' }, User: 'bee' },
        ),
      )
      .map(([name, body]) => ({
        method: 'POST',
        path: `/commit?container=${name}&repo=kept&comment=why`,
        body,
      })),
  },
  'image inspect': {
    weight: 1,
    request: pathRequest(
      'GET',
      image.map((name) => `/images/${name}/json`),
    ),
  },
};
