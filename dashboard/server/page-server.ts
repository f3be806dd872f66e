import { createHash, timingSafeEqual } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createSecureServer, type Server as SecureServer } from 'node:https';
import type { Socket } from 'node:net';
import { extname, join } from 'node:path';
import { promisify } from 'node:util';
import { brotliCompress, constants, gzip } from 'node:zlib';
import { type WebSocket, WebSocketServer } from 'ws';
import { describeError, type ErrorCode, SkepError, toSkepError } from '../../lib/errors.ts';
import { PROXY_KEY_HEADER } from '../../lib/ingress/swarm-settings.ts';
import type { Log } from '../../lib/seams.ts';
import type { Store } from '../../manager/store/store.ts';
import { errorToDetail } from '../../proto/error-detail.ts';
import type { CommandLines } from './command-lines.ts';
import {
  type CliAction,
  findRoute,
  isForCli,
  type PageAddress,
  type RequestHead,
} from './core/request-rules.ts';
import { limitConnections } from './limit-connections.ts';
import { CONTINUE_PAGE, loginPage, PLAIN_POLICY, refusalPage } from './plain-pages.ts';
import type { SignOns } from './sign-on.ts';

const REQUEST_TIMEOUT_MS = 30_000;
/** The limit for a message of a page, which may contain a service's specification. */
const MAX_MESSAGE_BYTES = 4 * 1024 ** 2;
const MAX_FORM_BYTES = 8_192;
const MIN_TLS_VERSION = 'TLSv1.2';

export const PAGE_POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'self'";
const COMMON_HEADERS = {
  'X-Content-Type-Options': 'nosniff',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
};

const STATUS: Readonly<Partial<Record<ErrorCode, number>>> = {
  INVALID_ARGUMENT: 400,
  UNAUTHENTICATED: 401,
  PERMISSION_DENIED: 403,
  NOT_FOUND: 404,
  UNIMPLEMENTED: 405,
  RESOURCE_EXHAUSTED: 429,
  UNAVAILABLE: 503,
  FAILED_PRECONDITION: 503,
};

/** Authenticates the users of the dashboard. */
export interface Gate {
  /**
   * Returns a session cookie for a login link. Returns undefined if the link is used up but the browser has a session,
   * because browsers sometimes load a link twice. Throws UNAUTHENTICATED for an invalid link.
   */
  useLink(token: string, cookies: string | undefined, address: string): string | undefined;
  /**
   * Returns the cookie for a name and password. Throws UNAUTHENTICATED or RESOURCE_EXHAUSTED. Undefined when only links
   * are accepted.
   */
  readonly logIn?: (name: string, password: string, address: string) => Promise<string>;
  /** Returns the cookie for a browser that has come back from the provider. */
  readonly finishSignOn?: (query: string, cookies: string | undefined, address: string) => Promise<string>;
  /** Ends the session, and returns a cookie that clears the session cookie. */
  logOut(cookies: string | undefined, address: string): Promise<string>;
  /** Throws UNAUTHENTICATED without a valid session, and UNAVAILABLE without a manager. */
  requireVisitor(cookies: string | undefined): void;
  /** Receives the socket of an authenticated page. */
  receive(socket: WebSocket, cookies: string | undefined, address: string): void;
}

/** A manager that has failed, and that its node tries to start again. */
export interface StoppedManager {
  readonly refusal: SkepError;
  /** Its last state; undefined if it has not run since the daemon started. */
  readonly store: Pick<Store, 'view'> | undefined;
  readonly advertiseAddress: string;
}

export interface PageServerOptions {
  readonly stoppedManager?: () => StoppedManager | undefined;
  readonly pageAddress: PageAddress;
  readonly gate: Gate;
  readonly files: ReadonlyMap<string, PageFile>;
  readonly log: Log;
  /** Receives webhooks; absent = none are accepted. */
  readonly onHook?: (repositoryId: string, peerAddress: string) => Promise<void>;
  /** Returns the key that nodes send with the requests for the dashboard's domain; undefined = there is none. */
  readonly proxyKey?: () => string | undefined;
  /** Both are absent without TLS. */
  readonly signOns?: Pick<SignOns, 'startUrl' | 'beginInBrowser'>;
  readonly commandLines?: CommandLines;
}

