import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type {
  FileReference,
  ServiceMode,
  ServiceSpec,
  TaskSpec,
  UpdatePolicy,
} from '../../lib/domain/objects.ts';
import { hashPassword } from '../../lib/ingress/password-hash.ts';
import { blankServiceSpec, blankTaskSpec } from '../../lib/services/blank-service.ts';

const WEB_SETTINGS = {
  ratePeriodMs: 60_000,
  requestHeaders: { items: [{ name: 'X-Hive', value: 'north' }] },
  login: 'http://guard:9091/verify',
  loginHeaders: { items: ['Remote-User'] },
  middlewares: { items: ['office'] },
  compress: true,
  protocol: 'h2c',
} as const;

const MIB = 1024 ** 2;
const RATES = [{ path: '/dev/sda', rate: 100 }];
const POLICY: UpdatePolicy = {
  ...{ parallelism: 2, delayMs: 1_000, failureAction: 'continue', monitorMs: 2_000, maxFailureRatio: 0.5 },
  ...{ order: 'start-first', deadlineMs: 3_600_000 },
};
const FILE: FileReference = { name: 'file', target: 'file', uid: '1', gid: '2', mode: 0o400 };

/** Sorted by source, as `docker service update` sorts them. */
const MOUNTS: ContainerSpec['mounts'] = [
  { kind: 'tmpfs', target: '/tmp', readOnly: false, sizeBytes: MIB, mode: 0o700, options: 'exec' },
  {
    ...{ kind: 'bind', source: '/srv/files', target: '/files', readOnly: true, propagation: 'rprivate' },
    ...{ recursive: 'writable', relabel: 'shared', createMountpoint: true },
  },
  {
    ...{ kind: 'volume', source: 'shared', target: '/data', readOnly: false, noCopy: true, subpath: 'web' },
    driver: { name: 'local', options: { type: 'tmpfs', device: 'tmpfs' } },
  },
];

const CONTAINER: Omit<ContainerSpec, 'image'> = {
  ...{ command: ['/bin/hello-web'], args: ['-v'], env: ['A=1'], labels: { a: '1' }, workdir: '/', user: '1' },
  ...{
    hostname: 'web',
    hosts: ['10.9.9.9 db'],
    dns: ['10.9.9.53'],
    dnsSearch: ['test'],
    dnsOptions: ['ndots:2'],
  },
  ...{
    stopSignal: 'SIGINT',
    stopGracePeriodMs: 1_000,
    readOnlyRoot: true,
    init: true,
    tty: true,
    openStdin: true,
  },
  ...{ capabilityAdd: ['CAP_NET_ADMIN'], capabilityDrop: ['CAP_CHOWN'], groups: ['2'], mounts: MOUNTS },
  ...{ ulimits: [{ name: 'nofile', soft: 100, hard: 200 }], sysctls: { 'net.core.somaxconn': '100' } },
  ...{ oomScoreAdj: 5, shmSizeBytes: MIB, noNewPrivileges: true, seccompProfile: 'unconfined' },
  health: {
    ...{ test: ['CMD', 'true'], intervalMs: 1_000, timeoutMs: 2_000, retries: 2, startPeriodMs: 3_000 },
    ...{ startIntervalMs: 500, onUnhealthy: 'drop' },
  },
  devices: {
    mappings: [{ pathOnHost: '/dev/fuse', pathInContainer: '/dev/fuse', permissions: 'rw' }],
    rules: ['c 1:3 r'],
  },
  controlGroup: {
    ...{ cpuShares: 100, cpusetCpus: '0', cpusetMems: '0', memorySwapBytes: 128 * MIB, memorySwappiness: 1 },
    ...{ oomKillDisable: true, blockWeight: 100 },
    ...{ readBytesPerSecond: RATES, writeBytesPerSecond: RATES },
    ...{ readOperationsPerSecond: RATES, writeOperationsPerSecond: RATES },
  },
  logDriver: { name: 'json-file', options: { 'max-file': '2' } },
  apparmorProfile: 'unconfined',
  selinux: {
    user: 'system_u',
    role: 'system_r',
    type: 'container_t',
    level: 's0',
    fileType: 'container_file_t',
  },
  secrets: { items: [{ ...FILE, onChange: 'signal', signal: 'SIGHUP' }] },
  configs: { items: [{ ...FILE, target: '/file' }] },
};

/** No node satisfies this, so the tasks need none of the devices, folders and security modules that they name. */
const NOWHERE = { constraints: ['node.labels.place==nowhere'], maxReplicasPerNode: 0 };

function serviceOf(
  name: string,
  mode: ServiceMode,
  task: Partial<TaskSpec>,
  rest: Partial<ServiceSpec>,
): ServiceSpec {
  const blank = blankServiceSpec(name, mode, '');
  return { ...blank, task: { ...blank.task, placement: NOWHERE, ...task }, ...rest };
}

