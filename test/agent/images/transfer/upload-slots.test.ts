import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  beginUpload,
  endUpload,
  grant,
  MAX_UPLOAD_PEERS,
  releaseSlot,
  SLOT_RESERVED_MS,
  UPLOADS_PER_PEER,
  type UploadSlots,
} from '../../../../agent/images/transfer/transfer-server.ts';

function begin(slots: UploadSlots, nodeId: string, nowMs = 0): UploadSlots {
  return beginUpload(slots, nodeId, nowMs) ?? assert.fail(`no slot for ${nodeId}`);
}

describe('the upload slots of a node', () => {
  const full = Array.from({ length: MAX_UPLOAD_PEERS }, (_, count) => `n${count}`).reduce(
    (slots, nodeId) => begin(slots, nodeId),
    new Map() as UploadSlots,
  );

  it('are limited by nodes, and each node can have several uploads', () => {
    assert.equal(beginUpload(full, 'late', 0), null);
    let own = full;
    for (let count = 1; count < UPLOADS_PER_PEER; count++) own = begin(own, 'n0');
    assert.equal(beginUpload(own, 'n0', 0), null);
    assert.notEqual(beginUpload(own, 'n1', 0), null);
  });

  it('remain reserved for a moment after an upload', () => {
    const ended = endUpload(full, 'n1', 100);
    assert.equal(beginUpload(ended, 'late', 100 + SLOT_RESERVED_MS - 1), null);
    assert.notEqual(beginUpload(ended, 'n1', 100 + SLOT_RESERVED_MS - 1), null);
    const later = begin(ended, 'late', 100 + SLOT_RESERVED_MS);
    assert.deepEqual([later.has('n1'), later.has('n0')], [false, true]);
  });

  it('are released immediately when a node reports that it is finished and has no uploads', () => {
    const busy = releaseSlot(full, 'n1');
    assert.equal(beginUpload(busy, 'late', 100), null);
    const released = endUpload(busy, 'n1', 100);
    assert.notEqual(beginUpload(released, 'late', 100), null);
    const back = endUpload(begin(busy, 'n1', 100), 'n1', 100);
    assert.equal(beginUpload(back, 'late', 100), null);
  });

  it('are not released twice for the same upload', () => {
    const twice = endUpload(endUpload(full, 'n1', 1), 'n1', 2);
    assert.equal(begin(twice, 'n1', 3).get('n1')?.uploads, 1);
    assert.equal(endUpload(full, 'stranger', 1), full);
  });
});

describe('the upload rate', () => {
  it('is unlimited by default', () => {
    assert.equal(grant({ bytesPerSecond: 0, reservedUntilMs: 0 }, 1e12, 5).delayMs, 0);
  });

  it('delays each piece until the earlier ones are sent', () => {
    const first = grant({ bytesPerSecond: 1_000, reservedUntilMs: 0 }, 500, 10_000);
    // Unused time of up to 100 ms is available later.
    assert.deepEqual([first.delayMs, first.limit.reservedUntilMs], [0, 10_400]);
    const second = grant(first.limit, 100, 10_000);
    assert.deepEqual([second.delayMs, second.limit.reservedUntilMs], [400, 10_500]);
  });
});
