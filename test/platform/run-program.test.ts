import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runUntilExit } from '../../platform/run-program.ts';

describe('a program with a time limit', () => {
  it('ends after the limit, even if its child keeps running', { timeout: 60_000 }, async () => {
    const script = 'setsid sleep 1000 & echo $!; exec sleep 1000';
    // On a busy machine, the limit can pass before the child exists.
    for (let timeoutMs = 300, child = 0; child === 0; timeoutMs *= 2) {
      const { signal, stdout } = await runUntilExit('sh', ['-c', script], { timeoutMs });
      child = Number(stdout);
      if (child !== 0) process.kill(child);
      assert.equal(signal, 'SIGKILL');
    }
  });
});
