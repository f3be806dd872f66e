import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, it } from 'node:test';
import type { Cursor } from '../../../../../agent/containers/logs/forward/core/forward-plan.ts';
import {
  type Forwarder,
  type LogSource,
  startForwarder,
} from '../../../../../agent/containers/logs/forward/forwarder.ts';
import { createLogForwarding } from '../../../../../agent/containers/logs/forward/forwarding.ts';
import type { LogReceiver } from '../../../../../lib/validation/log-driver.ts';
import { systemClock } from '../../../../../platform/system-clock.ts';
import { eventually } from '../../../../harness/eventually.ts';
import { makeFolder } from '../../../../harness/folder.ts';
import { steppedClock } from '../../../../harness/stepped-clock.ts';
import { createLogWriter, partsOf } from '../log-writer.ts';

/** The clock runs twenty times as fast, so that the tests do not wait for timeouts. */
const SPEEDUP = 20;
const clock = {
  nowMs: () => performance.now() * SPEEDUP,
  schedule: (delayMs: number, callback: () => void) => {
    const timer = setTimeout(callback, delayMs / SPEEDUP);
    return () => clearTimeout(timer);
  },
};

/**
 * With this clock, timeouts are as short, but sent data counts as received only after the normal time. On a slow
 * machine, that can be before the connection is full.
 */
const slowReceiptClock = { ...clock, nowMs: () => performance.now() };

/** Closes the servers of a failed test. */
const servers: (() => Promise<void> | undefined)[] = [];

/** Creates a receiver for lines, which keeps its port while it is down. */
async function createLineServer(where: { readonly path: string } | { readonly port: number } = { port: 0 }) {
  const lines: string[] = [];
  const sockets = new Set<Socket>();
  let reads = true;
  let isUp = false;
  let connections = 0;
  let server: Server = createServer();
  const listen = (place: typeof where) =>
    new Promise<void>((resolve) => {
      server = createServer((socket) => {
        connections++;
        sockets.add(socket);
        if (!isUp) socket.destroy();
        let rest = '';
        if (!reads) socket.pause();
        socket.on('error', () => undefined);
        socket.on('close', () => sockets.delete(socket));
        if (!reads) return;
        socket.on('data', (bytes) => {
          const parts = (rest + bytes.toString('utf8')).split('\n');
          rest = parts.pop() ?? '';
          lines.push(...parts);
        });
      });
      isUp = true;
      server.listen({ ...place, host: '127.0.0.1' }, resolve);
    });
  await listen(where);
  const bound = 'path' in where ? where : { port: (server.address() as AddressInfo).port };
  const down = async () => {
    isUp = false;
    const closed = new Promise((resolve) => server.close(resolve));
    for (const socket of sockets) socket.destroy();
    await closed;
  };
  servers.push(() => (isUp ? down() : undefined));
  return {
    lines,
    port: 'port' in bound ? bound.port : 0,
    down,
    up: () => listen(bound),
    setReads: (value: boolean) => {
      reads = value;
    },
    connections: () => connections,
    hasInput: () => [...sockets].some(({ bytesRead }) => bytesRead > 0),
    isIdle: () => sockets.size === 0,
    /** Returns the log texts of the received JSON lines. */
    logs: () => lines.map((line) => (JSON.parse(line) as { log: string }).log),
  };
}

