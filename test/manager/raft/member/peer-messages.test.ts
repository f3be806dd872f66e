import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net';
import { describe, it } from 'node:test';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { makeMessage } from '../../../../manager/raft/core/message.ts';
import { type Inbox, openInbox } from '../../../../manager/raft/member/inbox.ts';
import { createOutbox, type Outbox } from '../../../../manager/raft/member/outbox.ts';
import { connectToPeer, packFrame, peerHeaders } from '../../../../manager/raft/member/peer-stream.ts';
import {
  createTransport,
  type MemberTls,
  type Transport,
} from '../../../../manager/raft/member/transport-settings.ts';
import { type RaftMessage, raftHelloCodec } from '../../../../proto/raft-messages.ts';
import { serve } from '../../../../proto/rpc.ts';
import { raftMethods } from '../../../../proto/services.ts';
import { eventually } from '../../../harness/eventually.ts';
import { refusal } from '../../../harness/refusal.ts';
import { createRoots, type Roots, tlsOf } from './roots.ts';

const ANY_PORT = '127.0.0.1:0';

async function managerTls(roots: Roots, id: number): Promise<MemberTls> {
  return tlsOf(roots, await roots.identity(`node-${id}`, 'manager'));
}

function heartbeat(index: number): RaftMessage {
  return makeMessage({ type: 'MsgHeartbeat', from: 1, to: 2, index }) as RaftMessage;
}

interface Received {
  readonly inbox: Inbox;
  readonly indexes: number[];
  readonly lines: string[];
}

/** Starts member 2, which expects member 1 with the name node-1. */
async function openReceiver(transport: Transport): Promise<Received> {
  const indexes: number[] = [];
  const lines: string[] = [];
  const inbox = await openInbox({
    id: 2,
    transport,
    commonNameOf: () => 'node-1',
    onMessages: (messages) => void indexes.push(...messages.map(({ index }) => index)),
    openSnapshot: () => Promise.reject(new Error('no snapshot is sent here')),
    onSnapshot: () => {},
    log: (_level, message, fields) => void lines.push(`${message} ${String(fields?.error)}`),
  });
  return { inbox, indexes, lines };
}

interface Sender {
  readonly outbox: Outbox;
  readonly unreachable: number[];
  /** Members that refuse connections. */
  readonly ended: number[];
  readonly lines: string[];
}

/** Starts member 1, which sends to member 2 at this port. */
function createSender(transport: Transport, port: number): Sender {
  const unreachable: number[] = [];
  const ended: number[] = [];
  const lines: string[] = [];
  const outbox = createOutbox({
    id: 1,
    transport,
    log: (_level, _message, fields) => void lines.push(String(fields?.error)),
    onUnreachable: (id) => unreachable.push(id),
    onEnded: (id) => ended.push(id),
  });
  outbox.setAddresses(new Map([[2, { address: `127.0.0.1:${port}`, commonName: 'node-2' }]]));
  return { outbox, unreachable, ended, lines };
}

/** Sends sixty messages and renews the certificate after half of them. */
async function sendDuringRenewal(
  { outbox }: Sender,
  seen: () => readonly number[],
  renew: () => void,
): Promise<void> {
  const indexes = Array.from({ length: 60 }, (_, place) => place + 1);
  for (const index of indexes) {
    outbox.send(heartbeat(index));
    outbox.flush();
    if (index === 20) await eventually('the first messages have arrived', () => seen().length === 20);
    if (index === 30) renew();
    if (index % 4 === 0) await new Promise((resolve) => setTimeout(resolve, 2));
  }
  await eventually('all messages have arrived', () => seen().length === 60);
  assert.deepEqual(seen(), indexes);
}

