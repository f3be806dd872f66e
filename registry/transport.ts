import { lookup, TIMEOUT } from 'node:dns';
import { readdir, readFile, stat } from 'node:fs/promises';
import { isIP, type LookupFunction } from 'node:net';
import { join } from 'node:path';
import { createSecureContext, getCACertificates, rootCertificates, type SecureContext } from 'node:tls';
import type { Dispatcher } from 'undici';
import { SkepError } from '../lib/errors.ts';
import { decodeUserText } from '../lib/text/user-text.ts';
import { throwIfCancelled } from './cancellation.ts';
import type { Trust } from './core/endpoints.ts';
import { proxyOptionsFor } from './proxy.ts';
import type { RegistrySettings } from './registry-client.ts';

/** The maximum number of hosts with open connections. The least recently used host is disconnected first. */
const MAX_CONNECTED_HOSTS = 32;
const MAX_CONNECTIONS_PER_HOST = 16;
const CONNECT_TIMEOUT_MS = 10_000;
/** The resolver tries the next name server after 5 s. Without this limit, a failing lookup takes 10 s or more. */
const LOOKUP_TIMEOUT_MS = 6_000;
/** The timeout for the response headers. A registry may take a long time to assemble an upload. */
const ANSWER_TIMEOUT_MS = { reading: 30_000, writing: 300_000 } as const;

export interface HttpRequest {
  readonly method: 'GET' | 'HEAD' | 'POST' | 'PUT' | 'PATCH';
  readonly url: URL;
  readonly trust: Trust;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | AsyncIterable<Uint8Array>;
  readonly signal: AbortSignal;
}

export interface HttpAnswer {
  readonly status: number;
  /** The URL that answered. */
  readonly url: URL;
  header(name: string): string | undefined;
  /** Reads the whole body. Throws RESOURCE_EXHAUSTED above the limit. */
  collect(limitBytes: number): Promise<Uint8Array>;
  /** The body. Throws the error that ended it early. */
  readonly stream: AsyncIterable<Uint8Array>;
  discard(): Promise<void>;
}

/** A request without an answer. `failureCode` comes from Node or undici. */
export class NoAnswer extends Error {
  readonly failureCode: string;
  readonly failure: Error;

  constructor(failure: Error) {
    super(failure.message, { cause: failure });
    this.failure = failure;
    this.failureCode = codeOfFailure(failure);
  }
}

/**
 * Sends single requests to any host, with its certificates and the proxies of the environment. It neither follows
 * redirects nor retries.
 */
export interface Transport {
  /** Throws NoAnswer if no response arrives, and CANCELLED if the signal aborts. */
  send(http: HttpRequest): Promise<HttpAnswer>;
  close(): Promise<void>;
}

export function codeOfFailure(failure: Error): string {
  const { code } = failure as NodeJS.ErrnoException;
  if (typeof code === 'string') return code;
  return failure.cause instanceof Error ? codeOfFailure(failure.cause) : '';
}

const lookupWithTimeout: LookupFunction = (hostname, options, callback) => {
  const end: typeof callback = (...answer) => {
    clearTimeout(timer);
    if (!isOver) callback(...answer);
    isOver = true;
  };
  let isOver = false;
  const timer = setTimeout(() => {
    end(Object.assign(new Error(`no DNS server answered for ${hostname}`), { code: TIMEOUT }), '');
  }, LOOKUP_TIMEOUT_MS);
  lookup(hostname, options, end);
};

async function makeDispatcher(
  url: URL,
  trust: Trust,
  settings: RegistrySettings,
  stallTimeoutMs: number,
): Promise<Dispatcher> {
  const name = isIP(url.hostname) === 0 && !url.hostname.startsWith('[') ? { servername: url.hostname } : {};
  const secure =
    trust === 'plain'
      ? {}
      : {
          secureContext: await secureContextOf(url.host, settings.certificateFolders),
          rejectUnauthorized: trust === 'checked',
          ...name,
        };
  const options = {
    // With HTTP/2, all layers would share one connection and its small window, which is slow over a distance.
    allowH2: false,
    connections: MAX_CONNECTIONS_PER_HOST,
    bodyTimeout: stallTimeoutMs,
    connect: { timeout: CONNECT_TIMEOUT_MS, lookup: lookupWithTimeout, ...secure },
  };
  const { Agent, EnvHttpProxyAgent } = await loadClient();
  const proxy = proxyOptionsFor(url, process.env);
  if (proxy === undefined) return new Agent(options);
  const proxyTls = proxy.httpProxy.startsWith('https:')
    ? { ...proxy.proxyTls, ca: await proxyAuthorities() }
    : {};
  return new EnvHttpProxyAgent({ ...options, ...proxy, proxyTls, requestTls: secure });
}

