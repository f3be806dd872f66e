// What the rules of replicated volumes assume of DRBD. These cases run against the model (model.test.ts) and against
// two real kernels (test/vm/mirrors/drbd-run.ts). Each begins and ends with a mounted primary and an equal secondary.

import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Drbd } from '../../../agent/volumes/mirrors/drbd.ts';
import type { MirrorDevice } from '../../../lib/domain/objects.ts';

export const COPY = { id: 'copy', minor: 0 };
export const WRITER = 'writer';
const SIZE_BYTES = 64 * 1024 ** 2;
const MAX_LOOKS = 300;

export interface Side {
  readonly drbd: Drbd;
  readonly address: string;
  /** Begins a write in the container `WRITER`, and resolves when the device has got it. */
  write(row: number): Promise<void>;
  isAcknowledged(row: number): Promise<boolean>;
  has(row: number): Promise<boolean>;
  setDiskFailed(hasFailed: boolean): Promise<unknown>;
  cyclePower(): Promise<void>;
  /** Returns a function that puts the image back, while the copy is not attached. */
  takeImage(): Promise<() => unknown>;
  setPaused(isPaused: boolean): void;
}

export interface Bench {
  primary: Side;
  secondary: Side;
  setCut(isCut: boolean): Promise<unknown>;
  passTime(): Promise<void>;
}

async function until(bench: Bench, check: () => Promise<void>): Promise<void> {
  for (let look = 1; ; look++) {
    await bench.passTime();
    try {
      return await check();
    } catch (thrown) {
      if (look === MAX_LOOKS) throw thrown;
    }
  }
}

export function shows(bench: Bench, { drbd }: Side, expected: Partial<MirrorDevice>): Promise<void> {
  return until(bench, async () => {
    const { device } = await drbd.look(COPY);
    assert.deepEqual(device, { ...device, ...expected });
  });
}

function acknowledges(bench: Bench, side: Side, row: number): Promise<void> {
  return until(bench, async () => assert.ok(await side.isAcknowledged(row), `row ${row} is acknowledged`));
}

async function commit(bench: Bench, row: number): Promise<void> {
  await bench.primary.write(row);
  await acknowledges(bench, bench.primary, row);
}

export function linkOf(side: Side, peer: Side) {
  return { address: side.address, peerAddress: peer.address, port: 7700, secret: 'honey' };
}

export async function connect(bench: Bench, disk: MirrorDevice['disk'] = 'up-to-date'): Promise<void> {
  const { primary, secondary } = bench;
  for (const [side, peer] of [
    [primary, secondary],
    [secondary, primary],
  ] as const) {
    if ((await side.drbd.look(COPY)).device === undefined) await side.drbd.attach(COPY);
    await side.drbd.disconnect(COPY);
    await side.drbd.connect(COPY, linkOf(side, peer), side === secondary);
  }
  for (const side of [primary, secondary])
    await shows(bench, side, { connection: 'connected', disk, peerDisk: disk });
}

export async function swap(bench: Bench, how: 'in-sync' | 'alone'): Promise<void> {
  const { primary, secondary } = bench;
  if (how === 'in-sync') await primary.drbd.demote(COPY).then(() => secondary.drbd.promote(COPY));
  else {
    await secondary.drbd.disconnect(COPY);
    await shows(bench, secondary, { connection: 'standalone', disk: 'up-to-date' });
    await assert.rejects(secondary.drbd.promote(COPY));
    await secondary.drbd.promoteAlone(COPY, false);
  }
  await secondary.drbd.mount(COPY);
  Object.assign(bench, { primary: secondary, secondary: primary });
}

async function cutDuringWrite(bench: Bench, row: number): Promise<void> {
  await bench.setCut(true);
  await bench.primary.write(row);
  await shows(bench, bench.primary, { connection: 'connecting', isFrozen: true });
  assert.equal(await bench.primary.isAcknowledged(row), false);
}

