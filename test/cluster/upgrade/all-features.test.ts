import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { requireCommand } from '../../../playground/command.ts';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { outerAddress, type Routers } from '../../../playground/core/nat.ts';
import { execInHost, spawnInHost } from '../../../playground/playground.ts';
import { USER } from '../../cli/commands/ingress/web-swarm.ts';
import { hasWireguard, skipWithoutWireguard } from '../../harness/wireguard.ts';
import { COUNTING, countOn, placeOf } from '../counting-service.ts';
import { PROGRAMS, writeProviderFiles } from '../sign-on/provider-files.ts';
import { serveSsh } from '../ssh-host.ts';
import {
  ask,
  awaitUp,
  containersOf,
  eventually,
  formatContainer,
  formatTask,
  serviceOf,
  skip,
  tasksOf,
} from '../test-cluster.ts';
import { bringUpRelease, type MixedCluster, runScript } from './mixed-cluster.ts';
import {
  buildRelease,
  FOURTH_RELEASE,
  isInHistory,
  PRESENT,
  type Release,
  THIRD_RELEASE,
} from './release.ts';
import { type Rolling, startRolling } from './rolling.ts';

/** The trial `upgrade-0.3.0` names the earlier one. */
const VERSION = process.env.SKEP_TEST_RELEASE === '0.3.0' ? '0.3.0' : '0.4.0';
const COMMIT = VERSION === '0.3.0' ? THIRD_RELEASE : FOURTH_RELEASE;

const noHistory = (await isInHistory(COMMIT)) ? false : 'the release is not in the history of this checkout';

const SHOP = `
x-common: &common {image: hello-web:1, stop_grace_period: 0s}
services:
  web:
    <<: *common
    networks: [back]
    secrets: [password]
    configs: [settings]
    depends_on: [agent]
    healthcheck: {test: wget -q -O /dev/null http://127.0.0.1:8080/, interval: 2s}
    deploy: {replicas: 2, resources: {limits: {memory: 64M}}}
    x-before-deploy: echo migrated
    x-ingress: {domains: [shop.test:8080], auth: ['${USER.replaceAll('$', '$$$$')}']}
    x-sidecars: {helper: {image: hello-web:1, command: sleep 9999}}
  agent: {<<: *common, deploy: {mode: global}}
  scaled: {<<: *common, deploy: {x-autoscale: {min: 1, max: 3, cpu: 90%}, resources: {reservations: {cpus: '0.5'}}}}
  report: {<<: *common, command: 'true', x-schedule: '* * * * *'}
networks: {back: {}}
secrets: {password: {file: ./password}}
configs: {settings: {file: ./settings}}
`;
const BLOG = 'services: {web: {image: hello-web:1, stop_grace_period: 0s}}\n';

/** Asks each node for the site with and without its password, trusting only its own certificate, and logs both statuses until the file `$1.stop` exists. */
const VISIT = `log=$1; shift
status() { curl -s --cacert "\${log%/*}/site.crt" -m 20 --noproxy '*' -o /dev/null -w '%{http_code}' --resolve "shop.test:443:$node" "$@" https://shop.test/; }
until [ -e "$log.stop" ]; do for node; do echo "$(status -u admin:password) $(status)" >>"$log"; sleep 0.1; done; done`;

/** What the client of the release shows, and the upgrade must not change. */
const LISTS = [
  'dashboard user ls --format {{.Name}}={{.Role}}',
  'secret ls -q',
  'config ls -q',
  'network ls -q',
  'certificate ls -q',
  'context ls -q',
  'volume backup ls data -q',
  'volume backup key',
  'stack ls',
  'swarm join-token -q worker',
];

const FOURTH_LISTS = [
  'token ls -q',
  'node inspect h2 h4 --format {{.Status.Addr}}',
  'grant ls',
  'share ls',
  'alert channel ls -q',
  'ingress middleware ls',
  'ingress ls',
  'swarm backup ls -q',
];

const WIKI = `
services:
  web:
    image: hello-web:1
    stop_grace_period: 0s
    volumes: [pages:/pages]
    secrets: [common]
    x-ingress: {domains: [wiki.test:8080]}
volumes: {pages: {}}
secrets: {common: {external: true}}
`;
const AS_ADA = 'XDG_CONFIG_HOME=$PWD/ada XDG_RUNTIME_DIR=$PWD NODE_EXTRA_CA_CERTS=roots.pem skep';
const AS_DEPLOYER = 'SKEP_TOKEN=$(cat token) skep';

const ROUTERS: Routers = { h2: 'hairpin', h4: 'one-to-one' };

