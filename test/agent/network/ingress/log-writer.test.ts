import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { closeSync, mkdirSync, openSync, rmSync, statSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { followAccessLog } from '../../../../agent/network/ingress/access-log.ts';
import { spareLogPath, startLogWriter } from '../../../../agent/network/ingress/haproxy-process.ts';
import { pathExists } from '../../../../platform/files.ts';
import { projectRoot } from '../../../../platform/project.ts';
import { systemClock } from '../../../../platform/system-clock.ts';
import { freezeDisk, mountDisk, thawBelow } from '../../../../playground/disks.ts';
import { eventually } from '../../../harness/eventually.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { reasonToSkip } from '../../images/store/workspace.ts';

const keeperBinaryPath = join(projectRoot(), 'build', 'skep-keeper');
const RECORD = '{"service":"shop","task":"shop.1.a","status":500,"end":"--","connectMs":1,"responseMs":3}\n';

/** Starts the writer and the reader of a log on a disk of its own. */
async function openLog(test: TestContext) {
  const folder = makeFolder();
  const disk = join(folder, 'disk');
  const place = { folder, accessLogPath: join(disk, 'web', 'access.log'), keeperBinaryPath };
  mkdirSync(disk);
  await mountDisk(disk, { hasDisks: true, dataLimitBytes: 16 * 1024 ** 2 });
  let pipe: number | undefined;
  /** Like a start of HAProxy. */
  async function openPipe(): Promise<void> {
    const path = join(folder, 'access.pipe');
    if (pipe !== undefined) closeSync(pipe);
    rmSync(path, { force: true });
    execFileSync('mkfifo', [path]);
    pipe = openSync(path, 'r+');
    await startLogWriter(place);
  }
  await openPipe();
  await eventually('the log', () => pathExists(place.accessLogPath));
  const log = await followAccessLog(place.accessLogPath, spareLogPath(place), systemClock);
  test.after(async () => {
    await thawBelow(disk);
    closeSync(pipe ?? -1);
    await log.close();
    await eventually('the end of the writer', () => spawnSync('umount', [disk]).status === 0);
  });
  const counted = async () =>
    (await log.requestsByTask(['shop'], () => true)).get('shop')?.tasks.get('a')?.requests ?? 0;
  await counted();
  const send = (count: number) => writeSync(pipe ?? -1, RECORD.repeat(count));
  const awaitCount = (count: number) =>
    eventually(`${count} requests`, async () => (await counted()) === count);
  return { place, disk, openPipe, send, awaitCount };
}

describe('the writer of the access log', { skip: reasonToSkip() }, () => {
  it('keeps all records of a fast input', (test) => {
    const folder = makeFolder(test);
    const [input, path] = [join(folder, 'input'), join(folder, 'log')];
    writeFileSync(input, RECORD.repeat(600_000));
    const words = ['--write-log', path, '100000000', '5', join(folder, 'spare')];
    execFileSync('sh', ['-c', '"$@" < "$0"', input, keeperBinaryPath, ...words]);
    assert.equal(statSync(path).size, statSync(input).size);
  });

  it('keeps the records that a full disk refuses for a moment, and returns to the log', async (test) => {
    const { place, disk, send, awaitCount } = await openLog(test);
    const fill = 'cat /dev/zero > filler; sync -f .; while head -c 1024 /dev/zero >> filler; do :; done';
    spawnSync('sh', ['-c', fill], { cwd: disk });
    send(30);
    await eventually('the spare file', () => pathExists(spareLogPath(place)));
    execFileSync('sh', ['-c', 'rm filler; sync -f .'], { cwd: disk });
    send(1);
    await eventually('the log', () => statSync(place.accessLogPath).size > 0);
    await awaitCount(31);
    await eventually('the end of the spare file', async () => {
      send(1);
      return !(await pathExists(spareLogPath(place)));
    });
  });

  it('keeps the records whose write hangs, also after a restart of HAProxy', async (test) => {
    const { place, disk, openPipe, send, awaitCount } = await openLog(test);
    await freezeDisk(disk);
    send(3);
    await awaitCount(3);
    await openPipe();
    send(4);
    await awaitCount(7);
    await thawBelow(disk);
    await eventually(
      'all records in the log',
      () => statSync(place.accessLogPath).size === 7 * RECORD.length,
    );
  });
});
