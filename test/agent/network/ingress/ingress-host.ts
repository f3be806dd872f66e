// Runs in a network namespace: the ingress of a node, and its tasks, which are web servers on loopback addresses.
// Usage: ingress-host FOLDER [proxy-protocol]. Each input line is a JSON request and gets one line as response. The
// program exits at the end of its input.
import {
  Agent,
  createServer,
  type IncomingMessage,
  request as requestHttp,
  type ServerResponse,
} from 'node:http';
import { createServer as createH2cServer } from 'node:http2';
import { createServer as createHttpsServer, Agent as HttpsAgent, request as requestHttps } from 'node:https';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import * as grpc from '@grpc/grpc-js';
import { createIngress } from '../../../../agent/network/ingress/ingress.ts';
import type { WebProblem } from '../../../../lib/domain/objects.ts';
import { createRootAuthority } from '../../../../manager/ca/root-authority.ts';
import { projectRoot } from '../../../../platform/project.ts';
import { systemClock, systemRandom } from '../../../../platform/system-clock.ts';
import type { HostAnswer, HostRequest, TaskProtocol, WebAnswer, WebRequest } from './ingress-namespace.ts';

const [folder = '', protocol] = process.argv.slice(2);
const usesProxyProtocol = protocol === 'proxy-protocol';
const messages: string[] = [];
const needed: string[] = [];
let onMessage = (): void => undefined;

let problems: readonly WebProblem[] = [];
let version = '2.6.12-1';

async function createCertificate(): Promise<string> {
  const { keyPem, certificatePem } = await createRootAuthority({
    ...{ nowMs: Date.now(), random: systemRandom, commonName: 'node' },
  });
  return `${keyPem.trim()}\n${certificatePem}`;
}

const ingress = createIngress({
  version: () => version,
  place: {
    folder: join(folder, 'web'),
    accessLogPath: join(folder, 'access.log'),
    keeperBinaryPath: join(projectRoot(), 'build', 'skep-keeper'),
  },
  facts: {
    ...{ hasIpv6: false, hasOwnUser: true, memoryBytes: 2 ** 30, maxOpenFiles: 10_000 },
    trustedProxies: [usesProxyProtocol ? '127.0.0.1/32' : '127.0.0.9/32'],
    usesProxyProtocol,
  },
  createNodeCertificate: createCertificate,
  onNeeded: (serviceId) => {
    needed.push(serviceId);
    onMessage();
  },
  onProblems: (found) => {
    problems = found;
  },
  clock: systemClock,
  log: (level, message, fields) => {
    if (level === 'error') messages.push(`${message} ${JSON.stringify(fields)}`);
  },
});

/** Called when a task received a request that it does not answer. */
let onHeldRequest = (): void => undefined;

/** Returns the open requests of the service by task while a request for `host` is open. */
async function openRequests(service: string, host: string): Promise<ReadonlyMap<string, number>> {
  const arrived = new Promise<void>((resolve) => {
    onHeldRequest = resolve;
  });
  const call = requestHttp({ host: '127.0.0.1', path: '/held', agent: false, headers: { host } });
  call.on('error', () => undefined).end();
  await arrived;
  const tasks = await ingress.activityOfServices(new Set([service]));
  call.destroy();
  return new Map([...tasks].map(([name, { open }]) => [name, open]));
}

/** Answers like a login service: the cookie `user` names who is logged in. */
function verify(address: string, { url, headers }: IncomingMessage, response: ServerResponse): void {
  const user = /user=(\w+)/.exec(headers.cookie ?? '')?.[1];
  if (user === undefined) {
    response.writeHead(302, { location: 'https://login.example/', 'set-cookie': ['a=1', 'b=2'] });
    response.end(JSON.stringify({ address, url, headers, page: 'x'.repeat(Number(headers.size ?? 20_000)) }));
    return;
  }
  const cookies = ['session=new; Path=/', 'other=1'];
  response.writeHead(200, { 'remote-user': user, 'x-auth-by': address, secret: '1', 'set-cookie': cookies });
  response.end();
}

/** Responds with the request, after it has read its body. */
async function serve(address: string, port: number, protocol: TaskProtocol, ownPem?: string): Promise<void> {
  const answer = (request: IncomingMessage, response: ServerResponse): void => {
    const { url, headers, httpVersion } = request;
    if (url === '/held') onHeldRequest();
    else if (url === '/port') response.end(String(port));
    else if (url === '/large') response.setHeader('Content-Type', 'text/plain').end('x'.repeat(200_000));
    else if (url === '/cookies') response.setHeader('Set-Cookie', Array(150).fill('a=1')).end();
    else if (url?.startsWith('/verify')) verify(address, request, response);
    else
      request.resume().on('end', () => response.end(JSON.stringify({ address, url, headers, httpVersion })));
  };
  const pem = protocol === 'https' ? (ownPem ?? (await createCertificate())) : '';
  const plain = protocol === 'h2c' ? createH2cServer() : createServer();
  const server = protocol === 'https' ? createHttpsServer({ key: pem, cert: pem }) : plain;
  server.on('request', answer);
  await new Promise<void>((resolve) => server.listen(port, address, resolve));
}

