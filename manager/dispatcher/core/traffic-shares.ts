import { isCutOff } from '../../../lib/cluster/cut-off.ts';
import { isAbsent, isSilent } from '../../../lib/cluster/nodes.ts';
import type { BackendItem, TrafficSplit } from '../../../lib/domain/assignment.ts';
import type { Node, Service, Task } from '../../../lib/domain/objects.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { isOfRelease, isReleasing } from '../../../lib/services/release.ts';
import type { StoreView } from '../../store/store.ts';

/** The weight of a task whose last health check failed, in comparison with `FULL_WEIGHT`. */
const FAILING_WEIGHT = 1;
const FULL_WEIGHT = 4;

/** The share of new connections that a backend gets. */
export type TrafficShare = Pick<BackendItem, 'ready' | 'weight' | 'isNew'>;

export function createTrafficShares(view: StoreView): (task: Task) => TrafficShare {
  const weightsByService = new Map<string, VersionWeights>();
  const othersByService = new Map<string, readonly Node[]>();
  // Tasks lose their traffic for their node's absence only while others can take it.
  const isReady = (task: Task): boolean => {
    const node = view.nodes.get(task.nodeId);
    if (!isServing(task) || node === undefined) return false;
    if (!isAbsent(node)) return true;
    const others = othersByService.get(task.serviceId) ?? servingNodes(view, task.serviceId);
    othersByService.set(task.serviceId, others);
    return isSilent(node) ? others.every(isSilent) : others.every(({ status }) => status.state !== 'ready');
  };
  return (task) => {
    const share: TrafficShare = {
      ready: isReady(task),
      ...(task.status.health === 'failing' ? { weight: FAILING_WEIGHT } : {}),
    };
    const service = view.services.get(task.serviceId);
    if (service === undefined || !isReleasing(service)) return share;
    const weights =
      weightsByService.get(service.id) ??
      versionWeights(service, view.tasksOfService(service.id).filter(isReady));
    weightsByService.set(service.id, weights);
    return shareOf(weights, service, task, share);
  };
}

/** The weights of the tasks of two versions. A version with 0 gets no connections. */
interface VersionWeights {
  readonly forOld: number;
  readonly forNew: number;
}

function versionWeights({ release }: Service, ready: readonly Task[]): VersionWeights {
  const share = release?.share ?? 0;
  const newTasks = ready.filter((task) => release !== undefined && isOfRelease(release, task)).length;
  const oldTasks = ready.length - newTasks;
  // If one version has no ready task, the other gets all connections, unless it is new and has no share yet.
  if (newTasks === 0 || share === 0) return { forOld: 1, forNew: 0 };
  if (oldTasks === 0 || share === 100) return { forOld: 0, forNew: 1 };
  return weightsOf((share * oldTasks) / ((100 - share) * newTasks), ready.length);
}

/** Up to about this sum of all weights, the nodes distribute connections exactly. */
const MAX_WEIGHT_SUM = 2_000;
const MAX_WEIGHT = 100;

/** Returns small weights for the two versions, with `forNew / forOld` as close to `ratio` as possible. */
export function weightsOf(ratio: number, tasks: number): VersionWeights {
  const maxWeight = Math.max(1, Math.min(MAX_WEIGHT, Math.floor(MAX_WEIGHT_SUM / tasks)));
  let best = { forOld: 1, forNew: 1, error: Number.POSITIVE_INFINITY };
  for (let forOld = 1; forOld <= maxWeight; forOld++) {
    const forNew = Math.min(maxWeight, Math.max(1, Math.round(ratio * forOld)));
    const error = Math.abs(forNew / forOld / ratio - 1);
    if (error < best.error - 1e-9) best = { forOld, forNew, error };
  }
  return { forOld: best.forOld, forNew: best.forNew };
}

function shareOf(
  weights: VersionWeights,
  { release }: Service,
  task: Task,
  { ready, weight = FULL_WEIGHT }: TrafficShare,
): TrafficShare {
  const isNew = release !== undefined && isOfRelease(release, task);
  const versionWeight = isNew ? weights.forNew : weights.forOld;
  const total = versionWeight * weight;
  return {
    ready: ready && versionWeight > 0,
    ...(total === FULL_WEIGHT || versionWeight === 0 ? {} : { weight: total }),
    ...(isNew && weights.forOld > 0 && versionWeight > 0 ? { isNew } : {}),
  };
}

/** Returns how web requests are divided between two versions; undefined for services without canary updates. */
export function splitOf({ id, spec, release }: Service): TrafficSplit | undefined {
  const policy = release !== undefined && isReleasing({ release }) ? release.policy : spec.release;
  if (policy?.kind !== 'canary' || ingressOf(spec) === undefined) return undefined;
  const share = release !== undefined && isReleasing({ release }) ? release.share : 0;
  // Return a split even without a canary in progress, so that HAProxy already has the backends for a new version.
  if (release === undefined || share === 0 || share === 100) return { release: '', share: 0 };
  return { release: `${id.slice(0, ID_CHARACTERS)}-${release.newVersion}`, share };
}

const ID_CHARACTERS = 12;

/** Reports whether the task accepts traffic, if its node is connected. */
export function isServing({ status, desiredState }: Task): boolean {
  const { state, health } = status;
  // A `failing` task has failed a check but is not unhealthy yet, so it still gets traffic.
  const isHealthy = health === undefined || health === 'healthy' || health === 'failing';
  return state === 'RUNNING' && desiredState === 'RUNNING' && isHealthy;
}

/** Returns the nodes of the tasks that could take the traffic of a service. A new version without a share cannot. */
function servingNodes(view: StoreView, serviceId: string): readonly Node[] {
  const service = view.services.get(serviceId);
  const release = service !== undefined && isReleasing(service) ? service.release : undefined;
  return view
    .tasksOfService(serviceId)
    .filter((task) => isServing(task) && !(release?.share === 0 && isOfRelease(release, task)))
    .filter((task) => !isCutOff(view.nodes, task))
    .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? []);
}
