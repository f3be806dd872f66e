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

/**
 * Lets the kernel end a connection once the other machine has acknowledged nothing for `timeoutMs`. A busy program does
 * not cause that. Returns a function that undoes this.
 */
export function watchConnection(socket: Socket, timeoutMs: number): () => void {
  const setUserTimeout = (valueMs: number): boolean => {
    // Node.js has no public way to the descriptor.
    const descriptor = (socket as { readonly _handle?: { readonly fd?: number } })._handle?.fd ?? -1;
    return tryOr(() => loadSystemCalls().setUserTimeout(descriptor, valueMs), false);
  };
  if (!setUserTimeout(timeoutMs)) {
    const timer = setTimeout(() => socket.destroy(), timeoutMs);
    return () => clearTimeout(timer);
  }
  socket.setKeepAlive(true, KEEPALIVE_MS);
  return () => {
    socket.setKeepAlive(false);
    setUserTimeout(0);
  };
}
