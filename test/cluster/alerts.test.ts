import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { CLIENT_HOST, hostPaths } from '../../playground/core/names.ts';
import { killHost, spawnInHost, startHost } from '../../playground/playground.ts';
import { runLine } from '../docker-clients/docker-cli.ts';
import { ask, bringUp, eventually, skip, type TestCluster } from './test-cluster.ts';

/** Prints what it receives, one line each. The paths /429 and /500 refuse, and /mute never answers. */
const RECEIVER = `
const { text } = require('node:stream/consumers');
const { SMTPServer } = require(process.argv[1] + '/node_modules/smtp-server');
// The leader may be killed in the middle of a message.
process.on('unhandledRejection', () => {});
const print = (path, body) => console.log(JSON.stringify({ path, body }));
const onData = async (stream, _, done) => done(print('mail', await text(stream)));
new SMTPServer({ disabledCommands: ['AUTH', 'STARTTLS'], disableReverseLookup: true, onData }).on('error', () => {}).listen(2525);
require('node:http').createServer(async (request, response) => {
  print(request.url, await text(request));
  if (request.url !== '/mute') response.writeHead(Number(request.url.slice(1)) || 200).end();
}).listen(9000, () => print('ready', ''));
`;

/** A problem has to be noticed, and to last or be over for a minute. */
const ALERT_DELAY_MS = 90_000;

const CREATE = 'skep service create -d --stop-grace-period 0s --constraint node.hostname==h4 --name';
const NEW_VERSION = 'skep service update -d --entrypoint false';

/** The commands that cause each problem. */
const CAUSES: Readonly<Record<string, string>> = {
  'crash-loop service/crash': `${CREATE} crash --restart-delay 1s hello-web:1 false`,
  'out-of-memory service/greedy': `${CREATE} greedy --restart-delay 1s --limit-memory 8m hello-web:1 tail /dev/zero`,
  'no-tasks service/once': `${CREATE} once --restart-condition none hello-web:1 sh -c 'sleep 3; false'`,
  'update-paused service/paused': `${CREATE.replace('-d', '-q')} paused --update-order start-first hello-web:1 && ${NEW_VERSION} paused`,
  'update-withdrawn service/back': `${CREATE.replace('-d', '-q')} back --update-failure-action rollback hello-web:1 && ${NEW_VERSION} back`,
  'command-failed service/migrated': `${CREATE} migrated --before-deploy false hello-web:1`,
  'awaits-promotion service/canary': `${CREATE.replace('-d', '-q')} canary --canary 50% --canary-promote manual hello-web:1 && skep service update -d --env-add A=1 canary`,
  'run-failed service/nightly': `${CREATE} nightly --schedule @yearly hello-web:1 false && skep service run-now -d nightly`,
  'route-not-served service/site': `${CREATE} site -l traefik.enable=true -l 'traefik.http.routers.a.rule=Host(\`site.test\`)' -l traefik.http.routers.a.middlewares=none -l traefik.http.services.a.loadbalancer.server.port=8080 hello-web:1`,
  'backup-failed backup/kept': `${CREATE.replace('-d', '-q')} keeper --mount source=kept,target=/data hello-web:1 && mkdir backups && skep volume backup kept --to $PWD/backups && ! skep volume backup kept --before false`,
  'certificate-expires certificate/own': `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3 -subj /CN=own.test -addext subjectAltName=DNS:own.test -keyout key.pem -out cert.pem && skep certificate add own --cert cert.pem --key key.pem`,
  'access-expires token/ci': 'skep token create ci --role viewer --ttl 168h1s',
  'commit-failed repository/shop': `git init -q repo && cd repo && echo 'services: {web: {image: "hello-web:1", x-before-deploy: "false"}}' > compose.yaml && git add . && git -c user.name=Ada -c user.email=ada@example.com commit -qm One && ! skep gitops add $PWD --name shop`,
};

