import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as fc from 'fast-check';
import type { Task } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { readHierarchies } from '../../../playground/cgroup.ts';
import { CLIENT_HOST, hostPaths } from '../../../playground/core/names.ts';
import { execInHost } from '../../../playground/playground.ts';
import {
  containersOf,
  eventually,
  formatContainer,
  isUp,
  requireSkep,
  skep,
  type TestCluster,
  tasksOf,
} from '../test-cluster.ts';
import {
  anyWantedService,
  CONFIGS,
  createWords,
  NETWORKS,
  nameAt,
  PORT_COUNT,
  SECRETS,
  type Site,
  stackFile,
  updateLines,
  type WantedService,
} from './wanted-service.ts';

const MANAGER = 'h1';
const TIMEOUT_MS = 120_000;
/** The first published port. Concurrent sequences use separate ranges. */
const FIRST_PORT = 8_100;

export type Program = 'skep' | 'docker';

/** A command of the sequence. */
type Step =
  | { readonly kind: 'update' | 'deploy'; readonly program: Program; readonly wanted: WantedService }
  | { readonly kind: 'scale'; readonly program: Program; readonly replicas: number }
  | { readonly kind: 'rollback' | 'force'; readonly program: Program }
  | { readonly kind: 'rotate'; readonly file: string };

/** A sequence of commands for one service. */
export interface Way {
  readonly isStack: boolean;
  readonly program: Program;
  readonly first: WantedService;
  readonly steps: readonly Step[];
  /** The settings after the last step. */
  readonly last: WantedService;
  readonly lastProgram: Program;
}

const program: fc.Arbitrary<Program> = fc.constantFrom('skep', 'docker');

function anyStep(isStack: boolean, wanted: fc.Arbitrary<WantedService>): fc.Arbitrary<Step> {
  const change = fc.record({
    kind: isStack ? fc.constantFrom('update' as const, 'deploy' as const) : fc.constant('update' as const),
    program,
    wanted,
  });
  return fc.oneof(
    { weight: 4, arbitrary: change },
    {
      weight: 1,
      arbitrary: fc.record({
        kind: fc.constant('scale' as const),
        program,
        replicas: fc.integer({ min: 0, max: 3 }),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constantFrom('rollback' as const, 'force' as const), program }),
    },
    {
      weight: 1,
      arbitrary: fc.record({
        kind: fc.constant('rotate' as const),
        file: fc.constantFrom(...SECRETS, ...CONFIGS),
      }),
    },
  );
}

/** Excludes stacks without networks, because they would get a default network that a single service does not have. */
const anyWay: fc.Arbitrary<Way> = fc.boolean().chain((isStack) => {
  const wanted = isStack
    ? anyWantedService.filter(({ networks }) => Object.keys(networks).length > 0)
    : anyWantedService;
  return fc.record({
    isStack: fc.constant(isStack),
    program,
    first: wanted,
    steps: fc.array(anyStep(isStack, wanted), { minLength: 1, maxLength: 4 }),
    last: wanted,
    lastProgram: program,
  });
});

/** Returns sequences that only depend on the seed. */
export function waysOf(seed: number, count: number): Promise<readonly Way[]> {
  return fc.sample(anyWay, { seed, numRuns: count });
}

/** The observable properties of a service. */
interface Observed {
  readonly tasks: number;
  readonly properties: readonly string[];
  readonly responses: readonly string[];
  readonly names: readonly string[];
  readonly memory: readonly string[];
}

/** Creates the networks that all sequences share, and a service that resolves names in them. */
export async function prepareNetworks(cluster: TestCluster): Promise<void> {
  for (const name of NETWORKS) await requireSkep(cluster, MANAGER, 'network', 'create', name);
  const networks = NETWORKS.flatMap((name) => ['--network', name]);
  const words = ['--quiet', '--name', 'resolver', ...networks, 'hello-web:1'];
  await requireSkep(cluster, MANAGER, 'service', 'create', ...words);
}

/** Creates the secrets and configs for a range of ports. */
export async function prepareSite(cluster: TestCluster, row: number): Promise<Site> {
  const site = { name: `row${row}`, firstPort: FIRST_PORT + row * PORT_COUNT };
  const content = join(cluster.folder, 'first-content');
  await writeFile(content, 'content 0\n');
  for (const [kind, names] of [
    ['secret', SECRETS],
    ['config', CONFIGS],
  ] as const) {
    for (const name of names)
      await requireSkep(cluster, MANAGER, kind, 'create', nameAt(site, name), content);
  }
  return site;
}

