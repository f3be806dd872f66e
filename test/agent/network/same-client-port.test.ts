import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { readConnections } from '../../../agent/network/kernel-port.ts';
import type { BackendItem } from '../../../lib/domain/assignment.ts';
import {
  backendOf,
  balancerOf,
  createOverlay,
  inside,
  networkStateOf,
  skipReason,
  type TestOverlay,
} from './overlay-hosts.ts';

const PORT = 7100;
const TASK = '10.77.0.11';
const ECHO_SERVER = `require('net').createServer((s) => s.pipe(s)).listen(${PORT}, () => console.log('up'))`;
/**
 * Connects from one local port to each address, and keeps all connections. Each must respond when it is new, and again
 * when all others exist.
 */
const CLIENT = `
  const ask = (socket, word) => new Promise((resolve) => {
    socket.once('data', () => resolve());
    socket.write(word);
  });
  const run = async () => {
    const sockets = [];
    for (const host of process.argv.slice(1)) {
      const socket = require('net').connect({ host, port: ${PORT}, localPort: 40200 });
      socket.on('error', (error) => { console.log(host, error.code); process.exit(); });
      sockets.push(socket);
      await ask(socket, 'new');
      console.log(host, 'new');
    }
    for (const socket of sockets) {
      await ask(socket, 'still');
      console.log(socket.remoteAddress, 'still');
    }
    process.exit();
  };
  setTimeout(() => { console.log('and no more'); process.exit(); }, 10_000);
  run();`;

describe('a client that connects to several nodes from the same port', { skip: skipReason() }, () => {
  let overlay: TestOverlay;

  before(() => {
    overlay = createOverlay();
  });

  after(() => overlay.remove());

  it('has separate connections, even to one task, and all are removed with that task', async () => {
    const ports = [{ protocol: 'tcp', targetPort: PORT, publishedPort: PORT }] as const;
    const vips = [{ networkId: 'ingress', address: '10.77.0.100' }];
    const balancers = [balancerOf('echo', '10.77.1.100', ports, vips)];
    const apply = async (...backends: readonly BackendItem[]) => {
      for (const { network } of overlay.hosts) network.apply(networkStateOf(overlay, balancers, backends));
      await Promise.all(overlay.hosts.map(({ network }) => network.applied()));
    };
    await apply();
    const task = await overlay.addTask(overlay.hosts[2], 'echo1', { ingress: TASK });
    const server = overlay.start(task.namespace, [process.execPath, '-e', ECHO_SERVER]);
    await new Promise((resolve) => server.stdout?.once('data', resolve));
    await apply(backendOf(task, 'echo'));

    const addresses = overlay.hosts.map(({ address }) => address);
    const output = await inside(overlay.client, process.execPath, '-e', CLIENT, ...addresses);
    assert.deepEqual(output.trim().split('\n'), [
      ...addresses.map((address) => `${address} new`),
      ...addresses.map((address) => `${address} still`),
    ]);

    assert.deepEqual(await tracked(), [1, 1, 3]);
    await apply();
    // The connections are removed soon after the rules.
    for (let attempt = 0; attempt < 100 && (await tracked()).some((count) => count > 0); attempt++) {
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    assert.deepEqual(await tracked(), [0, 0, 0]);
  });

  /** Returns the number of tracked connections to the task on each host. */
  function tracked(): Promise<readonly number[]> {
    const filter = { family: null, replyAddress: TASK, protocol: null, originalPort: null };
    const counts = overlay.hosts.map(async ({ send }) => (await readConnections(send, [filter])).length);
    return Promise.all(counts);
  }
});
