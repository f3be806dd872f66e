// The requests that both proxies get, and the tasks behind them. The requests come from the text of the labels, without
// Skep's parser.

import { once } from 'node:events';
import { createServer, type IncomingMessage, request as requestHttp, type ServerResponse } from 'node:http';
import { createServer as createH2cServer } from 'node:http2';
import { createServer as createHttpsServer, request as requestHttps } from 'node:https';
import type { Server, Socket } from 'node:net';
import { gunzipSync } from 'node:zlib';
import { CREDENTIALS, type LabelledService, type LabelledStack, routersOf, valuesOf } from './stacks.ts';

export interface Question {
  readonly scheme: 'http' | 'https';
  readonly host: string;
  readonly path: string;
  readonly method?: string;
  readonly from?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** What is compared. `task` and `path` are empty if the request reached no task. */
export interface Answer {
  readonly status: number;
  readonly task: string;
  readonly path: string;
  readonly requestHeaders: Readonly<Record<string, unknown>>;
  readonly responseHeaders: Readonly<Record<string, unknown>>;
}

/** Headers about the connection, the name of the proxy, and the encoding that Go's client asks for by itself. */
const UNCOMPARED =
  /^(?:connection|keep-alive|date|content-length|transfer-encoding|x-forwarded-server|accept-encoding)$/;
/** These describe the proxy's own page, if it answers itself. */
const OF_THE_PAGE = /^(?:content-type|cache-control|x-content-type-options|content-encoding|vary)$/;

function compared(headers: Readonly<Record<string, unknown>>, others = /^$/): Answer['requestHeaders'] {
  const entries = Object.entries(headers).filter(
    ([name]) => !UNCOMPARED.test(name) && !others.test(name) && name[0] !== ':',
  );
  return Object.fromEntries(entries.sort().map(([name, value]) => [name, comparedValue(name, value)]));
}

/** Leaves out the case of hosts, the values and default names of cookies, and the attributes that Skep always adds. */
function comparedValue(name: string, value: unknown): unknown {
  if (name === 'location') return String(value).replace(/^\w+:\/\/[^/]*/, (start) => start.toLowerCase());
  if (name !== 'set-cookie') return value;
  const [pair = '', ...attributes] = String(value).toLowerCase().split('; ');
  const others = attributes.filter((text) => !/^(?:httponly|secure|samesite=lax)$/.test(text));
  return [pair.replace(/=.*/, '').replace(/^(?:_[0-9a-f]{5}|skep.*)$/, 'default'), ...others.sort()].join(
    '; ',
  );
}

function answerOf({ statusCode = 0, headers }: IncomingMessage, body: Buffer): Answer {
  const text = String(headers['content-encoding'] === 'gzip' ? gunzipSync(body) : body);
  const seen = text.startsWith('{"task"') ? JSON.parse(text) : undefined;
  return {
    status: statusCode,
    task: seen?.task ?? '',
    path: seen?.url ?? '',
    requestHeaders: compared(seen?.headers ?? {}),
    responseHeaders: compared(headers, seen === undefined ? OF_THE_PAGE : undefined),
  };
}

export function ask(ports: Record<Question['scheme'], number>, question: Question): Promise<Answer> {
  const { scheme, host, path, method = 'GET', from = '203.0.113.7', headers } = question;
  const options = {
    ...{
      host: '127.0.0.1',
      port: ports[scheme],
      path,
      method,
      localAddress: from,
      agent: false,
      timeout: 10_000,
    },
    ...{
      headers: { host, 'user-agent': 'test', ...headers },
      servername: /[a-z]/.test(host) ? host : '',
      rejectUnauthorized: false,
    },
  };
  return new Promise((resolve) => {
    const failed = () => resolve({ status: 0, task: '', path: '', requestHeaders: {}, responseHeaders: {} });
    const call = (scheme === 'http' ? requestHttp : requestHttps)(options, (response) => {
      response.toArray().then((pieces) => resolve(answerOf(response, Buffer.concat(pieces))), failed);
    });
    call
      .on('error', failed)
      .on('timeout', () => call.destroy())
      .end();
  });
}

/** Tasks answer it with the status 404. */
const MISSING = '/missing';

/** Answers the questions of a login with 200 for the cookie `user`, and all other requests with what they contain. */
function respond(
  task: string,
  userHeaders: readonly string[],
  { url = '', headers, method }: IncomingMessage,
  response: ServerResponse,
): void {
  if (headers['x-forwarded-uri'] === undefined) {
    const host = headers.host ?? headers[':authority'];
    response.writeHead(url.endsWith(MISSING) ? 404 : 200, {
      'content-type': 'application/json',
      server: 'task',
      'x-powered-by': 'task',
    });
    response.end(
      JSON.stringify({ task, url, headers: { ...headers, host, method }, filler: 'x'.repeat(3_000) }),
    );
    return;
  }
  const asked = `${task} ${method} ${url} ${JSON.stringify(compared(headers))}`;
  if (headers.cookie !== 'user=ann') {
    // oauth2-proxy leaves the redirect to an error page.
    const status = url.startsWith('/oauth2/auth') ? 401 : 302;
    response.writeHead(status, { location: 'https://login.test/', 'x-asked': asked }).end();
    return;
  }
  const names = [...userHeaders, 'remote-user', 'x-secret'];
  response.writeHead(200, Object.fromEntries(names.map((name) => [name, 'ann']))).end();
}

/** Starts the task of each service on the ports that the labels name, and returns the function that stops them. */
export async function startTasks({ services }: LabelledStack, pem: string): Promise<() => void> {
  const logins = services
    .flatMap(({ labels }) => valuesOf(labels, /forwardauth\.address$/i))
    .flatMap((address) => (URL.canParse(address) ? [new URL(address)] : []));
  const userHeaders = services
    .flatMap(({ labels }) => valuesOf(labels, /authresponseheaders$/i))
    .flatMap((list) => list.toLowerCase().match(/[\w-]+/g) ?? []);
  const servers: Server[] = [];
  const sockets: Socket[] = [];
  for (const { name, address, labels } of services) {
    const schemes = new Map(logins.map(({ port, protocol }) => [port, protocol.slice(0, -1)]));
    for (const [label, port] of Object.entries(labels)) {
      const [scheme = 'http'] = valuesOf(labels, new RegExp(`^${label.replace(/port$/i, 'scheme')}$`, 'i'));
      if (/http\.services\..*server\.port$/i.test(label)) schemes.set(port, scheme);
    }
    for (const [port, scheme] of schemes) {
      if (!(Number(port) > 0 && Number(port) < 65_536)) continue;
      const plain = scheme === 'h2c' ? createH2cServer() : createServer();
      const server: Server = scheme === 'https' ? createHttpsServer({ key: pem, cert: pem }) : plain;
      server.on('request', (request, response) => respond(`${name}:${port}`, userHeaders, request, response));
      server.on('connection', (socket) => sockets.push(socket));
      await once(server.listen(Number(port), address), 'listening');
      servers.push(server);
    }
  }
  return () => {
    for (const server of servers) server.close();
    for (const socket of sockets) socket.destroy();
  };
}

/** Returns a text that a simple pattern or a template of Traefik 2 matches. */
function sampleOf(pattern: string): string {
  return pattern
    .replaceAll(/\{[a-z]\w*:((?:[^{}]|\{[^{}]*\})*)\}/gi, '($1)')
    .replaceAll(/\{[a-z]\w*\}|\[\^[^\]]*\][+*]?|(?<!\\)\.[+*]\??/gi, 'x')
    .replaceAll(/\[(.)[^\]]*\](?:[+*]|\{[\d,]+\})?/g, '$1')
    .replaceAll(/\((?:\?[:i])?([^()|]*)[^()]*\)\??/g, '$1')
    .replaceAll(/[\\^$?*]/g, '');
}

