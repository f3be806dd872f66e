import type { Socket } from 'node:net';
import { join } from 'node:path';
import { tryOr } from '../lib/errors.ts';
import { projectRoot } from './project.ts';

/** The shortest time that the kernel accepts. */
const KEEPALIVE_MS = 1_000;

interface SystemCalls {
  /**
   * Gives the free pages of the C library's heap back to the system. By itself, the library only returns those at the
   * end of its heap, so it would keep what V8 once needed to compile, and the buffers of transfers.
   */
  readonly trimHeap: () => void;
  /** Sets TCP_USER_TIMEOUT of tcp(7), and reports whether that worked. */
  readonly setUserTimeout: (descriptor: number, timeoutMs: number) => boolean;
  /** Returns the descriptor of a netlink(7) socket in these multicast groups, or a negative errno. */
  readonly joinNetlink: (protocol: number, groupMask: number) => number;
  /** Takes one datagram without waiting, and drops what does not fit. Returns the length, or a negative errno. */
  readonly receive: (descriptor: number, into: Buffer) => number;
}

let loaded: SystemCalls | undefined;

/** Throws if the native module cannot be loaded. */
export function loadSystemCalls(): SystemCalls {
  if (loaded !== undefined) return loaded;
  const module = { exports: {} as SystemCalls };
  process.dlopen(module, join(projectRoot(), 'build', 'system-calls.node'));
  loaded = module.exports;
  return loaded;
}

/** Node.js has no public way to the descriptor, and caches the peer's address. */
interface SocketHandle {
  readonly fd: number;
  getpeername(address: object): number;
}

/**
 * Calls `onLost` once the other machine has acknowledged nothing for `timeoutMs`, or has ended the connection. A busy
 * program does not cause that. Returns a function that stops watching.
 */
export function watchConnection(socket: Socket, timeoutMs: number, onLost: () => void): () => void {
  const handle = () => (socket as { readonly _handle?: SocketHandle })._handle;
  const setUserTimeout = (valueMs: number): boolean =>
    tryOr(() => loadSystemCalls().setUserTimeout(handle()?.fd ?? -1, valueMs), false);
  if (!setUserTimeout(timeoutMs)) {
    const timer = setTimeout(onLost, timeoutMs);
    return () => clearTimeout(timer);
  }
  socket.setKeepAlive(true, KEEPALIVE_MS);
  // The kernel's word counts, also if the layers above the socket have missed its end.
  const timer = setInterval(() => handle()?.getpeername({}) === 0 || onLost(), KEEPALIVE_MS);
  return () => {
    clearInterval(timer);
    socket.setKeepAlive(false);
    setUserTimeout(0);
  };
}
