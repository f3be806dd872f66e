import assert from 'node:assert/strict';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { requireCommand } from '../../playground/command.ts';
import { execInHost, killDaemon } from '../../playground/playground.ts';
import { type Load, startLoad, steadyServer } from './steady-load.ts';
import { ask, bringUp, eventually, requireSkep, skep, skip, type TestCluster } from './test-cluster.ts';

const REASON = /service shop_migrate: .*shop_migrate\.1.*(?:code 1|exit \(1\))/;
const VERSIONS = /failed: shop_migrate; old version: shop_api, shop_web, shop_worker/;

/** Each program notes its version in the file `started`. The migration ends when the file `endVERSION` has its exit code. */
function stackFile(folder: string, version: number): string {
  const note = (name: string) => `echo ${name}${version} >> /signals/started`;
  const end = `/signals/end${version}`;
  return `x-common: &common
  image: hello-web:1
  environment: {TASK: v${version}}
  stop_grace_period: 0s
  volumes:
    - ${folder}:/signals
    - ${process.execPath}:/bin/node:ro
    - /usr/lib/x86_64-linux-gnu:/lib/x86_64-linux-gnu:ro
    - /usr/lib64:/lib64:ro
  deploy:
    update_config: {order: start-first, monitor: 500ms}
    rollback_config: {order: start-first, monitor: 500ms}
services:
  migrate:
    <<: *common
    deploy: {}
    restart: "no"
    command: [sh, -c, "${note('migrate')}; until test -s ${end}; do sleep 0.1; done; exit $$(cat ${end})"]
  api:
    <<: *common
    command: [sh, -c, "${note('api')}; sleep 3600"]
    depends_on: {migrate: {condition: service_completed_successfully}}
  worker:
    <<: *common
    command: [sh, -c, "${note('worker')}; sleep 3600"]
    depends_on: [api]
  web:
    <<: *common
    command: [sh, -c, "${note('web')}; exec /bin/node /signals/server.cjs"]
    ports: ["8080:8080"]
    depends_on: [api]
`;
}

