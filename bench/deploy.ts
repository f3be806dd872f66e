// Deploying a folder with a web site: `skep deploy` compared with `docker build` and `docker stack deploy`.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { execInHost } from '../playground/playground.ts';
import { type DockerHosts, startDockerHosts } from './docker-hosts.ts';
import { isInstalled } from './peer-programs.ts';
import { BENCH_PLAYGROUND, skepIn, withBenchCluster } from './playground-hosts.ts';
import { makeRootfs, packRootfs } from './rootfs.ts';
import { median, summarize, timed } from './statistics.ts';

const ROUNDS = 5;
const DOCKERFILE = `FROM base:1
COPY . /site
EXPOSE 8080
CMD ["/bin/busybox", "httpd", "-f", "-p", "8080", "-h", "/site"]
`;
/** Publishes the port on the host, because Docker's routing mesh needs IPVS in the kernel. */
const STACK = `version: '3.8'
services:
  web:
    image: site:\${TAG}
    stop_grace_period: 1s
    ports: [{target: 8080, published: 8080, mode: host}]
`;

/** Waits until a client gets this version of the site. */
async function untilServed(playground: string, version: number): Promise<void> {
  const waitForVersion = `until curl --silent --max-time 1 http://h1:8080/ | grep -qx 'version ${version}'; do sleep 0.02; done`;
  await execInHost(playground, 'client', ['timeout', '120', 'sh', '-c', waitForVersion]);
}

/** Returns the durations of the first deploy and of those after a change, in milliseconds. */
async function measure(
  playground: string,
  folder: string,
  deploy: (version: number) => Promise<unknown>,
): Promise<readonly number[]> {
  const durations: number[] = [];
  for (let version = 1; version <= ROUNDS + 1; version++) {
    await writeFile(join(folder, 'index.html'), `version ${version}\n`);
    const deployed: Promise<unknown>[] = [];
    durations.push(
      await timed(() => {
        deployed.push(deploy(version));
        return untilServed(playground, version);
      }),
    );
    // The command also waits until the new task is stable.
    await Promise.all(deployed);
  }
  return durations;
}

async function measureDocker(folder: string, rootfs: string): Promise<readonly number[]> {
  const engines: DockerHosts = await startDockerHosts('bench-docker', 0);
  const docker = (...words: readonly string[]) => engines.docker('h1', ...words);
  const stack = join(folder, 'stack.yml');
  try {
    await docker('import', rootfs, 'base:1');
    return await measure('bench-docker', folder, async (version) => {
      await docker('build', '--quiet', '--tag', `site:${version}`, folder);
      await writeFile(stack, STACK.replace('${' + 'TAG}', String(version)));
      await docker('stack', 'deploy', '--resolve-image', 'never', '--compose-file', stack, 'site');
    });
  } finally {
    await engines.close();
  }
}

function report(name: string, [first = 0, ...changes]: readonly number[]): void {
  console.log(`  ${name.padEnd(34)} first ${first.toFixed(0)}, after a change ${summarize(changes, 0)}`);
}

/** Prints the duration of the first deploy, and of deploys after a change. */
export async function benchDeploy(): Promise<void> {
  await withBenchCluster(1, 0, async (folder) => {
    const rootfs = join(folder, 'rootfs.tar');
    await writeFile(rootfs, packRootfs(await makeRootfs(folder)));
    const site = join(folder, 'site');
    await skepIn('h1', ['image', 'import', rootfs, 'base:1']);
    await execInHost(BENCH_PLAYGROUND, 'h1', ['mkdir', site]);
    await writeFile(join(site, 'Dockerfile'), DOCKERFILE);
    const ours = await measure(BENCH_PLAYGROUND, site, (version) => {
      const port = version === 1 ? ['--publish', '8080:8080'] : [];
      return skepIn('h1', ['deploy', '--quiet', ...port, site]);
    });
    console.log('deploy of a small site, from the command to the first response of the new version, ms');
    report('skep deploy', ours);
    if (!isInstalled('dockerd')) return console.log('  docker.io is not installed: no comparison');
    const theirs = await measureDocker(site, rootfs);
    report('docker build, docker stack deploy', theirs);
    console.log(`  ratio of medians      ${(median(ours.slice(1)) / median(theirs.slice(1))).toFixed(2)}`);
  });
}
