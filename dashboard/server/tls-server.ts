import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { Server } from 'node:https';
import { type Accounts, usersOf } from '../../lib/access/accounts.ts';
import type { User } from '../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../lib/errors.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import type { Clock, Seams } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { type FailureTable, isBlocked, recordFailure } from '../../manager/ca/core/failure-limit.ts';
import { matchesPasswordHash } from '../../manager/ca/dashboard-users.ts';
import { createCertifier } from '../../manager/ca/server-certifier.ts';
import { listenOnAddress } from '../../platform/listen.ts';
import { createSerialQueue } from '../../platform/slots.ts';
import { createCall } from '../../proto/gate.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Recorder } from '../../proto/recorder.ts';
import { noSessions } from './core/sessions.ts';
import { createGate } from './logins.ts';
import type { PageServices } from './page-calls.ts';
import type { LocalManager, PageConnections } from './page-connections.ts';
import { createSecurePageServer, type PageFile } from './page-server.ts';
import { refreshVisitor, visitorOfAccount } from './visitors.ts';

export const DEFAULT_DASHBOARD_PORT = 8443;
const CHECK_PERIOD_MS = 1_000;
const HOOK_TIMEOUT_MS = 20_000;
const ALL_ADDRESSES = '0.0.0.0';

/** How managers serve the dashboard to users. */
export interface DashboardSettings {
  /** `host[:port]`; empty when the dashboard is not served to remote users. */
  readonly address: string;
  /** Additional host names, besides those of the node and its certificate. */
  readonly names: readonly string[];
  /** Paths of PEM files; empty when the cluster's certificate authority issues the certificate. */
  readonly certificateFile: string;
  readonly keyFile: string;
}

export interface TlsServerOptions extends Seams {
  readonly settings: DashboardSettings;
  readonly hostname: string;
  /** Returns undefined when this node is not a manager. */
  readonly currentManager: () => LocalManager | undefined;
  readonly pageConnections: PageConnections;
  readonly control: PageServices['control'];
  readonly recorder: Pick<Recorder, 'record'>;
  readonly files: ReadonlyMap<string, PageFile>;
}

/** Returns `host:port` of the TLS server, with the advertised address of the node if it listens on all of them. */
export function dashboardAddressOf({ address }: DashboardSettings, advertiseAddress: string): string {
  const { host, port } = splitHostPort(address, DEFAULT_DASHBOARD_PORT);
  return `${host === ALL_ADDRESSES ? splitHostPort(advertiseAddress || host, port).host : host}:${port}`;
}

/** Returns the port of the TLS server if it listens on all addresses of the node; otherwise 0. */
export function portOnAllAddresses({ address }: DashboardSettings): number {
  if (address === '') return 0;
  const { host, port } = splitHostPort(address, DEFAULT_DASHBOARD_PORT);
  return host === ALL_ADDRESSES ? port : 0;
}

/** Serves the user's certificate. `check` reloads changed files; `knows` reports whether it covers a host name. */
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

/** Returns `check`, which keeps the server's certificate up to date, and `knows`, which accepts its host names. */
function certificateOf(server: Server, options: TlsServerOptions) {
  const { settings, hostname, currentManager } = options;
  const hostNames = [hostname.toLowerCase(), ...settings.names.map((name) => name.toLowerCase())];
  if (settings.certificateFile !== '') {
    const { knows, check } = createFileCertifier(server, settings);
    return { check, knows: (name: string) => hostNames.includes(name) || knows(name) };
  }
  const certify = createCertifier(server, options);
  const check = async (): Promise<void> => {
    const manager = currentManager();
    const { host } = splitHostPort(
      dashboardAddressOf(settings, manager?.advertiseAddress ?? ''),
      DEFAULT_DASHBOARD_PORT,
    );
    await certify(manager?.store.view().cluster?.dashboardAccess?.authority, [host, ...hostNames]);
  };
  return { check, knows: (name: string) => hostNames.includes(name) };
}

/**
 * Serves the dashboard over TLS while this node is a manager. Throws FAILED_PRECONDITION when the address is in use, or
 * a file is unreadable.
 */
