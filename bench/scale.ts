import { join } from 'node:path';
import { projectRoot } from '../platform/project.ts';
import { requireCommand } from '../playground/command.ts';
import { DOCKER_BASELINE } from './docker-baseline.ts';
import { skepIn as skep, untilRunning, withBenchCluster } from './playground-hosts.ts';
import { timed } from './statistics.ts';

const HOSTS = ['h1', 'h2', 'h3'];

async function grow(network: 'host' | 'overlay'): Promise<void> {
  const name = `grow-${network}`;
  const attach =
    network === 'host' ? ['--network', 'host'] : ['--network', 'back', '--endpoint-mode', 'dnsrr'];
  const create = ['service', 'create', '-d', '--name', name, ...attach, '--stop-grace-period', '1s'];
  const step = async (argv: readonly string[], count: number) => {
    const seconds = (await timed(() => Promise.all([skep('h1', argv), untilRunning(name, count)]))) / 1000;
    return seconds.toFixed(2);
  };
  const row = (what: string, ours: string, docker: string) =>
    console.log(
      `  ${what.padEnd(22)} ${network.padEnd(8)} ${ours.padStart(6)} s   Docker in November: ${docker} s`,
    );
  row(
    'first task running',
    await step([...create, 'sleeper:1', 'sleep', '100000'], 1),
    DOCKER_BASELINE.firstTask[network],
  );
  row(
    'scale 1 to 30',
    await step(['service', 'scale', '-d', `${name}=30`], 30),
    DOCKER_BASELINE.scale1to30[network],
  );
  row(
    'scale 30 to 90',
    await step(['service', 'scale', '-d', `${name}=90`], 90),
    DOCKER_BASELINE.scale30to90[network],
  );
  await skep('h1', ['service', 'rm', name]);
}

/** Prints how long a service on three hosts takes to grow. */
export async function benchScale(): Promise<void> {
  await withBenchCluster(1, 2, async (folder) => {
    const archive = join(folder, 'sleeper.tar');
    const script = join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh');
    await requireCommand(['sh', script, archive, '1']);
    await Promise.all(HOSTS.map((host) => skep(host, ['image', 'import', archive, 'sleeper:1'])));
    await skep('h1', ['network', 'create', '--driver', 'overlay', 'back']);
    console.log('scaling a service on three hosts, including the start of the command line');
    await grow('host');
    await grow('overlay');
  });
}
