// What a stack would be without some of its deploys. Changes that came in other ways stay, such as scaling.

import type {
  Deploy,
  DeployRecord,
  RecordedService,
  Service,
  ServiceSpec,
  UpdatePolicy,
} from '../../../lib/domain/objects.ts';
import { heldAddresses } from '../../../lib/ingress/domain-moves.ts';
import { claimedAddresses } from '../../../lib/ingress/ingress.ts';
import { isSameData } from '../../../lib/same-data.ts';
import {
  changedContents,
  fileIdOf,
  filesOfSpec,
  isSameTaskButForContents,
  withContentsExcept,
} from '../../../lib/services/file-versions.ts';
import { previousAfterChange, settingKeyOf, specBefore } from '../../../lib/services/previous-version.ts';
import { REFERENCES } from '../../../lib/services/references.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { hasOtherSources } from '../../../lib/services/task-volumes.ts';
import { hasOneTask } from '../../../lib/services/volume-mounts.ts';
import { withChanges } from '../../../lib/with-changes.ts';
import { unpackRecord } from '../../../proto/packed-spec.ts';

export interface EarlierService {
  /** Undefined if the service did not exist. */
  readonly spec: ServiceSpec | undefined;
  /** The secrets and configs whose earlier content returns. */
  readonly undoneFileIds: readonly string[];
  /** Set if a deploy has removed the service. */
  readonly removed?: RecordedService;
  /** True if its tasks keep a change that came after the last of the deploys. */
  readonly keepsLaterChange?: boolean;
}

export interface EarlierState extends Omit<DeployRecord, 'services'> {
  /** Only the services that the deploys changed, by their names in lowercase. */
  readonly services: ReadonlyMap<string, EarlierService>;
  /** For each of them, the specifications that it has had since, newest first. */
  readonly pasts: readonly (readonly ServiceSpec[])[];
}

function withoutChange(current: ServiceSpec, before: ServiceSpec, after: ServiceSpec): ServiceSpec {
  if (isSameData(current, after)) return before;
  const merged = withChanges(current, after, before);
  const settingsOf = ({ ingress, endpoint }: ServiceSpec) => ({ ...(ingress && { ingress }), endpoint });
  const settings = withChanges(settingsOf(current), settingsOf(after), settingsOf(before), {
    keyOf: settingKeyOf,
  });
  const [own, old, asked] = [
    mainContainerOf(current.task),
    mainContainerOf(before.task),
    mainContainerOf(after.task),
  ];
  const env = withChanges(own.env, asked.env, old.env, { keyOf: (item) => String(item).split('=')[0] ?? '' });
  return {
    ...merged,
    ...settings,
    task: { ...merged.task, container: { ...mainContainerOf(merged.task), env } },
  };
}

function isSameVersion({ task: left }: ServiceSpec, { task: right }: ServiceSpec): boolean {
  return isSameTaskButForContents({ ...left, forceUpdate: right.forceUpdate }, right);
}

/** Reports whether taking back a change would also take back what the tasks have got since. */
export function losesLaterChange(current: ServiceSpec, before: ServiceSpec, after: ServiceSpec): boolean {
  const asked = { ...after, task: withContentsExcept(current.task, after.task, []) };
  const merged = withoutChange(current, before, asked);
  return !isSameVersion(withoutChange(merged, current, asked), merged);
}

/** The replicas that a version got without a volume are not for the one that wrote to it alone. */
function withOnlyWriter(merged: ServiceSpec, before: ServiceSpec, current: ServiceSpec): ServiceSpec {
  if (merged.mode.kind !== 'replicated' || hasOneTask(merged) || !hasOneTask(before)) return merged;
  if (!hasOtherSources(merged.task, current.task)) return merged;
  const { autoscale: _later, ...others } = merged;
  const { autoscale } = before;
  return { ...others, mode: { kind: 'replicated', replicas: 1 }, ...(autoscale && { autoscale }) };
}

/** Reports whether `spec` keeps an update that is not taken back, and that has yet to pass its checks. */
export function keepsUnprovenUpdate(current: Service, spec: ServiceSpec, earlier: EarlierService): boolean {
  if (current.unproven !== 'spec' || isSameData(spec.task, specBefore(current).task)) return false;
  return earlier.keepsLaterChange === true || isSameData(spec.task, current.spec.task);
}

function withStricterMonitoring(policy: UpdatePolicy, other: UpdatePolicy): UpdatePolicy {
  const isLaxer = policy.failureAction === 'continue' || other.failureAction === 'rollback';
  return {
    ...policy,
    monitorMs: Math.max(policy.monitorMs, other.monitorMs),
    maxFailureRatio: Math.min(policy.maxFailureRatio, other.maxFailureRatio),
    failureAction: (isLaxer ? other : policy).failureAction,
  };
}

/** Leaves a later update the checks that it began with. An image that returns may lack the newer command. */
export function withChecksOf(current: Service, spec: ServiceSpec, earlier: EarlierService): ServiceSpec {
  if (!earlier.keepsLaterChange) return spec;
  const { deployCommands, release, update, task } = current.spec;
  const monitored = { ...spec, update: withStricterMonitoring(spec.update, update) };
  if (mainContainerOf(task).image !== mainContainerOf(spec.task).image) return monitored;
  return {
    ...monitored,
    ...(deployCommands && { deployCommands }),
    ...(release && { release, update: withStricterMonitoring(update, spec.update) }),
  };
}

