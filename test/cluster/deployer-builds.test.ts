import assert from 'node:assert/strict';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { pathExists } from '../../platform/files.ts';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { currentClients, runLine, whyNoCurrentClients, whyNoDocker } from '../docker-clients/docker-cli.ts';
import { PASSWORD, reasonToSkip, startRegistry, USERNAME } from '../registry/programs.ts';
import { serveSsh } from './ssh-host.ts';
import { awaitUp, bringUp, type TestCluster } from './test-cluster.ts';

type Line = readonly [line: string, output: RegExp, code?: number];

const stackFile = (keys = '') => `services:
  web:
    build: {context: ., additional_contexts: {more: ./more}}
    stop_grace_period: 0s
    deploy: {placement: {constraints: [node.role==worker]}, update_config: {monitor: 100ms}}
    ${keys}
`;
const BASE = 'FROM hello-web:1\\n';
const OF_OTHERS = /may not use the image .* that of another stack/;

describe('the builds and commits of a deployer', { skip: whyNoDocker() }, () => {
  let cluster: TestCluster;
  let url = '';

  /** `ci` and `other` run `skep` for the stacks shop and blog, `dev` runs `docker` for shop. */
  const expect = async (host: string, lines: readonly Line[]) => {
    for (const [line, output, code = 0] of lines) {
      const result = await runLine(
        cluster,
        host,
        `export DOCKER_CONFIG=$PWD/docker
        ci() { SKEP_TOKEN=$(cat shop.token) skep "$@"; }
        other() { SKEP_TOKEN=$(cat blog.token) skep "$@"; }
        dev() { docker --context dev "$@"; }
        build() { who=$1; printf "$2" > try/Dockerfile; shift 2; $who build "$@" try; }
        commit() { git -C shop add -A && git -C shop -c user.name=a -c user.email=a@example.com commit -qm x; }
        ${line}`,
      );
      assert.match(result.output, output, line);
      assert.equal(result.code, code, `${line}: ${result.output}`);
    }
  };
  const write = async (path: string, text: string) => {
    await mkdir(dirname(join(cluster.folder, path)), { recursive: true });
    await writeFile(join(cluster.folder, path), text);
  };

  before(async () => {
    const daemonOptions = ['--docker-tcp', '0.0.0.0:2376', '--insecure-registry', '172.30.0.0/16'];
    cluster = await bringUp('deployer', { managers: 2, workers: 1, daemonOptions });
    url = `root@${(await serveSsh(cluster, CLIENT_HOST)).address}:${cluster.folder}/shop`;
    for (const stack of ['shop', 'blog']) {
      await write(`${stack}/compose.yaml`, stackFile());
      await write(`${stack}/Dockerfile`, 'FROM hello-web:1\nCOPY --from=more page /page\n');
      await write(`${stack}/more/page`, `${stack}-one`);
    }
    await write('try/file', '');
    const address = cluster.state.hosts.find(({ host }) => host === 'h2')?.address;
    await expect('h1', [
      ['for s in shop blog; do skep token create $s --role deployer --stack $s > $s.token; done', /blog/],
      [`skep context export dev --address ${address} --role deployer --stack shop - > dev.tar`, /^$/],
    ]);
    await expect(CLIENT_HOST, [['docker context import dev dev.tar', /Successfully/]]);
  });
  after(() => cluster?.close());

  it('deploys a project on a follower, from which a worker copies the image', () =>
    expect('h2', [
      ['other deploy -q blog && ci deploy -q shop && skep exec shop_web cat /page', /shop-one$/],
      ['printf two > shop/more/page; ci deploy -q shop && skep exec shop_web cat /page', /two$/],
      [`printf '${BASE}LABEL a=b' > try/Dockerfile; ci deploy -q try && ci deploy -q try`, /./],
      ["ci stack services shop --format '{{.Image}}'", /^shop_try:latest\nshop-web:latest$/],
      [
        "ci image ls --format '{{.Repository}}' | grep -E 'shop|blog|none' | sort | uniq",
        /^(<none>\n)?shop-web\nshop_try$/,
      ],
      ['ci image inspect blog-web', OF_OTHERS, 1],
      ['ci tag shop-web shop-web:2 && ci rmi shop-web:2', /Untagged/],
    ]));

  it('changes no image but those of its stack', () =>
    expect('h2', [
      ...['blog-web', 'hello-web:1', 'shop', 'shop-x/web', 'example.com/shop-web'].flatMap((name): Line[] => [
        [`build ci '${BASE}' -t shop-x -t ${name}`, /not one of its stacks/, 1],
      ]),
      ['ci tag shop-web hello-web:1', /not one of its stacks/, 1],
      ['ci rmi hello-web:1', /not one of its stacks/, 1],
      ['ci rmi $(skep image inspect -f {{.Id}} hello-web:1)', /not one of its stacks/, 1],
      ['skep tag hello-web:1 shop-base; skep service create -d --replicas 0 --name a shop-base', /./],
      [`build ci '${BASE}' -t shop-base`, /which others use/, 1],
      ['skep service rm a; ci deploy -q --name blog blog', /not one of its stacks/, 1],
    ]));

  it('reads no image of another stack, by name or ID', async () => {
    const id = (await runLine(cluster, 'h2', 'skep image inspect -f {{.Id}} blog-web')).output;
    await expect('h2', [
      ...[
        'FROM blog-web',
        `FROM ${id}`,
        `${BASE}COPY --from=${id.slice(7, 19)} /page /`,
        `${BASE}RUN --mount=from=blog-web,target=/m cat /m/page`,
        `${BASE}RUN --mount=type=cache,from=blog-web,target=/m cat /m/page`,
      ].map((text): Line => [`build ci '${text}'`, OF_OTHERS, 1]),
      [`ci tag ${id} shop-copy`, OF_OTHERS, 1],
      [`build other 'FROM ${id}' -q`, /sha256/],
    ]);
  });

  it('needs a login of its own for a private base image that an admin or another build has pulled', {
    skip: reasonToSkip(),
  }, async (test) => {
    const registry = await startRegistry('password', cluster.state);
    test.after(() => registry.close());
    const image = `${registry.host}/base:1`;
    const logIn = `printf '${PASSWORD}' | skep login -u ${USERNAME} --password-stdin ${registry.host}`;
    await expect('h2', [
      [
        `${logIn} && build skep '${BASE}LABEL private=1' -q -t blog-private && skep save -o private.tar blog-private && skep rmi blog-private`,
        /./,
      ],
      [
        `skopeo --insecure-policy copy -q --dest-tls-verify=false --dest-creds '${USERNAME}:${PASSWORD}' docker-archive:private.tar docker://${image}`,
        /^$/,
      ],
      [
        `ci service create -d --name shop_early --replicas 0 --restart-condition none --constraint node.role==worker ${image}`,
        /./,
      ],
      [`skep pull ${image}`, /./],
      [
        `ci service create -d --name shop_copy --replicas 0 $(skep image inspect -f '{{index .RepoDigests 0}}' ${image})`,
        /share add image/,
        1,
      ],
      [
        "ci service scale -d shop_early=1; until ci service ps --no-trunc --format '{{.CurrentState}} {{.Error}}' shop_early | grep -E '^(Running|Rejected)'; do sleep 0.2; done",
        /Rejected.*login/,
      ],
      [`ci tag ${image} shop-copy`, OF_OTHERS, 1],
      [`skep rmi ${image}`, /./],
      [`build other 'FROM ${image}' -q && skep logout ${registry.host}`, /sha256/],
      [`build ci 'FROM ${image}'`, /login/, 1],
      [`ci tag ${image} shop-copy`, OF_OTHERS, 1],
      [`ci service create -d --name shop_copy --replicas 0 ${image}`, /share add image/, 1],
      [`build other 'FROM ${image}' -q`, /sha256/],
      [`${logIn} && build ci 'FROM ${image}' -q`, /sha256/],
      [`ci service create -d --with-registry-auth --name shop_copy --replicas 0 ${image}`, /./],
      [`skep service rm shop_copy shop_early && skep logout ${registry.host}`, /./],
    ]);
  });

  it('keeps a name that no registry has called free from the builds and containers of others', async () => {
    const refused = /shop-web:latest on this node is the image of a deployer/;
    const lines: readonly Line[] = [
      ["build skep 'FROM shop-web'", refused, 1],
      ['skep create shop-web', refused, 1],
      ["build skep 'FROM shop-web' -q -t shop-derived && skep rmi shop-derived", /sha256/],
    ];
    for (const host of ['h2', 'h3']) await expect(host, lines);
    await expect('h2', [
      ["ci tag hello-web:1 shop-other && build other 'FROM shop-other'", OF_OTHERS, 1],
      ['ci rmi shop-other && skep owner set image shop-web --stack shop', /./],
    ]);
    await expect('h3', [['skep rm $(skep create shop-web)', /./]]);
  });

  it('logs in to a registry', { skip: reasonToSkip() }, async (test) => {
    const registry = await startRegistry('password', cluster.state);
    test.after(() => registry.close());
    const logIn = `login -u ${USERNAME} --password-stdin ${registry.host}`;
    for (const [host, who] of [
      ['h2', 'ci'],
      [CLIENT_HOST, 'dev'],
    ] as const) {
      await expect(host, [
        [`printf '${PASSWORD}' | ${who} ${logIn} && ${who} logout ${registry.host}`, /Login Succeeded/],
        [`printf wrong | ${who} ${logIn}`, /log in to/, 1],
        [`${who} login -u a -p b client`, /no image can name/, 1],
      ]);
    }
  });

  it('does not reach the host', () =>
    expect('h2', [
      [`build ci '${BASE}' --network host`, /the network of the host/, 1],
      [`build ci '${BASE}RUN --network=host true'`, /the network of the host/, 1],
      [`build ci '${BASE}RUN --security=insecure true' --allow security.insecure`, /privileged mode/, 1],
      [
        `build ci '${BASE}ONBUILD RUN --network=host true' -t shop-on; build ci 'FROM shop-on'`,
        /of the host/,
        1,
      ],
      [`build ci '${BASE}ADD http://127.0.0.1:9323/metrics /'`, /the node itself fetch a URL/, 1],
      ["build ci 'FROM --platform=linux/s390x hello-web:1'", /an image for linux\/s390x/, 1],
    ]));

  it('does not reach the network of another stack', async () => {
    const [task] = await awaitUp(cluster, 'blog_web', 1);
    const [address] = task?.attachments[0]?.address.split('/') ?? [];
    const ask = `timeout 2 wget -qO- http://${address}:8080/ >/dev/null; echo result-$?`;
    await expect('h2', [
      [`skep exec blog_web sh -c '${ask.replace('timeout 2', '')}'`, /result-0/],
      [`build ci '${BASE}RUN ${ask}'`, /result-(?!0|127)\d/],
    ]);
  });

  it('shares no cached step and no cache mount with another stack', () => {
    const step = (command: string) => `'${BASE}RUN --mount=type=cache,target=/c ${command}'`;
    const count = step('echo >> /c/n; echo count-$(wc -l < /c/n)');
    return expect('h2', [
      [`build other ${count} -t blog-x`, /count-1/],
      [`build ci ${count} -t shop-x`, /count-1/],
      [`build skep ${count}`, /count-1/],
      [`build ci ${count} -t shop-x`, /CACHED/],
      [`build ci ${count} -t shop-x --no-cache`, /count-2/],
    ]);
  });

  it('has no more memory than its stack, and the highest score for the OOM killer', () => {
    const hungry = `'${BASE}RUN dd if=/dev/zero of=/dev/null bs=200M count=1'`;
    return expect('h2', [
      ['skep stack limit shop --memory 64m', /./],
      [`build ci ${hungry} -t shop-x`, /exit code 137.*limited to 64/s, 1],
      [`build ci ${hungry}`, /exit code 137/, 1],
      [`skep stack limit shop --rm && build ci ${hungry} -q`, /sha256/],
      [`build ci '${BASE}RUN echo score-$(cat /proc/self/oom_score_adj)'`, /score-1000/],
    ]);
  });

  const withDocker = (start: string): readonly Line[] => [
    [`${start} build dev '${BASE}COPY file /' -q -t shop-docker`, /sha256/],
    [`${start} build dev '${BASE}' -t blog-web`, /not one of its stacks/, 1],
    [`${start} build dev 'FROM blog-web'`, OF_OTHERS, 1],
    [`${start} build dev '${BASE}RUN true' --ulimit rtprio=99`, /a higher priority/, 1],
    [`${start} build dev '${BASE}RUN true' --network host`, /the network of the host/, 1],
    [`${start} dev images --format '{{.Repository}}' | grep -E 'docker|blog'`, /^shop-docker$/],
  ];

  it("meets the same limits with Docker's classic builder", () =>
    expect(CLIENT_HOST, withDocker('export DOCKER_BUILDKIT=0;')));

  it('meets the same limits with buildx', { skip: whyNoCurrentClients() }, async () => {
    const { client, environment } = await currentClients(cluster);
    const start = `export PATH=${client?.folder}:$PATH DOCKER_CONFIG=${environment?.DOCKER_CONFIG};`;
    await expect(CLIENT_HOST, [
      [`${start} docker context import dev dev.tar`, /Successfully/],
      ...withDocker(start),
      [`${start} build dev 'FROM a' --build-context a=docker-image://blog-web`, OF_OTHERS, 1],
      [`${start} dev buildx du`, /that needs the role admin/, 1],
      [`${start} cd shop; dev compose build`, /shop-web +Built/],
    ]);
  });

  it('removes no file of the node through a link in its context', async () => {
    const path = `${cluster.folder}/kept`;
    await write('kept', '');
    await write(`linked${path}`, 'FROM hello-web:1\nCOPY . /all\n');
    await write('linked/.dockerignore', 'root/**/kept\n');
    await symlink('/', join(cluster.folder, 'linked/root'));
    const tls = '--cacert tls/docker/ca.pem --cert tls/docker/cert.pem --key tls/docker/key.pem';
    const address = cluster.state.hosts.find(({ host }) => host === 'h2')?.address;
    const send = `curl -s ${tls} --data-binary @- 'https://${address}:2376/build?dockerfile=root${path}'`;
    await expect(CLIENT_HOST, [[`tar -xf dev.tar; tar -cC linked . | ${send}`, /Successfully built/]]);
    assert.ok(await pathExists(path));
  });

  it('saves and restores its own volume, and reads its own audit entries', () =>
    expect('h2', [
      [
        'ci service create -q --name shop_db --stop-grace-period 0s --update-monitor 100ms --mount src=shop_data,dst=/d hello-web:1',
        /./,
      ],
      [
        "skep exec -u 0 shop_db sh -c 'echo one > /d/f' && ci volume snapshot shop_data --name x",
        /shop_data_x/,
      ],
      [
        'mkdir storage; skep volume backup shop_data --to $PWD/storage --keep 1 && ci volume backup shop_data',
        /1 files/,
      ],
      ['ci volume backup ls -q shop_data | wc -l', /^2$/],
      ['ci volume backup verify shop_data --to shop_copy', /1 files restored and compared/],
      [
        'ci volume restore shop_data shop_data_x --stop && ci volume snapshots -q shop_data',
        /former_\S+\nshop_data_x$/m,
      ],
      ['ci volume df', /shop_copy +shop +h\d /],
      ['other volume df -q; other volume backup ls -q', /^$/],
      ['ci volume rm shop_data_x shop_copy && ci service rm shop_db', /shop_db/],
      ['ci audit', /create +service\/shop_db.*snapshot +volume\/shop_data .*remove +volume\/shop_data_x/s],
      [
        't=$(skep token create brief --role viewer --ttl 1s); sleep 1.1; SKEP_TOKEN=$t skep node ls',
        /expired/,
        1,
      ],
      ['skep audit --refused --user brief', /brief/],
      ['other audit | grep -c shop_d', /^0$/, 1],
    ]));

  it('makes its stack follow git, with its own rights and keys', async () => {
    const add = `ci gitops add ${url} --prune`;
    await write('shop/more/page', 'from-git');
    await write('shop/compose.yaml', stackFile('environment: ["SEEN=[$PATH]"]'));
    await expect('h2', [
      ['git init -q shop && commit', /^$/],
      ['ci gitops add http://127.0.0.1:9323/shop.git; ci gitops rm shop', /a local address of the manager/],
      ['ci secret create --label com.docker.stack.namespace=shop shop_key key', /./],
    ]);
    await expect('h1', [
      ['mount -t tmpfs tmpfs ~root && mkdir ~root/.ssh && cp -p key ~root/.ssh/id_ed25519', /^$/],
      [`skep gitops add ${url} --path none; skep gitops rm shop`, /the repository has no none/],
      [add, /Permission denied/, 1],
      [`${add} --secret shop_key && skep exec shop_web sh -c 'cat /page; echo $SEEN'`, /^from-git\[\]$/m],
      [
        'skep audit --object service/shop_web',
        /repository shop +h\d +git +deploy .*allowed .*commit [0-9a-f]{7}/,
      ],
    ]);
    await write('shop/compose.yaml', stackFile('volumes: ["/:/host"]'));
    await expect('h2', [
      ['commit; ci gitops sync shop', /repository shop may not .* a path of the host/, 1],
      ['ci gitops ls', /Failed .* that needs the role operator for the whole swarm/],
      ['skep audit --refused --user shop | grep repository', /repository shop +h\d +git /],
    ]);
    await write('shop/compose.yaml', stackFile('env_file: /etc/hostname'));
    await expect('h2', [['commit; ci gitops sync shop', /outside the repository/, 1]]);
  });
});
