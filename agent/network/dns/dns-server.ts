import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import { describeError, failedPrecondition, SkepError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { type Attempt, askResolver, lengthPrefix, takeFrame } from './ask-resolver.ts';
import { cacheKey, createAnswerCache } from './core/answer-cache.ts';
import { answerQuestion } from './core/answers.ts';
import {
  CLASS_ANY,
  CLASS_IN,
  FORMAT_ERROR,
  NOT_IMPLEMENTED,
  type Query,
  REFUSED,
  readQuery,
  SERVER_FAILURE,
  TYPE_AXFR,
  TYPE_IXFR,
  uint16,
} from './core/message.ts';
import { createNetworkStateIndexer, type NetworkStateIndex } from './core/name-index.ts';
import { type Avoided, afterAttempt, orderResolvers, type Resolver, resolverKey } from './core/resolvers.ts';
import {
  buildFailure,
  buildHeaderFailure,
  buildResponse,
  buildTruncated,
  responseLimit,
  type Transport,
} from './core/response.ts';

const MAX_CONNECTIONS = 256;
const MAX_CONNECTIONS_PER_CLIENT = 32;
const CONNECTION_IDLE_MS = 10_000;
const LENGTH_BYTES = 2;

export interface DnsServerOptions extends Omit<QueryHandlerOptions, 'index'> {
  readonly address: string;
  /** The UDP and TCP port. Tests use 0 for any free port. */
  readonly port: number;
  readonly networkState: () => NetworkState;
}

export type DnsServer = ReturnType<typeof createDnsServer>;

/** Answers from the network state, and forwards everything else. */
export function createDnsServer(options: DnsServerOptions) {
  const udp = createSocket('udp4');
  const indexOf = createNetworkStateIndexer();
  const handle = createQueryHandler({ ...options, index: () => indexOf(options.networkState()) });
  const connections = new Map<Socket, string>();
  const tcp = createServer((socket) => acceptConnection(connections, socket, handle));
  tcp.maxConnections = MAX_CONNECTIONS;
  udp.on('message', (query, from) => {
    void handle(query, from.address, 'udp').then((response) => {
      if (response !== null) udp.send(response, from.port, from.address, () => {});
    });
  });
  return {
    /** Resolves with the port when both transports listen. Rejects with FAILED_PRECONDITION when they cannot. */
    listen: async (): Promise<number> => {
      try {
        await once(udp.bind(options.port, options.address), 'listening');
        const { port } = udp.address();
        await once(tcp.listen(port, options.address), 'listening');
        udp.on('error', (error) => {
          options.log('warn', 'The socket of the DNS server failed.', { error: describeError(error) });
        });
        return port;
      } catch (cause) {
        throw failedPrecondition(`cannot listen for DNS on ${options.address}:${options.port}`, {
          cause,
          help: 'stop other DNS servers that use this address',
        });
      }
    },
    close: async () => {
      for (const socket of connections.keys()) socket.destroy();
      await new Promise<void>((resolve) => udp.close(() => resolve()));
      if (tcp.listening) await new Promise<void>((resolve) => tcp.close(() => resolve()));
    },
  };
}

function acceptConnection(connections: Map<Socket, string>, socket: Socket, handle: HandleQuery): void {
  const client = (socket.remoteAddress ?? '').replace(/^::ffff:/, '');
  const clientConnections = [...connections.values()].filter((other) => other === client).length;
  if (clientConnections >= MAX_CONNECTIONS_PER_CLIENT) {
    socket.destroy();
    return;
  }
  connections.set(socket, client);
  socket.on('close', () => connections.delete(socket));
  serveConnection(socket, client, handle);
}

/** Queries are answered one at a time, so that answers cannot pile up. */
function serveConnection(socket: Socket, client: string, handle: HandleQuery): void {
  let received = Buffer.alloc(0);
  let isBusy = false;
  socket.setTimeout(CONNECTION_IDLE_MS, () => socket.destroy());
  socket.on('error', () => socket.destroy());
  const next = async () => {
    const query = isBusy ? null : takeFrame(received);
    if (query === null) return;
    isBusy = true;
    received = received.subarray(LENGTH_BYTES + query.length);
    socket.pause();
    const response = await handle(query, client, 'tcp');
    isBusy = false;
    if (response === null || socket.destroyed) {
      socket.destroy();
      return;
    }
    socket.write(Buffer.concat([lengthPrefix(response.length), response]));
    socket.resume();
    await next();
  };
  socket.on('data', (chunk: Buffer) => {
    received = Buffer.concat([received, chunk]);
    void next();
  });
}

/** Limits on concurrent forwarded queries: in total, and per client, so that one client cannot block the others. */
const MAX_IN_FLIGHT = 1_024;
const MAX_IN_FLIGHT_PER_CLIENT = 128;

interface QueryHandlerOptions {
  readonly index: () => NetworkStateIndex;
  /** Resolves, within a bounded time, when the kernel has the routes of the latest network state. */
  readonly routesApplied?: () => Promise<void>;
  /** Returns the resolvers for names outside the cluster, in the client's order. */
  readonly resolvers: (client: string) => readonly Resolver[];
  readonly log: Log;
  readonly clock: Clock;
  readonly timing?: ForwardTiming;
}

/** Resolves to the response, or to null if the message is not a query. Never rejects. */
type HandleQuery = (bytes: Uint8Array, client: string, transport: Transport) => Promise<Uint8Array | null>;

/** Answers from the network state, the cache, or the resolvers. */
export function createQueryHandler(options: QueryHandlerOptions): HandleQuery {
  const forward = createForwarding(options);
  let rotation = 0;
  return async (bytes, client, transport) => {
    const query = readQuery(bytes);
    if (query === 'not-a-question') return null;
    if (query === 'malformed') return buildHeaderFailure(bytes, FORMAT_ERROR);
    if (query.operation !== 0) return buildFailure(query, NOT_IMPLEMENTED);
    if (query.class !== CLASS_IN && query.class !== CLASS_ANY) return buildFailure(query, REFUSED);
    // Zone transfers are refused.
    if (query.type === TYPE_AXFR || query.type === TYPE_IXFR) return buildFailure(query, REFUSED);
    rotation = (rotation + 1) % 0x1_0000;
    const { name, type } = query;
    const answer = answerQuestion(options.index(), { name, type, client, rotation });
    if (answer.kind === 'forward') return forward(query, client, transport);
    // The client connects as soon as it has the answer, so the route has to exist first.
    await options.routesApplied?.();
    return buildResponse(query, answer, transport);
  };
}

type Forward = (query: Query, client: string, transport: Transport) => Promise<Uint8Array>;

function createForwarding(options: QueryHandlerOptions): Forward {
  const { log, clock } = options;
  const cache = createAnswerCache();
  const forwarder = createForwarder(clock, options.timing);
  const inFlight = createInFlight();
  return async (query, client, transport) => {
    const resolvers = options.resolvers(client);
    const question = cacheKey(query);
    const key = question === null ? null : `${resolvers.map(resolverKey).join(',')} ${question}`;
    const cached = key === null ? null : cache.find(key, query, clock.nowMs());
    if (cached !== null)
      return cached.length <= responseLimit(query, transport) ? cached : buildTruncated(query);
    if (!inFlight.enter(client)) return buildFailure(query, SERVER_FAILURE);
    try {
      const response = await forwarder.ask(query, transport, resolvers);
      if (key !== null) cache.keep(key, response, clock.nowMs());
      return response;
    } catch (error) {
      log('debug', 'Cannot forward a DNS query.', { error: describeError(error), client });
      return buildFailure(query, SERVER_FAILURE);
    } finally {
      inFlight.leave(client);
    }
  };
}

function createInFlight() {
  const counts = new Map<string, number>();
  let total = 0;
  return {
    /** Returns false when there are too many queries. */
    enter: (client: string) => {
      const clientCount = counts.get(client) ?? 0;
      if (clientCount >= MAX_IN_FLIGHT_PER_CLIENT || total >= MAX_IN_FLIGHT) return false;
      counts.set(client, clientCount + 1);
      total++;
      return true;
    },
    leave: (client: string) => {
      const remaining = (counts.get(client) ?? 1) - 1;
      if (remaining === 0) counts.delete(client);
      else counts.set(client, remaining);
      total--;
    },
  };
}

/** How long to wait for an answer before also asking the next resolver, or asking the only resolver again. */
const STEP_MS = 1_000;
/** The timeout of a forwarded query; shorter than the 5 s after which most programs retry. */
const TOTAL_MS = 4_000;
/** Attempts for one query, including the first. */
const MAX_ATTEMPTS = 4;

interface ForwardTiming {
  readonly stepMs: number;
  readonly totalMs: number;
}

export function createForwarder(
  clock: Clock,
  timing: ForwardTiming = { stepMs: STEP_MS, totalMs: TOTAL_MS },
) {
  let avoided: Avoided = new Map();
  return {
    /**
     * Returns the first answer, with the ID of the query. A refusal or failure is returned only when no resolver has a
     * better answer. Rejects with UNAVAILABLE after a timeout.
     */
    ask: (query: Query, transport: Transport, resolvers: readonly Resolver[]): Promise<Uint8Array> => {
      const recordAttempt = (resolver: Resolver, hasAnswered: boolean): void => {
        avoided = afterAttempt(avoided, resolver, hasAnswered, clock.nowMs());
      };
      const ordered = orderResolvers(resolvers, avoided, clock.nowMs());
      return race({ query, transport, resolvers: ordered, clock, timing, recordAttempt });
    },
  };
}

interface RaceOptions {
  readonly query: Query;
  readonly transport: Transport;
  readonly resolvers: readonly Resolver[];
  readonly clock: Clock;
  readonly timing: ForwardTiming;
  readonly recordAttempt: (resolver: Resolver, hasAnswered: boolean) => void;
}

interface AttemptState {
  readonly resolver: Resolver;
  /** True when the resolver has not answered by the time the next attempt is due. */
  isLate: boolean;
}

interface Race {
  readonly attempts: Map<Attempt, AttemptState>;
  /** Resolvers whose attempt failed. They are not asked again for this query. */
  readonly failed: Set<Resolver>;
  started: number;
  refusal: Uint8Array | null;
}

function race({
  query,
  transport,
  resolvers,
  clock,
  timing,
  recordAttempt,
}: RaceOptions): Promise<Uint8Array> {
  // Use a random ID, so that guessing the client's ID is not enough to forge a response.
  const id = randomInt(0x1_0000);
  const bytes = withId(query.bytes, id);
  const state: Race = { attempts: new Map(), failed: new Set(), started: 0, refusal: null };
  return new Promise((resolve, reject) => {
    /** Cancels all attempts, and returns the response to the caller; null means that no resolver has answered. */
    const end = (response: Uint8Array | null): void => {
      cancelStep();
      cancelDeadline();
      for (const [attempt, { resolver, isLate }] of state.attempts) {
        attempt.cancel();
        // A resolver that was asked a moment ago has not failed yet.
        if (isLate) recordAttempt(resolver, false);
      }
      state.attempts.clear();
      if (response !== null) resolve(withId(response, query.id));
      else reject(noAnswer(resolvers));
    };
    /** Asks the next resolver. Ends the race when none is left and no attempt is running. */
    const begin = (): void => {
      const resolver = nextResolver(state, resolvers);
      if (resolver === null) {
        if (state.attempts.size === 0) end(state.refusal);
        return;
      }
      state.started++;
      const attempt = askResolver(query, bytes, id, transport, resolver);
      state.attempts.set(attempt, { resolver, isLate: false });
      const finish = (response: Uint8Array | null): void => {
        if (!state.attempts.delete(attempt)) return;
        recordAttempt(resolver, response !== null);
        if (response !== null && !isRefusal(response)) {
          // Cancel this resolver's other attempts, so that `end` does not count them as failures.
          for (const [other, running] of state.attempts) {
            if (running.resolver !== resolver) continue;
            state.attempts.delete(other);
            other.cancel();
          }
          end(response);
          return;
        }
        state.refusal ??= response;
        state.failed.add(resolver);
        begin();
      };
      attempt.response.then(finish, () => finish(null));
    };
    /** Also asks the next resolver, without ending the attempts that are late. */
    const sendAnother = (): void => {
      cancelStep = clock.schedule(timing.stepMs, sendAnother);
      for (const running of state.attempts.values()) running.isLate = true;
      begin();
    };
    let cancelStep = clock.schedule(timing.stepMs, sendAnother);
    const cancelDeadline = clock.schedule(timing.totalMs, () => end(state.refusal));
    begin();
  });
}

/** Takes resolvers in turn, and starts again after the last, because packets may have been lost. */
function nextResolver(state: Race, resolvers: readonly Resolver[]): Resolver | null {
  if (state.started >= MAX_ATTEMPTS) return null;
  for (let step = 0; step < resolvers.length; step++) {
    const resolver = resolvers[(state.started + step) % resolvers.length];
    if (resolver !== undefined && !state.failed.has(resolver)) return resolver;
  }
  return null;
}

/** Reports whether a response is a failure or refusal, after which the next resolver is tried, as in libc. */
function isRefusal(response: Uint8Array): boolean {
  return [SERVER_FAILURE, NOT_IMPLEMENTED, REFUSED].includes(uint16(response, 2) & 15);
}

function withId(bytes: Uint8Array, id: number): Uint8Array {
  const copy = Uint8Array.from(bytes);
  copy.set([id >>> 8, id & 255]);
  return copy;
}

function noAnswer(resolvers: readonly Resolver[]): SkepError {
  const servers = resolvers.map(({ address }) => address).join(', ');
  return new SkepError('UNAVAILABLE', `no name server answered; asked: ${servers || 'none'}`, {
    help: 'check the nameserver lines in /etc/resolv.conf of the node',
  });
}