/** Returns a function that runs commands on a manager. `lines` records them, to repeat the sequence by hand. */
function userAt(cluster: TestCluster, lines: string[]) {
  return async (by: Program, words: readonly string[]): Promise<void> => {
    lines.push([by, ...words.map((word) => (/^[\w./:=,-]+$/.test(word) ? word : `'${word}'`))].join(' '));
    const environment = { DOCKER_HOST: 'unix:///run/skep/docker.sock' };
    const ended = await execInHost(cluster.name, MANAGER, [by, ...words], {
      timeoutMs: TIMEOUT_MS,
      environment,
    });
    assert.equal(
      ended.exitCode,
      0,
      `${lines.at(-1)} ended with ${ended.exitCode}: ${ended.stderr}${ended.stdout}`,
    );
  };
}

/** Returns the memory limits of the tasks, as the kernel applies them. */
async function memoryLimits(cluster: TestCluster, tasks: readonly Task[]): Promise<readonly string[]> {
  const [hierarchies, containers] = await Promise.all([readHierarchies(), containersOf(cluster)]);
  const ids = new Set(tasks.map(({ id }) => id));
  const limits = containers
    .filter(({ id }) => ids.has(id))
    .map(async ({ id, host }) => {
      for (const { version, mountPoint } of hierarchies) {
        const group = join(hostPaths(cluster.name, host).cgroup, 'containers', id);
        const file =
          version === 1
            ? join('/sys/fs/cgroup/memory', group, 'memory.limit_in_bytes')
            : join(mountPoint, group, 'memory.max');
        const text = await readFile(file, 'utf8').catch(() => '');
        if (text !== '') return text.trim();
      }
      return 'no control group';
    });
  return [...new Set(await Promise.all(limits))];
}

/** Prints the properties that are visible in a task. */
const PRINT_PROPERTIES = [
  'env | grep -E "^(A|B|C)=" | sort',
  'for file in /run/secrets/* /c1 /c2; do [ -f "$file" ] && echo "$file: $(cat "$file")"; done',
  'grep -E " /t[12] " /proc/mounts | while read -r _ target type _; do echo "$target $type"; done | sort',
  'id -u',
  'cat /etc/hello-web-version',
  'case "$(hostname)" in box) echo box;; *) echo own name;; esac',
].join('; ');

async function propertiesOf(
  cluster: TestCluster,
  service: string,
  tasks: readonly Task[],
): Promise<readonly string[]> {
  const looks = tasks.map(async ({ slot }) =>
    requireSkep(cluster, MANAGER, 'exec', `${service}.${slot}`, 'sh', '-c', PRINT_PROPERTIES),
  );
  return [...new Set(await Promise.all(looks))];
}

/** Returns the response of each node on each port of the sequence. */
async function responsesOf(cluster: TestCluster, firstPort: number): Promise<readonly string[]> {
  const nodes = cluster.state.hosts.filter(({ host }) => host !== CLIENT_HOST);
  const urls = nodes.flatMap(({ host, address }) =>
    Array.from({ length: PORT_COUNT }, (_, at) => ({
      host,
      at,
      url: `http://${address}:${firstPort + at}/healthz`,
    })),
  );
  const script = urls.map(({ host, at, url }) => `echo "${host} ${at} $(curl -s -m 3 ${url})"`).join('; ');
  const { stdout } = await execInHost(cluster.name, CLIENT_HOST, ['sh', '-c', script], {
    timeoutMs: TIMEOUT_MS,
  });
  return stdout.trim().split('\n');
}

/** Returns the number of addresses for each name in each network. */
async function namesOf(cluster: TestCluster, service: string, site: Site): Promise<readonly string[]> {
  const aliases = ['first', 'second'].map((alias) => nameAt(site, alias));
  const names = [service, ...aliases].flatMap((name) => [name, `tasks.${name}`]);
  const count = '2>/dev/null | grep -c "^Address.*: *10\\."';
  const script = NETWORKS.flatMap((network) =>
    names.map((name) => `echo "${name}.${network} $(nslookup ${name}.${network} ${count})"`),
  ).join('; ');
  const addresses = await requireSkep(cluster, MANAGER, 'exec', 'resolver.1', 'sh', '-c', script);
  return addresses.replaceAll(service, 'SERVICE').trim().split('\n');
}

async function observe(cluster: TestCluster, service: string, site: Site): Promise<Observed> {
  const tasks = (await tasksOf(cluster, service)).filter(isUp);
  const [properties, responses, names, memory] = await Promise.all([
    propertiesOf(cluster, service, tasks),
    responsesOf(cluster, site.firstPort),
    namesOf(cluster, service, site),
    memoryLimits(cluster, tasks),
  ]);
  return { tasks: tasks.length, properties, responses, names, memory };
}

/** The expected settings, and those after a rollback (undefined if unknown). */
interface Expected {
  readonly current: WantedService;
  readonly previous: WantedService | undefined;
  /** Whether tasks have run with the current specification. A rollback returns to the last one with tasks. */
  readonly hasRun: boolean;
}

function changed({ current, previous, hasRun }: Expected, next: WantedService): Expected {
  if (isSameData(current, next)) return { current, previous: undefined, hasRun };
  return { current: next, previous: hasRun ? current : previous, hasRun: next.replicas > 0 };
}

