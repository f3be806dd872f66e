import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { describe, it } from 'node:test';
import { Client, connectivityState, credentials, Server, ServerCredentials } from '@grpc/grpc-js';
import { closeClient } from '../../proto/rpc.ts';

describe('closeClient', () => {
  it('waits for the end of a connection attempt', async (test) => {
    const server = createServer();
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    test.after(() => server.close());
    const { port } = server.address() as AddressInfo;
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
    const connected = once(server, 'connection') as Promise<[Socket]>;
    const channel = client.getChannel();
    channel.getConnectivityState(true);
    const [socket] = await connected;
    closeClient(client);
    assert.equal(channel.getConnectivityState(false), connectivityState.CONNECTING);
    // A server only has to send an empty SETTINGS frame (RFC 9113).
    socket.write(Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]));
    socket.resume();
    await once(socket, 'end');
    assert.equal(channel.getConnectivityState(false), connectivityState.SHUTDOWN);
  });

  it('closes an established connection immediately', async (test) => {
    const server = new Server();
    test.after(() => server.forceShutdown());
    const port = await new Promise<number>((resolve, reject) =>
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
        error === null ? resolve(bound) : reject(error),
      ),
    );
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
    await new Promise<void>((resolve, reject) =>
      client.waitForReady(Date.now() + 10_000, (error) => (error === undefined ? resolve() : reject(error))),
    );
    closeClient(client);
    assert.equal(client.getChannel().getConnectivityState(false), connectivityState.SHUTDOWN);
  });
});