function fullService(image: string): ServiceSpec {
  const limits = { nanoCpus: 1e9, memoryBytes: 64 * MIB, pids: 100 };
  const sidecar = { ...blankTaskSpec(image).container, mounts: MOUNTS.slice(0, 2) };
  const task: TaskSpec = {
    container: { ...CONTAINER, image },
    limits,
    reservations: { memoryBytes: 8 * MIB, generic: { items: [{ kind: 'gpu', count: 1 }] } },
    restart: { condition: 'on-failure', delayMs: 1_000, maxAttempts: 3, windowMs: 60_000 },
    placement: {
      ...{ ...NOWHERE, maxReplicasPerNode: 9, strategy: 'spread' },
      ...{ affinity: { rules: ['service==fixed'] }, antiAffinity: { rules: ['service==job'] } },
      preferences: {
        spread: ['node.labels.zone'],
        bounds: { items: [{ property: 'node.labels.zone', maxSkew: 1, soft: true }] },
      },
    },
    networks: [{ target: 'net', aliases: ['www'], vip: '10.1.0.100', vip6: 'fd00:1::100' }],
    drainMs: 1_000,
    forceUpdate: 1,
    sidecars: {
      items: [
        {
          name: 'side',
          container: sidecar,
          limits,
          reservations: { memoryBytes: 8 * MIB },
          startsAfter: true,
        },
      ],
    },
  };
  return serviceOf('full', { kind: 'replicated', replicas: 2 }, task, {
    ...{
      labels: { a: '1' },
      update: POLICY,
      rollback: POLICY,
      minAvailable: '1',
      rebalance: 'auto',
      priority: 5,
    },
    endpoint: {
      mode: 'vip',
      ports: [
        {
          protocol: 'tcp',
          targetPort: 80,
          publishedPort: 8080,
          publishMode: 'ingress',
          policy: 'source-hash',
          access: { addresses: ['0.0.0.0/0'], clients: ['0.0.0.0/1', '128.0.0.0/1'] },
        },
      ],
    },
    updateGroup: 'members',
    onPartition: { action: 'wait', waitMs: 60_000 },
    dependsOn: { items: [{ service: 'fixed', condition: 'started' }] },
  });
}

function webService(container: ContainerSpec): ServiceSpec {
  return serviceOf(
    'web',
    { kind: 'replicated', replicas: 2 },
    { container },
    {
      update: POLICY,
      ingress: {
        routes: [
          { host: 'web.test', path: '/api', port: 80, stripPath: true },
          { host: 'web.test', path: '/health', port: 80, exactPath: true },
          {
            ...{ host: 'web.test', path: '/admin', port: 81, priority: 7, rewrite: '/v2' },
            settings: {
              ...WEB_SETTINGS,
              ...{ plainHttp: true, allowed: ['10.1.0.0/16'], rateLimit: 2, stickyCookie: 'admin' },
              responseTimeoutMs: 9_000,
              users: [{ name: 'queen', passwordHash: hashPassword('queen', 'jelly') }],
              headers: [{ name: 'Cache-Control', value: 'private, no-store' }],
            },
          },
        ],
        ...{ redirects: ['www.web.test'], plainHttp: true, allowed: ['10.0.0.0/8'], rateLimit: 10 },
        ...WEB_SETTINGS,
        ...{ stickyCookie: 'task', responseTimeoutMs: 5_000, maintenance: true },
        users: [{ name: 'bee', passwordHash: hashPassword('bee', 'honey') }],
        headers: [{ name: 'X-Frame-Options', value: 'DENY' }],
      },
      release: {
        kind: 'canary',
        steps: [10, 50],
        pauseMs: 1_000,
        promote: 'manual',
        successRate: 95,
        latencyMs: 500,
      },
      autoscale: { minReplicas: 1, maxReplicas: 9, requests: 10, connections: 10 },
    },
  );
}

/**
 * Returns services that together use every setting, in an order in which they can be created. They need the network
 * `net` with 10.1.0.0/24 and fd00:1::/64, and a secret and a config `file`. Only `migrated` runs, with `command`.
 */
export function servicesWithEverySetting(image: string, command: readonly string[]): readonly ServiceSpec[] {
  const { container } = blankTaskSpec(image);
  const one = { kind: 'replicated', replicas: 1 } as const;
  const controlGroup = {
    ...{ cpuQuotaUs: 50_000, cpuPeriodUs: 100_000, readBytesPerSecond: [], writeBytesPerSecond: [] },
    ...{ readOperationsPerSecond: [], writeOperationsPerSecond: [] },
  };
  const ofHost = { privileged: true, pidMode: 'host', ipcMode: 'host', utsMode: 'host', usernsMode: 'host' };
  const resources = { nanoCpus: 1e8, memoryBytes: 64 * MIB };
  const deployCommand = { command, timeoutMs: 60_000 };
  return [
    serviceOf(
      'fixed',
      one,
      {
        container: { ...container, ...ofHost, controlGroup, selinux: { disabled: true } },
        networks: [{ target: 'net', aliases: [], address: '10.1.0.101', address6: 'fd00:1::101' }],
      },
      {},
    ),
    serviceOf(
      'job',
      { kind: 'replicated-job', replicas: 4, maxConcurrent: 2 },
      {
        container: { ...container, imagePolicy: 'always' },
        restart: { condition: 'none', delayMs: 0, maxAttempts: 0, windowMs: 0 },
      },
      {
        schedule: {
          ...{ cron: '0 3 29 2 *', timeZone: 'Europe/Berlin', overlap: 'replace' },
          ...{ deadlineMs: 60_000, timeoutMs: 120_000, history: 3 },
        },
      },
    ),
    fullService(image),
    webService(container),
    serviceOf(
      'green',
      one,
      { container, limits: resources, reservations: resources },
      {
        update: POLICY,
        release: { kind: 'blue-green', steps: [], keepMs: 1_000 },
        autoscale: { minReplicas: 1, maxReplicas: 9, cpu: 70, memory: 80 },
      },
    ),
    serviceOf(
      'migrated',
      one,
      { container, placement: { ...NOWHERE, constraints: [] } },
      {
        deployCommands: { before: deployCommand, after: deployCommand },
      },
    ),
  ];
}
