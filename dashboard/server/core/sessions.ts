import type { Caller } from '../../../proto/messages.ts';
import type { Role } from '../../protocol.ts';

/** How long a login link is valid. Each link works only once. */
export const LINK_MS = 5 * 60_000;
export const SESSION_MS = 12 * 3_600_000;
/** Beyond these limits, the oldest link or session is removed. */
const MAX_LINKS = 100;
const MAX_SESSIONS = 1_000;

export interface Visitor {
  readonly user: string;
  /** `operator` also for an admin, and `viewer` for all with less. */
  readonly role: Role;
  /** The password hash at the time of login; empty for a session that began without a password. */
  readonly passwordHash: string;
  /** The caller with its account and rights; absent for a session that began with a link. */
  readonly caller?: Caller;
  /** Who asked for the link with which the session began. */
  readonly creator?: Caller;
}

interface ExpiringVisitor extends Visitor {
  readonly endsAtMs: number;
}

/** Links and sessions by token. Only functions in this file modify them. */
export interface Sessions {
  readonly links: Map<string, ExpiringVisitor>;
  readonly sessions: Map<string, ExpiringVisitor>;
}

export function noSessions(): Sessions {
  return { links: new Map(), sessions: new Map() };
}

function addEntry(
  table: Map<string, ExpiringVisitor>,
  token: string,
  entry: ExpiringVisitor,
  maxSize: number,
): void {
  table.set(token, entry);
  const [oldest] = table.keys();
  if (table.size > maxSize && oldest !== undefined) table.delete(oldest);
}

export function addLink(
  { links }: Sessions,
  token: string,
  role: Role,
  nowMs: number,
  creator?: Caller,
): void {
  addEntry(
    links,
    token,
    { user: '', role, passwordHash: '', ...(creator && { creator }), endsAtMs: nowMs + LINK_MS },
    MAX_LINKS,
  );
}

/** Uses up a link; undefined when it is invalid or expired. */
export function takeLink({ links }: Sessions, token: string, nowMs: number): Visitor | undefined {
  const link = links.get(token);
  links.delete(token);
  return link !== undefined && nowMs < link.endsAtMs ? link : undefined;
}

export function beginSession({ sessions }: Sessions, token: string, visitor: Visitor, nowMs: number): void {
  addEntry(sessions, token, { ...visitor, endsAtMs: nowMs + SESSION_MS }, MAX_SESSIONS);
}

export function visitorOf({ sessions }: Sessions, token: string, nowMs: number): Visitor | undefined {
  const session = sessions.get(token);
  return session !== undefined && nowMs < session.endsAtMs ? session : undefined;
}

export function endSession({ sessions }: Sessions, token: string): void {
  sessions.delete(token);
}

export function hasValidToken({ links, sessions }: Sessions, nowMs: number): boolean {
  return [links, sessions].some((table) => [...table.values()].some(({ endsAtMs }) => nowMs < endsAtMs));
}

/** Returns the caller for the calls and logins of a visitor. That of a link has no node yet. */
export function callerOnPage({ role, caller }: Visitor, address: string): Caller {
  // Only admins can create a link. Managers of earlier releases ignore `rights`, and see an operator.
  const ofLink = role === 'operator' ? ({ rights: { items: [{ role: 'admin' }] } } as const) : {};
  return {
    kind: 'user',
    name: '',
    role,
    nodeId: '',
    proof: 'link',
    ...(caller ?? ofLink),
    way: 'page',
    address,
  };
}
