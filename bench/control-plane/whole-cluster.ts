// Starting many tasks with a complete control plane: three manager processes with their logs on disk, and agents with the
// real protocol.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { createFirstIdentity } from '../../daemon/identity/identity-file.ts';
import type { Node, RootAuthority, StoreObject } from '../../lib/domain/objects.ts';
import { initialNetworks } from '../../manager/allocator/initial-networks.ts';
import { createJoinTokens, createRootAuthority } from '../../manager/ca/root-authority.ts';
import { systemRandom } from '../../platform/system-clock.ts';
import { eventually } from '../../test/harness/eventually.ts';
import { freePort } from '../../test/harness/free-port.ts';
import { type Child, startChild } from '../raft/child.ts';
import type { AgentsFigures, AgentsQuestion } from './agents-process.ts';
import { nextId, sampleCluster, sampleManager, sampleNode, sampleService } from './cluster-in-memory.ts';
import type { ManagerFigures, ManagerQuestion, ManagerSettings } from './manager-process.ts';

const MANAGERS = 3;
const AGENT_PROCESSES = 2;
const EXPIRY_MS = 3_600_000;
const TIMEOUT_MS = 5 * 60_000;
const REPLICAS = 1_000;
/** Long, because a thousand agents and their managers share the processors of one machine. */
const HEARTBEAT_PERIOD_MS = 20_000;
/** Long enough that requests hardly affect the managers. */
const POLL_MS = 100;

interface Manager {
  readonly node: Node;
  readonly address: string;
  readonly child: Child;
  ask<Result>(question: ManagerQuestion): Promise<Result>;
}

/** The cost until all managers know that all tasks are running. */
interface Result {
  readonly wallMs: number;
  readonly figures: readonly ManagerFigures[];
  /** The sum of all agents. */
  readonly agents: AgentsFigures;
}

class WholeCluster {
  readonly #root: string;
  readonly #authority: RootAuthority;
  readonly #cluster;
  readonly managers: Manager[] = [];
  readonly #agents: Child[] = [];

  constructor(root: string, authority: RootAuthority) {
    this.#root = root;
    this.#authority = authority;
    const joinTokens = createJoinTokens(authority.certificatePem, systemRandom);
    const cluster = sampleCluster();
    const spec = { ...cluster.spec, heartbeatPeriodMs: HEARTBEAT_PERIOD_MS };
    this.#cluster = { ...cluster, spec, rootAuthority: authority, joinTokens };
  }

