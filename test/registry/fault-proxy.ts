import {
  createServer,
  request as httpRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type ServerResponse,
} from 'node:http';
import type { AddressInfo } from 'node:net';

export interface SeenRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
}

/** A fault in the response of the registry. */
export type Fault =
  | { readonly kind: 'none' }
  /** Closes the connection after this number of bytes of the body. */
  | { readonly kind: 'cut'; readonly afterBytes: number }
  /** Changes the byte at this position. */
  | { readonly kind: 'corrupt'; readonly atByte: number }
  /** Stops sending after this number of bytes, but keeps the connection open. */
  | { readonly kind: 'stall'; readonly afterBytes: number }
  /** Sends only one byte every 50 ms after this number of bytes. */
  | { readonly kind: 'drip'; readonly afterBytes: number }
  /** Behaves like a registry that does not support ranges. */
  | { readonly kind: 'ignoreRange' }
  /** Responds without a request to the registry. */
  | {
      readonly kind: 'answer';
      readonly status: number;
      readonly headers?: Readonly<Record<string, string>>;
      readonly body?: string;
    }
  /** Closes the connection after this number of bytes of the request. */
  | { readonly kind: 'cutRequest'; readonly afterBytes: number };

export interface FaultProxy {
  readonly host: string;
  readonly seen: SeenRequest[];
  /** Selects the fault of each request. */
  decide: (request: SeenRequest) => Fault;
  close(): Promise<void>;
  /** Disables faults, and clears the list of requests. */
  reset(): void;
}

function drip(response: ServerResponse, bytes: Buffer): void {
  let at = 0;
  const timer = setInterval(() => response.write(bytes.subarray(at, ++at)), 50);
  response.on('close', () => clearInterval(timer));
}

async function sendBody(answer: IncomingMessage, response: ServerResponse, fault: Fault): Promise<void> {
  let sent = 0;
  for await (const part of answer) {
    const piece = Buffer.from(part as Buffer);
    if (fault.kind === 'corrupt' && fault.atByte >= sent && fault.atByte < sent + piece.length) {
      const at = fault.atByte - sent;
      piece.writeUInt8(piece.readUInt8(at) ^ 0xff, at);
    }
    const isShort = fault.kind === 'cut' || fault.kind === 'stall' || fault.kind === 'drip';
    const limit = isShort ? fault.afterBytes : Number.POSITIVE_INFINITY;
    if (sent + piece.length >= limit) {
      response.write(piece.subarray(0, limit - sent), () => {
        if (fault.kind === 'cut') response.destroy();
        if (fault.kind === 'drip') drip(response, piece.subarray(limit - sent));
      });
      answer.destroy();
      return;
    }
    sent += piece.length;
    response.write(piece);
  }
  response.end();
}

function forward(upstream: string, request: IncomingMessage, response: ServerResponse, fault: Fault): void {
  const [hostname = '', port = ''] = upstream.split(':');
  const { range: _, ...others } = request.headers;
  const headers = fault.kind === 'ignoreRange' ? others : request.headers;
  const forwarded = httpRequest(
    { hostname, port, method: request.method, path: request.url, headers, agent: false },
    (answer) => {
      response.writeHead(answer.statusCode ?? 500, answer.headers);
      sendBody(answer, response, fault).catch(() => response.destroy());
    },
  );
  forwarded.on('error', () => response.destroy());
  if (fault.kind !== 'cutRequest') {
    request.pipe(forwarded);
    return;
  }
  let received = 0;
  request.on('data', (piece: Buffer) => {
    forwarded.write(piece);
    received += piece.length;
    if (received >= fault.afterBytes) {
      request.destroy();
      forwarded.destroy();
    }
  });
}

/** Starts a proxy for a registry that records requests and adds faults to responses. */
export async function startFaultProxy(upstream: string): Promise<FaultProxy> {
  const server = createServer((request, response) => {
    const seen = { method: request.method ?? '', url: request.url ?? '', headers: request.headers };
    proxy.seen.push(seen);
    const fault = proxy.decide(seen);
    if (fault.kind !== 'answer') return forward(upstream, request, response, fault);
    response.writeHead(fault.status, fault.headers);
    response.end(fault.body ?? '');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const proxy: FaultProxy = {
    reset() {
      this.decide = () => ({ kind: 'none' });
      this.seen.length = 0;
    },
    host: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    seen: [],
    decide: () => ({ kind: 'none' }),
    async close() {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
  return proxy;
}
