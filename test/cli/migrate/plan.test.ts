import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { portsInEffect, returnedSpec } from '../../../cli/migrate/core/docker-changes.ts';
import type {
  DockerContainer,
  DockerMount,
  DockerService,
  TextMap,
} from '../../../cli/migrate/core/docker-objects.ts';
import { type Choices, type Facts, SERVICE_ID_LABEL } from '../../../cli/migrate/core/facts.ts';
import { makePlan, obstaclesOf } from '../../../cli/migrate/core/plan.ts';
import { planSites, type SkepWeb } from '../../../cli/migrate/core/sites.ts';
import { openSkep } from './moved-stack.ts';

interface Sample {
  readonly name: string;
  /** The node of each slot; empty for a gap. */
  readonly on: readonly string[];
  readonly source?: string;
  readonly image?: string;
  readonly labels?: TextMap;
  readonly more?: Partial<DockerService['Spec']>;
}

interface Setting extends Partial<Choices> {
  readonly options?: TextMap;
  readonly fileSystem?: string;
  /** Skep's nodes for `a` and `b`. */
  readonly to?: readonly string[];
  /** A folder that a container on `a` mounts. */
  readonly foreignPath?: string;
  /** A third node, which does not answer. */
  readonly unread?: string;
  readonly isSameServer?: boolean;
}

function mountsOf(source: string | undefined): DockerMount[] {
  return source
    ? [{ Type: source.startsWith('/') ? 'bind' : 'volume', Source: source, Target: '/data' }]
    : [];
}

function serviceOf({ name, on, source, image = 'app:1', labels = {}, more }: Sample): DockerService {
  const TaskTemplate = { ContainerSpec: { Image: image, Mounts: mountsOf(source) } };
  const Mode = { Replicated: { Replicas: on.filter(Boolean).length } };
  return {
    ID: name,
    Version: { Index: 1 },
    Spec: { Name: name, Labels: labels, Mode, TaskTemplate, ...more },
  };
}

function containerOf(Id: string, source: string | undefined, Labels: TextMap): DockerContainer {
  const Mounts = mountsOf(source).map(({ Type = '', Source = '' }) => ({
    Type,
    Source,
    Name: Source,
    Destination: '/data',
    RW: true,
  }));
  return { Id, Names: [`/${Id}`], ImageID: 'image', State: 'running', Labels, Mounts };
}

/** Plans for the nodes `a` and `b`, which both have all volumes and folders. */
function planOf(
  samples: readonly Sample[],
  {
    options,
    fileSystem = 'ext4',
    to = ['x', 'y'],
    foreignPath,
    unread,
    isSameServer = false,
    ...choices
  }: Setting = {},
) {
  const ids = ['a', 'b'];
  const tasksOf = ({ name, on }: Sample) =>
    on.flatMap((NodeID, index) =>
      NodeID
        ? {
            NodeID,
            Slot: index + 1,
            DesiredState: 'running',
            Status: { State: 'running', ContainerStatus: { ContainerID: name } },
          }
        : [],
    );
  const hostOf = (id: string) => ({
    info: { DockerRootDir: '/docker', LoggingDriver: 'local' },
    volumes: ['data', 'data-1', 'data-2', 'data-3'].map((Name) => ({
      Name,
      Driver: 'local',
      Mountpoint: `/docker/${Name}`,
      Options: options,
    })),
    containers: [
      ...samples.flatMap(({ name, on, source }) =>
        on.includes(id) ? containerOf(name, source, { [SERVICE_ID_LABEL]: name }) : [],
      ),
      ...(id === 'a' ? [containerOf('sftp', foreignPath, {})] : []),
    ],
    images: new Map(),
    paths: new Map(samples.map(({ source }) => [source, { kind: 'folder', fileSystem }])),
    hasRsync: true,
    filtersPorts: id === 'b',
  });
  const successorOf = (id = '') => ({
    node: { id, spec: { labels: {} }, description: { hostname: id } },
    isSameServer,
  });
  const facts = {
    choices: { volumes: {}, without: [], temporary: [], ...choices },
    swarm: { ID: 'swarm' },
    nodes: ids.map((ID) => ({
      ID,
      Spec: { Availability: ID === 'a' ? 'active' : 'drain' },
      Description: { Hostname: ID },
    })),
    services: samples.map(serviceOf),
    tasks: new Map(samples.map((sample) => [sample.name, tasksOf(sample)])),
    networks: [{ Id: 'n1', Name: 'web', Scope: 'swarm', Driver: 'overlay' }],
    files: { secret: [], config: [] },
    hosts: new Map(ids.map((id) => [id, hostOf(id)])),
    failures: new Map(unread ? [[unread, 'it is down']] : []),
    successors: new Map(ids.map((id, index) => [id, successorOf(to[index])])),
  };
  const { groups } = makePlan(facts as unknown as Facts, []);
  return {
    facts: facts as unknown as Facts,
    groups,
    names: groups.map(({ names }) => names.join()),
    obstacles: obstaclesOf(groups.flatMap(({ items }) => items)).join('\n'),
    copies: groups.flatMap(({ data }) =>
      data.flatMap(({ name, nodeId, isCopied }) => (isCopied ? `${name}@${nodeId}` : [])),
    ),
  };
}

