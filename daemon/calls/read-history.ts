import { isSilent, nodeName } from '../../lib/cluster/nodes.ts';
import type { Node } from '../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { SAMPLE_PERIOD_MS, scaleOf } from '../../lib/services/load-history.ts';
import { createSlots } from '../../platform/slots.ts';
import { rejectWhenAborted } from '../../platform/system-clock.ts';
import type { HistoryPoint, ServiceHistoryRequest, ServiceHistoryResponse } from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/method.ts';
import { type controlMethods, holdingsMethods } from '../../proto/services.ts';
import type { Holdings } from './ask-node.ts';
import { type RemoteContainers, singleResponse, streamOf } from './container-router.ts';

/** The time for all nodes together. */
const TIMEOUT_MS = 5_000;
const PARALLEL_NODES = 32;
/** The time in which all nodes take their samples. Before that, the newest point would be too low. */
const SAMPLING_MS = 3_000;

export interface ReadHistoryOptions {
  readonly control: Pick<Handlers<typeof controlMethods>, 'getService'>;
  readonly local: Holdings['serviceHistory'];
  readonly remoteContainers: () => RemoteContainers;
  readonly clock: Clock;
}

function addPoint(sums: Map<number, HistoryPoint>, point: HistoryPoint): void {
  const sum = sums.get(point.atMs);
  if (sum === undefined) return void sums.set(point.atMs, point);
  const length = Math.max(sum.responseTimes.length, point.responseTimes.length);
  sums.set(point.atMs, {
    atMs: point.atMs,
    cpus: sum.cpus + point.cpus,
    memoryBytes: sum.memoryBytes + point.memoryBytes,
    requests: sum.requests + point.requests,
    errors: sum.errors + point.errors,
    responseTimes: Array.from(
      { length },
      (_, n) => (sum.responseTimes[n] ?? 0) + (point.responseTimes[n] ?? 0),
    ),
  });
}

function warningOf(node: Node, thrown: unknown): string {
  const reason = hasCode(thrown, 'UNIMPLEMENTED') ? 'it runs an earlier release' : describeError(thrown);
  return `the numbers of node ${nodeName(node)} are missing: ${reason}`;
}

/** Adds up the histories of a service on all nodes, and names the nodes that do not answer. */
export async function readHistory(
  { control, local, remoteContainers, clock }: ReadHistoryOptions,
  { reference, spanMs }: ServiceHistoryRequest,
  call: Call,
): Promise<ServiceHistoryResponse> {
  const { stepMs } = scaleOf(spanMs);
  const query = { reference: (await control.getService({ reference }, call)).id, spanMs };
  const swarm = remoteContainers();
  if (swarm.kind === 'nothing')
    throw new SkepError('UNAVAILABLE', 'this node cannot reach other nodes', { help: swarm.help });
  const timeout = new AbortController();
  const cancel = clock.schedule(TIMEOUT_MS, () =>
    timeout.abort(new SkepError('DEADLINE_EXCEEDED', 'it did not answer in time')),
  );
  const ask = async (node: Node): Promise<ServiceHistoryResponse> => {
    const { id, status } = node;
    if (id === swarm.nodeId) return local(query, call);
    if (isSilent(node)) throw new SkepError('UNAVAILABLE', `it is ${status.state}`);
    const signal = AbortSignal.any([call.signal, timeout.signal]);
    signal.throwIfAborted();
    const { path, request, response } = holdingsMethods.serviceHistory;
    const target = { nodeId: id, method: path, caller: call.caller };
    const answer = singleResponse(swarm.callNode(target, streamOf(request.encode(query)), signal));
    return response.decode(await Promise.race([answer, rejectWhenAborted(signal)]));
  };
  const endMs = Math.floor((clock.nowMs() - SAMPLING_MS) / SAMPLE_PERIOD_MS) * SAMPLE_PERIOD_MS;
  const sums = new Map<number, HistoryPoint>();
  const warnings: string[] = [];
  const slots = createSlots(PARALLEL_NODES, Number.POSITIVE_INFINITY);
  const read = async (node: Node): Promise<void> => {
    try {
      const history = await slots.run(() => ask(node));
      for (const point of history.points) if (point.atMs < endMs) addPoint(sums, point);
      warnings.push(...history.warnings);
    } catch (thrown) {
      warnings.push(warningOf(node, thrown));
    }
  };
  await Promise.all([...swarm.replica.store.view().nodes.values()].map(read));
  cancel();
  timeout.abort();
  const points = [...sums.values()].sort((left, right) => left.atMs - right.atMs);
  return { stepMs, endMs, points, warnings: warnings.sort() };
}