/** What 0.4.0 added, apart from sign-on, encryption and NAT. */
const FOURTH_FEATURES = [
  `skep token create ci --role deployer --stack wiki >token
  echo a-long-password | skep user add linus --role deployer --stack wiki --terminal
  echo sesame | skep secret create common -; skep share add secret common --stack wiki
  skep share add domain wiki.test --stack wiki; skep share add image hello-web --stack wiki`,
  `${AS_DEPLOYER} stack deploy -c wiki.yaml wiki; skep exec wiki_web.1 sh -c 'echo kept >/pages/home'`,
  `skep ingress middleware add office ipallowlist.sourcerange=192.0.2.0/24
  skep swarm update --trusted-proxy-add 192.0.2.1/32
  skep service create -q --name staff --stop-grace-period 0s --publish 127.0.0.1:8091:8080 \\
    --domain shop.test/staff:8080,allow=192.0.2.0/24 hello-web:1
  skep service create -q --name office --stop-grace-period 0s -l traefik.enable=true \\
    -l 'traefik.http.routers.office.rule=Host(\`office.test\`)' -l traefik.http.routers.office.middlewares=office@file \\
    -l traefik.http.services.office.loadbalancer.server.port=8080 hello-web:1`,
  'skep alert channel add ops --webhook http://127.0.0.1:9/; skep alert silence node/h2 --for 2h',
  'mkdir storage; skep swarm backup --to "$PWD/storage" --schedule @yearly',
];

/** Logs the statuses of an open site, two closed ones and a private port, like VISIT. */
const FOURTH_VISIT = `log=$1; shift
status() { curl -sk -m 20 --noproxy '*' -o /dev/null -w '%{http_code}' --connect-to "::$node:" "$@"; }
until [ -e "$log.stop" ]; do for node; do
  echo $(status https://wiki.test/) $(status https://shop.test/staff) $(status https://office.test/) $(status -m 1 http://node:8091/) >>"$log"; sleep 0.3
done; done`;

/** Scripts of visitors, and the line that each has to log. */
const VISITS = new Map([[VISIT, '200 401']]);
if (VERSION === '0.4.0') {
  LISTS.push(...FOURTH_LISTS);
  VISITS.set(FOURTH_VISIT, '200 403 403 000');
}

async function followRepository(cluster: MixedCluster): Promise<void> {
  const ssh = await serveSsh(cluster, CLIENT_HOST);
  const repository = join(cluster.folder, 'blog');
  await mkdir(repository);
  await writeFile(join(repository, 'compose.yaml'), BLOG);
  const commit = `git init -q -b main; git add .; git -c user.name=Test -c user.email=test@example.com commit -qm Start`;
  await requireCommand(['sh', '-ec', `cd "$0"; ${commit}`, repository]);
  await cluster.run('h1', 'secret', 'create', 'deploy-key', ssh.key);
  const flags = ['--name', 'blog', '--secret', 'deploy-key', '--interval', '10s', '--self-heal'];
  await cluster.run('h1', 'gitops', 'add', `root@${ssh.address}:${repository}`, ...flags);
}

const ADD_CERTIFICATE = `openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=shop.test \\
  -addext subjectAltName=DNS:shop.test -keyout site.key -out site.crt
skep certificate add shop --cert site.crt --key site.key`;
const INIT_APPLICATION = `skep git init pushed; git init -q -b main work
printf 'FROM hello-web:1\\nCOPY note /note\\n' >work/Dockerfile`;
const pushNote = (note: string) => `cd work; echo ${note} >note; git add .
git -c user.name=Test -c user.email=test@example.com commit -qm Change; git push ../pushed.git main`;

const dashboardOf = ({ state }: MixedCluster) => `https://${outerAddress(state, 'h1')}:8443`;
const BROWSE = `${process.execPath} ${PROGRAMS}/browser-program.js`;

