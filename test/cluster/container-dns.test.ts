import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { execInHost, killDaemon, releaseDaemon } from '../../playground/playground.ts';
import { resultsOf, STEADY_QUERIES } from './steady-queries.ts';
import { awaitUp, bringUp, eventually, requireSkep, skep, skip, type TestCluster } from './test-cluster.ts';
import { WITH_NODE } from './with-node.ts';

const IMAGE = 'hello-web:1';
/** A query for the IPv4 address of `web` with its length, for printf. */
const TCP_QUERY = String.raw`\0\25\0\1\1\0\0\1\0\0\0\0\0\0\3web\0\0\1\0\1`;
/** Answers every query with 192.0.2.7. */
const NAME_SERVER = [
  '/node',
  '-e',
  `
const record = Buffer.from('c00c00010001000000010004c0000207', 'hex');
const answer = (query) => {
  query.set([0x81, 0x80, 0, 1, 0, 1], 2);
  return Buffer.concat([query, record]);
};
const socket = require('node:dgram').createSocket('udp4').bind(53);
socket.on('message', (query, { port, address }) => socket.send(answer(query), port, address));
require('node:net').createServer((client) => client.on('error', () => {}).on('data', (frame) => {
  const response = answer(frame.subarray(2));
  client.end(Buffer.from([0, response.length, ...response]));
})).listen(53);`,
];

