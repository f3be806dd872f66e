import type { Change, Service } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { pauseReasonOf } from '../../../lib/services/previous-version.ts';
import type { RepositoryDeploy } from '../../../proto/messages.ts';
import { isUnderWay } from '../../orchestrator/rollout/phase.ts';
import { outcomeOfVersion } from '../../store/core/service-revisions.ts';
import type { StoreView } from '../../store/store.ts';

/** Returns the author of a revision. Throws INVALID_ARGUMENT if `commit` is not the ID of a commit. */
export function authorWithCommit(node: string, commit: string | undefined): string {
  if (commit === undefined) return node;
  if (!/^[0-9a-f]{7,64}$/.test(commit)) throw invalidArgument('a commit must be named by its hexadecimal ID');
  return `commit ${commit.slice(0, 7)}${node === '' ? '' : ` on ${node}`}`;
}

/** Returns why the version that these files gave the service failed; undefined if it did not. */
export function failureOfOrigin(service: Service, fingerprint: string): string | undefined {
  const { origin } = service;
  return origin?.fingerprint === fingerprint ? (origin.failure ?? pauseReasonOf(service)) : undefined;
}

interface DeployedService {
  readonly before: Service | undefined;
  readonly service: Service;
  readonly isChanged: boolean;
}

/**
 * Returns the service as a deploy from a repository stores it. Throws FAILED_PRECONDITION if a repeated deploy would try
 * a failed version again.
 */
function withOrigin(
  view: StoreView,
  { fingerprint, isRepeated }: RepositoryDeploy,
  { before, service, isChanged }: DeployedService,
): Service {
  if (before !== undefined && isRepeated) {
    const hasFailed = isChanged && outcomeOfVersion(view, before, service.spec.task) === 'failed';
    const failure =
      failureOfOrigin(before, fingerprint) ?? (hasFailed ? 'this version failed before' : undefined);
    if (failure !== undefined) {
      throw failedPrecondition(`service "${before.spec.name}": ${failure}`, {
        help: 'skep gitops sync tries it again',
      });
    }
  }
  // An update that an earlier commit began also decides about this commit.
  const { origin, ...others } = service;
  const isContinued = origin !== undefined && origin.failure === undefined && isUnderWay(service);
  if (isChanged || isContinued) return { ...others, origin: { fingerprint } };
  return origin?.failure === undefined ? service : others;
}

/** Adds the origin to the changes that deploy a service. Throws like {@link withOrigin}. */
export function changesWithOrigin(
  view: StoreView,
  repository: RepositoryDeploy,
  deployed: DeployedService,
  changes: readonly Change[],
): readonly Change[] {
  const { before, isChanged } = deployed;
  if (before !== undefined && !isChanged) {
    const object = withOrigin(view, repository, { ...deployed, service: before });
    return isSameData(object.origin, before.origin) ? changes : [{ kind: 'put', object }];
  }
  return changes.map((change) =>
    change.kind === 'put' && change.object.kind === 'service'
      ? { kind: 'put', object: withOrigin(view, repository, { ...deployed, service: change.object }) }
      : change,
  );
}