export async function goOnAlone({ primary }: Bench): Promise<void> {
  await primary.drbd.disconnect(COPY);
  await primary.drbd.thaw(COPY);
}

/** Creates the mirror. */
export async function setUp(bench: Bench): Promise<void> {
  for (const { drbd } of [bench.primary, bench.secondary]) {
    assert.equal(await drbd.obstacle(), undefined);
    await drbd.create(COPY, SIZE_BYTES);
  }
  await connect(bench, 'inconsistent');
  await bench.primary.drbd.declareEmpty(COPY);
  await shows(bench, bench.secondary, { disk: 'up-to-date' });
  await bench.primary.drbd.promote(COPY);
  await bench.primary.drbd.format(COPY);
}

const CASES: Readonly<Record<string, (bench: Bench) => Promise<void>>> = {
  async 'a cut-off primary acknowledges nothing, and catches up after its eviction'(bench) {
    await commit(bench, 1);
    await cutDuringWrite(bench, 2);
    await swap(bench, 'alone');
    assert.ok(await bench.primary.has(1));
    await commit(bench, 3);
    await bench.secondary.drbd.evict(COPY, [WRITER]);
    await bench.setCut(false);
    await connect(bench);
    assert.equal(await bench.secondary.isAcknowledged(2), false);
    await swap(bench, 'in-sync');
    assert.deepEqual([await bench.primary.has(2), await bench.primary.has(3)], [false, true]);
  },
  async 'a copy from an image of its disk counts as up to date, until it is verified'(bench) {
    const { secondary } = bench;
    const putBack = await secondary.takeImage();
    await commit(bench, 15);
    await secondary.drbd.evict(COPY, []);
    await putBack();
    await goOnAlone(bench);
    await connect(bench);
    await swap(bench, 'in-sync');
    assert.equal(await secondary.has(15), false);
    await swap(bench, 'in-sync');
    await secondary.drbd.verify(COPY);
    await shows(bench, secondary, { connection: 'connected', disk: 'up-to-date' });
    await Promise.all([secondary.drbd.verify(COPY), commit(bench, 16)]);
    assert.equal((await secondary.drbd.look(COPY)).device?.disk, 'up-to-date');
    await swap(bench, 'in-sync');
    assert.ok(await secondary.has(15));
  },
  async 'a program that survives the eviction gets a false acknowledgement'(bench) {
    await cutDuringWrite(bench, 4);
    await swap(bench, 'alone');
    await bench.secondary.drbd.evict(COPY, []);
    await acknowledges(bench, bench.secondary, 4);
    assert.equal(await bench.primary.has(4), false);
    await bench.setCut(false);
    await connect(bench);
  },
  async 'a frozen primary goes on by itself when its peer is back'(bench) {
    await cutDuringWrite(bench, 5);
    await bench.setCut(false);
    await acknowledges(bench, bench.primary, 5);
    await shows(bench, bench.primary, { connection: 'connected', peerDisk: 'up-to-date' });
    await swap(bench, 'in-sync');
    assert.ok(await bench.primary.has(5));
  },
  async 'a frozen primary goes on by itself when its peer has rebooted'(bench) {
    const { primary, secondary } = bench;
    await cutDuringWrite(bench, 19);
    await secondary.cyclePower();
    await bench.setCut(false);
    await secondary.drbd.attach(COPY);
    await secondary.drbd.connect(COPY, linkOf(secondary, primary), false);
    await shows(bench, primary, { connection: 'connected', peerDisk: 'up-to-date', isFrozen: false });
    await acknowledges(bench, primary, 19);
    await swap(bench, 'in-sync');
    assert.ok(await secondary.has(19));
  },
  async 'a thawed primary writes alone, while its peer still calls itself up to date'(bench) {
    await cutDuringWrite(bench, 6);
    await goOnAlone(bench);
    await acknowledges(bench, bench.primary, 6);
    await shows(bench, bench.secondary, { connection: 'connecting', disk: 'up-to-date' });
    await bench.setCut(false);
    await connect(bench);
    await swap(bench, 'in-sync');
    assert.ok(await bench.primary.has(6));
  },
  async 'a primary goes on unasked when the other disk fails, which returns as consistent'(bench) {
    await bench.secondary.setDiskFailed(true);
    await commit(bench, 7);
    await shows(bench, bench.primary, { peerDisk: 'diskless', isFrozen: false });
    await bench.secondary.drbd.evict(COPY, []);
    await shows(bench, bench.primary, { isFrozen: true });
    await goOnAlone(bench);
    await bench.secondary.setDiskFailed(false);
    await bench.secondary.drbd.attach(COPY);
    await shows(bench, bench.secondary, { disk: 'consistent' });
    await connect(bench);
  },
  async 'a primary without a disk writes to its peer, which is the newer one when they meet'(bench) {
    const { primary } = bench;
    await primary.setDiskFailed(true);
    await commit(bench, 8);
    await shows(bench, primary, { disk: 'diskless', peerDisk: 'up-to-date' });
    await primary.drbd.evict(COPY, [WRITER]);
    await primary.setDiskFailed(false);
    await connect(bench);
    await primary.drbd.promote(COPY);
    await primary.drbd.mount(COPY);
    assert.ok(await primary.has(8));
  },
  async 'a cut-off primary whose disk fails does not acknowledge what only that disk has'(bench) {
    const { primary } = bench;
    await bench.setCut(true);
    await primary.write(11);
    await primary.setDiskFailed(true);
    await primary.write(12);
    await shows(bench, primary, { connection: 'connecting', disk: 'diskless' });
    await swap(bench, 'alone');
    await primary.drbd.evict(COPY, [WRITER]);
    assert.equal(await primary.isAcknowledged(11), false);
    await primary.setDiskFailed(false);
    await bench.setCut(false);
    await connect(bench);
  },
  async 'a primary without a disk sends its waiting writes when its peer has rebooted'(bench) {
    const { primary, secondary } = bench;
    await primary.setDiskFailed(true);
    await commit(bench, 13);
    await cutDuringWrite(bench, 14);
    await secondary.cyclePower();
    await bench.setCut(false);
    await secondary.drbd.attach(COPY);
    await secondary.drbd.connect(COPY, linkOf(secondary, primary), true);
    await acknowledges(bench, primary, 14);
    await swap(bench, 'alone');
    assert.deepEqual([await secondary.has(13), await secondary.has(14)], [true, true]);
    await primary.drbd.evict(COPY, [WRITER]);
    await primary.setDiskFailed(false);
    await connect(bench);
  },
  async 'a primary that is woken after a failover acknowledges nothing'(bench) {
    bench.primary.setPaused(true);
    await swap(bench, 'alone');
    bench.secondary.setPaused(false);
    await bench.secondary.write(9);
    await shows(bench, bench.secondary, { isFrozen: true });
    await bench.secondary.drbd.evict(COPY, [WRITER]);
    await connect(bench);
    assert.equal(await bench.secondary.isAcknowledged(9), false);
  },
  async 'after a loss of all power, a copy is no primary until it has met its peer'(bench) {
    const { primary, secondary } = bench;
    await commit(bench, 10);
    await Promise.all([primary, secondary].map((side) => side.cyclePower()));
    await primary.drbd.attach(COPY);
    await shows(bench, primary, { disk: 'consistent' });
    await assert.rejects(primary.drbd.promote(COPY));
    await connect(bench);
    await primary.drbd.promote(COPY);
    await primary.drbd.mount(COPY);
    assert.ok(await primary.has(10));
  },
};

export function addCases(benchOf: () => Bench, count?: number): void {
  for (const [name, run] of Object.entries(CASES).slice(0, count)) it(name, () => run(benchOf()));
}
