// What the TLS port does for `skep`: logins, and the connections of clients with a token.

import type { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import { accessOf, usersOf } from '../../lib/access/accounts.ts';
import { expiredTokenOf } from '../../lib/access/rights.ts';
import type { Cluster } from '../../lib/domain/objects.ts';
import { hasCode, invalidArgument, SkepError, tryOr } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { isRecord } from '../../lib/text/json-fields.ts';
import { type FailureTable, isBlocked, recordFailure } from '../../manager/ca/core/failure-limit.ts';
import { streamOverWebSocket } from '../../platform/websocket-stream.ts';
import type { LoginAnswer } from '../../proto/local/over-tls.ts';
import type { Caller, CreatedToken } from '../../proto/messages.ts';
import type { Recorder } from '../../proto/recorder.ts';
import { countOwn, hasRoom } from './core/connection-room.ts';
import type { LoginTokens } from './login-tokens.ts';
import type { CheckPassword } from './passwords.ts';
import type { SignOns } from './sign-on.ts';

/** Each call has a connection. One token or person must leave room on the port for the others. */
const MAX_CONNECTIONS = 250;
/** Keeps proxies from closing a silent stream, and finds clients that are gone. */
const PING_MS = 30_000;
/** The calls of a removed token end at once, with the reason. This is the time in which the client can read it. */
const LAST_WORDS_MS = 5_000;

/** What the daemon provides for clients with a token. */
export interface TokenEntrance {
  /** Throws UNAUTHENTICATED. */
  identify(secret: string): Caller;
  /** Answers the calls on a connection, each for the caller that `identify` returns then. */
  serve(connection: Duplex, address: string, identify: () => Caller): void;
}

export interface CommandLinesOptions {
  readonly cluster: () => Cluster | undefined;
  readonly entrance: TokenEntrance;
  readonly checkPassword: CheckPassword;
  readonly tokens: LoginTokens;
  readonly signOns: SignOns;
  readonly recorder: Pick<Recorder, 'record'>;
  readonly clock: Clock;
}

/** A right token always passes, so that a stranger behind the same address cannot lock out a job. */
function createTokenCheck({ entrance, recorder, clock }: CommandLinesOptions) {
  const failures: FailureTable = new Map();
  return (authorization: string | undefined, address: string) => {
    const secret = /^Bearer (\S+)$/i.exec(authorization ?? '')?.[1];
    const arrival = { way: 'cli', proof: 'token', address } as const;
    const identify = (): Caller => {
      if (secret !== undefined) return { ...entrance.identify(secret), ...arrival };
      throw new SkepError('UNAUTHENTICATED', 'the request has no token', {
        help: 'set SKEP_TOKEN, or run skep cluster login',
      });
    };
    try {
      return { caller: identify(), identify };
    } catch (error) {
      if (!hasCode(error, 'UNAUTHENTICATED')) throw error;
      if (isBlocked(failures, address, clock.nowMs())) {
        throw new SkepError('RESOURCE_EXHAUSTED', 'there were too many wrong tokens from this address', {
          help: 'use a valid one',
        });
      }
      recordFailure(failures, address, clock.nowMs());
      recorder.record({
        verb: 'connect',
        caller: { ...arrival, kind: 'stranger', name: expiredTokenOf(error), nodeId: '' },
        error,
      });
      throw error;
    }
  };
}

function answerOf({ token, secret }: CreatedToken): LoginAnswer {
  const { owner = '', createdAtMs, expiresAtMs = createdAtMs } = token;
  return { kind: 'token', name: owner, secret, ttlMs: expiresAtMs - createdAtMs };
}

async function logIn(options: CommandLinesOptions, body: string, address: string): Promise<LoginAnswer> {
  const { cluster, checkPassword, tokens, signOns, recorder } = options;
  const request: unknown = tryOr(() => JSON.parse(body), undefined);
  const { name, password, deviceCode } = isRecord(request) ? request : {};
  if (typeof deviceCode === 'string') {
    const result = await signOns.finishInTerminal(deviceCode, address);
    return typeof result === 'string' ? { kind: result } : answerOf(result);
  }
  if (typeof name !== 'string' || typeof password !== 'string')
    throw invalidArgument('a login needs JSON with "name" and "password"');
  const arrival = { way: 'cli', proof: 'password', address, nodeId: '' } as const;
  try {
    const { passwordHash } = await checkPassword(name, password, address);
    const created = await tokens.create({ kind: 'user', name, groups: [] }, passwordHash);
    recorder.record({ verb: 'login', caller: { ...arrival, kind: 'user', name } });
    return answerOf(created);
  } catch (error) {
    const known = usersOf(cluster()).some((user) => user.name === name) ? name : '';
    recorder.record({ verb: 'login', caller: { ...arrival, kind: 'stranger', name: known }, error });
    throw error;
  }
}

interface Connection {
  readonly socket: WebSocket;
  readonly stream: Duplex;
  readonly caller: Caller;
  readonly identify: () => Caller;
  validAtMs: number;
  pingedAtMs: number;
}

function checkConnection(connection: Connection, nowMs: number): void {
  if (tryOr(connection.identify, undefined) !== undefined) connection.validAtMs = nowMs;
  if (nowMs - connection.validAtMs > LAST_WORDS_MS) connection.stream.destroy();
  else if (nowMs - connection.pingedAtMs > PING_MS) {
    connection.pingedAtMs = nowMs;
    connection.socket.ping();
  }
}

export type CommandLines = ReturnType<typeof createCommandLines>;

export function createCommandLines(options: CommandLinesOptions) {
  const { cluster, entrance, tokens, signOns, recorder, clock } = options;
  const checkToken = createTokenCheck(options);
  const connections = new Set<Connection>();
  /** Strangers must not learn more about a node that cannot check them. */
  const requireManager = (): void => {
    if (cluster() === undefined)
      throw new SkepError('UNAVAILABLE', 'this node is not a manager', { help: 'call a manager' });
  };
  return {
    /** Returns the function that receives the WebSocket of a client. Throws unless the client has a valid token. */
    accept(authorization: string | undefined, address: string): (socket: WebSocket) => void {
      requireManager();
      const { caller, identify } = checkToken(authorization, address);
      const open = [...connections].map((connection) => connection.caller);
      const own = countOwn(open, caller);
      if (own >= MAX_CONNECTIONS || !hasRoom('calls', open, caller)) {
        throw new SkepError(
          'RESOURCE_EXHAUSTED',
          `${caller.kind} ${caller.name} already has ${own} open calls, and there is no room for more`,
          { help: 'end some, or call another manager' },
        );
      }
      return (socket) => {
        const [stream, nowMs] = [streamOverWebSocket(socket), clock.nowMs()];
        const connection = { socket, stream, caller, identify, validAtMs: nowMs, pingedAtMs: nowMs };
        connections.add(connection);
        socket.once('close', () => {
          connections.delete(connection);
          stream.destroy();
        });
        entrance.serve(stream, address, identify);
      };
    },
    logIn(body: string, address: string): Promise<LoginAnswer> {
      requireManager();
      return logIn(options, body, address);
    },
    beginSignOn: signOns.beginInTerminal,
    async logOut(authorization: string | undefined, address: string): Promise<object> {
      requireManager();
      const { caller } = checkToken(authorization, address);
      const token = accessOf(cluster()).tokens.find(({ name }) => name === caller.account?.name);
      if (token?.owner === undefined)
        throw invalidArgument('the token of a machine cannot log out', { help: 'use skep token rm' });
      await tokens.remove(token.name);
      recorder.record({ verb: 'logout', caller });
      return {};
    },
    check() {
      for (const connection of connections) checkConnection(connection, clock.nowMs());
    },
    close() {
      for (const { stream } of connections) stream.destroy();
    },
  };
}