  async startManager(node: Node, objects: readonly StoreObject[]): Promise<void> {
    const host = `127.0.1.${this.managers.length + 1}`;
    const port = await freePort();
    const identity = await createFirstIdentity({
      authority: this.#authority,
      clusterId: this.#cluster.id,
      nodeId: node.id,
      nowMs: Date.now(),
      expiryMs: EXPIRY_MS,
      random: systemRandom,
    });
    const first = this.managers[0];
    const child = await startChild('../control-plane/manager-process', {
      ...{ identity, host, port, objects },
      folder: path.join(this.#root, node.id),
      joinAt: first?.address ?? '',
    } satisfies ManagerSettings);
    const ask = <Result>(question: ManagerQuestion): Promise<Result> => child.ask<Result>(question);
    this.managers.push({ node, address: `${host}:${port}`, child, ask });
  }

  async start(agentCount: number): Promise<void> {
    const nodes = Array.from({ length: MANAGERS }, (_, place) => sampleManager(place));
    // The agent processes load their code while the managers start.
    const loading = Array.from({ length: AGENT_PROCESSES }, async () => {
      this.#agents.push(await startChild('../control-plane/agents-process', {}));
    });
    const networks = initialNetworks({ nowMs: Date.now(), newId: nextId });
    for (const node of nodes) await this.startManager(node, [this.#cluster, ...networks, ...nodes]);
    const workers = Array.from({ length: agentCount }, (_, place) => sampleNode(MANAGERS + place));
    await (await this.leader()).ask({ kind: 'put', objects: workers });
    await Promise.all(loading);
    await this.#startAgents(workers);
    await eventually(
      'all agents to have a session',
      async () => (await this.figures()).some(({ readyNodes }) => readyNodes >= agentCount),
      TIMEOUT_MS,
    );
  }

  async #startAgents(workers: readonly Node[]): Promise<void> {
    const share = Math.ceil(workers.length / this.#agents.length);
    const managers = this.managers.map(({ node, address }) => ({ nodeId: node.id, address }));
    await Promise.all(
      this.#agents.map((child, place) => {
        const nodes = workers
          .slice(place * share, (place + 1) * share)
          .flatMap(({ id, description }) => (description === undefined ? [] : [{ id, description }]));
        const question = { authority: this.#authority, clusterId: this.#cluster.id, managers, nodes };
        return child.ask(question satisfies AgentsQuestion);
      }),
    );
  }

  leader(): Promise<Manager> {
    return eventually('a leader', async () => {
      const figures = await this.figures();
      return this.managers[figures.findIndex(({ isLeader }) => isLeader)];
    });
  }

  figures(): Promise<readonly ManagerFigures[]> {
    return Promise.all(this.managers.map(({ ask }) => ask<ManagerFigures>({ kind: 'figures' })));
  }

  async agentsFigures(): Promise<AgentsFigures> {
    const all = await Promise.all(this.#agents.map((child) => child.ask<AgentsFigures>('figures')));
    return all.reduce((sum, one) => ({
      processorMs: sum.processorMs + one.processorMs,
      messages: sum.messages + one.messages,
      reports: sum.reports + one.reports,
      refusals: sum.refusals + one.refusals,
      sessions: sum.sessions + one.sessions,
    }));
  }

  /** Adds services with `added` tasks, and waits until all managers know that `taskCount` tasks are running. */
  async run(name: string, added: number, taskCount: number): Promise<Result> {
    const leader = await this.leader();
    const before = await this.figures();
    const agentsBefore = await this.agentsFigures();
    const objects = Array.from({ length: added / REPLICAS }, (_, place) =>
      sampleService(`${name}-${place}`, REPLICAS),
    );
    const startedAt = performance.now();
    const longest = before.map(() => 0);
    await leader.ask({ kind: 'put', objects });
    const after = await eventually(
      `${taskCount} running tasks`,
      async () => {
        await pause(POLL_MS);
        const figures = await this.figures();
        for (const [place, { longestTurnMs }] of figures.entries()) {
          longest[place] = Math.max(longest[place] ?? 0, longestTurnMs);
        }
        return figures.every(({ runningTasks }) => runningTasks >= taskCount) ? figures : undefined;
      },
      TIMEOUT_MS,
    );
    const wallMs = performance.now() - startedAt;
    const agents = await this.agentsFigures();
    return {
      wallMs,
      agents: {
        processorMs: agents.processorMs - agentsBefore.processorMs,
        messages: agents.messages - agentsBefore.messages,
        reports: agents.reports - agentsBefore.reports,
        refusals: agents.refusals - agentsBefore.refusals,
        sessions: agents.sessions - agentsBefore.sessions,
      },
      figures: after.map((figure, place) => ({
        ...figure,
        longestTurnMs: longest[place] ?? 0,
        processorMs: figure.processorMs - (before[place]?.processorMs ?? 0),
      })),
    };
  }

  async end(): Promise<void> {
    await Promise.all(
      [...this.#agents, ...this.managers.map(({ child }) => child)].map((child) => child.end()),
    );
    await rm(this.#root, { recursive: true, force: true });
  }
}

function show(taskCount: number, { wallMs, figures, agents }: Result): void {
  console.log(
    `  ${taskCount} tasks: ${(wallMs / 1_000).toFixed(1)} s until all managers know that all are running`,
  );
  for (const { isLeader, processorMs, longestTurnMs, peakMb } of figures) {
    console.log(
      `    ${isLeader ? 'leader  ' : 'follower'}: ${(processorMs / 1_000).toFixed(1)} s of processor time, ` +
        `longest event loop turn ${longestTurnMs.toFixed(0)} ms, at most ${peakMb.toFixed(0)} MB`,
    );
  }
  console.log(
    `    agents  : ${(agents.processorMs / 1_000).toFixed(1)} s of processor time, ` +
      `${agents.messages} messages with assignments, ${agents.reports} requests with reports ` +
      `(${agents.refusals} refused), ${agents.sessions} new sessions`,
  );
}

/** Starts a tenth of the tasks, then all others, and prints the cost of both. */
export async function benchWholeCluster(agentCount: number, taskCount: number): Promise<void> {
  console.log(`${MANAGERS} managers with their logs, ${agentCount} agents, from services to running tasks`);
  const root = await mkdtemp(path.join(tmpdir(), 'skep-bench-plane-'));
  const authority = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
  const cluster = new WholeCluster(root, authority);
  try {
    await cluster.start(agentCount);
    const few = await cluster.run('few', taskCount / 10, taskCount / 10);
    show(taskCount / 10, few);
    const more = await cluster.run('more', (taskCount * 9) / 10, taskCount);
    show(taskCount, more);
    console.log(
      `  all tasks take ${((few.wallMs + more.wallMs) / few.wallMs).toFixed(1)} times as long as a tenth`,
    );
  } finally {
    await cluster.end();
  }
}
