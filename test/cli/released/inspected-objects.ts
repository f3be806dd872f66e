import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { LocalContainerMessage } from '../../../proto/messages.ts';
import { sampleContainer } from '../commands/container/sample-containers.ts';
import type { Answers } from '../daemon-double.ts';
import { sampleImage, sampleNode, sampleService, THEN_MS } from '../sample-objects.ts';

const FLAGS = {
  env: ['A=1'],
  label: ['a=b'],
  mount: ['type=volume,source=data,target=/data', 'type=tmpfs,target=/t', 'type=bind,source=/,target=/b'],
  publish: ['8080:80'],
  healthCmd: 'true',
  ulimit: ['nofile=10:20'],
  sysctl: ['net.core.somaxconn=9'],
  device: ['/dev/null'],
  cpuShares: '512',
  deviceReadBps: ['/dev/sda:1m'],
  user: 'nobody',
  workdir: '/data',
  hostname: 'web',
  stopSignal: 'SIGINT',
  logDriver: 'json-file',
  logOpt: ['max-size=1m'],
  capAdd: ['NET_ADMIN'],
  pid: 'host',
};

function fullService() {
  const service = sampleService({
    ...FLAGS,
    network: ['name=back,alias=db'],
    constraint: ['node.role==worker'],
    reserveMemory: '1m',
    limitMemory: '2m',
    limitCpu: '1',
    limitPids: '9',
  });
  const vips = [{ networkId: 'n1', address: '10.0.1.2', address6: 'fd00::2' }];
  return {
    ...service,
    previousSpec: service.spec,
    endpoint: { mode: 'vip' as const, ports: service.spec.endpoint.ports, vips },
    updateStatus: { state: 'completed' as const, startedAtMs: THEN_MS, completedAtMs: THEN_MS, message: 'm' },
  };
}

function fullNode() {
  const node = sampleNode('node1', 'h1', true);
  return { ...node, spec: { ...node.spec, labels: { zone: 'a' } } };
}

function fullContainer(fields: Partial<LocalContainerMessage>) {
  return sampleContainer(
    {
      health: 'healthy',
      healthLog: [{ startedAtMs: THEN_MS, endedAtMs: THEN_MS, exitCode: 0, output: '' }],
      finishedAtMs: THEN_MS,
      ports: [{ protocol: 'tcp', hostAddress: '', hostPort: 8080, containerPort: 80 }],
      attachments: [{ networkId: 'n1', network: 'red', address: '10.0.0.2', aliases: ['db'] }],
      ...fields,
    },
    { ...FLAGS, memory: '2m', cpus: '1', tmpfs: ['/m'], addHost: ['db:10.0.0.1'], restart: 'always' },
  );
}

const network = {
  kind: 'network' as const,
  id: 'networkxxxxxxxxxxxxxxxxxx',
  version: 1,
  createdAtMs: THEN_MS,
  updatedAtMs: THEN_MS,
  spec: {
    ...{ name: 'back', labels: { a: 'b' }, driver: 'overlay' as const, options: { o: 'p' } },
    ...{ internal: false, attachable: true, ingress: false, auxAddresses: { router: '10.0.1.9' } },
    ipRange: '10.0.1.0/25',
  },
  subnet: '10.0.1.0/24',
  subnet6: 'fd00::/64',
  problem: 'full',
};
const member = { containerId: 'c1', name: 'web', address: '10.0.1.3', address6: 'fd00::3' };
const task = {
  kind: 'task' as const,
  id: 't1',
  name: 'web.1',
  nodeId: 'n1',
  serviceId: 's1',
  address: '10.0.1.3',
};

/** A daemon with one object of each kind, in which all possible fields are set. */
export const fullAnswers: Answers = {
  control: {
    getService: async () => fullService(),
    getNode: async () => fullNode(),
    getCluster: async () => ({
      ...{
        id: 'cluster1',
        version: 1,
        createdAtMs: THEN_MS,
        updatedAtMs: THEN_MS,
        spec: DEFAULT_CLUSTER_SPEC,
      },
      ...{ joinTokens: { worker: '', manager: '' }, rootCertificatePem: '' },
    }),
    listNetworks: async () => ({ networks: [network] }),
    networkUse: async () => ({
      network,
      subnets: [{ subnet: '10.0.1.0/24', usable: 253, used: 2 }],
      services: [{ id: 's1', name: 'web', vip: '10.0.1.2', vip6: 'fd00::2', tasks: 1 }],
      users: [task, { ...task, kind: 'container', id: 'c9', serviceId: '' }],
      userCount: 2,
    }),
  },
  networks: { list: async () => ({ networks: [{ network, members: [member] }] }) },
  local: {
    inspectImage: async () => sampleImage({ digests: [`web@sha256:${'cd'.repeat(32)}`] }),
    inspectVolume: async () => ({
      ...{ name: 'data', driver: 'local', labels: { a: 'b' }, mountpoint: '/v', createdAtMs: THEN_MS },
      ...{ scope: 'local', anonymous: false, users: ['web.1'], options: {} },
    }),
  },
  containers: {
    inspect: async ({ reference }) =>
      fullContainer(reference === 'web.1' ? { taskId: 't1', serviceName: 'web' } : {}),
  },
};

/** The command line that inspects each kind of object. */
export const INSPECTING: Readonly<Record<string, readonly string[]>> = {
  service: ['service', 'inspect', 'web'],
  task: ['inspect', 'web.1'],
  node: ['node', 'inspect', 'node1'],
  network: ['network', 'inspect', '-v', 'back'],
  volume: ['volume', 'inspect', 'data'],
  image: ['image', 'inspect', 'web:1'],
  container: ['inspect', '--size', 'web'],
};

/** Returns the path of each key, such as `Config.Env` or `ports[].targetPort`. */
export function keyPaths(value: unknown, above = ''): readonly string[] {
  if (Array.isArray(value)) return [...new Set(value.flatMap((item) => keyPaths(item, `${above}[]`)))];
  if (value === null || typeof value !== 'object') return [];
  return Object.entries(value).flatMap(([key, inner]) => {
    const path = above === '' ? key : `${above}.${key}`;
    return [path, ...keyPaths(inner, path)];
  });
}
