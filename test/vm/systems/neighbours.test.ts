import assert from 'node:assert/strict';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import { requireCommand } from '../../../playground/command.ts';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { layOutServerFiles } from '../../package/server/files.ts';
import { bootInNamespaces, joinByWire } from '../../package/server/in-namespaces.ts';
import { waitFor } from '../../package/server/lifecycle.ts';
import { type Machine, runOn } from '../../package/server/machine.ts';
import { makePackage } from './package.ts';
import { skipOwnSystem } from './skip.ts';

/** Packages of other programs that manage firewalls and networks. */
const PACKAGES = ['ufw', 'firewalld', 'network-manager'];
const INSTALL = 'DEBIAN_FRONTEND=noninteractive apt-get install --yes --quiet --no-install-recommends';
const OFFLINE = '--no-download -o Dir::Cache::archives=/mnt/packages';
/** Enough requests to reach both tasks with near certainty. */
const REQUESTS = 24;
/** By then, a node avoids a peer that does not answer its echo requests. */
const NOTICE_MS = 8_000;

/** Sends requests, and prints the names of the nodes that responded, and `failed` if a request failed. */
const request = (address: string, prefix = '') =>
  `for number in $(seq ${REQUESTS}); do ${prefix} curl --silent --max-time 10 http://${address}/ || echo failed; done |
  sed 's/.* node=\\([a-z]*\\) .*/\\1/' | sort -u`;

describe('two servers with other programs that manage the network', { skip: skipOwnSystem() }, () => {
  let one: Machine;
  let two: Machine;
  let vip = '';
  let close = async () => undefined as unknown;

  before(async () => {
    const folder = await mkdtemp(join(tmpdir(), 'skep-neighbours-'));
    const machines: Machine[] = [];
    close = closeInAnyCase(async () => {
      await Promise.all(machines.map((machine) => machine.close()));
      await rm(folder, { recursive: true, force: true });
    });
    const deb = await makePackage(folder);
    const boot = async (name: string) => {
      const own = join(folder, name);
      const packages = join(own, 'files', 'packages');
      await mkdir(own);
      await layOutServerFiles(join(own, 'files'), deb);
      await mkdir(join(packages, 'partial'), { recursive: true });
      const download = ['--download-only', '--yes', '--no-install-recommends', '-o', 'Debug::NoLocking=1'];
      const place = ['-o', `Dir::Cache::archives=${packages}`, '-o', 'APT::Sandbox::User=root'];
      await requireCommand(['apt-get', 'install', ...download, ...place, ...PACKAGES], {
        timeoutMs: 300_000,
      });
      const machine = await bootInNamespaces(own);
      machines.push(machine);
      return machine;
    };
    one = await boot('one');
    two = await boot('two');
    await joinByWire([join(folder, 'one'), join(folder, 'two')]);
    for (const machine of machines) await runOn(machine, `${INSTALL} /mnt/skep.deb`);
    await runOn(one, 'skep swarm init --advertise-addr 192.0.2.1');
    const [command = ''] = /skep swarm join .*/.exec(await runOn(one, 'skep swarm join-token worker')) ?? [];
    await runOn(two, command);
    await runOn(one, `skep image import /mnt/web.tar web:1 --change 'CMD ["/bin/hello-web"]'`);
    await runOn(one, 'skep network create --driver overlay --subnet 10.99.0.0/24 net');
    const options = `--network net --publish 80:8080 --env 'NODE_HOSTNAME={{.Node.Hostname}}'`;
    await runOn(
      one,
      `skep service create --quiet --name web --replicas 2 --replicas-max-per-node 1 ${options} web:1`,
    );
    [vip = ''] = /10\.99\.0\.\d+/.exec(await runOn(one, 'skep service inspect web')) ?? [];
  });
  after(() => close());

  /** Returns who responds to the published port of the other node, and to a task, on each node. */
  async function responders(): Promise<readonly string[]> {
    const inTask = 'nsenter --net --target $(pgrep --exact --oldest httpd)';
    return [
      await runOn(one, request('192.0.2.2')),
      await runOn(one, request(`${vip}:8080`, inTask)),
      await runOn(two, request('192.0.2.1')),
      await runOn(two, request(`${vip}:8080`, inTask)),
    ];
  }

  /** Requires that no request fails, and that both tasks respond once the nodes no longer avoid each other. */
  async function requireTraffic(): Promise<void> {
    await runOn(one, waitFor(`[ "$(skep node ls | grep --count Ready)" = 2 ]`));
    const startedAtMs = Date.now();
    for (;;) {
      const names = await responders();
      assert.doesNotMatch(names.join(), /failed/);
      const elapsedMs = Date.now() - startedAtMs;
      const isWhole = names.every((both) => both === 'one\ntwo\n');
      if (isWhole && elapsedMs > NOTICE_MS) return;
      assert.ok(isWhole || elapsedMs < MINUTE_MS, `a node is still avoided: ${JSON.stringify(names)}`);
    }
  }

  it('respond before any of these programs is installed', requireTraffic);

  it('respond with ufw enabled, and after its restart', async () => {
    await runOn(two, `${INSTALL} ${OFFLINE} ufw && ufw --force enable`);
    await runOn(two, waitFor('iptables --list SKEP-FORWARD'));
    await requireTraffic();
    await runOn(two, `systemctl restart ufw; ${waitFor('iptables --list SKEP-FORWARD')}`);
    await requireTraffic();
    await runOn(two, 'ufw --force disable');
  });

  it('respond with firewalld after the command that `system check` suggests, and after its restart', async () => {
    await runOn(two, `${INSTALL} ${OFFLINE} firewalld && systemctl restart firewalld`);
    const [command = ''] = /firewall-cmd .*/.exec((await two.attempt('skep system check')).output) ?? [];
    await runOn(two, command);
    await requireTraffic();
    await runOn(two, 'systemctl restart firewalld');
    await requireTraffic();
    await runOn(two, 'systemctl disable --now firewalld');
  });

  it('respond after a restart of systemd-networkd and NetworkManager', async () => {
    await runOn(two, `${INSTALL} ${OFFLINE} network-manager`);
    await runOn(two, 'systemctl restart systemd-networkd NetworkManager && nmcli device');
    await requireTraffic();
  });
});
