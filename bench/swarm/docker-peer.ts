import { rm } from 'node:fs/promises';
import { startDockerHosts } from '../docker-hosts.ts';
import type { Peer } from './peer.ts';

export const DOCKER_PLAYGROUND = 'bench-docker';

interface DockerTask {
  readonly NodeID: string;
  readonly Status: { readonly State: string };
  readonly Spec: { readonly ContainerSpec: { readonly Image: string } };
}
interface DockerNode {
  readonly ID: string;
  readonly Description: { readonly Hostname: string };
  readonly Status: { readonly State: string };
}
interface DockerService {
  readonly ServiceStatus: { readonly RunningTasks: number };
  readonly UpdateStatus?: { readonly State: string; readonly CompletedAt: string };
}

/** Starts Docker Engines in swarm mode on test hosts, and imports these root file systems as images. */
export async function startDockerPeer(workers: number, archives: readonly [string, string]): Promise<Peer> {
  const { playground, hosts, docker, call, close } = await startDockerHosts(DOCKER_PLAYGROUND, workers);
  const list = async <Item>(path: string, filters: Readonly<Record<string, readonly string[]>>) =>
    JSON.parse(
      await call('GET', `${path}filters=${encodeURIComponent(JSON.stringify(filters))}`),
    ) as readonly Item[];
  const [first = '', ...others] = hosts;
  // Images are used by ID, which is the same on all hosts. With a name, engines would send requests to a registry.
  const importOne = async (archive: string): Promise<string> => {
    const id = (await docker(first, 'import', archive)).trim();
    const saved = `${archive}.docker`;
    await docker(first, 'save', '--output', saved, id);
    for (const host of others) await docker(host, 'load', '--quiet', '--input', saved);
    await rm(saved);
    return id;
  };
  try {
    const images = [await importOne(archives[0]), await importOne(archives[1])] as const;
    const nodes = await list<DockerNode>('/nodes?', {});
    const hostOf = new Map(nodes.map(({ ID: id, Description }) => [id, Description.Hostname]));
    return {
      name: 'docker',
      playground,
      hosts,
      images,
      run: (...words) => docker(first, ...words),
      running: async (service) =>
        (await list<DockerService>('/services?status=true&', { name: [service] }))[0]?.ServiceStatus
          .RunningTasks ?? 0,
      tasks: async (service) => {
        const tasks = await list<DockerTask>('/tasks?', {
          service: [service],
          'desired-state': ['running'],
        });
        return tasks
          .filter(({ Status }) => Status.State === 'running')
          .map(({ NodeID, Spec }) => ({ host: hostOf.get(NodeID) ?? '', image: Spec.ContainerSpec.Image }));
      },
      updatedAtMs: async (service) => {
        const { UpdateStatus: status } = JSON.parse(
          await call('GET', `/services/${service}`),
        ) as DockerService;
        return status?.State === 'completed' ? Date.parse(status.CompletedAt) : undefined;
      },
      readyHosts: async () =>
        (await list<DockerNode>('/nodes?', {})).filter(({ Status }) => Status.State === 'ready').length,
      close,
    };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}
