// Runs the cases of the model against real DRBD, with Skep's commands. The two guests have the kernels of Debian 12
// and 13; `--small` runs the first case, on one kernel.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { createDrbd } from '../../../agent/volumes/mirrors/drbd.ts';
import { eventually } from '../../harness/eventually.ts';
import {
  addCases,
  type Bench,
  COPY,
  connect,
  goOnAlone,
  linkOf,
  type Side,
  setUp,
  shows,
  swap,
  WRITER,
} from '../../sim/drbd/cases.ts';
import { bootPair, buildSystem, type Guest } from './guest.ts';

const FOLDER = `/mirrors/${COPY.id}`;
const FILE = `${FOLDER}/mount/data/rows`;
const WRITES = 50;
/** Two kernels that call each other have met after this time. */
const RECONNECT_MS = 15_000;
const isSmall = process.argv.includes('--small');

/** Each row is one block of a file, written past the cache, so that it is one request to the device. */
function sideOf(guest: Guest): Side {
  const drbd = createDrbd(guest, '/mirrors');
  const passes = async (test: string) => (await guest.sh(`if ${test}; then echo yes; fi`)) === 'yes';
  return {
    drbd,
    address: guest.address,
    async write(row) {
      await guest.sh(`mkdir -p /sys/fs/cgroup/${WRITER}; echo 0 >/sys/fs/cgroup/${WRITER}/cgroup.procs
        echo row | dd of=${FILE} bs=4k seek=${row} conv=notrunc,sync oflag=direct status=none && : >/run/row${row} &`);
    },
    isAcknowledged: (row) => passes(`[ -e /run/row${row} ]`),
    has: (row) => passes(`dd if=${FILE} bs=4k skip=${row} count=1 iflag=direct status=none | grep -q row`),
    setDiskFailed: (hasFailed) => guest.sh(`chattr ${hasFailed ? '+' : '-'}i ${FOLDER}/*.img`),
    async cyclePower() {
      await guest.cutPower();
      await guest.boot();
      await drbd.obstacle();
    },
    async takeImage() {
      await guest.sh(`mkdir -p /image; cp --sparse=always ${FOLDER}/*.img /image; sync`);
      return () => guest.sh(`cp --sparse=never /image/* ${FOLDER}; rm -r /image; sync`);
    },
    setPaused: (isPaused) => (isPaused ? guest.freeze() : guest.wake()),
  };
}

/** Sets how many bytes the container `WRITER` may write to the disk of the copy in a second. */
function limitWrites({ sh }: Guest, limit: string): Promise<unknown> {
  return sh(`cd /sys/fs/cgroup; echo +io >cgroup.subtree_control; mkdir -p ${WRITER}
    echo $(losetup --noheadings --output MAJ:MIN --associated ${FOLDER}/data.img) wbps=${limit} >${WRITER}/io.max`);
}

