import { access } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { DEFAULT_API_PORT, DEFAULT_CLUSTER_SPEC } from '../lib/defaults.ts';
import { describeError, SkepError } from '../lib/errors.ts';
import { controlCalls, localCalls } from '../proto/generated/calls.ts';
import { connectLocally } from '../proto/local/local-call.ts';
import type { NodeInfo } from '../proto/messages.ts';
import type { RpcClient } from '../proto/method.ts';
import { SWARM_CALL_TIMEOUT_MS } from '../proto/method.ts';
import type { controlMethods, localMethods } from '../proto/services.ts';
import { hostPaths, inBatches } from './core/names.ts';
import { advertisedAddress, type Layout, needsEncryption } from './core/nat.ts';

/** A daemon starts within a second or two; several on a small machine take longer. */
const DAEMON_TIMEOUT_MS = 60_000;
const READY_TIMEOUT_MS = 60_000;
/** Each new node is work for all others, which share the processors. */
const TIMEOUT_PER_HOST_MS = 3_000;
/** The time to wait for a restarted daemon to rejoin its swarm, which usually takes a second or two. */
const REJOIN_TIMEOUT_MS = 20_000;
const POLL_MS = 100;

/** Returns a client for the managers, through the socket of a test host. */
export function connectControl(name: string, host: string): RpcClient<typeof controlMethods> {
  return connectLocally<typeof controlMethods>(controlCalls, `unix:${hostPaths(name, host).socket}`);
}

export function connectLocal(name: string, host: string): RpcClient<typeof localMethods> {
  return connectLocally<typeof localMethods>(localCalls, `unix:${hostPaths(name, host).socket}`);
}

/** Repeats a request until `problemOf` returns an empty string. The timeout error includes the last problem. */
async function poll<Answer>(
  what: string,
  timeoutMs: number,
  request: () => Promise<Answer>,
  problemOf: (answer: Answer) => string,
): Promise<Answer> {
  const deadlineMs = Date.now() + timeoutMs;
  for (;;) {
    let problem: string;
    try {
      const answer = await request();
      problem = problemOf(answer);
      if (problem === '') return answer;
    } catch (thrown) {
      problem = describeError(thrown);
    }
    if (Date.now() > deadlineMs) {
      throw new SkepError('DEADLINE_EXCEEDED', `${what} within ${timeoutMs / 1_000} s: ${problem}`);
    }
    await pause(POLL_MS);
  }
}

/** Fetches the daemon's info. Connects only once the socket exists, to leave the CPU to the starting daemons. */
async function fetchInfo(name: string, host: string): Promise<NodeInfo> {
  const { socket } = hostPaths(name, host);
  await access(socket).catch((cause: unknown) => {
    throw new SkepError('UNAVAILABLE', `the socket ${socket} does not exist`, { cause });
  });
  return connectLocal(name, host).info({}, { timeoutMs: 2_000 });
}

/** Waits until the daemon of a test host answers and knows whether it is in a swarm. */
async function awaitSwarmState(name: string, host: string): Promise<NodeInfo> {
  return poll(
    `the daemon of ${host} did not answer`,
    DAEMON_TIMEOUT_MS,
    () => fetchInfo(name, host),
    (info) => (info.swarmState === 'pending' ? 'it is still joining the swarm' : ''),
  );
}

/**
 * Waits until the daemon of a test host answers, then waits a limited time for it to rejoin its swarm. Failing to
 * rejoin is not an error, because the swarm may need another host that is still stopped.
 */
export async function awaitAnswer(name: string, host: string): Promise<void> {
  let answeredAtMs = 0;
  await poll(
    `the daemon of ${host} did not answer`,
    DAEMON_TIMEOUT_MS,
    () => fetchInfo(name, host),
    ({ swarmState }) => {
      answeredAtMs ||= Date.now();
      const mayStillJoin = Date.now() - answeredAtMs < REJOIN_TIMEOUT_MS;
      return swarmState === 'pending' && mayStillJoin ? 'it is still looking for the swarm' : '';
    },
  );
}

function initSwarm(name: string, host: string, layout: Layout): Promise<unknown> {
  const address = advertisedAddress(layout, host);
  return connectLocal(name, host).swarmInit(
    {
      advertiseAddress: address,
      listenAddress: '',
      dataPathAddress: address,
      availability: 'active',
      spec: { ...DEFAULT_CLUSTER_SPEC, ...(needsEncryption(layout) ? { encrypt: true } : {}) },
      forceNewCluster: false,
      storeAddress: '',
    },
    { timeoutMs: SWARM_CALL_TIMEOUT_MS },
  );
}

