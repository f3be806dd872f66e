import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import { createSecureServer } from 'node:http2';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, connect, type Server as NetServer } from 'node:net';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { describeError } from '../../lib/errors.ts';
import { HOUR_MS } from '../../lib/text/units.ts';
import { createRootAuthority } from '../../manager/ca/root-authority.ts';
import { certifyNewKey } from '../../manager/ca/sign-certificate.ts';
import { SERVER_AUTHENTICATION } from '../../manager/ca/x509.ts';
import { systemRandom } from '../../platform/system-clock.ts';
import { createTransport } from '../../registry/transport.ts';
import { makeFolder } from '../harness/folder.ts';
import { forever } from './quick-client.ts';

/** This address leads to this machine, but does not count as loopback. */
const HOST = '0.0.0.0';
/** No program listens on this port. */
const NO_SERVER = 'http://127.0.0.1:1';

const now = { nowMs: Date.now(), random: systemRandom };
const authority = await createRootAuthority(now);
const { certificatePem: cert, keyPem: key } = await certifyNewKey({
  ...{ ...now, authority, expiryMs: HOUR_MS, hosts: ['127.0.0.1'] },
  ...{ subject: [{ CN: ['server'] }], usages: [SERVER_AUTHENTICATION] },
});

async function portOf(test: TestContext, server: NetServer): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  test.after(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** Asks a server that offers HTTP/2 which version it got. */
async function ask(
  test: TestContext,
  environment: object,
  trust: 'checked' | 'unchecked' = 'unchecked',
): Promise<string> {
  const server = createSecureServer({ cert, key, allowHTTP1: true }, (request, response) =>
    response.end(request.httpVersion),
  );
  const url = new URL(`https://${HOST}:${await portOf(test, server)}/`);
  const mocked = test.mock.property(process, 'env', { ...environment });
  const transport = createTransport({ insecure: [], mirrors: [], certificateFolders: [] }, HOUR_MS);
  try {
    const answer = await transport.send({ method: 'GET', url, trust, headers: {}, signal: forever() });
    return String(await answer.collect(100));
  } catch (thrown) {
    return describeError(thrown);
  } finally {
    mocked.mock.restore();
    await transport.close();
  }
}

async function startProxy(test: TestContext, server: Server) {
  let tunnels = 0;
  server.on('connect', (request, socket) => {
    tunnels++;
    const far = connect(Number(request.url?.split(':')[1]), '127.0.0.1');
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    socket.on('error', () => far.destroy()).pipe(far);
    far.on('error', () => socket.destroy()).pipe(socket);
  });
  return { port: await portOf(test, server), tunnels: () => tunnels };
}

describe('a request to a registry', () => {
  it('uses HTTP/1.1, so that each layer has a connection of its own', async (test) => {
    assert.equal(await ask(test, {}), '1.1');
  });

  it('gives no advice about flags of Node.js for an unknown authority', async (test) => {
    assert.equal(await ask(test, {}, 'checked'), 'unable to verify the first certificate');
  });

  it('needs no proxy for a host in NO_PROXY', async (test) => {
    for (const NO_PROXY of [`other.test,*.${HOST}`, 'fd00::/8, 0.0.0.0/99 0.0.0.0/8'])
      assert.equal(await ask(test, { HTTPS_PROXY: NO_SERVER, NO_PROXY }), '1.1', NO_PROXY);
    assert.match(await ask(test, { HTTPS_PROXY: NO_SERVER, NO_PROXY: '10.0.0.0/8' }), /ECONNREFUSED/);
  });

  it('takes a proxy without a scheme, and names the variable of an invalid one', async (test) => {
    const { port, tunnels } = await startProxy(test, createServer());
    assert.equal(await ask(test, { HTTPS_PROXY: `127.0.0.1:${port}` }), '1.1');
    assert.equal(await ask(test, { http_proxy: `http://127.0.0.1:${port}` }), '1.1');
    assert.equal(tunnels(), 2);
    assert.match(await ask(test, { HTTPS_PROXY: 'a proxy' }), /^HTTPS_PROXY is not the address of a proxy/);
  });

  it('reaches a proxy with TLS by an address that its certificate has', async (test) => {
    const { port, tunnels } = await startProxy(test, createTlsServer({ cert, key }));
    const SSL_CERT_FILE = join(makeFolder(test), 'root.pem');
    writeFileSync(SSL_CERT_FILE, authority.certificatePem);
    const through = (host: string) => ({ HTTPS_PROXY: `https://${host}:${port}`, SSL_CERT_FILE });
    assert.equal(await ask(test, through('127.0.0.1')), '1.1');
    assert.match(await ask(test, through(HOST)), /does not match/);
    assert.equal(tunnels(), 1);
  });
});
