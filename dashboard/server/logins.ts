import type { WebSocket } from 'ws';
import { SkepError } from '../../lib/errors.ts';
import type { Clock, Random } from '../../lib/seams.ts';
import { readCookie } from './core/request-rules.ts';
import {
  beginSession,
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
  /** False when the user was removed, or has another password or role. */
  readonly isKnown: (visitor: Visitor) => boolean;
  /** Throws UNAUTHENTICATED or RESOURCE_EXHAUSTED. Absent when only links are accepted. */
  readonly identify?: (name: string, password: string, address: string) => Promise<Visitor>;
  readonly pageConnections: PageConnections;
  readonly clock: Clock;
  readonly random: Random;
}

/** Creates the dashboard's authentication: users log in with a link or a password, and then get a session cookie. */
export function createGate(options: GateOptions): Gate {
  const { sessions, cookie, hasManager, isKnown, identify, pageConnections, clock, random } = options;
  const help =
    identify === undefined ? 'Run skep dashboard on this machine, and open the link that it prints.' : '';
  const cookieOf = (value: string, maxAgeMs: number): string =>
    [
      `${cookie.name()}=${value}`,
      'Path=/',
      'HttpOnly',
      'SameSite=Strict',
      `Max-Age=${Math.floor(maxAgeMs / 1_000)}`,
      ...(cookie.isSecure ? ['Secure'] : []),
    ].join('; ');
  const createSession = (visitor: Visitor): string => {
    const token = newToken(random);
    beginSession(sessions, token, visitor, clock.nowMs());
    return cookieOf(token, SESSION_MS);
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
    return visitor !== undefined && isKnown(visitor) ? visitor : undefined;
  };
  return {
    useLink(token, cookies) {
      const visitor = takeLink(sessions, token, clock.nowMs());
      if (visitor !== undefined) return createSession(visitor);
      if (findVisitor(sessionToken(cookies)) !== undefined) return undefined;
      throw new SkepError('UNAUTHENTICATED', 'This link was already used, or has expired.', { help });
    },
    ...(identify === undefined
      ? {}
      : {
          logIn: async (name: string, password: string, address: string) => {
            requireManager();
            return createSession(await identify(name, password, address));
          },
        }),
    logOut(cookies) {
      endSession(sessions, sessionToken(cookies));
      pageConnections.check();
      return cookieOf('', 0);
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
