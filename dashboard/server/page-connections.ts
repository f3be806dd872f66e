import type { WebSocket } from 'ws';
import { type Holder, rightsOf, seesEverything } from '../../lib/access/rights.ts';
import type { Change, DiskFault } from '../../lib/domain/objects.ts';
import { toSkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { VERSION } from '../../lib/version.ts';
import { visibleView } from '../../manager/access/core/visible.ts';
import { mayAffect, type Store, type StoreView } from '../../manager/store/store.ts';
import { hasPermission } from '../../proto/gate.ts';
import type { Caller } from '../../proto/messages.ts';
import { SESSION_ENDED, type ServerMessage } from '../protocol.ts';
import { hasRoom } from './core/connection-room.ts';
import {
  countDirtyRows,
  emptyTables,
  formatAll,
  type LiveTables,
  markAllRows,
  markChangedRows,
  markWaitingTasks,
  takeChanges,
} from './core/live-tables.ts';
import type { Visitor } from './core/sessions.ts';
import { callerOnPage } from './core/sessions.ts';
import { createPageCalls, type PageServices, problemCallsFor } from './page-calls.ts';
import { createProblemFeed, type ProblemFeed } from './problem-feed.ts';

const MAX_PAGES = 200;
/** WebSocket close codes after which the page may reconnect: its manager or rights change, or too many are open. */
const RESTARTING = 1012;
const TOO_MANY_PAGES = 1013;

interface PageConnection {
  readonly page: OpenPage;
  /** Returns undefined when the session has ended. */
  readonly currentVisitor: () => Visitor | undefined;
  readonly store: Store;
  readonly hub: PageHub;
  readonly feed: ProblemFeed;
  /** The caller when the page connected. */
  readonly caller: Caller;
}

function rightsText(caller: Caller): string {
  return JSON.stringify(rightsOf(caller));
}

/** Pages with the same scope see the same rows. */
function scopeOf(caller: Caller): string {
  return seesEverything(caller) ? '' : rightsText(caller);
}

/** The manager whose state the pages show. */
export interface LocalManager {
  readonly nodeId: string;
  readonly advertiseAddress: string;
  readonly store: Store;
  readonly diskFault?: () => DiskFault | undefined;
}

export type PageConnections = ReturnType<typeof createPageConnections>;

export function createPageConnections(options: {
  /** Returns undefined when this node is not a manager. */
  readonly currentManager: () => LocalManager | undefined;
  readonly services: PageServices;
  readonly clock: Clock;
}) {
  const { currentManager, services, clock } = options;
  const pageConnections = new Set<PageConnection>();
  const hubOf = (store: Store, caller: Caller): PageHub => {
    const scope = scopeOf(caller);
    const same = [...pageConnections].find((one) => one.store === store && scopeOf(one.caller) === scope);
    return same?.hub ?? createPageHub(store, clock, caller);
  };
  // Pages that see the same rows may still differ in the causes that they may read.
  const feedOf = (store: Store, caller: Caller): ProblemFeed => {
    const isSame = (one: PageConnection) =>
      one.store === store && rightsText(one.caller) === rightsText(caller);
    return (
      [...pageConnections].find(isSame)?.feed ?? createProblemFeed(store, clock, currentManager()?.diskFault)
    );
  };
  const check = ({ page, currentVisitor, store, caller }: PageConnection): void => {
    const visitor = currentVisitor();
    if (visitor === undefined) page.close(SESSION_ENDED, 'the session is over');
    else if (store !== currentManager()?.store) page.close(RESTARTING, 'this manager has stopped');
    else if (rightsText(callerOnPage(visitor, '')) !== rightsText(caller))
      page.close(RESTARTING, 'your rights have changed');
    else page.check(clock.nowMs());
  };
  return {
    /** Accepts the WebSocket of a page. `currentVisitor` returns the page's user, or undefined once the session ends. */
    receive(socket: WebSocket, peerAddress: string, currentVisitor: () => Visitor | undefined) {
      const visitor = currentVisitor();
      const manager = currentManager();
      if (visitor === undefined) return socket.close(SESSION_ENDED, 'the session is over');
      if (manager === undefined) return socket.close(RESTARTING, 'there is no manager');
      const { nodeId, store } = manager;
      const caller: Caller = { ...callerOnPage(visitor, peerAddress), nodeId };
      const open = [...pageConnections].map((other) => other.caller);
      if (open.length >= MAX_PAGES || !hasRoom('pages', open, caller))
        return socket.close(TOO_MANY_PAGES, `${open.length} pages are open`);
      // The live tables come from the store and not from a handler.
      if (!hasPermission(caller, 'view')) return socket.close(SESSION_ENDED, 'you may not view this swarm');
      const [hub, feed] = [hubOf(store, caller), feedOf(store, caller)];
      const unwatch = store.watch((changes) => {
        if (mayAffect(changes, 'cluster')) check(connection);
      });
      const page = openPage(socket, {
        caller,
        hello: {
          kind: 'hello',
          rights: rightsOf(caller),
          user: visitor.user,
          ...(caller.proof === 'password' && { hasPassword: true }),
          cluster: store.view().cluster?.spec.name ?? '',
          nodeId,
          version: VERSION,
          nowMs: clock.nowMs(),
        },
        hub,
        feed,
        services,
        peerAddress,
        clock,
        onClosed: () => {
          unwatch();
          pageConnections.delete(connection);
        },
      });
      const connection: PageConnection = { page, currentVisitor, store, hub, feed, caller };
      pageConnections.add(connection);
    },
    /** Closes the connections whose session, rights or manager have changed, or whose browser no longer responds. */
    check() {
      for (const connection of pageConnections) check(connection);
    },
    close() {
      for (const { page } of pageConnections) page.close(RESTARTING, 'this manager stops');
    },
  };
}

/** A page is pinged after this long without a message, and closed after twice as long. */
const SILENCE_MS = 30_000;
const INVALID_MESSAGE = 1008;

interface OpenPageOptions {
  readonly caller: Caller;
  readonly hello: Extract<ServerMessage, { readonly kind: 'hello' }>;
  readonly hub: PageHub;
  readonly feed: ProblemFeed;
  readonly services: PageServices;
  readonly peerAddress: string;
  readonly clock: Clock;
  readonly onClosed: () => void;
}

type OpenPage = ReturnType<typeof openPage>;

/** Serves the page behind a socket until either side closes it. */
function openPage(socket: WebSocket, options: OpenPageOptions) {
  const { caller, hello, hub, feed, services, peerAddress, clock, onClosed } = options;
  let lastMessageAtMs = clock.nowMs();
  let lastPingAtMs = lastMessageAtMs;
  const sendText = (text: Buffer | string, onSent: () => void): void =>
    socket.send(text, { binary: false }, onSent);
  const send = (text: string): Promise<void> => new Promise((resolve) => sendText(text, resolve));
  const calls = createPageCalls({ services, caller, peerAddress, send, clock });
  socket.on('error', () => undefined);
  socket.on('pong', () => {
    lastMessageAtMs = clock.nowMs();
  });
  socket.on('message', (data: Buffer) => {
    // A client can delay the end of the connection, and go on sending.
    if (socket.readyState !== socket.OPEN) return;
    lastMessageAtMs = clock.nowMs();
    try {
      calls.receive(data.toString());
    } catch (thrown) {
      socket.close(INVALID_MESSAGE, toSkepError(thrown).message);
    }
  });
  void send(JSON.stringify(hello));
  const leaveHub = hub.add(sendText);
  const leaveFeed = feed.add({ ...problemCallsFor(options), send: (text) => void send(text) });
  const leave = (): void => {
    leaveHub();
    leaveFeed();
  };
  socket.once('close', () => {
    leave();
    calls.close();
    onClosed();
  });
  return {
    /** Closes the page when its browser is gone. */
    check(nowMs: number) {
      if (nowMs - lastMessageAtMs > 2 * SILENCE_MS) socket.terminate();
      else if (nowMs - Math.max(lastMessageAtMs, lastPingAtMs) > SILENCE_MS) {
        lastPingAtMs = nowMs;
        socket.ping();
      }
    },
    close(code: number, reason: string) {
      socket.close(code, reason);
      leave();
      calls.close();
    },
  };
}

/** The shortest interval between updates. */
const UPDATE_INTERVAL_MS = 250;
/** How many rows are checked or sent in one turn of the event loop, so that a turn takes only a few milliseconds. */
const ROWS_PER_TURN = 250;
const TEXTS_PER_TURN = 1_000;

/** Sends a text message. Calls back when the connection has accepted it. */
export type SendText = (text: Buffer, onSent: () => void) => void;

interface PageHub {
  /** Adds a page, which gets the whole state and then the changes. Returns a function that removes the page. */
  add(send: SendText): () => void;
}

/** The state of a hub while at least one page is open. */
interface LiveState {
  readonly tables: LiveTables;
  /** True when every row was checked once. */
  isComplete: boolean;
  /** True when any row may have become visible or invisible, so that the next pass checks all of them. */
  needsAllRows: boolean;
  /** The number of dirty rows left in this pass. Rows that change in the meantime belong to the next pass. */
  remainingRows: number;
  /** The cached message with the whole state, shared by all pages that need it. Cleared when a row changes. */
  snapshot: Buffer | undefined;
  /** The snapshot that is being built. No rows are checked until it is complete. */
  parts: { readonly texts: Generator<string, void>; readonly done: Buffer[] } | undefined;
  /** Returns the part of the state that the pages may see. All rows are made from it. */
  readonly view: () => StoreView;
  readonly unwatch: () => void;
}

/** Only tasks and nodes cannot change which other objects a caller sees. */
function mayChangeVisibility(change: Change): boolean {
  const kind = change.kind === 'put' ? change.object.kind : change.objectKind;
  return kind !== 'task' && kind !== 'node';
}

/** Starts to note the rows that may have changed. `onChanged` is called after each change of the store. */
function watchRows(store: Pick<Store, 'view' | 'watch'>, viewer: Holder, onChanged: () => void): LiveState {
  const tables = emptyTables();
  const isFiltered = !seesEverything(viewer);
  let visible: StoreView | undefined;
  const state: LiveState = {
    ...{
      tables,
      isComplete: false,
      needsAllRows: true,
      remainingRows: 0,
      snapshot: undefined,
      parts: undefined,
    },
    view: () => {
      if (!isFiltered) return store.view();
      visible ??= visibleView(store.view(), viewer);
      return visible;
    },
    unwatch: store.watch((changes) => {
      visible = undefined;
      // An empty list of changes means that the whole content of the store was replaced.
      if (changes.length === 0 || (isFiltered && changes.some(mayChangeVisibility)))
        state.needsAllRows = true;
      else markChangedRows(tables, store.view(), changes);
      if (!hasWork(state)) return;
      markWaitingTasks(tables);
      onChanged();
    }),
  };
  return state;
}

function hasWork({ needsAllRows, tables }: LiveState): boolean {
  return needsAllRows || countDirtyRows(tables) > 0;
}

/** Creates the hub that sends pages the state that `viewer` may see. It watches the store only while pages are open. */
export function createPageHub(store: Pick<Store, 'view' | 'watch'>, clock: Clock, viewer: Holder): PageHub {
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
    state.parts ??= { texts: formatAll(state.tables, TEXTS_PER_TURN), done: [] };
    const { texts, done } = state.parts;
    const next = texts.next();
    if (next.done !== true) {
      done.push(Buffer.from(next.value));
      return;
    }
    state.snapshot = Buffer.concat(done);
    state.parts = undefined;
  };

  /** Does one step: builds part of the snapshot, sends it to a page, or checks rows. Returns true if work remains. */
  const takeTurn = (state: LiveState): boolean => {
    // Send the snapshot to one page per turn, because copying it to many sockets would block the event loop.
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

  /** Checks the next dirty rows. Returns true if rows remain, or if the first pass just ended and snapshots are due. */
  const checkRows = (state: LiveState): boolean => {
    if (state.remainingRows === 0) {
      if (state.needsAllRows) markAllRows(state.tables, state.view());
      state.needsAllRows = false;
      state.remainingRows = countDirtyRows(state.tables);
    }
    const limit = Math.min(state.remainingRows, ROWS_PER_TURN);
    const message = takeChanges(state.tables, state.view(), limit);
    state.remainingRows -= limit;
    if (message !== undefined) {
      state.snapshot = undefined;
      if (state.isComplete) sendChanges(message);
    }
    if (state.remainingRows > 0) return true;
    if (hasWork(state)) scheduleTurn(UPDATE_INTERVAL_MS);
    const isFirst = !state.isComplete;
    state.isComplete = true;
    return isFirst;
  };

  return {
    add(send) {
      readers.set(send, NEW_READER);
      live ??= watchRows(store, viewer, () => scheduleTurn(UPDATE_INTERVAL_MS));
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

/** A page with more unread data than this gets no updates until it has caught up, and then gets a new snapshot. */
export const MAX_UNREAD_BYTES = 1024 ** 2;

/** Tracks how much of the updates a page has read. */
interface Reader {
  /** Bytes that were sent, but not yet accepted by the connection. */
  readonly unreadBytes: number;
  /** With more unread bytes, the page is behind. Raised by the size of a snapshot while that is being sent. */
  readonly maxUnreadBytes: number;
  /** True when the page missed an update and needs the whole state. */
  readonly isBehind: boolean;
}

export const NEW_READER: Reader = { unreadBytes: 0, maxUnreadBytes: MAX_UNREAD_BYTES, isBehind: true };

/** Returns the reader after an update of `bytes`. The caller sends the update unless the result is behind. */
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
