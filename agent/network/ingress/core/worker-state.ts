import type { MapContent, MapFile, PlannedServer } from './ingress-plan.ts';

export interface ActualServer extends PlannedServer {
  /** False if the server is disabled and gets no new requests. */
  readonly isOpen: boolean;
}

export type ActualServers = ReadonlyMap<string, ReadonlyMap<string, ActualServer>>;

export interface WorkerState {
  /** By backend and name. */
  readonly servers: ActualServers;
  readonly maps: Readonly<Record<MapFile, MapContent>>;
  readonly certificates: ReadonlySet<string>;
}

/** The processes of HAProxy, as its master lists them. */
export interface WorkerProcesses {
  readonly master: number;
  /** The PID of the worker that accepts connections; undefined while there is none. */
  readonly current: number | undefined;
  /** Workers from before a reload, until their last connection ends. */
  readonly old: readonly number[];
  readonly reloads: number;
  /** True when the last reload failed, so the workers continue with their configuration. */
  readonly hasFailed: boolean;
}

/** Reads the answer to `show proc`. */
export function parseProcesses(text: string): WorkerProcesses {
  const pids: Record<string, number[]> = {};
  const reloadsByPid = new Map<number, number>();
  let heading = '';
  let master = 0;
  let reloads = 0;
  let hasFailed = false;
  for (const line of text.split('\n')) {
    if (line.startsWith('# ')) heading = line.slice(2).trim();
    const [pid = '', type, count] = line.trim().split(/\s+/);
    if (!/^\d+$/.test(pid)) continue;
    if (type === 'master') {
      master = Number(pid);
      reloads = Number(count);
      hasFailed = !line.includes('[failed: 0]');
    }
    if (type !== 'worker') continue;
    pids[heading] = [...(pids[heading] ?? []), Number(pid)];
    reloadsByPid.set(Number(pid), Number(count));
  }
  const old = pids['old workers'] ?? [];
  // After a failed reload, HAProxy 3.2 lists the worker that goes on serving as the youngest of the old ones.
  const ageOf = (pid: number): number => reloadsByPid.get(pid) ?? 0;
  const [youngest] = old.toSorted((left, right) => ageOf(left) - ageOf(right));
  const current = pids.workers?.at(-1) ?? (hasFailed ? youngest : undefined);
  return { master, current, old: old.filter((pid) => pid !== current), reloads, hasFailed };
}

/** The administrative states in which a server gets no requests; other bits only show the origin of a state. */
const CLOSED = 0x01 | 0x02 | 0x04 | 0x08 | 0x10;

/**
 * Reads the answers to `show backend`, which also lists backends without servers, and to `show servers state`, whose
 * second line names the columns.
 */
export function parseServers(backends: string, text: string): ActualServers {
  const names = backends.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  const servers = new Map(names.map((name) => [name, new Map<string, ActualServer>()]));
  let columns: readonly string[] = [];
  for (const line of text.split('\n')) {
    const words = line.split(' ');
    if (words[0] === '#') columns = words.slice(1);
    if (columns.length === 0 || words.length < columns.length || words[0] === '#') continue;
    const value = (column: string): string => words[columns.indexOf(column)] ?? '';
    const backend = value('be_name');
    const server = {
      address: value('srv_addr'),
      port: Number(value('srv_port')),
      weight: Number(value('srv_uweight')),
      isOpen: (Number(value('srv_admin_state')) & CLOSED) === 0,
    };
    servers.get(backend)?.set(value('srv_name'), server);
  }
  return servers;
}

/** Reads the answer to `show map FILE`: each line has a memory address, a key and a value. */
export function parseMap(text: string): MapContent {
  const content = new Map<string, string>();
  for (const line of text.split('\n')) {
    const [, key, value] = /^0x[0-9a-f]+ (\S+) (.*)$/.exec(line) ?? [];
    if (key !== undefined && value !== undefined) content.set(key, value);
  }
  return content;
}

/** Reads the answer to `show ssl crt-list FILE`. */
export function parseCertificateList(text: string): ReadonlySet<string> {
  return new Set(
    text
      .split('\n')
      .map((line) => line.trim())
      .filter((line) => line !== '' && !line.startsWith('#')),
  );
}
