import { execFileSync } from 'node:child_process';
import { createPrivateKey, sign } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { makeFolder } from '../harness/folder.ts';
import { PASSWORD, type TokenAuth, USERNAME } from './programs.ts';

export const REFRESH_TOKEN = 'a refresh token';
const SERVICE = 'test-registry';
const ISSUER = 'test-issuer';

export interface TokenServer {
  readonly auth: TokenAuth;
  readonly host: string;
  /** All requests for a token. `isKnown` is true if the credentials are valid. */
  readonly requests: {
    readonly method: string;
    readonly scopes: readonly string[];
    readonly isKnown: boolean;
  }[];
  lifetimeSeconds: number;
  close(): Promise<void>;
}

interface TokenRequest {
  readonly scopes: readonly string[];
  readonly isKnown: boolean;
}

async function readTokenRequest(request: IncomingMessage): Promise<TokenRequest> {
  if (request.method === 'POST') {
    let body = '';
    for await (const piece of request) body += String(piece);
    const form = new URLSearchParams(body);
    const isKnown = form.get('refresh_token') === REFRESH_TOKEN && form.get('grant_type') === 'refresh_token';
    return { isKnown, scopes: (form.get('scope') ?? '').split(' ') };
  }
  const { searchParams } = new URL(request.url ?? '', 'http://localhost');
  const expected = `Basic ${Buffer.from(`${USERNAME}:${PASSWORD}`).toString('base64')}`;
  return { isKnown: request.headers.authorization === expected, scopes: searchParams.getAll('scope') };
}

function accessOf(scope: string) {
  const [type = '', name = '', actions = ''] = scope.split(':');
  return { type, name, actions: actions.split(',') };
}

/** Starts a server for Docker's token authentication with one user. `public/…` can be read without credentials. */
export async function startTokenServer(): Promise<TokenServer> {
  const folder = makeFolder();
  const keyPath = join(folder, 'key.pem');
  const certificatePath = join(folder, 'certificate.pem');
  const words = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=tokens', '-days', '2'];
  execFileSync('openssl', [...words, '-keyout', keyPath, '-out', certificatePath], { stdio: 'ignore' });
  const key = createPrivateKey(readFileSync(keyPath));
  const der = readFileSync(certificatePath, 'utf8').replace(/-----[^-]+-----|\s/g, '');

  function makeToken(scopes: readonly string[], expiresIn: number): string {
    const encode = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url');
    const now = Math.floor(Date.now() / 1000);
    const times = { iat: now, nbf: now - 10, exp: now + Math.max(expiresIn, 60) };
    const claims = { iss: ISSUER, sub: USERNAME, aud: SERVICE, jti: String(requests.length), ...times };
    const access = scopes.filter((scope) => scope !== '').map(accessOf);
    const text = `${encode({ typ: 'JWT', alg: 'RS256', x5c: [der] })}.${encode({ ...claims, access })}`;
    return `${text}.${sign('RSA-SHA256', Buffer.from(text), key).toString('base64url')}`;
  }

  const requests: TokenServer['requests'] = [];
  const server = createServer(async (request, response) => {
    const { scopes, isKnown } = await readTokenRequest(request);
    requests.push({ method: request.method ?? '', scopes, isKnown });
    const isOpen =
      scopes.length > 0 && scopes.every((scope) => /^repository:public\/[^:]*:pull$/.test(scope));
    const isAnonymous = request.method === 'GET' && request.headers.authorization === undefined;
    if (!isKnown && !(isOpen && isAnonymous)) {
      response.writeHead(401).end('{"details":"incorrect username or password"}');
      return;
    }
    const value = makeToken(scopes, tokens.lifetimeSeconds);
    const named = request.method === 'POST' ? { access_token: value } : { token: value };
    response.end(JSON.stringify({ ...named, expires_in: tokens.lifetimeSeconds }));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const tokens: TokenServer = {
    auth: { realm: `http://${host}/token`, service: SERVICE, issuer: ISSUER, certificatePath },
    host,
    requests,
    lifetimeSeconds: 300,
    async close() {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
  return tokens;
}
