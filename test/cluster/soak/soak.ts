import { type Change, settle, type TrialCluster } from '../network-changes.ts';
import type { Companion } from '../network-trial.ts';
import type { TrialEvent } from '../network-verdict.ts';
import { randomNumbers } from '../random-numbers.ts';
import { ask, containersOf, eventually, pause, requireSkep } from '../test-cluster.ts';
import { createWriteLedger } from '../write-ledger.ts';
import { awaitAcknowledged, keepWriting, newTally } from '../writers.ts';
import { takeAccounts } from './account.ts';
import { type AllParts, createAllParts, formatPartCounts, newPartCounts } from './all-parts.ts';
import { type Accounts, growth, growthTable } from './growth.ts';
import { watchProcessorWaits } from './processor-waits.ts';

const WRITERS = 2;
const WRITE_PAUSE_MS = 3_000;
const DOMAIN_PAUSE_MS = 2_000;
/** After this time, completed tasks are removed from the store and disks. */
const CLEANUP_MS = 5_000;
/**
 * The attempts to find no growth. A restarted daemon needs up to a minute to clean up, and the control group files that
 * were read for autoscaling stay open for 150 s.
 */
const FINAL_ATTEMPTS = 40;
const CHANGES_PER_MOVE = 3;
/** These changes affect only their own service. All others can end or delay any task. */
const HARMLESS_CHANGES: readonly Change[] = ['scale up', 'scale down', 'update'];

export interface SoakOptions {
  /** When to take the first measurement, which the last one is compared with. */
  readonly warmUpMs: number;
  /** The interval between further measurements, which show the trend. */
  readonly accountEveryMs: number;
  /** Whether to wait at the end until autoscaling removes tasks that the load does not need, which takes 5 minutes. */
  readonly awaitsScaleDown: boolean;
  readonly log: (line: string) => void;
}

/** Writes to a cluster during a trial, and checks acknowledged writes and the resources of hosts. */
export async function createSoak(trial: TrialCluster, options: SoakOptions): Promise<Companion> {
  const { cluster, managers, services } = trial;
  // Otherwise, the task history would grow with each update and hide real leaks.
  await requireSkep(cluster, 'h1', 'swarm', 'update', '--task-history-limit', '1');
  // A separate generator, because the times of writes vary, and the changes must be the same for each seed.
  const random = randomNumbers(trial.random() * 2 ** 32);
  const { log } = options;
  const ledger = createWriteLedger();
  const tally = newTally();
  const waits = watchProcessorWaits(cluster);
  const replicasAtFirst = services.map(({ replicas }) => replicas);
  const problems: string[] = [];
  const faults: TrialEvent[] = [];
  const counts = newPartCounts();
  let changeCount = 0;
  let stopWriting = startWriting();
  let allParts: AllParts | undefined = await createAllParts(cluster, DOMAIN_PAUSE_MS, counts);
  let nextAccountMs = Date.now() + options.warmUpMs;
  let first: Accounts | undefined;

  /** Starts the writers, and returns a function that stops them. */
  function startWriting(): () => Promise<unknown> {
    let isStopped = false;
    const stopped = () => isStopped;
    const writing = Array.from({ length: WRITERS }, (_, writer) =>
      keepWriting(cluster, managers, WRITE_PAUSE_MS, tally, { ledger, writer, random, stopped }).catch(
        (thrown: unknown) => void problems.push(`writer ${writer} got an unexpected error: ${thrown}`),
      ),
    );
    return () => {
      isStopped = true;
      return Promise.all(writing);
    };
  }

  /** Checks that all acknowledged writes are present, and removes their services. */
  async function settleWrites(): Promise<void> {
    await stopWriting();
    await awaitAcknowledged(cluster, managers, ledger);
    for (const name of ledger.present().keys()) {
      ledger.asked(name, null);
      await ask(cluster, (call) => call.removeService({ reference: name }));
      ledger.acknowledged(name, null);
    }
  }

  /** Restores the initial state of the cluster, so that measurements can be compared. */
  async function rest(): Promise<Accounts> {
    await settleWrites();
    problems.push(...((await allParts?.remove([...faults, ...waits.starvations()])) ?? []));
    allParts = undefined;
    for (const [place, service] of services.entries()) service.replicas = replicasAtFirst[place] ?? 0;
    await settle(trial);
    const wanted = services.reduce((sum, { replicas }) => sum + replicas, cluster.hosts.length);
    await eventually('only wanted containers run', async () => {
      const { length } = await containersOf(cluster);
      return length === wanted ? '' : `${length} do, ${wanted} are wanted`;
    });
    await pause(CLEANUP_MS);
    return takeAccounts(cluster);
  }

  async function finish(): Promise<readonly string[]> {
    await allParts
      ?.scaleDownAndUp(options.awaitsScaleDown ? 'load' : 'limit')
      .catch((thrown: unknown) => problems.push(`autoscaling: ${thrown}`));
    const before = first ?? (await rest());
    let last = await rest();
    // Resources of recently ended tasks may not be free yet.
    for (let look = 1; look < FINAL_ATTEMPTS && growth(before, last).length > 0; look++) {
      await pause(CLEANUP_MS);
      last = await takeAccounts(cluster);
    }
    log(
      `${ledger.acknowledgedCount()} acknowledged writes, none lost; longest silence ${tally.longestSilenceMs} ms`,
    );
    log(`checked\n${formatPartCounts(counts)}`);
    log(`refused writes: ${JSON.stringify(Object.fromEntries(tally.refusals))}`);
    log(
      `resources of the hosts after the warm-up, and at the end (memory and data in KB):\n${growthTable(before, last)}`,
    );
    return [...problems, ...growth(before, last)];
  }

  return {
    async afterChange(change, event) {
      if (!HARMLESS_CHANGES.includes(change)) faults.push(event);
      if (changeCount++ % CHANGES_PER_MOVE === 0) await allParts?.move();
      if (Date.now() < nextAccountMs) return;
      await allParts?.scaleDownAndUp('limit');
      const accounts = await rest();
      first ??= accounts;
      log(`account\n${growthTable(first, accounts)}`);
      nextAccountMs = Date.now() + options.accountEveryMs;
      stopWriting = startWriting();
      allParts = await createAllParts(cluster, DOMAIN_PAUSE_MS, counts);
    },
    finish,
    starvations: waits.starvations,
    close() {
      waits.close();
      allParts?.close();
      void stopWriting();
    },
  };
}
