import assert from 'node:assert/strict';
import { cp, mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { type CommandResult, requireCommand } from '../../playground/command.ts';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost, killDaemon } from '../../playground/playground.ts';
import { type SshHost, serveSsh } from './ssh-host.ts';
import {
  ask,
  bringUp,
  eventually,
  requireSkep,
  serviceOf,
  skep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const DOCKERFILE = `FROM hello-web:1
EXPOSE 8080
COPY note /note
CMD ["/bin/hello-web"]
`;

describe('git push to a node', { skip }, () => {
  let cluster: TestCluster;
  let ssh: SshHost;
  let folder: string;
  before(async () => {
    cluster = await bringUp('git-push', { managers: 1, workers: 0 });
    ssh = await serveSsh(cluster, 'h1');
    // The daemon looks up the group skep when it starts.
    await killDaemon(cluster.name, 'h1');
    await eventually('the daemon answers', async () => {
      await requireSkep(cluster, 'h1', 'node', 'ls');
      return '';
    });
    folder = join(cluster.folder, 'work');
    await mkdir(folder);
    await requireCommand(['git', 'init', '--quiet', '--initial-branch=main', folder]);
    await commit({ Dockerfile: DOCKERFILE, note: 'one' });
  });
  after(() => cluster?.close());

  const commit = async (files: Readonly<Record<string, string>>, where = folder) => {
    for (const [name, text] of Object.entries(files)) await writeFile(join(where, name), text);
    await requireCommand(['git', '-C', where, 'add', '--all']);
    const author = ['-c', 'user.name=Ada', '-c', 'user.email=ada@example.com'];
    await requireCommand(['git', '-C', where, ...author, 'commit', '--quiet', '--message', 'Change']);
  };
  const client = (words: readonly string[]) =>
    execInHost(cluster.name, CLIENT_HOST, words, { environment: { GIT_SSH: ssh.client } });
  const push = (words: readonly string[], where = folder): Promise<CommandResult> =>
    client(['git', '-C', where, 'push', ...words]);
  const noteOf = (service: string) => requireSkep(cluster, 'h1', 'exec', `${service}.1`, 'cat', '/note');
  const stored = (branch: string) =>
    client([ssh.client, `root@${ssh.address}`, 'git', '--git-dir', 'shop.git', 'rev-parse', branch]);

  it('builds and starts the application, and prints its address', async () => {
    const created = await client([
      ssh.client,
      `root@${ssh.address}`,
      'skep git init shop --domain shop.example',
    ]);
    assert.equal(created.exitCode, 0, created.stderr);
    const [, remote = ''] = /^ {2}git remote add skep (\S+)$/m.exec(created.stdout) ?? [];
    assert.equal(remote, `root@${ssh.address}:shop`);
    await requireCommand(['git', '-C', folder, 'remote', 'add', 'skep', remote]);
    const { exitCode, stderr } = await push(['skep', 'main']);
    assert.equal(exitCode, 0, stderr);
    assert.match(stderr, /^remote: .*COPY note \/note/m);
    assert.match(stderr, /^remote: https:\/\/shop\.example/m);
    assert.equal(await noteOf('shop'), 'one');
    const [first] = (await ask(cluster, (call) => call.listRevisions({ reference: 'shop' }))).revisions;
    assert.equal(first?.commit, (await stored('main')).stdout.trim());
    assert.match(first?.build?.log ?? '', /COPY note \/note/);
  });

  it('keeps the branch and the service if the build fails', async () => {
    const before = await stored('main');
    await commit({ Dockerfile: `${DOCKERFILE}RUN echo no such compiler; exit 3\n` });
    const { exitCode, stderr } = await push(['skep', 'main']);
    assert.equal(exitCode, 1);
    assert.match(stderr, /^remote: .*no such compiler/m);
    assert.match(stderr, /! \[remote rejected\] main -> main/);
    assert.deepEqual(await stored('main'), before);
    assert.equal(await noteOf('shop'), 'one');
  });

  it('is refused if another push was deployed at the same time', async () => {
    await commit({ Dockerfile: `${DOCKERFILE}RUN sleep 2\n`, note: 'two' });
    const other = join(cluster.folder, 'other');
    await cp(folder, other, { recursive: true });
    await commit({ note: 'three' }, other);
    const results = await Promise.all([push(['skep', 'main']), push(['skep', 'main'], other)]);
    assert.deepEqual(results.map(({ exitCode }) => exitCode).sort(), [0, 1]);
    const loser = results.find(({ exitCode }) => exitCode === 1);
    assert.match(
      loser?.stderr ?? '',
      /another push was deployed in the meantime|fetch first|non-fast-forward/,
    );
    assert.equal(await noteOf('shop'), results[0]?.exitCode === 0 ? 'two' : 'three');
    const [head, main] = [
      await requireCommand(['git', '-C', results[0]?.exitCode === 0 ? folder : other, 'rev-parse', 'main']),
      await stored('main'),
    ];
    assert.equal(main.stdout, head);
    await push(['--force', 'skep', 'main']);
    assert.equal(await noteOf('shop'), 'two');
  });

  it('prints the output of an application that does not start, also for a shallow clone', async () => {
    const shallow = join(cluster.folder, 'shallow');
    await requireCommand(['git', 'clone', '--quiet', '--depth=1', `file://${folder}`, shallow]);
    await commit({ Dockerfile: 'FROM hello-web:1\nCMD ["sh", "-c", "echo no database; exit 4"]\n' }, shallow);
    const { exitCode, stderr } = await push(['--force', `root@${ssh.address}:shop`, 'main'], shallow);
    assert.equal(exitCode, 1);
    assert.match(stderr, /^remote: Output of shop\.1\..*\nremote: {3}\| no database/m);
    assert.match(stderr, /^remote: Error: service update rolled back/m);
    assert.equal(await noteOf('shop'), 'two');
  });

  it('stores another branch without deploying it', async () => {
    await commit({ note: 'four' });
    const { exitCode, stderr } = await push(['skep', 'main:feature']);
    assert.equal(exitCode, 0, stderr);
    assert.match(stderr, /Stored feature without a deploy: only main and master are deployed/);
    assert.equal(await noteOf('shop'), 'two');
  });

  it('removes files of an interrupted deployment', async () => {
    const left = ['mkdir -p shop.git/skep-checkout/old', 'touch shop.git/skep-index.lock'].join(' && ');
    await client([ssh.client, `root@${ssh.address}`, left]);
    const { exitCode, stderr } = await push(['skep', 'main']);
    assert.equal(exitCode, 0, stderr);
    const { stdout } = await client([ssh.client, `root@${ssh.address}`, 'ls shop.git']);
    assert.doesNotMatch(stdout, /skep-(?:checkout|index)/);
  });

  it('takes back a version whose migration fails, and names commits in the history', async () => {
    const migration = "sh -c '! grep broken /note'";
    await requireSkep(cluster, 'h1', 'service', 'update', '--detach', '--before-deploy', migration, 'shop');
    const { spec } = await serviceOf(cluster, 'shop');
    await commit({ Dockerfile: DOCKERFILE, note: 'broken' });
    const { exitCode, stderr } = await push(['skep', 'main']);
    assert.equal(exitCode, 1);
    assert.match(stderr, /^remote: Deploy \d+ was rolled back/m);
    assert.match(stderr, /^remote: {3}\| broken/m);
    assert.deepEqual((await serviceOf(cluster, 'shop')).spec, spec);
    const head = await requireCommand(['git', '-C', folder, 'rev-parse', '--short=7', 'main']);
    const history = await requireSkep(cluster, 'h1', 'service', 'history', 'shop');
    assert.match(history, new RegExp(`commit ${head.trim()} on h1 .*failed`));
  });

  it('takes back all services of a refused commit', async () => {
    const stack = join(cluster.folder, 'pair');
    await requireCommand(['git', 'init', '--quiet', '--initial-branch=main', stack]);
    await client([ssh.client, `root@${ssh.address}`, 'skep git init pair']);
    const pushVersion = async (version: number) => {
      const keys = `image: hello-web:1, stop_grace_period: 0s, environment: {V: ${version}}`;
      const text = `services: {web: {${keys}}, api: {${keys}, x-before-deploy: test ${version} = 1}}`;
      await commit({ 'compose.yaml': text }, stack);
      return (await push([`root@${ssh.address}:pair`, 'main'], stack)).exitCode;
    };
    assert.deepEqual([await pushVersion(1), await pushVersion(2)], [0, 1]);
    for (const name of ['pair_web', 'pair_api']) {
      assert.deepEqual((await serviceOf(cluster, name)).spec.task.container.env, ['V=1']);
    }
  });

  it('does not run the jobs of the previous commit again, and waits for the service that needs them', async () => {
    const stack = join(cluster.folder, 'jobs');
    await requireCommand(['git', 'init', '--quiet', '--initial-branch=main', stack]);
    await client([ssh.client, `root@${ssh.address}`, 'skep git init jobs && mkdir /run/db']);
    const pushVersion = async (version: number, failing = '') => {
      const keys = 'image: hello-web:1, stop_grace_period: 0s';
      const job = (name: string) =>
        `${keys}, volumes: ["/run/db:/db"], entrypoint: [sh, -c, "echo ${version} >> /db/${name}; test ${name} != '${failing}'"]`;
      const done = '{condition: service_completed_successfully}';
      const text = `services:
  migrate: {${job('migrate')}, restart: "no"}
  seed: {${job('seed')}, deploy: {mode: replicated-job}}
  web:
    {${keys}, environment: {V: ${version}}, depends_on: {migrate: ${done}, seed: ${done}},
     deploy: {update_config: {monitor: 1s}, rollback_config: {monitor: 1s}},
     entrypoint: [sh, -c, "test web != '${failing}' && sleep 600"]}`;
      await commit({ 'compose.yaml': text }, stack);
      return push([`root@${ssh.address}:jobs`, 'main'], stack);
    };
    assert.equal((await pushVersion(1)).exitCode, 0);
    for (const [version, failing] of [
      [2, 'web'],
      [3, 'migrate'],
    ] as const) {
      const { exitCode, stderr } = await pushVersion(version, failing);
      assert.equal(exitCode, 1, stderr);
      assert.match(stderr, /the rollback is complete/);
      assert.doesNotMatch(stderr, /Warning: service|Warning: the (?:commit|previous)/);
      assert.equal(await requireSkep(cluster, 'h1', 'exec', 'jobs_web.1', 'sh', '-c', 'printf $V'), '1');
    }
    const runs = async (name: string) =>
      (await execInHost(cluster.name, 'h1', ['cat', `/run/db/${name}`])).stdout;
    assert.equal(await runs('migrate'), '1\n2\n3\n');
    assert.match(await runs('seed'), /^1\n2\n(?:3\n)?$/);
  });

  it('rolls back a push whose client is gone, or whose hook is killed', async () => {
    const stack = join(cluster.folder, 'lost');
    await requireCommand(['git', 'init', '--quiet', '--initial-branch=main', stack]);
    await client([ssh.client, `root@${ssh.address}`, 'skep git init lost && mkdir /run/lost']);
    const onNode = (script: string) => execInHost(cluster.name, 'h1', ['sh', '-c', script]);
    const commitVersion = (version: number) => {
      const keys = `image: hello-web:1, stop_grace_period: 0s, environment: {V: ${version}},
        deploy: {update_config: {monitor: 1s}, rollback_config: {monitor: 1s}}`;
      const migration = `test ${version} = 1 && exit; touch /m/${version}; until test -e /m/end${version}; do sleep 0.1; done; false`;
      const text = `services:
  web: {${keys}}
  api: {${keys}, volumes: ["/run/lost:/m"], x-before-deploy: [sh, -c, "${migration}"]}`;
      return commit({ 'compose.yaml': text }, stack);
    };
    const again = () => push([`root@${ssh.address}:lost`, 'main'], stack);
    const variables = async () => (await serviceOf(cluster, 'lost_web')).spec.task.container.env.join();
    /** Pushes a version whose migration fails after `stop` has run. `$hook` is the process of the hook. */
    const interrupt = async (version: number, stop: string) => {
      await commitVersion(version);
      const pushed = again();
      await eventually('the migration runs', async () => (await onNode(`ls /run/lost/${version}`)).stderr);
      const { exitCode, stderr } = await onNode(
        `hook=$(cat /run/lost/hook); ${stop}; touch /run/lost/end${version}`,
      );
      assert.deepEqual([exitCode, stderr], [0, '']);
      assert.notEqual((await pushed).exitCode, 0);
    };
    await onNode(`sed -i '2a echo $$ > /run/lost/hook' ~root/lost.git/hooks/pre-receive`);
    await commitVersion(1);
    assert.equal((await again()).exitCode, 0);
    const deploy = '$(cat /proc/$hook/task/$hook/children)';
    const git = "$(cut -d ' ' -f 4 /proc/$hook/stat)";
    // Over SSH, git ends and nobody reads the output. With a local repository, Ctrl-C also reaches the deploy.
    await interrupt(2, `kill -INT ${deploy}; kill ${git}`);
    await eventually('web is rolled back', async () => ((await variables()) === 'V=1' ? '' : 'not yet'));
    await interrupt(3, `kill -KILL ${deploy}`);
    await eventually('web is rolled back', async () => ((await variables()) === 'V=1' ? '' : 'not yet'));
  });

  it('takes back the secrets and configs of a refused commit', async () => {
    const stack = join(cluster.folder, 'files');
    await requireCommand(['git', 'init', '--quiet', '--initial-branch=main', stack]);
    await client([ssh.client, `root@${ssh.address}`, 'skep git init files']);
    const pushVersion = async (version: number, content: string) => {
      const keys = 'image: hello-web:1, stop_grace_period: 0s, configs: [c], secrets: [s]';
      const changing = `${keys}, environment: {V: ${version}}`;
      const text = `services:
  web: {${keys}}
  job: {${changing}, x-schedule: "@yearly"}
  api: {${changing}, x-before-deploy: test ${version} != 3}
configs: {c: {file: ./content}}
secrets: {s: {file: ./content}}`;
      await commit({ 'compose.yaml': text, content }, stack);
      return push([`root@${ssh.address}:files`, 'main'], stack);
    };
    for (const version of [1, 2]) {
      const { exitCode, stderr } = await pushVersion(version, 'good');
      assert.equal(exitCode, 0, stderr);
    }
    const outside = ['--name', 'outside', '--replicas', '0', '--secret', 'files_s', 'hello-web:1'];
    await requireSkep(cluster, 'h1', 'service', 'create', '--detach', ...outside);
    const names = ['files_web', 'files_job', 'files_api'];
    const specs = () => Promise.all(names.map(async (name) => (await serviceOf(cluster, name)).spec));
    const earlier = await specs();
    const { exitCode, stderr } = await pushVersion(3, 'broken');
    assert.equal(exitCode, 1);
    assert.deepEqual(await specs(), earlier, stderr);
    await requireSkep(cluster, 'h1', 'service', 'scale', 'outside=1');
    assert.equal(
      await requireSkep(cluster, 'h1', 'exec', 'outside.1', 'cat', '/run/secrets/files_s'),
      'good',
    );
    await eventually('web has the earlier content', async () => {
      const { stdout } = await skep(cluster, 'h1', 'exec', 'files_web.1', 'cat', '/c', '/run/secrets/s');
      return stdout === 'goodgood' ? '' : stdout || 'no task';
    });
  });

  it('is refused if another change replaces its version, and leaves that change', async () => {
    const stack = join(cluster.folder, 'pair');
    const keys = 'image: hello-web:1, stop_grace_period: 0s, environment: {V: 3}';
    const text = `services: {api: {${keys}, x-before-deploy: sh -c 'test $$V != 3 || sleep 600'}}`;
    await commit({ 'compose.yaml': text }, stack);
    const pushed = push([`root@${ssh.address}:pair`, 'main'], stack);
    const variables = async () => (await serviceOf(cluster, 'pair_api')).spec.task.container.env.join();
    await eventually('the push has arrived', async () => ((await variables()) === 'V=3' ? '' : 'not yet'));
    await requireSkep(cluster, 'h1', 'service', 'update', '--detach', '--env-add', 'V=4', 'pair_api');
    const { exitCode, stderr } = await pushed;
    assert.equal(exitCode, 1);
    assert.match(stderr, /service pair_api: another change replaced this version/);
    assert.equal(await variables(), 'V=4');
  });

  it('deploys a stack file, but refuses mounts of the repository', async () => {
    const stack = join(cluster.folder, 'stack');
    await requireCommand(['git', 'init', '--quiet', '--initial-branch=main', stack]);
    const text = 'services:\n  web:\n    image: hello-web:1\n    stop_grace_period: 0s\n';
    await commit({ 'compose.yaml': `${text}    volumes: ["./pages:/www"]\n` }, stack);
    await client([ssh.client, `root@${ssh.address}`, 'skep git init blog']);
    const refused = await push([`root@${ssh.address}:blog`, 'main'], stack);
    assert.match(refused.stderr, /^remote: Error: service blog_web mounts pages of the repository/m);
    await commit({ 'compose.yaml': `${text}    imagee: x\n` }, stack);
    assert.match((await push([`root@${ssh.address}:blog`, 'main'], stack)).stderr, /compose\.yaml:5:5: /);
    await commit({ 'compose.yaml': text }, stack);
    const { exitCode, stderr } = await push([`root@${ssh.address}:blog`, 'main'], stack);
    assert.equal(exitCode, 0, stderr);
    assert.match(stderr, /^remote: Creating service blog_web/m);
  });

  it('keeps a port for 127.0.0.1 private, and repeats warnings after the build', async () => {
    const stack = join(cluster.folder, 'stack');
    const text = 'services:\n  web:\n    build: .\n    stop_grace_period: 0s\n    environment: [A=$UNSET]\n';
    const compose = { 'compose.yaml': `${text}    ports: ["127.0.0.1:5432:8080"]\n` };
    const unused = { 'compose.override.yaml': 'services: {}', 'stack.yml': '' };
    await commit({ Dockerfile: DOCKERFILE, note: 'one', ...compose, ...unused }, stack);
    const { exitCode, stderr } = await push([`root@${ssh.address}:blog`, 'main'], stack);
    assert.equal(exitCode, 0, stderr);
    assert.match((await skep(cluster, 'h1', 'service', 'ls')).stdout, /127\.0\.0\.1:5432->8080/);
    assert.match(stderr, /compose\.yaml is deployed, and not stack\.yml/);
    assert.match(
      stderr,
      /COPY note.*The warnings again.*compose\.override\.yaml is not used.*UNSET is not set/s,
    );
  });

  it('names a stack as its file does, unless the folder may have been deployed under its own name', async () => {
    const site = join(cluster.folder, 'site');
    await mkdir(site);
    const deploy = async (name: string) => {
      await writeFile(
        join(site, 'compose.yaml'),
        `${name}\nservices: {web: {image: "hello-web:1", scale: 0}}`,
      );
      return skep(cluster, 'h1', 'deploy', '--detach', site);
    };
    assert.match((await deploy('name: first')).stdout, /Creating service first_web/);
    assert.match((await deploy('')).stdout, /Creating service site_web/);
    assert.match((await deploy('name: first')).stdout, /No changes in first/);
    assert.match((await deploy('name: second')).stderr, /site_web may be an earlier deploy.*--name site/s);
  });

  it('reads .env next to a Dockerfile only on request, and warns if the image gets it', async () => {
    const app = join(cluster.folder, 'app');
    await mkdir(app);
    await writeFile(join(app, 'Dockerfile'), 'FROM hello-web:1\nCOPY . /app\n');
    await writeFile(join(app, '.env'), "\uFEFFPW='se$cret'\r\nMODE=file\r\n");
    const deploy = (...flags: string[]) =>
      skep(cluster, 'h1', 'deploy', '--detach', '--replicas', '0', ...flags, app);
    assert.match((await deploy()).stderr, /The warnings again.*--env-file \.env.*add it to \.dockerignore/s);
    await writeFile(join(app, '.dockerignore'), '.env\n');
    assert.doesNotMatch(
      (await deploy('--env-file', join(app, '.env'), '--env', 'MODE=flag')).stderr,
      /Warning/,
    );
    assert.deepEqual((await serviceOf(cluster, 'app')).spec.task.container.env, ['PW=se$cret', 'MODE=flag']);
  });

  it('warns of the earlier services when an application gains or loses its stack file', async () => {
    const app = join(cluster.folder, 'app');
    const deploy = async () => (await skep(cluster, 'h1', 'deploy', '--detach', app)).stderr;
    await writeFile(join(app, 'compose.yaml'), 'services: {web: {image: "hello-web:1", scale: 0}}');
    assert.match(await deploy(), /the service app is not part of this deploy.*skep service rm app/);
    await rm(join(app, 'compose.yaml'));
    assert.match(await deploy(), /the stack app is not part of this deploy.*skep stack rm app/);
  });

  it('keeps the port of the image when a domain is deployed again', async () => {
    for (const domain of ['again.example', 'again.example', 'later.example'])
      await requireSkep(cluster, 'h1', 'deploy', '--detach', '--name', 'again', '--domain', domain, folder);
    const { routes = [] } = (await serviceOf(cluster, 'again')).spec.ingress ?? {};
    assert.deepEqual(
      routes.map(({ host, port }) => `${host}:${port}`),
      ['again.example:8080', 'later.example:8080'],
    );
  });

  it('is also reached by skep, which creates the directories of bind mounts on the node only', async () => {
    const bin = join(cluster.folder, 'bin');
    await mkdir(bin);
    await writeFile(join(bin, 'ssh'), `#!/bin/sh\nPATH=/usr/bin exec ${ssh.client} "$@"\n`, { mode: 0o755 });
    const file = join(cluster.folder, 'compose.yaml');
    await writeFile(file, 'services: {a: {image: "hello-web:1", volumes: ["/run/by-compose:/x"]}}');
    const remote = `PATH=${bin}:$PATH HOME=/run skep --host ssh://root@${ssh.address}`;
    const lines = [
      `${remote} run --rm -v /run/by-run:/x hello-web:1 echo`,
      `${remote} compose -f ${file} -p a up -d`,
    ];
    for (const line of lines) {
      const { exitCode, stderr } = await client(['sh', '-c', line]);
      assert.equal(exitCode, 0, stderr);
    }
    const created = async (host: string) =>
      (await execInHost(cluster.name, host, ['ls', '/run'])).stdout.match(/^by-.*/gm);
    assert.deepEqual([await created('h1'), await created(CLIENT_HOST)], [['by-compose', 'by-run'], null]);
  });

  it('works for members of the group skep, and without a Dockerfile', async () => {
    const alice = `alice@${ssh.address}`;
    const created = await client([ssh.client, alice, 'skep git init pages --replicas 2']);
    assert.equal(created.exitCode, 0, created.stderr);
    await requireSkep(cluster, 'h1', 'image', 'tag', 'hello-web:1', 'nginx:alpine');
    await rm(join(folder, 'Dockerfile'));
    await commit({ 'index.html': 'Hello' });
    const { exitCode, stderr } = await push([`${alice}:pages`, 'main:master']);
    assert.equal(exitCode, 0, stderr);
    assert.match(
      stderr,
      /No Dockerfile found\. Generated this one because the repository contains index\.html/,
    );
    assert.deepEqual((await serviceOf(cluster, 'pages')).spec.mode, { kind: 'replicated', replicas: 2 });
  });
});