export async function openTlsServer(options: TlsServerOptions): Promise<{ close(): void }> {
  const { settings, currentManager, pageConnections, files, clock, random, log } = options;
  const cluster = () => currentManager()?.store.view().cluster;
  const checkPassword = createIdentification(cluster, clock);
  const gate = createGate({
    sessions: noSessions(),
    cookie: { name: () => '__Host-skep', isSecure: true },
    hasManager: () => currentManager() !== undefined,
    refresh: (visitor) => refreshVisitor(currentManager(), visitor, clock.nowMs()),
    identify: async (name, password, address) => {
      const { createdAtMs, passwordHash } = await checkPassword(name, password, address);
      const account = { kind: 'user', name, createdAtMs, groups: [] } as const;
      return { ...visitorOfAccount(currentManager(), account, clock.nowMs()), passwordHash };
    },
    hasUser: (name) => usersOf(cluster()).some((user) => user.name === name),
    recorder: options.recorder,
    pageConnections,
    clock,
    random,
  });
  const isKnownName = (name: string) =>
    name === cluster()?.spec.ingress?.dashboardDomain || certificate.knows(name);
  const pageAddress = { scheme: 'https', isKnownName } as const;
  const proxyKey = () => cluster()?.dashboardProxyKey;
  const onHook = async (reference: string, peerAddress: string): Promise<void> => {
    const signal = AbortSignal.timeout(HOOK_TIMEOUT_MS);
    const caller: Caller = {
      kind: 'webhook',
      name: '',
      nodeId: currentManager()?.nodeId ?? '',
      way: 'webhook',
      address: peerAddress,
    };
    const call = createCall(caller, { peerCertificate: null, peerAddress, signal, header: () => undefined });
    await options.control.checkRepository({ reference }, call);
  };
  const server = createSecurePageServer({ pageAddress, gate, files, log, onHook, proxyKey });
  const certificate = certificateOf(server, options);
  await certificate.check().catch((cause: unknown) => {
    throw new SkepError('FAILED_PRECONDITION', 'cannot load the certificate of the dashboard', {
      help: 'check the files of --dashboard-cert and --dashboard-key',
      cause,
    });
  });
  await listenOnAddress(server, splitHostPort(settings.address, DEFAULT_DASHBOARD_PORT), {
    subject: 'the dashboard',
    help: 'choose another address with --dashboard',
  });
  let lastError = '';
  const stopChecking = runPeriodically(clock, CHECK_PERIOD_MS, async () => {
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

/** A dummy hash for unknown users. Checking it takes as long as a real hash, so timing does not reveal user names. */
const UNKNOWN_USER_HASH = `scrypt$32768$8$3$${'A'.repeat(22)}$${'A'.repeat(43)}`;

/** Identifies users by name and password, one at a time. Throws UNAUTHENTICATED or RESOURCE_EXHAUSTED. */
function createIdentification(
  accounts: () => Accounts | undefined,
  clock: Clock,
): (name: string, password: string, address: string) => Promise<User> {
  const attempts = createLoginAttempts();
  const runSerially = createSerialQueue();
  return async (name, password, address) => {
    const attempt = { name, address };
    const refusal = beginAttempt(attempts, attempt, clock.nowMs());
    if (refusal !== undefined) throw new SkepError('RESOURCE_EXHAUSTED', refusal);
    const user = usersOf(accounts()).find((candidate) => candidate.name === name);
    const hash = user?.passwordHash ?? UNKNOWN_USER_HASH;
    const matches = await runSerially(() => matchesPasswordHash(password, hash)).catch(() => false);
    const isCorrect = matches && user !== undefined;
    endAttempt(attempts, attempt, isCorrect, clock.nowMs());
    if (!isCorrect) throw new SkepError('UNAUTHENTICATED', 'Wrong name or password.');
    return user;
  };
}

/** The maximum number of passwords that wait to be checked. Each check takes a quarter of a second. */
const MAX_WAITING = 20;
/** The limit for each client address, so that one client cannot block the others. */
const MAX_WAITING_FROM_ADDRESS = 4;

/**
 * Login attempts. Failures are counted per pair of name and address, so that an attacker cannot lock out a user. Only
 * functions in this file modify the tables.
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

export function createLoginAttempts(): LoginAttempts {
  return { failures: new Map(), waiting: new Map() };
}

/**
 * Starts a login attempt. Returns the reason if the attempt is refused. Otherwise returns undefined, and the caller
 * must check the password and call {@link endAttempt}.
 */
export function beginAttempt(
  { failures, waiting }: LoginAttempts,
  attempt: Attempt,
  nowMs: number,
): string | undefined {
  if (isBlocked(failures, callerOf(attempt), nowMs))
    return 'There were too many wrong passwords: wait a minute.';
  const fromAddress = waiting.get(attempt.address) ?? 0;
  const all = [...waiting.values()].reduce((sum, count) => sum + count, 0);
  if (fromAddress >= MAX_WAITING_FROM_ADDRESS || all >= MAX_WAITING)
    return 'Too many logins are in progress: try again in a moment.';
  waiting.set(attempt.address, fromAddress + 1);
  return undefined;
}

export function endAttempt(
  { failures, waiting }: LoginAttempts,
  attempt: Attempt,
  isCorrect: boolean,
  nowMs: number,
): void {
  const fromAddress = (waiting.get(attempt.address) ?? 1) - 1;
  if (fromAddress === 0) waiting.delete(attempt.address);
  else waiting.set(attempt.address, fromAddress);
  if (isCorrect) failures.delete(callerOf(attempt));
  else recordFailure(failures, callerOf(attempt), nowMs);
}