describe('real DRBD', () => {
  const folder = mkdtempSync(join(tmpdir(), 'skep-vm-'));
  let guests: readonly Guest[] = [];
  let bench: Bench;
  const guestOf = ({ address }: Side) => guests.find((guest) => guest.address === address) ?? assert.fail();
  before(async () => {
    const releases = isSmall ? [undefined] : [undefined, 'trixie'];
    const [one, other] = await bootPair(
      folder,
      releases.map((release) => buildSystem(folder, { release })),
    );
    guests = [one, other];
    bench = {
      primary: sideOf(one),
      secondary: sideOf(other),
      async setCut(isCut) {
        if (!isCut) return Promise.all(guests.map((guest) => guest.sh('ip link set eth0 up')));
        // The next write must need no block from the device, and must reach it before it freezes.
        await guestOf(
          bench.primary,
        ).sh(`mount -o remount,lazytime ${FOLDER}/mount; cat ${FILE} >/dev/null; touch ${FILE}
          drbdsetup net-options $(cat /run/skep-mirrors/*/link) --ping-timeout=80`);
        return guestOf(bench.secondary).sh('ip link set eth0 down');
      },
      passTime: () => setTimeout(300),
    };
    await setUp(bench);
    await one.sh(`dd if=/dev/zero of=${FILE} bs=4k count=20 conv=fsync`);
  });
  after(async () => {
    await Promise.all(guests.map((guest) => guest.cutPower()));
    rmSync(folder, { recursive: true });
  });

  addCases(() => bench, isSmall ? 1 : undefined);

  it('has each write on its disk when it ends', async () => {
    for (let turn = 0; turn < guests.length; turn++) {
      await swap(bench, 'in-sync');
      const { sh } = guestOf(bench.primary);
      const countFlushes = async () => Number((await sh('cat /sys/block/vda/stat')).split(/ +/)[15]);
      const before = await countFlushes();
      await sh(`dd if=/dev/zero of=${FILE} bs=4k count=${WRITES} conv=notrunc oflag=direct`);
      const flushes = (await countFlushes()) - before;
      assert.ok(flushes >= WRITES, `the disk got ${flushes} flushes`);
      const modes = await sh(
        `losetup --noheadings --raw --output DIO,LOG-SEC --associated ${FOLDER}/data.img`,
      );
      assert.equal(modes, '1 4096');
    }
  });

  it('ends each fsync that is under way when it freezes', async () => {
    for (let turn = 0; turn < guests.length; turn++) {
      await swap(bench, 'in-sync');
      const { sh } = guestOf(bench.primary);
      await sh(`mkdir -p /run/syncing; : >/run/busy; files=$(yes ${FILE} | head -n 500)
        for one in $(seq 8); do
          : >/run/syncing/$one
          (while [ -e /run/busy ]; do sync -d $files; done; rm /run/syncing/$one) >/dev/null 2>&1 &
        done; sleep 2`);
      await bench.secondary.drbd.disconnect(COPY);
      await shows(bench, bench.primary, { isFrozen: true });
      await goOnAlone(bench);
      await sh('rm /run/busy');
      await eventually('the programs end', async () => (await sh('ls /run/syncing')) === '');
      await connect(bench);
    }
  });

  it('ends a write that waits for its own disk while a peer without one leaves and returns', async () => {
    for (let turn = 0; turn < guests.length; turn++) {
      await swap(bench, 'in-sync');
      const { primary, secondary } = bench;
      const { sh } = guestOf(primary);
      const row = 17 + turn;
      await secondary.setDiskFailed(true);
      await sh(`mount -o remount,lazytime ${FOLDER}/mount
        dd if=/dev/zero of=${FILE} bs=4k count=20 conv=notrunc,fsync oflag=direct`);
      await shows(bench, primary, { peerDisk: 'diskless' });
      await limitWrites(guestOf(primary), '2');
      await primary.write(row);
      await eventually('the disk has got the write', async () => /lo:1/.test(await sh('cat /proc/drbd')));
      await secondary.drbd.evict(COPY, []);
      await shows(bench, primary, { isFrozen: true });
      await limitWrites(guestOf(primary), 'max');
      await secondary.setDiskFailed(false);
      await secondary.drbd.attach(COPY);
      await secondary.drbd.connect(COPY, linkOf(secondary, primary), true);
      await setTimeout(RECONNECT_MS);
      await goOnAlone(bench);
      await eventually('the write ends', () => primary.isAcknowledged(row));
      await connect(bench);
    }
  });

  it('grows while it is mounted', async () => {
    const sizeBytes = 128 * 1024 ** 2;
    for (const { drbd } of [bench.primary, bench.secondary]) await drbd.enlarge(COPY, sizeBytes);
    await bench.primary.drbd.grow(COPY, sizeBytes);
    await guestOf(bench.primary).sh(`fallocate -l 80m ${FOLDER}/mount/data/large`);
    assert.ok((await bench.primary.drbd.usedPercent(COPY)) > 60);
  });

  it('waits for a program that looks at its files, and names one that stays', async () => {
    const { drbd } = bench.primary;
    const { sh } = guestOf(bench.primary);
    const pid = await sh(`cd ${FOLDER}/mount/data; sleep 600 >/dev/null 2>&1 & echo $!`);
    await assert.rejects(drbd.demote(COPY), new RegExp(`is in use by sleep \\(process ${pid}\\)`));
    await Promise.all([drbd.demote(COPY), setTimeout(3_000).then(() => sh(`kill ${pid}`))]);
    assert.equal((await drbd.look(COPY)).device?.role, 'secondary');
  });

  it('lets only the peer reach its port', async () => {
    const { primary, secondary } = bench;
    await primary.drbd.disconnect(COPY);
    const call = (from: string) =>
      guestOf(primary).sh(
        `curl -s -m 3 -w '%{num_connects}' -o /dev/null --interface ${from} ${secondary.address}:7700 || true`,
      );
    await guestOf(primary).sh('ip address add 10.0.0.9/24 dev eth0');
    await eventually('the peer connects', async () => (await call(primary.address)) === '1');
    for (let attempt = 0; attempt < 2; attempt++) assert.equal(await call('10.0.0.9'), '0');
  });
});
