import { describeError } from '../../../lib/errors.ts';
import { cutHost, healHost, killHost, startHost } from '../../../playground/playground.ts';
import { ask, eventually, pause, skep, type TestCluster } from '../test-cluster.ts';
import { createDatabase, type Roles } from './database.ts';
import { CALL_LIMIT, type Findings, type Operation, type Scene } from './operations.ts';
import { type HostProcess, isFrozen, type Processes, signalAll } from './processes.ts';
import type { Procedure, Step } from './steps.ts';

export const FAULTS = {
  kill: { begin: killHost, end: startHost },
  cut: { begin: cutHost, end: healHost },
} as const;

const STEP_TIMEOUT_MS = 90_000;
const PROCESS_POLL_MS = 10;
const STORE_POLL_MS = 50;
/** How long a fault lasts once its node counts as down. */
const DOWN_MS = 3_000;
/** How long an old server goes on stopping after the fault, which gives a new one the time to start too early. */
const SLOW_STOP_MS = 5_000;

export interface Trial {
  readonly cluster: TestCluster;
  readonly processes: Processes;
  readonly log: (line: string) => void;
  readonly nextNumber: () => number;
}

/** One fault, which hits a database at each of the steps. */
export interface Round {
  readonly procedure: Procedure;
  readonly victim: Procedure['victims'][number];
  readonly fault: keyof typeof FAULTS;
  readonly steps: readonly Step[];
}

export interface Case {
  readonly name: string;
  readonly step: Step;
  readonly scene: Scene;
  readonly operation: Operation;
  frozen: readonly HostProcess[];
  /** False if the fault came at another step. */
  isHit: boolean;
  outcome: string;
  findings?: Findings;
  readonly problems: Set<string>;
}

export function caseName({ procedure, victim, fault }: Round, step: Step): string {
  return `${procedure.name}/${step.name}/${fault}-${victim}`;
}

async function nodesOf(cluster: TestCluster, host: string) {
  const { nodes } = await ask(cluster, (call) => call.listNodes({}, CALL_LIMIT), host);
  return nodes.map(({ description, status, manager }) => ({
    host: description?.hostname ?? '',
    state: status.state,
    isLeader: manager?.leader === true,
  }));
}

/** The source is the worker, so that the managers keep their majority if it is lost together with one of them. */
async function assignRoles(cluster: TestCluster): Promise<Roles> {
  let leader = '';
  await eventually('all nodes are ready', async () => {
    const nodes = await nodesOf(cluster, 'h1');
    leader = nodes.find(({ isLeader }) => isLeader)?.host ?? '';
    return leader !== '' && nodes.every(({ state }) => state === 'ready') ? '' : JSON.stringify(nodes);
  });
  const [target = '', bystander = '', source = ''] = cluster.hosts.filter((host) => host !== leader);
  return { source, target, leader, bystander };
}

function awaitDown(cluster: TestCluster, { bystander }: Roles, host: string): Promise<void> {
  return eventually(`${host} is down`, async () => {
    const state = (await nodesOf(cluster, bystander)).find((node) => node.host === host)?.state;
    return state === 'down' ? '' : `it is ${state}`;
  });
}

/** Creates the databases of a round. This disturbs no other database. */
export async function prepareRound(trial: Trial, round: Round): Promise<readonly Case[]> {
  const { cluster, processes } = trial;
  const roles = await assignRoles(cluster);
  return Promise.all(
    round.steps.map(async (step): Promise<Case> => {
      const database = await createDatabase(cluster, roles, trial.nextNumber(), step.serviceFlags ?? []);
      await database.awaitWrites();
      const scene = { cluster, processes, roles, database };
      const operation = await step.prepare(scene);
      const name = caseName(round, step);
      return { name, step, scene, operation, frozen: [], isHit: false, outcome: '', problems: new Set() };
    }),
  );
}

/** Waits for a step. The caller notices later if it was missed. */
async function poll(periodMs: number, isDone: () => boolean | Promise<boolean>): Promise<void> {
  const deadlineMs = Date.now() + STEP_TIMEOUT_MS;
  while (!(await isDone()) && Date.now() < deadlineMs) await pause(periodMs);
}

