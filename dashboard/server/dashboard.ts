import { once } from 'node:events';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { SkepError, systemCodeOf } from '../../lib/errors.ts';
import type { Seams } from '../../lib/seams.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { projectRoot } from '../../platform/project.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Recorder } from '../../proto/recorder.ts';
import type { Role } from '../protocol.ts';
import type { TokenEntrance } from './command-lines.ts';
import { LINK_PATH } from './core/request-rules.ts';
import { addLink, hasValidToken, LINK_MS, noSessions } from './core/sessions.ts';
import { createGate, newToken } from './logins.ts';
import type { PageServices } from './page-calls.ts';
import { createPageConnections, type LocalManager } from './page-connections.ts';
import { createPageServer, type PageFile, readPageFiles, type StoppedManager } from './page-server.ts';
import { type DashboardSettings, openTlsServer } from './tls-server.ts';
import { refreshLink } from './visitors.ts';

const LOOPBACK = '127.0.0.1';
/** If this port is in use, another one is chosen. */
const DEFAULT_PORT = 8947;
const CHECK_PERIOD_MS = 1_000;

export interface DashboardDependencies extends Seams {
  readonly settings: DashboardSettings;
  readonly hostname: string;
  /** Returns undefined when this node is not a manager. */
  readonly currentManager: () => LocalManager | undefined;
  readonly stoppedManager: () => StoppedManager | undefined;
  readonly services: PageServices;
  readonly entrance: TokenEntrance;
  readonly recorder: Pick<Recorder, 'record'>;
}

export interface DashboardLink {
  readonly url: string;
  readonly expiresAtMs: number;
}

export interface Dashboard {
  /** Starts the TLS server if `--dashboard` is set. Throws FAILED_PRECONDITION when the address is in use. */
  open(): Promise<void>;
  /** Returns a single-use login link for a browser on this machine. */
  link(role: Role, creator: Caller): Promise<DashboardLink>;
  close(): Promise<void>;
}

async function listen(server: Server, port: number): Promise<number> {
  await once(server.listen(port, LOOPBACK), 'listening');
  return (server.address() as AddressInfo).port;
}

async function listenOnAnyPort(server: Server): Promise<number> {
  try {
    return await listen(server, DEFAULT_PORT);
  } catch (thrown) {
    if (systemCodeOf(thrown) !== 'EADDRINUSE') {
      throw new SkepError('FAILED_PRECONDITION', `cannot serve the dashboard on ${LOOPBACK}`, {
        cause: thrown,
      });
    }
    return listen(server, 0);
  }
}

interface LoopbackServer {
  readonly port: number;
  close(): void;
}

/** Creates the dashboard. Its loopback port is open only while a login link or a session is valid. */
export function createDashboard(dependencies: DashboardDependencies): Dashboard {
  const { settings, currentManager, stoppedManager, services, clock, random, log } = dependencies;
  const sessions = noSessions();
  const pageConnections = createPageConnections({ currentManager, services, clock });
  const gate = createGate({
    sessions,
    // Browsers share cookies between all ports of a host, so each manager needs its own cookie name.
    cookie: { name: () => `skep-${currentManager()?.nodeId.slice(0, 8)}`, isSecure: false },
    hasManager: () => currentManager() !== undefined,
    refresh: (visitor) => refreshLink(currentManager(), visitor, clock.nowMs()),
    recorder: dependencies.recorder,
    pageConnections,
    clock,
    random,
  });
  let files: Promise<ReadonlyMap<string, PageFile>> | undefined;
  const readFiles = () => {
    files ??= readPageFiles(join(projectRoot(), 'dist', 'dashboard'));
    return files;
  };
  let tlsServer: { close(): void } | undefined;
  let listening: Promise<LoopbackServer> | undefined;

  const startLoopbackServer = async (): Promise<LoopbackServer> => {
    const pageAddress = { scheme: 'http', isKnownName: () => false } as const;
    const server = createPageServer({ pageAddress, gate, stoppedManager, files: await readFiles(), log });
    const port = await listenOnAnyPort(server);
    const stopChecking = runPeriodically(clock, CHECK_PERIOD_MS, async () => {
      pageConnections.check();
      if (!hasValidToken(sessions, clock.nowMs())) await stopLoopbackServer();
    });
    return {
      port,
      close() {
        stopChecking();
        server.close();
        server.closeAllConnections();
      },
    };
  };
  const stopLoopbackServer = async (): Promise<void> => {
    const ending = listening;
    listening = undefined;
    await ending?.then(({ close }) => close()).catch(() => undefined);
  };

  return {
    async open() {
      if (settings.address !== '')
        tlsServer = await openTlsServer({
          ...dependencies,
          pageConnections,
          control: services.control,
          files: await readFiles(),
        });
    },
    async link(role, creator) {
      const token = newToken(random);
      const nowMs = clock.nowMs();
      addLink(sessions, token, role, nowMs, creator);
      listening ??= startLoopbackServer().catch((thrown: unknown) => {
        listening = undefined;
        throw thrown;
      });
      const { port } = await listening;
      return { url: `http://${LOOPBACK}:${port}${LINK_PATH}${token}`, expiresAtMs: nowMs + LINK_MS };
    },
    async close() {
      pageConnections.close();
      tlsServer?.close();
      await stopLoopbackServer();
    },
  };
}
