import { once } from 'node:events';
import { chmod, chown, mkdtemp, readFile, rename, rm } from 'node:fs/promises';
import { connect as connectSocket, type Server } from 'node:net';
import { dirname, join } from 'node:path';
import { describeError, SkepError } from '../lib/errors.ts';
import type { HostPort } from '../lib/network/host-port.ts';

/** Members of this group may use the sockets of the node, which gives them the rights of root. */
export const USER_GROUP = 'skep';

const PROBE_TIMEOUT_MS = 1_000;

function isServed(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connectSocket(path);
    const finish = (served: boolean) => {
      socket.destroy();
      resolve(served);
    };
    socket.setTimeout(PROBE_TIMEOUT_MS, () => finish(true));
    socket.on('connect', () => finish(true));
    socket.on('error', () => finish(false));
  });
}

/** Throws FAILED_PRECONDITION, with `help`, when a running daemon answers on the socket. */
export async function requireUnusedSocket(
  path: string,
  help = 'stop that daemon, or use another --run-root',
): Promise<void> {
  if (!(await isServed(path))) return;
  throw new SkepError('FAILED_PRECONDITION', `another daemon answers on ${path}`, { help });
}

export interface SocketAccess {
  /** The group that may use the socket; null = only root. */
  readonly groupId: number | null;
}

/**
 * Listens on a unix socket at `path`. The socket is created in a private folder and then moved, so that it never has
 * the wrong permissions. Replaces the socket of a dead daemon. Throws FAILED_PRECONDITION, with `help`, if a running
 * daemon answers on the socket.
 */
export async function listenOnSocket(
  server: Server,
  path: string,
  { groupId }: SocketAccess,
  help?: string,
): Promise<void> {
  await requireUnusedSocket(path, help);
  // Socket paths have a length limit, so the temporary name (`.XXXXXX/s`) is no longer than `skep.sock`.
  const folder = await mkdtemp(`${dirname(path)}/.`);
  try {
    const temporaryPath = join(folder, 's');
    await once(server.listen(temporaryPath), 'listening');
    if (groupId !== null) await chown(temporaryPath, 0, groupId);
    await chmod(temporaryPath, groupId === null ? 0o600 : 0o660);
    await rename(temporaryPath, path);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Listens on a socket that the supervisor opened, and that outlives this process. */
export async function listenOnPassed(server: Server, descriptor: number): Promise<void> {
  await once(server.listen({ fd: descriptor }), 'listening');
}

/** Throws FAILED_PRECONDITION with `subject` and `help` when listening fails. */
export function listenOnAddress(
  server: Server,
  { host, port }: HostPort,
  { subject, help }: { readonly subject: string; readonly help: string },
): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', (cause) => {
      const message = `cannot serve ${subject} on ${host}:${port}: ${describeError(cause)}`;
      reject(new SkepError('FAILED_PRECONDITION', message, { help, cause }));
    });
    server.listen(port, host, resolve);
  });
}

export async function findGroupId(name: string): Promise<number | null> {
  const groups = await readFile('/etc/group', 'utf8').catch(() => '');
  const found = groups.split('\n').find((line) => line.startsWith(`${name}:`));
  const id = Number(found?.split(':')[2]);
  return found === undefined || !Number.isInteger(id) ? null : id;
}