describe('the problems of a swarm', { skip }, () => {
  let cluster: TestCluster;
  let receiver: ChildProcess;
  const received: { readonly path: string; readonly body: string }[] = [];
  const bodies = (wanted: string) => received.flatMap(({ path, body }) => (path === wanted ? [body] : []));
  /** Returns the alerts that the webhook has got, as `firing node-lost node/h1`. */
  const alerts = (): readonly string[] =>
    bodies('/ops').flatMap((body) =>
      JSON.parse(body).alerts.map(
        ({ status, labels }: { status: string; labels: Record<string, string> }) =>
          `${status} ${labels.alertname} ${labels.object}`,
      ),
    );
  const untilTold = (...expected: readonly string[]) =>
    eventually(
      'the webhook has the alerts',
      async () => {
        const missing = expected.filter((alert) => !alerts().includes(alert));
        return missing.length === 0 ? '' : `lacks ${missing}; has ${alerts()}`;
      },
      ALERT_DELAY_MS,
    );
  const run = async (line: string, host = 'h1') => {
    const { code, output } = await runLine(cluster, host, line);
    assert.equal(code, 0, `${line}: ${output}`);
    return output;
  };

  before(async () => {
    cluster = await bringUp('alerts', { managers: 3, workers: 1, dataLimitBytes: 200_000_000 });
    receiver = await spawnInHost(cluster.name, CLIENT_HOST, [
      process.execPath,
      '-e',
      RECEIVER,
      projectRoot(),
    ]);
    createInterface(receiver.stdout ?? assert.fail()).on('line', (line) => received.push(JSON.parse(line)));
    await eventually('the receiver listens', async () => (received.length > 0 ? '' : 'not yet'));
    const address = cluster.state.hosts.find(({ host }) => host === CLIENT_HOST)?.address;
    for (const name of ['mute', '429', '500', 'ops'])
      await run(`skep alert channel add ${name} --webhook http://${address}:9000/${name}`, 'h2');
    await run(`skep alert channel add beat --heartbeat http://${address}:9000/beat`);
    await run(
      `skep alert channel add mail --mail smtp://${address}:2525 --from skep@example.com --to ops@example.com --plain-text`,
    );
  });
  after(async () => {
    await cluster?.close();
    receiver?.kill();
  });

  it('can be preceded by a test, which fails with the reason', async () => {
    await run('skep alert channel test ops mail', 'h3');
    assert.deepEqual(alerts(), ['firing test swarm', 'resolved test swarm']);
    assert.match(await run('! skep alert channel test 500'), /answered with status 500/);
    assert.match(await run('skep alert channel ls'), /^500 +webhook .* answered with status 500$/m);
    assert.notEqual(bodies('/beat').length, 0);
  });

  it('reach a webhook and a mail server, although other receivers fail and the leader is lost', async () => {
    for (const line of Object.values(CAUSES)) await run(line);
    await run(
      `${CREATE.replace('-d', '-q')} db --mount source=gone,target=/data hello-web:1 && skep service scale db=0`,
    );
    const { data } = hostPaths(cluster.name, 'h4');
    await rm(join(data, 'volumes', 'gone'), { recursive: true });
    const { blocks, bavail, bsize } = await statfs(data);
    await writeFile(join(data, 'filler'), Buffer.alloc(Math.floor((bavail - 0.15 * blocks) * bsize), 1));
    const { nodes } = await ask(cluster, (control) => control.listNodes({}));
    const leader = nodes.find(({ manager }) => manager?.leader)?.description?.hostname ?? '';
    await killHost(cluster.name, leader);
    const problems = [
      ...Object.keys(CAUSES),
      'volume-lost volume/gone',
      'disk-full node/h4',
      `node-lost node/${leader}`,
      'quorum-at-risk swarm',
    ];
    await untilTold(...problems.map((problem) => `firing ${problem}`));
    // On a slow machine, the broken receivers have failed for long enough to be problems themselves.
    const told = alerts().filter((alert) => !/ channel\/(mute|429|500)$/.test(alert));
    assert.deepEqual(
      [...new Set(told.slice(2))].sort(),
      problems.map((problem) => `firing ${problem}`).sort(),
    );
    await eventually('the mail has arrived', async () =>
      bodies('mail').join().includes(`node ${leader} is lost`) ? '' : 'not yet',
    );

    const [other = '', last = ''] = ['h1', 'h2', 'h3'].filter((host) => host !== leader);
    assert.match(await run('skep service ls', other), / paused .* update-paused/);
    assert.match(
      await run('skep alert ls', other),
      /service\/crash +crash-loop .*\n.*non-zero exit \(1\)\n +next: skep service logs/,
    );
    assert.doesNotMatch(await run('skep audit --format json; true', other), /9000\/ops/);
    await run('skep service rm crash', last);
    await killHost(cluster.name, other);
    await untilTold('firing no-leader swarm');
    await Promise.all([leader, other].map((host) => startHost(cluster.name, host)));
    await untilTold(
      'resolved no-leader swarm',
      'resolved crash-loop service/crash',
      `resolved node-lost node/${leader}`,
    );
  });
});
