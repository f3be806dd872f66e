import type {
  PortConfig,
  Service,
  ServiceSpec,
  TaskSpec,
  UpdateStatus,
} from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { heldAddresses } from '../../../lib/ingress/domain-moves.ts';
import { claimedAddresses } from '../../../lib/ingress/ingress.ts';
import { shortList } from '../../../lib/lists.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { withStateOf } from '../../../lib/services/autoscale.ts';
import { isHeldBack, withoutCommands } from '../../../lib/services/deploy-commands.ts';
import {
  isSameTaskButForContents,
  versionOf,
  withContentsExcept,
  withSecretsOf,
} from '../../../lib/services/file-versions.ts';
import {
  rollbackPortWarnings,
  withProtectionOf,
  withRemovedPorts,
} from '../../../lib/services/port-restrictions.ts';
import {
  canFallBack,
  pauseReasonOf,
  previousOutcomeOf,
  specBefore,
  withFailedOrigin,
} from '../../../lib/services/previous-version.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { withServingRestrictions } from '../../../lib/services/serving-guards.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import {
  asReturned,
  hasJustReturned,
  knownVersion,
  withHistory,
  withKnown,
} from '../../../lib/services/version-history.ts';
import { volumeMounts } from '../../../lib/services/volume-mounts.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';
import type { ServiceResponse, UndoneFiles } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { resolveFiles } from '../files/file-rules.ts';
import { newestFiles } from '../files/file-users.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { resolveNetworks } from '../services/service-checks.ts';
import { storeService } from '../services/store-service.ts';
import { holdersOf } from '../volumes/volume-places.ts';
import { accessKeeperOf, keptAccessWarnings } from '../web/rollback-access.ts';
import { isAwaited } from './earlier-run.ts';
import { abortRelease, canAbort, contentWarnings } from './release-rules.ts';
import { historyOf, isUnproven, outcomeOf, type RevisionOutcome, replaceSpec } from './service-revisions.ts';

/** Swaps the current and the previous specification, and remembers if the current one never ran. */
function swapSpecs(view: StoreView, service: Service, spec: ServiceSpec): Service {
  const { unproven: _unproven, previousOutcome: _outcome, ...next } = replaceSpec(service, spec);
  const swapped = { ...next, previousSpec: service.spec };
  if (!isUnproven(service)) return swapped;
  const previousOutcome = outcomeOf(view, service) === 'failed' ? 'failed' : 'untried';
  return { ...swapped, unproven: 'previousSpec', previousOutcome };
}

function rollbackStatus({ nowMs }: RuleContext): UpdateStatus {
  return { state: 'rollback_started', startedAtMs: nowMs, message: 'rollback in progress' };
}

/** Returns to the previous specification, or aborts a release. Throws if there is none, or if it failed. */
export function rollBack(
  view: StoreView,
  context: RuleContext,
  service: Service,
  undoneFiles?: UndoneFiles,
): Outcome<ServiceResponse> {
  const { previousSpec, spec } = service;
  if (canAbort(service)) return abortRelease(view, context, service);
  if (previousSpec === undefined) {
    throw failedPrecondition(`service "${spec.name}" has no previous specification`, {
      help: 'a previous specification exists after an update, until an automatic rollback restores it; --to chooses a revision',
    });
  }
  const outcome = previousOutcomeOf(service);
  if (outcome === 'failed' && !isSameData(previousSpec.task, spec.task)) {
    throw failedPrecondition(
      `service "${spec.name}" does not roll back to its previous version, which failed`,
      {
        help: `to try it again or to choose another one, find its number with skep service history ${spec.name}, and use skep service rollback --to NUMBER ${spec.name}`,
      },
    );
  }
  return rollBackTo(view, context, service, { spec: previousSpec, outcome, isPrevious: true, undoneFiles });
}

