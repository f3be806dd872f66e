// Pulling an image of 200 MB in 8 layers from a registry on the same machine, compared with `docker pull`.
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { startDockerDaemon } from './image/docker-daemon.ts';
import { writeLayeredImage } from './image/layered-image.ts';
import { canServeImages, type Registry, startRegistry } from './image/registry.ts';
import { watchMemory } from './memory/watch.ts';
import { inOwnNetwork } from './own-network.ts';
import { isInstalled } from './peer-programs.ts';
import { startSkepDaemon } from './skep-daemon.ts';
import { median, summarize, timed } from './statistics.ts';

const ROUNDS = 7;
const LAYERS = 8;
const TOTAL_BYTES = 200e6;
const REGISTRY = '127.0.0.1:5000';

/** Prints the duration of `skep image pull`, and its memory. */
export async function benchPull(): Promise<void> {
  if (!canServeImages())
    return console.log('docker-registry and skopeo are not installed, so pulls cannot be measured');
  await inOwnNetwork('pull', async (folder) => {
    await mkdir(join(folder, 'registry'));
    const registry = await startRegistry(join(folder, 'registry'), REGISTRY);
    try {
      for (let round = 0; round < ROUNDS; round++) await fill(folder, registry, round);
      await comparePulls(folder);
    } finally {
      await registry.close();
    }
  });
}

function nameOf(round: number): string {
  return `bench/layered:${round}`;
}

/**
 * Pushes a new image for each round. Images are not removed, because ext4 takes seconds longer to create files shortly after
 * many files were deleted.
 */
async function fill(folder: string, registry: Registry, round: number): Promise<void> {
  const archive = join(folder, 'image.tar');
  const shape = { layers: LAYERS, totalBytes: TOTAL_BYTES, salt: `round-${round}` };
  await writeLayeredImage(folder, archive, nameOf(round), shape);
  registry.fill(archive, nameOf(round));
}

async function comparePulls(folder: string): Promise<void> {
  const node = await startSkepDaemon(join(folder, 'skep'), false);
  const docker = isInstalled('dockerd') ? await startDockerDaemon(join(folder, 'docker'), REGISTRY) : null;
  const [ours, theirs, grown]: [number[], number[], number[]] = [[], [], []];
  try {
    for (let round = 0; round < ROUNDS; round++) {
      const reference = `${REGISTRY}/${nameOf(round)}`;
      const memory = await watchMemory(node.pid);
      ours.push(await timed(() => node.skep('image', 'pull', '--quiet', reference)));
      grown.push((await memory.stop()) / 1e6);
      if (docker === null) continue;
      theirs.push(await timed(() => docker.docker('pull', '--quiet', reference)));
    }
  } finally {
    await node.close();
    await docker?.close();
  }
  console.log('pull of 200 MB in 8 layers from a registry on this machine, ms');
  console.log(`  skep image pull       ${summarize(ours, 0)}`);
  if (docker === null) console.log('  docker.io is not installed: no comparison');
  else {
    console.log(`  docker pull           ${summarize(theirs, 0)}`);
    console.log(`  ratio of medians      ${(median(ours) / median(theirs)).toFixed(2)}   goal: 1.0`);
  }
  console.log(`  memory above idle, MB ${summarize(grown, 0)}   goal: 80`);
}
