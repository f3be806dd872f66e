import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { after, afterEach, before, beforeEach, describe, it } from 'node:test';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { CONNECTIONS_PER_NODE } from '../../../../agent/images/transfer/connection-pool.ts';
import type { ImageSource } from '../../../../agent/images/transfer/image-fetcher.ts';
import { createPartBuffers, type PartBuffers } from '../../../../agent/images/transfer/part-cache.ts';
import { createPeerClient, type PeerClient } from '../../../../agent/images/transfer/peer-client.ts';
import { createRootAuthority } from '../../../../manager/ca/root-authority.ts';
import { systemRandom } from '../../../../platform/system-clock.ts';
import { refusal } from '../../../harness/refusal.ts';
import { CLUSTER_ID, identityOf } from './transfer-cluster.ts';

const DIFF_ID = `sha256:${'a'.repeat(64)}`;
const PART = { fromByte: 0, toByte: 4, compression: 'none' } as const;
const GOOD = 'HTTP/1.1 200 OK\r\nskep-tar-bytes: 4\r\ncontent-length: 4\r\n\r\nabcd';

/** Handles a request, whose number starts at 1. */
type Script = (socket: TLSSocket, question: number, text: string) => void;

let server: Server;
let source: ImageSource;
let client: PeerClient;
let open: () => PeerClient;
let renew: () => void = () => undefined;
let script: Script = () => undefined;
let questions = 0;
let connections = 0;
const sockets = new Set<TLSSocket>();

function createCountedBuffers(): PartBuffers & { open: number } {
  const buffers = createPartBuffers();
  const count = {
    ...buffers,
    open: 0,
    take: (bytes: number) => {
      count.open++;
      return buffers.take(bytes);
    },
    giveBack: (bytes: Uint8Array) => {
      count.open--;
      buffers.giveBack(bytes);
    },
  };
  return count;
}

function ask(buffers: PartBuffers = createPartBuffers(), signal = new AbortController().signal) {
  return client.part(source, DIFF_ID, PART, buffers, signal);
}

async function askText(): Promise<string> {
  const answer = await ask();
  assert.ok(answer.kind === 'part');
  return Buffer.from(answer.bytes).toString();
}

