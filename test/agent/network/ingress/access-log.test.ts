import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { appendFile, mkdtempDisposable, open, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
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

it('a service has visitors for a while after a request', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'skep-access-'));
  const path = join(folder.path, 'access.log');
  await writeFile(path, record('old', 200));
  let nowMs = 0;
  const log = await followAccessLog(path, join(folder.path, 'spare'), { ...systemClock, nowMs: () => nowMs });
  try {
    assert.deepEqual([...log.visitedServices()], []);
    await appendFile(path, record('old', 200));
    await log.requests();
    const lists = [0, 10_000, 60_000].map((atMs) => {
      nowMs = atMs;
      return [...log.visitedServices()];
    });
    assert.deepEqual(lists, [['shop'], ['shop'], []]);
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

it('a read of the log that hangs is not awaited once there is a spare file', {
  timeout: 60_000,
}, async (test) => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'skep-access-'));
  const [path, spare] = [join(folder.path, 'access.log'), join(folder.path, 'spare')];
  const log = await followAccessLog(path, spare, systemClock);
  // Opening a pipe waits for its other end.
  execFileSync('mkfifo', [path]);
  const reading = log.requestsByTask(['shop'], () => true);
  await sleep(100);
  await writeFile(spare, record('new', 500));
  await Promise.race([reading, once(test.signal, 'abort')]);
  const answers = log.lastAnswers('shop');
  await using _ = await open(path, 'r+');
  await log.close();
  assert.deepEqual(answers, [{ taskId: 'new', requests: 1, errors: 1 }]);
});
