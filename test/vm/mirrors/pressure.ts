// Shows whether DRBD on loop files hangs when memory is short: `node dist/test/vm/mirrors/pressure.js [MINUTES]`. Two
// guests with 256 MB, with the kernels of Debian 12 and 13, each write to one mirror and are the secondary of the other.
// Their disks are slow, so that dirty pages pile up, and a program grows until the kernel kills it, again and again.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { createDrbd } from '../../../agent/volumes/mirrors/drbd.ts';
import { bootPair, buildSystem, type Guest } from './guest.ts';

const ROOT = '/mirrors';
const SIZE_BYTES = 512 * 1024 ** 2;
const LOOK_PERIOD_MS = 120_000;

const LOAD = `mount -o remount,size=200m /dev/shm
dd if=/dev/zero of=/dev/shm/ballast bs=1M count=70
while :; do dd if=/dev/zero of=large bs=256k count=1400 conv=notrunc || true; done 2>/dev/null &
while sleep 2; do dd if=/dev/zero of=small bs=4k count=1 conv=fsync,notrunc && echo >>/run/flushes; done 2>/dev/null &
while sleep 30; do
  sh -c 'echo 1000 >/proc/self/oom_score_adj; exec dd if=/dev/zero of=/dev/null bs=150M count=1' || true
done 2>/dev/null &`;

async function startMirror(primary: Guest, secondary: Guest, minor: number): Promise<void> {
  const copy = { id: `copy${minor}`, minor };
  for (const [guest, peer] of [
    [primary, secondary],
    [secondary, primary],
  ] as const) {
    const drbd = createDrbd(guest, ROOT);
    assert.equal(await drbd.obstacle(), undefined);
    await drbd.create(copy, SIZE_BYTES);
    await drbd.attach(copy);
    await drbd.connect(
      copy,
      { address: guest.address, peerAddress: peer.address, port: 7700 + minor, secret: 'honey' },
      false,
    );
  }
  await primary.sh(`until grep -q '${minor}: cs:Connected' /proc/drbd; do sleep 1; done`);
  const drbd = createDrbd(primary, ROOT);
  await drbd.declareEmpty(copy);
  await drbd.promote(copy);
  await drbd.format(copy);
}

async function progressOf(guest: Guest) {
  const text = await guest.sh(`echo flushes $(wc -l </run/flushes) \
    written $(awk '{ print int($7 / 2048) }' /sys/block/vda/stat); grep oom_kill /proc/vmstat`);
  const numberOf = (name: string) => Number(new RegExp(`${name} (\\d+)`).exec(text)?.[1]);
  return {
    flushes: numberOf('flushes'),
    writtenMib: numberOf('written'),
    kills: numberOf('oom_kill'),
  };
}

const minutes = Number(process.argv[2] ?? 60);
const folder = mkdtempSync(join(tmpdir(), 'skep-vm-'));
process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(130));
const systems = [buildSystem(folder), buildSystem(folder, { release: 'trixie' })];
const guests = await bootPair(folder, systems, ',throttling.bps-write=6000000');
await startMirror(guests[0], guests[1], 0);
await startMirror(guests[1], guests[0], 1);
const endMs = Date.now() + minutes * 60_000;
await Promise.all(
  guests.map(async (guest, minor) => {
    await guest.sh(`: >/run/flushes; cd ${ROOT}/copy${minor}/mount/data\n${LOAD}`);
    for (let last = await progressOf(guest); Date.now() < endMs;) {
      await setTimeout(LOOK_PERIOD_MS);
      const now = await progressOf(guest);
      console.log(systems[minor]?.kernel.release, JSON.stringify(now));
      if (now.flushes === last.flushes)
        assert.fail(`writes hang:\n${await guest.sh('cat /proc/drbd; dmesg | tail -n 80')}`);
      assert.ok(now.kills > last.kills, 'memory is not short');
      last = now;
    }
  }),
);
await Promise.all(guests.map((guest) => guest.cutPower()));
console.log(`no hang in ${minutes} minutes`);
