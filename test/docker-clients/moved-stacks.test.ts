import assert from 'node:assert/strict';
import { after, afterEach, before, describe, it } from 'node:test';
import type { DockerNetwork, DockerService, DockerTask } from '../../cli/migrate/core/docker-objects.ts';
import { translateNetwork } from '../../cli/migrate/core/translate-network.ts';
import { type DockerObjects, moveStack } from '../cli/migrate/moved-stack.ts';
import { acceptedStacks, bodiesOf, testPublishedStacks } from '../cli/migrate/published-stacks.ts';
import { ask } from '../docker-api/docker-client.ts';
import { eventually } from '../harness/eventually.ts';
import type { ApiRequest } from '../stack/docker-cases.ts';
import { type RealEngine, startRealEngine, whyNoEngine } from './real-engine.ts';

let engine: RealEngine;
/** The paths of the objects that the current test has created. */
const created: string[] = [];

async function call(method: string, path: string, body?: unknown) {
  const { status, text } = await ask(engine.socketPath, method, path, body);
  assert.ok(status < 300, `${method} ${path}: ${text}`);
  return text === '' ? undefined : JSON.parse(text);
}

async function create(kind: string, body: unknown): Promise<string> {
  const { ID, Id = ID } = await call('POST', `/${kind}s/create`, body);
  created.push(`/${kind}s/${Id}`);
  return Id;
}

/** Docker answers before it has allocated the network, which has no driver and no subnet until then. */
async function createNetwork(body: object): Promise<void> {
  const id = await create('network', { ...body, Scope: 'swarm' });
  await eventually('an allocated network', async () => (await call('GET', `/networks/${id}`)).Driver !== '');
}

async function inDocker(requests: readonly ApiRequest[]): Promise<DockerObjects> {
  for (const body of bodiesOf(requests, 'network')) await createNetwork(body);
  const files: DockerObjects['files'][number][] = [];
  for (const kind of ['secret', 'config'] as const) {
    for (const body of bodiesOf(requests, kind)) {
      const file = await call('GET', `/${kind}s/${await create(kind, body)}`);
      files.push({ kind, file, data: Buffer.from(String(body.Data), 'base64') });
    }
  }
  const idOf = (kind: string, name: string) =>
    files.find((one) => one.kind === kind && one.file.Spec.Name === name)?.file.ID;
  for (const body of bodiesOf(requests, 'service')) {
    const text = JSON.stringify(body, (_key, value) => {
      if (value?.SecretName) return { ...value, SecretID: idOf('secret', value.SecretName) };
      return value?.ConfigName ? { ...value, ConfigID: idOf('config', value.ConfigName) } : value;
    });
    await create('service', text);
  }
  return readSwarm(files);
}

async function readSwarm(files: DockerObjects['files']): Promise<DockerObjects> {
  const services: DockerService[] = await call('GET', '/services');
  // The list of networks lacks the IDs that the swarm has for `host` and `bridge`.
  const ids = new Set(
    services.flatMap(({ Spec }) => Spec.TaskTemplate.Networks?.map(({ Target }) => Target) ?? []),
  );
  const networks: DockerNetwork[] = await Promise.all([...ids].map((id) => call('GET', `/networks/${id}`)));
  // Docker still lists the tasks of earlier tests for a moment.
  const listed: DockerTask[] = await call('GET', '/tasks');
  const tasks = listed.filter(({ ServiceID }) => services.some(({ ID }) => ID === ServiceID));
  return { services, networks, tasks, files };
}

describe('stacks, as a real engine returns them', { skip: whyNoEngine() }, () => {
  before(async () => {
    engine = await startRealEngine();
    // A drained node pulls and runs nothing.
    await call('POST', '/swarm/init', {
      ListenAddr: '127.0.0.1:2377',
      AdvertiseAddr: '127.0.0.1',
      Availability: 'drain',
    });
  });
  afterEach(async () => {
    // A network is in use until the tasks of its services are gone.
    for (const path of created.splice(0).reverse())
      await eventually(
        `the removal of ${path}`,
        async () => (await ask(engine.socketPath, 'DELETE', path)).status < 300,
      );
  });
  after(() => engine?.close());

  testPublishedStacks(acceptedStacks(), inDocker);

  it('keeps the subnet that a user chose, and the port that Docker chose', async () => {
    const IPAM = { Config: [{ Subnet: '10.20.0.0/24' }] };
    await createNetwork({ Name: 'pinned', Driver: 'overlay', IPAM });
    await createNetwork({ Name: 'free', Driver: 'overlay', Internal: true, Options: { encrypted: '' } });
    await create('service', {
      Name: 'web',
      TaskTemplate: {
        ContainerSpec: { Image: 'web:1' },
        Networks: [{ Target: 'pinned' }, { Target: 'free' }],
      },
      EndpointSpec: { Ports: [{ TargetPort: 80 }] },
    });
    await eventually('a task with addresses', async () =>
      (await readSwarm([])).tasks.some((task) => task.NetworksAttachments?.length === 3),
    );
    const docker = await readSwarm([]);
    const common = { labels: {}, driver: 'overlay', attachable: false, ingress: false };
    assert.deepEqual(
      docker.networks.map((network) => translateNetwork(network, docker.tasks, { ID: '' }).spec),
      [
        { ...common, name: 'pinned', internal: false, subnet: '10.20.0.0/24' },
        { ...common, name: 'free', internal: true, encrypted: true },
      ],
    );
    const { stored, notes } = await moveStack(docker);
    assert.deepEqual(notes, []);
    assert.equal(
      stored('web').spec.endpoint.ports[0]?.publishedPort,
      docker.services[0]?.Endpoint?.Ports?.[0]?.PublishedPort,
    );
  });
});
