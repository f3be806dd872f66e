import * as fc from 'fast-check';

import {
  type DrawnRequest,
  filters,
  labels,
  maybe,
  PROGRAMS,
  pathRequest,
  query,
  type RequestKind,
  randomFields,
} from './draws.ts';

const service = fc.constantFrom('s1', 's1', 's1', 's2', 's2', 'nosuch');

const containerSpec = randomFields<Readonly<Record<string, unknown>>>({
  Env: fc.constantFrom([], ['A=1', 'B=']),
  Labels: labels,
  Dir: fc.constantFrom('', '/tmp'),
  User: fc.constantFrom('', 'bee', '1000:1001'),
  Hostname: fc.constantFrom('', 'hive'),
  StopSignal: fc.constantFrom('SIGTERM', 'SIGINT'),
  StopGracePeriod: fc.constantFrom(2_000_000_000, 10_000_000_000),
  ReadOnly: fc.boolean(),
  Init: fc.boolean(),
  Hosts: fc.constantFrom([], ['10.0.0.9 db']),
  Mounts: fc.constantFrom([], [{ Type: 'volume', Source: 'v1', Target: '/data' }]),
  Healthcheck: fc.constantFrom({ Test: ['NONE'] }, { Test: ['CMD', 'true'], Interval: 5_000_000_000 }),
});

const taskSettings = randomFields<Readonly<Record<string, unknown>>>({
  Resources: fc.constantFrom({}, { Limits: { NanoCPUs: 500_000_000, MemoryBytes: 67_108_864 } }),
  RestartPolicy: fc.constantFrom({ Condition: 'none' }, { Condition: 'on-failure', MaxAttempts: 1 }),
  Placement: fc.constantFrom({}, { Constraints: ['node.role==manager'] }, { Constraints: ['odd'] }),
  ForceUpdate: fc.constantFrom(0, 1),
});

const settings = randomFields<Readonly<Record<string, unknown>>>({
  Labels: labels,
  UpdateConfig: fc.constantFrom(
    { Parallelism: 0 },
    { Parallelism: 2, Order: 'start-first' },
    { Order: 'odd' },
  ),
  EndpointSpec: fc.constantFrom({ Mode: 'vip' }, { Mode: 'dnsrr' }, { Mode: 'odd' }),
});

const mode = fc.constantFrom<object>(
  { Replicated: { Replicas: 1 } },
  { Replicated: { Replicas: 2 } },
  { Replicated: { Replicas: 0 } },
  { Replicated: {} },
  { Global: {} },
);

const taskTemplate = fc.tuple(containerSpec, taskSettings).map(([inner, others]) => ({
  ContainerSpec: { Image: 'box', Command: ['sh', '-c', PROGRAMS.lasts], ...inner },
  ...others,
}));

const change = (changes: string, body: object): DrawnRequest => ({
  method: 'POST',
  path: `/services/${changes}/update?version={version}`,
  changes,
  body,
  settles: true,
});

/** Requests about services. */
export const SERVICES: Readonly<Record<string, RequestKind>> = {
  'service create': {
    weight: 4,
    request: fc
      .tuple(fc.constantFrom('s1', 's2', 's2', '', 's 3'), taskTemplate, mode, settings)
      .map(([Name, TaskTemplate, Mode, others]) => ({
        method: 'POST',
        path: '/services/create',
        body: { Name, TaskTemplate, Mode, ...others },
        settles: true,
      })),
  },
  'service inspect': {
    weight: 6,
    request: pathRequest(
      'GET',
      service.map((name) => `/services/${name}`),
    ),
  },
  'service list': {
    weight: 3,
    request: pathRequest(
      'GET',
      maybe(
        fc.constantFrom(
          { name: ['s1'] },
          { label: ['a'] },
          { mode: ['global'] },
          { id: ['nosuch'] },
          { odd: ['1'] },
        ),
      ).map((by) => `/services${query({ filters: by && filters(by) })}`),
    ),
  },
  'service update': {
    weight: 4,
    request: fc
      .tuple(service, maybe(taskTemplate), settings)
      .map(([name, TaskTemplate, others]) =>
        change(name, { ...(TaskTemplate && { TaskTemplate }), ...others }),
      ),
  },
  'service scale': {
    weight: 3,
    request: fc.tuple(service, mode).map(([name, Mode]) => change(name, { Mode })),
  },
  'service remove': {
    weight: 2,
    request: pathRequest(
      'DELETE',
      service.map((name) => `/services/${name}`),
      { settles: true },
    ),
  },
  'task list': {
    weight: 5,
    request: pathRequest(
      'GET',
      service.map((name) => {
        const by = filters({ service: [name], 'desired-state': ['running'] });
        return `/tasks${query({ filters: by })}`;
      }),
    ),
  },
};
