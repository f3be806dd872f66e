import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { describe, it } from 'node:test';
import type { DiskSpace } from '../../../../agent/images/store/core/collection-plan.ts';
import type { Collection } from '../../../../agent/images/store/image-store.ts';
import { startCollector } from '../../../../agent/images/store/upkeep.ts';

const POLICY = { highPercent: 85, lowPercent: 75, minAgeMs: 0 };
const NOTHING: Collection = {
  usedPercent: 90,
  wantedBytes: 0,
  freedBytes: 0,
  remove: [],
  untagged: [],
  deleted: [],
  reclaimedBytes: 0,
};

/** Starts a collector whose store returns `collection`. `tick` runs the next check. */
function collectorOf(collection: () => Collection) {
  const disks: DiskSpace[] = [];
  const lines: string[] = [];
  let next: (() => void) | null = null;
  let checked: () => void = () => undefined;
  const collector = startCollector({
    images: {
      collect: async (disk) => {
        disks.push(disk);
        return collection();
      },
      cleanDownloads: async () => undefined,
    },
    folder: tmpdir(),
    policy: POLICY,
    inUse: () => () => false,
    clock: {
      nowMs: () => 0,
      schedule: (_, callback) => {
        next = callback;
        checked();
        return () => {
          next = null;
        };
      },
    },
    log: (level, message, fields) => lines.push(`${level} ${message} ${JSON.stringify(fields)}`),
  });
  const tick = (): Promise<void> => {
    const nextCheck = new Promise<void>((resolve) => {
      checked = resolve;
    });
    next?.();
    return nextCheck;
  };
  return { collector, tick, disks, lines, isScheduled: () => next !== null };
}

describe('the image collector of a node', () => {
  it('checks the disk repeatedly, also after a failure, until it is closed', async () => {
    let count = 0;
    const { collector, tick, disks, lines, isScheduled } = collectorOf(() => {
      if (count++ === 0) throw new Error('no disk');
      return NOTHING;
    });
    await tick();
    await tick();
    assert.equal(disks.length, 2);
    assert.ok(
      disks.every(({ totalBytes, freeBytes }) => totalBytes > 0 && freeBytes > 0 && freeBytes <= totalBytes),
    );
    assert.equal(lines.length, 1);
    assert.match(lines[0] ?? '', /^warn .*no disk/);
    collector.close();
    assert.equal(isScheduled(), false);
  });

  it('logs removed images, and warns if they did not free enough space', async () => {
    const given = { ...NOTHING, wantedBytes: 10, remove: ['a'], deleted: ['a', 'layer'] };
    const sufficient = collectorOf(() => ({ ...given, reclaimedBytes: 10 }));
    await sufficient.collector.collect();
    assert.match(sufficient.lines.join(), /^info Removed unused images.*"removed":"a","reclaimedBytes":10/);
    const insufficient = collectorOf(() => ({ ...given, reclaimedBytes: 9 }));
    await insufficient.collector.collect();
    assert.match(insufficient.lines.join(), /^warn .*not enough/);
  });
});
