import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { createInterface } from 'node:readline';
import { it } from 'node:test';
import { feedWatchdog } from '../../daemon/watchdog.ts';
import type { Clock } from '../../lib/seams.ts';
import { isInstalled } from '../../platform/run-program.ts';

const RECEIVER = `
import socket, sys
server = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
server.bind(chr(0) + sys.argv[1])
print('listening')
while True:
    text = server.recv(999).decode()
    if 'WATCHDOG' in text: print(*text.split())`;
const canRun = (await isInstalled('systemd-notify')) && (await isInstalled('python3'));

it('the daemon sets the limit of the watchdog again and again', {
  skip: !canRun && 'needs systemd-notify and python3',
}, async (test) => {
  const name = randomUUID();
  const receiver = spawn('python3', ['-u', '-c', RECEIVER, name]);
  test.after(() => receiver.kill());
  const lines = createInterface(receiver.stdout)[Symbol.asyncIterator]();
  await lines.next();
  const timers: (() => void)[] = [];
  const clock: Clock = {
    nowMs: () => 0,
    schedule(_delayMs, callback) {
      timers.push(callback);
      return () => undefined;
    },
  };
  feedWatchdog({ PATH: process.env.PATH, NOTIFY_SOCKET: `@${name}` }, clock, () => undefined);
  for (let round = 0; round < 2; round++) {
    (timers.shift() ?? assert.fail('no next message is planned'))();
    assert.equal((await lines.next()).value, 'WATCHDOG_USEC=120000000 WATCHDOG=1');
  }
});
