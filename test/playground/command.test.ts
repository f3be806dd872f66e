import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runCommand } from '../../playground/command.ts';

describe('a command with a timeout', () => {
  it('ends although its child keeps the output open', { timeout: 30_000 }, async () => {
    // On a busy machine, the timeout can pass before the child exists.
    for (let timeoutMs = 300, child = 0; child === 0; timeoutMs *= 2) {
      const { exitCode, stdout } = await runCommand(['sh', '-c', 'sleep 60 & echo $!; wait'], { timeoutMs });
      child = Number(stdout);
      if (child !== 0) process.kill(child);
      assert.equal(exitCode, 137);
    }
  });
});
