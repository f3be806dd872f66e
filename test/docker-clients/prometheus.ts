import { execFileSync } from 'node:child_process';
import { cp, mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';

import { importArchive, type TestCluster } from '../cluster/test-cluster.ts';
import { clientProgram } from './programs.ts';

export const PROMETHEUS_IMAGE = 'prometheus:1';

const DISCOVERY = { host: 'unix:///var/run/docker.sock', refresh_interval: '1s' };

interface Job {
  readonly job_name: string;
  readonly dockerswarm_sd_configs: readonly unknown[];
  readonly relabel_configs: readonly unknown[];
}

/** Creates a job that finds targets by role, keeps those with the given labels, and renames their labels. */
function job(
  role: 'tasks' | 'services' | 'nodes',
  port: number,
  keep: Readonly<Record<string, string>>,
  labels: Readonly<Record<string, string>>,
): Job {
  const full = (name: string) => `__meta_dockerswarm_${name}`;
  return {
    job_name: role,
    dockerswarm_sd_configs: [{ ...DISCOVERY, role, port }],
    relabel_configs: [
      // Prometheus combines the addresses of tasks with published ports.
      {
        source_labels: ['__address__'],
        regex: '(.+):\\d+',
        replacement: `$1:${port}`,
        target_label: '__address__',
      },
      ...Object.entries(keep).map(([name, regex]) => ({
        source_labels: [full(name)],
        regex,
        action: 'keep',
      })),
      ...Object.entries(labels).map(([target, name]) => ({
        source_labels: [full(name)],
        target_label: target,
      })),
    ],
  };
}

/** Reads metrics of the service `web` from its tasks, its virtual address, and the published port of each node. */
export function prometheusConfiguration(publishedPort: number): string {
  const ofWeb = { service_name: 'web', network_name: 'meadow' };
  return JSON.stringify({
    global: { scrape_interval: '1s' },
    scrape_configs: [
      job(
        'tasks',
        80,
        { ...ofWeb, task_desired_state: 'running' },
        { service: 'service_name', slot: 'task_slot', host: 'node_hostname', kind: 'service_label_kind' },
      ),
      job('services', 80, ofWeb, { service: 'service_name', mode: 'service_mode' }),
      job('nodes', publishedPort, {}, { host: 'node_hostname', role: 'node_role', state: 'node_status' }),
    ],
  });
}

/** Creates an image of Debian's Prometheus with its libraries. */
export async function importPrometheus(cluster: TestCluster): Promise<void> {
  const root = join(cluster.folder, 'prometheus');
  const program = clientProgram('prometheus');
  const libraries = execFileSync('ldd', [program], { encoding: 'utf8' }).matchAll(/(\/\S+) \(0x/g);
  await mkdir(join(root, 'tmp'), { recursive: true });
  await cp(program, join(root, 'prometheus'));
  for (const [, library = ''] of libraries) {
    await mkdir(join(root, dirname(library)), { recursive: true });
    await cp(library, join(root, library), { dereference: true });
  }
  const archive = join(cluster.folder, 'prometheus.tar');
  execFileSync('tar', ['-C', root, '-cf', archive, '.']);
  await importArchive({ ...cluster, hosts: ['h1'] }, archive, PROMETHEUS_IMAGE, 'ENTRYPOINT ["/prometheus"]');
  await Promise.all([rm(root, { recursive: true }), rm(archive)]);
}

/** Returns the labels of all series of a query, without those added by Prometheus. */
export async function seriesOf(address: string, query: string): Promise<readonly Record<string, string>[]> {
  const answer = await fetch(`http://${address}/api/v1/query?query=${encodeURIComponent(query)}`);
  const { data } = (await answer.json()) as { data: { result: { metric: Record<string, string> }[] } };
  return data.result.map(({ metric: { __name__: _, instance: _instance, ...labels } }) => labels);
}
