// Ports of Docker's routing mesh go to Skep and back, in a guest whose kernel has IPVS:
// `node dist/test/vm/migrate/mesh-run.js`. The command and the clients run outside the emulator.

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { type Scene, startScene } from '../../cluster/migrate/scene.ts';
import { eventually } from '../../cluster/test-cluster.ts';
import type { Guest } from '../mirrors/guest.ts';
import { startDockerGuest } from './docker-guest.ts';

/** Answers TCP and UDP with the ID of its node, which tells the two swarms apart. The image has no modules of perl. */
const SERVER = `$SIG{PIPE} = 'IGNORE';
my $isUdp = fork;
socket(S, 2, $isUdp ? 2 : 1, 0) && bind(S, pack('S n x12', 2, 80)) or die $!;
if ($isUdp) { while (my $peer = recv(S, my $packet, 64, 0)) { send(S, $ENV{NODE}, 0, $peer) } }
listen(S, 64);
while (accept(C, S)) { print C $ENV{NODE}; close C }`;

/** Prints a line for each request. With UDP it keeps its socket, so the kernel never forgets where its packets go. */
const CLIENT = String.raw`use IO::Socket::INET; use IO::Select;
my ($host, $port, $protocol) = split '/', $ARGV[0];
my $socket;
for ($| = 1; ; select(undef, undef, undef, 1)) {
  undef $socket if $protocol eq 'tcp';
  $socket //= IO::Socket::INET->new(PeerAddr => "$host:$port", Proto => $protocol, Timeout => 15);
  $socket->send('?') if $protocol eq 'udp';
  my $answer;
  $socket->recv($answer, 64) if $socket && IO::Select->new($socket)->can_read(15);
  print $answer || 'none', "\n";
}`;

const MOVING = ['8001/tcp', '8001/udp', '8002/tcp', '8003/udp'];
const STAYING = ['9001/tcp', '9001/udp'];
const STEADY_ANSWERS = 3;

function serviceOf(ports: readonly string[], deploy: object) {
  return {
    ...{ image: 'answer:1', command: '/usr/bin/perl /server.pl', stop_signal: 'KILL', deploy },
    // The switch waits this long for Docker, which is slow in the emulator.
    stop_grace_period: '3m',
    environment: { NODE: '{{.Node.ID}}' },
    ports: ports.map((port) => port.replace('/', ':80/')),
  };
}

const STACKS = {
  shop: {
    web: serviceOf(MOVING.slice(0, 2), { replicas: 1 }),
    agent: serviceOf(MOVING.slice(2), { mode: 'global' }),
  },
  bystander: { web: serviceOf(STAYING, {}) },
};

describe("ports of Docker's routing mesh", () => {
  let scene: Scene;
  let guest: Guest;
  const nodeIds = { docker: '', skep: '' };
  const sh = (script: string) =>
    scene.sh(
      CLIENT_HOST,
      `cd ${scene.cluster.folder}; export SKEP_HOST=ssh://root@${guest.address}; ${script}`,
    );
  const logOf = (port: string) => `/run/answers-${port.replace('/', '-')}`;
  const answersOf = async (port: string) => (await sh(`cat ${logOf(port)}`)).trim().split('\n');
  const expectAnswers = (ports: readonly string[], owner: keyof typeof nodeIds) =>
    eventually(`${owner} answers`, async () => {
      const answers = await Promise.all(ports.map(answersOf));
      const isSteady = (index: number) =>
        answers[index]?.slice(-STEADY_ANSWERS).every((answer) => answer === nodeIds[owner]);
      return ports.filter((_, index) => !isSteady(index)).join(', ');
    });
  const expectNoFailure = async (ports: readonly string[]) => {
    for (const port of ports) {
      const answers = await answersOf(port);
      assert.deepEqual([...new Set(answers.slice(answers.indexOf(nodeIds.docker)))], [nodeIds.docker], port);
      console.log(`${port}: ${answers.length} requests`);
    }
  };

  before(async () => {
    scene = await startScene('mesh', { dockerHosts: 1, isBeside: true, formsSwarm: false });
    guest = await startDockerGuest(scene.cluster);
    const docker = `ssh root@${guest.address} docker`;
    nodeIds.docker = await guest.sh('docker node ls -q');
    nodeIds.skep = JSON.parse(await guest.sh('cat /var/lib/skep/node.json')).nodeId;
    const write = (name: string, text: string) => writeFile(join(scene.cluster.folder, name), text);
    await write('server.pl', SERVER);
    await write('client.pl', CLIENT);
    await sh(
      `tar -ch server.pl /usr/bin/perl $(ldd /usr/bin/perl | grep -o '/[^ ]*') | ${docker} import - answer:1`,
    );
    for (const [name, services] of Object.entries(STACKS)) {
      await write(name, JSON.stringify({ version: '3.8', services }));
      await sh(`${docker} stack deploy --resolve-image never -c - ${name} <${name}`);
    }
    // Docker never answers a steady client of UDP that came before the port.
    for (const protocol of ['tcp', 'udp']) {
      const ports = [...MOVING, ...STAYING].filter((port) => port.endsWith(protocol));
      for (const port of ports)
        await sh(`setsid perl client.pl ${guest.address}/${port} </dev/null >${logOf(port)} 2>&1 &`);
      await expectAnswers(ports, 'docker');
    }
    console.log(await guest.sh('uname -r; dockerd --version'));
  });
  after(async () => {
    await guest?.cutPower();
    await scene?.close();
  });

  it('keep answering during the plan and the preparation', async () => {
    console.log(await sh(`skep migrate plan --from ssh://root@${guest.address}; skep migrate prepare`));
    await expectNoFailure(MOVING);
  });

  it('lead to Skep after the switch, and Docker keeps neither a rule nor a socket', async () => {
    console.log(await sh('skep migrate switch shop'));
    const held = await guest.sh(
      'iptables -t nat -S DOCKER-INGRESS; iptables -S DOCKER-INGRESS; ss -lntup | grep dockerd',
    );
    assert.match(held, /port 9001 .*:9001 /s);
    assert.doesNotMatch(held, /(port |:)800\d /);
    await expectAnswers(MOVING, 'skep');
  });

  it('lead to Docker after the undo', async () => {
    console.log(await sh('skep migrate undo --yes shop'));
    await expectAnswers(MOVING, 'docker');
  });

  it('have answered every request for another stack', () => expectNoFailure(STAYING));
});
