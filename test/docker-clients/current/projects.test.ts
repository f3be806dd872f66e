import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { type ExampleImages, prepareExamples } from '../../cluster/example-images.ts';
import { bringUp, eventually, type TestCluster } from '../../cluster/test-cluster.ts';
import { currentClients, type RunLineOptions, runLine, whyNoCurrentClients } from '../docker-cli.ts';
import { PROJECTS, type Project } from './projects.ts';

const IMAGES = { nginx: 'nginx:1', redis: 'redis:7', postgresql: 'postgresql:15' };
const PACKAGES = ['nginx-light', 'redis-server', 'postgresql-15', 'dnsmasq-base'];
const DNSMASQ = `FROM unpacker:12 AS packages
RUN --mount=type=bind,source=packages,target=/packages lay-out /packages /out
FROM scratch
COPY --from=packages /out/ /
RUN echo 'root:x:0:0:root:/root:/bin/sh' >/etc/passwd
`;
const FUNCTIONS = 'get() { curl -gfsS -m 5 "http://$1"; }';

function whySkipped(): string | false {
  const hasTools = () =>
    spawnSync('apt-cache', ['show', ...PACKAGES]).status === 0 && spawnSync('dig', ['-v']).status === 0;
  return whyNoCurrentClients() || (hasTools() ? false : 'needs dig, apt and its list of Debian packages');
}

let cluster: TestCluster;
let examples: ExampleImages;
let clients: RunLineOptions;

async function run(line: string): Promise<string> {
  const { code, output } = await runLine(cluster, 'h1', line, clients);
  assert.equal(code, 0, `${line}: ${output}`);
  return output;
}

async function writeFiles(folder: string, files: Readonly<Record<string, string>>): Promise<void> {
  for (const [name, text] of Object.entries(files)) {
    await mkdir(dirname(join(folder, name)), { recursive: true });
    await writeFile(join(folder, name), text);
  }
}

async function buildImages(): Promise<void> {
  await writeFiles(examples.folderOf('dnsmasq'), { Dockerfile: DNSMASQ });
  const leftOut = 'perl-base,debconf,adduser,passwd,init-system-helpers';
  examples.fetch(
    'dnsmasq',
    `../from-debian/fetch-packages.sh --leave-out ${leftOut} packages dnsmasq-base busybox-static`,
  );
  for (const name of Object.keys(IMAGES)) await examples.fetchOne(name);
  await examples.buildUnpacker();
  const all = Object.entries({ ...IMAGES, dnsmasq: 'dnsmasq:2' });
  await Promise.all(all.map(([name, reference]) => examples.build(name, reference)));
}

/** Returns the ID of each container by its name without the project, with the start time of those that run. */
async function containersOf({ name }: Project): Promise<ReadonlyMap<string, string>> {
  const ids = `$(docker ps -aq --filter label=com.docker.compose.project=${name})`;
  const format = '{{.Name}} {{.Id}}{{if .State.Running}}@{{.State.StartedAt}}{{end}}';
  const lines = (await run(`docker inspect -f '${format}' ${ids}`)).split('\n').sort();
  return new Map(lines.map((line) => line.slice(`/${name}-`.length).split(' ') as [string, string]));
}

async function goThrough(project: Project, tool: string): Promise<void> {
  const folder = join(cluster.folder, tool, project.name);
  const inProject = (line: string) => run(`cd ${folder}; C="${tool} compose"; ${FUNCTIONS}; ${line}`);
  const up = async (version: number) => {
    await writeFiles(folder, { '.env': `V=${version}\n`, version: `${version}\n` });
    await inProject('$C up -d --build');
  };
  const check = async (version: number) => {
    for (const [line, expected] of project.checks(version)) {
      await eventually(line, async () => {
        const output = await inProject(line);
        return expected.test(output) ? '' : `${output} does not match ${expected}`;
      });
    }
  };
  await writeFiles(folder, { 'compose.yaml': project.compose, ...project.files });
  try {
    await up(1);
    if (project.write !== undefined) await inProject(project.write);
    await check(1);
    const first = await containersOf(project);
    await up(1);
    await check(1);
    const idsOf = (all: typeof first) => [...all.values()].map((text) => text.split('@')[0]);
    const isJob = (name: string) => name.startsWith('migrate');
    const second = await containersOf(project);
    assert.deepEqual(idsOf(second), idsOf(first), 'the second up replaces nothing');
    for (const [name, state] of first) if (!isJob(name)) assert.equal(second.get(name), state, name);
    await up(2);
    await check(2);
    const third = await containersOf(project);
    assert.deepEqual([...third.keys()], [...first.keys()]);
    assert.deepEqual(
      [...third.keys()].filter((name) => third.get(name) !== first.get(name)),
      project.replaced,
    );
  } finally {
    await inProject('$C down -v');
  }
}

describe('Compose projects of the usual kinds', { skip: whySkipped() }, () => {
  before(async () => {
    cluster = await bringUp('projects', { managers: 1, workers: 0 });
    [examples, clients] = await Promise.all([prepareExamples(cluster), currentClients(cluster)]);
    await buildImages();
  });
  after(async () => {
    await examples?.settled();
    await cluster?.close();
  });

  it('docker compose shows why it cannot create a network', async () => {
    const networks = { default: { ipam: { config: [{ subnet: '172.27.0.0/24' }] } } };
    const file = JSON.stringify({ services: { a: { image: 'hello-web:1' } }, networks });
    await run('docker network create --subnet 172.27.0.0/24 other');
    const output = await run(
      `echo '${file}' | docker compose -p overlap -f - up -d; docker network rm other`,
    );
    assert.match(output, /overlaps network other/);
  });

  for (const tool of ['docker', 'skep']) {
    describe(`${tool} compose starts, keeps, changes and removes`, { concurrency: 4 }, () => {
      for (const project of PROJECTS) it(project.name, () => goThrough(project, tool));
    });

    it(`${tool} compose down leaves only the anonymous volumes that were passed on`, async () => {
      const volumes = await run('docker volume ls -q | wc -l; docker volume prune -f >/dev/null');
      assert.equal(
        Number(volumes),
        PROJECTS.reduce((sum, { inherited = 0 }) => sum + inherited, 0),
      );
      const networks = 'docker network ls -q --filter type=custom --filter scope=local';
      assert.equal(await run(`docker ps -aq; docker volume ls -q; ${networks}`), '');
      const traces =
        "ip -o link | grep skt; nft list map ip skep local_ports | grep elements; ss -Hlntu6 | grep -E ':(53|80..) '";
      await eventually('links and ports are gone', () => run(`${traces}; true`));
    });
  }
});
