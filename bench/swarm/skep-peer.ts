import { requireCommand } from '../../playground/command.ts';
import { hostPaths } from '../../playground/core/names.ts';
import { connectControl } from '../../playground/form.ts';
import { down } from '../../playground/playground.ts';
import { measuredProgram, startMeasuredSwarm } from '../measured-programs.ts';
import { BENCH_PLAYGROUND as PLAYGROUND } from '../playground-hosts.ts';
import type { Peer } from './peer.ts';

/** Starts Skep on test hosts, and imports these root file systems as images. */
export async function startSkepPeer(workers: number, archives: readonly [string, string]): Promise<Peer> {
  const run = (host: string, ...words: readonly string[]) => {
    const environment = { ...process.env, SKEP_HOST: `unix://${hostPaths(PLAYGROUND, host).socket}` };
    return requireCommand([measuredProgram('bin/skep'), ...words], { environment });
  };
  await down(PLAYGROUND);
  try {
    const { hosts: states } = await startMeasuredSwarm(PLAYGROUND, 1, workers);
    const hosts = states.filter(({ role }) => role !== 'client').map(({ host }) => host);
    const images = ['bench:1', 'bench:2'] as const;
    for (const host of hosts) {
      for (const [index, image] of images.entries())
        await run(host, 'image', 'import', archives[index] ?? '', image);
    }
    const call = connectControl(PLAYGROUND, 'h1');
    const { nodes } = await call.listNodes({});
    const hostOf = new Map(nodes.map(({ id, description }) => [id, description?.hostname ?? '']));
    return {
      name: 'skep',
      playground: PLAYGROUND,
      hosts,
      images,
      run: (...words) => run('h1', ...words),
      running: async (service) => {
        const { services, statuses } = await call.listServices({});
        const id = services.find(({ spec }) => spec.name === service)?.id;
        return statuses.find(({ serviceId }) => serviceId === id)?.running ?? 0;
      },
      tasks: async (service) => {
        const { tasks } = await call.listTasks({
          serviceReferences: [service],
          nodeReferences: [],
          desiredRunning: true,
        });
        return tasks
          .filter(({ status }) => status.state === 'RUNNING')
          .map(({ nodeId, spec }) => ({ host: hostOf.get(nodeId) ?? '', image: spec.container.image }));
      },
      updatedAtMs: async (reference) => (await call.getService({ reference })).updateStatus?.completedAtMs,
      readyHosts: async () =>
        (await call.listNodes({})).nodes.filter(({ status }) => status.state === 'ready').length,
      close: () => down(PLAYGROUND),
    };
  } catch (thrown) {
    await down(PLAYGROUND);
    throw thrown;
  }
}