describe('the plan of a migration', () => {
  const idle = { name: 'backup', on: [], source: 'data' };

  it('asks for the folder of a volume that no task uses', () => {
    assert.match(planOf([idle]).obstacles, /may be on a or b; choose with --volume data=NODE/);
    assert.deepEqual(planOf([idle], { volumes: { data: 'b' } }).copies, ['data@b']);
  });

  it('takes the folder that another service uses, and moves both together', () => {
    const { copies, names, obstacles } = planOf([idle, { name: 'db', on: ['b'], source: 'data' }]);
    assert.deepEqual([copies, names, obstacles], [['data@b'], ['backup,db'], '']);
  });

  it('copies the volume of a global service from a drained node', () => {
    const { copies } = planOf([{ name: 'agent', on: ['a'], source: 'data', more: { Mode: { Global: {} } } }]);
    assert.deepEqual(copies, ['data@a', 'data@b']);
  });

  it('does not go on without the data that an unread node may have', () => {
    const more = { Mode: { Global: {} } };
    const obstaclesFor = (sample: Partial<Sample>, setting: Setting = {}) =>
      planOf([{ name: 'app', on: ['a'], ...sample }], { unread: 'c', ...setting }).obstacles;
    for (const sample of [
      { source: 'data', more },
      { source: '/srv', more },
      { source: '/srv', on: [] },
      { source: 'other', on: [], more },
      { source: 'data-{{.Task.Slot}}', on: ['a', 'a', 'b'] },
    ])
      assert.match(
        obstaclesFor(sample),
        /c cannot be read, and may have data for \/data/,
        JSON.stringify(sample),
      );
    assert.equal(obstaclesFor({ source: 'data' }), '');
    assert.equal(obstaclesFor({ source: '/proc', more }), '');
    assert.equal(obstaclesFor({ source: '/srv', more }, { fileSystem: 'nfs' }), '');
  });

  it("asks who may reach a port that Docker's firewall may guard", () => {
    const db = {
      name: 'db',
      on: ['a'],
      more: { EndpointSpec: { Ports: [{ TargetPort: 5432, PublishedPort: 5432 }] } },
    };
    assert.match(planOf([{ ...db, labels: { 'skep.port.5432/udp': 'public' } }]).obstacles, /DOCKER-USER/);
    assert.match(planOf([db]).obstacles, /DOCKER-USER on b.*skep.port.5432=/);
    assert.equal(planOf([{ ...db, labels: { 'skep.port.5432': 'allow=10.0.0.0/8' } }]).obstacles, '');
  });

  it('keeps tasks with a port of their node there, and moves all with that port together', () => {
    const more = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] } };
    const { names, groups } = planOf(['a', 'b'].map((name) => ({ name, on: [name], more })));
    assert.deepEqual(names, ['a,b']);
    assert.deepEqual(
      groups[0]?.services.map(({ slotHosts }) => slotHosts),
      [['x'], ['y']],
    );
  });

  it('refuses slots with a gap', () => {
    assert.match(
      planOf([{ name: 'db', on: ['a', '', 'b'], source: 'data-{{.Task.Slot}}' }]).obstacles,
      /gaps/,
    );
  });

  it('refuses two databases with one name for their volumes', () => {
    assert.match(
      planOf(['a', 'b'].map((name) => ({ name, on: [name], source: 'data' }))).obstacles,
      /share one folder/,
    );
  });

  it('lets no copy contain that of another group', () => {
    const samples = [
      { name: 'all', on: ['a'], source: '/srv' },
      { name: 'db', on: ['b'], source: '/srv/db' },
    ];
    assert.equal(planOf(samples).obstacles, '');
    assert.match(planOf(samples, { to: ['x', 'x'] }).obstacles, /volume \/srv: .*would meet on one node/);
  });

  it('finds a container that writes through a folder above', () => {
    const samples = [{ name: 'web', on: ['a'], source: '/srv/uploads' }];
    assert.match(planOf(samples, { foreignPath: '/srv' }).obstacles, /container sftp on a/);
    assert.equal(planOf(samples, { foreignPath: '/' }).obstacles, '');
  });

  it('copies nothing from an unknown file system', () => {
    const samples = [{ name: 'web', on: ['a'], source: '/mnt' }];
    assert.deepEqual(planOf(samples).copies, ['/mnt@a']);
    assert.deepEqual(planOf(samples, { fileSystem: 'fuse.gcsfuse' }).copies, []);
  });

  it('gives a share to all nodes that had it', () => {
    const { groups } = planOf([{ name: 'web', on: ['a'], source: 'data' }], {
      options: { type: 'nfs', device: ':/export' },
    });
    assert.deepEqual(
      groups[0]?.services[0]?.storages.map(({ nodeId }) => nodeId),
      ['a', 'b'],
    );
  });

  it('keeps swarm-cronjob with its jobs, unless it stays', () => {
    const labels = { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': '* * * * *' };
    const samples = [
      { name: 'cron', on: ['a'], image: 'swarm-cronjob:1' },
      { name: 'one', on: [], labels },
      { name: 'two', on: [], labels },
    ];
    assert.deepEqual(planOf(samples).names, ['cron,one,two']);
    assert.deepEqual(planOf(samples, { without: ['cron'] }).names, ['one', 'two']);
  });
});