describe('the client for image transfers', () => {
  before(async () => {
    const authority = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
    const [{ rootCertificatePem, certificatePem, keyPem }, own] = [
      await identityOf(authority, 'n1'),
      await identityOf(authority, 'n2'),
    ];
    const secure = { ca: rootCertificatePem, cert: certificatePem, key: keyPem };
    server = createServer({ ...secure, requestCert: true, minVersion: 'TLSv1.3' }, (socket) => {
      connections++;
      sockets.add(socket);
      socket.on('error', () => undefined).on('close', () => sockets.delete(socket));
      socket.on('data', (bytes) => script(socket, ++questions, String(bytes)));
    });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    source = { nodeId: 'n1', hostname: 'host-n1', address: `127.0.0.1:${port}` };
    const onTlsChange = (listener: () => void) => {
      renew = listener;
      return () => undefined;
    };
    open = () => createPeerClient({ clusterId: CLUSTER_ID, tls: () => own, onTlsChange });
  });
  beforeEach(() => {
    client = open();
    [questions, connections] = [0, 0];
  });
  afterEach(() => client.close());
  after(async () => {
    for (const socket of sockets) socket.destroy();
    server.close();
    await once(server, 'close');
  });

  it('reuses a connection', async () => {
    const texts: string[] = [];
    script = (socket, _question, text) => {
      texts.push(text);
      socket.write(GOOD);
    };
    assert.deepEqual([await askText(), await askText()], ['abcd', 'abcd']);
    assert.equal(connections, 1);
    assert.match(
      texts[1] ?? '',
      /^GET \/v1\/layers\/sha256:a{64}\?from=0&to=4&compression=none HTTP\/1\.1\r\n/,
    );
  });

  it('opens a new connection after a certificate change, and after `Connection: close`', async () => {
    script = (socket, question) =>
      socket.write(question === 2 ? GOOD.replace('200 OK', '200 OK\r\nconnection: close') : GOOD);
    await askText();
    renew();
    await askText();
    assert.equal(connections, 2);
    await askText();
    assert.equal(connections, 3);
  });

  it('does not reuse a connection if the certificate changed during a request', async () => {
    script = (socket) => {
      renew();
      socket.write(GOOD);
    };
    assert.deepEqual([await askText(), await askText()], ['abcd', 'abcd']);
    assert.equal(connections, 2);
  });

  it('rejects all requests when it is closed', async () => {
    const requests = Array.from({ length: CONNECTIONS_PER_NODE + 2 }, () => ask());
    const ends = Promise.allSettled(requests);
    script = (_socket, question) => {
      if (question === 1) client.close();
    };
    for (const end of await ends) {
      assert.ok(end.status === 'rejected');
      assert.ok(refusal('UNAVAILABLE', /closed|stopping/)(end.reason));
    }
    await assert.rejects(ask(), refusal('UNAVAILABLE', /is stopping/));
  });

  it('limits the connections to a node, and queues further requests', async () => {
    const waiting: TLSSocket[] = [];
    script = (socket) => {
      waiting.push(socket);
      if (questions === CONNECTIONS_PER_NODE) for (const first of waiting) first.write(GOOD);
      if (questions > CONNECTIONS_PER_NODE) socket.write(GOOD);
    };
    const all = Array.from({ length: CONNECTIONS_PER_NODE + 3 }, () => askText());
    assert.deepEqual(new Set(await Promise.all(all)), new Set(['abcd']));
    assert.equal(connections, CONNECTIONS_PER_NODE);
  });

  for (const [what, bytes, code, pattern] of [
    ['before the response', '', 'UNAVAILABLE', /./],
    ['in the headers', GOOD.slice(0, 30), 'UNAVAILABLE', /./],
    ['in the body', GOOD.slice(0, -1), 'UNAVAILABLE', /./],
  ] as const) {
    for (const how of ['end', 'destroy'] as const) {
      it(`returns its buffer and can retry if the other node closes the connection (${how}) ${what}`, async () => {
        script = (socket, question) => {
          if (question > 1) socket.write(GOOD);
          else socket.write(bytes, () => socket[how]());
        };
        const buffers = createCountedBuffers();
        await assert.rejects(ask(buffers), refusal(code, pattern));
        assert.equal(buffers.open, 0);
        assert.equal(await askText(), 'abcd');
      });
    }
  }

  for (const [what, bytes, code, pattern] of [
    ['more data than its length', `${GOOD}e`, 'UNAVAILABLE', /longer than its content-length/],
    ['more data than requested', GOOD.replace('h: 4', 'h: 99999'), 'DATA_LOSS', /larger than requested/],
    ['another protocol', 'SSH-2.0-x\r\n\r\n', 'UNAVAILABLE', /invalid response/],
    ['an error', GOOD.replace('200', '500'), 'UNAVAILABLE', /status 500/],
  ] as const) {
    it(`refuses a response with ${what}`, async () => {
      script = (socket) => socket.write(bytes);
      await assert.rejects(ask(), refusal(code, pattern));
    });
  }

  it('closes a connection after an unexpected response', async () => {
    script = (socket) => socket.write(GOOD);
    await askText();
    const socket = [...sockets].at(-1);
    assert.ok(socket);
    const closed = once(socket, 'close');
    socket.write(GOOD);
    await closed;
    assert.equal(await askText(), 'abcd');
    assert.equal(connections, 2);
  });

  it('returns when a busy node can be asked again', async () => {
    script = (socket) =>
      socket.write('HTTP/1.1 503 x\r\nskep-retry-after-ms: 70\r\ncontent-length: 2\r\n\r\n{}');
    const answer = await ask();
    assert.ok(answer.kind === 'busy');
    assert.equal(answer.retryAfterMs, 70);
  });

  it('closes the connection of a cancelled request', async () => {
    const abort = new AbortController();
    const reason = new Error('not wanted');
    let closed: Promise<unknown> = Promise.resolve();
    script = (socket) => {
      closed = new Promise((resolve) => void socket.once('close', resolve));
      socket.write(GOOD.slice(0, -1), () => abort.abort(reason));
    };
    const buffers = createCountedBuffers();
    await assert.rejects(ask(buffers, abort.signal), reason);
    await closed;
    assert.equal(buffers.open, 0);
    await assert.rejects(ask(buffers, abort.signal), reason);
    assert.equal(questions, 1);
  });

  it('sends no request to a node with another ID than expected', async () => {
    const other = { ...source, nodeId: 'n3' };
    const requests = client.part(other, DIFF_ID, PART, createPartBuffers(), new AbortController().signal);
    await assert.rejects(requests, refusal('UNAVAILABLE', /this is the address of node n1/));
    assert.equal(questions, 0);
  });
});
