import { readFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { SkepError, systemCodeOf } from '../../lib/errors.ts';
import { shortList } from '../../lib/lists.ts';
import { replaceFile } from '../../platform/files.ts';

/** A cluster that this machine controls over SSH or TLS. */
export interface SavedCluster {
  /** As USER@HOST or USER@HOST:PORT, or a single https://HOST:PORT. */
  readonly servers: readonly string[];
  /** The node IDs by server, to remove a server that no longer answers. */
  readonly nodeIds?: Readonly<Record<string, string>>;
  /** The requested number of managers. The default is three, or one in a cluster of fewer than three servers. */
  readonly managers?: number;
  /** The heartbeat period to restore, while `machine upgrade` has set a longer one. */
  readonly usualHeartbeatMs?: number;
}

export interface SavedClusters {
  /** The cluster that commands use; absent = the daemon of this machine. */
  readonly current?: string;
  readonly clusters: Readonly<Record<string, SavedCluster>>;
}

export type Environment = Readonly<Record<string, string | undefined>>;

/** Returns the path of the file: `$XDG_CONFIG_HOME/skep/clusters.json` or `~/.config/skep/clusters.json`. */
export function savedClustersPath(environment: Environment): string {
  const folder = environment.XDG_CONFIG_HOME || join(environment.HOME || homedir(), '.config');
  return join(folder, 'skep', 'clusters.json');
}

function isSaved(value: unknown): value is SavedClusters {
  const { clusters } = (value ?? {}) as Partial<SavedClusters>;
  return (
    typeof clusters === 'object' &&
    clusters !== null &&
    Object.values(clusters).every((each) => Array.isArray(each?.servers) && each.servers.length > 0)
  );
}

/** Reads the saved clusters; a missing file contains none. Synchronous, because every command needs it at its start. */
export function readSavedClusters(environment: Environment): SavedClusters {
  const path = savedClustersPath(environment);
  let value: unknown;
  try {
    value = JSON.parse(readFileSync(path, 'utf8').replace(/^\uFEFF/, ''));
  } catch (cause) {
    if (['ENOENT', 'ENOTDIR', 'EACCES'].includes(systemCodeOf(cause))) return { clusters: {} };
    value = undefined;
  }
  if (isSaved(value)) return value;
  throw new SkepError('FAILED_PRECONDITION', `cannot read the saved clusters in ${path}`, {
    help: 'correct or remove the file; skep cluster up writes it again',
  });
}

export async function writeSavedClusters(environment: Environment, saved: SavedClusters): Promise<void> {
  const path = savedClustersPath(environment);
  try {
    await mkdir(dirname(path), { recursive: true });
    await replaceFile(path, `${JSON.stringify(saved, undefined, 2)}\n`);
  } catch (cause) {
    throw new SkepError('FAILED_PRECONDITION', `cannot write ${path}`, { cause });
  }
}

/** Returns undefined for a cluster that is controlled over SSH. */
export function tlsAddressOf({ servers }: SavedCluster): string | undefined {
  return servers.find((server) => server.startsWith('https://'));
}

/** Returns the address of the daemons of a saved cluster, which are tried in this order. */
export function addressOfCluster(cluster: SavedCluster): string {
  return tlsAddressOf(cluster) ?? `ssh://${cluster.servers.join(',')}`;
}

/** Names a cluster in messages: `cluster main (root@a, root@b)`. */
export function clusterTitle(name: string, { servers }: SavedCluster): string {
  return `cluster ${name} (${shortList(servers)})`;
}

/** Moves the managers to the front of their cluster's server list, so that commands try them first. */
export async function saveManagers(environment: Environment, managerIds: readonly string[]): Promise<void> {
  const saved = readSavedClusters(environment);
  for (const [name, cluster] of Object.entries(saved.clusters)) {
    const managers = cluster.servers.filter((server) => managerIds.includes(cluster.nodeIds?.[server] ?? ''));
    if (managers.length === 0) continue;
    const servers = [...new Set([...managers, ...cluster.servers])];
    const clusters = { ...saved.clusters, [name]: { ...cluster, servers } };
    await writeSavedClusters(environment, { ...saved, clusters });
  }
}
