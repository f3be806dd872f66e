import assert from 'node:assert/strict';
import { basename, dirname, join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { type ContainerToRead, createUsageReader } from '../../agent/standalone/usage-reader.ts';
import { NANOSECONDS_PER_MS } from '../../lib/text/units.ts';
import { systemClock } from '../../platform/system-clock.ts';
import { requireCommand, runCommand } from '../../playground/command.ts';
import { hostPaths } from '../../playground/core/names.ts';
import { bringUp, type TestCluster } from '../cluster/test-cluster.ts';
import { ask } from '../docker-api/docker-client.ts';
import { eventually } from '../harness/eventually.ts';
import { whyNoDocker } from './docker-cli.ts';
import { type RealEngine, startRealEngine, whyNoEngine } from './real-engine.ts';

const later = process.env.SKEP_ALL_CLIENTS === '1' ? false : 'npm run test:clients tests it';

const OBJECTS = [
  'docker volume create --label a=b wax',
  'docker network create --label a=b meadow',
  'docker run -d --name api --network meadow -l a=b -v wax:/wax -v /tmp:/host:ro --tmpfs /t -p 8081:80 -e A=1 ' +
    '--memory 64m --restart unless-stopped hello-web:1 sleep 1000',
];

/** Commands with equal output, except for what {@link comparable} replaces. */
const LINES = [
  'docker ps',
  'docker ps --no-trunc --format "{{.Command}} {{.Image}} {{.Networks}} {{.Names}} {{.LocalVolumes}}"',
  'docker images',
  'docker images --digests',
  'docker network ls',
  'docker volume ls',
  'docker system df',
  'docker network inspect -f "{{.Name}} {{.Driver}} {{.Scope}} {{.Internal}} {{.Labels}} {{len .Containers}}" meadow',
  'docker inspect -f "{{.Name}} {{.State.Status}} {{.Config.Cmd}} {{.Config.Env}} {{.HostConfig.RestartPolicy.Name}}" api',
  'docker inspect -f "{{range .Mounts}}{{.Type}} {{.Destination}} {{.RW}};{{end}}" api | tr ";" "\\n" | sort',
  'docker inspect -f "{{json .Config.ExposedPorts}} {{json .HostConfig.PortBindings}} {{.HostConfig.Memory}}" api',
  'docker inspect nosuch',
  'docker stop -t 0 api && docker ps -a',
];

/** Paths in responses that only Docker Engine has, by reason. */
const MISSING: Readonly<Record<string, RegExp>> = {
  'containers have no separate layer folders': /GraphDriver\.Data/,
  'the default masked paths are not listed, because tools would request them again':
    /(?:Masked|Readonly)Paths/,
  'current kernels do not measure this memory': /KernelMemory/,
  'only requested aliases are listed': /Aliases/,
  'there is no bridge device with options': /\.Options\.com\.docker/,
  'statistics of its process, and features that Skep does not have':
    /^\/info \.(?:DriverStatus|Bridge|NFd|OomKill|NGo|NEvents|Registry|Runtimes)/,
};

const PATHS = [
  '/containers/api/json?size=1',
  '/containers/json?size=1',
  '/images/hello-web:1/json',
  '/images/json',
  '/images/hello-web:1/history',
  '/networks/meadow',
  '/networks/bridge',
  '/volumes/wax',
  '/volumes',
  '/info',
  '/version',
  '/system/df',
];

/** Replaces IDs, sizes and ages, normalizes spaces, and removes duplicate addresses for IPv6. */
function comparable(text: string): readonly string[] {
  return text
    .split('\n')
    .map((line) =>
      line
        .replace(/\b[0-9a-f]{12}\b/g, 'ID')
        .replace(/\b\d[\d.]*[kMG]?B\b(?: \(\d+%\))?/g, 'SIZE')
        .replace(/(?:Less than a second|About a minute|\d+ (?:second|minute)s?)/g, 'AGE')
        .replace(/, (?:\[::\]|::):\d+->\d+\/tcp/g, '')
        .replace(/\s+/g, ' ')
        .trim(),
    )
    .filter((line) => line !== '' && !line.includes('ingress'))
    .sort();
}

/** Returns the path of every named value in JSON, with equal paths for all IDs. */
function pathsIn(value: unknown, place = ''): readonly string[] {
  if (Array.isArray(value)) return value.flatMap((item) => pathsIn(item, `${place}[]`));
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([name, item]) => {
    const inner = `${place}.${/^[0-9a-f]{64}$/.test(name) ? 'ID' : name}`;
    return [inner, ...pathsIn(item, inner)];
  });
}

