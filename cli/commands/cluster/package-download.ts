import { createHash } from 'node:crypto';
import { createReadStream, createWriteStream, existsSync } from 'node:fs';
import { mkdir, readFile, rename, rm } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import { get as getOverTls } from 'node:https';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { rootCertificates } from 'node:tls';
import { SkepError } from '../../../lib/errors.ts';
import { waitForDistantHosts } from '../../../platform/distant-hosts.ts';
import { projectRoot } from '../../../platform/project.ts';
import type { Terminal } from '../../context.ts';

const SILENCE_TIMEOUT_MS = 30_000;
const MAX_REDIRECTS = 5;
const MAX_LIST_BYTES = 1024 * 1024;
const MAX_PACKAGE_BYTES = 1024 * 1024 * 1024;
const HELP = 'check SKEP_PACKAGES_URL, or download the package yourself and name it with --package FILE';

/** What `npm run package` tells a client about the packages that were built with it. */
export interface Publication {
  /** The folder on a web server. */
  readonly url: string | undefined;
  /** The output of sha256sum. */
  readonly checksums: string | undefined;
}

export async function readPublication({ environment }: Terminal): Promise<Publication> {
  const read = async (name: string) => {
    const path = join(projectRoot(), 'published', name);
    return existsSync(path) ? (await readFile(path, 'utf8')).trim() || undefined : undefined;
  };
  const url = environment.SKEP_PACKAGES_URL || (await read('url'));
  return { url: url?.replace(/\/+$/, ''), checksums: await read('SHA256SUMS') };
}

function checksumIn(list: string, name: string): string | undefined {
  const rows = list.split('\n').map((line) => line.trim().split(/\s+\*?/));
  return rows.find(([, file]) => file === name)?.[0];
}

async function hasChecksum(path: string, checksum: string | undefined): Promise<boolean> {
  if (checksum === undefined || !existsSync(path)) return false;
  const hash = createHash('sha256');
  for await (const part of createReadStream(path)) hash.update(part);
  return hash.digest('hex') === checksum;
}

async function request(url: URL, terminal: Terminal, redirects = 0): Promise<IncomingMessage> {
  // bin/skep hides this variable from Node.js.
  const extra = terminal.environment.NODE_EXTRA_CA_CERTS;
  const trust =
    extra && existsSync(extra) ? { ca: [...rootCertificates, await readFile(extra, 'utf8')] } : {};
  waitForDistantHosts();
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const options = { agent: false, timeout: SILENCE_TIMEOUT_MS, ...trust };
    const call = (url.protocol === 'https:' ? getOverTls : get)(url, options, resolve);
    call.on('error', reject).on('timeout', () => call.destroy(new Error('the server does not answer')));
  });
  const { statusCode, headers } = response;
  if (statusCode === 200) return response;
  response.destroy();
  if (headers.location === undefined || redirects === MAX_REDIRECTS)
    throw new Error(`the server answers with status ${statusCode}`);
  const next = new URL(headers.location, url);
  if (url.protocol === 'https:' && next.protocol !== 'https:')
    throw new Error('the server redirects to an address without HTTPS');
  return request(next, terminal, redirects + 1);
}

async function* download(url: string, terminal: Terminal, maxBytes: number): AsyncGenerator<Buffer> {
  try {
    let bytes = 0;
    for await (const part of await request(new URL(url), terminal)) {
      bytes += part.length;
      if (bytes > maxBytes) throw new Error(`it has more than ${maxBytes} bytes`);
      yield part;
    }
  } catch (cause) {
    throw new SkepError('UNAVAILABLE', `cannot download ${url}`, { cause, help: HELP });
  }
}

async function downloadChecksum(url: string, name: string, terminal: Terminal): Promise<string> {
  let list = '';
  for await (const part of download(`${url}/SHA256SUMS`, terminal, MAX_LIST_BYTES)) list += part;
  const checksum = checksumIn(list, name);
  if (checksum !== undefined) return checksum;
  throw new SkepError('NOT_FOUND', `${url} has no package ${name}`, { help: HELP });
}

/**
 * Makes sure that `path` is the published package `name`; returns false if there is no place to get it from. The
 * checksums in the client count before those of the web server, so that a mirror cannot replace the package.
 */
export async function fetchPackage(
  terminal: Terminal,
  { url, checksums = '' }: Publication,
  name: string,
  path: string,
): Promise<boolean> {
  const known = checksumIn(checksums, name);
  const checksum = known ?? (url === undefined ? undefined : await downloadChecksum(url, name, terminal));
  if (await hasChecksum(path, checksum)) return true;
  if (url === undefined) return false;
  terminal.writeOut(`Downloading ${url}/${name}\n`);
  await mkdir(dirname(path), { recursive: true });
  const part = `${path}.${process.pid}`;
  try {
    await pipeline(download(`${url}/${name}`, terminal, MAX_PACKAGE_BYTES), createWriteStream(part));
    if (!(await hasChecksum(part, checksum))) {
      throw new SkepError('FAILED_PRECONDITION', `${url}/${name} has the wrong checksum`, {
        help: 'run the command again; if the package was replaced, install the client from there again',
      });
    }
    await rename(part, path);
    return true;
  } finally {
    await rm(part, { force: true });
  }
}
