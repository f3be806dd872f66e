import { SkepError } from '../../../lib/errors.ts';
import { createSlot } from '../../../proto/slot.ts';
import type { Network } from './network.ts';
import { isAlive, type Schedule, type SimProcess } from './schedule.ts';

/** The time until a broken connection is noticed, as with keepalives of gRPC. */
const KEEPALIVE_MS = 4_000;
const CONNECT_MS = 2;

/** A named server. Its process changes after a restart. */
export interface Endpoint {
  readonly name: string;
  process(): SimProcess | undefined;
}

/** A process that sends requests, and the name of its machine. */
export interface Caller {
  readonly name: string;
  readonly process: SimProcess;
}

export interface CallSettings {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Whether the call opens a connection, which the kernel tries again after 1, 3 and 7 s (RFC 6298). */
  readonly isFirst?: boolean;
  /** Called if a broken link drops the request or its answer. */
  readonly onLost?: () => void;
}

/** Requests over connections. Lost messages are noticed, but the result of a request may stay unknown. */
export interface Rpc {
  unary<Response>(
    caller: Caller,
    endpoint: Endpoint,
    handle: () => Promise<Response>,
    settings?: CallSettings,
  ): Promise<Response>;
  stream<Message>(
    caller: Caller,
    endpoint: Endpoint,
    handle: (signal: AbortSignal) => AsyncIterable<Message>,
    settings?: CallSettings,
  ): AsyncGenerator<Message>;
  /** A call with a stream in each direction. */
  bidi<Request, Message>(
    caller: Caller,
    endpoint: Endpoint,
    requests: AsyncIterable<Request>,
    handle: (requests: AsyncIterable<Request>, signal: AbortSignal) => AsyncIterable<Message>,
    settings?: CallSettings,
  ): AsyncGenerator<Message>;
  /** Called when a process ends. Its peers notice this if their link works. */
  noteDeath(process: SimProcess, name: string): void;
}

const DEFAULT_TIMEOUT_MS = 15_000;
const FIRST_RETRY_MS = 1_000;

interface Listener {
  readonly caller: Caller;
  readonly onDeath: () => void;
}

/** Estimates of a manager's processor time. A stream includes its first message. */
export const COSTS_MS = { call: 1, stream: 4, handshake: 8 };

/** Keeps a server that is short of processor time from doing anything else. Its threads get their own share. */
function spend(schedule: Schedule, server: SimProcess, work: keyof typeof COSTS_MS): void {
  if (server.coreShare !== undefined)
    server.busyUntilMs = schedule.nowMs() + COSTS_MS[work] / server.coreShare;
}

export function createRpc(schedule: Schedule, network: Network): Rpc {
  const listeners = new Map<SimProcess, Set<Listener>>();

  const listen = (process: SimProcess, caller: Caller, onDeath: () => void): (() => void) => {
    const listener = { caller, onDeath };
    const all = listeners.get(process) ?? new Set();
    listeners.set(process, all.add(listener));
    return () => all.delete(listener);
  };

  const unary: Rpc['unary'] = (caller, endpoint, handle, settings = {}) =>
    new Promise((resolve, reject) => {
      const { signal, timeoutMs = DEFAULT_TIMEOUT_MS } = settings;
      let unlisten = (): unknown => undefined;
      let cancelRetry = (): void => undefined;
      const settle = (finish: () => void): void => {
        cancelTimeout();
        cancelRetry();
        signal?.removeEventListener('abort', abort);
        unlisten();
        finish();
      };
      const abort = (): void => settle(() => reject(new SkepError('CANCELLED', 'the call was cancelled')));
      const cancelTimeout = schedule.after(caller.process, timeoutMs, 'call timeout', () =>
        settle(() => reject(new SkepError('DEADLINE_EXCEEDED', `${endpoint.name} did not answer in time`))),
      );
      signal?.addEventListener('abort', abort, { once: true });
      if (signal?.aborted === true) return abort();
      const server = endpoint.process();
      const back = { from: endpoint.name, to: caller.name };
      if (server === undefined) {
        if (network.isCut({ from: caller.name, to: endpoint.name }) || network.isCut(back)) return;
        schedule.after(caller.process, CONNECT_MS, 'refused', () =>
          settle(() => reject(unreachable(endpoint))),
        );
        return;
      }
      unlisten = listen(server, caller, () => settle(() => reject(unreachable(endpoint))));
      const reply = (finish: () => void): void => {
        if (!network.sendOrdered(back, caller.process, () => settle(finish))) settings.onLost?.();
      };
      const answer = (): void => {
        spend(schedule, server, settings.isFirst === true ? 'handshake' : 'call');
        handle().then(
          (value) => reply(() => resolve(value)),
          (thrown) => reply(() => reject(thrown)),
        );
      };
      const send = (retryMs: number): void => {
        const isSent = network.sendOrdered({ from: caller.name, to: endpoint.name }, server, answer);
        if (isSent) return;
        if (settings.isFirst !== true) settings.onLost?.();
        else cancelRetry = schedule.after(caller.process, retryMs, 'connect again', () => send(2 * retryMs));
      };
      send(FIRST_RETRY_MS);
    });

  return {
    unary,
    stream: (caller, endpoint, handle, settings) =>
      callStream({ schedule, network, listen }, { caller, endpoint, handle, settings }),
    bidi: (caller, endpoint, requests, handle, settings) =>
      callBidi({ schedule, network, listen }, { caller, endpoint, settings }, requests, handle),
    noteDeath: (process, name) => {
      for (const { caller, onDeath } of listeners.get(process) ?? []) {
        if (!isAlive(caller.process) || network.isCut({ from: name, to: caller.name })) continue;
        schedule.after(caller.process, CONNECT_MS, 'reset', onDeath);
      }
      listeners.delete(process);
    },
  };
}

