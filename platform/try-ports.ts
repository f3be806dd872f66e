import { connect, type Socket } from 'node:net';
import { systemCodeOf } from '../lib/errors.ts';
import type { TestedPort } from '../lib/host-check/peer-check.ts';

/** Long enough for two retransmissions of a lost SYN, which happen after one and three seconds. */
const CONNECT_TIMEOUT_MS = 4_000;

export function tryPort(host: string, port: number, timeoutMs = CONNECT_TIMEOUT_MS): Promise<PortState> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: timeoutMs });
    const end = (state: PortState) => {
      socket.destroy();
      resolve(state);
    };
    socket.once('connect', () => end('open'));
    // `setImmediate` lets an answer that has already arrived come first.
    socket.once('timeout', () => setImmediate(() => end('silent')));
    socket.once('error', (thrown) => end(systemCodeOf(thrown) === 'ECONNREFUSED' ? 'refused' : 'silent'));
  });
}

/** Reports whether packets reach a port and return, whether or not a program listens there. */
export async function isAnswering(host: string, port: number): Promise<boolean> {
  return (await tryPort(host, port)) !== 'silent';
}

/** The start times of the connection attempts. There are several, because a packet may get lost. */
const ATTEMPTS_AT_MS = [0, 100, 250];
/** Long enough for a round trip to the other side of the world. */
const MAX_ANSWER_MS = 500;

/** If a timer fires more than this late, the process was busy. */
const MAX_LATE_MS = 50;

/** `refused` means that the machine runs, but nothing listens on the port. */
export type PortState = 'open' | 'refused' | 'silent';

/** Probes a port by connecting to it. The kernel of a running machine answers even when all programs are busy. */
export function findPortState(
  host: string,
  port: number,
  answerTimeoutMs = MAX_ANSWER_MS,
): Promise<PortState> {
  return new Promise((resolve) => {
    const sockets: Socket[] = [];
    const end = (state: PortState) => {
      for (const timer of timers) clearTimeout(timer);
      for (const socket of sockets) socket.destroy();
      resolve(state);
    };
    const attempt = () => {
      const socket = connect({ host, port });
      sockets.push(socket);
      socket.once('connect', () => end('open'));
      socket.on('error', (thrown) => {
        if (systemCodeOf(thrown) === 'ECONNREFUSED') end('refused');
      });
    };
    const timers = ATTEMPTS_AT_MS.map((atMs) => setTimeout(attempt, atMs));
    const startedAtMs = performance.now();
    const giveUp = () => {
      // If this process was busy, it may have sent its attempts only now.
      const lateByMs = performance.now() - startedAtMs - answerTimeoutMs;
      if (lateByMs <= MAX_LATE_MS) end('silent');
      else timers.push(setTimeout(() => setImmediate(() => end('silent')), answerTimeoutMs));
    };
    // `setImmediate` lets answers that have already arrived come first.
    timers.push(setTimeout(() => setImmediate(giveUp), answerTimeoutMs));
  });
}

/** Opens and closes a connection to each of the ports at the same time. */
export async function tryPorts(host: string, ports: readonly number[]): Promise<readonly TestedPort[]> {
  return Promise.all(ports.map(async (port) => ({ port, reached: (await tryPort(host, port)) === 'open' })));
}
