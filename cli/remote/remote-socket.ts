import { setMaxListeners } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { SkepError } from '../../lib/errors.ts';
import { GREETING } from '../../proto/local/json-lines.ts';
import { connectSsh, LoginRefused, parseSshTarget, type SshConnection, type SshTarget } from './ssh.ts';

const PREFIX = 'ssh://';
const DAEMON_SOCKET = '/run/skep/skep.sock';
const GREETING_TIMEOUT_MS = 10_000;

type Answer = 'answered' | 'closed' | 'silent';

/** Greets the daemon on a forwarded socket. ssh accepts connections even when no daemon is running. */
function greet(path: string, signal?: AbortSignal): Promise<Answer> {
  return new Promise((resolve) => {
    const socket = connect(path, () => socket.write(`${GREETING}\n`));
    const end = (answer: Answer) => {
      socket.destroy();
      resolve(answer);
    };
    signal?.addEventListener('abort', () => end('silent'), { once: true });
    socket.setTimeout(GREETING_TIMEOUT_MS, () => end('silent'));
    socket.once('data', () => end('answered'));
    for (const event of ['error', 'close']) socket.once(event, () => end('closed'));
  });
}

export interface RemoteDaemon {
  /** Returns the path of a local socket that leads to the daemon. It may be good for only one connection. */
  openSocket(): Promise<string>;
  /** Converts a URL of the server's loopback address to one that works on this machine. */
  localUrl(url: string): Promise<string>;
}

async function openDaemonOf(connection: SshConnection, signal?: AbortSignal): Promise<RemoteDaemon> {
  const server = connection.target.text;
  const forwarded = await connection.forward(DAEMON_SOCKET);
  const answer = await greet(forwarded, signal);
  // With AllowTcpForwarding no, sshd closes the connection, as it does when no daemon is running.
  const relayed = answer === 'closed' ? await connection.relay(DAEMON_SOCKET) : undefined;
  if ((relayed === undefined ? answer : await greet(relayed, signal)) !== 'answered') {
    throw new SkepError('UNAVAILABLE', `the Skep daemon on ${server} does not answer`, {
      help: 'check that skepd runs there, and that the user is root or in the group skep',
    });
  }
  return {
    openSocket: async () => relayed ?? forwarded,
    async localUrl(url) {
      if (relayed !== undefined) {
        throw new SkepError('FAILED_PRECONDITION', `sshd on ${server} does not forward ports`, {
          help: 'set AllowTcpForwarding local in its /etc/ssh/sshd_config, or serve the dashboard for a team (docs/operate/dashboard.md)',
        });
      }
      const local = new URL(url);
      local.port = String(await connection.forwardPort(Number(local.port)));
      return local.href;
    },
  };
}

/** The time for a server to answer before the next one is tried too. */
const NEXT_SERVER_MS = 1_000;

/**
 * Connects to the first daemon that answers. The address has the form `ssh://USER@HOST[:PORT][,USER@HOST…]`.
 */
export async function openRemoteDaemon(
  address: string,
  environment: Readonly<Record<string, string | undefined>>,
): Promise<RemoteDaemon> {
  const targets = address.slice(PREFIX.length).split(',').map(parseSshTarget);
  const options = { environment, acceptsNewKeys: false };
  const attempts = new AbortController();
  const { signal } = attempts;
  // There is a listener for each server, and Node.js warns about more than ten.
  setMaxListeners(0, signal);
  const failures: unknown[] = [];
  const open = async (target: SshTarget, index: number): Promise<RemoteDaemon> => {
    await pause(index * NEXT_SERVER_MS, undefined, { signal });
    return openDaemonOf(await connectSsh(target, { ...options, mayAsk: false, signal }), signal);
  };
  try {
    return await Promise.any(targets.map(open));
  } catch (thrown) {
    failures.push(...(thrown as AggregateError).errors);
  } finally {
    attempts.abort();
  }
  // No server accepted a key. Retry the first server that refused the login, this time with a password prompt.
  for (const [index, target] of targets.entries()) {
    if (!(failures[index] instanceof LoginRefused)) continue;
    return openDaemonOf(await connectSsh(target, { ...options, mayAsk: true }));
  }
  throw failures[0];
}
