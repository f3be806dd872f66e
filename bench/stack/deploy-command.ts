// The duration of `skep stack deploy --detach` with three managers and running tasks.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import { connectControl } from '../../playground/form.ts';
import { eventually } from '../../test/harness/eventually.ts';
import { BENCH_PLAYGROUND, skepIn, withBenchCluster } from '../playground-hosts.ts';
import { summarize, timed } from '../statistics.ts';
import { sampleStackFiles } from './sample-stack.ts';

const ROUNDS = 7;
/** The higher number of replicas of the first service. The other services have none. */
const MAX_REPLICAS = 2;

/** Lists the IDs of all tasks that should run. */
async function taskIds(): Promise<readonly string[]> {
  const request = { serviceReferences: [], nodeReferences: [], desiredRunning: true };
  const { tasks } = await connectControl(BENCH_PLAYGROUND, 'h1').listTasks(request);
  return tasks.map(({ id }) => id).sort();
}

/** Alternates between deploys without a change and with one changed service, and prints their duration. */
export async function benchDeployCommand(services: number, configs: number): Promise<void> {
  await withBenchCluster(3, 0, async (folder) => {
    const archive = join(folder, 'hello-web.tar');
    await requireCommand([
      'sh',
      join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh'),
      archive,
      '1',
    ]);
    for (const host of ['h1', 'h2', 'h3']) await skepIn(host, ['image', 'import', archive, 'hello-web:1']);
    const fileWith = async (replicas: number): Promise<string> => {
      const path = join(folder, `${replicas}.yml`);
      const sample = { services, configs, replicas, otherReplicas: 0, image: 'hello-web:1' };
      await writeFile(path, sampleStackFiles(sample).join('\n'));
      return path;
    };
    const files = [await fileWith(1), await fileWith(MAX_REPLICAS)] as const;
    const deploy = (file: string) =>
      timed(() =>
        skepIn('h1', ['stack', 'deploy', '--detach', '--resolve-image', 'never', '-c', file, 'shop']),
      );
    const first = await deploy(files[0]);
    const figures = { unchanged: [] as number[], changed: [] as number[], bare: [] as number[] };
    for (let round = 1; round <= ROUNDS; round++) {
      const [next, before] = round % 2 === 1 ? [files[1], files[0]] : files;
      // The previous deploy returned before its tasks existed.
      const tasks = await eventually('the tasks of the previous deploy', async () => {
        const ids = await taskIds();
        return ids.length === (round % 2 === 1 ? 1 : MAX_REPLICAS) ? ids : undefined;
      });
      figures.unchanged.push(await deploy(before));
      if ((await taskIds()).join() !== tasks.join())
        throw new Error('a deploy without a change replaced tasks');
      figures.changed.push(await deploy(next));
      figures.bare.push(await timed(() => skepIn('h1', ['stack', 'ls'])));
    }
    console.log(`${services} services and ${configs} configs, three managers, duration of the command in ms`);
    console.log(`  first deploy ${first.toFixed(0)}, one service changed ${summarize(figures.changed, 0)}`);
    console.log(
      `  nothing changed ${summarize(figures.unchanged, 0)}, skep stack ls ${summarize(figures.bare, 0)}`,
    );
  });
}
