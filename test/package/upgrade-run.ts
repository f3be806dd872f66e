// Upgrades servers from the last release with `skep machine upgrade`, and takes them back as docs/upgrades.md says.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { projectRoot } from '../../platform/project.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import { buildRelease, FOURTH_RELEASE, SECOND_RELEASE } from '../cluster/upgrade/release.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';
import { eventually } from '../harness/eventually.ts';
import { createInstallation, type Installation, skip } from './installation.ts';
import { runOn } from './server/machine.ts';
import { bootNetwork, type ServerNetwork } from './server/network.ts';

/** `a`, `b` and `c` are managers. */
const NAMES = ['a', 'b', 'c', 'd'];
const targetOf = (name: string) => `root@198.51.100.${NAMES.indexOf(name) + 1}`;
const DEFAULT_DPKG = "sed -i '/force-conf/d' /etc/dpkg/dpkg.cfg /etc/dpkg/dpkg.cfg.d/*";
const SETTING = 'SKEPD_OPTIONS="--label disk=ssd"';
const GO_BACK = 'apt-get install --yes --allow-downgrades -o Dpkg::Options::=--force-confold';
const STATE = `dpkg-query --show --showformat='\${db:Status-Status} ' skep; tail -n 1 /etc/skep/skepd.conf`;
/** Moves a library that only the new package needs to a mirror, whose list the server has not fetched. */
const WITHOUT_LIBRARY = `set -e; mkdir -p /srv/debian/library/DEBIAN; cd /srv/debian
  dpkg-query --status libatomic1 | grep -v ^Status: > library/DEBIAN/control
  tar -c /usr/lib/*/libatomic.so.1* | tar -x -C library; dpkg-deb --build library; apt-ftparchive packages . > Packages
  echo 'deb [trusted=yes] file:/srv/debian ./' > /etc/apt/sources.list
  sed -i -E '/^Depends:/s/libatomic1( [(][^)]*[)]|$)/libc6/; /^Depends:/s/libatomic1,/libc6,/' /var/lib/dpkg/status
  dpkg --purge libatomic1; rm -rf /etc/apt/sources.list.d/* /var/lib/apt/lists/*`;
const CONTAINERS = 'pgrep --exact httpd';
const SECOND_FORMAT = 6;
const FOURTH_FORMAT = 8;
const TIMEOUT_MS = 60_000;

/** Builds the Debian package of a release in a copy of its build. $0 is this checkout, $1 the build, $2 the package. */
const PACK_RELEASE = `cp -a "$1" release; cd release
  cp -a "$0/build/package" build/; rm -r build/package/node-linux-*; sh packaging/fetch.sh amd64
  [ -d dist/packaging ] || rm dist/.built; sh scripts/prepare.sh; sh packaging/native.sh amd64
  sh packaging/assemble.sh --uncompressed "$(npm pack --silent --ignore-scripts | tail -n 1)" . amd64
  mv skep_*_amd64.deb "$2.$$"; mv "$2.$$" "$2"; cd ..; rm -r release`;

