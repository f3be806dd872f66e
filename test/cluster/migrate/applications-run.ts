// Moves the example stacks, Traefik, and PostgreSQL with 1 GB under load from a Docker swarm of three hosts, and back:
// `node dist/test/cluster/migrate/applications-run.js [beside|apart]`. It prints how long the database took no row.

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { parse } from 'yaml';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { makeFolder } from '../../harness/folder.ts';
import { traefikProgram } from '../../traefik/real-traefik.ts';
import { connectionTo, query } from '../database/database.ts';
import { DATA_FOLDER } from '../database/processes.ts';
import { prepareExamples } from '../example-images.ts';
import { bringUp, eventually, requireSkep } from '../test-cluster.ts';
import { importIntoDocker, type Scene, startScene } from './scene.ts';
import { deployShop, dockerHostOf, flagsOf, requireOwnData, skepHostFor, untilDockerRuns } from './shop.ts';

const IMAGES = { postgresql: 'postgresql:15', redis: 'redis:7', nginx: 'nginx:1', 'node-web': 'node-web:1' };
const EXAMPLES = { hello: 'hello-web', votes: 'voting-app', edge: 'reverse-proxy', agents: 'node-agent' };
const hostPort = (published: number, target = published) => ({ published, target, mode: 'host' });

const OWN_STACKS = {
  bank: {
    services: {
      db: {
        image: IMAGES.postgresql,
        environment: ['POSTGRES_PASSWORD=secret'],
        ports: ['5432:5432'],
        volumes: [`data:${DATA_FOLDER}`],
      },
    },
    volumes: { data: {} },
  },
  proxy: {
    services: {
      traefik: {
        image: 'traefik:3',
        command: [
          '--providers.swarm.exposedByDefault=false',
          '--providers.swarm.refreshSeconds=1',
          '--providers.swarm.network=web',
          '--entrypoints.web.address=:80',
          '--global.checkNewVersion=false',
        ],
        ports: ['80:80'],
        networks: ['web'],
        secrets: ['binary'],
        volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro'],
        deploy: { placement: { constraints: ['node.hostname==h1'] } },
      },
    },
    networks: { web: { external: true } },
    secrets: { binary: { external: true } },
  },
  site: {
    services: {
      web: {
        image: 'hello-web:1',
        networks: ['web'],
        deploy: {
          replicas: 2,
          labels: [
            'traefik.enable=true',
            'traefik.http.routers.site.rule=Host(`site.test`)',
            'traefik.http.services.site.loadbalancer.server.port=8080',
          ],
        },
      },
    },
    networks: { web: { external: true } },
  },
};

const BALLAST = `create table written (id serial primary key, at timestamptz default clock_timestamp());
create table ballast as select n, repeat(md5(n::text), 30) as text from generate_series(1, 1000000) n; create index on ballast (n)`;
/** Also changes a row anywhere in the large table, so that its file differs at the last copy. */
const WRITE = String.raw`with changed as (update ballast set text = reverse(text) where n = (select (random() * 1e6)::int))
insert into written default values returning at \watch 0.01`;

const archives = makeFolder();

async function buildImages(): Promise<void> {
  const cluster = await bringUp('migbuild', { managers: 1, workers: 0 });
  try {
    const examples = await prepareExamples(cluster);
    for (const name of Object.keys(IMAGES)) await examples.fetchOne(name);
    await examples.buildUnpacker();
    for (const [name, image] of Object.entries(IMAGES)) await examples.build(name, image);
    await requireSkep(
      cluster,
      'h1',
      'save',
      '--output',
      join(archives, 'images.tar'),
      'hello-web:1',
      ...Object.values(IMAGES),
    );
  } finally {
    await cluster.close();
  }
}

/** Writes a stack as Docker accepts it, and as it works without IPVS. */
async function writeForDocker(path: string, text: string): Promise<void> {
  const stack = { version: '3.8', ...parse(text) };
  for (const name of Object.keys(stack.services)) {
    const { depends_on: _, ports = [], deploy, ...service } = stack.services[name];
    const inHostMode = ports.map((port: string | object) =>
      typeof port === 'string' ? hostPort(...(port.split(':').map(Number) as [number, number])) : port,
    );
    stack.services[name] = { ...service, ports: inHostMode, deploy: { ...deploy, endpoint_mode: 'dnsrr' } };
  }
  await writeFile(path, JSON.stringify(stack));
}

