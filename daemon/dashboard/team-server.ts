import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { Server } from 'node:https';
import type { DashboardAccess } from '../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../lib/errors.ts';
import type { Clock, Seams } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { type FailureTable, isBlocked, recordFailure } from '../../manager/ca/core/failure-limit.ts';
import { isPassword } from '../../manager/ca/dashboard-users.ts';
import { splitHostPort } from '../cluster/addresses.ts';
import type { Membership } from '../cluster/membership.ts';
import { listenOnAddress } from '../control/local-socket.ts';
import { createCertifier } from '../identity/node-identity.ts';
import { noSessions, type Visitor } from './core/sessions.ts';
import type { DashboardSettings } from './dashboard-options.ts';
import { createGate } from './gate.ts';
import type { PageServices } from './page-calls.ts';
import type { PageConnections } from './page-connections.ts';
import { createSecurePageServer, type PageFile } from './page-server.ts';

const DEFAULT_PORT = 8443;
const CHECK_MS = 1_000;
const HOOK_TIMEOUT_MS = 20_000;
const EVERYWHERE = '0.0.0.0';

export interface TeamServerOptions extends Seams {
  readonly settings: DashboardSettings;
  readonly hostname: string;
  readonly membership: Pick<Membership, 'active'>;
  readonly pageConnections: PageConnections;
  readonly control: PageServices['control'];
  readonly files: ReadonlyMap<string, PageFile>;
}

/** Reloads the user's certificate files when they change. */
function createFileCertifier(server: Server, { certificateFile, keyFile }: DashboardSettings) {
  let loaded = '';
  let certificate: X509Certificate | undefined;
  return {
    knows: (name: string): boolean => certificate?.checkHost(name) !== undefined,
    async check(): Promise<void> {
      const [cert, key] = await Promise.all([readFile(certificateFile, 'utf8'), readFile(keyFile, 'utf8')]);
      if (loaded === cert + key) return;
      const next = new X509Certificate(cert);
      server.setSecureContext({ cert, key });
      [loaded, certificate] = [cert + key, next];
    },
  };
}

/** Returns the server's certificate, and the host names that browsers may use. */
function certificateOf(server: Server, options: TeamServerOptions) {
  const { settings, hostname, membership } = options;
  const own = [hostname.toLowerCase(), ...settings.names.map((name) => name.toLowerCase())];
  if (settings.certificateFile !== '') {
    const { knows, check } = createFileCertifier(server, settings);
    return { check, knows: (name: string) => own.includes(name) || knows(name) };
  }
  const certify = createCertifier(server, options);
  const check = async (): Promise<void> => {
    const active = membership.active();
    const { host } = splitHostPort(settings.address, DEFAULT_PORT);
    const reached = splitHostPort(active?.state.advertiseAddress ?? EVERYWHERE, DEFAULT_PORT).host;
    const cluster = active?.manager?.replica.store.view().cluster;
    await certify(cluster?.dashboardAccess?.authority, [host === EVERYWHERE ? reached : host, ...own]);
  };
  return { check, knows: (name: string) => own.includes(name) };
}

/**
 * Serves the dashboard over TLS while this node is a manager. Throws FAILED_PRECONDITION when the address is in use, or
 * a file is unreadable.
 */
export async function openTeamServer(options: TeamServerOptions): Promise<{ close(): void }> {
  const { settings, membership, pageConnections, files, clock, random, log } = options;
  const access = () => membership.active()?.manager?.replica.store.view().cluster?.dashboardAccess;
  const gate = createGate({
    sessions: noSessions(),
    cookie: { name: () => '__Host-skep', isSecure: true },
    hasManager: () => (membership.active()?.manager ?? null) !== null,
    isKnown: (visitor) => isStillUser(access(), visitor),
    identify: createIdentification(access, clock),
    pageConnections,
    clock,
    random,
  });
  const pageAddress = { scheme: 'https', isKnownName: (name: string) => certificate.knows(name) } as const;
  const onHook = async (reference: string, peerAddress: string): Promise<void> => {
    const signal = AbortSignal.timeout(HOOK_TIMEOUT_MS);
    const call = { peerCertificate: null, peerAddress, signal, header: () => undefined };
    await options.control.checkRepository({ reference }, call);
  };
  const server = createSecurePageServer({ pageAddress, gate, files, log, onHook });
  const certificate = certificateOf(server, options);
  await certificate.check().catch((cause: unknown) => {
    throw new SkepError('FAILED_PRECONDITION', 'cannot load the certificate of the dashboard', {
      help: 'check the files of --dashboard-cert and --dashboard-key',
      cause,
    });
  });
  await listenOnAddress(server, splitHostPort(settings.address, DEFAULT_PORT), {
    subject: 'the dashboard',
    help: 'choose another address with --dashboard',
  });
  let lastError = '';
  const stopChecking = runPeriodically(clock, CHECK_MS, async () => {
    pageConnections.check();
    await certificate.check().then(
      () => {
        lastError = '';
      },
      (thrown: unknown) => {
        const error = describeError(thrown);
        if (error !== lastError)
          log('warn', 'Cannot load the new certificate of the dashboard; keeping the old one.', { error });
        lastError = error;
      },
    );
  });
  return {
    close() {
      stopChecking();
      server.close();
      server.closeAllConnections();
    },
  };
}

