import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { describe, it } from 'node:test';
import { openManagerKeys } from '../../../../manager/raft/keys/manager-keys.ts';
import { filesWithOtherKeys } from '../../../../manager/raft/member/key-rotation.ts';
import { withFolder } from '../../../harness/folder.ts';

const ROUNDS = 8;
const LONGEST_MS = 600;
const CHILD = path.join(import.meta.dirname, `rotating-child${path.extname(import.meta.url)}`);
const UNLOCK_KEY = new Uint8Array(32).fill(5);

/** Returns the complete lines of the child process. With "killed", ends it at a random time after its first line. */
async function runChild(root: string, first: number, until: 'killed' | 'read'): Promise<string[]> {
  const child = spawn(process.execPath, [CHILD, root, String(first), until], {
    stdio: ['ignore', 'pipe', process.env.SKEP_TEST_SHOW === undefined ? 'ignore' : 'inherit'],
  });
  const closed = once(child, 'close');
  try {
    let output = '';
    child.stdout.setEncoding('utf8');
    child.stdout.on('data', (text: string) => {
      output += text;
    });
    if (until === 'killed') {
      await Promise.race([once(child.stdout, 'data'), closed]);
      await new Promise((resolve) => setTimeout(resolve, Math.random() * LONGEST_MS));
      child.kill('SIGKILL');
    }
    await closed;
    return output.split('\n').slice(0, -1);
  } finally {
    child.kill('SIGKILL');
  }
}

describe('a member that constantly rotates its keys', () => {
  it('has every acknowledged entry after several kills, and finally one key', () =>
    withFolder(async (root) => {
      const acknowledged: number[] = [];
      let rotations = 0;
      for (let round = 0; round < ROUNDS; round++) {
        const lines = await runChild(root, round * 100_000 + 1, 'killed');
        assert.notEqual(lines.length, 0, 'the process has started');
        rotations += lines.filter((line) => line === 'rotated').length;
        acknowledged.push(...lines.filter((line) => line !== 'rotated').map(Number));
        const opened = await openManagerKeys(path.join(root, 'log.key'), UNLOCK_KEY);
        assert.equal(opened?.kind, 'open');
      }
      const [line = ''] = await runChild(root, 0, 'read');
      const { numbers, dataKeys } = JSON.parse(line) as { numbers: number[]; dataKeys: number };
      const found = new Set(numbers);
      assert.equal(found.size, numbers.length, 'no entry is repeated');
      assert.deepEqual(
        acknowledged.filter((value) => !found.has(value)),
        [],
      );
      assert.equal(dataKeys, 1);
      assert.ok(acknowledged.length > ROUNDS && rotations > 0, `${acknowledged.length}, ${rotations}`);
      const opened = await openManagerKeys(path.join(root, 'log.key'), UNLOCK_KEY);
      assert.ok(opened?.kind === 'open');
      const [newest] = opened.keys.current().dataKeys;
      assert.deepEqual(await filesWithOtherKeys(path.join(root, 'raft'), newest), []);
    }));
});
