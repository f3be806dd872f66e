import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { requireSupportedMachine } from '../../lib/host-check/start-refusal.ts';
import { projectRoot } from '../../platform/project.ts';

const PATIENCE_MS = 300_000;
const BIN = join(projectRoot(), 'bin');
const LISTEN = (port: number) =>
  `${process.execPath} -e "require('net').createServer().listen(${port}, () => console.log('ready'))"`;
const BIND = (port: number) =>
  `${process.execPath} -e "require('dgram').createSocket('udp4').bind(${port}, () => console.log('ready'))"`;

describe('a daemon that cannot start reports the reason in one line', {
  skip: process.getuid?.() === 0 ? false : 'needs root',
}, () => {
  const folder = mkdtempSync(join(tmpdir(), 'skep-refusals-'));
  const group = `/skep-refusals-${process.pid}`;
  after(() => rmSync(folder, { recursive: true, force: true }));

  /** Runs a script with separate disks, network and processes, which all end with it. */
  const onMachine = (script: string): Promise<string> => {
    const preparation = `
      cd ${folder}; mkdir -p data run
      mount -t tmpfs -o size=32m tmpfs data; mount -t tmpfs -o size=32m tmpfs run
      ip link set lo up; ip link add eth0 type veth peer name eth1
      ip addr add 10.9.9.1/24 dev eth0; ip link set eth0 up; ip link set eth1 up
      skepd() { ${BIN}/skepd --data-root $PWD/data --run-root $PWD/run --cgroup-parent ${group} --log-level error "$@" 2>&1; }
      wait_for() { until [ -S run/skep.sock ]; do sleep 0.05; done; }
      occupy() { "$@" > ready & until grep -q ready ready; do sleep 0.05; done; }`;
    const namespaces = ['--fork', '--pid', '--mount-proc', '--kill-child', '--net', '--mount'];
    return new Promise((resolve) => {
      const words = [...namespaces, 'sh', '-c', `${preparation}\n${script}`];
      execFile('unshare', words, { timeout: PATIENCE_MS }, (_error, stdout) => resolve(stdout.trim()));
    });
  };

  const REFUSALS: Readonly<Record<string, readonly [script: string, message: RegExp]>> = {
    'the disk has no room for its first folders': [
      'dd if=/dev/zero of=data/all bs=1M 2>/dev/null; mount -o remount,nr_inodes=2 data; skepd',
      /the disk of \S+data is full \(/,
    ],
    'the disk is read-only at its first start': [
      'mount -o remount,ro data; skepd',
      /the disk of \S+data is read-only \(/,
    ],
    'its run folder is read-only': ['mount -o remount,ro run; skepd', /the disk of \S+run is read-only \(/],
    'nft is not installed': [
      'PATH=$(dirname $(command -v node)):/bin; mount --bind /dev/null /usr/sbin/nft; skepd',
      /nft is not installed.*apt-get install nftables/,
    ],
    'it is not root': [
      `cd /; setpriv --reuid 65534 --clear-groups ${BIN}/skepd 2>&1`,
      /must be started as root/,
    ],
  };
  for (const [what, [script, message]] of Object.entries(REFUSALS)) {
    it(`if ${what}`, async () => {
      const output = await onMachine(script);
      assert.match(output, message);
      assert.match(output, /^skepd: [^\n]*$/);
    });
  }

  it('if the kernel or nft is too old', () => {
    assert.throws(
      () => requireSupportedMachine({ kernelRelease: '5.10.0-30-amd64', nftVersion: '1.0.6' }),
      /the kernel 5\.10\S+ is older than 5\.12/,
    );
    assert.throws(
      () => requireSupportedMachine({ kernelRelease: '6.8.0-40-generic', nftVersion: '0.9.8' }),
      /nft 0\.9\.8 is older than 1\.0\.2/,
    );
    requireSupportedMachine({ kernelRelease: '6.1.0-28-amd64', nftVersion: '1.0.6' });
  });

  it('if another program uses a port of the swarm, or a newer version wrote the data', async () => {
    const output = await onMachine(`
      skepd & wait_for
      ${BIN}/skep -H unix://$PWD/run/skep.sock swarm init > /dev/null
      until [ -s data/manager/format ]; do sleep 0.05; done
      kill $(cat data/skepd.lock | sed 's/.*"pid":\\([0-9]*\\).*/\\1/'); wait
      ip link del skep0
      occupy ${LISTEN(2377)}; skepd; kill $!
      occupy ${LISTEN(2378)}; skepd; kill $!
      occupy ${BIND(4789)}; skepd; kill $!
      echo 99 > data/manager/format; skepd`);
    const [api, raft, overlay, newer, ...more] = output
      .split('\n')
      .filter((line) => line.startsWith('skepd:'));
    assert.match(
      api ?? '',
      /port 2377\/tcp, needed for the managers, is in use by node-MainThread \(pid \d+\)/,
    );
    assert.match(raft ?? '', /port 2378\/tcp, needed for communication between managers, is in use by node/);
    assert.match(overlay ?? '', /port 4789\/udp, needed for overlay networks, is in use by node/);
    assert.match(newer ?? '', /was written by a newer version of Skep: it has format 99/);
    assert.deepEqual(more, []);
  });

  /** Runs `swarm init` with an obstacle, and again after its repair. Lists the public TCP ports in between. */
  const initTwice = (obstacle: string, repair: string): Promise<string> =>
    onMachine(`
      skepd > /dev/null & wait_for
      init() { ${BIN}/skep -H unix://$PWD/run/skep.sock swarm init > /dev/null; echo "init: $?"; }
      ${obstacle}; init
      ss -Hltn | grep -v 127.0.0.1
      ${repair}; init`);

  it('and leaves no port open if its manager cannot remove old working copies', async () => {
    const keys = 'run/repository-keys';
    const output = await initTwice(`mkdir ${keys}; mount -t tmpfs tmpfs ${keys}`, `umount ${keys}`);
    assert.match(output, /^init: [1-9]\d*\ninit: 0$/);
  });

  it('and leaves no port open if its agent cannot read its tasks', async () => {
    const output = await initTwice('touch data/worker', 'rm -f data/worker');
    assert.match(output, /^init: [1-9]\d*\ninit: 0$/);
  });
});
