import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { Server } from 'node:https';
import { usersOf } from '../../lib/access/accounts.ts';
import { describeError, SkepError } from '../../lib/errors.ts';
import { DASHBOARD_SERVER_NAME } from '../../lib/ingress/swarm-settings.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import type { Seams } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { createCertifier } from '../../manager/ca/server-certifier.ts';
import { listenOnAddress } from '../../platform/listen.ts';
import { createCall } from '../../proto/gate.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Recorder } from '../../proto/recorder.ts';
import { createCommandLines, type TokenEntrance } from './command-lines.ts';
import { noSessions } from './core/sessions.ts';
import { createLoginTokens } from './login-tokens.ts';
import { createGate } from './logins.ts';
import type { PageServices } from './page-calls.ts';
import type { LocalManager, PageConnections } from './page-connections.ts';
import { createSecurePageServer, type PageFile, type StoppedManager } from './page-server.ts';
import { createPasswordCheck } from './passwords.ts';
import { createSignOns } from './sign-on.ts';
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
  readonly stoppedManager: () => StoppedManager | undefined;
  readonly pageConnections: PageConnections;
  readonly control: PageServices['control'];
  readonly entrance: TokenEntrance;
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
    const manager = currentManager() ?? options.stoppedManager();
    const { host } = splitHostPort(
      dashboardAddressOf(settings, manager?.advertiseAddress ?? ''),
      DEFAULT_DASHBOARD_PORT,
    );
    await certify(manager?.store?.view().cluster?.dashboardAccess?.authority, [host, ...hostNames]);
  };
  return { check, knows: (name: string) => hostNames.includes(name) };
}

/** Like {@link certificateOf}, and adds the certificate by which the nodes verify this manager. */
function certificatesOf(server: Server, options: TlsServerOptions) {
  const forBrowsers = certificateOf(server, options);
  const certifyForNodes = createCertifier(
    { setSecureContext: (context) => server.addContext(DASHBOARD_SERVER_NAME, context) },
    options,
  );
  return {
    knows: forBrowsers.knows,
    async check(): Promise<void> {
      const manager = options.currentManager() ?? options.stoppedManager();
      const authority = manager?.store?.view().cluster?.dashboardAccess?.authority;
      if (authority !== undefined) await certifyForNodes(authority, [DASHBOARD_SERVER_NAME]);
      await forBrowsers.check();
    },
  };
}

/** Creates the ways in for browsers and for `skep`. They share the limits for wrong passwords. */
function createEntrances(options: TlsServerOptions) {
  const { currentManager, clock } = options;
  const cluster = () => currentManager()?.store.view().cluster;
  const checkPassword = createPasswordCheck(cluster, clock);
  const tokens = createLoginTokens(options);
  const signOns = createSignOns({ ...options, cluster, tokens });
  const gate = createGate({
    ...options,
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
    signOn: {
      async finish(...request) {
        const { name, createdAtMs } = (await signOns.finishInBrowser(...request)).token;
        try {
          return visitorOfAccount(
            currentManager(),
            { kind: 'token', name, createdAtMs, groups: [] },
            clock.nowMs(),
          );
        } catch (thrown) {
          await tokens.remove(name);
          throw thrown;
        }
      },
      end: tokens.remove,
    },
  });
  const commandLines = createCommandLines({ ...options, cluster, checkPassword, tokens, signOns });
  return { gate, signOns, commandLines };
}

/**
 * Serves the dashboard over TLS while this node is a manager. Throws FAILED_PRECONDITION when the address is in use, or
 * a file is unreadable.
 */
export async function openTlsServer(options: TlsServerOptions): Promise<{ close(): void }> {
  const { settings, currentManager, stoppedManager, pageConnections, files, clock, log } = options;
  const cluster = () => (currentManager() ?? stoppedManager())?.store?.view().cluster;
  const { gate, signOns, commandLines } = createEntrances(options);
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
  const server = createSecurePageServer({
    pageAddress,
    gate,
    files,
    log,
    onHook,
    proxyKey,
    stoppedManager,
    signOns,
    commandLines,
  });
  const certificate = certificatesOf(server, options);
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
    commandLines.check();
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
      commandLines.close();
      server.close();
      server.closeAllConnections();
    },
  };
}
