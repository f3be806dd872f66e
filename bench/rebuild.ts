// A build with everything cached, through buildx and through the classic builder, with the same client and node.
import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathExists } from '../platform/files.ts';
import { projectRoot } from '../platform/project.ts';
import { execInHost } from '../playground/playground.ts';
import { BENCH_PLAYGROUND, skepIn, withBenchCluster } from './playground-hosts.ts';
import { makeRootfs, packRootfs } from './rootfs.ts';
import { median, summarize } from './statistics.ts';

const ROUNDS = 11;
const FILE_BYTES = 10_000;
const CLIENTS = join(projectRoot(), 'build', 'current-clients');
const DOCKERFILE = `FROM base:1
WORKDIR /app
COPY 0/0 first
RUN ["/bin/busybox", "true"]
COPY . .
RUN ["/bin/busybox", "true"]
`;
const FILE_COUNTS = [10, 300, 3_000];

async function writeContext(folder: string, files: number): Promise<void> {
  for (let number = 0; number < files; number++) {
    const parent = join(folder, String(Math.floor(number / 20)));
    await mkdir(parent, { recursive: true });
    await writeFile(join(parent, String(number)), randomBytes(FILE_BYTES));
  }
  await writeFile(join(folder, 'Dockerfile'), DOCKERFILE);
}

/** Returns the duration of a command of docker in milliseconds, without the time to enter the host. */
async function timeDocker(config: string, variables: string, words: string): Promise<number> {
  const docker = `${variables} ${join(CLIENTS, 'bin', 'docker')} --config ${config} ${words}`;
  const line = `start=$(date +%s%N) && ${docker} >/dev/null && echo $(($(date +%s%N) - start))`;
  const { exitCode, stdout, stderr } = await execInHost(BENCH_PLAYGROUND, 'h1', ['sh', '-c', line]);
  if (exitCode !== 0) throw new Error(stderr);
  return Number(stdout) / 1e6;
}

export async function benchRebuild(): Promise<void> {
  if (!(await pathExists(CLIENTS))) return console.log('rebuild needs: sh scripts/current-clients.sh');
  await withBenchCluster(1, 0, async (folder) => {
    const rootfs = join(folder, 'rootfs.tar');
    await writeFile(rootfs, packRootfs(await makeRootfs(folder)));
    await skepIn('h1', ['image', 'import', rootfs, 'base:1']);
    const plugins = { cliPluginsExtraDirs: [join(CLIENTS, 'newest-buildx')] };
    await writeFile(join(folder, 'config.json'), JSON.stringify(plugins));
    console.log('a build with everything cached, ms');
    for (const files of FILE_COUNTS) {
      const context = join(folder, `context-${files}`);
      await writeContext(context, files);
      const [buildx, classic, help]: [number[], number[], number[]] = [[], [], []];
      for (let round = 0; round <= ROUNDS; round++) {
        buildx.push(await timeDocker(folder, '', `build ${context}`));
        classic.push(await timeDocker(folder, 'DOCKER_BUILDKIT=0', `build ${context}`));
        help.push(await timeDocker(folder, '', 'build --help'));
      }
      for (const durations of [buildx, classic]) durations.shift();
      const ratio = (median(buildx) / median(classic)).toFixed(2);
      const figures = `buildx ${summarize(buildx, 0)}, classic ${summarize(classic, 0)}, ratio ${ratio}`;
      console.log(
        `  ${String(files).padStart(5)} files: ${figures}; docker build --help ${summarize(help, 0)}`,
      );
    }
  });
}
