// Skep compared with Docker in swarm mode and with Nomad, on test hosts of one machine, with the same commands.

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../platform/project.ts';
import { requireCommand } from '../playground/command.ts';
import { down } from '../playground/playground.ts';
import { withFolder } from '../test/harness/folder.ts';
import { DOCKER_HELP, isInstalled } from './peer-programs.ts';
import { BENCH_PLAYGROUND } from './playground-hosts.ts';
import { compareWithNomad } from './swarm/beside-nomad.ts';
import { DOCKER_PLAYGROUND, startDockerPeer } from './swarm/docker-peer.ts';
import type { Peer } from './swarm/peer.ts';
import { compareServiceChanges, SCALING, UPDATES } from './swarm/service-changes.ts';
import { startSkepPeer } from './swarm/skep-peer.ts';
import { compareWithSecret } from './swarm/with-secret.ts';

const ROUNDS = Number(process.env.SKEP_BENCH_ROUNDS ?? 5);

async function withPeers(
  workers: number,
  archives: readonly [string, string],
  work: (peers: readonly Peer[]) => Promise<void>,
): Promise<void> {
  const peers = [await startSkepPeer(workers, archives)];
  try {
    if (isInstalled('dockerd')) peers.push(await startDockerPeer(workers, archives));
    else console.error(DOCKER_HELP);
    await work(peers);
  } finally {
    for (const peer of peers) await peer.close();
  }
}

/** Runs `work`, and removes the playgrounds and the folder if the user interrupts it. */
async function withCleanup(folder: string, work: () => Promise<void>): Promise<void> {
  const end = async (): Promise<void> => {
    await Promise.allSettled([BENCH_PLAYGROUND, DOCKER_PLAYGROUND].map(down));
    await rm(folder, { recursive: true, force: true });
    process.exit(130);
  };
  let ending: Promise<void> | undefined;
  const interrupt = () => {
    ending ??= end();
  };
  const signals = ['SIGINT', 'SIGTERM'] as const;
  for (const signal of signals) process.on(signal, interrupt);
  try {
    await work();
  } catch (thrown) {
    // After an interruption, `work` fails because its hosts are removed.
    await ending;
    throw thrown;
  } finally {
    for (const signal of signals) process.off(signal, interrupt);
  }
}

async function withArchives(
  work: (archives: readonly [string, string], folder: string) => Promise<void>,
): Promise<void> {
  await withFolder(async (folder) => {
    const archives = [join(folder, 'one.tar'), join(folder, 'two.tar')] as const;
    const script = join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh');
    for (const [index, archive] of archives.entries()) {
      await requireCommand(['sh', script, archive, String(index + 1)]);
    }
    await withCleanup(folder, () => work(archives, folder));
  });
}

function compare(
  workers: number,
  work: (peers: readonly Peer[], folder: string) => Promise<void>,
): Promise<void> {
  return withArchives((archives, folder) => withPeers(workers, archives, (peers) => work(peers, folder)));
}

export async function benchNomad(): Promise<void> {
  if (!isInstalled('nomad')) return console.log('nomad is not installed');
  await withArchives(async (archives, folder) => {
    const skep = await startSkepPeer(2, archives);
    await compareWithNomad(skep, ROUNDS, folder).finally(skep.close);
  });
}

export function benchSwarm(): Promise<void> {
  return compare(2, (peers) => compareServiceChanges(peers, SCALING, ROUNDS));
}

export function benchUpdate(): Promise<void> {
  return compare(2, (peers) => compareServiceChanges(peers, UPDATES, ROUNDS));
}

export function benchSecret(): Promise<void> {
  return compare(4, (peers, folder) => compareWithSecret(peers, ROUNDS, folder));
}