/** Returns the roots of the machine and those of Node.js, which include NODE_EXTRA_CA_CERTS. */
async function proxyAuthorities(): Promise<string[]> {
  const bundle = await firstBundle(bundlePaths());
  return [...(bundle === null ? [] : [bundle]), ...getCACertificates()];
}

/** undici is loaded on the first request, because it needs 20 MB of memory and most nodes rarely use registries. */
function loadClient(): Promise<typeof import('undici')> {
  return import('undici');
}

function headerText(value: string | readonly string[] | undefined): string | undefined {
  return typeof value === 'object' ? value.join(', ') : value;
}

function describeAnswer(url: URL, data: Dispatcher.ResponseData): HttpAnswer {
  const { body } = data;
  return {
    status: data.statusCode,
    url,
    header: (name) => headerText(data.headers[name]),
    stream: body,
    async collect(limitBytes) {
      const pieces: Uint8Array[] = [];
      let length = 0;
      for await (const piece of body as AsyncIterable<Uint8Array>) {
        length += piece.length;
        if (length > limitBytes) {
          throw new SkepError(
            'RESOURCE_EXHAUSTED',
            `the answer of ${url.host} is larger than ${limitBytes} bytes`,
          );
        }
        pieces.push(piece);
      }
      return Buffer.concat(pieces);
    },
    async discard() {
      await body.dump({ limit: 64 * 1024 }).catch(() => undefined);
    },
  };
}

/** `stallTimeoutMs` is the longest time without data in a response body. */
export function createTransport(settings: RegistrySettings, stallTimeoutMs: number): Transport {
  const dispatchers = new Map<string, Promise<Dispatcher>>();
  const closing = new Set<Promise<unknown>>();

  function drop(key: string, cached: Promise<Dispatcher>): void {
    dispatchers.delete(key);
    const closed = cached.then((dispatcher) => dispatcher.close()).catch(() => undefined);
    closing.add(closed);
    void closed.then(() => closing.delete(closed));
  }

  async function dispatcherOf(url: URL, trust: Trust): Promise<Dispatcher> {
    const files = trust === 'plain' ? '' : await certificatesVersion(url.host, settings.certificateFolders);
    const key = `${trust} ${url.host} ${files}`;
    const cached = dispatchers.get(key) ?? makeDispatcher(url, trust, settings, stallTimeoutMs);
    // Reinsert the entry, so that the map stays ordered from least to most recently used.
    dispatchers.delete(key);
    dispatchers.set(key, cached);
    cached.catch(() => dispatchers.delete(key));
    const [oldest] = dispatchers;
    if (dispatchers.size > MAX_CONNECTED_HOSTS && oldest !== undefined) drop(...oldest);
    return cached;
  }

  return {
    async send({ method, url, trust, headers, body, signal }) {
      throwIfCancelled(signal);
      const dispatcher = await dispatcherOf(url, trust);
      const { request } = await loadClient();
      const timeoutMs = ANSWER_TIMEOUT_MS[body === undefined ? 'reading' : 'writing'];
      try {
        const answer = await request(url, {
          dispatcher,
          method,
          headers: { 'user-agent': 'skep', ...headers },
          body: (body ?? null) as Dispatcher.DispatchOptions['body'] & null,
          signal,
          headersTimeout: timeoutMs,
        });
        return describeAnswer(url, answer);
      } catch (error) {
        throwIfCancelled(signal);
        if (error instanceof SkepError) throw error;
        throw new NoAnswer(error instanceof Error ? error : new Error(String(error)));
      }
    },
    async close() {
      for (const [, cached] of dispatchers)
        await cached.then((dispatcher) => dispatcher.destroy()).catch(() => undefined);
      dispatchers.clear();
      await Promise.all(closing);
    },
  };
}

