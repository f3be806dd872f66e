import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { after, before, describe, it } from 'node:test';
import { readConnections } from '../../../../agent/network/kernel-port.ts';
import type { BackendItem } from '../../../../lib/domain/assignment.ts';
import { eventually } from '../../../harness/eventually.ts';
import {
  backendOf,
  balancerOf,
  createOverlay,
  inside,
  networkStateOf,
  skipReason,
  type TestOverlay,
} from '../overlay-hosts.ts';

const PORT = 7100;
const VIP = '10.77.1.100';
const SERVER = `require('net')
  .createServer((socket) => socket.on('data', () => socket.write(process.argv[1])))
  .listen(${PORT}, () => console.log('up'))`;
/** For each line, asks over the connection of that name, which it opens first if needed. Prints the answer. */
const CLIENT = `
  const sockets = {};
  require('readline').createInterface({ input: process.stdin }).on('line', (name) => {
    sockets[name] ??= require('net').connect(${PORT}, process.argv[1])
      .on('data', (data) => console.log(name, String(data)))
      .on('error', (error) => console.log(name, error.code));
    sockets[name].write('who');
  });`;
const DROP_NEW_CONNECTIONS =
  'table ip deaf { chain input { type filter hook input priority 0; tcp flags syn drop; }; }';

describe('a task that stops answering and is then no longer ready', { skip: skipReason() }, () => {
  let overlay: TestOverlay;

  before(() => {
    overlay = createOverlay();
  });

  after(() => overlay.remove());

  async function apply(...backends: readonly BackendItem[]): Promise<void> {
    const ports = [{ protocol: 'tcp', targetPort: PORT, publishedPort: PORT }] as const;
    const balancers = [balancerOf('web', VIP, ports, [{ networkId: 'ingress', address: '10.77.0.100' }])];
    for (const { network } of overlay.hosts) network.apply(networkStateOf(overlay, balancers, backends));
    await Promise.all(overlay.hosts.map(({ network }) => network.applied()));
  }

  async function startServer(place: 1 | 2, id: string) {
    const addresses = { ingress: `10.77.0.1${place}`, front: `10.77.1.1${place}` };
    const task = await overlay.addTask(overlay.hosts[place], id, addresses);
    const server = overlay.start(task.namespace, [process.execPath, '-e', SERVER, id]);
    await new Promise((resolve) => server.stdout?.once('data', resolve));
    return task;
  }

  function startClient(namespace: string, address: string) {
    const { stdin, stdout } = overlay.start(namespace, [process.execPath, '-e', CLIENT, address], 'pipe');
    const answers: string[] = [];
    createInterface(stdout ?? assert.fail()).on('line', (line) => answers.push(line));
    return { answers, ask: (name: string) => stdin?.write(`${name}\n`) };
  }

  it('keeps its open connections, and loses those that it has not answered to another task', async () => {
    const [entry] = overlay.hosts;
    await apply();
    const [deaf, other] = [await startServer(2, 'deaf'), await startServer(1, 'other')];
    const neighbor = await overlay.addTask(entry, 'neighbor', { front: '10.77.1.20' });
    const applyWithReady = (id: string) =>
      apply(backendOf(neighbor, ''), ...[deaf, other].map((task) => backendOf(task, 'web', task.id === id)));
    const clients = [startClient(overlay.client, entry.address), startClient(neighbor.namespace, VIP)];
    const askAll = (name: string) => {
      for (const { ask } of clients) ask(name);
    };
    const waitForAnswers = (count: number) =>
      eventually(`answer ${count}`, async () => clients.every(({ answers }) => answers.length === count));

    await applyWithReady('deaf');
    askAll('open');
    await waitForAnswers(1);
    await inside(deaf.namespace, 'nft', DROP_NEW_CONNECTIONS);
    askAll('waiting');
    const tcp = { family: 'ip', replyAddress: null, protocol: 6, originalPort: PORT } as const;
    await eventually('four connections', async () => (await readConnections(entry.send, [tcp])).length === 4);

    await applyWithReady('other');
    await waitForAnswers(2);
    askAll('open');
    await waitForAnswers(3);
    for (const { answers } of clients) assert.deepEqual(answers, ['open deaf', 'waiting other', 'open deaf']);
  });
});
