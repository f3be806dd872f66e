import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  CONNECTIONS_PER_NODE,
  type ConnectionUse,
  chooseConnection,
  MAX_CONNECTIONS,
} from '../../../../agent/images/transfer/connection-pool.ts';

function uses(count: number, peer: (index: number) => string, isBusy = true): ConnectionUse[] {
  return Array.from({ length: count }, (_, index) => ({ peer: peer(index), isBusy }));
}

describe('the choice of a connection', () => {
  it('uses an idle connection to the same node', () => {
    const [other, busy, free] = [
      { peer: 'b', isBusy: false },
      { peer: 'a', isBusy: true },
      { peer: 'a', isBusy: false },
    ];
    assert.deepEqual(chooseConnection([other, busy, free], 'a'), { kind: 'use', connection: free });
  });

  it('opens a connection up to the limit per node, and then waits', () => {
    const below = uses(CONNECTIONS_PER_NODE - 1, () => 'a');
    assert.deepEqual(chooseConnection(below, 'a'), { kind: 'open', closing: null });
    assert.deepEqual(
      chooseConnection(
        uses(CONNECTIONS_PER_NODE, () => 'a'),
        'a',
      ),
      { kind: 'wait' },
    );
  });

  it('closes an idle connection to another node at the total limit, or waits', () => {
    const idle = { peer: 'b', isBusy: false };
    const busy = uses(MAX_CONNECTIONS - 1, String);
    assert.deepEqual(chooseConnection([...busy, idle], 'a'), { kind: 'open', closing: idle });
    assert.deepEqual(chooseConnection([...busy, { ...idle, isBusy: true }], 'a'), { kind: 'wait' });
  });
});
