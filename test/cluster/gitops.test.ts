import assert from 'node:assert/strict';
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { pathExists } from '../../platform/files.ts';
import { requireCommand } from '../../playground/command.ts';
import { CLIENT_HOST, hostPaths } from '../../playground/core/names.ts';
import { execInHost, killHost, startHost } from '../../playground/playground.ts';
import { serveSsh } from './ssh-host.ts';
import {
  ask,
  awaitUp,
  bringUp,
  eventually,
  requireSkep,
  serviceOf,
  skep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const WEB = `  web:
    image: hello-web:1
    environment: {MODE: "\${MODE}"}
    stop_grace_period: 0s
`;
const OLD = '  old: {image: hello-web:1, stop_grace_period: 0s}\n';
const BUILT = `  built:
    build: {dockerfile_inline: "FROM hello-web:1\\nRUN sleep 4\\n"}
    stop_grace_period: 0s
`;

describe('a stack that follows a Git repository', { skip }, () => {
  let cluster: TestCluster;
  let [repository, clone, url] = ['', '', ''];
  before(async () => {
    cluster = await bringUp('gitops', {
      ...{ managers: 3, workers: 0 },
      daemonOptions: ['--dashboard', '0.0.0.0:8443'],
    });
    const ssh = await serveSsh(cluster, CLIENT_HOST);
    [repository, clone] = [join(cluster.folder, 'shop.git'), join(cluster.folder, 'clone')];
    url = `root@${ssh.address}:${repository}`;
    await requireCommand(['git', 'init', '--quiet', '--bare', '--initial-branch=main', repository]);
    await requireCommand(['git', 'init', '--quiet', '--initial-branch=main', clone]);
    await mkdir(join(clone, 'deploy'));
    await requireSkep(cluster, 'h1', 'secret', 'create', 'deploy-key', ssh.key);
  });
  after(() => cluster?.close());

  /** Commits and pushes files of the folder `deploy`, and returns the commit. */
  const push = async (files: Readonly<Record<string, string>>): Promise<string> => {
    for (const [name, text] of Object.entries(files)) await writeFile(join(clone, 'deploy', name), text);
    const git = ['git', '-C', clone, '-c', 'user.name=Ada', '-c', 'user.email=ada@example.com'];
    await requireCommand([...git, 'add', '--all']);
    await requireCommand([...git, 'commit', '--quiet', '--message', 'Change']);
    await requireCommand([...git, 'push', '--quiet', repository, 'main']);
    return (await requireCommand([...git, 'rev-parse', 'main'])).trim();
  };
  const add = (...flags: string[]) =>
    skep(
      cluster,
      'h1',
      'gitops',
      'add',
      url,
      '--path',
      'deploy/',
      '--interval',
      '10s',
      '--secret',
      'deploy-key',
      ...flags,
    );
  const list = (format: string, host = 'h1') =>
    requireSkep(cluster, host, 'gitops', 'ls', '--format', format);
  const untilListed = (format: string, expected: RegExp, host = 'h1') =>
    eventually(`gitops ls shows ${expected}`, async () => {
      const line = await list(format, host);
      return expected.test(line) ? '' : line;
    });
  const modeOf = async () => (await serviceOf(cluster, 'shop_web')).spec.task.container.env.join();
  const replicas = async () => (await serviceOf(cluster, 'shop_web')).spec.mode;
  const leader = async () => {
    const { nodes } = await ask(cluster, (call) => call.listNodes({}));
    return nodes.find(({ manager }) => manager?.leader === true)?.description?.hostname ?? '';
  };

  it('deploys the first commit with a deploy key, which it never prints', async () => {
    assert.match((await add()).stderr, /stack shop: the repository has no commits on its default branch/);
    await push({ 'compose.yaml': `services:\n${WEB}    ports: ["localhost:5432:8080"]\n` });
    assert.match((await add()).stderr, /Error: .*"localhost" is not an IP address/);
    await push({ 'compose.yaml': `services:\n${WEB}${OLD}`, '.env': 'MODE=one\n' });
    const { exitCode, stdout, stderr } = await add();
    assert.equal(exitCode, 0, stderr + stdout);
    assert.equal(await modeOf(), 'MODE=one');
    assert.doesNotMatch(await list('json'), /PRIVATE KEY/);
  });

  it('deploys later commits automatically, even if only .env changes', async () => {
    const commit = await push({ '.env': 'MODE=two\n' });
    await untilListed('{{.Commit}} {{.State}}', new RegExp(`^${commit} Synced$`, 'm'));
    assert.equal(await modeOf(), 'MODE=two');
    const history = await requireSkep(cluster, 'h1', 'service', 'history', 'shop_web');
    assert.match(history, new RegExp(`repository shop, commit ${commit.slice(0, 7)} on h\\d`));
    assert.match(
      await requireSkep(
        cluster,
        'h1',
        'events',
        '--since',
        '10m',
        '--until',
        '0s',
        '--filter',
        'type=repository',
      ),
      new RegExp(`repository update .*commit.new=${commit}`),
    );
  });

  it('reports manual changes, and reverts them only at a sync', async () => {
    await requireSkep(cluster, 'h1', 'service', 'scale', '--detach', 'shop_web=2');
    await untilListed('{{.State}}', /^OutOfSync$/m);
    const { exitCode, stdout } = await skep(cluster, 'h1', 'gitops', 'diff', 'shop');
    assert.equal(exitCode, 1);
    assert.match(stdout, /service shop_web: updated\n.*\nReplicas +2 +1\n/);
    const commit = await push({ 'README.md': 'Nothing for the stack\n' });
    await untilListed('{{.Commit}} {{.State}}', new RegExp(`^${commit} OutOfSync$`, 'm'));
    assert.deepEqual(await replicas(), { kind: 'replicated', replicas: 2 });
    await requireSkep(cluster, 'h1', 'gitops', 'sync', 'shop');
    assert.deepEqual(await replicas(), { kind: 'replicated', replicas: 1 });
  });

  it('ignores commits while it is suspended', async () => {
    await requireSkep(cluster, 'h1', 'gitops', 'suspend', 'shop');
    await push({ '.env': 'MODE=three\n' });
    assert.match((await skep(cluster, 'h1', 'gitops', 'sync', 'shop')).stderr, /gitops resume shop/);
    // Longer than the interval between two checks.
    await new Promise((resolve) => setTimeout(resolve, 12_000));
    assert.equal(await modeOf(), 'MODE=two');
    await requireSkep(cluster, 'h1', 'gitops', 'resume', 'shop');
    await untilListed('{{.State}}', /^Synced$/m);
    await eventually('the commit is deployed', async () => (await modeOf()).replace('MODE=three', ''));
  });

  it('is unchanged if the repository is missing, invalid or empty', async () => {
    await rename(repository, `${repository}.away`);
    await untilListed('{{.State}} {{.Message}}', /^Failed cannot read the repository: .*/m);
    await rename(`${repository}.away`, repository);
    await untilListed('{{.State}}', /^Synced$/m);
    await push({ 'compose.yaml': 'services:\n  web:\n    imagee: x\n' });
    await untilListed('{{.State}} {{.Message}}', /^Failed deploy\/compose.yaml:2:\d+: /m);
    await push({ 'compose.yaml': 'services: {}\n' });
    await untilListed('{{.State}} {{.Message}}', /^Failed .*services/m);
    await rm(join(clone, 'deploy'), { recursive: true });
    await mkdir(join(clone, 'deploy'));
    await push({});
    await untilListed('{{.State}} {{.Message}}', /^Failed the repository has no deploy/m);
    assert.match(await requireSkep(cluster, 'h1', 'stack', 'services', 'shop'), /shop_old .*\n.*shop_web /);
    await awaitUp(cluster, 'shop_old', 1);
  });

  it('removes services only with --prune', async () => {
    await push({ 'compose.yaml': `services:\n${WEB}`, '.env': 'MODE=four\n' });
    await untilListed('{{.State}} {{.Message}}', /^Synced .*service shop_old/m);
    assert.equal(await modeOf(), 'MODE=four');
    await awaitUp(cluster, 'shop_old', 1);
    assert.equal((await add('--prune')).exitCode, 0);
    assert.doesNotMatch(await requireSkep(cluster, 'h1', 'stack', 'services', 'shop'), /shop_old/);
  });

  it('deploys a commit immediately after a webhook request to any manager', async () => {
    assert.equal((await add('--interval', '1h')).exitCode, 0);
    const user = ['dashboard', 'user', 'add', 'ada', '--role', 'viewer'];
    await execInHost(cluster.name, 'h1', ['skep', ...user], { input: 'correct horse battery\n' });
    const commit = await push({ '.env': 'MODE=five\n' });
    const hook = /^shop (\S+)$/m.exec(await list('{{.Stack}} {{.Webhook}}'))?.[1] ?? '';
    const post = async (host: string, path: string) => {
      const { address } = cluster.state.hosts.find((one) => one.host === host) ?? assert.fail();
      const words = [
        '--insecure',
        '--silent',
        '--show-error',
        '--write-out',
        '%{http_code}',
        '--output',
        '/dev/null',
      ];
      const curl = ['curl', ...words, '--data', '{"ref": "main"}', `https://${address}:8443${path}`];
      return (await execInHost(cluster.name, CLIENT_HOST, curl)).stdout;
    };
    await eventually('the webhook is accepted', async () => (await post('h2', hook)).replace('202', ''));
    await untilListed('{{.Commit}} {{.State}}', new RegExp(`^${commit} Synced$`, 'm'));
    assert.deepEqual([await post('h1', '/hooks/shop'), await post('h3', hook)], ['404', '202']);
    assert.equal((await add()).exitCode, 0);
  });

  it('reports warnings and a failed migration, which --self-heal does not repeat', async () => {
    await push({ 'compose.yaml': `services:\n${WEB}    x-before-deploy: "false"\n`, '.env': '\n' });
    await untilListed(
      '{{.State}} {{.Message}}',
      /^Failed commit \w{7} failed: service shop_web: .*exit code 1/m,
    );
    const job = async () => (await serviceOf(cluster, 'shop_web')).deployment?.result?.endedAtMs;
    const endedAtMs = await job();
    // A change of the settings makes the leader check the repository at once.
    const { exitCode, stderr } = await add('--self-heal');
    assert.equal(exitCode, 1);
    assert.match(stderr, /^Warning: stack shop: deploy\/compose.yaml:4:\d+: .*MODE/m);
    assert.equal(await job(), endedAtMs);
    assert.match(
      await requireSkep(cluster, 'h1', 'service', 'history', 'shop_web'),
      /commit [0-9a-f]{7} on h\d/,
    );
    assert.notEqual((await skep(cluster, 'h1', 'gitops', 'sync', 'shop')).exitCode, 0);
    assert.notEqual(await job(), endedAtMs);
    const commit = await push({ 'compose.yaml': `services:\n${WEB}`, '.env': 'MODE=five\n' });
    assert.equal((await add()).exitCode, 0);
    await untilListed('{{.Commit}} {{.State}} {{.Warnings}}.', new RegExp(`^${commit} Synced \\.$`, 'm'));
  });

  it('completes a deployment that was interrupted by the loss of the leader', async () => {
    const [killed, commit] = [await leader(), await push({ 'compose.yaml': `services:\n${WEB}${BUILT}` })];
    const log = hostPaths(cluster.name, killed).log;
    await eventually('the deploy begins', async () =>
      (await readFile(log, 'utf8')).includes(`commit="${commit}"`) ? '' : 'not yet',
    );
    await killHost(cluster.name, killed);
    const other = cluster.hosts.find((host) => host !== killed) ?? '';
    await untilListed('{{.Commit}} {{.State}}', new RegExp(`^${commit} Synced$`, 'm'), other);
    assert.match(await requireSkep(cluster, other, 'service', 'ls'), /shop_built/);
    await startHost(cluster.name, killed);
  });

  it('reports the rollback of an image that it has built, and heals it', async () => {
    const image = async () => (await serviceOf(cluster, 'shop_built')).spec.task.container.imageId;
    const first = await image();
    const commit = await push({
      'compose.yaml': `services:\n${WEB}${BUILT.replace('RUN sleep 4', 'ENV V=2')}`,
    });
    const synced = () =>
      untilListed('{{.Commit}} {{.State}} {{.Message}}.', new RegExp(`^${commit} Synced \\.$`, 'm'));
    await synced();
    await requireSkep(cluster, 'h1', 'service', 'rollback', 'shop_built');
    assert.equal(await image(), first);
    await untilListed('{{.State}}', /^OutOfSync$/m);
    assert.match((await skep(cluster, 'h1', 'gitops', 'diff', 'shop')).stdout, /service shop_built: .*image/);
    assert.equal((await add('--self-heal')).exitCode, 0);
    await synced();
    assert.notEqual(await image(), first);
  });

  it('keeps running after it is disconnected, which removes the copy of the repository', async () => {
    const host = await leader();
    const { id } =
      (await ask(cluster, (call) => call.listRepositories({}), host)).repositories[0] ?? assert.fail();
    const copy = join(hostPaths(cluster.name, host).data, 'manager', 'repositories', id);
    assert.equal(await pathExists(copy), true);
    assert.match(
      (await skep(cluster, host, 'gitops', 'rm', 'shop')).stderr,
      /keeps running.*skep stack rm shop/,
    );
    await eventually('the copy is removed', async () => ((await pathExists(copy)) ? copy : ''));
    await awaitUp(cluster, 'shop_web', 1);
  });
});
