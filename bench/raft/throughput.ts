// Writes and linearizable reads per second, compared with etcd in alternating rounds.
import { median, summarize } from '../statistics.ts';
import { type Child, startChild } from './child.ts';
import { withCluster } from './cluster.ts';
import { withEtcd } from './etcd.ts';
import type { LoadQuestion, LoadResult } from './load-process.ts';

const WRITERS = [1, 16, 64, 256];
const READERS = 64;
const ROUNDS = Number(process.env.SKEP_BENCH_ROUNDS ?? 5);
const ROUND_MS = 3_000;
const WARM_UP_MS = 1_000;
/** Long enough for the JavaScript compiler to optimise the code, as in a manager that has run for a while. */
const FIRST_WARM_UP_MS = 10_000;

const SIDES = ['skep', 'etcd', 'grpc'] as const;

type Side = (typeof SIDES)[number];
type Loads = Partial<Record<Side, Child>>;
type Measured = Readonly<Record<Side, LoadResult[]>>;

/** Measures Skep and etcd with the same clients, or only Skep without etcd. */
export async function compareThroughput(hasEtcd: boolean): Promise<void> {
  console.log(
    `three members on one machine, 256-byte values, synced to disk, ${ROUNDS} rounds of ${ROUND_MS / 1_000} s, alternating`,
  );
  console.log('operations per second, median (least–most), and median latency in ms');
  await withCluster({ voters: [1, 2, 3] }, async (cluster) => {
    const { front } = await cluster.leader();
    if (!hasEtcd) return measureSides({ skep: front, grpc: front });
    await withEtcd(async (etcd) => measureSides({ skep: front, etcd: await etcd.leader(), grpc: front }));
  });
}

async function measureSides(addresses: Partial<Record<Side, string>>): Promise<void> {
  const loads: Loads = {};
  try {
    for (const side of SIDES) {
      const address = addresses[side];
      if (address !== undefined) loads[side] = await startChild('load-process', { side, address });
    }
    await measureAll(loads);
  } finally {
    await Promise.all(Object.values(loads).map((load) => load.end()));
  }
}

async function measureAll(loads: Loads): Promise<void> {
  const questions: LoadQuestion[] = [
    ...WRITERS.map((clients): LoadQuestion => ({ kind: 'put', clients, forMs: ROUND_MS })),
    { kind: 'get', clients: READERS, forMs: ROUND_MS },
  ];
  for (const clients of [64, 8]) {
    for (const load of Object.values(loads)) {
      await load.ask({ kind: 'put', clients, forMs: FIRST_WARM_UP_MS } satisfies LoadQuestion);
    }
  }
  for (const question of questions) {
    const measured = await measure(loads, question);
    const what = `${question.kind === 'put' ? 'writes' : 'linearizable reads'}, ${question.clients} clients`;
    print(what, measured);
  }
}

async function measure(loads: Loads, question: LoadQuestion): Promise<Measured> {
  const measured: Measured = { skep: [], etcd: [], grpc: [] };
  const sides = SIDES.filter((side) => side in loads);
  for (const side of sides) await loads[side]?.ask({ ...question, forMs: WARM_UP_MS });
  for (let round = 0; round < ROUNDS; round++) {
    // The order alternates, so that remaining disk writes of one side do not always affect the other.
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
      const result = await loads[side]?.ask<LoadResult>(question);
      if (result !== undefined) measured[side].push(result);
    }
  }
  return measured;
}

function print(what: string, { skep, etcd, grpc }: Measured): void {
  const rate = (results: readonly LoadResult[]) => results.map(({ perSecond }) => perSecond);
  const describe = (name: string, results: readonly LoadResult[]): string => {
    const latency = median(results.map(({ medianMs }) => medianMs)).toFixed(2);
    const failed = results.reduce((sum, one) => sum + one.failed, 0);
    return `${name} ${summarize(rate(results), 0)} ${latency} ms${failed === 0 ? '' : `, ${failed} failed`}`;
  };
  const parts = [describe('skep', skep)];
  if (etcd.length > 0) {
    parts.push(describe('etcd', etcd), `ratio ${(median(rate(skep)) / median(rate(etcd))).toFixed(2)}`);
  }
  parts.push(describe('only gRPC', grpc));
  console.log(`  ${what.padEnd(32)} ${parts.join('   ')}`);
}
