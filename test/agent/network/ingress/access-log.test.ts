import assert from 'node:assert/strict';
import { appendFile, mkdtempDisposable, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { followAccessLog } from '../../../../agent/network/ingress/access-log.ts';
import { systemClock } from '../../../../platform/system-clock.ts';

function record(task: string, status: number): string {
  return `{"service":"shop","task":"shop.1.${task}","status":${status},"end":"--","connectMs":1,"responseMs":3}\n`;
}

it('a new daemon knows the last answers of tasks from the log, and does not count them again', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'skep-access-'));
  const path = join(folder.path, 'access.log');
  await writeFile(path, record('old', 200).repeat(100_000) + record('new', 500).repeat(12));
  const log = await followAccessLog(path, join(folder.path, 'spare'), systemClock);
  try {
    assert.deepEqual(await log.requests(), []);
    assert.deepEqual(log.lastAnswers('shop'), [
      { taskId: 'old', requests: 10, errors: 0 },
      { taskId: 'new', requests: 10, errors: 10 },
    ]);
    await appendFile(path, record('new', 200));
    assert.deepEqual((await log.requests())[0]?.outcomes, { failures: 0, successes: 1 });
  } finally {
    await log.close();
  }
});

it('the spare file counts for tasks, but not for the totals', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'skep-access-'));
  const spare = join(folder.path, 'spare');
  const log = await followAccessLog(join(folder.path, 'access.log'), spare, systemClock);
  const errors = async () =>
    (await log.requestsByTask(['shop'], () => true)).get('shop')?.tasks.get('new')?.errors;
  try {
    assert.equal(await errors(), undefined);
    await writeFile(spare, record('new', 500).repeat(3));
    assert.equal(await errors(), 3);
    await appendFile(spare, record('new', 500));
    await rm(spare);
    assert.equal(await errors(), 4);
    await writeFile(spare, record('new', 500));
    assert.equal(await errors(), 5);
    assert.deepEqual(log.lastAnswers('shop'), [{ taskId: 'new', requests: 5, errors: 5 }]);
    assert.deepEqual(await log.requests(), []);
  } finally {
    await log.close();
  }
});