/** The hash for unknown users. Checking it takes as long as for others, so that user names cannot be probed. */
const UNKNOWN_USER_HASH = `scrypt$32768$8$3$${'A'.repeat(22)}$${'A'.repeat(43)}`;

/** Reports whether the user still exists with the same role and password. */
function isStillUser(access: DashboardAccess | undefined, visitor: Visitor): boolean {
  if (visitor.user === '') return true;
  const user = access?.users.find(({ name }) => name === visitor.user);
  return user?.passwordHash === visitor.passwordHash && user.role === visitor.role;
}

/** Identifies users by name and password, one at a time. Throws UNAUTHENTICATED or RESOURCE_EXHAUSTED. */
function createIdentification(
  access: () => DashboardAccess | undefined,
  clock: Clock,
): (name: string, password: string, address: string) => Promise<Visitor> {
  const attempts = noAttempts();
  let last: Promise<unknown> = Promise.resolve();
  return async (name, password, address) => {
    const attempt = { name, address };
    const refusal = beginAttempt(attempts, attempt, clock.nowMs());
    if (refusal !== undefined) throw new SkepError('RESOURCE_EXHAUSTED', refusal);
    const user = access()?.users.find((one) => one.name === name);
    const checking = last.then(() => isPassword(password, user?.passwordHash ?? UNKNOWN_USER_HASH));
    last = checking.catch(() => undefined);
    const isRight = await checking.then(
      (same) => same && user !== undefined,
      () => false,
    );
    endAttempt(attempts, attempt, isRight, clock.nowMs());
    if (!isRight || user === undefined) throw new SkepError('UNAUTHENTICATED', 'Wrong name or password.');
    return { user: name, role: user.role, passwordHash: user.passwordHash };
  };
}

/** Passwords that wait to be checked. Each check takes a quarter of a second. */
const MAX_WAITING = 20;
/** The limit for one address, so that nobody can block others. */
const MAX_WAITING_FROM_ADDRESS = 4;

/**
 * Login attempts. Failures count for a name and address together, so that an attacker cannot lock out a user. Only
 * functions in this file modify it.
 */
interface LoginAttempts {
  readonly failures: FailureTable;
  readonly waiting: Map<string, number>;
}

interface Attempt {
  readonly name: string;
  readonly address: string;
}

function callerOf({ name, address }: Attempt): string {
  return `${address} ${name}`;
}

export function noAttempts(): LoginAttempts {
  return { failures: new Map(), waiting: new Map() };
}

/**
 * Starts an attempt. Returns why it is refused; undefined when the password will be checked, followed by {@link
 * endAttempt}.
 */
export function beginAttempt(
  { failures, waiting }: LoginAttempts,
  attempt: Attempt,
  nowMs: number,
): string | undefined {
  if (isBlocked(failures, callerOf(attempt), nowMs))
    return 'There were too many wrong passwords: wait a minute.';
  const own = waiting.get(attempt.address) ?? 0;
  const all = [...waiting.values()].reduce((sum, count) => sum + count, 0);
  if (own >= MAX_WAITING_FROM_ADDRESS || all >= MAX_WAITING)
    return 'Too many log in at the same time: try again in a moment.';
  waiting.set(attempt.address, own + 1);
  return undefined;
}

export function endAttempt(
  { failures, waiting }: LoginAttempts,
  attempt: Attempt,
  isRight: boolean,
  nowMs: number,
): void {
  const own = (waiting.get(attempt.address) ?? 1) - 1;
  if (own === 0) waiting.delete(attempt.address);
  else waiting.set(attempt.address, own);
  if (isRight) failures.delete(callerOf(attempt));
  else recordFailure(failures, callerOf(attempt), nowMs);
}