const identity = (bytes: Buffer): Buffer => bytes;
const ECHO = {
  echo: {
    ...{ path: '/test.Echo/Echo', requestStream: true, responseStream: true },
    ...{
      requestSerialize: identity,
      requestDeserialize: identity,
      responseSerialize: identity,
      responseDeserialize: identity,
    },
  },
};

/** Starts a gRPC server that returns each message of a stream, and fails with ABORTED at `abort`. */
async function serveGrpc(address: string, port: number): Promise<void> {
  const server = new grpc.Server();
  server.addService(ECHO, {
    echo(call: grpc.ServerDuplexStream<Buffer, Buffer>) {
      call.on('data', (bytes: Buffer) => {
        if (String(bytes) === 'abort') call.emit('error', { code: grpc.status.ABORTED, details: 'as asked' });
        else call.write(bytes);
      });
      call.on('end', () => call.end());
    },
  });
  const credentials = grpc.ServerCredentials.createInsecure();
  await new Promise<void>((resolve, reject) => {
    server.bindAsync(`${address}:${port}`, credentials, (error) =>
      error === null ? resolve() : reject(error),
    );
  });
}

/** Sends each message after the answer to the one before, and returns the answers and the status. */
function callGrpc(host: string, certificatePem: string, messages: readonly string[]): Promise<string[]> {
  const credentials = grpc.credentials.createSsl(Buffer.from(certificatePem));
  const client = new grpc.Client('127.0.0.1:443', credentials, {
    'grpc.ssl_target_name_override': host,
    'grpc.default_authority': host,
  });
  const answers: string[] = [];
  return new Promise((resolve) => {
    const call = client.makeBidiStreamRequest(ECHO.echo.path, identity, identity);
    const next = () => {
      const message = messages[answers.length];
      if (message === undefined) call.end();
      else call.write(Buffer.from(message));
    };
    call.on('data', (bytes: Buffer) => {
      answers.push(String(bytes));
      next();
    });
    call.on('error', () => undefined);
    call.on('status', ({ code, details }) => {
      client.close();
      resolve([...answers, `${grpc.status[code]} ${details}`]);
    });
    next();
  });
}

const AGENTS = { http: new Agent({ keepAlive: true }), https: new HttpsAgent({ keepAlive: true }) };

function ask(request: WebRequest): Promise<WebAnswer> {
  const { scheme, host, path = '/', method = 'GET', headers = {}, from = '127.0.0.1' } = request;
  return new Promise((resolve, reject) => {
    const options = {
      ...{ host: '127.0.0.1', port: scheme === 'http' ? 80 : 443, path, localAddress: from },
      agent: request.keepsConnection === true && AGENTS[scheme],
      ...{ headers: { host, ...headers }, method, servername: host, rejectUnauthorized: false },
    };
    const call = (scheme === 'http' ? requestHttp : requestHttps)(options, (response) => {
      let body = '';
      const names = 'getPeerCertificate' in response.socket ? certificateNames(response.socket) : '';
      response.setEncoding('utf8').on('data', (text: string) => {
        body += text;
      });
      response.on('end', () =>
        resolve({
          status: response.statusCode ?? 0,
          headers: response.headers,
          body,
          certificate: names,
          isReused: call.reusedSocket,
        }),
      );
    });
    call.on('error', reject);
    call.end(request.body);
  });
}

function send(text: string): Promise<string> {
  return new Promise((resolve) => {
    let received = '';
    const socket = connect(80, '127.0.0.1', () => socket.write(text));
    socket.setEncoding('utf8').on('data', (piece: string) => {
      received += piece;
    });
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(received));
  });
}

function certificateNames(socket: object): string {
  const { getPeerCertificate } = socket as { getPeerCertificate(): { readonly subject?: { CN?: string } } };
  return getPeerCertificate.call(socket).subject?.CN ?? '';
}

async function execute(request: HostRequest): Promise<HostAnswer> {
  switch (request.kind) {
    case 'serve':
      await (request.protocol === 'grpc' ? serveGrpc : serve)(
        request.address,
        request.port,
        request.protocol,
        request.pem,
      );
      return {};
    case 'grpc':
      return { messages: await callGrpc(request.host, request.certificatePem, request.messages) };
    case 'apply':
      ingress.apply(request.state);
      await ingress.applied();
      return { messages: messages.splice(0) };
    case 'problems':
      return { problems, outcome: ingress.outcome() };
    case 'upgrade':
      version = request.version;
      ingress.restart();
      await ingress.applied();
      return {};
    case 'send':
      return { received: await send(request.text) };
    case 'wake': {
      const isNeeded = new Promise<void>((resolve) => {
        onMessage = resolve;
      });
      const answer = ask(request.request);
      await Promise.race([isNeeded, answer]);
      const open = needed.splice(0).map((serviceId) => [serviceId, 0] as const);
      for (const state of request.states) {
        ingress.apply(state);
        await ingress.applied();
      }
      return { open, answer: await answer };
    }
    case 'open':
      return { open: [...(await openRequests(request.service, request.host))] };
    case 'ask':
      return { answer: await ask(request.request) };
  }
}

const lines = createInterface({ input: process.stdin });
lines.on('line', async (line) => {
  const answer = await execute(JSON.parse(line) as HostRequest).catch((thrown: unknown) => ({
    error: String(thrown),
  }));
  process.stdout.write(`${JSON.stringify(answer)}\n`);
});
lines.on('close', async () => {
  await ingress.end();
  process.exit(0);
});
