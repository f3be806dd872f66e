// The memory of an idle node, and for each running container, compared with Docker's shims.
import { spawn } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startDockerEngine } from './docker-engine.ts';
import { residentBytes } from './memory/processes.ts';
import { inOwnNetwork } from './own-network.ts';
import { endChild } from './peer-programs.ts';
import { makeRootfs, packRootfs } from './rootfs.ts';
import { startSkepNode } from './skep-node.ts';

const CONTAINERS = 500;
const STARTS_AT_ONCE = 20;
const DOCKER_CONTAINERS = 20;
/** Long enough to release the temporary memory of starts. */
const SETTLE_MS = 15_000;
const SLEEP = ['/bin/sleep', '1000000'];

function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(1);
}

export async function benchMemory(): Promise<void> {
  await inOwnNetwork('memory', async (folder) => {
    const tar = packRootfs(await makeRootfs(folder));
    const [skepFolder, dockerFolder] = [join(folder, 'skep'), join(folder, 'docker')];
    await Promise.all([mkdir(skepFolder), mkdir(dockerFolder)]);
    await measureNode(skepFolder, tar);
    await measureShims(dockerFolder, tar);
    await measureEmptyProgram();
  });
}

/** Measures Node.js with the modules that a daemon needs, and nothing of Skep. */
async function measureEmptyProgram(): Promise<void> {
  const program = `require('node:http2').createSecureServer().listen(0, '127.0.0.1')`;
  const child = spawn(process.execPath, ['-e', program], { stdio: 'ignore' });
  await sleep(SETTLE_MS);
  console.log(`  Node.js with only an HTTP/2 server: ${megabytes(await residentBytes(child.pid ?? 0))} MB`);
  await endChild(child);
}

async function measureNode(folder: string, tar: Uint8Array): Promise<void> {
  const node = await startSkepNode(folder, tar);
  try {
    const measure = async () => {
      await sleep(SETTLE_MS);
      const pids = [node.daemonPid, node.keeperPid, ...(await node.nameServerPids())];
      const [daemon = 0, ...others] = await Promise.all(pids.map(residentBytes));
      return { daemon, keeper: others.reduce((sum, bytes) => sum + bytes, 0) };
    };
    const idle = await measure();
    for (let count = 0; count < CONTAINERS; count += STARTS_AT_ONCE) {
      await Promise.all(Array.from({ length: STARTS_AT_ONCE }, () => node.start(SLEEP)));
    }
    const full = await measure();
    const each = (key: 'daemon' | 'keeper') => (full[key] - idle[key]) / CONTAINERS / 1e3;
    const sum = (sizes: typeof idle) => megabytes(sizes.daemon + sizes.keeper);
    console.log('resident memory of a node without a swarm, MB: daemon + keeper with name server');
    console.log(
      `  idle                  ${megabytes(idle.daemon)} + ${megabytes(idle.keeper)} = ${sum(idle)}   goal: 80`,
    );
    console.log(
      `  ${CONTAINERS} containers        ${megabytes(full.daemon)} + ${megabytes(full.keeper)} = ${sum(full)}   goal: 150`,
    );
    const [daemon, keeper] = [each('daemon'), each('keeper')];
    console.log(
      `  per container         ${daemon.toFixed(1)} + ${keeper.toFixed(1)} = ${(daemon + keeper).toFixed(1)} KB   goal: 100`,
    );
  } finally {
    await node.close();
  }
}

async function measureShims(folder: string, tar: Uint8Array): Promise<void> {
  const docker = await startDockerEngine(folder, tar);
  if (docker === null) return console.log('docker.io is not installed: no comparison');
  try {
    await sleep(SETTLE_MS);
    console.log(`  idle dockerd and containerd: ${megabytes(await docker.daemonBytes())} MB`);
    for (let count = 0; count < DOCKER_CONTAINERS; count++) await docker.start(SLEEP);
    const bytes = await docker.shimBytes();
    console.log(
      `  docker's shim, average of ${DOCKER_CONTAINERS} containers: ${megabytes(bytes / DOCKER_CONTAINERS)} MB`,
    );
  } finally {
    await docker.close();
  }
}