function joinSwarm(
  name: string,
  host: string,
  request: { readonly token: string; readonly remoteAddress: string; readonly address: string },
): Promise<unknown> {
  return connectLocal(name, host).swarmJoin(
    {
      token: request.token,
      remoteAddress: request.remoteAddress,
      advertiseAddress: request.address,
      listenAddress: '',
      dataPathAddress: request.address,
      availability: 'active',
    },
    { timeoutMs: SWARM_CALL_TIMEOUT_MS },
  );
}

export async function awaitReady(name: string, viaHost: string, hosts: readonly string[]): Promise<void> {
  const control = connectControl(name, viaHost);
  await poll(
    'not all nodes became ready',
    Math.max(READY_TIMEOUT_MS, hosts.length * TIMEOUT_PER_HOST_MS),
    () => control.listNodes({}, { timeoutMs: 5_000 }),
    ({ nodes }) => {
      const ready = new Set(
        nodes.filter((node) => node.status.state === 'ready').map((node) => node.description?.hostname ?? ''),
      );
      const missing = hosts.filter((host) => !ready.has(host));
      return missing.length === 0 ? '' : `${missing.join(', ')} not ready`;
    },
  );
}

export interface Formation {
  readonly name: string;
  readonly layout: Layout;
  /** Test hosts with a daemon, managers first. */
  readonly hosts: readonly string[];
  readonly managers: number;
  readonly onProgress?: (message: string) => void;
}

/** Waits until a new manager is a Raft voter, because a learner adds no fault tolerance. */
async function awaitVoter(name: string, viaHost: string, host: string): Promise<void> {
  const { nodeId } = await fetchInfo(name, host);
  await poll(
    `${host} did not become a voting manager`,
    READY_TIMEOUT_MS,
    () => fetchInfo(name, viaHost),
    ({ quorum }) => {
      // With an external store, managers do not vote.
      if (quorum === undefined || quorum.storeAddress !== '') return '';
      const member = quorum.members.find((candidate) => candidate.nodeId === nodeId);
      if (member === undefined) return 'it is not a member';
      return member.voter ? '' : 'it is catching up';
    },
  );
}

function findManager(hosts: readonly string[], infos: readonly NodeInfo[]): string | undefined {
  const manager = hosts.find(
    (_, index) => infos[index]?.swarmState === 'active' && infos[index]?.role === 'manager',
  );
  if (manager !== undefined || infos.every(({ swarmState }) => swarmState === 'inactive')) return manager;
  const states = hosts.map((host, index) => `${host} ${infos[index]?.swarmState ?? ''}`).join(', ');
  throw new SkepError('FAILED_PRECONDITION', `no manager of the playground is available: ${states}`, {
    help: 'unlock a manager, or remove the playground: skep playground down',
  });
}

/** Adds the test hosts to a swarm if necessary, and waits until all are ready. */
export async function formSwarm({ name, layout, hosts, managers, onProgress }: Formation): Promise<void> {
  const infos = await Promise.all(hosts.map((host) => awaitSwarmState(name, host)));
  const [first = 'h1'] = hosts;
  const found = findManager(hosts, infos);
  const via = found ?? first;
  if (found === undefined) await initSwarm(name, first, layout);
  const { joinTokens } = await connectControl(name, via).getCluster({});
  const join = async (host: string, token: string) => {
    if (host === via || infos[hosts.indexOf(host)]?.swarmState !== 'inactive') return;
    const remoteAddress = `${advertisedAddress(layout, via)}:${DEFAULT_API_PORT}`;
    await joinSwarm(name, host, { token, remoteAddress, address: advertisedAddress(layout, host) });
    if (token === joinTokens.manager) await awaitVoter(name, via, host);
  };
  // Managers join one by one, as each changes the quorum; workers are independent.
  for (const host of hosts.slice(0, managers)) await join(host, joinTokens.manager);
  let count = managers;
  for (const batch of inBatches(hosts.slice(managers))) {
    await Promise.all(batch.map((host) => join(host, joinTokens.worker)));
    await awaitReady(name, via, batch);
    count += batch.length;
    if (count < hosts.length) onProgress?.(`${count} of ${hosts.length} nodes are ready`);
  }
  await awaitReady(name, via, hosts);
}
