import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { bringUp, type TestCluster } from '../cluster/test-cluster.ts';
import { eventually } from '../harness/eventually.ts';
import { runLine, whyNoDocker } from './docker-cli.ts';

const PORT = 2376;

type Line = readonly [host: string, line: string, output: RegExp, code?: number];

describe("docker's command line with a remote swarm", { skip: whyNoDocker() }, () => {
  let cluster: TestCluster;
  const addressOf = (host: string) => cluster.state.hosts.find((one) => one.host === host)?.address ?? '';

  before(async () => {
    cluster = await bringUp('dockertcp', {
      managers: 2,
      workers: 1,
      daemonOptions: ['--docker-tcp', `0.0.0.0:${PORT}`, '--docker-socket', '/var/run/docker.sock'],
    });
  });
  after(() => cluster?.close());

  /** Replaces `{h1}` with an address. Docker stores its contexts in the folder of the test. */
  const run = (host: string, line: string) => {
    const filled = line.replaceAll(/\{(h\d)\}/g, (_, name: string) => addressOf(name));
    return runLine(cluster, host, `export DOCKER_CONFIG=$PWD/docker; ${filled}`);
  };

  const WITH_CONTEXTS: readonly Line[] = [
    ['h3', 'skep context export', /only managers accept remote clients/, 1],
    ['h1', 'skep context export default', /the context name "default" is reserved by docker/, 1],
    ['h1', 'skep context export hive', /Written file "hive\.dockercontext"/],
    ['h1', 'skep context export hive', /the file hive\.dockercontext already exists/, 1],
    ['h1', 'skep context export hive other', /a context "hive" already exists/, 1],
    ['h1', 'ls -l hive.dockercontext other', /^-rw-------.*\n.*No such file/, 2],
    [CLIENT_HOST, 'docker context import hive hive.dockercontext', /Successfully imported context "hive"/],
    [CLIENT_HOST, "docker --context hive node ls --format '{{.Hostname}}' | sort", /^h1\nh2\nh3$/],
    [CLIENT_HOST, 'docker --context hive service create -qd --name web hello-web:1', /^\w{25}$/m],
    [CLIENT_HOST, "docker --context hive service ls --format '{{.Name}}'", /^web$/],
    [CLIENT_HOST, 'echo honey | docker --context hive run --rm -i hello-web:1 cat', /^honey$/],
    // Contexts work on every manager, and can have different names.
    ['h2', 'skep context export second --address {h2} - > second.tar', /^$/],
    [CLIENT_HOST, 'docker context import second second.tar', /Successfully/],
    [CLIENT_HOST, "docker --context second info --format '{{.Name}}'", /^h2$/],
    // The follower tells the leader for whom it calls.
    [CLIENT_HOST, 'docker --context second service update -d --label-add a=b web', /^web$/m],
    [
      'h1',
      "skep service history --format '{{.By}}' web | sort",
      /^context hive on h1\ncontext second on h2$/,
    ],
    [
      'h2',
      "skep context ls --format '{{.Name}} {{.DockerEndpoint}} {{.Expires}}'",
      /^hive tcp:\/\/[\d.]+:2376 in 12 months\nsecond tcp/,
    ],
  ];
  const REVOKED: readonly Line[] = [
    // Clients without a certificate, or with a revoked one.
    [
      CLIENT_HOST,
      'curl -sk https://{h1}:2376/_ping',
      /"message":"remote access to Docker's API requires the certificate of a context/,
    ],
    [CLIENT_HOST, 'curl -s http://{h1}:2376/_ping', /^$/, 52],
    [CLIENT_HOST, 'docker --context second service ls', /the context "second" was revoked/, 1],
    ['h1', 'skep context rm second', /No such context: second/, 1],
    [CLIENT_HOST, 'docker --context hive service ls -q | wc -l', /^1$/],
    [CLIENT_HOST, 'curl -sk https://{h3}:2376/_ping', /^$/, 35],
  ];

  // Mounts the socket as programs such as Traefik and Portainer do.
  const BINDS = ['/run/skep/docker.sock:/var/run/docker.sock', '$(command -v docker):/bin/docker:ro'];
  const MOUNTS = BINDS.map((bind) => bind.split(':')).map(
    ([source, target]) => `--mount type=bind,src=${source},dst=${target}`,
  );
  const SOCKETS: readonly Line[] = [
    ['h1', "env -u DOCKER_HOST docker info --format '{{.Name}}'", /^h1$/],
    [
      'h1',
      `docker run --rm -v ${BINDS.join(' -v ')} hello-web:1 docker node ls`,
      /h1 +Ready[\s\S]*h3 +Ready/,
    ],
    [
      'h1',
      `docker service create -qd --name proxy --constraint node.role==manager ${MOUNTS.join(' ')} ` +
        "hello-web:1 sh -c 'while :; do docker service ls; sleep 1; done'",
      /^\w{25}$/m,
    ],
    ['h1', 'docker service logs --raw -f proxy | grep -m 1 proxy', /proxy +replicated/],
    ['h1', 'docker service rm proxy', /^proxy$/],
    // A restarted daemon creates a new socket, which is visible in a mounted folder.
    [
      'h1',
      `docker run -d --name watcher -v /run/skep:/run/skep -v ${BINDS[1]} -e DOCKER_HOST hello-web:1 sleep 1000`,
      /^\w{64}$/,
    ],
    ['h1', 'kill $(cat /run/playground/pid); sleep 1; until docker ps -q; do sleep 0.2; done', /^\w{12}$/m],
    [
      'h1',
      "docker exec watcher docker ps --filter name=watcher --format '{{.Names}}'; docker rm -f watcher",
      /^watcher\nwatcher$/,
    ],
    ['h1', 'until docker node ls; do sleep 0.2; done', /Leader/],
    ...[
      ...['service create hello-web:1', 'service rm web', 'service update --env-add A=b web'],
      ...['secret create odd hive.dockercontext', 'config create odd hive.dockercontext'],
      ...['network create -d overlay odd', 'node update --role manager h3', 'node rm --force h1'],
      ...['swarm update --task-history-limit 1', 'swarm join-token worker', 'swarm ca --rotate'],
    ].map((words): Line => ['h3', `docker ${words}`, /not a swarm manager/, 1]),
    ['h1', 'docker service ls -q | wc -l; docker secret ls -q; docker config ls -q', /^1$/],
    // The certificate of a node does not allow access.
    [
      'h3',
      `awk '/BEGIN CERT/{n++} n>1' /var/lib/skep/certificates/node.pem > node.pem; ` +
        `curl -sk --cert node.pem https://{h1}:${PORT}/_ping`,
      /requires the certificate of a context|is not valid for Docker's API/,
    ],
  ];

  const tryAll = (lines: readonly Line[]) => {
    for (const [host, line, output, code = 0] of lines) {
      it(`${host}: ${line}`, async () => {
        const ended = await run(host, line);
        assert.equal(ended.code, code, ended.output);
        assert.match(ended.output, output);
      });
    }
  };
  tryAll(WITH_CONTEXTS);
  it('revoking a context also ends its open connections', async () => {
    const following = run(CLIENT_HOST, 'docker --context second events --since 1h > seen');
    const seen = join(cluster.folder, 'seen');
    await eventually('an event', () => statSync(seen, { throwIfNoEntry: false })?.size || undefined);
    assert.equal((await run('h1', 'skep context rm second')).output, 'second');
    assert.match((await following).output, /EOF|reset/);
  });
  tryAll(REVOKED);
  tryAll(SOCKETS);
});