/** Starts a provider, which ends with its host. Grace signs on in a browser, and Ada with `skep`. */
async function useSignOn(cluster: MixedCluster, released: Release): Promise<void> {
  const onClient = (script: string) => runScript(cluster, CLIENT_HOST, released, script);
  const awaitText = (pattern: string, file: string) =>
    eventually(`${pattern} in ${file}`, () => onClient(`grep -q '${pattern}' ${file} || tail -v ${file}`));
  const address = outerAddress(cluster.state, CLIENT_HOST);
  const issuer = `https://${address}:9443`;
  const url = dashboardOf(cluster);
  await writeProviderFiles(cluster.folder, address);
  const provider = `${process.execPath} ${PROGRAMS}/provider-program.js ${issuer} ${url}/sign-on/callback`;
  await onClient(`${provider} >provider.log 2>&1 &`);
  await awaitText('.', 'provider.pid');
  const setUp = `printf the-secret-of-the-client >secret
  skep sso set --issuer ${issuer} --client-id skep --scopes profile,groups --dashboard-url ${url} \\
    --client-secret-file secret --ca-file provider-root.pem
  skep grant add group:ops viewer; skep grant add group:shop-team deployer --stack shop
  skep dashboard ca | cat - provider-root.pem >roots.pem`;
  await runScript(cluster, 'h1', released, setUp);
  // A manager loads its first certificate up to a second after the authority is created.
  await eventually('the dashboard has a certificate', () =>
    onClient(`curl -sS -m 20 --noproxy '*' --cacert roots.pem -o /dev/null ${url}`),
  );
  assert.match(await onClient(`${BROWSE} grace@example.com ${url}/sign-on`), /^200/);
  await onClient(`${AS_ADA} cluster login ${url} >login 2>&1 &`);
  await awaitText(issuer, 'login');
  await onClient(`${BROWSE} ada $(grep -o '${issuer}[^ ]*' login)`);
  await awaitText('as sso/ada', 'login');
}

async function useAllFeatures(cluster: MixedCluster, released: Release): Promise<void> {
  const run = (line: string, ...words: string[]) => cluster.run('h1', ...line.split(' '), ...words);
  for (const [name, text] of Object.entries({
    'shop.yaml': SHOP,
    'wiki.yaml': WIKI,
    password: 'a password',
    settings: 'a = b',
  }))
    await writeFile(join(cluster.folder, name), text);
  await runScript(cluster, 'h1', released, ADD_CERTIFICATE);
  await run('node update --label-add disk=fast h4');
  await run('stack deploy shop -c', join(cluster.folder, 'shop.yaml'));
  await run('service create --name db --constraint node.labels.disk==fast', ...COUNTING);
  await execInHost(cluster.name, 'h4', ['mkdir', '/var/lib/skep/kept']);
  await run('volume backup data --to /var/lib/skep/kept --keep 3 --pause --schedule @yearly');
  const canary = '--replicas 2 --publish 8090:8080 --canary 50% --canary-pause 1h --stop-grace-period 0s';
  await run(`service create --name tried ${canary} hello-web:1`);
  await run('service update --detach --env-add VERSION=2 tried');
  await awaitUp(cluster, 'tried', 3);
  await cluster.run('h2', 'run', '--detach', '--name', 'alone', '--restart', 'always', 'hello-web:1');
  await followRepository(cluster);
  for (const script of [
    'echo a-long-password | skep dashboard user add --role operator operator',
    'skep context export laptop',
    INIT_APPLICATION,
    pushNote('before'),
    ...(VERSION === '0.4.0' ? FOURTH_FEATURES : []),
  ])
    await runScript(cluster, 'h1', released, script);
}

