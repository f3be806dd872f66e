import type { BackendItem } from '../../../lib/domain/assignment.ts';
import type { PortConfig, Service, ServiceSpec, Task, TaskSpec } from '../../../lib/domain/objects.ts';
import { isWebService } from '../../../lib/ingress/ingress.ts';
import { portChanges } from '../../../lib/ingress/version-ports.ts';
import { isWider } from '../../../lib/network/port-access.ts';
import { withoutConstraints } from '../../../lib/placement/placement.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isSameTaskButForContents, isSameTaskSpec } from '../../../lib/services/file-versions.ts';
import { differsBeyondConstraints } from '../../rules/versions/outdated.ts';
import { currentPortsOf } from '../../rules/versions/served-ports.ts';
import { historyOf } from '../../rules/versions/service-revisions.ts';
import type { StoreView } from '../../store/store.ts';

type Targets = Pick<BackendItem, 'ownTargets' | 'ownPorts'>;

interface VersionTargets {
  readonly task: TaskSpec;
  readonly targets: Targets;
}

/** Revisions are packed, and many tasks have the same version. */
const cache = new WeakMap<Service, readonly VersionTargets[]>();

/** Returns the last specification that the service had with this version of its tasks. */
function specOfVersion(
  view: StoreView,
  { id, previousSpec }: Service,
  task: TaskSpec,
): ServiceSpec | undefined {
  const specs = [...historyOf(view, id), ...(previousSpec === undefined ? [] : [previousSpec])];
  const find = (isSame: (left: TaskSpec, right: TaskSpec) => boolean) =>
    specs.find((spec) => isSame(withoutConstraints(spec.task), withoutConstraints(task)));
  // The port may come from a config, but a task of an earlier version may also have started with a newer secret.
  return find(isSameTaskSpec) ?? find(isSameTaskButForContents);
}

/** Returns the ports of `own` that have another target now, unless one of the versions keeps their clients from it. */
function retargetedPorts(service: Service, own: ServiceSpec): readonly PortConfig[] {
  const current = currentPortsOf(service);
  return own.endpoint.ports.filter((old) => {
    const ports = current.filter(({ protocol }) => protocol === old.protocol);
    const port = ports.find(({ publishedPort }) => publishedPort === old.publishedPort);
    if (port === undefined || port.targetPort === old.targetPort) return false;
    const toTarget = [old, ...ports.filter(({ targetPort }) => targetPort === old.targetPort)];
    return !toTarget.some(({ access }) => isWider(port.access, access));
  });
}

function targetsOfVersion(service: Service, own: ServiceSpec): Targets {
  const [ownTargets, ownPorts] = [portChanges(service.spec, own), retargetedPorts(service, own)];
  return { ...(ownTargets.length > 0 && { ownTargets }), ...(ownPorts.length > 0 && { ownPorts }) };
}

/** Returns where a task listens, if its version has other targets than the routes and ports of its service. */
export function ownTargetsOf(view: StoreView, task: Task): Targets {
  const service = view.services.get(task.serviceId);
  if (service === undefined || !differsBeyondConstraints(service, task)) return {};
  if (!isWebService(service.spec) && service.spec.endpoint.ports.length === 0) return {};
  const known = cache.get(service) ?? [];
  let targets = known.find((version) => isSameData(version.task, task.spec))?.targets;
  if (targets === undefined) {
    const own = specOfVersion(view, service, task.spec);
    targets = own === undefined ? {} : targetsOfVersion(service, own);
    cache.set(service, [...known, { task: task.spec, targets }]);
  }
  return targets;
}
