import type { Service, ServiceMode, ServiceSpec, TaskSpec } from '../../../lib/domain/objects.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { isSameTaskButForContents, isSameTaskSpec } from '../../../lib/services/file-versions.ts';
import { commonSources } from '../../../lib/services/task-volumes.ts';
import type { StoreView } from '../../store/store.ts';
import { historyOf } from './service-revisions.ts';

/**
 * Returns the volumes and paths that an earlier version wrote to with its only replica. If there are any, it must not
 * get the replicas that were asked for the current version.
 */
export function sourcesOfOnlyWriter(view: StoreView, service: Service, earlier: TaskSpec): readonly string[] {
  const { id, spec, previousSpec } = service;
  if (previousSpec === undefined || maxReplicasOf(previousSpec) > 1) return [];
  const sources = commonSources(earlier).filter((name) => view.volumes.get(name)?.spec.scope !== 'each-node');
  if (sources.length === 0 || isSameTaskSpec(earlier, spec.task)) return [];
  const hadTasks = (one: ServiceSpec) =>
    maxReplicasOf(one) > 0 && isSameTaskButForContents(one.task, earlier);
  const beforeStop = maxReplicasOf(previousSpec) === 0 ? historyOf(view, id).find(hadTasks) : undefined;
  return maxReplicasOf(beforeStop ?? previousSpec) > 1 ? [] : sources;
}

/** Returns the replicas of the old version during a release, which it keeps if that is withdrawn. */
export function modeOfOldVersion(view: StoreView, service: Service): ServiceMode {
  const { spec, previousSpec = spec } = service;
  const { mode } = spec;
  if (mode.kind !== 'replicated' || mode.replicas <= 1) return mode;
  return sourcesOfOnlyWriter(view, service, previousSpec.task).length > 0 ? { ...mode, replicas: 1 } : mode;
}
