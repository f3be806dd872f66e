// Many agents in one process, with real sessions and reports. They report assigned tasks as running immediately.

import type { ManagerConnection } from '../../agent/swarm/session/manager-links.ts';
import { type AssignedTasks, openSession } from '../../agent/swarm/session/session.ts';
import { createStatusReporter } from '../../agent/swarm/session/status-reporter.ts';
import { connectToManager } from '../../daemon/identity/manager-connection.ts';
import {
  createIdentityHolder,
  createSigningRequest,
  type NodeIdentity,
  readIdentity,
  type SigningRequest,
} from '../../daemon/identity/node-identity.ts';
import type { NodeDescription, RootAuthority } from '../../lib/domain/objects.ts';
import { signNodeCertificate } from '../../manager/ca/sign-certificate.ts';
import { systemClock, systemRandom } from '../../platform/system-clock.ts';
import type { ManagerAddress } from '../../proto/messages.ts';
import { eventually } from '../../test/harness/eventually.ts';
import { serveQuestions } from '../raft/child.ts';

const EXPIRY_MS = 3_600_000;
/** The agents of a process share one thread, which would miss their timeouts if all of them connected at once. */
const MAX_CONNECTING = 25;

/** Starts the agents of these nodes, which are already in the store. */
export interface AgentsQuestion {
  readonly authority: RootAuthority;
  readonly clusterId: string;
  readonly managers: readonly ManagerAddress[];
  readonly nodes: readonly { readonly id: string; readonly description: NodeDescription }[];
}

/** The processor time and messages of all agents of a process since its start. */
export interface AgentsFigures {
  readonly processorMs: number;
  /** The number of received assignments. */
  readonly messages: number;
  /** The number of requests with task states. */
  readonly reports: number;
  /** The number of these requests that the leader refused. */
  readonly refusals: number;
  readonly sessions: number;
}

const counted = { messages: 0, reports: 0, refusals: 0, sessions: 0 };

function figures(): AgentsFigures {
  const { user, system } = process.cpuUsage();
  return { processorMs: (user + system) / 1_000, ...counted };
}

function countReports({ call, ...rest }: ManagerConnection): ManagerConnection {
  const updateTaskStatus: typeof call.updateTaskStatus = (request, settings) => {
    counted.reports += 1;
    return call.updateTaskStatus(request, settings).catch((thrown: unknown) => {
      counted.refusals += 1;
      throw thrown;
    });
  };
  return { call: { ...call, updateTaskStatus }, ...rest };
}

/** All agents of a process share a key, because creating a thousand keys would take too long. */
async function identityOf(
  { authority, clusterId }: AgentsQuestion,
  nodeId: string,
  { keyPem, signingRequestPem }: SigningRequest,
): Promise<NodeIdentity> {
  const { certificatePem } = await signNodeCertificate({
    ...{ authority, clusterId, nodeId, signingRequestPem },
    role: 'worker',
    nowMs: Date.now(),
    expiryMs: EXPIRY_MS,
    random: systemRandom,
  });
  return readIdentity(authority.certificatePem, certificatePem, keyPem);
}

function startAgent(
  identity: NodeIdentity,
  description: NodeDescription,
  managers: readonly ManagerAddress[],
): void {
  const identities = createIdentityHolder(identity);
  const reporter = createStatusReporter();
  const known = new Set<string>();
  const assign = ({ tasks }: AssignedTasks): void => {
    counted.messages += 1;
    for (const id of tasks.keys()) {
      if (known.has(id)) continue;
      known.add(id);
      const container = { containerId: `task-${id}`, pid: 1_000 + known.size };
      reporter.add(id, { state: 'RUNNING', timestampMs: Date.now(), message: 'started', container });
    }
  };
  openSession({
    nodeId: identity.nodeId,
    managers: () => managers,
    connectTo: (address) => countReports(connectToManager(address, identities)),
    random: systemRandom,
    describeNode: () => description,
    reporter,
    clock: systemClock,
    log: (level, message, fields) => {
      if (level === 'error') console.error(message, fields);
    },
    worker: { assign },
    network: {
      apply: () => undefined,
      applied: async () => undefined,
      serviceConnections: async () => new Map(),
      resolvers: { setTasks: () => undefined },
    },
    ingress: {
      apply: () => undefined,
      applied: async () => undefined,
      outcome: () => ({ refusals: [] }),
      onChange: () => () => undefined,
      onNeeded: () => () => undefined,
      visitedServices: () => [],
    },
    readLoad: async () => [],
    onSession: () => undefined,
    whileOpen: (_address, _sessionId, signal) => {
      counted.sessions += 1;
      return new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
    },
    onRejected: (error) => console.error(error.message),
  });
}

serveQuestions(async () => {
  const key = await createSigningRequest();
  return async (message) => {
    if (message === 'figures') return figures();
    const question = message as AgentsQuestion;
    for (const [started, { id, description }] of question.nodes.entries()) {
      await eventually(
        'earlier agents to have a session',
        async () => started - counted.sessions < MAX_CONNECTING || undefined,
      );
      startAgent(await identityOf(question, id, key), description, question.managers);
    }
    return undefined;
  };
});
