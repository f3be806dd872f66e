// Docker's command line with a Skep node and with a Docker Engine, in alternating rounds.
import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { callsOver } from '../docker-calls.ts';
import { startDockerEngine } from '../docker-engine.ts';
import { DOCKER_HELP, isInstalled } from '../peer-programs.ts';
import { makeRootfs, packRootfs } from '../rootfs.ts';
import { startSkepDaemon } from '../skep-daemon.ts';
import { median, summarize, timed } from '../statistics.ts';

const ROUNDS = 21;
const WARM_UP = 3;
const CONTAINERS = 500;
const PARALLEL_CREATES = 10;
const IMAGE = 'bench';
/** The minimum duration of any command. */
const ONE_REQUEST = ['version', '--format', '{{.Server.Version}}'];
const run = promisify(execFile);

/** The API sockets of Skep and Docker Engine. */
interface Sockets {
  readonly skep: string;
  readonly docker: string;
}

/** Creates containers without starting them, because each running one needs a shim of 13 MB with Docker. */
async function createMany(socket: string): Promise<void> {
  const call = callsOver(socket);
  const spec = { Image: IMAGE, Cmd: ['/bin/sleep', '1000'], Labels: { kind: 'bench' } };
  for (let made = 0; made < CONTAINERS; made += PARALLEL_CREATES) {
    await Promise.all(
      Array.from({ length: PARALLEL_CREATES }, () => call('POST', '/containers/create', spec)),
    );
  }
}

async function compare(
  what: string,
  goal: number,
  sockets: Sockets,
  folder: string,
  words: readonly string[],
): Promise<void> {
  // The settings and logins of the user must not be used.
  const env = { ...process.env, DOCKER_CONFIG: folder };
  const command = (socket: string, given = words) =>
    timed(() => run('docker', ['--host', `unix://${socket}`, ...given], { env, maxBuffer: 1 << 24 }));
  const figures = { skep: [] as number[], docker: [] as number[], client: [] as number[] };
  for (let round = -WARM_UP; round < ROUNDS; round++) {
    const [skep, docker] = [await command(sockets.skep), await command(sockets.docker)];
    if (round < 0) continue;
    figures.skep.push(skep);
    figures.docker.push(docker);
    figures.client.push(await command(sockets.skep, ONE_REQUEST));
  }
  console.log(`${what}, ${ROUNDS} alternating rounds, milliseconds, median (least–most)`);
  console.log(`  skep    ${summarize(figures.skep)}`);
  console.log(`  docker  ${summarize(figures.docker)}`);
  console.log(
    `  client  ${summarize(figures.client)}   (duration of the command line with a single request)`,
  );
  console.log(`  ratio   ${(median(figures.skep) / median(figures.docker)).toFixed(3)}   goal: ${goal}`);
}

/** `folder` must be empty. */
export async function benchDockerCommands(folder: string): Promise<void> {
  if (!isInstalled('dockerd')) return console.log(DOCKER_HELP);
  const tar = packRootfs(await makeRootfs(folder));
  const archive = join(folder, 'image.tar');
  await writeFile(archive, tar);
  const [skepFolder, dockerFolder] = [join(folder, 'skep'), join(folder, 'docker')];
  await Promise.all([mkdir(skepFolder), mkdir(dockerFolder)]);
  const skep = await startSkepDaemon(skepFolder, true);
  try {
    await skep.skep('image', 'import', archive, IMAGE);
    const docker = await startDockerEngine(dockerFolder, tar);
    if (docker === null) return;
    try {
      const sockets = { skep: join(skep.runRoot, 'docker.sock'), docker: join(dockerFolder, 'docker.sock') };
      await compare('docker run --rm of true', 0.12, sockets, folder, ['run', '--rm', IMAGE, '/bin/true']);
      await Promise.all([sockets.skep, sockets.docker].map(createMany));
      await compare(`docker ps --all, ${CONTAINERS} containers`, 1, sockets, folder, ['ps', '--all']);
    } finally {
      await docker.close();
    }
  } finally {
    await skep.close();
  }
}
