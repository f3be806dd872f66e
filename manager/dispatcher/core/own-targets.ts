import type { BackendItem, OwnTarget } from '../../../lib/domain/assignment.ts';
import type { Service, ServiceSpec, Task, TaskSpec } from '../../../lib/domain/objects.ts';
import { isWebService } from '../../../lib/ingress/ingress.ts';
import { portChanges } from '../../../lib/ingress/version-ports.ts';
import { withoutConstraints } from '../../../lib/placement/placement.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isSameTaskButForContents, isSameTaskSpec } from '../../../lib/services/file-versions.ts';
import { differsBeyondConstraints } from '../../rules/versions/outdated.ts';
import { historyOf } from '../../rules/versions/service-revisions.ts';
import type { StoreView } from '../../store/store.ts';

interface VersionTargets {
  readonly task: TaskSpec;
  readonly ownTargets: readonly OwnTarget[];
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

/** Returns where a task listens, if its version has other ports than the routes of its service. */
export function ownTargetsOf(view: StoreView, task: Task): Pick<BackendItem, 'ownTargets'> {
  const service = view.services.get(task.serviceId);
  if (service === undefined || !differsBeyondConstraints(service, task) || !isWebService(service.spec))
    return {};
  const known = cache.get(service) ?? [];
  let ownTargets = known.find((version) => isSameData(version.task, task.spec))?.ownTargets;
  if (ownTargets === undefined) {
    const own = specOfVersion(view, service, task.spec);
    ownTargets = own === undefined ? [] : portChanges(service.spec, own).ownTargets;
    cache.set(service, [...known, { task: task.spec, ownTargets }]);
  }
  return ownTargets.length === 0 ? {} : { ownTargets };
}
