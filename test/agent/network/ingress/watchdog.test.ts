import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { CONFIGURATION_FILE, masterSocketPath } from '../../../../agent/network/ingress/haproxy-process.ts';
import { startWatchdog } from '../../../../agent/network/ingress/watchdog.ts';
import { eventually } from '../../../harness/eventually.ts';
import { steppedClock } from '../../../harness/stepped-clock.ts';

/** Sleeps until its input ends. After vfork(2), the parent has the state of a process that waits for a disk. */
const PROGRAM = `#include <unistd.h>
int main(int count, char **words) {
  char byte;
  if (words[1][0] != 'D' || vfork() == 0) _exit(read(0, &byte, 1));
}`;

describe('a HAProxy that does not answer', () => {
  const folder = mkdtempSync(join(tmpdir(), 'watchdog-'));
  const program = join(folder, 'silent');
  before(() => execFileSync('gcc', ['-x', 'c', '-o', program, '-'], { input: PROGRAM }));
  after(() => rmSync(folder, { recursive: true }));

  async function watch(test: TestContext, state: 'S' | 'D' | 'T', rounds: number) {
    const place = { folder: join(folder, state), accessLogPath: '', keeperBinaryPath: '' };
    const child = spawn(program, [
      state,
      '-S',
      `${masterSocketPath(place)},mode,600`,
      '-f',
      CONFIGURATION_FILE,
    ]);
    test.after(() => child.kill('SIGKILL'));
    const ended = once(child, 'exit');
    const untilState = (wanted: string) =>
      eventually(`the state ${wanted}`, async () =>
        readFileSync(`/proc/${child.pid}/stat`, 'utf8').includes(`) ${wanted} `),
      );
    await untilState(state === 'D' ? 'D' : 'S');
    if (state === 'T') child.kill('SIGSTOP');
    await untilState(state);
    const { clock, timers, advance } = steppedClock();
    const watchdog = startWatchdog({ place, clock, log: () => undefined }, () => true);
    for (let round = 0; round < rounds; round++) {
      advance(1_000);
      while (timers.size === 0) await sleep(1);
    }
    watchdog.close();
    child.stdin.destroy();
    const [, signal] = await ended;
    return signal;
  }

  it('is killed if it sleeps', async (test) => assert.equal(await watch(test, 'S', 8), 'SIGKILL'));
  it('is spared if it waits for its disk', async (test) => assert.equal(await watch(test, 'D', 8), null));
  it('continues if it was stopped', async (test) => assert.equal(await watch(test, 'T', 6), null));
});