describe('the name server of containers', { skip }, () => {
  let cluster: TestCluster;
  let web: string;
  const onHost = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
  const run = (name: string, flags: string, ...command: string[]) =>
    onHost('run', '-d', '--init', '--name', name, ...flags.split(' '), IMAGE, ...command);
  const addressOf = async (name: string) =>
    (await onHost('inspect', '-f', '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}', name)).trim();
  const answerIn = (output: string) => /^Name:.*\nAddress: (\S+)/m.exec(output)?.[1];
  const lookUp = async (asker: string, name: string, server = '127.0.0.11', host = 'h1') =>
    answerIn((await skep(cluster, host, 'exec', asker, 'nslookup', '-type=a', name, server)).stdout);
  const resolves = (address: string, ...question: Parameters<typeof lookUp>) =>
    eventually(question.join(' '), async () => {
      const found = await lookUp(...question);
      return found === address ? '' : `${found} instead of ${address}`;
    });

  before(async () => {
    cluster = await bringUp('names', { managers: 1, workers: 1 });
    await onHost('network', 'create', '-d', 'bridge', '--internal', 'back');
    await onHost('network', 'create', '-d', 'bridge', 'front');
    await onHost('network', 'create', '--attachable', 'wide');
    await Promise.all([run('web', '--network back --hostname dbhost'), run('asker', '--network back')]);
    web = await addressOf('web');
  });
  after(() => cluster.close());

  it('answers at both addresses over UDP and TCP, also in an internal network', async () => {
    for (const server of ['127.0.0.11', '169.254.1.1']) {
      await resolves(web, 'asker', 'web', server);
      const ask = `printf '${TCP_QUERY}' | nc ${server} 53 | tail -c 4 | busybox od -An -tu1`;
      assert.equal((await onHost('exec', 'asker', 'sh', '-c', ask)).trim().split(/\s+/).join('.'), web);
    }
  });

  it("does not open the container's loopback addresses to its link", async () => {
    const settings = ['all', 'eth0'].map((link) => `/proc/sys/net/ipv4/conf/${link}/route_localnet`);
    assert.equal(await onHost('exec', 'asker', 'cat', ...settings), '0\n0\n');
  });

  it("answers by the asker's networks, also after they change", async () => {
    await onHost('network', 'create', '-d', 'bridge', '--internal', 'side');
    await run('mover', '--network side');
    await resolves(await addressOf('mover'), 'mover', 'mover');
    assert.equal(await lookUp('mover', 'web.back'), undefined);
    await onHost('network', 'connect', 'back', 'mover');
    await onHost('network', 'disconnect', 'side', 'mover');
    await resolves(web, 'mover', 'web.back');
  });

  it('knows host names, on other nodes too, and answers tasks', async () => {
    await resolves(web, 'asker', 'dbhost');
    await run('mail', '--network wide --hostname mx.example.com');
    const flags = ['--network', 'wide', '--constraint', 'node.hostname==h2'];
    await onHost('service', 'create', '-d', '--name', 'far', ...flags, IMAGE);
    const [task] = await awaitUp(cluster, 'far', 1);
    await resolves(await addressOf('mail'), task?.id ?? '', 'mx.example.com', '127.0.0.11', 'h2');
  });

  it('leaves port 53 to a container that publishes it', async () => {
    await run('blocker', `--network front -p 53:53/udp -p 53:53 ${WITH_NODE}`, ...NAME_SERVER);
    await eventually('the node gets the answer of the container', async () => {
      const words = ['busybox', 'nslookup', '-type=a', 'ads.example', '127.0.0.1'];
      const { stdout } = await execInHost(cluster.name, 'h1', words);
      return answerIn(stdout) === '192.0.2.7' ? '' : stdout;
    });
    await resolves(web, 'asker', 'web');
    await onHost('rm', '-f', 'blocker');
  });

  it('forwards to the servers of --dns, of which one has port 53 of the node', async () => {
    await run('hole', `--network host ${WITH_NODE}`, ...NAME_SERVER);
    await run('user', '--network front --dns 169.254.1.2');
    await resolves('192.0.2.7', 'user', 'ads.example');
    await resolves(web, 'asker', 'web');
  });

  it('answers after a restart of the daemon, while others have port 53', async () => {
    await killDaemon(cluster.name, 'h1', { hold: true });
    await releaseDaemon(cluster.name, 'h1');
    await resolves(web, 'asker', 'web');
    await resolves('192.0.2.7', 'user', 'ads.example');
    assert.equal(await onHost('inspect', '-f', '{{.State.Status}}', 'hole'), 'running\n');
  });

  const serverPids = async (host: string) =>
    (await execInHost(cluster.name, host, ['pgrep', '-x', 'skep-dns'])).stdout;
  const awaitOtherServer = (host: string, before: string) =>
    eventually('another name server runs', async () => {
      const pids = await serverPids(host);
      return /^\d+\n$/.test(pids) && pids !== before ? '' : `processes: ${pids}`;
    });

  it('loses no query while the daemon hangs, is dead, and restarts', async () => {
    const [task] = await awaitUp(cluster, 'far', 1);
    const mail = await addressOf('mail');
    const questions = [
      `tasks.far=${task?.attachments[0]?.address}`,
      `mail=${mail}`,
      `user=${await addressOf('user')}`,
      `${mail.split('.').reverse().join('.')}.in-addr.arpa=mail.wide`,
      'ads.example=192.0.2.7',
    ];
    const flags = `--network wide --network front --dns 169.254.1.2 ${WITH_NODE}`;
    await run('steady', flags, '/node', '-e', STEADY_QUERIES, ...questions);
    const id = (await onHost('inspect', '-f', '{{.Id}}', 'steady')).trim();
    const count = `cat /var/lib/skep/containers.local/${id}/log/*.log | wc -l`;
    const countResults = async () =>
      Number((await execInHost(cluster.name, 'h1', ['sh', '-c', count])).stdout);
    const awaitResults = async () => {
      const wanted = (await countResults()) + 120;
      await eventually('more queries end', async () => ((await countResults()) >= wanted ? '' : 'too few'));
    };
    await awaitResults();
    const before = await serverPids('h1');
    await killDaemon(cluster.name, 'h1', { signal: 'STOP' });
    await awaitResults();
    await killDaemon(cluster.name, 'h1', { hold: true });
    await awaitResults();
    await releaseDaemon(cluster.name, 'h1');
    await awaitUp(cluster, 'far', 1);
    await awaitResults();
    await onHost('stop', '-t', '60', 'steady');
    assert.deepEqual(resultsOf(await onHost('logs', 'steady')), ['ok']);
    await awaitOtherServer('h1', before);
  });

  it('is replaced when it has ended or hangs', async () => {
    for (const signal of ['KILL', 'STOP']) {
      const before = await serverPids('h1');
      const parent = await execInHost(cluster.name, 'h1', ['ps', '-o', 'ppid=', before.trim()]);
      await execInHost(cluster.name, 'h1', ['kill', `-${signal}`, parent.stdout.trim(), before.trim()]);
      await awaitOtherServer('h1', before);
      await resolves(web, 'asker', 'web');
    }
  });

  it('answers tasks after a restart of the daemon without a leader', async () => {
    const flags = [
      '--network',
      'wide',
      '--constraint',
      'node.hostname==h2',
      '--dns',
      cluster.state.hosts[0]?.address ?? '',
    ];
    await onHost('service', 'create', '-d', '--name', 'alone', '--hostname', 'lonely', ...flags, IMAGE);
    const [{ id = '', attachments = [] } = {}] = await awaitUp(cluster, 'alone', 1);
    await resolves(attachments[0]?.address ?? '', id, 'lonely', '169.254.1.1', 'h2');
    for (const host of ['h1', 'h2']) await killDaemon(cluster.name, host, { hold: true });
    const before = await serverPids('h2');
    await releaseDaemon(cluster.name, 'h2');
    await awaitOtherServer('h2', before);
    await resolves(attachments[0]?.address ?? '', id, 'lonely', '169.254.1.1', 'h2');
    await resolves('192.0.2.7', id, 'ads.example', '169.254.1.1', 'h2');
    await releaseDaemon(cluster.name, 'h1');
  });

  it('ends when a node without containers leaves the swarm', async () => {
    await requireSkep(cluster, 'h2', 'swarm', 'leave');
    await eventually('no name server runs', () => serverPids('h2'));
  });
});
