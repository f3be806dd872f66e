import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseSignal } from '../../../../agent/launch/supervisor/core/stop-step.ts';

describe('a stop signal', () => {
  it('is parsed from its name, with or without SIG, or its number', () => {
    assert.deepEqual(
      ['SIGTERM', 'quit', '10', 'RTMIN+3', 'SIGRTMAX-1'].map(parseSignal),
      [15, 3, 10, 37, 63],
    );
  });

  it('is refused if it does not exist', () => {
    for (const text of ['SIGNOPE', '0', '65', '', 'RTMAX+1', '-9'])
      assert.throws(() => parseSignal(text), text);
  });
});
