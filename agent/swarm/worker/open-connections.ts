import { readFile } from 'node:fs/promises';
import { nullIfMissing } from '../../../platform/files.ts';

async function readTable(pid: number, name: string): Promise<string> {
  const text = readFile(`/proc/${pid}/net/${name}`, 'utf8');
  // The kernel may lack IPv6 or SCTP.
  return name === 'tcp' ? text : ((await nullIfMissing(text)) ?? '');
}

/** If the sockets cannot be read, reports a connected client, so that the task gets its full drain time. */
export async function readOpenSockets(
  pid: number,
): Promise<{ readonly isConnected: boolean; readonly isWaiting: boolean }> {
  try {
    const [tcp, tcp6, sctp] = await Promise.all([
      readTable(pid, 'tcp'),
      readTable(pid, 'tcp6'),
      readTable(pid, 'sctp/assocs'),
    ]);
    return { isConnected: hasIncoming({ tcp, tcp6, sctp }), isWaiting: hasUnaccepted({ tcp, tcp6 }) };
  } catch {
    return { isConnected: true, isWaiting: false };
  }
}

/** Returns the TCP ports on which a program accepts connections from other hosts; none when this is unknown. */
export async function readListeningPorts(pid: number): Promise<ReadonlySet<number>> {
  const tables = await Promise.all([readTable(pid, 'tcp'), readTable(pid, 'tcp6')]).catch(() => []);
  return listeningPorts(tables);
}

// States of sockets from linux/net/tcp_states.h, as /proc/net/tcp prints them.
const LISTEN = '0A';
/** ESTABLISHED, SYN_RECV, FIN_WAIT1, CLOSE_WAIT, NEW_SYN_RECV: data may still follow. */
const OPEN: ReadonlySet<string> = new Set(['01', '03', '04', '08', '0C']);
/** SYN_RECV and NEW_SYN_RECV: the handshake is not finished, or the queue is full. */
const HALF_OPEN: ReadonlySet<string> = new Set(['03', '0C']);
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
