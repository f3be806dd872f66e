import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { it } from 'node:test';
import { WebSocket } from 'ws';
import { type CommandLinesOptions, createCommandLines } from '../../../dashboard/server/command-lines.ts';
import { createPageServer, type PageServerOptions } from '../../../dashboard/server/page-server.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import { CALLS_PATH } from '../../../proto/local/over-tls.ts';
import { tokenCaller } from '../../samples/call.ts';

it('tokens of deployers leave room on the port for each other and for admins', async (test) => {
  const identify = (name: string) => ({
    ...tokenCaller(name === 'admin' ? { role: 'admin' } : { role: 'deployer', stack: name }),
    name,
  });
  const commandLines = createCommandLines({
    ...{ cluster: () => ({}), signOns: {}, clock: systemClock },
    entrance: { identify, serve: () => undefined },
  } as unknown as CommandLinesOptions);
  const server = createPageServer({
    pageAddress: { scheme: 'https', isKnownName: () => false },
    commandLines,
  } as unknown as PageServerOptions);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const sockets: WebSocket[] = [];
  test.after(() => {
    for (const socket of sockets) socket.terminate();
    commandLines.close();
    server.close();
  });
  const connects = (token: string) => {
    const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}${CALLS_PATH}`;
    const socket = new WebSocket(url, { headers: { authorization: `Bearer ${token}` } });
    sockets.push(socket);
    return once(socket, 'open').then(
      () => true,
      () => false,
    );
  };
  const counts = [];
  for (const token of ['a', 'b', 'c', 'd', 'e', 'admin']) {
    let count = 0;
    while (await connects(token)) count++;
    counts.push(count);
  }
  assert.deepEqual(counts, [250, 175, 88, 44, 22, 250]);
});
