import { readFile } from 'node:fs/promises';
import { nullIfMissing } from '../../../platform/files.ts';
import type { ConnectionsCheck } from './core/drain-step.ts';

/** The kernel may lack IPv6 or SCTP. */
async function readOptional(pid: number, name: string): Promise<string> {
  return (await nullIfMissing(readFile(`/proc/${pid}/net/${name}`, 'utf8'))) ?? '';
}

/**
 * Reads the numbers of sockets by protocol, and the tables of TCP. The kernel walks through the sockets of all
 * containers for a table, which takes milliseconds, so an empty one is not read.
 */
async function readTcp(pid: number) {
  const parts = await Promise.all([
    readFile(`/proc/${pid}/net/sockstat`, 'utf8'),
    readOptional(pid, 'sockstat6'),
  ]);
  const counts = parts.join('');
  const [tcp, tcp6] = await Promise.all([
    /^TCP: inuse 0\b/m.test(counts) ? '' : readFile(`/proc/${pid}/net/tcp`, 'utf8'),
    /^TCP6: inuse 0\b/m.test(counts) ? '' : readOptional(pid, 'tcp6'),
  ]);
  return { counts, tcp, tcp6 };
}

/** If the sockets cannot be read, reports a connected client, so that the task gets its full drain time. */
export async function readOpenSockets(pid: number): Promise<Omit<ConnectionsCheck, 'atMs'>> {
  try {
    const [tables, sctp, sctpEndpoints] = await Promise.all([
      readTcp(pid),
      readOptional(pid, 'sctp/assocs'),
      readOptional(pid, 'sctp/eps'),
    ]);
    const isConnected = hasIncoming({ ...tables, sctp });
    const servesNobody = !isConnected && !hasServerSocket({ ...tables, sctpEndpoints });
    return { isConnected, isWaiting: hasUnaccepted(tables), servesNobody };
  } catch {
    return { isConnected: true, isWaiting: false };
  }
}

/** Returns the TCP ports on which a program accepts connections from other hosts; none when this is unknown. */
export async function readListeningPorts(pid: number): Promise<ReadonlySet<number>> {
  return listeningPorts(
    await readTcp(pid).then(
      ({ tcp, tcp6 }) => [tcp, tcp6],
      () => [],
    ),
  );
}

// States of sockets from linux/net/tcp_states.h, as /proc/net/tcp prints them.
const LISTEN = '0A';
/** ESTABLISHED, SYN_RECV, FIN_WAIT1, CLOSE_WAIT, NEW_SYN_RECV: data may still follow. */
const OPEN: ReadonlySet<string> = new Set(['01', '03', '04', '08', '0C']);
/** SYN_RECV and NEW_SYN_RECV: the handshake is not finished, or the queue is full. */
const HALF_OPEN: ReadonlySet<string> = new Set(['03', '0C']);
/** The lowest port that the kernel chooses for an outgoing connection by default (ip(7), ip_local_port_range). */
const FIRST_OUTGOING_PORT = 32_768;
const STATE_COLUMN = 3;
const QUEUES_COLUMN = 4;
/** 127.0.0.0/8 and ::1 in the kernel's byte order on little-endian machines. */
const LOOPBACK = /^(?:0{24}01000000|(?:0{16}FFFF0000)?[0-9A-F]{6}7F)$/;

interface Socket {
  readonly localAddress: string;
  readonly localPort: string;
  readonly peerAddress: string;
  readonly state: string;
  /** The receive queue: for a listening socket, the number of connections that the program has not accepted. */
  readonly received: number;
}

function socketsOf(table: string): readonly Socket[] {
  return table
    .split('\n')
    .slice(1)
    .flatMap((line) => {
      const columns = line.trim().split(/\s+/);
      const [localAddress = '', localPort] = (columns[1] ?? '').split(':');
      const [peerAddress] = (columns[2] ?? '').split(':');
      const state = columns[STATE_COLUMN];
      if (localPort === undefined || peerAddress === undefined || state === undefined) return [];
      const received = Number.parseInt(columns[QUEUES_COLUMN]?.split(':')[1] ?? '0', 16);
      return [{ localAddress, localPort, peerAddress, state, received }];
    });
}

/** Returns the ports of sockets that accept connections from other hosts. */
export function listeningPorts(tables: readonly string[]): ReadonlySet<number> {
  return new Set(
    tables
      .flatMap(socketsOf)
      .filter(({ localAddress, state }) => state === LISTEN && !LOOPBACK.test(localAddress))
      .map(({ localPort }) => Number.parseInt(localPort, 16)),
  );
}

/**
 * Reports whether an outside client is connected to a listening port. `tables` are the texts of /proc/net/tcp,
 * /proc/net/tcp6 and /proc/net/sctp/assocs in the container's network namespace, empty when missing. For TCP, outgoing
 * connections and health checks over the loopback device do not count. For SCTP, every connection counts.
 */
export function hasIncoming(tables: {
  readonly tcp: string;
  readonly tcp6: string;
  readonly sctp: string;
}): boolean {
  return hasConnectionIn(OPEN, tables) || tables.sctp.trim().split('\n').length > 1;
}

/**
 * Reports whether a container has any socket besides outgoing TCP connections. `counts` is the text of
 * /proc/net/sockstat and sockstat6. An accepted connection counts, because some servers only listen between two clients.
 */
function hasServerSocket(
  tables: Readonly<Record<'counts' | 'tcp' | 'tcp6' | 'sctpEndpoints', string>>,
): boolean {
  if (/^(?:UDP|UDPLITE|RAW)6?: inuse [1-9]/m.test(tables.counts)) return true;
  if (tables.sctpEndpoints.trim().split('\n').length > 1) return true;
  return [...socketsOf(tables.tcp), ...socketsOf(tables.tcp6)].some(
    ({ state, localPort }) => state === LISTEN || Number.parseInt(localPort, 16) < FIRST_OUTGOING_PORT,
  );
}

/** Reports whether the kernel holds a connection that the program has not accepted yet. */
export function hasUnaccepted(tables: { readonly tcp: string; readonly tcp6: string }): boolean {
  const sockets = [...socketsOf(tables.tcp), ...socketsOf(tables.tcp6)];
  return (
    sockets.some(({ state, received }) => state === LISTEN && received > 0) ||
    hasConnectionIn(HALF_OPEN, tables)
  );
}

/** Reports whether a connection to a listening port is in one of these states. */
function hasConnectionIn(
  states: ReadonlySet<string>,
  tables: { readonly tcp: string; readonly tcp6: string },
): boolean {
  const sockets = [...socketsOf(tables.tcp), ...socketsOf(tables.tcp6)];
  const listening = new Set(
    sockets.filter(({ state }) => state === LISTEN).map(({ localPort }) => localPort),
  );
  return sockets.some(
    ({ localPort, peerAddress, state }) =>
      states.has(state) && listening.has(localPort) && !LOOPBACK.test(peerAddress),
  );
}