interface RollbackTarget {
  readonly spec: ServiceSpec;
  readonly outcome: RevisionOutcome;
  /** True for `previousSpec`, false for a revision. */
  readonly isPrevious: boolean;
  readonly undoneFiles: UndoneFiles | undefined;
  /** The ports that the service did not close, but gave to another one. */
  readonly movedPorts?: readonly PortConfig[];
}

/** Gives an earlier version the secrets with which the service works, unless the user takes back a rotation. */
function withWorkingSecrets(view: StoreView, service: Service, earlier: TaskSpec): TaskSpec {
  const { task: current } = service.spec;
  if (isSameTaskButForContents(current, earlier)) return earlier;
  // Content that came with a version that has not run is part of that version, and may be what is wrong with it.
  const previous = isUnproven(service) && canFallBack(service) ? specBefore(service).task : current;
  const isRotating = isSameTaskButForContents(current, previous) && pauseReasonOf(service) === undefined;
  return withSecretsOf(isRotating ? current : previous, earlier, (fileId) => {
    const newest = newestFiles(view.secrets).get(fileId);
    return newest && { id: newest.id, version: versionOf(newest) };
  });
}

/** Returns an earlier specification with today's secrets. Throws if it is no longer valid. */
function restoredSpec(
  view: StoreView,
  service: Service,
  earlier: ServiceSpec,
  undoneFiles: UndoneFiles | undefined,
): ServiceSpec {
  const spec = withStateOf(service.spec, earlier);
  validateServiceSpec(spec);
  resolveNetworks(view, spec);
  const task =
    undoneFiles === undefined
      ? withWorkingSecrets(view, service, spec.task)
      : withContentsExcept(service.spec.task, spec.task, undoneFiles.ids);
  // Referenced objects may have been removed and created again.
  const container = resolveFiles(view, `service "${spec.name}"`, mainContainerOf(task));
  return { ...spec, task: { ...task, container } };
}

function endedDomainWarnings(current: ServiceSpec, restored: ServiceSpec): readonly string[] {
  const kept = claimedAddresses(restored);
  const ended = [...new Set(heldAddresses(current))].filter((address) => !kept.includes(address));
  return ended.length === 0
    ? []
    : [`service "${current.name}" no longer serves ${shortList(ended)}: its earlier version did not`];
}

/** A prune may have removed a volume that only the earlier version mounts. */
export function removedVolumeWarnings(
  view: StoreView,
  current: ServiceSpec | undefined,
  restored: ServiceSpec,
): readonly string[] {
  const mounted = new Set(current && volumeMounts(current.task).map(({ source }) => source));
  const removed = volumeMounts(restored.task)
    .map(({ source }) => source)
    .filter((name) => name !== '' && !name.includes('{{') && !mounted.has(name))
    .filter((name) => !view.volumes.has(name) && holdersOf(view, name).length === 0);
  return removed.map(
    (name) => `service "${restored.name}": no node has its earlier volume ${name}, so it gets a new one`,
  );
}

function stoppedCommandWarnings({ spec: { name }, deployment }: Service): readonly string[] {
  if (deployment?.jobVersion === undefined) return [];
  const command = `the command ${deployment.phase} the deploy`;
  return [
    `service "${name}": ${command} is stopped, and may be half done; see skep service logs ${name}.deploy`,
  ];
}

/** A repository leaves out a version that has failed, but deploys one that has run again. */
function selfHealWarnings({ repositories }: StoreView, service: Service): readonly string[] {
  const stack = stackOf(service) ?? '';
  const heals = [...repositories.values()].some(
    ({ spec }) => isSameName(spec.name, stack) && spec.selfHeal && !spec.suspended,
  );
  if (!heals || isUnproven(service)) return [];
  return [
    `stack ${stack} follows a repository, which undoes this rollback at its next check; skep gitops suspend ${stack} prevents that`,
  ];
}

