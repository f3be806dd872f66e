// The time without a leader after the leader is killed, frozen or stopped, compared with etcd.

import { setTimeout as pause } from 'node:timers/promises';
import { connectControl } from '../playground/form.ts';
import { cutHost, healHost } from '../playground/playground.ts';
import { eventually } from '../test/harness/eventually.ts';
import { BENCH_PLAYGROUND, withBenchCluster } from './playground-hosts.ts';
import { type BenchCluster, type BenchMember, withCluster } from './raft/cluster.ts';
import { etcdVersion, withEtcd } from './raft/etcd.ts';
import { connectEtcd } from './raft/etcd-client.ts';
import { createWriter, type Writer } from './raft/writer.ts';
import { summarize, timed } from './statistics.ts';

const ROUNDS = Number(process.env.SKEP_BENCH_ROUNDS ?? 10);

/** Long enough for a returning manager to catch up. */
const SETTLE_MS = 3_000;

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
      // The kernel still answers for a frozen process, so only the election timeout replaces it.
      const frozen = await measure(cluster, writer, async ({ child }) => process.kill(child.pid, 'SIGSTOP'));
      console.log(`  frozen (SIGSTOP)      median ${summarize(frozen, 0)}`);
      const stopped = await measure(cluster, writer, ({ ask }) => ask({ kind: 'close' }));
      console.log(`  stopped cleanly       median ${summarize(stopped, 0)}   goal: 200`);
    } finally {
      writer.close();
    }
  });
  await withBenchCluster(3, 0, async () => {
    console.log(`  host disconnected     median ${summarize(await measureLostHost(), 0)}   goal: 700`);
  });
  if ((await etcdVersion()) === undefined) return;
  for (const signal of ['SIGKILL', 'SIGSTOP'] as const) {
    const figures: number[] = [];
    for (let round = 0; round < ROUNDS; round++) figures.push(await measureEtcd(signal));
    console.log(`  etcd, ${signal}         median ${summarize(figures, 0)}`);
  }
}

/** A write that was forwarded to a lost leader gets no answer, so further writes start without waiting for it. */
const WRITE_PERIOD_MS = 20;
const TIMEOUT_MS = 30_000;

async function untilAccepted(write: () => Promise<unknown>): Promise<void> {
  let isAccepted = false;
  const accept = () => {
    isAccepted = true;
  };
  for (let waitedMs = 0; !isAccepted; waitedMs += WRITE_PERIOD_MS) {
    if (waitedMs > TIMEOUT_MS) throw new Error(`no write was accepted within ${TIMEOUT_MS / 1_000} s`);
    write().then(accept, () => undefined);
    await pause(WRITE_PERIOD_MS);
  }
}

function measureEtcd(signal: NodeJS.Signals): Promise<number> {
  return withEtcd(async (etcd) => {
    const leader = await etcd.leader();
    const client = await connectEtcd([...etcd.members.keys()].find((address) => address !== leader) ?? '');
    const write = () => client.put('key').value(Buffer.alloc(256)).exec();
    try {
      await write();
      return await timed(async () => {
        etcd.members.get(leader)?.kill(signal);
        // The leader could still accept a write before the signal arrives.
        await pause(WRITE_PERIOD_MS);
        await untilAccepted(write);
      });
    } finally {
      client.close();
    }
  });
}

/** Disconnects the host of the leader of three whole managers, and writes through another one. */
async function measureLostHost(): Promise<number[]> {
  const hosts = ['h1', 'h2', 'h3'];
  const controls = hosts.map((host) => connectControl(BENCH_PLAYGROUND, host));
  const figures: number[] = [];
  let writes = 0;
  for (let round = 0; round < ROUNDS; round++) {
    const leader = await eventually('three ready managers', async () => {
      const answers = await Promise.all(controls.map((control) => control.listNodes({}))).catch(() => []);
      const nodes = answers.flatMap((answer) => answer.nodes);
      const isReady = nodes.every(
        (node) => node.status.state === 'ready' && node.manager?.reachability === 'reachable',
      );
      return isReady ? nodes.find(({ manager }) => manager?.leader)?.description?.hostname : undefined;
    });
    const other = connectControl(BENCH_PLAYGROUND, hosts.find((host) => host !== leader) ?? '');
    const write = () =>
      other.createFile({
        kind: 'config',
        spec: { name: `write-${writes++}`, labels: {} },
        data: Buffer.alloc(256),
      });
    await write();
    await cutHost(BENCH_PLAYGROUND, leader);
    figures.push(await timed(() => untilAccepted(write)));
    await healHost(BENCH_PLAYGROUND, leader);
    await pause(SETTLE_MS);
  }
  return figures;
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
