import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runCommand } from '../../playground/command.ts';

describe('a command with a timeout', () => {
  it('ends although its child keeps the output open', { timeout: 30_000 }, async () => {
    const { exitCode, stdout } = await runCommand(['sh', '-c', 'sleep 60 & echo $!; wait'], {
      timeoutMs: 2_000,
    });
    assert.equal(exitCode, 137);
    assert.match(stdout, /^\d+\n$/);
    process.kill(Number(stdout));
  });
});
