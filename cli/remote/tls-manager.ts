// Connections to the TLS port of a manager. Nothing is sent before its certificate is verified.

import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { type IncomingMessage, request } from 'node:http';
import { isIP } from 'node:net';
import { type ConnectionOptions, connect, rootCertificates, type TLSSocket } from 'node:tls';
import { WebSocket } from 'ws';
import { MIN_TLS_VERSION } from '../../lib/defaults.ts';
import { ensureError, invalidArgument, SkepError, systemCodeOf, tryOr } from '../../lib/errors.ts';
import { type JsonRecord, parseRecord } from '../../lib/text/json-fields.ts';
import { waitForDistantHosts } from '../../platform/distant-hosts.ts';
import { detailToError } from '../../proto/error-detail.ts';
import { CALLS_PATH } from '../../proto/local/over-tls.ts';
import { fingerprintOf } from './fingerprint.ts';
import type { Environment } from './saved-clusters.ts';

const CONNECT_TIMEOUT_MS = 15_000;
/** A login may wait for the provider, and then for the leader. */
const ANSWER_TIMEOUT_MS = 60_000;
const KEEP_ALIVE_MS = 30_000;
const MAX_ANSWER_BYTES = 64 * 1024;
const MAX_CHAIN_LENGTH = 10;
const UNKNOWN_AUTHORITY = /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)/;

export interface TlsManager {
  /** `https://HOST[:PORT]`. */
  readonly origin: string;
  /** The only root to trust; absent = those of Node.js. */
  readonly rootPem?: string;
  /** Trusted beside those of Node.js. */
  readonly extraPem?: string;
}

/** Thrown if no trusted authority has signed the certificate. */
export class UnknownAuthority extends SkepError {}

/** Returns `https://HOST[:PORT]`. The error does not repeat the text, which may contain a password. */
export function originOf(address: string): string {
  const url = tryOr(() => new URL(address), undefined);
  if (url?.protocol === 'https:' && url.href === `${url.origin}/`) return url.origin;
  throw invalidArgument('the address of a manager must be https://HOST or https://HOST:PORT', {
    help: 'use that of the dashboard, without a path or a login',
  });
}

function explain(origin: string, thrown: unknown): SkepError {
  const [code, { message }] = [systemCodeOf(thrown), ensureError(thrown)];
  if (UNKNOWN_AUTHORITY.test(code)) {
    return new UnknownAuthority(
      'UNAUTHENTICATED',
      `no known authority has signed the certificate of ${origin}`,
      {
        help: 'set SKEP_FINGERPRINT to the line that skep dashboard ca --fingerprint prints on a manager',
      },
    );
  }
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    return new SkepError('UNAUTHENTICATED', `the certificate of ${origin} is for other names`, {
      help: 'use one of them, or start skepd with --dashboard-name',
    });
  }
  const reason = code.startsWith('ERR_SSL_') ? 'the TLS handshake failed' : message || code;
  return new SkepError('UNAVAILABLE', `cannot connect to ${origin}: ${reason}`, {
    help: 'if the manager is down, use another one; it must run with --dashboard, and the swarm needs a user or a token',
  });
}

async function handshake(origin: string, trust: ConnectionOptions): Promise<TLSSocket> {
  const { hostname, port } = new URL(origin);
  const host = hostname.replace(/^\[(.*)\]$/, '$1');
  const name = isIP(host) === 0 ? { servername: host } : {};
  waitForDistantHosts();
  const socket = connect({ host, port: Number(port || 443), minVersion: MIN_TLS_VERSION, ...name, ...trust });
  const timer = setTimeout(() => socket.destroy(new Error('no answer in time')), CONNECT_TIMEOUT_MS);
  try {
    await once(socket, 'secureConnect');
    return socket
      .on('error', () => undefined)
      .setNoDelay()
      .setKeepAlive(true, KEEP_ALIVE_MS);
  } catch (thrown) {
    socket.destroy();
    throw explain(origin, thrown);
  } finally {
    clearTimeout(timer);
  }
}

/** The check is asked for explicitly, so that no variable of Node.js can switch it off. */
function connectTo({ origin, rootPem, extraPem }: TlsManager): Promise<TLSSocket> {
  const ca = rootPem ?? (extraPem === undefined ? undefined : [...rootCertificates, extraPem]);
  return handshake(origin, { rejectUnauthorized: true, ca });
}

export async function verify(manager: TlsManager): Promise<void> {
  (await connectTo(manager)).destroy();
}

