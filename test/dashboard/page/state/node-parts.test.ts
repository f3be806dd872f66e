import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import {
  containerStateText,
  sinceMs,
  toneOfContainer,
} from '../../../../dashboard/page/state/container-view.ts';
import { fullPercent, partsOfDisk } from '../../../../dashboard/page/state/disk-view.ts';
import { userLabel } from '../../../../dashboard/page/state/task-view.ts';
import type { HeldContainer, HeldDisk } from '../../../../proto/messages.ts';

describe('the disk of a node', () => {
  const disk: HeldDisk = {
    ...{ folder: '/var/lib/skep', sizeBytes: 1_000, freeBytes: 400 },
    shares: [{ kind: 'images', usedBytes: 100, reclaimableBytes: 10 }, { kind: 'logs' }],
  };

  it('is divided into parts with the same total size', () => {
    const parts = partsOfDisk(disk);
    assert.deepEqual(
      parts.map(({ kind, bytes }) => [kind, bytes]),
      [
        ['images', 100],
        ['logs', undefined],
        ['others', 500],
        ['free', 400],
      ],
    );
    assert.equal(fullPercent(disk), 60);
  });

  it('is shown without unknown parts, and with volumes on other disks', () => {
    const unknownPart = { kind: 'snapshots', usedBytes: 50 } as unknown as HeldDisk['shares'][number];
    const otherDisk = { kind: 'volumes', usedBytes: 5_000 } as const;
    const parts = partsOfDisk({ ...disk, shares: [unknownPart, otherDisk] });
    assert.deepEqual(
      parts.map(({ kind, bytes }) => [kind, bytes]),
      [
        ['volumes', 5_000],
        ['others', 0],
        ['free', 400],
      ],
    );
    assert.equal(fullPercent({ ...disk, sizeBytes: 0, freeBytes: 0 }), 0);
  });
});

describe('a container of one node', () => {
  const container: HeldContainer = {
    ...{ id: 'c', name: 'db', image: 'db:1', state: 'running', createdAtMs: 1, startedAtMs: 2 },
    ...{ finishedAtMs: 3, exitCode: 0, health: '', error: '', ports: [] },
  };

  it('has a colour, a description, and the time of its last change', () => {
    const viewOf = (fields: Partial<HeldContainer>) => {
      const changed = { ...container, ...fields };
      return [toneOfContainer(changed), containerStateText(changed), sinceMs(changed)];
    };
    assert.deepEqual(viewOf({}), ['running', 'running', 2]);
    assert.deepEqual(viewOf({ health: 'unhealthy' }), ['sick', 'running, unhealthy', 2]);
    assert.deepEqual(viewOf({ state: 'exited' }), ['ended', 'ended', 3]);
    assert.deepEqual(viewOf({ state: 'exited', exitCode: 7 }), ['failed', 'ended with 7', 3]);
    assert.deepEqual(viewOf({ state: 'created' }), ['waiting', 'not started yet', 1]);
    assert.deepEqual(viewOf({ state: 'created', error: 'no such program' }), [
      'failed',
      'not started yet',
      1,
    ]);
  });
});

describe('the user of a volume or network', () => {
  it('is shown as the slot of a task, or as the name of a container', () => {
    const node = { id: '71azxu0eohtxji0znf4clbxhq', name: 'h2' };
    assert.equal(userLabel('web.3.0jsl54xx7xskh5fl7q9spzhcx', node), 'web.3');
    assert.equal(userLabel(`agent.${node.id}.0jsl54xx7xskh5fl7q9spzhcx`, node), 'agent.h2');
    assert.equal(userLabel('my.own.database', node), 'my.own.database');
  });
});
