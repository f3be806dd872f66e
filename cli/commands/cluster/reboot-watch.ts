import { nodeHas } from '../../../lib/domain/abilities.ts';
import { describeError, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { formatDuration } from '../../../lib/text/units.ts';
import { pause, systemClock } from '../../../platform/system-clock.ts';
import type { NodeInfo } from '../../../proto/messages.ts';
import { type Context, createContext } from '../../context.ts';
import { addressOfCluster, type SavedCluster } from '../../remote/saved-clusters.ts';
import { InterruptedError } from '../../usage.ts';
import { POLL_MS } from '../await-done.ts';
import { volumesOfCluster } from '../volume/node-volumes.ts';
import type { SwarmFacts } from './core/reboot-plan.ts';

/** Follows a swarm whose servers come and go. */
export interface SwarmWatch {
  /** After a failure, the next call connects again, and tries another server first. */
  call<Result>(use: (cluster: Context) => Promise<Result>): Promise<Result>;
  facts(): Promise<SwarmFacts>;
  infoOf(server: string): Promise<NodeInfo>;
  /** Waits until nothing is pending, and prints what is. An error counts as pending. */
  until(server: string, pending: () => Promise<readonly string[]>, limitMs?: number): Promise<void>;
  /** Throws after Ctrl-C, as `until` does. */
  pause(durationMs: number): Promise<void>;
}

async function readFacts(cluster: Context): Promise<SwarmFacts> {
  const control = cluster.control();
  const [{ nodes }, { services }, { tasks }, volumes] = await Promise.all([
    control.listNodes({}),
    control.listServices({}),
    control.listTasks({ serviceReferences: [], nodeReferences: [], desiredRunning: false }),
    volumesOfCluster(cluster),
  ]);
  const hasAddresses = nodes.every((node) => node.manager === undefined || nodeHas(node, 'addresses'));
  const addresses = hasAddresses ? (await control.listAddresses({})).addresses : [];
  return { nodes, services, tasks, volumes, addresses };
}

export function watchSwarm(
  { terminal, exitWith }: Context,
  saved: SavedCluster,
  timeoutMs: number,
  signal: AbortSignal,
): SwarmWatch {
  const connect = (servers: readonly string[]) =>
    createContext(terminal, () => addressOfCluster({ servers }), exitWith);
  let order = saved.servers;
  let cluster = connect(order);
  const watch: SwarmWatch = {
    call(use) {
      const used = cluster;
      return use(used).catch((thrown: unknown) => {
        if (used !== cluster) throw thrown;
        order = [...order.slice(1), ...order.slice(0, 1)];
        cluster = connect(order);
        throw thrown;
      });
    },
    facts: () => watch.call(readFacts),
    infoOf: (server) => connect([server]).local().info({}),
    async until(server, pending, limitMs = timeoutMs) {
      const waitMs = Math.min(limitMs, timeoutMs);
      const deadlineMs = terminal.nowMs() + waitMs;
      let printed = '';
      for (;;) {
        const items = await pending().catch((thrown: unknown) => [describeError(thrown)]);
        if (items.length === 0) return;
        const line = shortList(items);
        if (terminal.nowMs() > deadlineMs)
          throw new SkepError('DEADLINE_EXCEEDED', `${server}: after ${formatDuration(waitMs)}, ${line}`);
        if (line !== printed) terminal.writeOut(`${server}: waiting: ${line}\n`);
        printed = line;
        await watch.pause(POLL_MS);
      }
    },
    async pause(durationMs) {
      if (!signal.aborted) await pause(systemClock, durationMs, signal);
      if (signal.aborted) throw new InterruptedError();
    },
  };
  return watch;
}
