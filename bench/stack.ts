// Deploying a large stack: first the decisions in this process, then the complete command with three managers.

import { createControlApi } from '../manager/api/control-api.ts';
import { findingsOf } from '../test/stack/reading.ts';
import { type Effort, effortOf, nextId, startCluster } from './control-plane/cluster-in-memory.ts';
import { threadMs } from './control-plane/thread-time.ts';
import { benchDeployCommand } from './stack/deploy-command.ts';
import { readSample, sampleRequest } from './stack/sample-stack.ts';

const NODES = 5;
const CONFIGS = 50;
const SIZES = [100, 1_000] as const;

function show(what: string, services: number, { processorMs, longestTurnMs }: Effort): void {
  const each = (processorMs / services).toFixed(2);
  console.log(
    `  ${what}: ${processorMs.toFixed(0)} ms of processor time, ${each} per service, longest event loop turn ${longestTurnMs.toFixed(0)} ms`,
  );
}

async function benchDecisions(services: number): Promise<void> {
  console.log(`${services} services and ${CONFIGS} configs, only the leader, until all tasks have a node`);
  const sample = { services, configs: CONFIGS };
  const startedAtMs = threadMs();
  readSample(sample);
  console.log(`  reading the files: ${(threadMs() - startedAtMs).toFixed(0)} ms`);
  const cluster = await startCluster(NODES);
  const { store } = cluster;
  const unused = () => '';
  const api = createControlApi({
    lateNodes: async () => [],
    ...{ store, nowMs: Date.now, newId: nextId, newJoinToken: unused, newUnlockKey: unused },
    log: () => undefined,
  });
  const isPlaced = () => {
    const tasks = [...store.view().tasks.values()];
    return tasks.length >= services && tasks.every(({ nodeId }) => nodeId !== '');
  };
  const deploy = async (replicas: number) => {
    const request = await sampleRequest({ ...sample, replicas });
    return effortOf(async () => {
      await api.deployStack(request, new Map(), '');
      await cluster.until(isPlaced);
    });
  };
  show('first deploy', services, await deploy(1));
  show('nothing changed', services, await deploy(1));
  show('one service changed', services, await deploy(2));
  cluster.close();
}

async function benchHostileFiles(): Promise<void> {
  // Loaded last, so that the other figures are measured without these texts on the heap.
  const { HOSTILE_TEXTS } = await import('../test/stack/hostile-texts.ts');
  const timesMs = HOSTILE_TEXTS.map(({ text }) => {
    const startedAtMs = threadMs();
    findingsOf(text);
    return threadMs() - startedAtMs;
  });
  console.log(`reading the slowest of the files at the limits: ${Math.max(...timesMs).toFixed(0)} ms`);
}

export async function benchStack(): Promise<void> {
  for (const services of SIZES) await benchDecisions(services);
  await benchDeployCommand(SIZES[0], CONFIGS);
  await benchHostileFiles();
}
