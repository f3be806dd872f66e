import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { connect } from 'node:tls';
import { parseReference } from '../../lib/images/image-reference.ts';
import { createTransport, firstBundle, secureContextOf } from '../../registry/transport.ts';
import { makeFolder } from '../harness/folder.ts';
import { clientFor, forever } from './quick-client.ts';

const HOST = 'registry.example:5000';

function reasonToSkip(): string | false {
  try {
    execFileSync('openssl', ['version'], { stdio: 'ignore' });
    return false;
  } catch {
    return 'openssl not installed';
  }
}

describe('the certificates of a registry', { skip: reasonToSkip() }, () => {
  let folder: string;
  let port: number;
  let close: () => void;

  before(async () => {
    folder = makeFolder();
    const keyPath = join(folder, 'key.pem');
    const certificatePath = join(folder, 'certificate.pem');
    const words = [
      'req',
      '-x509',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-subj',
      '/CN=registry.example',
      '-days',
      '2',
    ];
    const name = ['-addext', 'subjectAltName=DNS:registry.example,IP:127.0.0.1'];
    execFileSync('openssl', [...words, ...name, '-keyout', keyPath, '-out', certificatePath], {
      stdio: 'ignore',
    });
    const [key, cert] = [readFileSync(keyPath), readFileSync(certificatePath)];
    // The server and the client use the same self-signed certificate.
    const server = createServer(
      { key, cert, ca: cert, requestCert: true, rejectUnauthorized: false },
      (request, response) => {
        const { authorized } = request.socket as unknown as { authorized: boolean };
        response.end(authorized ? 'known' : 'unknown');
      },
    );
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    port = (server.address() as AddressInfo).port;
    close = () => {
      server.closeAllConnections();
      server.close();
    };
    mkdirSync(join(folder, 'docker', HOST), { recursive: true });
    mkdirSync(join(folder, 'skep', HOST), { recursive: true });
    writeFileSync(join(folder, 'docker', HOST, 'ca.crt'), cert);
    writeFileSync(join(folder, 'skep', HOST, 'client.cert'), cert);
    writeFileSync(join(folder, 'skep', HOST, 'client.key'), key);
  });
  after(() => {
    close?.();
  });

  async function handshake(folders: readonly string[]): Promise<string> {
    const secureContext = await secureContextOf(
      HOST,
      folders.map((name) => join(folder, name)),
    );
    return new Promise((resolve, reject) => {
      const socket = connect({ port, host: '127.0.0.1', servername: 'registry.example', secureContext });
      socket.on('error', (error: NodeJS.ErrnoException) => reject(error));
      socket.on('secureConnect', () => socket.end('GET / HTTP/1.0\r\n\r\n'));
      let output = '';
      socket.on('data', (piece) => {
        output += String(piece);
      });
      socket.on('end', () => resolve(output.split('\r\n\r\n')[1] ?? ''));
    });
  }

  it('are trusted if the folder of the host contains their authority', async () => {
    assert.equal(await handshake(['docker']), 'unknown');
  });

  it('are not trusted otherwise', async () => {
    await assert.rejects(handshake(['skep']), { code: 'DEPTH_ZERO_SELF_SIGNED_CERT' });
  });

  it('of clients are read from all folders', async () => {
    assert.equal(await handshake(['docker', 'skep', 'missing']), 'known');
  });

  it('can be UTF-16 files with Windows line endings', async () => {
    const windowsText = (name: string) => {
      const text = readFileSync(join(folder, name), 'utf8').replaceAll('\n', '\r\n');
      return Buffer.from(`\uFEFF${text}`, 'utf16le');
    };
    mkdirSync(join(folder, 'windows', HOST), { recursive: true });
    writeFileSync(join(folder, 'windows', HOST, 'ca.crt'), windowsText('certificate.pem'));
    writeFileSync(join(folder, 'windows', HOST, 'client.cert'), windowsText('certificate.pem'));
    writeFileSync(join(folder, 'windows', HOST, 'client.key'), windowsText('key.pem'));
    assert.equal(await handshake(['windows']), 'known');
  });

  it('of clients cause an error with the file name if their key is missing or invalid', async () => {
    const host = 'half.example';
    mkdirSync(join(folder, 'skep', host));
    writeFileSync(join(folder, 'skep', host, 'client.cert'), 'x');
    await assert.rejects(secureContextOf(host, [join(folder, 'skep')]), {
      code: 'FAILED_PRECONDITION',
      help: /client\.key/,
    });
    writeFileSync(join(folder, 'skep', host, 'client.key'), 'x');
    await assert.rejects(secureContextOf(host, [join(folder, 'skep')]), {
      code: 'FAILED_PRECONDITION',
      message: /certificate or key/,
    });
  });

  it('apply to the next request after they are added or removed', async (test) => {
    const url = new URL(`https://127.0.0.1:${port}/`);
    const transport = createTransport({ insecure: [], mirrors: [], certificateFolders: [folder] }, 30_000);
    test.after(() => transport.close());
    const ask = async () => {
      const answer = await transport.send({
        method: 'GET',
        url,
        trust: 'checked',
        headers: {},
        signal: forever(),
      });
      return String(await answer.collect(100));
    };
    const add = (name: string, source: string) =>
      writeFileSync(join(folder, url.host, name), readFileSync(join(folder, source)));
    await assert.rejects(ask(), /self-signed/);
    mkdirSync(join(folder, url.host));
    add('ca.crt', 'certificate.pem');
    assert.equal(await ask(), 'unknown');
    add('client.cert', 'certificate.pem');
    add('client.key', 'key.pem');
    assert.equal(await ask(), 'known');
    rmSync(join(folder, url.host), { recursive: true });
    await assert.rejects(ask(), /self-signed/);
  });

  it('of registries on this machine are not verified, as with Docker', async (test) => {
    const client = clientFor(test);
    const call = { login: null, signal: forever() };
    const reference = parseReference(`127.0.0.1:${port}/web:1`);
    const { bytes } = await client.manifest(reference, call);
    assert.equal(Buffer.from(bytes).toString(), 'unknown');
  });
});

it('the authorities of the machine are read from the first existing file', async () => {
  const folder = makeFolder();
  const [none, first, second] = ['none', 'first', 'second'].map((name) => join(folder, name));
  assert.ok(none !== undefined && first !== undefined && second !== undefined);
  for (const path of [first, second]) writeFileSync(path, path);
  assert.equal(await firstBundle([none, first, second]), first);
  assert.equal(await firstBundle([none]), null);
});
