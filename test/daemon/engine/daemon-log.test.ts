import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { keepLine, readDaemonLog } from '../../../daemon/engine/daemon-log.ts';

it('the copy of the log keeps its end, and a reader continues where it stopped', (test) => {
  const folder = mkdtempSync(join(tmpdir(), 'skep-log-'));
  test.after(() => rmSync(folder, { recursive: true }));
  const all = Array.from(
    { length: 1_000 },
    (_, atMs) => `${new Date(atMs).toISOString()} ${'x'.repeat(1_000)}`,
  );
  for (const line of all) keepLine(folder, line);
  const { lines } = readDaemonLog(folder, { tail: -1 }, 2_000);
  assert.ok(lines.length >= 256 && lines.length <= 512);
  assert.deepEqual(lines, all.slice(-lines.length));
  const first = readDaemonLog(folder, { tail: 2 }, 990);
  const rest = readDaemonLog(folder, { tail: -1, sinceMs: first.untilMs }, 2_000);
  assert.deepEqual([...first.lines, ...rest.lines], all.slice(988));
});