const digestOf = (text: string): Buffer => createHash('sha256').update(text).digest();

/**
 * Returns the address of the client. Only the key shows that a node reports it, because containers connect from the
 * address of their node too.
 */
function clientOf({ proxyKey }: PageServerOptions, { headers, socket }: IncomingMessage): string {
  const key = proxyKey?.();
  const { [PROXY_KEY_HEADER]: sent, 'x-real-ip': reported } = headers;
  const isFromNode =
    key !== undefined && typeof sent === 'string' && timingSafeEqual(digestOf(sent), digestOf(key));
  return isFromNode && typeof reported === 'string' ? reported : (socket.remoteAddress ?? '');
}

function headOf({ method = '', url = '', headers }: IncomingMessage, isUpgrade: boolean): RequestHead {
  return { method, url, host: headers.host, origin: headers.origin, isUpgrade };
}

function sendPlain(
  response: ServerResponse,
  status: number,
  text: string,
  extraHeaders: Readonly<Record<string, string>> = {},
): void {
  response.writeHead(status, {
    ...COMMON_HEADERS,
    'Content-Type': 'text/html; charset=utf-8',
    'Content-Length': Buffer.byteLength(text),
    'Content-Security-Policy': PLAIN_POLICY,
    // With `no-referrer`, browsers would post the login form with `Origin: null`, which is refused.
    'Referrer-Policy': 'same-origin',
    'Cache-Control': 'no-store',
    ...extraHeaders,
  });
  response.end(text);
}

function sendFile(request: IncomingMessage, response: ServerResponse, file: PageFile): void {
  const headers = {
    ...COMMON_HEADERS,
    'Content-Security-Policy': PAGE_POLICY,
    // With `no-referrer`, browsers would post the logout form with `Origin: null`, which is refused.
    'Referrer-Policy': 'same-origin',
    // Browsers cache files, but check them each time, because another version of Skep has other files.
    'Cache-Control': 'private, no-cache',
    ETag: file.tag,
    Vary: 'Accept-Encoding',
  };
  if (request.headers['if-none-match'] === file.tag) {
    response.writeHead(304, headers);
    response.end();
    return;
  }
  const [encoding, body] = chooseBody(file, String(request.headers['accept-encoding'] ?? ''));
  response.writeHead(200, {
    ...headers,
    'Content-Type': file.type,
    'Content-Length': body.length,
    ...(encoding === 'identity' ? {} : { 'Content-Encoding': encoding }),
  });
  response.end(request.method === 'HEAD' ? undefined : body);
}

async function readBody(request: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > MAX_FORM_BYTES) throw new SkepError('INVALID_ARGUMENT', 'the login form is too long');
    parts.push(part);
  }
  return Buffer.concat(parts).toString();
}

const HOME = { Location: '/' };
const AS_JSON = { 'Content-Type': 'application/json' };

function present<Part>(part: Part | undefined): Part {
  if (part === undefined) throw new SkepError('NOT_FOUND', 'no such page');
  return part;
}

async function answerCli(
  options: PageServerOptions,
  request: IncomingMessage,
  action: CliAction,
): Promise<object> {
  const commandLines = present(options.commandLines);
  const address = clientOf(options, request);
  if (action === 'login') return commandLines.logIn(await readBody(request), address);
  if (action === 'logout') return commandLines.logOut(request.headers.authorization, address);
  return commandLines.beginSignOn(address);
}

