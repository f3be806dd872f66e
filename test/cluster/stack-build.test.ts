import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { bringUp, eventually, requireSkep, serviceOf, skep, skip, type TestCluster } from './test-cluster.ts';

const COUNT = 'for i in 1 2 3; do echo $$NAME $$i; sleep 1; done; exec sleep 100000';
/** The tasks run on a different node than the build. */
const ON_WORKER = 'deploy: {placement: {constraints: [node.role==worker]}}, stop_grace_period: 0s';
const FILE = `services:
  web:
    build:
      context: web
      additional_contexts: {shared: more, base: "service:base"}
      args: [WORD=text]
    ${ON_WORKER.replace(', ', '\n    ')}
    command: [sh, -c, "${COUNT}"]
    environment: {NAME: web}
  base:
    build:
      dockerfile_inline: |
        FROM hello-web:1
        RUN echo base > /base
    ${ON_WORKER.replace(', ', '\n    ')}
    command: [sh, -c, "${COUNT}"]
    environment: {NAME: base}
`;
const DOCKERFILE = `FROM base
ARG WORD
COPY version /version
COPY --from=shared note /note
RUN echo $WORD > /word
`;

describe('a stack with images to build', { skip }, () => {
  let cluster: TestCluster;
  let file: string;
  before(async () => {
    cluster = await bringUp('stack-build', { managers: 1, workers: 1 });
    const folder = join(cluster.folder, 'shop');
    for (const name of ['web', 'more']) await mkdir(join(folder, name), { recursive: true });
    file = join(folder, 'stack.yml');
    await writeFile(file, FILE);
    await writeFile(join(folder, 'web', 'Dockerfile'), DOCKERFILE);
    await writeFile(join(folder, 'web', 'version'), 'one\n');
    await writeFile(join(folder, 'more', 'note'), 'from beside\n');
  });
  after(() => cluster?.close());

  const deploy = (...flags: string[]) => skep(cluster, 'h1', 'stack', 'deploy', '-c', file, ...flags, 'shop');
  const read = () =>
    requireSkep(cluster, 'h1', 'exec', 'shop_web.1', 'cat', '/base', '/note', '/word', '/version');

  it('runs its images on other nodes', async () => {
    const { exitCode, stdout, stderr } = await deploy();
    assert.equal(exitCode, 0, stderr + stdout);
    assert.match(stdout, /Creating service shop_web\n/);
    assert.equal(await read(), 'base\nfrom beside\ntext\none\n');
    assert.match(await requireSkep(cluster, 'h1', 'stack', 'ps', 'shop'), /shop-web:latest +h2/);
  });

  it('has logs of all tasks in the order of time', async () => {
    let logs = '';
    await eventually('the programs have printed all lines', async () => {
      logs = await requireSkep(cluster, 'h1', 'stack', 'logs', '--timestamps', 'shop');
      return logs.match(/ 3$/gm)?.length === 2 ? '' : logs;
    });
    const lines = logs.trimEnd().split('\n');
    assert.equal(lines.length, 6, logs);
    assert.deepEqual(lines, [...lines].sort());
    assert.match(logs, /^\S+Z shop_web\.1\.\w+@h2 +\| web 1$/m);
    const one = await requireSkep(cluster, 'h1', 'stack', 'logs', '--raw', '--tail', '1', 'shop', 'base');
    assert.equal(one, 'base 3\n');
  });

  it('is unchanged if the images are equal, and otherwise updates only their services', async () => {
    const same = await deploy();
    assert.equal(same.stdout.split('\n')[0], 'No changes in shop', same.stderr);
    await writeFile(join(cluster.folder, 'shop', 'web', 'version'), 'two\n');
    const changed = await deploy();
    assert.equal(changed.exitCode, 0, changed.stderr);
    assert.match(changed.stdout, /^Updating service shop_web \(id: \w+\)\n(?!Updating)/);
    assert.equal(await read(), 'base\nfrom beside\ntext\ntwo\n');
    const compared = await skep(cluster, 'h1', 'stack', 'diff', '-c', file, 'shop');
    assert.deepEqual([compared.exitCode, compared.stdout], [0, 'No changes.\n']);
    assert.match(compared.stderr, /images are not built for a comparison: .* of base, web\n/);
  });

  it('is unchanged if a build fails', async () => {
    const path = join(cluster.folder, 'shop', 'web', 'Dockerfile');
    await writeFile(path, `${DOCKERFILE}RUN exit 3\n`);
    const failed = await deploy();
    assert.equal(failed.exitCode, 1);
    assert.match(failed.stderr, /Error: .*stack\.yml:4:\d+: cannot build service web: .*exit 3/);
    assert.equal(failed.stdout, '');
    const taken = await deploy('--no-build');
    assert.equal(taken.stdout.split('\n')[0], 'No changes in shop', taken.stderr);
  });

  it('is created by skep deploy for a folder with a Dockerfile', async () => {
    const folder = join(cluster.folder, 'My App');
    await mkdir(folder);
    const deployFolder = (...flags: string[]) => skep(cluster, 'h1', 'deploy', '--quiet', ...flags, folder);
    await writeFile(join(folder, 'package.json'), '{}');
    assert.match((await deployFolder()).stderr, /neither a Dockerfile nor a stack file.*--init writes/);
    await writeFile(
      join(folder, 'Dockerfile'),
      'FROM hello-web:1\nEXPOSE 8080\nCOPY note /note\nCMD ["/bin/hello-web"]\n',
    );
    await writeFile(join(folder, 'note'), 'one');
    const first = await deployFolder('--domain', 'app.example');
    assert.match(first.stdout, /^https:\/\/app\.example$/m, first.stderr);
    const service = await serviceOf(cluster, 'my-app');
    assert.deepEqual(service.spec.ingress?.routes, [{ host: 'app.example', path: '', port: 8080 }]);
    await writeFile(join(folder, 'note'), 'two');
    const second = await deployFolder('--env', 'MODE=fast');
    assert.match(second.stdout, /^https:\/\/app\.example$/m, second.stderr);
    assert.equal(await requireSkep(cluster, 'h1', 'exec', 'my-app.1', 'cat', '/note'), 'two');
  });

  it('gives a build to the services that only name its image', async () => {
    const shared = join(cluster.folder, 'shared.yml');
    const run = (...words: string[]) => requireSkep(cluster, 'h1', 'stack', ...words, '-c', shared, 'app');
    const imageOf = async (name: string) => (await serviceOf(cluster, name)).spec.task.container.imageId;
    for (const version of [1, 2]) {
      const worker = { image: 'app', deploy: { replicas: 0 } };
      const web = { ...worker, build: { dockerfile_inline: `FROM hello-web:1\nENV VERSION=${version}` } };
      await writeFile(shared, JSON.stringify({ services: { web, worker } }));
      await run('deploy', '--resolve-image', 'changed');
      assert.equal(await imageOf('app_worker'), await imageOf('app_web'));
    }
    assert.equal(await run('diff'), 'No changes.\n');
  });

  it('keeps the newest build through a manager that has copies of earlier ones', async () => {
    await requireSkep(cluster, 'h1', 'node', 'promote', 'h2');
    await eventually('h2 is a manager', async () => (await skep(cluster, 'h2', 'node', 'ls')).stderr);
    const compared = await skep(cluster, 'h2', 'stack', 'diff', '-c', file, 'shop');
    assert.equal(compared.stdout, 'No changes.\n', compared.stderr);
    const taken = await requireSkep(
      cluster,
      'h2',
      'stack',
      'deploy',
      '-c',
      file,
      '--no-build',
      '--detach',
      'shop',
    );
    assert.match(taken, /^No changes in shop/);
  });
});
