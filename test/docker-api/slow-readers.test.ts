import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { after, describe, it } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { startLocalNode } from '../daemon/local-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { eventually } from '../harness/eventually.ts';
import { ask } from './docker-client.ts';

const READERS = 10;
const OUTPUT_MIB = 24;
/** The daemon would need twenty times the output if it kept the data for each reader. Garbage takes up to seven. */
const MAX_GROWTH_MIB = 10 * OUTPUT_MIB;
const SETTLE_MS = 3_000;
const skip = process.getuid?.() === 0 ? false : 'needs root';

describe("clients of Docker's API that do not read the response", { skip }, () => {
  const unread: Socket[] = [];
  after(() => {
    for (const socket of unread) socket.destroy();
  });
  const node = duringSuite(startLocalNode);

  /** Requests a stream, and never reads the response. */
  const openUnread = (line: string) => {
    const socket = connect({ path: node.dockerSocket });
    socket.on('error', () => undefined);
    socket.write(`${line} HTTP/1.1\r\nHost: docker\r\n\r\n`);
    unread.push(socket);
  };

  async function start(name: string, command: string): Promise<void> {
    const made = await ask(node.dockerSocket, 'POST', `/containers/create?name=${name}`, {
      Image: 'box',
      Cmd: ['sh', '-c', command],
      HostConfig: { NetworkMode: 'none' },
    });
    assert.equal(made.status, 201, made.text);
    const started = await ask(node.dockerSocket, 'POST', `/containers/${name}/start`);
    assert.equal(started.status, 204, started.text);
  }

  it('do not block other clients, and use little memory of the daemon', async (test) => {
    const { pid } = await node.local().info({});
    const memoryMib = () =>
      Number(/^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024;
    const write = `yes honeycomb | head -n ${Math.ceil((OUTPUT_MIB * 2 ** 20) / 'honeycomb\n'.length)}`;
    await start('written', write);
    assert.equal((await ask(node.dockerSocket, 'POST', '/containers/written/wait')).status, 200);
    await start('attached', `sleep 2; ${write}`);
    const before = memoryMib();
    for (let reader = 0; reader < READERS; reader++) {
      openUnread('GET /containers/written/logs?stdout=1&follow=1');
      openUnread('GET /events?since=1');
      openUnread('POST /containers/attached/attach?stream=1&stdout=1');
    }
    await pause(SETTLE_MS);
    const growth = memoryMib() - before;
    test.diagnostic(`${3 * READERS} readers, ${OUTPUT_MIB} MiB for each: ${growth.toFixed(0)} MiB more`);
    assert.ok(growth < MAX_GROWTH_MIB, `${growth} MiB`);

    await start('other', 'echo wax');
    await eventually('the output of another container', async () =>
      (await ask(node.dockerSocket, 'GET', '/containers/other/logs?stdout=1')).text.includes('wax'),
    );
    // The last line can be incomplete.
    const whole = await ask(node.dockerSocket, 'GET', '/containers/written/logs?stdout=1&tail=1000');
    assert.equal(whole.text.match(/hone/g)?.length, 1_000);
    // Attached clients slow down the program, as in Docker, until they disconnect.
    for (const socket of unread.splice(0)) socket.destroy();
    assert.match((await ask(node.dockerSocket, 'POST', '/containers/attached/wait')).text, /"StatusCode":0/);
  });
});