describe('a stack whose migration fails under load', { skip }, () => {
  let cluster: TestCluster;
  let load: Load | undefined;
  let work = '';
  const run = (line: string) => skep(cluster, 'h1', ...line.split(' '));
  const output = (line: string) => requireSkep(cluster, 'h1', ...line.split(' '));
  const shell = (script: string) =>
    execInHost(cluster.name, 'h1', ['sh', '-c', `export HOME=${cluster.folder}; cd ${work}; ${script}`], {
      timeoutMs: 120_000,
    });
  const deployLine = () => `stack deploy -c ${work}/compose.yaml shop`;
  const started = async () => (await readFile(join(cluster.folder, 'started'), 'utf8')).trim().split('\n');
  const endMigration = (version: number, code: number) =>
    writeFile(join(cluster.folder, `end${version}`), String(code));
  const untilMigrating = (version: number) =>
    eventually('the migration runs', async () =>
      (await started()).includes(`migrate${version}`) ? '' : 'not yet',
    );
  const commit = async (version: number) => {
    await writeFile(join(work, 'compose.yaml'), stackFile(cluster.folder, version));
    const git = ['git', '-C', work, '-c', 'user.name=Ada', '-c', 'user.email=ada@example.com'];
    await requireCommand([...git, 'add', '--all']);
    await requireCommand([...git, 'commit', '--quiet', '--message', 'Change']);
  };
  const killLeader = async () => {
    const { nodes } = await ask(cluster, (call) => call.listNodes({}));
    await killDaemon(cluster.name, nodes.find(({ manager }) => manager?.leader)?.description?.hostname ?? '');
  };
  const assertFailure = ({ exitCode, stderr }: { exitCode: number | null; stderr: string }) => {
    assert.equal(exitCode, 1, stderr);
    assert.match(stderr, REASON);
    assert.match(stderr, VERSIONS);
  };
  /** Checks that everything reports the failure, and that nothing but the migration had the version. */
  const assertKeptOut = async (version: number) => {
    assertFailure(await run('stack wait shop'));
    const errors = await output('stack history --format {{.Error}} shop');
    assert.match(errors.trim().split('\n')[0] ?? '', REASON);
    assert.deepEqual(
      (await started()).filter((name) => name.endsWith(String(version))),
      [`migrate${version}`],
    );
    const { failures, tasks = {} } = (await load?.report()) ?? {};
    assert.deepEqual([failures, Object.keys(tasks)], [[], ['v1']]);
  };

  before(async () => {
    cluster = await bringUp('stack-deploys', { managers: 3, workers: 0 });
    work = join(cluster.folder, 'work');
    await mkdir(work);
    await requireCommand(['git', 'init', '--quiet', '--initial-branch=main', work]);
    await steadyServer(cluster);
    await commit(1);
    await endMigration(1, 0);
    await output(deployLine());
    load = await startLoad(cluster);
  });
  after(async () => {
    await load?.stop();
    await cluster?.close();
  });

  it('is taken back after git push, although the leader is killed', async () => {
    await commit(2);
    const pushed = shell('skep git init shop && git push ~/shop.git main');
    await untilMigrating(2);
    await killLeader();
    await endMigration(2, 1);
    assertFailure(await pushed);
    assert.match((await pushed).stderr, /the rollback is complete/);
    await assertKeptOut(2);
    assert.equal(
      await output('stack history --format {{.Action}}:{{.State}} shop'),
      'rollback to 1:succeeded\ndeploy:failed\ndeploy:succeeded\n',
    );
  });

  it('is taken back after skep deploy --rollback-on-failure, although the client is killed', async () => {
    await commit(3);
    await shell(
      'skep deploy --name shop --rollback-on-failure & until grep -q migrate3 ../started; do sleep 0.1; done; kill -KILL $!',
    );
    await endMigration(3, 1);
    await assertKeptOut(3);
    assert.match(await output('stack history shop'), /^5 .* rollback to \d +succeeded/m);
  });

  it('fails stack deploy, and is a problem', async () => {
    await commit(4);
    await endMigration(4, 1);
    assertFailure(await run(deployLine()));
    await assertKeptOut(4);
    assert.match((await run('alert ls')).stdout, /deploy 6 of stack shop has failed/);
  });

  it('fails the commit of a repository, although the leader is killed', async () => {
    await commit(5);
    const added = run(`gitops add --name shop ${work}`);
    await untilMigrating(5);
    await killLeader();
    await endMigration(5, 1);
    assertFailure(await added);
    await eventually('the repository has failed', async () => {
      const line = await output('gitops ls --format {{.State}}:{{.Message}}');
      return [/^Failed/, REASON, VERSIONS].every((pattern) => pattern.test(line)) ? '' : line;
    });
    await assertKeptOut(5);
  });

  it('rolls out in order after a repair, and returns without a migration', async () => {
    await load?.stop();
    load = undefined;
    const earlier = (await started()).length;
    await commit(6);
    await endMigration(6, 0);
    await output('gitops sync shop');
    assert.deepEqual((await started()).slice(earlier, earlier + 2), ['migrate6', 'api6']);
    const history = await output('stack history -q shop');
    const { stdout, stderr } = await run('stack rollback --dry-run shop');
    assert.match(stdout, /service shop_web: updated.*TASK=v1.*Migrations and data are not taken back/s);
    assert.match(stderr, /skep gitops suspend shop/);
    assert.equal(await output('stack history -q shop'), history);
    assert.match(await output('stack rollback shop'), /verify: 4 of 4 services running\n$/);
    assert.deepEqual((await started()).slice(earlier + 4).sort(), ['api1', 'web1', 'worker1']);
    assert.equal((await started()).lastIndexOf('migrate1'), 0);
    await output('stack wait shop');
    assert.doesNotMatch((await run('alert ls')).stdout, /shop/);
  });

  it('is in order again when the previous file follows an automatic rollback', async () => {
    const deploy = async (command: string) => {
      const policy = '{update_config: {failure_action: rollback}, rollback_config: {monitor: 500ms}}';
      await writeFile(
        join(work, 'blog.yml'),
        `services: {web: {image: "hello-web:1", stop_grace_period: 0s, command: "${command}", deploy: ${policy}}}`,
      );
      await output(`stack deploy --detach -c ${work}/blog.yml blog`);
      return (await run('stack wait blog')).exitCode;
    };
    assert.deepEqual(
      [await deploy('sleep 3600'), await deploy('false'), await deploy('sleep 3600')],
      [0, 1, 0],
    );
    assert.doesNotMatch((await run('alert ls')).stdout, /blog/);
  });

  it('goes on after a promotion, whose command reports the result', async () => {
    for (const version of [1, 2]) {
      const keys = `image: "hello-web:1", stop_grace_period: 0s, environment: {V: ${version}}`;
      const text = `services:
  api: {${keys}, deploy: {x-canary: {steps: [50%], promote: manual}, update_config: {monitor: 3s}}}
  web: {${keys}, depends_on: [api], x-before-deploy: test ${version} = 1}`;
      await writeFile(join(work, 'wiki.yml'), text);
      await output(`stack deploy -c ${work}/wiki.yml wiki`);
    }
    await output('stack wait --wait-timeout 1m wiki');
    const { exitCode, stderr } = await run('service promote wiki_api');
    assert.equal(exitCode, 1, stderr);
    assert.match(stderr, /new version: wiki_api; old version: wiki_web\nError: service wiki_web: /);
  });
});
