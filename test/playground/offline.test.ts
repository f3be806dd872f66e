import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, it } from 'node:test';
import { requireCommand } from '../../playground/command.ts';
import { gatewayAddress, hostAddress } from '../../playground/core/names.ts';
import { execInHost, spawnInHost, startHost, status, stopHost, up } from '../../playground/playground.ts';
import { eventually, reaches, skip, withPlayground } from './test-playground.ts';

const SERVERS = `
const udp = require('dgram').createSocket('udp4', (data, from) => udp.send(data, from.port, from.address));
require('http').createServer((_, response) => response.end('hello'))
  .listen(7000, () => udp.bind(7000, () => console.log('ready')));
`;

/** Calls two servers on the machine from a host, and returns the protocols that have arrived. */
async function callMachine(name: string, awaited: number): Promise<readonly string[]> {
  const address = gatewayAddress((await status(name)).subnet);
  const arrived: string[] = [];
  const tcp = createServer((socket) => socket.end(() => arrived.push('tcp'))).listen(0, address);
  const udp = createSocket('udp4', () => arrived.push('udp')).bind(0, address);
  try {
    await Promise.all([once(tcp, 'listening'), once(udp, 'listening')]);
    const { port } = tcp.address() as AddressInfo;
    const script = `echo > /dev/udp/${address}/${udp.address().port}; busybox nc -w 1 ${address} ${port} < /dev/null`;
    await execInHost(name, 'h1', ['bash', '-c', script]);
    await eventually(async () => arrived.length >= awaited);
    return arrived.sort();
  } finally {
    tcp.close();
    udp.close();
  }
}

describe('an offline playground', { skip }, () => {
  it('lets hosts reach each other, but neither the machine nor a name server, also after a reboot', async () => {
    const name = `test-off-${process.pid}`;
    await withPlayground(name, 0, async () => {
      await stopHost(name, 'h1');
      await startHost(name, 'h1');
      assert.equal((await up({ name })).isOffline, true);
      assert.ok(await reaches(name, 'client', 'h1'));
      assert.deepEqual(await callMachine(name, 0), []);
      const { stdout } = await execInHost(name, 'h1', ['cat', '/etc/resolv.conf']);
      assert.doesNotMatch(stdout, /nameserver (?!127\.0\.0\.1$)/m);
    });
  });

  it('answers the machine', async (test) => {
    const name = `test-in-${process.pid}`;
    await withPlayground(name, 0, async () => {
      const address = hostAddress((await status(name)).subnet, 'h1');
      const { stdout } = await spawnInHost(name, 'h1', [process.execPath, '-e', SERVERS]);
      assert.ok(stdout !== null);
      await once(stdout, 'data');
      assert.equal(await requireCommand(['curl', '-s', '--noproxy', '*', `${address}:7000`]), 'hello');
      let echo = '';
      const udp = createSocket('udp4', (data) => {
        echo = String(data);
      });
      test.after(() => udp.close());
      udp.send('echo', 7000, address);
      await eventually(async () => echo === 'echo');
    });
  });

  it('is not made of one that is running with a way to the machine', async () => {
    const name = `test-on-${process.pid}`;
    const check = async () => {
      assert.deepEqual(await callMachine(name, 2), ['tcp', 'udp']);
      await assert.rejects(up({ name, isOffline: true }), /already running without --offline/);
    };
    await withPlayground(name, 0, check, { isOffline: false });
  });
});