describe('skep machine upgrade, with edited settings and the defaults of dpkg', { skip }, () => {
  let installation: Installation;
  let network: ServerNetwork;
  let close = async () => undefined as unknown;
  let earlierSkep: string;
  let containers: readonly string[];
  const on = (name: string, script: string) => runOn(network.server(name), script);
  const onAll = (script: string) => Promise.all(NAMES.map((name) => on(name, script)));
  const attempt = async (line: string, program = join(projectRoot(), 'bin', 'skep')) => {
    const words = ['env', `XDG_CACHE_HOME=${installation.folder}`, program, ...line.split(' ')];
    const { exitCode, stdout, stderr } = await network.onLaptop(words);
    return { exitCode, text: stdout + stderr };
  };
  const skep = async (line: string, program?: string) => {
    const { exitCode, text } = await attempt(line, program);
    assert.equal(exitCode, 0, text);
    return text;
  };
  /** Waits until a node is ready with a storage format, and checks that nothing else has changed. */
  const requireFormat = async (name: string, format: number) => {
    const hasFormat = async () => {
      const { text } = await attempt(
        `node inspect ${name} --format {{.Status.State}}:{{.description.logFormat}}`,
      );
      return text.trim() === `ready:${format}`;
    };
    await eventually(`${name} has format ${format}`, hasFormat, TIMEOUT_MS);
    assert.equal(await on(name, STATE), `installed ${SETTING}\n`);
    assert.deepEqual(await onAll(CONTAINERS), containers);
  };
  /** Takes a server back to a release. A restart may take longer than earlier managers wait for a node by default. */
  const goBack = async (name: string, commit: string, format: number) => {
    await skep('swarm update --dispatcher-heartbeat 10s');
    await on(name, `${GO_BACK} /mnt/${commit}.deb`);
    await requireFormat(name, format);
    await skep('swarm update --dispatcher-heartbeat 1s');
  };
  const heartbeat = async () => /Heartbeat Period: (.*)/.exec(await skep('info'))?.[1];

  before(async () => {
    installation = await createInstallation();
    const { folder, run } = installation;
    const booted: ServerNetwork[] = [];
    close = closeInAnyCase(async () => {
      await Promise.all(booted.map((each) => each.close()));
      await installation.remove();
    });
    for (const commit of [SECOND_RELEASE, FOURTH_RELEASE]) {
      const { root } = await buildRelease(commit);
      const cached = `${root}.deb`;
      if (!existsSync(cached)) await run('sh', '-ec', PACK_RELEASE, projectRoot(), root, cached);
      await copyFile(cached, join(folder, `${commit}.deb`));
      earlierSkep = join(root, 'bin', 'skep');
    }
    const present = await run('sh', join(projectRoot(), 'packaging', 'for-servers.sh'), 'amd64');
    await copyFile(present.trim(), join(folder, 'present.deb'));
    await run('sh', join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh'), 'web.tar', '1');
    network = await bootNetwork(join(folder, 'servers'), NAMES);
    booted.push(network);
    for (const name of NAMES) await run('sh', '-c', 'ln *.deb web.tar "$0"', join('servers', name, 'files'));
    await onAll(DEFAULT_DPKG);
    const servers = NAMES.map(targetOf).join(' ');
    await skep(
      `cluster up --encrypt=false --package ${join(folder, `${FOURTH_RELEASE}.deb`)} ${servers}`,
      earlierSkep,
    );
    await onAll(`echo '${SETTING}' >> /etc/skep/skepd.conf; skep image import /mnt/web.tar web`);
    await skep('service create --quiet --name web --replicas 4 web httpd -f -p 80', earlierSkep);
    containers = await onAll(CONTAINERS);
  });
  after(() => close());

  it('upgrades a worker and a manager, which can go back while another manager has the release', async () => {
    await on('d', WITHOUT_LIBRARY);
    await skep(`machine upgrade ${targetOf('d')} ${targetOf('c')}`);
    for (const name of ['d', 'c']) {
      await requireFormat(name, LOG_FORMAT);
      await goBack(name, FOURTH_RELEASE, FOURTH_FORMAT);
    }
  });

  it('restores the heartbeat period after a failure', async () => {
    const { exitCode, text } = await attempt(
      `machine upgrade --package ${join(installation.folder, 'web.tar')}`,
    );
    assert.equal(exitCode, 1);
    assert.match(text, /heartbeat period is 10s during the upgrade.*a command on \S+ failed/s);
    assert.equal(await heartbeat(), '1s');
  });

  it('upgrades all servers, one of them half-configured, with a snapshot and without restarting a task', async () => {
    await on('d', 'dpkg --unpack /mnt/present.deb');
    const text = await skep('machine upgrade');
    assert.equal(text.match(/: upgraded$/gm)?.length, NAMES.length, text);
    for (const name of NAMES) await requireFormat(name, LOG_FORMAT);
    assert.equal(await heartbeat(), '1s');
    const [, snapshot = ''] = /Saved the state of the swarm to (\S+)/.exec(text) ?? [];
    await network.onLaptop(['cp', snapshot, join(installation.folder, 'servers', 'a', 'files', 'snapshot')]);
    assert.equal((await skep('machine upgrade')).match(/already has version/g)?.length, NAMES.length);
  });

  it('lets a worker go back afterwards, and upgrades it over a skepd.conf that differs in the package', async () => {
    await goBack('d', FOURTH_RELEASE, FOURTH_FORMAT);
    await skep('machine upgrade');
    await goBack('d', SECOND_RELEASE, SECOND_FORMAT);
    await skep('machine upgrade');
    await requireFormat('d', LOG_FORMAT);
  });

  it('leaves a snapshot with which the managers can go back', async () => {
    await onAll(`skep swarm leave --force; ${GO_BACK} /mnt/${FOURTH_RELEASE}.deb`);
    await on('a', 'skep swarm snapshot restore --advertise-addr 198.51.100.1 /mnt/snapshot');
    await skep('cluster up', earlierSkep);
    const isServed = async () => (await attempt('service ls --format {{.Replicas}}')).text === '4/4\n';
    await eventually('web runs again', isServed, TIMEOUT_MS);
    assert.deepEqual(new Set(await onAll(STATE)), new Set([`installed ${SETTING}\n`]));
  });
});