/** Paths of the system's trusted certificates, in the order in which Go searches them. */
const SYSTEM_BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/pki/tls/cacert.pem',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

/** Decodes a PEM file as UTF-8 or UTF-16. Falls back to Latin-1, as text around the PEM block can have any encoding. */
function pemText(bytes: Uint8Array): string {
  try {
    return decodeUserText(bytes, 'the file');
  } catch {
    return Buffer.from(bytes).toString('latin1');
  }
}

async function readIfExists(path: string): Promise<string | null> {
  try {
    return pemText(await readFile(path));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw new SkepError('FAILED_PRECONDITION', `cannot read ${path}`, { cause: error });
  }
}

/** Returns the content of the first file that exists; null if none does. */
export async function firstBundle(paths: readonly string[]): Promise<string | null> {
  for (const path of paths) {
    const text = await readIfExists(path);
    if (text !== null) return text;
  }
  return null;
}

async function filesOf(folder: string): Promise<readonly string[]> {
  try {
    return (await readdir(folder)).sort();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return [];
    throw new SkepError('FAILED_PRECONDITION', `cannot read ${folder}`, { cause: error });
  }
}

interface HostCertificates {
  readonly authorities: readonly string[];
  readonly certificate: string | null;
  readonly key: string | null;
}

/** Reads a folder in Docker's layout: `*.crt` files are roots; the first `*.cert` and its `.key` are for the client. */
async function readFolder(folder: string): Promise<HostCertificates> {
  const names = await filesOf(folder);
  const authorities: string[] = [];
  for (const name of names.filter((file) => file.endsWith('.crt'))) {
    authorities.push((await readIfExists(join(folder, name))) ?? '');
  }
  const client = names.find((file) => file.endsWith('.cert'));
  if (client === undefined) return { authorities, certificate: null, key: null };
  const keyPath = join(folder, client.replace(/\.cert$/, '.key'));
  const key = await readIfExists(keyPath);
  if (key === null) {
    throw new SkepError('FAILED_PRECONDITION', `the certificate ${join(folder, client)} has no key`, {
      help: `save its key as ${keyPath}`,
    });
  }
  return { authorities, certificate: await readIfExists(join(folder, client)), key };
}

function readFolders(host: string, folders: readonly string[]): Promise<readonly HostCertificates[]> {
  // The folder's name may include the default port.
  const names = /:[0-9]+$/.test(host) ? [host] : [host, `${host}:443`];
  return Promise.all(names.flatMap((name) => folders.map((folder) => readFolder(join(folder, name)))));
}

function bundlePaths(): readonly string[] {
  return process.env.SSL_CERT_FILE === undefined ? SYSTEM_BUNDLES : [process.env.SSL_CERT_FILE];
}

/** Returns a text that changes with the files of {@link secureContextOf}, which is too slow for each request. */
async function certificatesVersion(host: string, folders: readonly string[]): Promise<string> {
  const bundles = await Promise.all(bundlePaths().map((path) => stat(path).catch(() => undefined)));
  return JSON.stringify([bundles.map((bundle) => bundle?.ctimeMs), await readFolders(host, folders)]);
}

/**
 * Returns the TLS settings for a host: the system's roots and those in `<folder>/<host[:port]>/`. The client
 * certificate of the last folder is used. Throws FAILED_PRECONDITION with the name of an invalid file.
 */
export async function secureContextOf(host: string, folders: readonly string[]): Promise<SecureContext> {
  const found = await readFolders(host, folders);
  const bundle = await firstBundle(bundlePaths());
  const client = found.findLast(({ certificate }) => certificate !== null);
  const authorities = [
    ...(bundle === null ? rootCertificates : [bundle]),
    ...found.flatMap((certificates) => certificates.authorities),
  ];
  try {
    return createSecureContext({
      ca: authorities,
      ...(client?.certificate == null || client.key === null
        ? {}
        : { cert: client.certificate, key: client.key }),
    });
  } catch (error) {
    throw new SkepError('FAILED_PRECONDITION', `cannot read a certificate or key for registry ${host}`, {
      help: `check the files in ${folders.map((folder) => join(folder, host)).join(' and ')}`,
      cause: error,
    });
  }
}