/** Returns the files by stack. */
async function deployAll(scene: Scene): Promise<ReadonlyMap<string, string>> {
  const { sh, cluster } = scene;
  const { folderOf } = await prepareExamples(cluster);
  for (const host of scene.dockerHosts) await sh(host, `docker load --input ${archives}/images.tar`);
  await sh(
    'h1',
    `mkdir /srv/traefik; cd /srv/traefik; cp ${traefikProgram()} .
    for library in $(ldd traefik /bin/true | grep -v :$ | grep -o '/[^ ]*'); do cp --parents $library .; done
    head -c 4096 /dev/urandom >/srv/binary; docker secret create binary /srv/binary; docker network create -d overlay web
    echo secret >${folderOf('voting-app')}/password.txt`,
  );
  await importIntoDocker(
    { ...scene, dockerHosts: ['h1'] },
    '/srv/traefik',
    'traefik:3',
    'ENTRYPOINT ["/traefik"]',
  );
  await deployShop(scene);
  const files = new Map([['shop', '/srv/shop.yml']]);
  for (const [name, source] of [...Object.entries(EXAMPLES), ...Object.entries(OWN_STACKS)]) {
    const path =
      typeof source === 'string' ? join(folderOf(source), 'stack.yml') : join(cluster.folder, `${name}.yml`);
    await writeForDocker(
      path,
      typeof source === 'string' ? await readFile(path, 'utf8') : JSON.stringify(source),
    );
    await sh('h1', `docker stack deploy --resolve-image never -c ${path} ${name}`);
    files.set(name, path);
  }
  await untilDockerRuns(scene);
  return files;
}

/** Returns a line for each value of each service, with names in place of IDs. `Isolation` is for Windows. */
async function specificationsOn({ sh }: Scene, host: string, socket: string): Promise<ReadonlySet<string>> {
  const get = async (path: string) =>
    JSON.parse(await sh(host, `curl -sS --unix-socket ${socket} http://docker${path}`));
  const networks = new Map(
    (await get('/networks')).map(({ Id, Name }: Record<string, string>) => [Id, Name]),
  );
  const lines = (value: unknown, path: string): string[] =>
    typeof value === 'object'
      ? Object.entries(value ?? {}).flatMap(([key, inner]) =>
          /^(SecretID|ConfigID|Isolation)$/.test(key)
            ? []
            : lines(inner, Array.isArray(value) ? path : `${path}.${key}`),
        )
      : [`${path}=${networks.get(value) ?? value}`];
  return new Set(
    (await get('/services')).flatMap(({ Spec }: { Spec: { Name: string } }) => lines(Spec, Spec.Name)),
  );
}