/** Returns the resource usage of a container according to the engine, with the names of Skep. */
async function usageByEngine(socket: string, id: string) {
  const { text } = await ask(socket, 'GET', `/v1.41/containers/${id}/stats?stream=0&one-shot=1`);
  const { cpu_stats: cpu, memory_stats: memory, pids_stats: pids, networks } = JSON.parse(text);
  return {
    cpuTimeMs: cpu.cpu_usage.total_usage / NANOSECONDS_PER_MS,
    memoryBytes: memory.usage - memory.stats.total_inactive_file,
    memoryLimitBytes: memory.limit,
    processes: pids.current,
    receivedBytes: networks.eth0.rx_bytes,
    sentBytes: networks.eth0.tx_bytes,
  };
}

describe('Docker Engine and a node of Skep', { skip: whyNoDocker() || whyNoEngine() || later }, () => {
  let cluster: TestCluster;
  let engine: RealEngine;
  let sockets: readonly [real: string, own: string];

  const run = (socket: string, line: string) =>
    runCommand(['sh', '-c', `export DOCKER_HOST=unix://${socket}; ${line}`], { timeoutMs: 120_000 });

  before(async () => {
    cluster = await bringUp('engine', { managers: 1, workers: 0 });
    engine = await startRealEngine();
    sockets = [engine.socketPath, join(hostPaths(cluster.name, 'h1').run, 'docker.sock')];
    const archive = join(cluster.folder, 'hello-web-1.tar');
    const line = `DOCKER_HOST=unix://${engine.socketPath} docker import -c 'CMD ["/bin/hello-web"]' ${archive} hello-web:1`;
    await requireCommand(['sh', '-c', line], { timeoutMs: 120_000 });
    for (const socket of sockets) {
      const { exitCode, stderr } = await run(socket, OBJECTS.join(' && '));
      assert.equal(exitCode, 0, stderr);
    }
  });
  after(async () => {
    await engine?.close();
    await cluster?.close();
  });

  for (const path of PATHS) {
    it(`return the same fields for GET ${path}`, async () => {
      const [real, own] = await Promise.all(
        sockets.map(async (socket) => {
          const { status, text } = await ask(socket, 'GET', `/v1.41${path}`);
          assert.equal(status, 200, text);
          return pathsIn(JSON.parse(text));
        }),
      );
      const known = new Set(own);
      const missing = [...new Set(real)].filter(
        (place) =>
          !known.has(place) && !Object.values(MISSING).some((pattern) => pattern.test(`${path} ${place}`)),
      );
      assert.deepEqual(missing, []);
    });
  }

  it('measure the same resource usage of a container', async (test) => {
    const reader = createUsageReader(systemClock);
    test.after(() => reader.close());
    const { text } = await ask(engine.socketPath, 'GET', '/containers/api/json');
    const { Id: id, State } = JSON.parse(text);
    const cgroupPath = `/${basename(dirname(engine.socketPath))}/${id}`;
    const container: ContainerToRead = { id, pid: State.Pid, cgroupPath };
    const byNode = async () => {
      const [usage] = await reader.read([container], false);
      assert.ok(usage !== undefined);
      const { cpuTimeMs, memoryBytes, memoryLimitBytes, processes, receivedBytes, sentBytes } = usage;
      return { cpuTimeMs, memoryBytes, memoryLimitBytes, processes, receivedBytes, sentBytes };
    };
    // A packet can arrive between two measurements.
    const [own, real] = await eventually('two equal measurements', async () => {
      const before = await byNode();
      const usage = await usageByEngine(engine.socketPath, id);
      return isDeepStrictEqual(before, await byNode()) ? ([before, usage] as const) : undefined;
    });
    assert.deepEqual(own, real);
    assert.ok(own.cpuTimeMs > 0 && own.memoryBytes > 0 && own.receivedBytes > 0);
  });

  for (const line of LINES) {
    it(`print the same for ${line}`, async () => {
      const [real, own] = await Promise.all(sockets.map((socket) => run(socket, line)));
      assert.equal(own?.exitCode, real?.exitCode);
      assert.deepEqual(
        comparable(`${own?.stdout}${own?.stderr}`),
        comparable(`${real?.stdout}${real?.stderr}`),
      );
    });
  }
});
