import assert from 'node:assert/strict';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { parseReference } from '../../lib/images/image-reference.ts';
import { receivedBytesOf } from '../../registry/upload.ts';
import { inPieces, sha256 } from '../agent/images/store/tar-writer.ts';
import { clientFor, forever, loginFor } from './quick-client.ts';

interface ResumingRegistry {
  readonly host: string;
  readonly requests: string[];
  /** The authorization headers of all requests. */
  readonly authorizations: (string | undefined)[];
  /** Starts the location headers; empty = they are relative. */
  namedHost: string;
  received: Buffer;
}

/** Starts a registry that can resume uploads. It interrupts the first PUT request after 500 kB. */
async function startResumingRegistry(test: TestContext): Promise<ResumingRegistry> {
  let isBroken = false;
  async function take(request: IncomingMessage): Promise<boolean> {
    for await (const piece of request) {
      registry.received = Buffer.concat([registry.received, piece as Buffer]);
      if (!isBroken && registry.received.length >= 500_000) {
        isBroken = true;
        request.destroy();
        return false;
      }
    }
    return true;
  }
  const server = createServer(async (request, response) => {
    const { method = '', headers, url = '' } = request;
    registry.requests.push(`${method} ${headers['content-range'] ?? ''}`.trim());
    registry.authorizations.push(headers.authorization);
    if (!(await take(request).catch(() => false))) return;
    const location = `${registry.namedHost}/v2/web/blobs/uploads/1?step=${registry.requests.length}`;
    const range = `0-${registry.received.length - 1}`;
    if (method === 'POST') response.writeHead(202, { location }).end();
    else if (method === 'GET') response.writeHead(204, { location, range }).end();
    else if (method === 'PATCH') response.writeHead(202, { location, range }).end();
    else if (url.includes(encodeURIComponent(sha256(registry.received)))) response.writeHead(201).end();
    else response.writeHead(400).end('{"errors":[{"code":"DIGEST_INVALID"}]}');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  test.after(() => {
    server.closeAllConnections();
    server.close();
  });
  const registry: ResumingRegistry = {
    host: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests: [],
    authorizations: [],
    namedHost: '',
    received: Buffer.alloc(0),
  };
  return registry;
}

/** Starts a server on an IPv6 address that requires credentials, and redirects requests to the registry. */
async function startRedirector(test: TestContext, registry: ResumingRegistry): Promise<string> {
  const server = createServer((request, response) => {
    const isKnown = request.headers.authorization !== undefined;
    const status = request.method === 'PUT' ? 308 : 307;
    const location = `http://${registry.host}${request.url}`;
    if (isKnown) response.writeHead(status, { location }).end();
    else response.writeHead(401, { 'www-authenticate': 'Basic realm="front"' }).end();
  });
  await new Promise<void>((resolve) => server.listen(0, '::1', resolve));
  test.after(() => {
    server.closeAllConnections();
    server.close();
  });
  return `[::1]:${(server.address() as AddressInfo).port}`;
}

describe('an upload', () => {
  it('follows redirects to another host with the same method and body, but without credentials', async (test) => {
    const registry = await startResumingRegistry(test);
    const host = await startRedirector(test, registry);
    registry.namedHost = `http://${host}`;
    const client = clientFor(test);
    const bytes = Buffer.alloc(2_000_000, 'some content ');
    await client.uploadBlob(
      parseReference(`${host}/web:1`),
      { mediaType: '', digest: sha256(bytes), sizeBytes: bytes.length },
      {
        login: loginFor(host),
        signal: forever(),
        open: (fromByte) => inPieces(bytes.subarray(fromByte)),
      },
    );
    const methods = registry.requests.map((request) => request.split(' ')[0]);
    assert.deepEqual(methods, ['POST', 'PUT', 'GET', 'PATCH', 'PUT']);
    assert.ok(registry.received.equals(bytes));
    assert.deepEqual([...new Set(registry.authorizations)], [undefined]);
  });

  it('resumes after an interruption if the registry reports the received bytes', async (test) => {
    const registry = await startResumingRegistry(test);
    const client = clientFor(test);
    const bytes = Buffer.alloc(2_000_000, 'some content ');
    const blob = { mediaType: '', digest: sha256(bytes), sizeBytes: bytes.length };
    const opened: number[] = [];
    let receivedBytes = 0;
    await client.uploadBlob(parseReference(`${registry.host}/web:1`), blob, {
      login: null,
      signal: forever(),
      onRetry: () => {
        receivedBytes = registry.received.length;
      },
      open: (fromByte) => {
        opened.push(fromByte);
        return inPieces(bytes.subarray(fromByte));
      },
    });
    assert.deepEqual(opened, [0, receivedBytes]);
    assert.deepEqual(registry.requests, [
      'POST',
      'PUT',
      'GET',
      `PATCH ${receivedBytes}-${bytes.length - 1}`,
      'PUT',
    ]);
    assert.ok(registry.received.equals(bytes));
  });

  it('is not repeated if the registry reports a wrong digest', async (test) => {
    const registry = await startResumingRegistry(test);
    const client = clientFor(test);
    const blob = { mediaType: '', digest: sha256(Buffer.from('other')), sizeBytes: 5 };
    const open = () => inPieces(Buffer.from('bytes'));
    await assert.rejects(
      client.uploadBlob(parseReference(`${registry.host}/web:1`), blob, {
        login: null,
        signal: forever(),
        open,
      }),
      { code: 'FAILED_PRECONDITION', message: /DIGEST_INVALID/ },
    );
    assert.deepEqual(registry.requests, ['POST', 'PUT']);
  });

  it('resumes after the bytes in the Range header of a response', () => {
    assert.equal(receivedBytesOf('0-99'), 100);
    assert.equal(receivedBytesOf('bytes=0-99'), 100);
    assert.equal(receivedBytesOf('0-0'), 0);
    assert.equal(receivedBytesOf('5-99'), 0);
    assert.equal(receivedBytesOf(undefined), 0);
  });
});