describe('stacks that share files in Docker', () => {
  const twins = (source: string, nodes = ['a', 'a']) =>
    planOf(
      ['one', 'two'].map((stack, index) => ({
        name: `${stack}_app`,
        on: nodes.slice(index, index + 1),
        source,
        labels: { 'com.docker.stack.namespace': stack },
      })),
    );

  it('arrive in Skep, and keep their permission in later deploys', async () => {
    const skep = await openSkep();
    for (const { stack, request = assert.fail() } of twins('data').groups[0]?.services ?? assert.fail()) {
      await skep.deploy({ name: stack, services: [request], resolveImage: 'never' });
      const ofFile = {
        ...request,
        spec: { ...request.spec, labels: { 'com.docker.stack.namespace': stack } },
      };
      assert.deepEqual(await skep.deploy({ name: stack, services: [ofFile], resolveImage: 'never' }), []);
    }
  });

  it('get none for folders of different nodes', () => {
    const [service] = twins('/srv', ['a', 'b']).groups[0]?.services ?? [];
    assert.equal((service?.request ?? assert.fail()).spec.labels['skep.shares-files'], undefined);
  });

  it('hear in the plan that their slots cannot', () => {
    assert.match(twins('data-{{.Task.Slot}}').obstacles, /two_app: its slots write/);
  });
});

