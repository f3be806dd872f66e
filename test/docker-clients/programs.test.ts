import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { after, before, describe, it } from 'node:test';
import Docker from 'dockerode';
import { hostPaths } from '../../playground/core/names.ts';
import { execInHost } from '../../playground/playground.ts';
import {
  awaitUp,
  bringUp,
  containersOn,
  eventually,
  skip,
  type TestCluster,
} from '../cluster/test-cluster.ts';
import { ask } from '../docker-api/docker-client.ts';
import { clientProgram, whyNot } from './programs.ts';
import { importPrometheus, PROMETHEUS_IMAGE, prometheusConfiguration, seriesOf } from './prometheus.ts';
import { at, TOOL_REQUESTS } from './tool-requests.ts';

const IMAGE = 'hello-web:1';
const SECOND_NS = 1_000_000_000;
const WEB_PORT = 8090;
const PROMETHEUS_PORT = 9090;

/** Parses the response, or the first line of a stream. */
function readFirst(answer: string): unknown {
  const [line = ''] = answer.split('\n', 1);
  return line === '' || !/^[[{]/.test(line) ? undefined : JSON.parse(line);
}

describe("clients of Docker's API", { skip }, () => {
  let cluster: TestCluster;
  let docker: Docker;

  before(async () => {
    cluster = await bringUp('dockerapps', { managers: 1, workers: 1 });
    docker = new Docker({ socketPath: socketPath() });
  });
  after(() => cluster?.close());

  const socketPath = () => join(hostPaths(cluster.name, 'h1').run, 'docker.sock');

  async function output(argv: readonly string[]): Promise<string> {
    const environment = {
      DOCKER_CONFIG: cluster.folder,
      TMPDIR: cluster.folder,
      TESTCONTAINERS_RYUK_DISABLED: 'true',
    };
    const ended = await execInHost(cluster.name, 'h1', argv, { timeoutMs: 120_000, environment });
    assert.equal(ended.exitCode, 0, ended.stderr);
    return ended.stdout;
  }

  describe('dockerode', () => {
    it('updates a service by its version, and lists its tasks', async () => {
      const service = await docker.createService({
        Name: 'comb',
        TaskTemplate: {
          ContainerSpec: { Image: IMAGE, Command: ['sleep', '1000'], StopGracePeriod: SECOND_NS },
        },
        Mode: { Replicated: { Replicas: 1 } },
      });
      // Before that, the managers change the service themselves, which creates new versions.
      await awaitUp(cluster, 'comb', 1);
      const { Spec, Version } = await service.inspect();
      await service.update({ ...Spec, version: Version.Index, Mode: { Replicated: { Replicas: 2 } } });
      await awaitUp(cluster, 'comb', 2);
      const filters = { service: ['comb'], 'desired-state': ['running'] };
      const tasks = await docker.listTasks({ filters: JSON.stringify(filters) });
      assert.deepEqual(tasks.map(({ Slot, Status }) => [Slot, Status?.State]).sort(), [
        [1, 'running'],
        [2, 'running'],
      ]);
      await assert.rejects(service.update({ ...Spec, version: Version.Index }), /update out of sequence/);
      await service.remove();
      await assert.rejects(service.inspect(), { statusCode: 404 });
    });

    it('sends and receives data of an exec over one connection', async () => {
      const container = await docker.createContainer({ Image: IMAGE, Cmd: ['sleep', '1000'] });
      await container.start();
      const exec = await container.exec({
        Cmd: ['sh', '-c', 'cat; echo wax >&2; exit 3'],
        AttachStdin: true,
        AttachStdout: true,
        AttachStderr: true,
      });
      const stream = await exec.start({ hijack: true, stdin: true });
      const [stdout, stderr] = [new PassThrough(), new PassThrough()];
      docker.modem.demuxStream(stream, stdout, stderr);
      const ended = once(stream, 'end');
      stream.end('honey');
      await ended;
      stdout.end();
      stderr.end();
      assert.deepEqual([await text(stdout), await text(stderr)], ['honey', 'wax\n']);
      assert.equal((await exec.inspect()).ExitCode, 3);
      await container.remove({ force: true });
    });
  });

  it('containers can use published ports through the gateway of the bridge network', async () => {
    const web = await docker.createContainer({
      Image: IMAGE,
      HostConfig: { PortBindings: { '8080/tcp': [{ HostPort: '8091' }] } },
    });
    await web.start();
    const { IPAM } = await docker.getNetwork('bridge').inspect();
    const line = `until wget -qO- http://${IPAM?.Config?.[0]?.Gateway}:8091/healthz; do sleep 0.1; done; wget -qO- http://node:8091/healthz`;
    const printed = new PassThrough();
    const result = text(printed);
    const [{ StatusCode }, client] = await docker.run(IMAGE, ['sh', '-c', line], printed, {
      Tty: true,
      HostConfig: { ExtraHosts: ['node:host-gateway'] },
    });
    assert.deepEqual([StatusCode, (await result).match(/^ok$/gm)], [0, ['ok', 'ok']]);
    await Promise.all([client.remove(), web.remove({ force: true })]);
  });

  describe('requests of tools that this test cannot run:', () => {
    const ids: Record<string, string> = {};

    before(async () => {
      const { id: network } = await docker.createNetwork({ Name: 'hedge', Driver: 'overlay' });
      const service = await docker.createService({
        Name: 'tool',
        Labels: { kind: 'test' },
        TaskTemplate: {
          ContainerSpec: { Image: IMAGE, Command: ['sleep', '1000'] },
          Placement: { Constraints: ['node.role == manager'] },
          Networks: [{ Target: network }],
        },
        Mode: { Replicated: { Replicas: 1 } },
      });
      const container = await docker.createContainer({
        Image: IMAGE,
        Cmd: ['sleep', '1000'],
        HostConfig: { Binds: ['data:/data'] },
      });
      await container.start();
      const [task] = await awaitUp(cluster, 'tool', 1);
      assert.ok(task !== undefined);
      // cAdvisor identifies containers by such cgroups.
      const group = (await containersOn(cluster, 'h1')).find(({ id }) => /[a-z0-9]{64}/.test(id));
      Object.assign(ids, {
        service: service.id,
        container: container.id,
        taskContainer: task.status.container?.containerId,
        node: task.nodeId,
        group: group?.id,
      });
    });
    after(async () => {
      await docker.getContainer(ids.container ?? '').remove({ force: true });
      await docker.getService('tool').remove();
    });

    const fillIn = (text: string) =>
      text.replace(/(?:\{|%7B)(\w+)(?:\}|%7D)/g, (whole, name: string) =>
        name === 'now' ? String(Math.ceil(Date.now() / 1_000)) : (ids[name] ?? whole),
      );

    for (const [tool, requests] of Object.entries(TOOL_REQUESTS)) {
      it(tool, async () => {
        for (const { request, reads, body } of requests) {
          const [method = '', path = ''] = fillIn(request).split(' ');
          const answer = await ask(socketPath(), method, path, body);
          assert.ok(answer.status < 300, `${request}: ${answer.status} ${answer.text}`);
          const missing = reads.filter((field) => at(readFirst(answer.text), field) === undefined);
          assert.deepEqual(missing, [], `${request} lacks these in ${answer.text.slice(0, 2_000)}`);
        }
      });
    }
  });

  it('testcontainers starts containers for a test, and removes them', async () => {
    const result = await output([
      process.execPath,
      join(import.meta.dirname, `testcontainers-program${import.meta.filename.slice(-3)}`),
    ]);
    assert.deepEqual(JSON.parse(result), {
      answer: 'wax',
      exec: { output: 'busy', exitCode: 4 },
      client: ['wax', 'ready'],
    });
    assert.deepEqual(
      await docker.listContainers({ all: true, filters: { label: ['org.testcontainers'] } }),
      [],
    );
    const networks = await docker.listNetworks({ filters: { driver: ['bridge'] } });
    assert.deepEqual(
      networks.map(({ Name }) => Name),
      ['bridge'],
    );
  });

  it("Docker's Go client lists, creates and follows events", { skip: whyNot('go-program') }, async () => {
    const result = await output([clientProgram('go-program'), IMAGE]);
    const events = result.split('\n').filter((line) => line.startsWith('event '));
    const [version = '', ...rest] = result.split('\n').filter((line) => !line.startsWith('event '));
    assert.match(version, /^version 1\.\d+, client speaks 1\.\d+$/);
    assert.match(rest[3] ?? '', /update out of sequence/);
    assert.deepEqual(rest.toSpliced(3, 1), [
      'service comb runs 2 of 2',
      'task 1 running on ready',
      'task 2 running on ready',
      'removed: true',
      'container said "honey" and "wax\\n", ended with 3',
      '',
    ]);
    assert.deepEqual(
      [...new Set(events)],
      [
        ...['create', 'update', 'remove'].map((action) => `event service ${action} comb`),
        ...['create', 'attach', 'start', 'die', 'destroy'].map((action) => `event container ${action} bee`),
      ],
    );
  });

  it('Prometheus finds tasks, services and nodes, and reads their metrics', {
    skip: whyNot('prometheus'),
  }, async () => {
    const [{ id: config }, { id: meadow }] = await Promise.all([
      docker.createConfig({
        Name: 'prometheus',
        Data: Buffer.from(prometheusConfiguration(WEB_PORT)).toString('base64'),
      }),
      docker.createNetwork({ Name: 'meadow', Driver: 'overlay' }),
      importPrometheus(cluster),
    ]);
    const common = { Networks: [{ Target: meadow }] };
    await docker.createService({
      Name: 'web',
      Labels: { kind: 'test' },
      TaskTemplate: {
        ContainerSpec: {
          Image: IMAGE,
          Command: ['sh', '-c', 'echo wax_grams 7 >/www/metrics; exec httpd -f -p 80 -h /www'],
        },
        ...common,
      },
      Mode: { Replicated: { Replicas: 2 } },
      EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: WEB_PORT }] },
    });
    await docker.createService({
      Name: 'prometheus',
      TaskTemplate: {
        ContainerSpec: {
          Image: PROMETHEUS_IMAGE,
          Args: ['--config.file=/prometheus.yml', '--storage.tsdb.path=/tmp'],
          Configs: [
            {
              ConfigID: config,
              ConfigName: 'prometheus',
              File: { Name: '/prometheus.yml', UID: '0', GID: '0', Mode: 0o444 },
            },
          ],
          Mounts: [{ Type: 'bind', Source: '/run/skep/docker.sock', Target: '/var/run/docker.sock' }],
        },
        Placement: { Constraints: ['node.role == manager'] },
        ...common,
      },
      EndpointSpec: { Ports: [{ TargetPort: PROMETHEUS_PORT, PublishedPort: PROMETHEUS_PORT }] },
    });
    const tasks = await awaitUp(cluster, 'web', 2);
    const hosts = new Map(
      (await docker.listNodes()).map(({ ID, Description }) => [ID, Description.Hostname]),
    );
    const expected = [
      ...['h1', 'h2'].map((host) => ({
        job: 'nodes',
        host,
        role: host === 'h1' ? 'manager' : 'worker',
        state: 'ready',
      })),
      { job: 'services', service: 'web', mode: 'replicated' },
      ...[...tasks]
        .sort((left, right) => left.slot - right.slot)
        .map(({ slot, nodeId }) => ({
          job: 'tasks',
          service: 'web',
          slot: String(slot),
          host: hosts.get(nodeId),
          kind: 'test',
        })),
    ];
    const address = `${cluster.state.hosts.find(({ host }) => host === 'h1')?.address}:${PROMETHEUS_PORT}`;
    const byText = (left: object, right: object) => (JSON.stringify(left) < JSON.stringify(right) ? -1 : 1);
    await eventually('the figures of all targets', async () => {
      const found = await seriesOf(address, 'wax_grams == 7');
      try {
        const sorted = (list: readonly object[]) =>
          list.map((one) => Object.fromEntries(Object.entries(one).sort())).sort(byText);
        assert.deepEqual(sorted(found), sorted(expected));
        return '';
      } catch {
        return JSON.stringify(found);
      }
    });
  });
});