/** Runs the sequence, and returns the name of the service. */
async function runSequence(cluster: TestCluster, way: Way, site: Site, lines: string[]): Promise<string> {
  const run = userAt(cluster, lines);
  const service = way.isStack ? `${site.name}_web` : site.name;
  const file = join(cluster.folder, `${site.name}.yml`);
  const deploy = async (by: Program, wanted: WantedService) => {
    await writeFile(file, stackFile(wanted, site));
    lines.push(`cat > ${file} <<'END'\n${stackFile(wanted, site)}\nEND`);
    const waiting = by === 'docker' ? ['--detach=false'] : [];
    await run(by, ['stack', 'deploy', ...waiting, '-c', file, site.name]);
    return true;
  };
  const update = async (by: Program, before: WantedService, after: WantedService) => {
    const updates = updateLines(before, after, { ...site, name: service });
    for (const words of updates) await run(by, words);
    return updates.length === 1;
  };
  if (way.isStack) await deploy(way.program, way.first);
  else await run(way.program, createWords(way.first, site));
  let expected: Expected = { current: way.first, previous: undefined, hasRun: true };
  for (const step of [
    ...way.steps,
    { kind: 'update', program: way.lastProgram, wanted: way.last } as const,
  ]) {
    const { current, previous } = expected;
    if (step.kind === 'update' || step.kind === 'deploy') {
      const isOneStep =
        step.kind === 'deploy'
          ? await deploy(step.program, step.wanted)
          : await update(step.program, current, step.wanted);
      const next = changed(expected, step.wanted);
      expected = isOneStep ? next : { ...next, previous: undefined };
    } else if (step.kind === 'scale') {
      await run(step.program, ['service', 'scale', `${service}=${step.replicas}`]);
      expected = changed(expected, { ...current, replicas: step.replicas });
    } else if (step.kind === 'force') {
      await run(step.program, ['service', 'update', '--quiet', '--force', service]);
      expected = { ...expected, previous: expected.hasRun ? current : previous };
    } else if (step.kind === 'rollback' && previous !== undefined) {
      await run(step.program, ['service', 'rollback', '--quiet', service]);
      expected = { current: previous, previous: undefined, hasRun: previous.replicas > 0 };
    } else if (step.kind === 'rotate') {
      const content = join(cluster.folder, `${site.name}-content`);
      await writeFile(content, `content ${lines.length}\n`);
      lines.push(`echo content ${lines.length} > ${content}`);
      await run('skep', [
        SECRETS.includes(step.file) ? 'secret' : 'config',
        'update',
        nameAt(site, step.file),
        content,
      ]);
      expected = { ...expected, previous: undefined };
    }
  }
  return service;
}

/** Returns the difference to a service that was created in one step, or an empty string. */
export async function tryWay(cluster: TestCluster, way: Way, site: Site): Promise<string> {
  const lines: string[] = [];
  const run = userAt(cluster, lines);
  try {
    const service = await runSequence(cluster, way, site, lines);
    const reached = await observe(cluster, service, site);
    await removeWhole(cluster, service, site, () =>
      run('skep', way.isStack ? ['stack', 'rm', site.name] : ['service', 'rm', service]),
    );
    lines.push('# in one step:');
    await run(way.program, createWords(way.last, site));
    const created = await observe(cluster, site.name, site);
    await removeWhole(cluster, site.name, site, () => run('skep', ['service', 'rm', site.name]));
    assert.deepEqual(reached, created);
    assert.deepEqual(openPorts(created), way.last.ports);
    return '';
  } catch (thrown) {
    await skep(cluster, MANAGER, 'stack', 'rm', site.name);
    await skep(cluster, MANAGER, 'service', 'rm', site.name);
    return `${thrown instanceof Error ? thrown.message : thrown}\n${lines.join('\n')}`;
  }
}

function openPorts({ responses }: Observed): readonly number[] {
  const answering = responses.filter((line) => line.endsWith(' ok'));
  return [...new Set(answering.map((line) => Number(line.split(' ')[1])))].sort();
}

/** Removes a service with `remove`, and waits until its ports, names and containers are gone. */
async function removeWhole(
  cluster: TestCluster,
  service: string,
  site: Site,
  remove: () => Promise<void>,
): Promise<void> {
  const ids = new Set((await tasksOf(cluster, service)).map(({ id }) => id));
  await remove();
  await eventually(`removed ${service}`, async () => {
    const [responses, names, containers] = await Promise.all([
      responsesOf(cluster, site.firstPort),
      namesOf(cluster, service, site),
      containersOf(cluster),
    ]);
    return [
      ...responses.filter((line) => line.endsWith(' ok')),
      ...names.filter((line) => !line.endsWith(' 0')),
      ...containers.filter(({ id }) => ids.has(id)).map(formatContainer),
    ].join('; ');
  });
}