/** The ports and domains that return with `spec` have no other holder, so they stay if a later update then fails. */
export function withFallbackFor(current: Service, spec: ServiceSpec): Service {
  const claimsOf = (one: ServiceSpec) => [...REFERENCES.port(one), ...claimedAddresses(one)];
  const held = claimsOf(current.spec);
  if (current.previousSpec === undefined || claimsOf(spec).every((claim) => held.includes(claim)))
    return current;
  const { task, mode } = current.spec;
  return { ...current, previousSpec: previousAfterChange(current, { ...spec, task, mode }) };
}

/** A secret returns only from content that never worked. Only a user takes back a config that was replaced since. */
function undoneFiles(
  before: ServiceSpec,
  after: ServiceSpec,
  current: ServiceSpec,
  { hasWorked, isByUser }: { readonly hasWorked: boolean; readonly isByUser: boolean },
): string[] {
  const secretIds = filesOfSpec(mainContainerOf(after.task), 'secret').map(({ id = '' }) => fileIdOf(id));
  const rotated = changedContents(after.task, current.task).filter((id) =>
    changedContents(before.task, current.task).includes(id),
  );
  return changedContents(before.task, after.task).filter((id) =>
    secretIds.includes(id) ? !hasWorked && !rotated.includes(id) : isByUser || !rotated.includes(id),
  );
}

/** Reports whether a pruned service that still runs has lost a domain to its successor. */
function hasHandedOver(service: Service | undefined): boolean {
  return service?.handedAddresses?.items.some((one) => !heldAddresses(service.spec).includes(one)) === true;
}

/** Returns the names of the services that these deploys have left in their stack, in lowercase. */
export function namesAfter(deploys: readonly Deploy[]): ReadonlySet<string> {
  const names = new Set<string>();
  for (const { scope, action, state, parts } of deploys) {
    if (state !== 'succeeded') continue;
    if (scope === 'stack' && action === 'deploy') names.clear();
    for (const { name, change } of parts.filter(({ kind }) => kind === 'service')) {
      if (change === 'removed') names.delete(name.toLowerCase());
      else names.add(name.toLowerCase());
    }
  }
  return names;
}

/**
 * `undone` is sorted oldest first. `members` has the services of today, by their names in lowercase. Those that
 * `existed` before stay, even if they were removed by hand and deployed again. With `isByUser`, only a
 * service that has not run with the new content of a secret gets the old one.
 */
export function earlierState(
  undone: readonly Deploy[],
  members: ReadonlyMap<string, Service>,
  existed: ReadonlySet<string>,
  isByUser: boolean,
): EarlierState {
  const services = new Map<string, EarlierService>();
  const recreated = new Set<string>();
  const records: DeployRecord[] = [];
  const working = new Set(
    undone
      .flatMap(({ parts }) => parts)
      .flatMap(({ name, result }) => (isByUser && result !== 'failed' && result !== 'old' ? name : [])),
  );
  for (const { packedRecord, parts } of undone.toReversed()) {
    const record = unpackRecord(packedRecord);
    records.push(record);
    const removedNames = new Set(
      parts.flatMap(({ kind, name, change }) => (kind === 'service' && change === 'removed' ? name : [])),
    );
    for (const recorded of record.services) {
      const { name, change, before, after } = recorded;
      const key = name.toLowerCase();
      const later = services.get(key) ?? { spec: members.get(key)?.spec, undoneFileIds: [] };
      const { spec } = later;
      if (change === 'created') recreated.add(key);
      if (change === 'created' ? existed.has(key) : change === 'removed' && !removedNames.has(name)) continue;
      if (change === 'created') services.set(key, { spec: undefined, undoneFileIds: [] });
      else if (change === 'removed')
        services.set(key, {
          ...later,
          spec: recreated.has(key) || hasHandedOver(members.get(key)) ? before : (spec ?? before),
          removed: recorded,
        });
      else if (spec !== undefined && before !== undefined && after !== undefined) {
        const undoneFileIds = [
          ...later.undoneFileIds,
          ...undoneFiles(before, after, spec, { hasWorked: working.has(name), isByUser }),
        ];
        const merged = withOnlyWriter(withoutChange(spec, before, after), before, spec);
        const keepsLaterChange = (later.keepsLaterChange ?? true) && !isSameVersion(merged, before);
        services.set(key, { ...later, spec: merged, undoneFileIds, keepsLaterChange });
      }
    }
  }
  const pasts = [
    ...Map.groupBy(
      records.flatMap((record) => record.services),
      ({ name }) => name.toLowerCase(),
    ),
  ].map(([key, changes]) =>
    [members.get(key)?.spec, ...changes.flatMap(({ after, before }) => [after, before])].filter(
      (spec) => spec !== undefined,
    ),
  );
  return {
    services,
    pasts,
    networks: records.flatMap(({ networks }) => networks),
    configs: records.flatMap(({ configs }) => configs),
    backups: records.flatMap(({ backups }) => backups),
  };
}
