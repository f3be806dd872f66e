import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runUntilExit } from '../../platform/run-program.ts';

describe('a program with a time limit', () => {
  it('ends after the limit, even if its child keeps running', { timeout: 60_000 }, async () => {
    const script = 'setsid sleep 1000 & echo $!; exec sleep 1000';
    const { signal, stdout } = await runUntilExit('sh', ['-c', script], { timeoutMs: 300 });
    process.kill(Number(stdout));
    assert.equal(signal, 'SIGKILL');
  });
});
