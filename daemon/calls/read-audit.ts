import { denied } from '../../lib/access/rights.ts';
import { nodeName } from '../../lib/cluster/nodes.ts';
import type { Node } from '../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { ALL_STACKS, deployedStacks } from '../../manager/access/core/built-images.ts';
import { requireDeployer } from '../../manager/access/core/check-changes.ts';
import { createSlots } from '../../platform/slots.ts';
import { rejectWhenAborted } from '../../platform/system-clock.ts';
import { hasPermission } from '../../proto/gate.ts';
import type { AuditGap, AuditPage, AuditQuery, Caller } from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/method.ts';
import { type auditMethods, nodeAuditMethods } from '../../proto/services.ts';
import { checkQuery, createPageBuilder } from '../audit/core/pages.ts';
import { type RemoteContainers, singleResponse, streamOf } from './container-router.ts';

/** The time for all nodes together. It is less than the timeout of a call, so that the others' entries arrive. */
const TIMEOUT_MS = 10_000;
const PARALLEL_NODES = 32;

export interface ReadAuditOptions {
  readonly local: (query: AuditQuery, signal: AbortSignal) => Promise<AuditPage>;
  readonly remoteContainers: () => RemoteContainers;
  /** False only for a node without a swarm; true also while it is locked. */
  readonly isInSwarm: () => boolean;
  readonly hostname: string;
  readonly clock: Clock;
}

type Swarm = Extract<RemoteContainers, { readonly kind: 'tasks' }>;

function gapOf(node: Node, thrown: unknown): AuditGap {
  const name = nodeName(node);
  if (hasCode(thrown, 'UNIMPLEMENTED'))
    return {
      node: name,
      reason: 'earlier-release',
      message: `node ${name} runs an earlier release, which keeps no audit log`,
    };
  return {
    node: name,
    reason: 'unreachable',
    message: `the entries of node ${name} are missing: ${describeError(thrown)}`,
  };
}

async function askNode(
  { callNode }: Swarm,
  node: Node,
  query: AuditQuery,
  { caller }: Call,
  signal: AbortSignal,
): Promise<AuditPage> {
  const { path, request, response } = nodeAuditMethods.readNodeAudit;
  if (node.status.state === 'down') throw new SkepError('UNAVAILABLE', 'it is down');
  // Nodes cannot check grants. This manager filters their answers.
  const reader: Caller = hasPermission(caller, 'administer')
    ? caller
    : { kind: 'system', name: 'audit', nodeId: caller.nodeId };
  const answers = callNode(
    { nodeId: node.id, method: path, caller: reader },
    streamOf(request.encode(query)),
    signal,
  );
  return response.decode(await singleResponse(answers));
}

async function readSwarm(
  options: ReadAuditOptions,
  swarm: Swarm,
  query: AuditQuery,
  call: Call,
): Promise<AuditPage> {
  const timeout = new AbortController();
  const cancel = options.clock.schedule(TIMEOUT_MS, () =>
    timeout.abort(new SkepError('DEADLINE_EXCEEDED', 'it did not answer in time')),
  );
  const signal = AbortSignal.any([call.signal, timeout.signal]);
  const aborted = rejectWhenAborted(signal);
  aborted.catch(() => undefined);
  const builder = createPageBuilder(query);
  const gaps: AuditGap[] = [];
  const take = (page: AuditPage): void => {
    builder.endAt(page.next);
    for (const entry of page.entries) builder.add(entry);
    gaps.push(...page.gaps);
  };
  const slots = createSlots(PARALLEL_NODES, Number.POSITIVE_INFINITY);
  async function readOthers(): Promise<void> {
    // Without a leader, the nodes that this manager knows are asked, and each of them fails.
    await Promise.race([swarm.replica.readBarrier(), aborted]).catch(() => undefined);
    const nodes = [...swarm.replica.store.view().nodes.values()].filter(({ id }) => id !== swarm.nodeId);
    const read = async (node: Node): Promise<void> => {
      // A signal for each node, because one signal warns of more than ten listeners.
      const ask = () => Promise.race([askNode(swarm, node, query, call, AbortSignal.any([signal])), aborted]);
      try {
        take(await slots.run(() => (signal.aborted ? aborted : ask())));
      } catch (thrown) {
        gaps.push(gapOf(node, thrown));
      }
    };
    await Promise.all(nodes.map(read));
  }
  try {
    await Promise.all([options.local(query, call.signal).then(take), readOthers()]);
  } finally {
    cancel();
    timeout.abort();
  }
  return { ...builder.page(), gaps: gaps.sort((left, right) => left.node.localeCompare(right.node)) };
}

/** Limits all but admins to the stacks that they deploy. */
function withinRights(query: AuditQuery, caller: Caller): AuditQuery {
  if (hasPermission(caller, 'administer')) return query;
  const readableStacks = deployedStacks(caller);
  const [first, ...others] = readableStacks;
  const { stack } = query;
  if (first === undefined) throw denied(caller, 'read the audit log', 'the role deployer for a stack');
  if (stack) requireDeployer(caller, { stack }, `read the audit log of stack ${stack}`);
  // Nodes of an earlier release only know the filter for one stack, and would fill their pages with the others.
  return { ...query, readableStacks, ...(others.length === 0 && first !== ALL_STACKS && { stack: first }) };
}

/** Returns the handler that merges the logs of all nodes. It also answers without a leader, with what it can reach. */
export function auditHandlers(options: ReadAuditOptions): Handlers<typeof auditMethods> {
  return {
    async readAudit(asked, call) {
      checkQuery(asked);
      const query = withinRights(asked, call.caller);
      const remote = options.remoteContainers();
      if (remote.kind === 'tasks') return readSwarm(options, remote, query, call);
      const page = await options.local(query, call.signal);
      if (!options.isInSwarm()) return page;
      const node = options.hostname;
      const message = `these are only the entries of node ${node}, because no manager runs on it`;
      return { ...page, gaps: [{ node, reason: 'not-a-manager', message }, ...page.gaps] };
    },
  };
}
