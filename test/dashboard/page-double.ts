import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { extname, join } from 'node:path';
import { type WebSocket, WebSocketServer } from 'ws';
import {
  type ClientMessage,
  LIVE_PATH,
  type Role,
  type ServerMessage,
  type Tables,
} from '../../dashboard/protocol.ts';
import { PAGE_POLICY } from '../../dashboard/server/page-server.ts';
import { projectRoot } from '../../platform/project.ts';

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
};
type Call = Extract<ClientMessage, { kind: 'call' }>;

/** A single value, or the first items of a stream that stays open. */
export type Reply = { readonly value: unknown } | { readonly items: readonly unknown[] };

/** A fake manager that sends data of a test to the page. */
export interface PageDouble {
  readonly address: string;
  /** All calls of pages, the oldest first. */
  readonly calls: readonly Call[];
  /** Sends a message to all pages. */
  broadcast(message: ServerMessage): void;
  /** Closes all connections. Pages can reconnect. */
  disconnect(): void;
  close(): Promise<void>;
}

/** Serves the built page with these tables. Calls stay open if `answer` returns no reply. */
export async function servePage(
  tables: Tables,
  answer: (call: Call) => Reply | undefined = () => undefined,
  role: Role | 'admin' = 'operator',
): Promise<PageDouble> {
  const calls: Call[] = [];
  const server = createServer((request, response) => {
    const name = request.url === '/' ? 'index.html' : (request.url ?? '').slice(1);
    readFile(join(projectRoot(), 'dist', 'dashboard', name)).then(
      (content) => {
        const type = TYPES[extname(name)] ?? 'text/plain';
        response
          .writeHead(200, { 'content-type': type, 'content-security-policy': PAGE_POLICY })
          .end(content);
      },
      () => response.writeHead(404).end(),
    );
  });
  const sockets = new WebSocketServer({ server, path: LIVE_PATH });
  const send = (socket: WebSocket, message: ServerMessage) => socket.send(JSON.stringify(message));
  sockets.on('connection', (socket) => {
    const nodeId = tables.nodes[0]?.id ?? '';
    const cluster = { cluster: 'default', nodeId, version: '0.1.0', nowMs: Date.now() };
    send(socket, { kind: 'hello', rights: [{ role }], user: 'ann', ...cluster });
    send(socket, { kind: 'all', tables });
    send(socket, { kind: 'problems', problems: [] });
    socket.on('message', (data) => {
      const message: ClientMessage = JSON.parse(String(data));
      if (message.kind !== 'call') return;
      calls.push(message);
      const { call } = message;
      const reply = answer(message);
      if (reply === undefined) return;
      if ('value' in reply) send(socket, { kind: 'answer', call, value: reply.value });
      else for (const value of reply.items) send(socket, { kind: 'item', call, value });
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    address: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    calls,
    broadcast: (message) => {
      for (const socket of sockets.clients) send(socket, message);
    },
    disconnect: () => {
      for (const socket of sockets.clients) socket.terminate();
    },
    close: async () => {
      for (const socket of sockets.clients) socket.terminate();
      sockets.close();
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
