import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect } from 'node:net';
import { describe, it } from 'node:test';
import { WebSocket } from 'ws';
import { createPageServer } from '../../../dashboard/server/page-server.ts';
import { PROXY_KEY_HEADER } from '../../../lib/ingress/swarm-settings.ts';

describe('the address for which a login counts', () => {
  it('is the reported one only with the key of the nodes', async (test) => {
    let key: string | undefined = 'right';
    const unused = () => assert.fail('only logins are sent');
    const server = createPageServer({
      pageAddress: { scheme: 'http', isKnownName: () => false },
      gate: {
        ...{ useLink: unused, logOut: unused, requireVisitor: unused, receive: unused },
        logIn: async (_name, _password, address) => address,
      },
      ...{ files: new Map(), log: () => undefined, proxyKey: () => key },
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    test.after(() => server.close().closeAllConnections());
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const addressWith = async (sent?: string) => {
      const headers = {
        origin,
        'x-real-ip': '192.0.2.7',
        ...(sent === undefined ? {} : { [PROXY_KEY_HEADER]: sent }),
      };
      const answer = await fetch(`${origin}/login`, { method: 'POST', headers, redirect: 'manual' });
      return answer.headers.get('set-cookie');
    };
    assert.equal(await addressWith('right'), '192.0.2.7');
    for (const sent of ['wrong', '', undefined]) assert.equal(await addressWith(sent), '127.0.0.1');
    key = undefined;
    for (const sent of ['right', '', undefined]) assert.equal(await addressWith(sent), '127.0.0.1');
  });
});

describe('a port that is full of connections without a login', () => {
  it('takes new visitors, and keeps open pages and the connections of other addresses', async (test) => {
    const unused = () => assert.fail('not sent');
    const server = createPageServer({
      pageAddress: { scheme: 'http', isKnownName: () => false },
      gate: {
        ...{ useLink: unused, logOut: unused, requireVisitor: () => undefined, receive: () => undefined },
        logIn: async () => 'cookie',
      },
      ...{ files: new Map(), log: () => undefined },
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    test.after(() => server.close().closeAllConnections());
    const { port } = server.address() as AddressInfo;
    const origin = `http://127.0.0.1:${port}`;
    const page = new WebSocket(`ws://127.0.0.1:${port}/live`, { origin });
    test.after(() => page.terminate());
    await once(page, 'open');
    const idleFrom = async (localAddress: string) => {
      const socket = connect({ host: '127.0.0.1', port, localAddress }).on('error', () => undefined);
      await once(socket, 'connect');
      return socket.resume();
    };
    const other = await idleFrom('127.0.0.2');
    const oldestClosed = once(await idleFrom('127.0.0.1'), 'close');
    for (let count = 0; count < 1_000; count++) await idleFrom('127.0.0.1');
    const answer = await fetch(`${origin}/login`, {
      method: 'POST',
      headers: { origin },
      redirect: 'manual',
    });
    assert.equal(answer.status, 303);
    await oldestClosed;
    assert.deepEqual([page.readyState, other.readyState], [WebSocket.OPEN, 'open']);
  });
});