function argumentsOf(rules: readonly string[], matcher: string): readonly (readonly string[])[] {
  const calls = new RegExp(`(?:${matcher})\\(((?:\\s*(?:\`[^\`]*\`|"[^"]*")\\s*,?)+)\\)`, 'gi');
  return rules.flatMap((rule) =>
    [...rule.matchAll(calls)].map(([, list = '']) =>
      [...list.matchAll(/`([^`]*)`|"([^"]*)"/g)].map(([, a, b]) => a ?? b ?? ''),
    ),
  );
}

/** Returns the requests for the routers of a service. */
export function questionsFor(service: LabelledService, stack: LabelledStack): readonly Question[] {
  const { labels, name } = service;
  const rules = valuesOf(labels, /http\.routers\.[^.]+\.rule$/i);
  const ofStack = (pattern: RegExp) => valuesIn(stack, pattern);
  const named = argumentsOf(rules, 'Host|HostRegexp|HostHeader').flat().map(sampleOf);
  const unnamed = rules.some((rule) => !/host/i.test(rule)) ? ['any.test'] : [];
  // Traefik gives a router without a rule the name of its service as the host.
  const implied = routersOf(service).length > rules.length ? [name.replaceAll('_', '-')] : [];
  const hosts = [...new Set([...named, ...unnamed, ...implied])].filter((host) => /^[\w.-]+$/.test(host));
  const prefixes = [
    ...argumentsOf(rules, 'Path|PathPrefix|PathRegexp').flat(),
    ...ofStack(/stripprefix\.prefixes$/i).flatMap((list) => list.split(',')),
    ...ofStack(/regex\.regex$/i).map((pattern) => pattern.replace(/^.*:\\?\/\\?\/(?:\[\^\/\]|[^/])*/, '')),
  ]
    .map((text) => sampleOf(text.trim()))
    .filter((path) => /^\/[!-~]*$/.test(path));
  const paths = new Set([
    '/',
    '/page?a=1&b=%20',
    MISSING,
    ...argumentsOf(rules, 'Query').map((pair) => `/?${pair.join('=')}`),
    ...prefixes.flatMap((path) => [
      path,
      `${path}x`,
      `${path.replace(/\/$/, '')}/`,
      `${path.replace(/\/$/, '')}/deep/er?q=1`,
    ]),
  ]);
  const clients = clientsFor(rules, stack);
  return hosts.flatMap((host) =>
    [...paths].flatMap((path) =>
      (['http', 'https'] as const).flatMap((scheme) =>
        clients.map((client) => ({ scheme, host, path, ...client })),
      ),
    ),
  );
}

function valuesIn({ services }: LabelledStack, pattern: RegExp): readonly string[] {
  return services.flatMap(({ labels }) => valuesOf(labels, pattern));
}

function clientsFor(rules: readonly string[], stack: LabelledStack): readonly Partial<Question>[] {
  const ofStack = (pattern: RegExp) => valuesIn(stack, pattern);
  const allRules = ofStack(/http\.routers\.[^.]+\.rule$/i);
  const [block] = [...ofStack(/sourcerange$/i), ...argumentsOf(allRules, 'ClientIP').flat()].flatMap(
    (list) => /\d+\.\d+\.\d+\.\d+(\/\d+)?/.exec(list)?.[0] ?? [],
  );
  const from = block?.replace(/\.0\/\d+$/, '.1').replace(/\/\d+$/, '');
  const origin =
    ofStack(/originlist$/i)[0]
      ?.split(',')[0]
      ?.replace('*', 'https://other.test') ?? 'https://other.test';
  const wanted = Object.fromEntries(
    argumentsOf(rules, 'Headers?|Headers?Regexp').map(([name = '', value = '']) => [name, sampleOf(value)]),
  );
  const member = { authorization: CREDENTIALS, cookie: 'user=ann', 'accept-encoding': 'gzip', origin };
  const methods = argumentsOf(rules, 'Method')
    .flat()
    .filter((method) => !/^(?:GET|POST|OPTIONS)$/.test(method));
  return [
    ...(from === undefined ? [] : [{ headers: member }, { from }]),
    ...methods.map((method) => ({ method, headers: member })),
    { headers: { 'x-forwarded-for': '10.0.0.1', 'x-forwarded-proto': 'https' } },
    { headers: { ...member, 'remote-user': 'root' }, ...(from && { from }) },
    { method: 'POST', headers: { ...member, ...wanted }, ...(from && { from }) },
    { method: 'OPTIONS', headers: { origin, 'access-control-request-method': 'PUT' } },
  ];
}
