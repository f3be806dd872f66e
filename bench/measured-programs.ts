import { join } from 'node:path';
import { projectRoot } from '../platform/project.ts';
import { hostPaths } from '../playground/core/names.ts';
import { formSwarm } from '../playground/form.ts';
import { type PlaygroundState, up } from '../playground/playground.ts';

/** The variable with the folder of the build whose programs are measured; this checkout by default. */
export const PROGRAMS_VARIABLE = 'SKEP_BENCH_PROGRAMS';

export function measuredProgram(path: 'bin/skep' | 'bin/skepd' | 'build/skep-keeper'): string {
  return join(process.env[PROGRAMS_VARIABLE] ?? projectRoot(), path);
}

/** Starts a swarm on test hosts with the measured daemon. */
export async function startMeasuredSwarm(
  name: string,
  managers: number,
  workers: number,
  daemonOptions: readonly string[] = [],
): Promise<PlaygroundState> {
  const group = `/${hostPaths(name, '{host}').cgroup}/containers`;
  const daemon = [measuredProgram('bin/skepd'), '--hostname', '{host}', '--cgroup-parent', group];
  const state = await up({ name, isOffline: true, managers, workers, daemon: [...daemon, ...daemonOptions] });
  const hosts = state.hosts.filter(({ role }) => role !== 'client').map(({ host }) => host);
  await formSwarm({ name, layout: state, hosts, managers });
  return state;
}