await buildImages();
for (const place of process.argv.length > 2 ? process.argv.slice(2) : ['beside', 'apart']) {
  describe(`applications, ${place}`, () => {
    let scene: Scene;
    let files: ReadonlyMap<string, string>;
    let original: ReadonlySet<string>;
    let home: string;
    const skep = (line: string) => scene.sh(CLIENT_HOST, `skep ${line} 2>&1`);
    const connection = (host: string) => connectionTo(scene.cluster, host, 5432);
    const untilSiteAnswers = (host: string) =>
      eventually('the site answers', () =>
        scene.sh(CLIENT_HOST, `curl -sSf -m 2 --noproxy '*' -H Host:site.test http://${host}/ >/dev/null`),
      );
    before(async () => {
      scene = await startScene('migapps', { dockerHosts: 3, isBeside: place === 'beside' });
      files = await deployAll(scene);
      original = await specificationsOn(scene, 'h1', '/run/docker.sock');
      home = await dockerHostOf(scene, 'bank_db.1');
      await scene.sh(CLIENT_HOST, `psql -Xq -c '${BALLAST}' -c vacuum -c checkpoint '${connection(home)}'`);
      await untilSiteAnswers('h1');
      console.log(await skep(`migrate plan ${flagsOf(scene)}`));
      await skep('migrate prepare');
    });
    after(() => scene?.close());

    it('keeps every acknowledged row', async () => {
      const next = skepHostFor(scene, home);
      const printed = await scene.sh(
        CLIENT_HOST,
        `touch /srv/writing
        while [ -e /srv/writing ]; do for server in '${connection(home)}' '${connection(next)}'; do
          printf '%s\n' '${WRITE}' | timeout 5 psql -XqAt "$server" 2>/dev/null || sleep 0.1
        done; done &
        trap 'rm /srv/writing; wait' EXIT; skep migrate switch bank >&2; sleep 3`,
      );
      const acknowledged = printed.split('\n').filter(Boolean);
      const rows = await query(scene.cluster, connection(next), 'select at from written');
      assert.ok(acknowledged.length > 100);
      assert.deepEqual(
        acknowledged.filter((row) => !rows.has(row)),
        [],
      );
      assert.deepEqual(
        [...(await query(scene.cluster, connection(next), 'select count(*) from ballast'))],
        ['1000000'],
      );
      const [gap] = await query(
        scene.cluster,
        connection(next),
        'select at - lag(at, 1, at) over (order by at) from written order by 1 desc limit 1',
      );
      console.log(`${place}: all ${acknowledged.length} rows are there, and the longest gap is ${gap}`);
    });

    it('serves the site through Traefik, which has its secret', async () => {
      assert.match(await skep('migrate switch --yes site'), /proxy, site runs in Skep/);
      const host = skepHostFor(scene, 'h1');
      await untilSiteAnswers(host);
      assert.equal(
        await scene.sh(host, 'cd /proc/$(pgrep -x traefik)/root; md5sum <run/secrets/binary'),
        await scene.sh('h1', 'md5sum </srv/binary'),
      );
    });

    it("has Docker's specifications, apart from what the plan names", async () => {
      for (const name of files.keys()) await skep(`migrate switch ${name}`);
      await requireOwnData(scene, 'skep');
      const now = await specificationsOn(scene, skepHostFor(scene, 'h1'), '/run/skep/docker.sock');
      assert.deepEqual(
        [...original].filter((line) => !now.has(line)),
        [
          'proxy_traefik.TaskTemplate.ContainerSpec.Mounts.Source=/var/run/docker.sock',
          ...(place === 'beside'
            ? []
            : ['proxy_traefik.TaskTemplate.Placement.Constraints=node.hostname==h1']),
        ],
      );
    });

    it('is not changed by the original files', async () => {
      for (const [name, path] of files)
        assert.match(await skep(`stack deploy -c ${path} ${name}`), /No changes in/);
    });

    it('serves from Docker after an undo', async () => {
      for (const name of files.keys()) if (name !== 'site') await skep(`migrate undo --yes ${name}`);
      await untilSiteAnswers('h1');
      await requireOwnData(scene, 'docker');
      assert.deepEqual(
        [...(await query(scene.cluster, connection(home), 'select count(*) from ballast'))],
        ['1000000'],
      );
      const now = await specificationsOn(scene, 'h1', '/run/docker.sock');
      assert.deepEqual(
        [...original].filter((line) => !now.has(line)),
        [],
      );
    });

    it('leaves Traefik out only if Skep serves the site', async () => {
      const switchSite = () => skep('migrate switch --without proxy_traefik site');
      await skep('swarm update --traefik-labels ignore');
      await assert.rejects(switchSite(), /would take sites down.*ignore/);
      await skep('swarm update --traefik-labels serve');
      if (place === 'beside') await assert.rejects(switchSite(), /proxy_traefik keeps port 80/);
      await untilSiteAnswers('h1');
      await scene.sh('h1', 'docker service scale -d proxy_traefik=0');
      await eventually('port 80 is free', () => scene.sh('h1', 'ss -Hltn sport = :80'));
      await switchSite();
      await untilSiteAnswers(skepHostFor(scene, 'h1'));
    });
  });
}
