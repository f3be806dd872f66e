import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Change, Event } from '../../../lib/domain/objects.ts';
import { followObjects } from '../../../manager/calls/object-events.ts';
import { createStore } from '../../../manager/store/memory-store.ts';
import { transactionCodec } from '../../../proto/messages.ts';
import { service } from '../../manager/api/cluster-samples.ts';

describe('events of the cluster', () => {
  it('have the time of the original change, even if a manager reads its log again', async () => {
    const store = createStore({ nowMs: () => 90_000, log: () => undefined });
    const read = followObjects(store);
    const history: readonly (readonly [number, Change])[] = [
      [700, { kind: 'put', object: service('web') }],
      [800, { kind: 'remove', objectKind: 'service', id: 'web' }],
    ];
    for (const [at, [proposedAtMs, change]] of history.entries()) {
      store.apply(transactionCodec.encode({ changes: [change], proposedAtMs }), at + 1);
    }
    const first = await read(0, AbortSignal.timeout(1_000)).next();
    const events = first.value as readonly Event[];
    assert.deepEqual(
      events.map(({ timeMs, action }) => [timeMs, action]),
      [
        [700, 'create'],
        [800, 'remove'],
      ],
    );
  });
});
