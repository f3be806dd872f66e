import type { Change, Service } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { withReplicasOf } from '../../../lib/services/autoscale.ts';
import { isSameButForContents } from '../../../lib/services/file-versions.ts';
import { pauseReasonOf } from '../../../lib/services/previous-version.ts';
import type { RepositoryDeploy } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { isUnderWay } from '../versions/phase.ts';
import { outcomeOfVersion, triedSpecs } from '../versions/service-revisions.ts';

/** Returns why the version that these files gave the service failed; undefined if it did not. */
export function failureOfOrigin(service: Service, fingerprint: string): string | undefined {
  const { origin } = service;
  return origin?.fingerprint === fingerprint ? (origin.failure ?? pauseReasonOf(service)) : undefined;
}

interface DeployedService {
  readonly before: Service | undefined;
  readonly service: Service;
  readonly isChanged: boolean;
  /** True if this deploy changes the content of one of its secrets or configs. */
  readonly hasNewContent: boolean;
}

/** A version that was scaled during its update has its failure on the revision of the scaling. */
function withScaledFailures(tried: ReturnType<typeof triedSpecs>): ReturnType<typeof triedSpecs> {
  return tried.map(({ spec, outcome }, index) => {
    const decided = tried.slice(index).find((one) => one.outcome !== 'untried');
    const hasFailed =
      decided?.outcome === 'failed' && isSameButForContents({ ...decided.spec, mode: spec.mode }, spec);
    return { spec, outcome: hasFailed ? 'failed' : outcome };
  });
}

/** Returns why the deploy must not give the service this specification again; undefined if it may. */
function earlierFailure(
  view: StoreView,
  { fingerprint, failedVersions }: RepositoryDeploy,
  { before, service, isChanged, hasNewContent }: DeployedService,
): string | undefined {
  if (before === undefined || failedVersions === 'retry') return undefined;
  const failure = failedVersions === 'refuse' ? failureOfOrigin(before, fingerprint) : undefined;
  if (failure !== undefined || !isChanged || hasNewContent) return failure;
  const { spec } = service;
  const same = withScaledFailures(triedSpecs(view, before)).filter((tried) =>
    isSameButForContents(withReplicasOf(spec, tried.spec), spec),
  );
  // A rotation that failed says nothing about the same version with other contents.
  const hasRun = same.some(({ outcome }) => outcome === 'ran');
  const hasFailed = hasRun
    ? outcomeOfVersion(view, before, spec.task) === 'failed'
    : same.some(({ outcome }) => outcome === 'failed');
  if (!hasFailed) return undefined;
  return (
    pauseReasonOf(before) ??
    before.origin?.failure ??
    'this version, with these contents of secrets and configs, failed before'
  );
}

/**
 * Returns the changes that deploy a service from a repository, and the reason if it was left out because its version failed
 * before. Throws FAILED_PRECONDITION if the deploy must not contain such a version.
 */
export function changesWithOrigin(
  view: StoreView,
  repository: RepositoryDeploy,
  deployed: DeployedService,
  changes: readonly Change[],
): { readonly changes: readonly Change[]; readonly refusal?: string } {
  const { fingerprint, failedVersions } = repository;
  const { before, service, isChanged } = deployed;
  const failure = earlierFailure(view, repository, deployed);
  if (before !== undefined && failure !== undefined) {
    if (failedVersions === 'refuse') {
      const help = 'skep gitops sync tries it again';
      throw failedPrecondition(`service "${before.spec.name}": ${failure}`, { help });
    }
    // A paused update shows its own failure, until a user continues it.
    const isPaused = pauseReasonOf(before) !== undefined && isSameButForContents(before.spec, service.spec);
    const origin = isPaused ? { fingerprint } : { fingerprint, failure };
    return { changes: [{ kind: 'put', object: { ...before, origin } }], refusal: failure };
  }
  if (before !== undefined && !isChanged) return { changes: unchangedOrigin(before, fingerprint) };
  const marked = changes.map(
    (change): Change =>
      change.kind === 'put' && change.object.kind === 'service'
        ? { kind: 'put', object: { ...change.object, origin: { fingerprint } } }
        : change,
  );
  return { changes: marked };
}

/** An update that an earlier commit began, and that is running or paused, also decides about this commit. */
function unchangedOrigin(service: Service, fingerprint: string): readonly Change[] {
  const { origin, ...others } = service;
  if (origin === undefined) return [];
  const isOpen =
    pauseReasonOf(service) !== undefined || (origin.failure === undefined && isUnderWay(service));
  if (!isOpen) return origin.failure === undefined ? [] : [{ kind: 'put', object: others }];
  const isSame = origin.fingerprint === fingerprint && origin.failure === undefined;
  return isSame ? [] : [{ kind: 'put', object: { ...others, origin: { fingerprint } } }];
}