describe('the forwarding of a log', () => {
  let folder = '';
  let path = '';
  const messages: string[] = [];
  const running: Forwarder[] = [];
  const log = (_level: string, message: string) => void messages.push(message);
  beforeEach(() => {
    folder = makeFolder();
    path = join(folder, 'web-json.log');
    messages.length = 0;
  });
  afterEach(async () => {
    for (const forwarder of running) forwarder.stop(0);
    await Promise.all(running.splice(0).map(({ done }) => done));
    for (const end of servers.splice(0)) await end();
  });

  function start(receiver: LogReceiver, isLive = () => true, usedClock = clock): Forwarder {
    const source: LogSource = {
      containerId: 'abcdefghijklmnop',
      path,
      receiver,
      tag: 'web.1',
      isLive,
      endedRuns: 0,
    };
    const forwarder = startForwarder(source, { hostname: 'h1', clock: usedClock, log });
    running.push(forwarder);
    return forwarder;
  }
  const tcp = (port: number): LogReceiver => ({ kind: 'tcp', host: '127.0.0.1', port });
  const names = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => `line ${from + i}`);
  function write(writer: ReturnType<typeof createLogWriter>, from: number, to: number): void {
    for (const name of names(from, to)) writer.write(`${name}\n`, 1_000);
  }

  it('sends all lines in order, also after rotation, and stops after the container', async () => {
    const server = await createLineServer();
    const writer = createLogWriter(path, 1_000, 3);
    write(writer, 0, 10);
    let live = true;
    const forwarder = start(tcp(server.port), () => live);
    for (let from = 10; from < 100; from += 10) {
      await eventually('the previous lines', () => server.lines.length === from);
      write(writer, from, from + 10);
    }
    live = false;
    await forwarder.done;
    assert.deepEqual(server.logs(), names(0, 100));
    assert.deepEqual(JSON.parse(server.lines[0] ?? ''), {
      time: '1970-01-01T00:00:01.000000000Z',
      stream: 'stdout',
      log: 'line 0',
      tag: 'web.1',
      container_id: 'abcdefghijklmnop',
      node: 'h1',
    });
    await server.down();
  });

  it('continues after an outage, without losing lines', async () => {
    const server = await createLineServer();
    const writer = createLogWriter(path, 1_000_000, 3);
    await server.down();
    write(writer, 0, 50);
    start(tcp(server.port));
    await eventually('a message about the outage', () => messages.length > 0);
    await server.up();
    await eventually('the lines', () => server.lines.length === 50);
    await server.down();
    write(writer, 50, 100);
    await server.up();
    await eventually('the later lines', () => server.logs().includes('line 99'));
    // Lines shortly before the outage can be sent twice, but in order.
    assert.deepEqual([...new Set(server.logs())], names(0, 100));
    await server.down();
  });

  it('continues after the last received line when the agent restarts', async () => {
    const server = await createLineServer();
    const writer = createLogWriter(path, 2_000, 5);
    write(writer, 0, 40);
    const first = start(tcp(server.port));
    await eventually('the saved position', () => {
      const { cursor } = JSON.parse(readUnlessMissing(`${path}.sent`)) as { cursor?: Partial<Cursor> | null };
      // On a slow machine, the saved position can be after the first lines.
      const { ino, dev, birthtimeNs, size } = statSync(path, { bigint: true });
      const isAtEnd = cursor?.file === `${dev}:${ino}:${birthtimeNs}` && cursor.offset === Number(size);
      return server.lines.length === 40 && isAtEnd;
    });
    first.stop(0);
    await first.done;
    write(writer, 40, 60);
    start(tcp(server.port));
    await eventually('the other lines', () => server.lines.length >= 60);
    assert.deepEqual(server.logs(), names(0, 60));
    await server.down();
  });

  it('sends a line of more than 16 KiB as one, also if the agent restarts in its middle', async () => {
    const server = await createLineServer();
    const writer = createLogWriter(path, 20_000, 9);
    const long = 'x'.repeat(50_000);
    const [first = '', ...others] = partsOf(`${long}\n`);
    writer.write('before\n', 1_000);
    writer.write(first, 1_000);
    const interrupted = start(tcp(server.port));
    await eventually('the saved position', () => {
      const { cursor } = JSON.parse(readUnlessMissing(`${path}.sent`)) as { cursor?: Partial<Cursor> | null };
      return cursor?.offset === statSync(path).size;
    });
    interrupted.stop(0);
    await interrupted.done;
    assert.deepEqual(server.logs(), ['before']);
    for (const piece of others) writer.write(piece, 1_000);
    writer.write(first, 1_000);
    await start(tcp(server.port), () => false).done;
    assert.deepEqual(
      server.lines.map((line) => JSON.parse(line)).map(({ log: text, partial }) => [text.length, partial]),
      [
        ['before'.length, undefined],
        [long.length, undefined],
        [first.length, true],
      ],
    );
    await server.down();
  });

  it('starts at the beginning if its saved position is damaged or belongs to another file', async () => {
    const server = await createLineServer();
    const writer = createLogWriter(path, 100_000, 5);
    write(writer, 0, 5);
    const { ino, dev, birthtimeNs } = statSync(path, { bigint: true });
    const cursor = { file: `${dev}:${ino}:${birthtimeNs}`, offset: 150, mark: 'never there' };
    for (const note of ['{', 'null', JSON.stringify({ cursor, files: [], lostBytes: 0 })]) {
      writeFileSync(`${path}.sent`, note);
      const before = server.lines.length;
      const forwarder = start(tcp(server.port), () => false);
      await forwarder.done;
      assert.deepEqual(server.logs().slice(before), names(0, 5), note);
    }
    await server.down();
  });

  it('counts the lines that rotation removed during an outage, and reports the gap', async () => {
    const server = await createLineServer();
    await server.down();
    const writer = createLogWriter(path, 1_000, 2);
    write(writer, 0, 10);
    const before = start(tcp(server.port));
    await eventually('a message about the outage', () => messages.length > 0);
    await eventually('the saved file sizes', () => readUnlessMissing(`${path}.sent`).includes('"size":'));
    before.stop(0);
    await before.done;
    const { size } = statSync(path);
    write(writer, 10, 60);
    await server.up();
    start(tcp(server.port));
    await eventually('the last line', () => server.logs().includes('line 59'));
    const [first = '', ...others] = server.logs();
    const bytes = Number(
      /^skep: lines .* rotation before they could be sent \(at least (\d+) bytes\)$/.exec(first)?.[1],
    );
    assert.equal(bytes, size, first);
    assert.deepEqual(others, names(60 - others.length, 60));
    assert.ok(messages.some((text) => text.startsWith('Rotation removed lines')));
    await server.down();
  });

  it('reconnects if the receiver does not read', async () => {
    const server = await createLineServer();
    server.setReads(false);
    const writer = createLogWriter(path, 100_000_000, 2);
    // This is more than the socket buffers can contain.
    for (let index = 0; index < 1_000; index++) writer.write(`${index} ${'x'.repeat(16_000)}\n`, 1_000);
    start(tcp(server.port), () => true, slowReceiptClock);
    await eventually('another connection', () => server.connections() >= 2);
    server.setReads(true);
    await eventually('all lines', () => server.lines.at(-1)?.includes('"log":"999 ') === true);
    const numbers = new Set(server.logs().map((text) => Number.parseInt(text, 10)));
    assert.equal(numbers.size, 1_000);
    await server.down();
  });

  it('reports the lines that a receiver has not read when its log is removed', async () => {
    const server = await createLineServer();
    server.setReads(false);
    const writer = createLogWriter(path, 100_000_000, 2);
    writeFileSync(path, '');
    const { clock: stoppedClock, advance } = steppedClock(0);
    const forwarder = start(tcp(server.port), () => true, stoppedClock);
    await eventually('a connection', () => server.connections() >= 1);
    for (let index = 0; index < 1_000; index++) writer.write(`${'x'.repeat(16_000)}\n`, 1_000);
    forwarder.stop(5_000, true);
    await eventually('the first lines', () => server.hasInput());
    advance(5_000);
    await forwarder.done;
    assert.ok(messages.includes('A log was removed before all of it could be forwarded.'));
  });

  it('supports RFC 5424 over UDP and a Unix socket', async () => {
    const message = /^<(\d+)>1 1970-01-01T00:00:01\.000000Z h1 web\.1 abcdefghijkl - - line \d$/;
    const writer = createLogWriter(path, 1_000_000, 2);
    write(writer, 0, 3);
    const datagrams: string[] = [];
    const socket = createSocket('udp4');
    socket.on('message', (bytes) => datagrams.push(bytes.toString('utf8')));
    await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve));
    const transport = { kind: 'udp', host: '127.0.0.1', port: socket.address().port } as const;
    await start({ kind: 'syslog', transport, facility: 16 }, () => false).done;
    await eventually('the datagrams', () => datagrams.length === 3);
    for (const datagram of datagrams) assert.equal(message.exec(datagram)?.[1], String(16 * 8 + 6), datagram);
    rmSync(`${path}.sent`);
    const server = await createLineServer({ path: join(folder, 'syslog.sock') });
    const unix = { kind: 'unix', path: join(folder, 'syslog.sock') } as const;
    await start({ kind: 'syslog', transport: unix, facility: 3 }, () => false).done;
    await eventually('the lines', () => server.lines.length === 3);
    for (const line of server.lines) assert.match(line, message);
    await server.down();
    // This line is longer than the maximum size of a datagram.
    for (const piece of partsOf(`${'y'.repeat(100_000)}\n`)) writer.write(piece, 1_000);
    await start({ kind: 'syslog', transport, facility: 16 }, () => false).done;
    await eventually('the parts of the long line', () => datagrams.join('').split('y').length === 100_001);
    socket.close();
  });

  it('stops when the log is removed, and continues when the container restarts', async () => {
    const server = await createLineServer();
    const writer = createLogWriter(path, 1_000_000, 2);
    write(writer, 0, 2);
    let wanted = true;
    let live = false;
    const source = {
      containerId: 'c',
      path,
      receiver: tcp(server.port),
      tag: 't',
      isLive: () => live,
      endedRuns: 0,
    };
    const forwarding = createLogForwarding({ hostname: 'h1', clock, log });
    const takeBack = forwarding.addSources(() => (wanted ? [source] : []));
    try {
      await eventually('the lines', () => server.lines.length === 2);
      // Forwarding is complete, so there is no connection.
      await eventually('the end', () => server.connections() === 1 && server.isIdle());
      write(writer, 2, 4);
      live = true;
      await eventually('the lines of the second run', () => server.lines.length === 4);
      assert.deepEqual(server.logs(), names(0, 4));
      // These lines are written immediately before the log is removed.
      write(writer, 4, 6);
      wanted = false;
      await eventually('the last lines', () => server.lines.length === 6);
      await eventually('the end of the connection', () => server.isIdle());
    } finally {
      takeBack();
      await forwarding.close();
      await server.down();
    }
  });

  it('sends a log that it has not listed yet before its removal, with its unfinished line', async () => {
    const server = await createLineServer();
    const writer = createLogWriter(path, 1_000_000, 2);
    write(writer, 0, 2);
    writer.write('unfinished', 0);
    const receiver = tcp(server.port);
    const forwarding = createLogForwarding({ hostname: 'h1', clock: systemClock, log });
    await forwarding.finish([
      { containerId: 'c', path, receiver, tag: 't', isLive: () => true, endedRuns: 1 },
    ]);
    rmSync(path);
    await eventually('the lines', () => server.lines.length === 3);
    assert.match(server.lines[2] ?? '', /unfinished/);
    assert.deepEqual(messages, []);
    await forwarding.close();
  });

  it('reports the lines that are lost with a log whose receiver is down', async () => {
    const server = await createLineServer();
    await server.down();
    write(createLogWriter(path, 1_000_000, 2), 0, 2);
    const source = { containerId: 'c', path, receiver: tcp(server.port), tag: 't', isLive: () => false };
    const forwarding = createLogForwarding({ hostname: 'h1', clock: systemClock, log });
    await forwarding.finish([{ ...source, endedRuns: 1 }]);
    await forwarding.close();
    assert.deepEqual(messages, ['A log was removed before all of it could be forwarded.']);
  });
});

function readUnlessMissing(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '{}';
  }
}