async function answer(
  options: PageServerOptions,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { pageAddress, gate, files, onHook } = options;
  const route = findRoute(headOf(request, false), pageAddress);
  const stopped = options.stoppedManager?.();
  if (stopped !== undefined && route.kind !== 'logout') throw stopped.refusal;
  const { cookie } = request.headers;
  switch (route.kind) {
    case 'link': {
      const newCookie = gate.useLink(route.token, cookie, clientOf(options, request));
      sendPlain(response, 200, CONTINUE_PAGE, newCookie === undefined ? {} : { 'Set-Cookie': newCookie });
      return;
    }
    case 'login': {
      if (gate.logIn === undefined) throw new SkepError('NOT_FOUND', 'this dashboard has no login');
      const form = new URLSearchParams(await readBody(request));
      const address = clientOf(options, request);
      const newCookie = await gate.logIn(form.get('name') ?? '', form.get('password') ?? '', address);
      sendPlain(response, 303, '', { ...HOME, 'Set-Cookie': newCookie });
      return;
    }
    case 'logout':
      sendPlain(response, 303, '', {
        ...HOME,
        'Set-Cookie': await gate.logOut(cookie, clientOf(options, request)),
      });
      return;
    case 'sign-on': {
      const begun = await present(options.signOns).beginInBrowser(clientOf(options, request));
      sendPlain(response, 303, '', { Location: begun.url, 'Set-Cookie': begun.cookie });
      return;
    }
    case 'signed-on': {
      const newCookie = await present(gate.finishSignOn)(route.query, cookie, clientOf(options, request));
      sendPlain(response, 200, CONTINUE_PAGE, { 'Set-Cookie': newCookie });
      return;
    }
    case 'cli':
      sendPlain(response, 200, JSON.stringify(await answerCli(options, request, route.action)), AS_JSON);
      return;
    case 'hook':
      await present(onHook)(route.repositoryId, clientOf(options, request));
      sendPlain(response, 202, '');
      return;
    case 'live':
      throw new SkepError('INVALID_ARGUMENT', 'this path only accepts WebSockets');
    case 'file': {
      gate.requireVisitor(cookie);
      const file = files.get(route.name);
      if (file === undefined) throw new SkepError('NOT_FOUND', 'no such page');
      sendFile(request, response, file);
    }
  }
}

/** Leaves out the causes, because the client may be a stranger. */
function refusalJson(error: SkepError): string {
  return JSON.stringify({ ...errorToDetail(error), causes: [] });
}

function sendError(
  { gate, signOns, log }: PageServerOptions,
  response: ServerResponse,
  thrown: unknown,
): void {
  const error = toSkepError(thrown);
  const status = STATUS[error.code] ?? 500;
  if (status === 500) log('warn', 'A request to the dashboard failed.', { error: describeError(error) });
  const mayLogIn = gate.logIn !== undefined && (status === 401 || status === 429);
  const hint = error.help === '' ? '' : `(${error.help})`;
  // Closes the connection, because the rest of the body is not read.
  const closing = { Connection: 'close' };
  if (isForCli(response.req.url ?? ''))
    sendPlain(response, status, refusalJson(error), { ...closing, ...AS_JSON });
  else if (mayLogIn)
    sendPlain(response, status, loginPage(`${error.message} ${hint}`.trim(), signOns?.startUrl()), closing);
  else sendPlain(response, status, refusalPage(error.message, error.help), closing);
}

function refuseUpgrade({ url = '' }: IncomingMessage, socket: Socket, thrown: unknown): void {
  const error = toSkepError(thrown);
  const text = isForCli(url) ? refusalJson(error) : `${error.message}\n`;
  const head = [
    `HTTP/1.1 ${STATUS[error.code] ?? 500} Refused`,
    'Connection: close',
    'Content-Type: text/plain; charset=utf-8',
    `Content-Length: ${Buffer.byteLength(text)}`,
  ];
  socket.end(`${head.join('\r\n')}\r\n\r\n${text}`, () => socket.destroy());
}

