import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { ROUTE_PERMISSIONS } from '../../docker-api/route-permissions.ts';
import { ROUTES } from '../../docker-api/routes.ts';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { cutHost, healHost } from '../../playground/playground.ts';
import { runLine, whyNoDocker } from '../docker-clients/docker-cli.ts';
import { awaitUp, bringUp, eventually, type TestCluster, tasksOf } from './test-cluster.ts';

const stackFile = (variable: string) => `services:
  web:
    image: hello-web:1
    environment: [KEY=${variable}]
    volumes: [data:/data]
    secrets: [password]
    x-sidecars: {side: {image: "hello-web:1", command: sleep 1000, stop_grace_period: 0s}}
    deploy: {placement: {constraints: [node.role==worker]}, update_config: {monitor: 100ms}}
volumes: {data: }
secrets: {password: {file: ./password}}
`;

type Line = readonly [line: string, output: RegExp, code?: number];

describe('a deployer of one stack', { skip: whyNoDocker() }, () => {
  let cluster: TestCluster;
  let blogTask = '';
  const addressOf = (host: string) => cluster.state.hosts.find((one) => one.host === host)?.address ?? '';

  /** `ci` runs `skep` with the token, `dev` runs `docker` with the context, and `api` sends one of its requests. */
  const run = (host: string, line: string) =>
    runLine(
      cluster,
      host,
      `export DOCKER_CONFIG=$PWD/docker
      ci() { SKEP_TOKEN=$(cat token) skep "$@"; }
      dev() { docker --context dev "$@"; }
      api() { c=$1; m=$2; p=$3; shift 3; curl -s -m 20 --path-as-is --cacert $c/tls/docker/ca.pem --cert $c/tls/docker/cert.pem --key $c/tls/docker/key.pem -X $m "$@" "https://${addressOf('h2')}:2376$p"; }
      ${line.replaceAll('{task}', blogTask)}`,
    );
  const expect = async (host: string, lines: readonly Line[]) => {
    for (const [line, output, code = 0] of lines) {
      const result = await run(host, line);
      assert.match(result.output, output, line);
      assert.equal(result.code, code, `${line}: ${result.output}`);
    }
  };

  before(async () => {
    cluster = await bringUp('access', {
      managers: 2,
      workers: 1,
      daemonOptions: ['--docker-tcp', '0.0.0.0:2376'],
    });
    await writeFile(join(cluster.folder, 'password'), 'honey');
    for (const name of ['shop', 'blog'])
      await writeFile(join(cluster.folder, `${name}.yml`), stackFile(`${name}-value`));
    const context = (name: string, flags: string) =>
      `mkdir ${name} && skep context export ${name} --address ${addressOf('h2')} ${flags} - | tee ${name}.tar | tar -xC ${name}`;
    await expect('h1', [
      ['skep stack deploy -q --detach -c blog.yml blog', /./],
      ['skep tag hello-web:1 blog-web:1', /^$/],
      [
        'skep token create ci --role deployer --stack shop --ttl 90d > token',
        /ci is deployer of stack shop, and expires in 3 months/,
      ],
      ['skep share add image hello-web --stack shop', /hello-web/],
      [context('dev', '--role deployer --stack shop'), /^$/],
      [context('guest', '--role viewer --stack shop'), /^$/],
    ]);
    await expect(CLIENT_HOST, [['docker context import dev dev.tar', /Successfully/]]);
    blogTask = (await awaitUp(cluster, 'blog_web', 1))[0]?.id ?? '';
  });
  after(() => cluster?.close());

  it('deploys with a token on a follower, and sees only its stack', () =>
    expect('h2', [
      ['ci whoami', /^token ci: deployer of stack shop; expires in/],
      ['ci stack deploy -q -c shop.yml shop', /./],
      ["ci service ls --format '{{.Name}}'; ci stack ls --format '{{.Name}}'", /^shop_web\nshop$/],
      [
        "ci secret ls --format '{{.Name}}'; ci network ls --format '{{.Name}}'",
        /^shop_password\ningress\nshop_default$/,
      ],
      ['ci service ps shop_web && ci service logs shop_web && ci node ls && ci info && ci ps', /h3/],
      ["ci service history --format '{{.By}}' shop_web", /^token ci on h2$/],
      ['ci events --since 1h --until 0s | grep -c blog', /^0$/, 1],
      ['ci events --since 1h --until 0s', /service create .*shop_web/],
      [
        'ci service inspect blog_web',
        /token ci may not see the service "blog_web": that needs the role viewer/,
        1,
      ],
      [
        'ci service update -d --mount-add type=bind,src=/,dst=/host shop_web',
        /with a path of the host: that needs the role operator/,
        1,
      ],
      ['ci logs shop_web.1.side && ci top tasks --no-stream', /shop_web/],
      ['ci top shop_web e', /may not pass arguments to ps/, 1],
      ['ci volume ls | grep -o "[a-z]*_data"', /^shop_data$/],
      ['ci exec shop_web true', /that needs a grant with --terminal/, 1],
      ['ci run --rm hello-web:1 true', /that needs the role admin/, 125],
      ['ci swarm join-token -q manager', /may not .* that needs the role admin/, 1],
      ['SKEP_TOKEN= skep service ls', /SKEP_TOKEN is set, but empty/, 1],
      ['SKEP_TOKEN=skep_guess skep service ls', /not one of this swarm/, 1],
      ["skep token ls --format '{{.LastUsed}}'", /ago/],
      ['skep audit --user token:ci --refused', /shop_web.* with a path of the host: that needs/],
    ]));

  it("does the same with Docker's client", () =>
    expect(CLIENT_HOST, [
      ['sed -i s/shop-value/other/ shop.yml; dev stack deploy -c shop.yml shop', /Updating service shop_web/],
      [
        "dev service ls --format '{{.Name}}'; dev stack ps -q blog",
        /^shop_web\nnothing found in stack: blog$/,
        1,
      ],
      [
        'dev info && dev version && dev node ls && dev network ls && dev ps && dev stack ps shop',
        /shop_web\.1/,
      ],
      ['dev service update -d --cap-add SYS_ADMIN shop_web', /further capabilities/, 1],
      ['dev service update -d --secret-add blog_password shop_web', /secret not found|does not belong/, 1],
      [
        'dev service update -d --mount-add src=shop_x,dst=/x,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=/ shop_web',
        /options of a volume/,
        1,
      ],
      ['dev volume create -o type=none -o o=bind -o device=/ shop_x', /needs the role operator/, 1],
      ['dev service logs {task}', /may not see/, 1],
      ['dev exec {task} true', /may not see/, 1],
      [
        'api dev GET /tasks/{task}; api dev GET "/tasks/{task}/logs?stdout=1"',
        /may not see the task.*\n?.*may not see the task/,
      ],
      ['api dev GET /swarm', /"JoinTokens":\{"Worker":"hidden[\w-]*","Manager":"hidden[\w-]*"\}/],
    ]));

  it("meets a refusal at each of Docker's endpoints for another stack, whichever way the path is written", async () => {
    const ids = {
      containers: blogTask,
      tasks: blogTask,
      services: 'blog_web',
      secrets: 'blog_password',
      networks: 'blog_default',
      volumes: 'blog_data',
      nodes: 'h3',
    };
    const before = JSON.stringify(
      (await tasksOf(cluster, 'blog_web')).map(({ id, desiredState }) => [id, desiredState]),
    );
    const query = '?stdout=1&stream=0&until=1&path=/&version=1&all=1';
    const requests = ROUTES.filter(({ method }) => method !== 'HEAD').map(({ method, path }) => {
      const id = ids[path.split('/')[1] as keyof typeof ids] ?? 'blog-web:1';
      return {
        key: `${method} ${path}`,
        method,
        path: path.replace(/\{.*\}/, id),
        isOfBlog: path.includes('{') && id !== 'h3',
      };
    });
    const odd = [
      '//services/blog_web',
      '/services/shop_web/../blog_web',
      '/v1.41/../swarm/unlockkey',
      '/services/%62log_web',
    ].map((path) => ({ key: path, method: 'GET', path, isOfBlog: true }));
    for (const context of ['dev', 'guest']) {
      const all = [...requests, ...odd];
      const lines = all.map(
        ({ method, path }) =>
          `api ${context} ${method} '${path}${query}' -d '{}' -w ' %{http_code}' | tr -d '\\n'; echo`,
      );
      const answers = (await run(CLIENT_HOST, lines.join('\n'))).output.split('\n');
      all.forEach(({ key, isOfBlog }, at) => {
        const answer = answers[at] ?? '';
        const status = Number(answer.slice(-3));
        assert.doesNotMatch(answer, status < 300 ? /blog|SWMTKN/ : /blog-value/, key);
        if (isOfBlog) assert.ok(status >= 400, `${key}: ${answer}`);
        if (key.includes(' ') && !ROUTE_PERMISSIONS.has(key)) assert.equal(status, 403, `${key}: ${answer}`);
      });
    }
    assert.equal(
      JSON.stringify((await tasksOf(cluster, 'blog_web')).map(({ id, desiredState }) => [id, desiredState])),
      before,
    );
  });

  it('gets a terminal only with that right, and only in its stack', async () => {
    await expect('h1', [['skep grant add token:ci deployer --stack shop --terminal', /with terminals/]]);
    await expect('h2', [
      ['skep volume create blog_local', /blog/],
      ['ci volume ls -q; ci volume inspect blog_local', /^(\[\]\s*)?Error: .*may not see the volume/, 1],
    ]);
    await eventually('the terminal', async () => {
      const { output } = await run('h2', 'ci exec shop_web cat /run/secrets/password');
      return output === 'honey' ? '' : output;
    });
    await expect('h2', [
      ['ci exec shop_web.1.side echo here', /^here$/],
      ['ci exec blog_web.1.side true', /may not see the container/, 1],
      ['ci exec {task} true', /may not see the container/, 1],
      ['ci exec --privileged shop_web true', /may not run a privileged program/, 1],
      ['ci cp {task}:/etc/hostname stolen', /may not see the container/, 1],
    ]);
  });

  it('loses its open connections on a manager that is cut off', async () => {
    const following = run('h2', 'ci events --since 1h > before-cut');
    await eventually('the stream', async () =>
      (await run('h1', 'test -s before-cut')).code === 0 ? '' : 'empty',
    );
    await cutHost(cluster.name, 'h2');
    assert.match((await following).output, /leader/);
    await healHost(cluster.name, 'h2');
    await eventually('the quorum', async () =>
      (await run('h2', 'ci service ls')).code === 0 ? '' : 'not yet',
    );
  });

  it('loses its open connections on other managers with its token', async () => {
    const following = run('h2', 'ci events --since 1h > followed');
    await eventually('the stream', async () =>
      (await run('h1', 'test -s followed')).code === 0 ? '' : 'empty',
    );
    await expect('h1', [['skep token rm ci', /^ci$/]]);
    const { output, code } = await following;
    assert.match(output, /token ci was removed/);
    assert.equal(code, 1);
    await expect('h1', [["skep grant ls --format '{{.Name}}'", /^context:dev\ncontext:guest$/]]);
    await expect('h2', [['skep grant rm context:dev deployer --stack shop', /no longer deployer/]]);
    await expect(CLIENT_HOST, [['api dev GET /_ping; dev service ls', /^OK.*it has no rights/, 1]]);
  });
});
