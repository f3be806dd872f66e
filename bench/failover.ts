// The time without a leader after the leader is killed, frozen or stopped, compared with etcd.

import { setTimeout as pause } from 'node:timers/promises';
import { eventually } from '../test/harness/eventually.ts';
import { type BenchCluster, type BenchMember, withCluster } from './raft/cluster.ts';
import { etcdVersion, withEtcd } from './raft/etcd.ts';
import { connectEtcd } from './raft/etcd-client.ts';
import { createWriter, type Writer } from './raft/writer.ts';
import { summarize, timed } from './statistics.ts';

const ROUNDS = Number(process.env.SKEP_BENCH_ROUNDS ?? 10);

type StopLeader = (leader: BenchMember) => Promise<unknown>;

/** Prints the milliseconds until the next write is accepted. */
export async function benchFailover(): Promise<void> {
  console.log(
    `loss of the leader of three members, ${ROUNDS} rounds: milliseconds to the next accepted write`,
  );
  await withCluster({ voters: [1, 2, 3] }, async (cluster) => {
    const writer = createWriter();
    try {
      const killed = await measure(cluster, writer, async ({ child }) => child.kill());
      console.log(`  killed (SIGKILL)      median ${summarize(killed, 0)}   goal: 700`);
      // Like a host without power, a frozen process closes no connections.
      const frozen = await measure(cluster, writer, async ({ child }) => process.kill(child.pid, 'SIGSTOP'));
      console.log(`  frozen (SIGSTOP)      median ${summarize(frozen, 0)}   goal: 700`);
      const stopped = await measure(cluster, writer, ({ ask }) => ask({ kind: 'close' }));
      console.log(`  stopped cleanly       median ${summarize(stopped, 0)}   goal: 200`);
    } finally {
      writer.close();
    }
  });
  if ((await etcdVersion()) === undefined) return;
  for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
    const figures: number[] = [];
    for (let round = 0; round < ROUNDS; round++) figures.push(await measureEtcd(signal));
    console.log(`  etcd, ${signal}         median ${summarize(figures, 0)}`);
  }
}

/** etcd does not refuse a write that it forwarded to a lost leader, so further writes start without waiting for it. */
const ETCD_WRITE_PERIOD_MS = 20;

function measureEtcd(signal: NodeJS.Signals): Promise<number> {
  return withEtcd(async (etcd) => {
    const leader = await etcd.leader();
    const client = await connectEtcd([...etcd.members.keys()].find((address) => address !== leader) ?? '');
    const write = () => client.put('key').value(Buffer.alloc(256)).exec();
    try {
      await write();
      return await timed(async () => {
        etcd.members.get(leader)?.kill(signal);
        let isAccepted = false;
        const accept = () => {
          isAccepted = true;
        };
        while (!isAccepted) {
          await pause(ETCD_WRITE_PERIOD_MS);
          write().then(accept, () => undefined);
        }
      });
    } finally {
      client.close();
    }
  });
}

async function measure(cluster: BenchCluster, writer: Writer, stop: StopLeader): Promise<number[]> {
  const figures: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const leader = await cluster.leader();
    const others = [...cluster.members.values()].filter((member) => member !== leader);
    // Clients of a cluster already have connections to all members.
    await writer.untilAccepted([leader, ...others]);
    await untilEqual(cluster, leader);
    figures.push(
      await timed(() => {
        const ended = stop(leader);
        return Promise.all([ended, writer.untilAccepted(others)]);
      }),
    );
    await leader.child.end();
    await cluster.start(leader.id);
    await untilEqual(cluster, await cluster.leader());
  }
  return figures;
}

/** Waits until all members have all entries, so that all rounds start with the same state. */
async function untilEqual(cluster: BenchCluster, leader: BenchMember): Promise<void> {
  await eventually('all members to be up to date', async () => {
    const { progress, lastIndex } = await leader.status();
    const matches = [...progress.values()].map(({ match }) => match);
    const isEqual = matches.length === cluster.members.size && matches.every((match) => match === lastIndex);
    return isEqual ? true : undefined;
  });
}
