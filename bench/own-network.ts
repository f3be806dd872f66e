import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NetworkItem, NetworkState } from '../lib/domain/assignment.ts';

const INSIDE = 'SKEP_BENCH_INSIDE';

/** True in the process that {@link inOwnNetwork} started. */
export function isInOwnNetwork(): boolean {
  return process.env[INSIDE] !== undefined;
}

/**
 * Runs the benchmark `name` in a new process with separate network and mount namespaces, so that it does not change the
 * network and mounts of the machine. `work` gets an empty folder, which is removed afterwards.
 */
export async function inOwnNetwork(name: string, work: (folder: string) => Promise<void>): Promise<void> {
  if (!isInOwnNetwork()) {
    const argv = ['--net', '--mount', '--', process.execPath, ...process.argv.slice(1, 2), name];
    const env = { ...process.env, [INSIDE]: '1' };
    const { status } = spawnSync('unshare', argv, { stdio: 'inherit', env });
    if (status !== 0) throw new Error(`the benchmark ended with ${status}`);
    return;
  }
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  const folder = mkdtempSync(join(tmpdir(), 'skep-bench-'));
  try {
    await work(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Returns the network state of the only node in a cluster. */
export function networksOfOneNode(networks: readonly NetworkItem[]): NetworkState {
  const address = { dataPathAddress: '127.0.0.1', routerAddress: '10.255.0.2' };
  const peers = [{ kind: 'peer', id: 'self', hostname: 'bench', ...address }] as const;
  return { peers, networks, balancers: [], backends: [] };
}
