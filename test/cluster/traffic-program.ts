import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import type { TestCluster } from './test-cluster.ts';

/** The path of the program in tasks. */
export const TRAFFIC = '/traffic';
/** The port of its server. */
export const SERVER_PORT = 8080;

/** Compiles the server and load program (test/cluster/traffic) into the cluster's folder, and returns the path. */
export async function compileTraffic(cluster: TestCluster): Promise<string> {
  const folder = join(projectRoot(), 'test', 'cluster', 'traffic');
  const sources = (await readdir(folder)).filter((name) => name.endsWith('.c'));
  const program = join(cluster.folder, 'traffic');
  const flags = ['-std=c11', '-D_GNU_SOURCE', '-O1', '-static', '-pthread', '-o', program];
  await requireCommand(['gcc', ...flags, ...sources.map((name) => join(folder, name))], {
    timeoutMs: 60_000,
  });
  return program;
}

/** Returns the value of `--mount` for the program. */
export function trafficMount(program: string): string {
  return `type=bind,source=${program},target=${TRAFFIC},readonly`;
}