function isReached({ step, scene }: Case): Promise<boolean> {
  return step.isReached(scene).catch(() => false);
}

/** Begins an operation, and returns when it is frozen. */
async function approach(one: Case): Promise<void> {
  const { step, scene, operation } = one;
  let hasEnded = false;
  const freezing = poll(PROCESS_POLL_MS, () => {
    if (hasEnded) return true;
    one.frozen = step.freezes(scene);
    signalAll(one.frozen, 'SIGSTOP');
    return one.frozen.length > 0;
  });
  await operation.begin();
  const noteEnd = (): void => {
    hasEnded = true;
  };
  // Only asked after a while, because it polls.
  const timer = setTimeout(() => operation.outcome().then(noteEnd, noteEnd), STEP_TIMEOUT_MS / 3);
  await freezing;
  clearTimeout(timer);
  if (step.continues !== 'before') await poll(10 * STORE_POLL_MS, async () => hasEnded || isReached(one));
}

function thaw(cases: readonly Case[], moment: Step['continues']): void {
  for (const { step, frozen } of cases) if (step.continues === moment) signalAll(frozen, 'SIGCONT');
}

/** Brings all operations to their steps, and notes which of them are there. */
async function reachSteps(cases: readonly Case[]): Promise<void> {
  await Promise.all(cases.map(approach));
  for (const one of cases.filter(({ step, frozen }) => step.continues === 'before' && frozen.length > 0)) {
    thaw([one], 'before');
    await poll(STORE_POLL_MS, () => isReached(one));
  }
  const note = async (one: Case): Promise<void> => {
    const { step, frozen } = one;
    const isWaiting = step.continues === 'before' ? frozen.length > 0 : frozen.some(isFrozen);
    one.isHit = isWaiting && (await isReached(one));
  };
  await Promise.all(cases.map(note));
}

/** Runs `work` for all cases at once. An error is a problem of its case. */
async function forAll(cases: readonly Case[], work: (one: Case) => Promise<void>): Promise<void> {
  const attempt = (one: Case) =>
    work(one).catch(async (thrown: unknown) => {
      const { cluster, roles, database } = one.scene;
      const { stdout } = await skep(cluster, roles.bystander, 'service', 'ps', '--no-trunc', database.name);
      one.problems.add(`${describeError(thrown)}\n${stdout}`);
    });
  await Promise.all(cases.map(attempt));
}

/** Runs the operations with the fault. Returns when all have ended, and the services have come back by themselves. */
export async function runRound({ cluster, log }: Trial, round: Round, cases: readonly Case[]): Promise<void> {
  const roles = cases[0]?.scene.roles;
  if (roles === undefined) return;
  const { begin, end } = FAULTS[round.fault];
  const host = roles[round.victim];
  if (round.procedure.losesSource) {
    await cutHost(cluster.name, roles.source);
    await awaitDown(cluster, roles, roles.source);
  }
  const leads = async () =>
    (await nodesOf(cluster, roles.bystander)).some((node) => node.isLeader && node.host === roles.leader);
  await reachSteps(cases);
  if (!(await leads())) for (const one of cases) one.isHit = false;
  await begin(cluster.name, host);
  log(`${round.procedure.name}: ${round.fault} ${host}, the ${round.victim}`);
  thaw(cases, 'during');
  await awaitDown(cluster, roles, host);
  await pause(DOWN_MS);
  await end(cluster.name, host);
  await pause(SLOW_STOP_MS);
  thaw(cases, 'after');
  await forAll(cases, async (one) => {
    one.outcome = await one.operation.outcome();
    // The service must not need the lost node.
    if (round.procedure.losesSource && one.outcome === 'restored') await one.scene.database.awaitWrites();
  });
  if (round.procedure.losesSource) await healHost(cluster.name, roles.source);
  await assignRoles(cluster);
  await forAll(cases, ({ scene }) => scene.database.awaitWrites());
}

/** Checks that the databases accept rows, and have the acknowledged ones. */
export function checkCases(cases: readonly Case[]): Promise<void> {
  return forAll(cases, async (one) => {
    if (one.problems.size > 0) return;
    await one.scene.database.awaitWrites();
    one.findings = await one.operation.check();
    for (const problem of one.findings.problems) one.problems.add(problem);
  });
}
