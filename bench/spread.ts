// Copying an image of 100 MB from one node to eight others, without a registry, compared with eight `docker pull`s.
import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connectLocal } from '../playground/form.ts';
import { down, up } from '../playground/playground.ts';
import { type DockerDaemon, makeNamespace, startDockerDaemon } from './image/docker-daemon.ts';
import { writeLayeredImage } from './image/layered-image.ts';
import { canServeImages, startRegistry } from './image/registry.ts';
import { inOwnNetwork } from './own-network.ts';
import { isInstalled } from './peer-programs.ts';
import { BENCH_PLAYGROUND as PLAYGROUND, skepIn as skep, untilRunning } from './playground-hosts.ts';
import { median, summarize, timed } from './statistics.ts';

const OTHERS = 8;
const ROUNDS = 3;
const LAYERS = 5;
const TOTAL_BYTES = 100e6;
/** Passes the result of the first part to the process of the second part, which runs in a separate network. */
const OURS = 'SKEP_BENCH_SPREAD_MS';

async function requireImage(host: string, reference: string): Promise<void> {
  await connectLocal(PLAYGROUND, host).inspectImage({ reference });
}

/** Measures how long a global service takes to start if only the first host has its image. */
async function spreadRound(folder: string, round: number): Promise<number> {
  const reference = `spread:${round}`;
  const archive = join(folder, `image-${round}.tar`);
  const shape = { layers: LAYERS, totalBytes: TOTAL_BYTES, salt: `round-${round}` };
  await writeLayeredImage(folder, archive, reference, shape);
  await skep('h1', ['image', 'load', '--quiet', '--input', archive]);
  const service = `spread-${round}`;
  const create = ['service', 'create', '-d', '--mode', 'global', '--network', 'host', '--name', service];
  const tookMs = await timed(async () => {
    await skep('h1', [...create, '--stop-grace-period', '1s', reference]);
    await untilRunning(service, OTHERS + 1);
  });
  const hosts = Array.from({ length: OTHERS + 1 }, (_, index) => `h${index + 1}`);
  await Promise.all(hosts.map((host) => requireImage(host, reference)));
  await skep('h1', ['service', 'rm', service]);
  return tookMs;
}

async function spreadOurs(folder: string): Promise<readonly number[]> {
  await down(PLAYGROUND);
  try {
    await up({ name: PLAYGROUND, managers: 1, workers: OTHERS });
    const figures: number[] = [];
    for (let round = 0; round < ROUNDS; round++) figures.push(await spreadRound(folder, round));
    return figures;
  } finally {
    await down(PLAYGROUND);
  }
}

const BRIDGE = 'br-bench';
const REGISTRY = '10.88.0.1:5000';

async function pullTheirs(folder: string): Promise<readonly number[]> {
  const ip = (line: string) => execFileSync('ip', line.split(' '));
  ip(`link add ${BRIDGE} type bridge`);
  ip(`address add 10.88.0.1/24 dev ${BRIDGE}`);
  ip(`link set ${BRIDGE} up`);
  await mkdir(join(folder, 'registry'));
  const registry = await startRegistry(join(folder, 'registry'), REGISTRY);
  const daemons: DockerDaemon[] = [];
  const namespaces = Array.from({ length: OTHERS }, (_, index) => `bench-d${index + 1}`);
  try {
    for (const [index, name] of namespaces.entries()) {
      makeNamespace(name, BRIDGE, `10.88.0.${index + 11}`);
      daemons.push(await startDockerDaemon(join(folder, name), REGISTRY, name));
    }
    const figures: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const name = `spread:${round}`;
      const archive = join(folder, 'image.tar');
      const shape = { layers: LAYERS, totalBytes: TOTAL_BYTES, salt: `round-${round}` };
      await writeLayeredImage(folder, archive, name, shape);
      registry.fill(archive, name);
      const pull = (daemon: DockerDaemon) => daemon.docker('pull', '--quiet', `${REGISTRY}/${name}`);
      figures.push(await timed(() => Promise.all(daemons.map(pull))));
    }
    return figures;
  } finally {
    for (const daemon of daemons) await daemon.close();
    await registry.close();
    for (const name of namespaces) ip(`netns delete ${name}`);
  }
}

/** Prints how long the image takes to run on eight other hosts, and the duration of eight pulls. */
export async function benchSpread(): Promise<void> {
  const previous = process.env[OURS];
  if (previous === undefined) {
    const folder = await mkdtemp(join(tmpdir(), 'skep-bench-'));
    try {
      const ours = await spreadOurs(folder);
      console.log('an image of 100 MB from one host to eight others, ms');
      console.log(`  skep, no registry, including container starts ${summarize(ours, 0)}`);
      process.env[OURS] = String(median(ours));
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
    if (!isInstalled('dockerd') || !canServeImages()) {
      return console.log('  docker.io, docker-registry and skopeo are not installed: no comparison');
    }
  }
  await inOwnNetwork('spread', async (folder) => {
    const theirs = await pullTheirs(folder);
    console.log(`  eight parallel docker pulls from one registry ${summarize(theirs, 0)}`);
    const ratio = Number(process.env[OURS]) / median(theirs);
    console.log(`  ratio of medians                              ${ratio.toFixed(2)}   goal: 0.5`);
  });
}