/** Returns the last certificate of the chain that the server shows. It proves nothing: anybody can show it. */
export async function readRoot(origin: string): Promise<string> {
  const socket = await handshake(origin, { rejectUnauthorized: false });
  let certificate = socket.getPeerCertificate(true);
  socket.destroy();
  for (let step = 0; step < MAX_CHAIN_LENGTH; step++)
    certificate = certificate.issuerCertificate ?? certificate;
  return new X509Certificate(certificate.raw).toString();
}

/** Returns the manager with the root that has the fingerprint, if there is one. Throws UNAUTHENTICATED for another. */
export async function findManager(
  environment: Environment,
  origin: string,
  fingerprint: string | undefined,
): Promise<TlsManager> {
  if (fingerprint === undefined) {
    // bin/skep hides this variable from Node.js.
    const path = environment.NODE_EXTRA_CA_CERTS;
    const extraPem = path ? await readFile(path, 'utf8').catch(() => undefined) : undefined;
    return extraPem === undefined ? { origin } : { origin, extraPem };
  }
  const rootPem = await readRoot(origin);
  if (fingerprintOf(rootPem) === fingerprint) return { origin, rootPem };
  throw new SkepError(
    'UNAUTHENTICATED',
    `the certificate of ${origin} does not come from the authority ${fingerprint}`,
    {
      help: 'compare it with skep dashboard ca --fingerprint on a manager; a certificate of a public authority needs no fingerprint',
    },
  );
}

/** Returns the JSON of an answer. Throws the manager's refusal. */
async function readAnswer({ origin }: TlsManager, response: IncomingMessage): Promise<JsonRecord> {
  let body = Buffer.alloc(0);
  for await (const part of response as AsyncIterable<Buffer>) {
    body = Buffer.concat([body, part]);
    if (body.length > MAX_ANSWER_BYTES) break;
  }
  const answer = parseRecord(body.toString());
  if (answer !== null && response.statusCode === 200) return answer;
  const { code, message, help } = answer ?? {};
  if (typeof code === 'string' && typeof message === 'string' && typeof help === 'string')
    throw detailToError({ code, message, help, causes: [] });
  throw new SkepError(
    'UNAVAILABLE',
    `${origin} answered with status ${response.statusCode}, and not as a manager does`,
    {
      help: 'check the address; managers up to 0.3.0 only serve browsers there',
    },
  );
}

function headersOf(token: string | undefined): Record<string, string> {
  return token === undefined ? {} : { Authorization: `Bearer ${token}` };
}

/** Ends the connection if `exchange` fails, or takes too long. */
async function overConnection<Result>(
  manager: TlsManager,
  exchange: (socket: TLSSocket) => Promise<Result>,
): Promise<Result> {
  const socket = await connectTo(manager);
  const timer = setTimeout(() => socket.destroy(new Error('no answer in time')), ANSWER_TIMEOUT_MS);
  try {
    return await exchange(socket);
  } catch (thrown) {
    socket.destroy();
    throw thrown instanceof SkepError ? thrown : explain(manager.origin, thrown);
  } finally {
    clearTimeout(timer);
  }
}

/** Sends JSON, and returns that of the answer. Redirects are not followed. */
export function post(manager: TlsManager, path: string, body: object, token?: string): Promise<JsonRecord> {
  return overConnection(manager, async (socket) => {
    const headers = {
      Host: new URL(manager.origin).host,
      'Content-Type': 'application/json',
      ...headersOf(token),
    };
    const sent = request({ method: 'POST', path, headers, createConnection: () => socket });
    const [response] = await once(sent.on('error', () => undefined).end(JSON.stringify(body)), 'response');
    return readAnswer(manager, response).finally(() => socket.destroy());
  });
}

/** Opens the connection for a call. It is paused. */
export function openCalls(manager: TlsManager, token: string): Promise<WebSocket> {
  return overConnection(
    manager,
    (socket) =>
      new Promise((resolve, reject) => {
        const options = {
          headers: headersOf(token),
          perMessageDeflate: false,
          createConnection: () => socket,
        };
        const calls = new WebSocket(manager.origin + CALLS_PATH, options);
        calls.on('error', reject).once('open', () => {
          calls.pause();
          resolve(calls);
        });
        calls.once('unexpected-response', (_, response) => {
          readAnswer(manager, response).then(() => reject(new Error('it has no WebSocket')), reject);
        });
      }),
  );
}