describe('messages between members', () => {
  it('arrive in order and completely, including during a renewal of the certificate', async () => {
    const roots = await createRoots();
    const transport = createTransport({ listen: '', tls: await managerTls(roots, 1) });
    const receiver = await openReceiver(
      createTransport({ listen: ANY_PORT, tls: await managerTls(roots, 2) }),
    );
    const sender = createSender(transport, receiver.inbox.port);
    const renewed = await managerTls(roots, 1);
    try {
      await sendDuringRenewal(
        sender,
        () => receiver.indexes,
        () => transport.renew(renewed),
      );
      assert.deepEqual([sender.unreachable, sender.lines, receiver.lines], [[], [], []]);
    } finally {
      sender.outbox.close();
      receiver.inbox.close();
    }
  });

  it('report a member that refuses connections, but not one that closes them', async () => {
    const transport = createTransport({ listen: ANY_PORT });
    const closing = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
    await once(closing, 'listening');
    const { port } = closing.address() as AddressInfo;
    const sender = createSender(transport, port);
    try {
      await eventually('the connection breaks', () => sender.unreachable.length > 2);
      assert.deepEqual(sender.ended, []);
      closing.close();
      await eventually('connections are refused', () => sender.ended.length > 0);
      assert.deepEqual(sender.ended[0], 2);
    } finally {
      sender.outbox.close();
      closing.close();
    }
  });

  it('are sent through gRPC to an earlier version, with the current certificate', async () => {
    const roots = await createRoots();
    const seen: { readonly serial: string; readonly index: number }[] = [];
    const server = new Server();
    serve(server, raftMethods, {
      send: async (frames, call) => {
        const serial = new X509Certificate(call.peerCertificate ?? new Uint8Array(0)).serialNumber;
        for await (const { messages } of frames)
          for (const { index } of messages) seen.push({ serial, index });
        return {};
      },
      sendSnapshot: async () => ({}),
    });
    const serving = await managerTls(roots, 2);
    const pair = {
      cert_chain: Buffer.from(serving.certificatePem),
      private_key: Buffer.from(serving.keyPem),
    };
    const credentials = ServerCredentials.createSsl(Buffer.from(serving.rootCertificatePem), [pair], true);
    const port = await new Promise<number>((resolve, reject) => {
      server.bindAsync(ANY_PORT, credentials, (error, bound) =>
        error === null ? resolve(bound) : reject(error),
      );
    });
    const first = await managerTls(roots, 1);
    const second = await managerTls(roots, 1);
    const transport = createTransport({ listen: '', tls: first });
    const sender = createSender(transport, port);
    try {
      await sendDuringRenewal(
        sender,
        () => seen.map(({ index }) => index),
        () => transport.renew(second),
      );
      const serials = [first, second].map((tls) => new X509Certificate(tls.certificatePem).serialNumber);
      assert.deepEqual([seen[0]?.serial, seen[59]?.serial], serials);
      assert.deepEqual(sender.unreachable, []);
    } finally {
      sender.outbox.close();
      server.forceShutdown();
    }
  });

  it('are accepted through gRPC from an earlier version, after a check of its certificate', async () => {
    const roots = await createRoots();
    const receiver = await openReceiver(
      createTransport({ listen: ANY_PORT, tls: await managerTls(roots, 2) }),
    );
    const address = { address: `127.0.0.1:${receiver.inbox.port}`, commonName: 'node-2' };
    const send = async (id: number): Promise<void> => {
      const transport = createTransport({ listen: '', tls: await managerTls(roots, id) });
      const connection = connectToPeer(address, transport);
      const frames = async function* () {
        yield { messages: [heartbeat(7)] };
        yield { messages: [heartbeat(8)] };
      };
      await connection.call.send(frames(), { headers: peerHeaders(1, 2) }).finally(connection.close);
    };
    try {
      await send(1);
      assert.deepEqual(receiver.indexes, [7, 8]);
      await assert.rejects(
        send(3),
        refusal('PERMISSION_DENIED', /certificate of node-1, but got one for node-3/),
      );
      assert.deepEqual(receiver.indexes, [7, 8]);
    } finally {
      receiver.inbox.close();
    }
  });

  it('are refused with the wrong certificate, and both members log the reason', async () => {
    const roots = await createRoots();
    const elsewhere = await createRoots();
    const tls = await managerTls(roots, 1);
    const other = await managerTls(roots, 3);
    const cases = [
      {
        sends: other,
        receives: await managerTls(roots, 2),
        why: /certificate of node-1, but got one for node-3/,
      },
      { sends: tls, receives: other, why: /certificate of node-2, but got one for node-3/ },
      {
        sends: tlsOf(roots, await roots.identity('node-1', 'worker')),
        receives: await managerTls(roots, 2),
        why: /certificate of a manager of this cluster, but got one for node-1/,
      },
      { sends: tls, receives: await managerTls(elsewhere, 2), why: /certificate/ },
      { sends: await managerTls(elsewhere, 1), receives: await managerTls(roots, 2), why: /certificate/ },
    ];
    for (const { sends, receives, why } of cases) {
      const receiver = await openReceiver(createTransport({ listen: ANY_PORT, tls: receives }));
      const sender = createSender(createTransport({ listen: '', tls: sends }), receiver.inbox.port);
      try {
        sender.outbox.send(heartbeat(1));
        sender.outbox.flush();
        const line = await eventually('a refusal', () => sender.lines[0]);
        assert.match(line, why);
        await eventually('the failure is reported', () => sender.unreachable.length > 1);
        assert.deepEqual(receiver.indexes, []);
        assert.ok(receiver.lines.length <= 1, 'repeated errors are logged once');
      } finally {
        sender.outbox.close();
        receiver.inbox.close();
      }
    }
  });

  it('continue when the member is available again', async () => {
    const transport = createTransport({ listen: ANY_PORT });
    const first = await openReceiver(transport);
    const { port } = first.inbox;
    const sender = createSender(transport, port);
    const sendUntilSeen = (receiver: Received): Promise<unknown> =>
      eventually('a message arrives', () => {
        sender.outbox.send(heartbeat(5));
        sender.outbox.flush();
        return receiver.indexes.includes(5);
      });
    try {
      await sendUntilSeen(first);
      first.inbox.close();
      await eventually('the failure is reported', () => sender.unreachable.length > 0);
      const second = await openReceiver(createTransport({ listen: `127.0.0.1:${port}` }));
      await sendUntilSeen(second).finally(second.inbox.close);
    } finally {
      sender.outbox.close();
    }
  });
});

describe('a member that receives invalid data', () => {
  const hello = packFrame(raftHelloCodec.encode({ from: 1, to: 2 }));
  const cases = [
    { what: 'a frame that is too long', bytes: Buffer.from([255, 255, 255, 127]), why: /exceeds the limit/ },
    { what: 'an invalid greeting', bytes: packFrame(Buffer.from([255, 255])), why: /./ },
    {
      what: 'a greeting for another member',
      bytes: packFrame(raftHelloCodec.encode({ from: 1, to: 3 })),
      why: /this is member 2, not 3/,
    },
    { what: 'wrong data', bytes: Buffer.concat([hello, packFrame(Buffer.from([10, 200, 1]))]), why: /./ },
  ];
  for (const { what, bytes, why } of cases) {
    it(`closes the connection after ${what}, and logs one line`, async () => {
      const receiver = await openReceiver(createTransport({ listen: ANY_PORT }));
      try {
        const socket = connectTcp(receiver.inbox.port, '127.0.0.1');
        socket.write(bytes);
        socket.resume();
        await new Promise((resolve) => socket.once('close', resolve));
        assert.equal(receiver.lines.length, 1);
        assert.match(receiver.lines[0] ?? '', why);
        assert.deepEqual(receiver.indexes, []);
      } finally {
        receiver.inbox.close();
      }
    });
  }
});