/** Lets the restored version keep the result of its run, unless the user asks for one that failed. */
function withEarlierResult(
  view: StoreView,
  restored: Service,
  before: Service,
  outcome: RevisionOutcome,
): Service {
  const service = asReturned(withHistory(restored, before, view.tasksOfService(before.id)), before);
  if (!hasJustReturned(service)) return service;
  if (outcome === 'failed') return withKnown(service, { result: { isComplete: false, endedSlots: [] } });
  // Earlier releases stored no results. Any other service that ran may be a worker, which has to start again.
  const { mode, name, task } = service.spec;
  const isUnknown = knownVersion(service, task)?.result === undefined;
  return isUnknown && outcome === 'ran' && (isJob(mode) || isAwaited(view, name))
    ? withKnown(service, { result: { isComplete: true, endedSlots: [] } })
    : service;
}

/** Returns an earlier specification with today's protection and secrets. Throws if it is no longer valid. */
export function returningSpec(
  view: StoreView,
  current: Service,
  { spec: earlier, isPrevious, undoneFiles, movedPorts = [] }: Omit<RollbackTarget, 'outcome'>,
): { readonly spec: ServiceSpec; readonly warnings: readonly string[] } {
  // Who takes back an update that has not succeeded does not ask for the ports that it removed.
  const keepsClosed =
    isPrevious && (['updating', 'paused'].includes(current.updateStatus?.state ?? '') || isHeldBack(current));
  const { endpoint } = current.spec;
  const served = {
    ...current.spec,
    endpoint: { ...endpoint, ports: [...withServingRestrictions(current, endpoint.ports), ...movedPorts] },
  };
  const binding = isPrevious ? served : withRemovedPorts(served, historyOf(view, current.id));
  const spec = restoredSpec(
    view,
    current,
    accessKeeperOf(view, current)(withProtectionOf(binding, earlier, { keepsClosed })),
    undoneFiles,
  );
  const warnings = [
    ...contentWarnings(current.spec, spec),
    ...rollbackPortWarnings(current.spec, earlier, spec),
    ...keptAccessWarnings(earlier, spec),
    ...endedDomainWarnings(current.spec, spec),
    ...removedVolumeWarnings(view, current.spec, spec),
  ];
  return { spec, warnings };
}

/**
 * Returns to an earlier specification. One that never ran gets an ordinary update, with its commands and its canary.
 * Throws if the specification is no longer valid.
 */
export function rollBackTo(
  view: StoreView,
  context: RuleContext,
  current: Service,
  target: RollbackTarget,
): Outcome<ServiceResponse> {
  const { outcome, isPrevious } = target;
  const { spec, warnings: ofSpec } = returningSpec(view, current, target);
  const reason = pauseReasonOf(current) ?? 'update rolled back by a user';
  const service = isUnproven(current) ? withFailedOrigin(current, reason) : current;
  const warnings = [
    ...ofSpec,
    ...stoppedCommandWarnings(service),
    ...(context.isInStack === true ? [] : selfHealWarnings(view, current)),
  ];
  // A revision counts as a new version. If it fails, a rollback returns to the last version that ran.
  const replaced =
    isPrevious && outcome === 'ran' ? swapSpecs(view, service, spec) : replaceSpec(service, spec);
  const next = withEarlierResult(view, replaced, service, outcome);
  const hasChecks = spec.deployCommands !== undefined || spec.release !== undefined;
  if (outcome === 'failed' || (outcome === 'untried' && hasChecks)) {
    const isNew = next.specVersion !== service.specVersion;
    const untried = `service "${spec.name}": this version has failed or never run, so it is rolled out like an update, with its own settings`;
    return storeService(view, { ...context, isRollback: true }, service, {
      service: next,
      warnings: isNew ? [untried, ...warnings] : warnings,
    });
  }
  const restored = withoutCommands(next);
  const started = isJob(spec.mode) ? restored : { ...restored, updateStatus: rollbackStatus(context) };
  return storeService(view, { ...context, isRollback: true }, service, { service: started, warnings });
}
