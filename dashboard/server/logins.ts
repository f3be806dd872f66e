import type { WebSocket } from 'ws';
import { SkepError } from '../../lib/errors.ts';
import type { Clock, Random } from '../../lib/seams.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Recorder } from '../../proto/recorder.ts';
import { readCookie } from './core/request-rules.ts';
import {
  beginSession,
  callerOnPage,
  endSession,
  SESSION_MS,
  type Sessions,
  takeLink,
  type Visitor,
  visitorOf,
} from './core/sessions.ts';
import type { PageConnections } from './page-connections.ts';
import type { Gate } from './page-server.ts';

const TOKEN_BYTES = 32;

export function newToken(random: Random): string {
  return Buffer.from(random.bytes(TOKEN_BYTES)).toString('base64url');
}

export interface GateOptions {
  readonly sessions: Sessions;
  readonly cookie: { readonly name: () => string; readonly isSecure: boolean };
  readonly hasManager: () => boolean;
  /** Returns the visitor with the rights that it has now; undefined when it may no longer see the page. */
  readonly refresh: (visitor: Visitor) => Visitor | undefined;
  /** Throws UNAUTHENTICATED or RESOURCE_EXHAUSTED. Absent when only links are accepted. */
  readonly identify?: (name: string, password: string, address: string) => Promise<Visitor>;
  /** Reports whether a user has this name. The audit log keeps no other names, which may be passwords. */
  readonly hasUser?: (name: string) => boolean;
  readonly signOn?: {
    /** Returns the visitor whose browser has come back from the provider, and records the login. */
    finish(query: string, cookies: string | undefined, address: string): Promise<Visitor>;
    /** Removes the token of a session. */
    end(tokenName: string): Promise<void>;
  };
  readonly recorder: Pick<Recorder, 'record'>;
  readonly pageConnections: PageConnections;
  readonly clock: Clock;
  readonly random: Random;
}

function refuseLogin(
  { recorder, hasUser }: GateOptions,
  attempt: Required<Pick<Caller, 'name' | 'proof' | 'address'>>,
  error: unknown,
): never {
  const name = hasUser?.(attempt.name) === true ? attempt.name : '';
  recorder.record({
    verb: 'login',
    caller: { ...attempt, kind: 'stranger', name, nodeId: '', way: 'page' },
    error,
  });
  throw error;
}

function cookieOf({ cookie }: GateOptions, value: string, maxAgeMs: number): string {
  return [
    `${cookie.name()}=${value}`,
    'Path=/',
    'HttpOnly',
    'SameSite=Strict',
    `Max-Age=${Math.floor(maxAgeMs / 1_000)}`,
    ...(cookie.isSecure ? ['Secure'] : []),
  ].join('; ');
}

/** Creates the dashboard's authentication: users log in with a link or a password, and then get a session cookie. */
export function createGate(options: GateOptions): Gate {
  const { sessions, cookie, hasManager, refresh, identify, signOn, pageConnections, clock, random } = options;
  const help =
    identify === undefined ? 'Run skep dashboard on this machine, and open the link that it prints.' : '';
  const begin = (visitor: Visitor): string => {
    const token = newToken(random);
    beginSession(sessions, token, visitor, clock.nowMs());
    return cookieOf(options, token, SESSION_MS);
  };
  const createSession = (visitor: Visitor, address: string): string => {
    options.recorder.record({ verb: 'login', caller: callerOnPage(visitor, address) });
    return begin(visitor);
  };
  /** The error is deliberately vague: unauthenticated clients must not learn the addresses of other managers. */
  const requireManager = (): void => {
    if (hasManager()) return;
    throw new SkepError('UNAVAILABLE', 'This node is not a manager.', {
      help: 'Open the dashboard of a manager.',
    });
  };
  const sessionToken = (cookies: string | undefined) => readCookie(cookies, cookie.name()) ?? '';
  const findVisitor = (token: string): Visitor | undefined => {
    const visitor = visitorOf(sessions, token, clock.nowMs());
    return visitor === undefined ? undefined : refresh(visitor);
  };
  return {
    useLink(token, cookies, address) {
      const visitor = takeLink(sessions, token, clock.nowMs());
      if (visitor !== undefined) return createSession(visitor, address);
      if (findVisitor(sessionToken(cookies)) !== undefined) return undefined;
      const error = new SkepError('UNAUTHENTICATED', 'This link was already used, or has expired.', { help });
      return refuseLogin(options, { name: '', proof: 'link', address }, error);
    },
    ...(identify === undefined
      ? {}
      : {
          logIn: async (name: string, password: string, address: string) => {
            requireManager();
            const refuse = (error: unknown) =>
              refuseLogin(options, { name, proof: 'password', address }, error);
            return createSession(await identify(name, password, address).catch(refuse), address);
          },
        }),
    ...(signOn && { finishSignOn: async (...request) => begin(await signOn.finish(...request)) }),
    async logOut(cookies, address) {
      const visitor = findVisitor(sessionToken(cookies));
      if (visitor !== undefined)
        options.recorder.record({ verb: 'logout', caller: callerOnPage(visitor, address) });
      endSession(sessions, sessionToken(cookies));
      pageConnections.check();
      const account = visitor?.caller?.account;
      if (account?.kind === 'token') await signOn?.end(account.name);
      return cookieOf(options, '', 0);
    },
    requireVisitor(cookies) {
      requireManager();
      if (findVisitor(sessionToken(cookies)) !== undefined) return;
      throw new SkepError('UNAUTHENTICATED', 'Log in to see the dashboard.', { help });
    },
    receive(socket: WebSocket, cookies, address) {
      const token = sessionToken(cookies);
      pageConnections.receive(socket, address, () => findVisitor(token));
    },
  };
}
