import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createSecureServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { HOUR_MS } from '../../lib/text/units.ts';
import { createRootAuthority } from '../../manager/ca/root-authority.ts';
import { systemRandom } from '../../platform/system-clock.ts';
import { createTransport } from '../../registry/transport.ts';
import { forever } from './quick-client.ts';

/** Asks a server on this machine that offers HTTP/2 which version it got. */
async function askVersion(test: TestContext, host: string): Promise<string> {
  const { certificatePem, keyPem } = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
  const server = createSecureServer(
    { cert: certificatePem, key: keyPem, allowHTTP1: true },
    (request, response) => response.end(request.httpVersion),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const transport = createTransport({ insecure: [], mirrors: [], certificateFolders: [] }, HOUR_MS);
  test.after(() => transport.close().then(() => server.close()));
  const url = new URL(`https://${host}:${(server.address() as AddressInfo).port}/`);
  const answer = await transport.send({
    method: 'GET',
    url,
    trust: 'unchecked',
    headers: {},
    signal: forever(),
  });
  return String(await answer.collect(100));
}

describe('a request to a registry', () => {
  it('uses HTTP/1.1, so that each layer has a connection of its own', async (test) => {
    assert.equal(await askVersion(test, '127.0.0.1'), '1.1');
  });

  it('needs no proxy for a domain whose subdomains are in NO_PROXY', async (test) => {
    // No program listens on this port. The address 0.0.0.0 leads to this machine, but does not count as loopback.
    const proxies = { https_proxy: 'http://127.0.0.1:1', no_proxy: 'other.test,*.0.0.0.0' };
    test.mock.property(process, 'env', { ...process.env, ...proxies });
    assert.equal(await askVersion(test, '0.0.0.0'), '1.1');
  });
});