describe('the sites of a group', () => {
  const inWeb = (ContainerSpec: { Image: string; Args?: string[] }) => ({
    TaskTemplate: { ContainerSpec, Networks: [{ Target: 'n1' }] },
  });
  const SETTINGS = { traefikLabels: 'serve', entryPoints: {}, middlewares: {}, trustedProxies: [] };
  const ROUTER = 'traefik.http.routers.site';
  const PORT = { 'traefik.enable': 'true', 'traefik.http.services.site.loadbalancer.server.port': '80' };
  const SITE = { ...PORT, [`${ROUTER}.rule`]: 'Host(`site.test`)' };

  interface Case extends Setting {
    readonly labels?: TextMap;
    readonly option?: string;
    readonly skep?: object;
  }

  function lossesOf({ labels = SITE, option = '--ping', skep, ...setting }: Case): string {
    const traefik = {
      name: 'traefik',
      on: ['a'],
      labels: { 'traefik.enable': 'true', 'traefik.http.middlewares.zip.compress': 'true' },
      more: {
        ...inWeb({ Image: 'traefik:3', Args: ['--providers.swarm', option] }),
        EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80 }] },
      },
    };
    const site = { name: 'site', on: ['a'], labels, more: inWeb({ Image: 'app:1' }) };
    const { facts, groups } = planOf([traefik, site], { without: ['traefik'], ...setting });
    const web = {
      services: [],
      networks: [],
      nodes: [{ id: 'x', status: {}, description: { webServer: 'HAProxy' } }],
      settings: SETTINGS,
      unreachable: new Set(),
      isTrusted: () => false,
      ...skep,
    };
    return planSites(facts, groups[0] ?? assert.fail(), web as unknown as SkepWeb).losses.join('\n');
  }

  const withLabel = (name: string, value: string) => ({ labels: { ...SITE, [name]: value } });

  it('move with Traefik, or to an ingress that serves them', () => {
    assert.equal(lossesOf({}), '');
    assert.equal(
      lossesOf({ without: [], isSameServer: true, ...withLabel(`${ROUTER}.middlewares`, 'a@file') }),
      '',
    );
    assert.equal(lossesOf({ option: '--providers.file', labels: { 'traefik.enable': 'false' } }), '');
  });

  for (const [setting, reason] of [
    [{ isSameServer: true }, 'traefik keeps port 80'],
    [withLabel(`${ROUTER}.middlewares`, 'zip'), 'zip is not defined'],
    [withLabel(`${ROUTER}.middlewares`, 'login@file'), 'login@file is not defined'],
    [withLabel(`${ROUTER}.entrypoints`, 'outer'), 'outer is unknown'],
    [withLabel(`${ROUTER}.tls.certresolver`, 'le'), 'browsers would refuse'],
    [withLabel('traefik.tcp.routers.db.rule', 'HostSNI(`*`)'), 'site has a router for TCP'],
    [{ labels: PORT }, 'Skep has no default rule'],
    [{ labels: {}, option: '--providers.file' }, 'the files of traefik may have routes'],
    [
      { skep: { settings: { ...SETTINGS, traefikLabels: 'ignore' } } },
      'the swarm has --traefik-labels ignore',
    ],
    [{ skep: { settings: undefined, labelOwner: { name: 'old', isGone: true } } }, 'the labels were for'],
    [{ skep: { nodes: [{ id: 'x', status: {}, spec: {}, description: {} }] } }, 'no node has HAProxy'],
    [{ without: ['site'] }, 'site stays in Docker'],
  ] as const)
    it(`do not move if ${reason}`, () => assert.match(lossesOf(setting), new RegExp(reason)));
});

describe('a service that returns to Docker', () => {
  const service = serviceOf({ name: 'db', on: ['a'] });

  it('has a placement', () => {
    assert.deepEqual(returnedSpec(service, []).TaskTemplate.Placement, {});
  });

  it('keeps each number that Docker chose', () => {
    const portsOf = (...numbers: number[]) => ({
      Ports: numbers.map((PublishedPort) => ({ TargetPort: 80, PublishedPort })),
    });
    const chosen = {
      ...service,
      Spec: { ...service.Spec, EndpointSpec: portsOf(0, 80, 0) },
      Endpoint: portsOf(80, 30000, 30001),
    };
    assert.deepEqual(portsInEffect(chosen), portsOf(30000, 80, 30001).Ports);
  });
});