interface Inputs {
  readonly schedule: Schedule;
  readonly network: Network;
  readonly listen: (process: SimProcess, caller: Caller, onDeath: () => void) => () => void;
}

interface StreamCall<Message> {
  readonly caller: Caller;
  readonly endpoint: Endpoint;
  readonly handle: (signal: AbortSignal) => AsyncIterable<Message>;
  readonly settings: CallSettings | undefined;
}

type Arrival<Message> =
  | { readonly kind: 'message'; readonly message: Message }
  | { readonly kind: 'end'; readonly thrown: unknown };

async function* callStream<Message>(
  { schedule, network, listen }: Inputs,
  { caller, endpoint, handle, settings }: StreamCall<Message>,
): AsyncGenerator<Message> {
  const server = endpoint.process();
  if (server === undefined) throw unreachable(endpoint);
  const arrivals: Arrival<Message>[] = [];
  let wake = (): void => undefined;
  const arrive = (arrival: Arrival<Message>): void => {
    arrivals.push(arrival);
    wake();
  };
  const end = (thrown: unknown): void => arrive({ kind: 'end', thrown });
  const noticeLater = (process: SimProcess, notice: () => void): void =>
    void schedule.after(process, KEEPALIVE_MS, 'keepalive', notice);
  const lose = (): void => noticeLater(caller.process, () => end(unreachable(endpoint)));
  const onAbort = (): void => end(new SkepError('CANCELLED', 'the stream was cancelled'));
  const abort = new AbortController();
  const forth = { from: caller.name, to: endpoint.name };
  const back = { from: endpoint.name, to: caller.name };
  const pump = async (): Promise<void> => {
    spend(schedule, server, 'stream');
    try {
      for await (const message of handle(abort.signal)) {
        if (network.sendOrdered(back, caller.process, () => arrive({ kind: 'message', message }))) continue;
        lose();
        break;
      }
      network.sendOrdered(back, caller.process, () => end(undefined));
    } catch (thrown) {
      if (!network.sendOrdered(back, caller.process, () => end(thrown))) lose();
    }
  };
  const unlisten = listen(server, caller, () => end(unreachable(endpoint)));
  if (!network.sendOrdered(forth, server, () => void pump())) lose();
  settings?.signal?.addEventListener('abort', onAbort, { once: true });
  try {
    if (settings?.signal?.aborted === true) onAbort();
    for (;;) {
      const arrival = arrivals.shift();
      if (arrival === undefined) {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      } else if (arrival.kind === 'message') {
        yield arrival.message;
      } else if (arrival.thrown === undefined) {
        return;
      } else {
        throw arrival.thrown;
      }
    }
  } finally {
    unlisten();
    settings?.signal?.removeEventListener('abort', onAbort);
    const stop = (): void => abort.abort();
    if (!network.sendOrdered(forth, server, stop)) noticeLater(server, stop);
  }
}

async function* callBidi<Request, Message>(
  inputs: Inputs,
  { caller, endpoint, settings }: Omit<StreamCall<Message>, 'handle'>,
  requests: AsyncIterable<Request>,
  handle: (requests: AsyncIterable<Request>, signal: AbortSignal) => AsyncIterable<Message>,
): AsyncGenerator<Message> {
  const server = endpoint.process();
  if (server === undefined) throw unreachable(endpoint);
  const arrived = createSlot<Request>();
  let taken = Promise.resolve();
  const ended = new AbortController();
  const send = (deliver: () => Promise<void> | void): boolean =>
    inputs.network.sendOrdered({ from: caller.name, to: endpoint.name }, server, () => {
      taken = taken.then(deliver);
    });
  const pump = async (): Promise<void> => {
    for await (const request of requests) {
      if (ended.signal.aborted) return;
      if (send(() => arrived.put(request))) continue;
      inputs.schedule.after(caller.process, KEEPALIVE_MS, 'keepalive', () => ended.abort());
      return;
    }
    send(() => arrived.end());
  };
  void pump();
  const signal = AbortSignal.any([
    ended.signal,
    ...(settings?.signal === undefined ? [] : [settings.signal]),
  ]);
  try {
    yield* callStream(inputs, {
      caller,
      endpoint,
      handle: (callSignal) => handle(arrived.values, callSignal),
      settings: { signal },
    });
  } finally {
    ended.abort();
  }
}

function unreachable(endpoint: Endpoint): SkepError {
  return new SkepError('UNAVAILABLE', `${endpoint.name} cannot be reached`);
}