function serveOn(server: Server | SecureServer, options: PageServerOptions): void {
  const { pageAddress, gate } = options;
  const sockets = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    maxPayload: MAX_MESSAGE_BYTES,
  });
  const keep = limitConnections(server);
  server.on('request', (request: IncomingMessage, response: ServerResponse) => {
    // The client is gone, so nobody needs an answer.
    request.on('error', () => undefined);
    response.on('error', () => undefined);
    answer(options, request, response).catch((thrown: unknown) => sendError(options, response, thrown));
  });
  server.on('upgrade', (request: IncomingMessage, socket: Socket, head: Buffer) => {
    socket.on('error', () => undefined);
    try {
      if (findRoute(headOf(request, true), pageAddress).kind === 'cli') {
        const receive = present(options.commandLines).accept(
          request.headers.authorization,
          clientOf(options, request),
        );
        keep(socket);
        return sockets.handleUpgrade(request, socket, head, receive);
      }
      gate.requireVisitor(request.headers.cookie);
      keep(socket);
      sockets.handleUpgrade(request, socket, head, (opened) =>
        gate.receive(opened, request.headers.cookie, clientOf(options, request)),
      );
    } catch (thrown) {
      refuseUpgrade(request, socket, thrown);
    }
  });
}

const HTTP_OPTIONS = { headersTimeout: REQUEST_TIMEOUT_MS, requestTimeout: REQUEST_TIMEOUT_MS };

/** Creates the HTTP server of the page, which does not listen yet. */
export function createPageServer(options: PageServerOptions): Server {
  const server = createServer(HTTP_OPTIONS);
  serveOn(server, options);
  return server;
}

/** Handshakes fail until the server has a certificate from `setSecureContext`. */
export function createSecurePageServer(options: PageServerOptions): SecureServer {
  const server = createSecureServer({
    ...HTTP_OPTIONS,
    handshakeTimeout: REQUEST_TIMEOUT_MS,
    minVersion: MIN_TLS_VERSION,
  });
  serveOn(server, options);
  return server;
}

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.png': 'image/png',
  '.woff2': 'font/woff2',
};
/** Formats that are already compressed. */
const COMPRESSED_EXTENSIONS = ['.png', '.woff2'];
/** Compiler output in the dashboard folder that only the daemon uses, and that is not served. */
const EXCLUDED_FILES = ['protocol.js'];

type Encoding = 'br' | 'gzip' | 'identity';

/** A file of the page, ready to be sent. */
export interface PageFile {
  readonly type: string;
  readonly tag: string;
  readonly bodies: Readonly<Partial<Record<Encoding, Buffer>>> & { readonly identity: Buffer };
}

/** Higher quality levels take ten times as long and save only a few bytes. */
const BROTLI = { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } };

const NO_PAGE = `<!doctype html><html lang="en"><meta charset="utf-8"><title>Skep</title>
<h1>Skep</h1><p>This build of Skep has no page. <code>npm run build</code> makes one.</p></html>
`;

async function prepare(name: string, identity: Buffer): Promise<PageFile> {
  const extension = extname(name);
  const tag = `"${createHash('sha256').update(identity).digest('base64url').slice(0, 22)}"`;
  const compressed = COMPRESSED_EXTENSIONS.includes(extension)
    ? {}
    : { br: await promisify(brotliCompress)(identity, BROTLI), gzip: await promisify(gzip)(identity) };
  return { type: TYPES[extension] ?? '', tag, bodies: { ...compressed, identity } };
}

/** Returns the page's files by name, each compressed once. */
export async function readPageFiles(folder: string): Promise<ReadonlyMap<string, PageFile>> {
  const names = await readdir(folder).catch(() => []);
  const files = new Map([['index.html', await prepare('index.html', Buffer.from(NO_PAGE))]]);
  for (const name of names) {
    if (!Object.hasOwn(TYPES, extname(name)) || EXCLUDED_FILES.includes(name)) continue;
    files.set(name, await prepare(name, await readFile(join(folder, name))));
  }
  return files;
}

/** Returns the smallest encoding that the browser accepts. */
function chooseBody({ bodies }: PageFile, acceptEncoding: string): readonly [Encoding, Buffer] {
  const accepted = acceptEncoding.split(',').map((entry) => entry.trim().split(';')[0]);
  for (const encoding of ['br', 'gzip'] as const) {
    const body = bodies[encoding];
    if (body !== undefined && accepted.includes(encoding)) return [encoding, body];
  }
  return ['identity', bodies.identity];
}
