import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { SkepError } from '../../lib/errors.ts';
import { streamOverWebSocket } from '../../platform/websocket-stream.ts';
import { parseFingerprint } from './fingerprint.ts';
import type { RemoteDaemon } from './remote-socket.ts';
import type { Environment } from './saved-clusters.ts';
import { readLogin } from './saved-logins.ts';
import { controlFolder } from './ssh.ts';
import { findManager, openCalls, originOf } from './tls-manager.ts';

export function fingerprintIn({ SKEP_FINGERPRINT }: Environment): string | undefined {
  return SKEP_FINGERPRINT === undefined ? undefined : parseFingerprint(SKEP_FINGERPRINT, 'SKEP_FINGERPRINT');
}

function relay(socket: Socket, stream: Duplex): void {
  socket.on('error', () => undefined);
  socket.once('close', () => stream.destroy());
  // The caller may still be sending when the manager refuses. It must be able to read why.
  stream.once('close', () => socket.unpipe(stream).resume().end());
  socket.pipe(stream).pipe(socket);
}

/**
 * Returns the path of a socket in a private folder that leads to the stream, and disappears with its first connection.
 * gRPC, which is needed for a manager of another version, can only connect to a socket.
 */
async function offerOnce(folder: string, stream: Duplex): Promise<string> {
  const path = join(folder, `tls.${randomBytes(8).toString('hex')}`);
  const server = createServer((socket) => {
    server.close();
    relay(socket, stream);
  });
  await once(server.listen(path), 'listening');
  server.unref();
  return path;
}

export async function openTlsDaemon(
  address: string,
  environment: Environment,
  givenToken: string | undefined,
): Promise<RemoteDaemon> {
  const origin = originOf(address);
  const givenFingerprint = fingerprintIn(environment);
  const saved = await readLogin(environment, origin);
  const token = givenToken ?? saved.token;
  if (token === undefined) {
    throw new SkepError('UNAUTHENTICATED', `you are not logged in to ${origin}`, {
      help: `run skep cluster login ${origin}, or set SKEP_TOKEN`,
    });
  }
  const manager = await findManager(environment, origin, givenFingerprint ?? saved.fingerprint);
  const folder = await controlFolder(environment);
  return {
    // Connects first, so that the call fails with the reason of a refusal.
    openSocket: async () => offerOnce(folder, streamOverWebSocket(await openCalls(manager, token))),
    localUrl: async () => origin,
  };
}
