import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { lockDataRoot } from '../../../daemon/engine/data-root-lock.ts';

describe('the lock of a data folder', () => {
  let folder = '';
  const path = () => join(folder, 'skepd.lock');
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'skep-lock-'));
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));

  it('refuses a second daemon, and names the first', async () => {
    const unlock = await lockDataRoot(folder);
    await assert.rejects(
      lockDataRoot(folder),
      new RegExp(`in use by another skepd \\(process ${process.pid}`),
    );
    await unlock();
    assert.equal(existsSync(path()), false);
    await (await lockDataRoot(folder))();
  });

  it('is replaced if its process has ended', async () => {
    const child = spawn('true');
    await new Promise((resolve) => child.on('exit', resolve));
    writeFileSync(path(), JSON.stringify({ pid: child.pid, startTime: '1' }));
    const unlock = await lockDataRoot(folder);
    assert.equal(JSON.parse(readFileSync(path(), 'utf8')).pid, process.pid);
    await unlock();
  });

  it('is replaced if another process has the same PID', async () => {
    writeFileSync(path(), JSON.stringify({ pid: process.pid, startTime: '1' }));
    await (await lockDataRoot(folder))();
  });

  it('is replaced if it is incomplete after a crash, without temporary files', async () => {
    writeFileSync(path(), '{"pid":');
    const unlock = await lockDataRoot(folder);
    assert.deepEqual(readdirSync(folder), ['skepd.lock']);
    await unlock();
  });

  it('is acquired by only one of several daemons that start at the same time', async () => {
    const results = await Promise.allSettled([lockDataRoot(folder), lockDataRoot(folder)]);
    assert.equal(results.filter(({ status }) => status === 'fulfilled').length, 1);
    for (const result of results) if (result.status === 'fulfilled') await result.value();
  });

  it('holds without its file, which a full disk refuses', async () => {
    const unlock = await lockDataRoot(folder);
    rmSync(path());
    await assert.rejects(lockDataRoot(folder), /in use by another skepd/).finally(unlock);
  });
});
