// Duration of network changes: thousands of services on one node, a change of one task, and a new task on five nodes.

import { join } from 'node:path';
import { createExecutor } from '../agent/containers/executor/executor-factory.ts';
import { createNetwork } from '../agent/network/network.ts';
import { projectRoot } from '../platform/project.ts';
import { systemClock } from '../platform/system-clock.ts';
import { benchFirstAnswer } from './converge/first-answer.ts';
import { largeNetworkState, withReadiness } from './mesh/large-network-state.ts';
import { inOwnNetwork, isInOwnNetwork } from './own-network.ts';
import { summarize, timed } from './statistics.ts';

const SERVICES = 5_000;
const TASKS_EACH = 4;
const CHANGES = 21;
const PAUSE_MS = 100;
export async function benchConverge(): Promise<void> {
  await benchNetworkState();
  if (!isInOwnNetwork()) await benchFirstAnswer();
}

/** Prints the duration of applying a complete network state, and of changing one task. */
async function benchNetworkState(): Promise<void> {
  await inOwnNetwork('converge', async (folder) => {
    const log = () => undefined;
    const executor = await createExecutor({
      keeperSocketPath: join(folder, 'keeper.sock'),
      keeperBinaryPath: join(projectRoot(), 'build', 'skep-keeper'),
      stateFolder: join(folder, 'state'),
      cgroupParent: `/skep-bench-${process.pid}`,
      log,
    });
    const facts = { nodeId: 'self', dataPathAddress: '127.0.0.1', dataPathPort: 4789 };
    const network = createNetwork({ ...facts, send: executor.netlink, clock: systemClock, log });
    try {
      const networkState = largeNetworkState(SERVICES, TASKS_EACH);
      const apply = (changed: typeof networkState) =>
        timed(async () => {
          network.apply(changed);
          await network.applied();
        });
      const completeMs = await apply(networkState);
      const changes: number[] = [];
      for (let round = 0; round < CHANGES; round++) {
        const place = Math.floor(round / 2) * 7;
        // After applying rules, the network still checks for closed connections.
        await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
        changes.push(await apply(withReadiness(networkState, place, round % 2 === 1)));
      }
      const reads: number[] = [];
      while (reads.length < CHANGES) reads.push(await timed(() => network.serviceConnections()));
      console.log(`${SERVICES} services with ${SERVICES * TASKS_EACH} tasks on one node`);
      console.log(`  complete state, s     ${(completeMs / 1_000).toFixed(1)}   goal: 10`);
      console.log(`  change of a task, ms  ${summarize(changes)}   goal: 20`);
      console.log(`  read connections, ms  ${summarize(reads)}`);
    } finally {
      await network.close();
      await executor.cleanLeftovers([]);
      await executor.shutdownKeeper();
      executor.close();
    }
  });
}
