import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { median } from '../statistics.ts';
import { type Durations, measure, noDurations, printDurations } from './durations.ts';
import { type Peer, untilCount, untilEmpty } from './peer.ts';

const REPLICAS = Number(process.env.SKEP_BENCH_REPLICAS ?? 100);
const SERVICE = 'reader';
const SECRET = 'large';
/** The maximum of Docker is 500 KiB. */
const SECRET_BYTES = 500_000;
/** Skep needs more pairs, because the difference is small compared with the variation of starts. */
const PAIRS_PER_ROUND = { skep: 4, docker: 1 } as const;
const GOAL_MS = 50;

async function startAll(peer: Peer, options: readonly string[]): Promise<number> {
  await peer.run(
    ...['service', 'create', '--detach', '--no-resolve-image', '--name', SERVICE, ...options],
    ...['--replicas', String(REPLICAS), '--stop-grace-period', '1s', peer.images[0], 'sleep', '100000'],
  );
  await untilCount('running tasks', REPLICAS, () => peer.running(SERVICE));
  return Date.now();
}

/** Measures a service without and with the secret, in alternating order. */
async function measurePair(peer: Peer, without: Durations, withSecret: Durations): Promise<void> {
  const variants = [
    { durations: without, options: [] },
    { durations: withSecret, options: ['--secret', SECRET] },
  ];
  if (without.clock.length % 2 === 1) variants.reverse();
  for (const { durations, options } of variants) {
    await measure(peer, durations, () => startAll(peer, options));
    await peer.run('service', 'rm', SERVICE);
    await untilEmpty(peer);
  }
}

/** Prints the additional time to start a service with a large secret. */
export async function compareWithSecret(
  peers: readonly Peer[],
  rounds: number,
  folder: string,
): Promise<void> {
  const file = `${folder}/secret`;
  await writeFile(file, randomBytes(SECRET_BYTES));
  for (const peer of peers) await peer.run('secret', 'create', SECRET, file);
  const durations = {
    skep: { without: noDurations(), withSecret: noDurations() },
    docker: { without: noDurations(), withSecret: noDurations() },
  };
  for (let round = 0; round < rounds; round++) {
    for (const peer of peers) {
      const { without, withSecret } = durations[peer.name];
      for (let pair = 0; pair < PAIRS_PER_ROUND[peer.name]; pair++) {
        await measurePair(peer, without, withSecret);
      }
    }
  }
  console.log(
    `${REPLICAS} tasks start on ${peers[0]?.hosts.length} hosts, with and without a secret of 500 KB, seconds`,
  );
  for (const { name } of peers) {
    const { without, withSecret } = durations[name];
    const moreMs = withSecret.clock.map((seconds, pair) => (seconds - (without.clock[pair] ?? 0)) * 1_000);
    const goal = name === 'skep' ? `   goal: ${GOAL_MS}` : '';
    console.log(
      `  ${name}: the secret adds ${median(moreMs).toFixed(0)} ms, median of ${moreMs.length} pairs${goal}`,
    );
    printDurations('without', without);
    printDurations('with', withSecret);
  }
}
