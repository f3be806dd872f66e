import type { WebSocket } from 'ws';
import { SESSION_ENDED, type ServerMessage } from '../../dashboard/protocol.ts';
import { toSkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import type { Store } from '../../manager/store/store.ts';
import { VERSION } from '../engine.ts';
import {
  countDue,
  emptyTables,
  formatAll,
  type LiveTables,
  noteChanges,
  noteEverything,
  noteHeld,
  takeChanges,
} from './core/live-tables.ts';
import type { Visitor } from './core/sessions.ts';
import { createPageCalls, type PageServices } from './page-calls.ts';

const MAX_PAGES = 200;
/** WebSocket close codes after which the page may reconnect: the manager stops, or has too many pages. */
const RESTARTING = 1012;
const FULL = 1013;

interface PageConnection {
  readonly page: OpenPage;
  /** Returns undefined when the session has ended. */
  readonly visitorNow: () => Visitor | undefined;
  readonly store: Store;
}

/** The manager whose state the pages show. */
export interface ManagerHere {
  readonly nodeId: string;
  readonly store: Store;
}

export interface PageConnections {
  /** `visitorNow` returns the user of the page while the session lasts. */
  receive(socket: WebSocket, peerAddress: string, visitorNow: () => Visitor | undefined): void;
  /** Closes pages without a session, manager or browser. */
  check(): void;
  close(): void;
}

export function createPageConnections(options: {
  /** Returns undefined when this node is not a manager. */
  readonly managerNow: () => ManagerHere | undefined;
  readonly services: PageServices;
  readonly clock: Clock;
}): PageConnections {
  const { managerNow, services, clock } = options;
  const pageConnections = new Set<PageConnection>();
  const hubs = new WeakMap<Store, PageHub>();
  const hubOf = (store: Store): PageHub => {
    const hub = hubs.get(store) ?? createPageHub(store, clock);
    hubs.set(store, hub);
    return hub;
  };
  return {
    receive(socket, peerAddress, visitorNow) {
      const visitor = visitorNow();
      const manager = managerNow();
      if (visitor === undefined) return socket.close(SESSION_ENDED, 'the session is over');
      if (manager === undefined) return socket.close(RESTARTING, 'there is no manager');
      if (pageConnections.size >= MAX_PAGES) return socket.close(FULL, `${MAX_PAGES} pages are open`);
      const { nodeId, store } = manager;
      const page = openPage(socket, {
        hello: {
          kind: 'hello',
          role: visitor.role,
          user: visitor.user,
          cluster: store.view().cluster?.spec.name ?? '',
          nodeId,
          version: VERSION,
          nowMs: clock.nowMs(),
        },
        hub: hubOf(store),
        services,
        peerAddress,
        clock,
        onClosed: () => pageConnections.delete(connection),
      });
      const connection: PageConnection = { page, visitorNow, store };
      pageConnections.add(connection);
    },
    check() {
      for (const { page, visitorNow, store } of pageConnections) {
        if (visitorNow() === undefined) page.close(SESSION_ENDED, 'the session is over');
        else if (store !== managerNow()?.store) page.close(RESTARTING, 'this manager has stopped');
        else page.check(clock.nowMs());
      }
    },
    close() {
      for (const { page } of pageConnections) page.close(RESTARTING, 'this manager stops');
    },
  };
}

/** A silent page is pinged after this time, and closed after the same time again. */
const SILENCE_MS = 30_000;
const INVALID_MESSAGE = 1008;

interface OpenPage {
  /** Closes the page when its browser is gone. */
  check(nowMs: number): void;
  close(code: number, reason: string): void;
}

interface OpenPageOptions {
  readonly hello: Extract<ServerMessage, { readonly kind: 'hello' }>;
  readonly hub: PageHub;
  readonly services: PageServices;
  readonly peerAddress: string;
  readonly clock: Clock;
  readonly onClosed: () => void;
}

/** Serves the page behind a socket until either side closes it. */
function openPage(socket: WebSocket, options: OpenPageOptions): OpenPage {
  const { hello, hub, services, peerAddress, clock, onClosed } = options;
  let lastMessageAtMs = clock.nowMs();
  let lastPingAtMs = lastMessageAtMs;
  const sendText = (text: Buffer | string, onTaken: () => void): void =>
    socket.send(text, { binary: false }, onTaken);
  const send = (text: string): Promise<void> => new Promise((resolve) => sendText(text, resolve));
  const calls = createPageCalls({ services, role: hello.role, peerAddress, send, clock });
  socket.on('error', () => undefined);
  socket.on('pong', () => {
    lastMessageAtMs = clock.nowMs();
  });
  socket.on('message', (data: Buffer) => {
    lastMessageAtMs = clock.nowMs();
    try {
      calls.receive(data.toString());
    } catch (thrown) {
      socket.close(INVALID_MESSAGE, toSkepError(thrown).message);
    }
  });
  void send(JSON.stringify(hello));
  const leave = hub.add(sendText);
  socket.once('close', () => {
    leave();
    calls.close();
    onClosed();
  });
  return {
    check(nowMs) {
      if (nowMs - lastMessageAtMs > 2 * SILENCE_MS) socket.terminate();
      else if (nowMs - Math.max(lastMessageAtMs, lastPingAtMs) > SILENCE_MS) {
        lastPingAtMs = nowMs;
        socket.ping();
      }
    },
    close(code, reason) {
      socket.close(code, reason);
    },
  };
}

/** The shortest interval between updates. */
const PAUSE_MS = 250;
/** The limits for one turn of the event loop: some milliseconds. */
const ROWS_IN_TURN = 250;
const TEXTS_IN_TURN = 1_000;

/** Sends a text message. Calls back when the connection has accepted it. */
export type SendText = (text: Buffer, onTaken: () => void) => void;

interface PageHub {
  /** Sends the whole state, then its changes. */
  add(send: SendText): () => void;
}

/** The state while there are pages. */
interface LiveState {
  readonly tables: LiveTables;
  /** True when every row was checked once. */
  isComplete: boolean;
  /** Marked rows that are left in this pass. Changes in the meantime belong to the next one. */
  left: number;
  /** The message with the whole state while it is current. Pages that open together share it. */
  snapshot: Buffer | undefined;
  /** The unfinished parts of that message. No rows are checked until it is complete. */
  parts: { readonly texts: Generator<string, void>; readonly done: Buffer[] } | undefined;
  readonly unwatch: () => void;
}

/** The hub watches the store only while there are pages, and works in small steps. */
export function createPageHub(store: Pick<Store, 'view' | 'watch'>, clock: Clock): PageHub {
  const readers = new Map<SendText, Reader>();
  let live: LiveState | undefined;
  let cancelTurn: (() => void) | undefined;

  const scheduleTurn = (delayMs: number): void => {
    if (delayMs === 0) cancelTurn?.();
    else if (cancelTurn !== undefined) return;
    cancelTurn = clock.schedule(delayMs, () => {
      cancelTurn = undefined;
      if (live !== undefined && takeTurn(live)) scheduleTurn(0);
    });
  };

  const sendCounted = (send: SendText, text: Buffer): void =>
    send(text, () => {
      const reader = readers.get(send);
      if (reader === undefined) return;
      const after = afterReading(reader, text.length);
      readers.set(send, after);
      if (needsSnapshot(after)) scheduleTurn(0);
    });

  const sendChanges = (message: string): void => {
    const text = Buffer.from(message);
    for (const [send, reader] of readers) {
      const offered = afterUpdate(reader, text.length);
      readers.set(send, offered);
      if (!offered.isBehind) sendCounted(send, text);
    }
  };

  /** Adds a part to the message with the whole state. */
  const extendSnapshot = (state: LiveState): void => {
    state.parts ??= { texts: formatAll(state.tables, TEXTS_IN_TURN), done: [] };
    const { texts, done } = state.parts;
    const next = texts.next();
    if (next.done !== true) {
      done.push(Buffer.from(next.value));
      return;
    }
    state.snapshot = Buffer.concat(done);
    state.parts = undefined;
  };

  /** Returns true while there is more to do. */
  const takeTurn = (state: LiveState): boolean => {
    // One page at a time, because the kernel would copy too long for many.
    const waiting = [...readers].find(([, reader]) => needsSnapshot(reader))?.[0];
    if (
      state.parts !== undefined ||
      (state.isComplete && waiting !== undefined && state.snapshot === undefined)
    ) {
      extendSnapshot(state);
      return true;
    }
    if (state.snapshot !== undefined && waiting !== undefined) {
      readers.set(waiting, afterSnapshot(state.snapshot.length));
      sendCounted(waiting, state.snapshot);
      return true;
    }
    return checkRows(state);
  };

  /** Returns true while this pass is unfinished, or pages wait for its end. */
  const checkRows = (state: LiveState): boolean => {
    if (state.left === 0) state.left = countDue(state.tables);
    const limit = Math.min(state.left, ROWS_IN_TURN);
    const message = takeChanges(state.tables, store.view(), limit);
    state.left -= limit;
    if (message !== undefined) {
      state.snapshot = undefined;
      if (state.isComplete) sendChanges(message);
    }
    if (state.left > 0) return true;
    if (countDue(state.tables) > 0) scheduleTurn(PAUSE_MS);
    const isFirst = !state.isComplete;
    state.isComplete = true;
    return isFirst;
  };

  const begin = (): LiveState => {
    const tables = emptyTables();
    noteEverything(tables, store.view());
    const unwatch = store.watch((changes) => {
      // A snapshot replaced the whole state.
      if (changes.length === 0) noteEverything(tables, store.view());
      else noteChanges(tables, store.view(), changes);
      if (countDue(tables) === 0) return;
      noteHeld(tables);
      scheduleTurn(PAUSE_MS);
    });
    return { tables, isComplete: false, left: 0, snapshot: undefined, parts: undefined, unwatch };
  };

  return {
    add(send) {
      readers.set(send, NEW_READER);
      live ??= begin();
      scheduleTurn(0);
      return () => {
        if (!readers.delete(send) || readers.size > 0) return;
        live?.unwatch();
        cancelTurn?.();
        live = undefined;
        cancelTurn = undefined;
      };
    },
  };
}

/** A page with more unread data gets nothing until it has read that, and then the whole state. */
export const MAX_UNREAD_BYTES = 1024 ** 2;

/** Tracks how much of the updates a page has read. */
interface Reader {
  /** Bytes that were sent, but not yet accepted by the connection. */
  readonly unreadBytes: number;
  /** Above this number of unread bytes, the page is behind. The limit includes a whole state that is being sent. */
  readonly maxUnreadBytes: number;
  /** True when the page missed an update and needs the whole state. */
  readonly isBehind: boolean;
}

export const NEW_READER: Reader = { unreadBytes: 0, maxUnreadBytes: MAX_UNREAD_BYTES, isBehind: true };

/** The update must be sent unless the reader is behind. */
export function afterUpdate(reader: Reader, bytes: number): Reader {
  if (reader.isBehind) return reader;
  const unreadBytes = reader.unreadBytes + bytes;
  return unreadBytes > reader.maxUnreadBytes ? { ...reader, isBehind: true } : { ...reader, unreadBytes };
}

export function needsSnapshot({ isBehind, unreadBytes }: Reader): boolean {
  return isBehind && unreadBytes === 0;
}

export function afterSnapshot(bytes: number): Reader {
  return { unreadBytes: bytes, maxUnreadBytes: bytes + MAX_UNREAD_BYTES, isBehind: false };
}

export function afterReading(reader: Reader, bytes: number): Reader {
  const unreadBytes = reader.unreadBytes - bytes;
  return {
    ...reader,
    unreadBytes,
    maxUnreadBytes: unreadBytes === 0 ? MAX_UNREAD_BYTES : reader.maxUnreadBytes,
  };
}