describe(`a swarm of ${VERSION} with all its features in use`, { skip: skip || noHistory }, () => {
  let cluster: MixedCluster;
  let released: Release;
  let rolling: Rolling;

  const runReleased = async (line: string) => {
    const result = await execInHost(cluster.name, 'h1', [
      join(released.root, 'bin', 'skep'),
      ...line.split(' '),
    ]);
    assert.equal(result.exitCode, 0, `${line}: ${result.stderr}`);
    return result.stdout;
  };
  /** Returns everything that must stay the same. The runs of the schedule come and go. */
  const readState = async () => {
    const containers = await containersOf(cluster);
    const runs = new Set((await tasksOf(cluster, 'shop_report')).map(({ id }) => id));
    const { services } = await ask(cluster, (control) => control.listServices({}));
    const { nodes } = await ask(cluster, (control) => control.listNodes({}));
    return {
      containers: containers
        .filter(({ id }) => !runs.has(id))
        .map(formatContainer)
        .sort(),
      services: Object.fromEntries(services.map(({ spec, endpoint }) => [spec.name, { spec, endpoint }])),
      nodes: Object.fromEntries(nodes.map(({ id, spec }) => [id, spec])),
      lists: (await Promise.all(LISTS.map(runReleased))).map((list) => list.replace(/(\w+ )+ago$/gm, '')),
    };
  };

  before(async () => {
    released = await buildRelease(COMMIT);
    const isFourth = VERSION === '0.4.0';
    const shape = { managers: 3, workers: 1, ...(isFourth && { nat: ROUTERS }) };
    const flags = ['--docker-tcp', '0.0.0.0:2376', '--dashboard', '0.0.0.0:8443'];
    cluster = await bringUpRelease('all', shape, released, flags);
    if (isFourth && hasWireguard()) await runReleased('swarm update --encrypt');
    if (isFourth) await useSignOn(cluster, released);
    rolling = await startRolling(cluster);
    await useAllFeatures(cluster, released);
  });

  after(async () => {
    await rolling?.stop();
    await cluster?.close();
  });

  it('is upgraded without a failed request, a restarted container or a lost setting', async () => {
    const state = await readState();
    const count = await countOn(cluster, await placeOf(cluster, 'db'));
    const log = join(cluster.folder, 'visits');
    const nodes = cluster.state.hosts
      .filter(({ host }) => host !== CLIENT_HOST)
      .map(({ address }) => address);
    const ends: Promise<unknown>[] = [];
    for (const script of VISITS.keys()) {
      const visitor = await spawnInHost(cluster.name, CLIENT_HOST, ['sh', '-c', script, 'sh', log, ...nodes]);
      ends.push(once(visitor, 'exit'));
    }
    for (const host of ['h4', 'h3', 'h2', 'h1']) await rolling.install(host, PRESENT);
    const upgradedAtMs = Date.now();
    await eventually('the schedule runs again', async () => {
      const { items = [] } = (await serviceOf(cluster, 'shop_report')).runs ?? {};
      return items.some(({ state, plannedAtMs }) => state === 'succeeded' && plannedAtMs > upgradedAtMs)
        ? ''
        : JSON.stringify(items);
    });
    await eventually('the stand-ins have gone', async () =>
      (await tasksOf(cluster))
        .filter(({ standsInFor }) => standsInFor !== undefined)
        .map(formatTask)
        .join(),
    );
    await writeFile(`${log}.stop`, '');
    await Promise.all(ends);
    const visits = (await readFile(log, 'utf8')).trim().split('\n');
    assert.deepEqual(new Set(visits), new Set(VISITS.values()));
    assert.deepEqual(await readState(), state);
    assert.ok((await countOn(cluster, 'h4')) > count);
  });

  it(`accepts the context and the repository that ${VERSION} made`, async () => {
    const listNodes =
      'docker context import laptop laptop.dockercontext >&2; docker --context laptop node ls -q';
    assert.equal(await runScript(cluster, CLIENT_HOST, PRESENT, listNodes), await runReleased('node ls -q'));
    await runScript(cluster, 'h1', PRESENT, pushNote('after'));
    assert.equal(await runReleased('exec pushed.1 cat /note'), 'after\n');
  });

  it('keeps the rights of a deployer, the audit log and the backup of the swarm', {
    skip: VERSION === '0.3.0',
  }, async () => {
    const run = (script: string) => runScript(cluster, 'h1', released, script);
    assert.match(await run('skep audit --user ci'), /wiki/);
    await run(
      `${AS_DEPLOYER} stack deploy -c wiki.yaml wiki; ${AS_DEPLOYER} service update -q --force wiki_web`,
    );
    assert.equal(await run(`${AS_DEPLOYER} service ls --format {{.Name}}`), 'wiki_web\n');
    assert.equal(await runReleased('exec wiki_web.1 cat /pages/home /run/secrets/common'), 'kept\nsesame\n');
    await runReleased('swarm backup verify');
  });

  it('keeps the sign-on, and the login of a terminal', { skip: VERSION === '0.3.0' }, async () => {
    const run = (script: string, release = PRESENT) => runScript(cluster, CLIENT_HOST, release, script);
    for (const release of [released, PRESENT])
      assert.match(await run(`${AS_ADA} whoami`, release), /^user sso\/ada: deployer of stack shop/);
    const url = dashboardOf(cluster);
    assert.match(await run(`${BROWSE} grace@example.com ${url}/sign-on`), /^200/);
    assert.match(await run(`${BROWSE} eve ${url}/sign-on`), /^403/);
  });

  it('still encrypts', { skip: VERSION === '0.3.0' || skipWithoutWireguard() }, async () => {
    assert.equal((await ask(cluster, (control) => control.getCluster({}))).spec.encrypt, true);
    for (const host of cluster.hosts)
      assert.match(await runScript(cluster, host, PRESENT, 'ip link show up type wireguard'), /skep-wg/);
  });

  it(`still obeys the client of ${VERSION}`, async () => {
    await runReleased('service promote --full tried');
    await runReleased('gitops sync blog');
    await runReleased('volume backup verify data');
    await runReleased('volume backup restore data --to copy');
    await writeFile(join(cluster.folder, 'settings'), 'a = c');
    await runReleased(`stack deploy shop -c ${join(cluster.folder, 'shop.yaml')}`);
    const [task] = await awaitUp(cluster, 'shop_web', 2);
    assert.equal(
      await runReleased(`exec ${task?.id} cat /run/secrets/password /settings`),
      'a passworda = c',
    );
    await awaitUp(cluster, 'tried', 2);
  });
});
