import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { awaitReady } from '../../../playground/form.ts';
import { killDaemon, releaseDaemon } from '../../../playground/playground.ts';
import { whyNoEngine } from '../../docker-clients/real-engine.ts';
import { eventually, skip } from '../test-cluster.ts';
import { addressOf, type Scene, startDocker, startScene } from './scene.ts';

const PORTS = /must allow TCP 2387, 2388, 7947 and UDP 4799 to 4801/;
const HOSTS = ['h1', 'h2'];

describe('Skep beside a swarm of Docker', { skip: skip || whyNoEngine() }, () => {
  let scene: Scene;
  const joinCommand = async (manager: string, host: string) => {
    const [line] = /skep swarm join .*/.exec(await scene.sh(manager, 'skep swarm join-token worker')) ?? [];
    return `${line} --advertise-addr ${addressOf(scene, host)}`;
  };
  const expectOutput = (host: string, script: string, wanted: string) =>
    eventually(`${script} on ${host}`, async () => {
      const output = await scene.sh(host, script);
      return output === wanted ? '' : `it printed "${output}"`;
    });
  /** Starts a server on h2 that answers with the name of the program, and a client on h1. */
  const deploy = (program: string, flags: string) => {
    const create = `${program} service create --detach --no-resolve-image --network net --stop-signal KILL --limit-memory 32m`;
    return scene.sh(
      'h1',
      `${program} network create --driver overlay --subnet 10.0.7.0/24 net
      ${create} --name asker --constraint node.hostname==h1 --endpoint-mode dnsrr box:1 sleep 1d
      ${create} --name web --constraint node.hostname==h2 ${flags} box:1 sh -c 'echo ${program} >index.html; exec httpd -f'`,
    );
  };
  const expectAnswers = async (program: string, published: string) => {
    const inAsker = `${program} exec $(${program} ps -q --filter name=asker) timeout 3 wget -qO-`;
    await expectOutput('h1', `${inAsker} http://web`, `${program}\n`);
    await expectOutput('client', `curl --noproxy '*' -sSm 3 http://${published}`, `${program}\n`);
  };

  before(async () => {
    // Docker runs on h1 and h2. The daemons of Skep run there too, and on h3 and h4.
    scene = await startScene('beside', { dockerHosts: 2, isBeside: false, formsSwarm: false });
    for (const host of HOSTS) await releaseDaemon(scene.cluster.name, host);
    await deploy('docker', '--endpoint-mode dnsrr --publish mode=host,published=8001,target=80');
    await expectAnswers('docker', 'h2:8001');
  });
  after(() => scene?.close());

  it("does not join a swarm that would share the port of Docker's overlay", async () => {
    await scene.sh('h4', 'skep swarm init');
    const { stderr } = await scene.run('h2', await joinCommand('h4', 'h2'));
    assert.match(stderr, /swarm of Docker.*4789\/udp.*--data-path-port 4799/s);
    assert.equal(await scene.sh('h4', 'skep node ls -q | wc -l'), '1\n');
  });

  it('chooses other ports, also on a node without Docker', async () => {
    assert.match((await scene.run('h1', 'skep system check')).stdout, /^ok +port 2387\/tcp +free/m);
    assert.match(await scene.sh('h1', `skep swarm init --advertise-addr ${addressOf(scene, 'h1')}`), PORTS);
    for (const host of ['h2', 'h3']) assert.match(await scene.sh(host, await joinCommand('h1', host)), PORTS);
    await awaitReady(scene.cluster.name, 'h1', [...HOSTS, 'h3']);
  });

  it("uses the same subnet as Docker, and leaves Docker's containers running", async () => {
    const containers = await scene.sh('h2', 'docker ps -q');
    // Docker sets this policy only if it starts before Skep.
    for (const host of HOSTS) await scene.sh(host, 'iptables --policy FORWARD DROP');
    await scene.sh('h1', 'docker save box:1 | skep load');
    await deploy('skep', '--publish 8002:80');
    await expectAnswers('skep', 'h1:8002');
    await expectAnswers('docker', 'h2:8001');
    assert.equal(await scene.sh('h2', 'docker ps -q'), containers);
    const { stdout } = await scene.run('h1', 'skep system check');
    assert.match(stdout, /^ok +port 7947\/tcp +used by Skep/m);
    assert.doesNotMatch(stdout, /^error/m);
  });

  it('leaves the ports to a Docker that starts later', async () => {
    await scene.sh(
      'h2',
      `pid=$(cat /run/docker.pid); kill $pid; while kill -0 $pid; do sleep 0.2; done
      mkdir -p /etc/docker
      echo '{"experimental": true, "metrics-addr": "0.0.0.0:9323"}' >/etc/docker/daemon.json`,
    );
    await killDaemon(scene.cluster.name, 'h2', { hold: true });
    await releaseDaemon(scene.cluster.name, 'h2');
    await startDocker(scene, 'h2');
    await expectAnswers('docker', 'h2:8001');
    await expectAnswers('skep', 'h1:8002');
  });

  it('keeps Docker working when it leaves its own swarm', async () => {
    const containers = await scene.sh('h2', 'docker ps -q');
    await scene.sh('h2', 'skep swarm leave');
    await expectAnswers('docker', 'h2:8001');
    assert.equal(await scene.sh('h2', 'docker ps -q'), containers);
  });
});
