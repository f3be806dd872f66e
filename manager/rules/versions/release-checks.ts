import type { Change, Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { awaitsTrial } from '../../../lib/services/previous-version.ts';
import { judgeNumbers } from '../../../lib/services/release.ts';
import { replicasOf } from '../../../lib/services/service-mode.ts';
import { namingOf } from '../../../lib/services/task-volumes.ts';
import { createDraft } from '../../store/core/draft.ts';
import type { StoreView } from '../../store/store.ts';
import { exclusiveVolume, stopFirstVolume } from '../volumes/volume-places.ts';

/** Throws INVALID_ARGUMENT if a canary or blue-green update is impossible, because only one task may use a volume. */
export function requirePossibleRelease(view: Pick<StoreView, 'volumes'>, spec: ServiceSpec): void {
  const volume = spec.release === undefined ? undefined : exclusiveVolume(view, { id: '', spec });
  // Earlier releases accepted templates, so such a service gets rolling updates instead.
  if (volume === undefined || namingOf(volume) !== 'plain') return;
  throw invalidArgument(
    `service "${spec.name}": ${spec.release?.kind} updates run two versions at the same time, but only one task can write to the volume ${volume}`,
    { help: `mount the volume read-only, or update the service without --${spec.release?.kind}` },
  );
}

/** Throws if the changes bring back a volume, which would give an update all traffic without its canary. */
export function requireKeptRelease(view: StoreView, current: Service, changes: readonly Change[]): void {
  const { name, release } = current.spec;
  if (release === undefined || stopFirstVolume(view, current) !== undefined) return;
  const draft = createDraft(view);
  draft.add(changes);
  const next = draft.view.services.get(current.id);
  const volume = next?.spec.release && stopFirstVolume(draft.view, next);
  if (volume === undefined) return;
  throw failedPrecondition(
    `service "${name}" cannot return: only one task can write to its earlier volume ${volume}, so its later version would skip its ${release.kind} update`,
    { help: 'promote or abort that update first' },
  );
}

/** Warns that a stopped service will start with its previous version. */
export function trialWarnings(service: Service): readonly string[] {
  const { name, mode, release, autoscale } = service.spec;
  const isStopped = replicasOf(mode) === 0 && autoscale?.minReplicas !== 0;
  if (release === undefined || !isStopped || !awaitsTrial(service)) return [];
  return [
    `service "${name}" has no replicas, so its new version is not tried yet: it will start with the previous version and a ${release.kind} update`,
  ];
}

/** Reports whether a blue-green update keeps its old tasks, and its new version has not been judged good. */
export function keepsUnjudged({ release, spec, specVersion }: Service): boolean {
  if (release?.state !== 'keeping' || release.policy.kind !== 'blue-green') return false;
  if (specVersion !== release.newVersion || ingressOf(spec) === undefined) return false;
  return judgeNumbers(release.policy, release.numbers).verdict !== 'good';
}

export function keepWarnings(before: Service | undefined, { spec, specVersion }: Service): readonly string[] {
  if (before === undefined || specVersion === before.specVersion || !keepsUnjudged(before)) return [];
  return [
    `service "${spec.name}": the kept tasks of the last blue-green update stop now, although the running version has had too few requests to be judged; skep service history ${spec.name} shows the way back for rollback --to`,
  ];
}
