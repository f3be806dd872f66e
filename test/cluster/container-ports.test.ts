import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { GATEWAY_ADDRESS6 } from '../../agent/network/core/names.ts';
import { execInHost, killDaemon, releaseDaemon } from '../../playground/playground.ts';
import { runLine } from '../docker-clients/docker-cli.ts';
import { bringUp, eventually, requireSkep, skep, skip, type TestCluster } from './test-cluster.ts';
import { WITH_NODE } from './with-node.ts';

/** A web server on port 8080. */
const IMAGE = 'hello-web:1';
const DUAL_STACK = ['httpd', '-f', '-p', '[::]:8080', '-h', '/www'];
/** The test gives the node this address. */
const NODE6 = 'fd00:46::1';
const OPTION = '-o com.docker.network';
const UDP_ECHO = `const socket = require('node:dgram').createSocket('udp4').bind(7);
socket.on('message', (bytes, { port, address }) => socket.send(bytes, port, address));`;
const UDP_CLIENT = `const socket = require('node:dgram').createSocket('udp6').on('message', () => process.exit(0));
socket.send('hello', 7007, '::1');
setTimeout(() => process.exit(1), 500);`;

describe('ports and networks of single containers', { skip }, () => {
  let cluster: TestCluster;
  const must = async (line: string, ...more: string[]) =>
    (await requireSkep(cluster, 'h1', ...line.split(' '), ...more)).trim();
  const refusal = async (line: string) => (await skep(cluster, 'h1', ...line.split(' '))).stderr;
  const run = (name: string, flags: string, ...command: string[]) =>
    must(`run -d --init --name ${name} ${flags} ${IMAGE}`, ...command);
  const succeeds = async (...words: string[]) => (await execInHost(cluster.name, 'h1', words)).exitCode === 0;
  const answers = (endpoint: string) => succeeds('busybox', 'wget', '-qO-', `http://${endpoint}/healthz`);
  async function reaches(from: string, endpoint: string, patienceSeconds = 60): Promise<boolean> {
    const line = `exec ${from} busybox timeout ${patienceSeconds} wget -qO- http://${endpoint}/healthz`;
    const { exitCode, stderr } = await skep(cluster, 'h1', ...line.split(' '));
    if (exitCode !== 0 && exitCode !== 143) assert.match(stderr, /can't connect/);
    return exitCode === 0;
  }
  const opens = (endpoint: string) =>
    eventually(endpoint, async () => ((await answers(endpoint)) ? '' : 'is closed'));

  before(async () => {
    cluster = await bringUp('ports', { managers: 1, workers: 0 });
    assert.ok(await succeeds('ip', 'address', 'add', `${NODE6}/128`, 'dev', 'eth0', 'nodad'));
  });
  after(() => cluster.close());

  it('gives containers that start together different ports of a range', async () => {
    const names = ['one', 'two', 'three'];
    for (const name of names) await must(`create --name ${name} -p 8000-8002:8080 ${IMAGE}`);
    await Promise.all(names.map((name) => must(`start ${name}`)));
    const ports = await Promise.all(names.map((name) => must(`port ${name} 8080`)));
    assert.deepEqual(ports.sort(), ['0.0.0.0:8000', '0.0.0.0:8001', '0.0.0.0:8002']);
    assert.match(await refusal(`run -p 8000-8002:80 ${IMAGE}`), /all ports 8000-8002\/tcp .* in use/);
  });

  it('opens ports in the families of their addresses, also after restarts', async () => {
    await must('network create -d bridge --ipv6 six');
    const ports = (first: number) =>
      `-p ${first}:8080 -p 0.0.0.0:${first + 1}:8080 -p [::]:${first + 2}:8080 -p [::1]:${first + 3}:8080`;
    await Promise.all([run('four', ports(8010)), run('six', `--network six ${ports(8020)}`, ...DUAL_STACK)]);
    await must('restart four');
    await killDaemon(cluster.name, 'h1', { hold: true });
    await releaseDaemon(cluster.name, 'h1');
    for (const port of [8010, 8020]) {
      for (const offset of [0, 2, 3]) await opens(`[::1]:${port + offset}`);
      for (const offset of [0, 1]) await opens(`127.0.0.1:${port + offset}`);
      for (const closed of [`[::1]:${port + 1}`, `127.0.0.1:${port + 2}`, `127.0.0.1:${port + 3}`])
        assert.equal(await answers(closed), false, closed);
    }
    const listed = '0.0.0.0:8010 0.0.0.0:8011 [::]:8012 [::1]:8013 [::]:8010'.split(' ');
    assert.equal(await must('port four'), listed.map((endpoint) => `8080/tcp -> ${endpoint}`).join('\n'));
    assert.match(await must('ps -f name=four'), /0\.0\.0\.0:8010->8080\/tcp, .*\[::\]:8010->8080\/tcp/);
    const inspected = await must('inspect four -f', '{{json .NetworkSettings.Ports}}');
    assert.match(inspected, /"HostIp":"::","HostPort":"8010"/);
    assert.match(await refusal(`run -p [::1]:8010:80 ${IMAGE}`), /\[::1\]:8010\/tcp .* by container four/);
    await run('other', '-p [::]:8011:8080');
    await must('rm -f four');
    assert.equal(await answers('[::1]:8010'), false);
  });

  it('opens no IPv6 port for a container that is only on an internal network', async () => {
    await must('network create -d bridge --internal inside');
    await run('hidden', '--network inside -p 8040:8080 -p [::]:8041:8080');
    await eventually('the server', async () =>
      (await refusal('exec hidden wget -qO- http://127.0.0.1:8080/healthz')).trim(),
    );
    for (const port of [8040, 8041]) assert.equal(await answers(`[::1]:${port}`), false);
    assert.doesNotMatch(await must('port hidden'), /\[::\]:8040/);
    await must('network connect bridge hidden');
    for (const port of [8040, 8041]) await opens(`[::1]:${port}`);
    await must('network disconnect bridge hidden');
    for (const port of [8040, 8041]) assert.equal(await answers(`[::1]:${port}`), false);
  });

  it('relays neither into an internal network beside another one, nor out of it', async () => {
    await must('network create -d bridge --internal --ipv6 --subnet 172.26.1.0/24 back');
    await must('network create -d bridge --subnet 172.26.2.0/24 front');
    await Promise.all([
      run('both', '--network back --network front -p 8060:8080', ...DUAL_STACK),
      run('outer', '--network front -p 8061:8080'),
      run('inner', '--network back'),
    ]);
    for (const port of [8060, 8061]) await opens(`[${NODE6}]:${port}`);
    assert.equal(await reaches('inner', 'both:8080'), true);
    assert.equal(await reaches('inner', `[${NODE6}]:8061`, 3), false);
    assert.equal(await reaches('inner', `[${GATEWAY_ADDRESS6}]:8061`, 3), false);
    await must('network disconnect front both');
    assert.equal(await answers(`[${NODE6}]:8060`), false);
  });

  it('keeps members apart in both families with enable_icc=false, except for published ports', async () => {
    await must(`network create -d bridge --ipv6 ${OPTION}.bridge.enable_icc=false apart6`);
    await must(`network create -d bridge ${OPTION}.bridge.enable_icc=false apart4`);
    await Promise.all([
      run('dual', '--network apart6 -p 8070:8080', ...DUAL_STACK),
      run('relayed', '--network apart4 -p 8071:8080'),
      run('visitor', '--network apart6 --network apart4'),
    ]);
    for (const port of [8070, 8071]) await opens(`[${NODE6}]:${port}`);
    for (const port of [8070, 8071])
      assert.equal(await reaches('visitor', `[${NODE6}]:${port}`), true, `${port}`);
    const address6 = await must('inspect dual -f {{.NetworkSettings.Networks.apart6.GlobalIPv6Address}}');
    assert.match(address6, /:/);
    for (const host of ['relayed', 'dual', `[${address6}]`])
      assert.equal(await reaches('visitor', `${host}:8080`, 3), false, host);
  });

  it('relays UDP from IPv6 clients', async () => {
    await run('echo', `-p 7007:7/udp ${WITH_NODE}`, '/node', '-e', UDP_ECHO);
    await eventually('an echo', async () =>
      (await succeeds(process.execPath, '-e', UDP_CLIENT)) ? '' : 'none',
    );
  });

  it('honours the options of a bridge network', async () => {
    const options = ['driver.mtu=1300', 'bridge.enable_icc=false', 'bridge.host_binding_ipv4=127.0.0.1'];
    await must(`network create -d bridge ${options.map((option) => `${OPTION}.${option}`).join(' ')} apart`);
    await Promise.all([run('left', '--network apart -p 8030:8080'), run('right', '--network apart')]);
    assert.equal(await must('exec left cat /sys/class/net/eth0/mtu'), '1300');
    assert.equal(await must('port left 8080'), '127.0.0.1:8030');
    await opens('127.0.0.1:8030');
    assert.equal(await answers('[::1]:8030'), false);
    assert.match(await refusal('exec right wget -qO- http://left:8080/healthz'), /No route to host/);
  });

  it('warns of the name of a bridge, and refuses other options', async () => {
    const create = (option: string) => refusal(`network create -d bridge ${OPTION}.${option} named`);
    assert.match(await create('driver.mtu=big'), /cannot be "big"/);
    assert.match(await create('bridge.enable_icc=never'), /cannot be "never"/);
    assert.match(await create('bridge.enable_ip_masquerade=false'), /cannot be "false"/);
    assert.match(await create('host_ipv4=192.0.2.1'), /unknown option/);
    assert.match(await create('bridge.name=br-app'), /^WARNING: .* no device "br-app"/);
  });

  it('moves a container off the default bridge and back, with its ports', async () => {
    const networks = () =>
      must('inspect mover -f', '{{range $name, $_ := .NetworkSettings.Networks}}{{$name}} {{end}}');
    const addresses = async () =>
      (await must('exec mover ip -4 -o address show eth0')).match(/inet \d+/g)?.sort();
    await must('network create -d bridge --subnet 172.28.0.0/24 next');
    await run('mover', '-p 8050:8080');
    await must('network disconnect bridge mover');
    assert.deepEqual([await networks(), await addresses()], ['', undefined]);
    assert.match(await refusal('network disconnect bridge mover'), /is not in network bridge/);
    await must('network connect next mover');
    await opens('127.0.0.1:8050');
    await must('restart mover');
    assert.deepEqual([await networks(), await addresses()], ['next', ['inet 172']]);
    assert.match(
      await refusal('network connect --alias x bridge mover'),
      /cannot join the default bridge with/,
    );
    await must('network connect bridge mover');
    assert.deepEqual([await networks(), await addresses()], ['bridge next', ['inet 169', 'inet 172']]);
    await must('network disconnect next mover');
    await opens('[::1]:8050');
    await opens('127.0.0.1:8050');
  });

  it('does the same for the files of skep compose', async () => {
    const file = {
      name: 'shop',
      services: {
        web: {
          image: IMAGE,
          scale: 2,
          ports: ['0.0.0.0:8040-8045:8080'],
          networks: { a: {}, b: { gw_priority: 1 } },
        },
      },
      networks: {
        a: {},
        b: {
          ipam: { config: [{ subnet: '172.29.7.0/24' }] },
          driver_opts: { 'com.docker.network.driver.mtu': 1400 },
        },
      },
    };
    const up = await runLine(
      cluster,
      'h1',
      `echo '${JSON.stringify(file)}' >compose.yaml && skep compose up -d`,
    );
    assert.equal(up.code, 0, up.output);
    await opens('127.0.0.1:8041');
    assert.equal(await answers('[::1]:8041'), false);
    assert.equal(await must('exec shop-web-1 cat /sys/class/net/eth0/mtu'), '1400');
    assert.match(await must('exec shop-web-1 ip route get 192.0.2.1'), /src 172\.29\.7\./);
  });

  it('refuses a project with the network of a stack', async () => {
    await must('network create -d overlay mall_default');
    const file = JSON.stringify({ services: { web: { image: IMAGE } } });
    const { output } = await runLine(cluster, 'h1', `echo '${file}' | skep compose -p mall -f - up -d`);
    assert.match(output, /mall_default belongs to the swarm.*-p NAME/s);
  });

  it("refuses an overlapping subnet with Docker's status", async () => {
    await must('network create -d bridge --subnet 172.27.0.0/24 first');
    const body = JSON.stringify({ Name: 'second', IPAM: { Config: [{ Subnet: '172.27.0.0/25' }] } });
    const curl = `curl -si --unix-socket "\${DOCKER_HOST#unix://}" -H 'Content-Type: application/json' -d '${body}'`;
    const { output } = await runLine(cluster, 'h1', `${curl} http://localhost/networks/create`);
    assert.match(output, /^HTTP\/1.1 403 .*overlaps network first/s);
  });
});
