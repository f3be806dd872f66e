// The removals of `--prune`, which a deploy makes when all else has succeeded.

import type { Change, Deploy, DeployPart } from '../../../lib/domain/objects.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { awaitedParts } from '../../../lib/services/deploys.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { createDraft } from '../../store/core/draft.ts';
import type { StoreView } from '../../store/store.ts';
import { checkWrite } from '../check/check-write.ts';
import { filesOf, removalOf } from '../files/file-rules.ts';
import { newestFiles } from '../files/file-users.ts';

export function hasRemovalsLeft({ parts }: Deploy): boolean {
  return parts.some(({ change }) => change === 'pruned');
}

export function hasLastChanges(deploy: Deploy): boolean {
  return hasRemovalsLeft(deploy) || deploy.parts.some(({ lastLabels }) => lastLabels !== undefined);
}

/** Returns nothing for a part that is gone, or that belongs to another stack by now. */
function removalOfPart(view: StoreView, stack: string, { kind, id }: DeployPart): readonly Change[] {
  if (kind === 'secret' || kind === 'config') {
    const file = newestFiles(filesOf(view, kind)).get(id);
    return file !== undefined && stackOf(file) === stack ? removalOf(view, file) : [];
  }
  const service = view.services.get(id);
  const owner = kind === 'backup' ? view.backups.get(id)?.stack : service && stackOf(service);
  return owner === stack ? [{ kind: 'remove', objectKind: kind, id }] : [];
}

export function plannedRemovals(view: StoreView, { stack, parts }: Deploy): readonly Change[] {
  return parts.flatMap((part) => (part.change === 'pruned' ? removalOfPart(view, stack, part) : []));
}

/** Returns the removals, and the deploy that records them. What has come into use meanwhile stays, with a warning. */
export function lastRemovals(
  view: StoreView,
  deploy: Deploy,
  isDue: (part: DeployPart) => boolean = () => true,
): readonly Change[] {
  const draft = createDraft(view);
  const warnings = [...deploy.warnings];
  const parts = deploy.parts.flatMap((part): DeployPart[] => {
    if (part.change !== 'pruned' || !isDue(part)) return [part];
    const changes = removalOfPart(draft.view, deploy.stack, part);
    const [refusal] = checkWrite(draft.view, changes, { writer: 'leader' });
    if (refusal !== undefined) {
      warnings.push(refusal.message);
      return [];
    }
    draft.add(changes);
    return [{ ...part, change: 'removed' }];
  });
  return [...draft.changes, { kind: 'put', object: { ...deploy, parts, warnings } }];
}

/** Removes early the pruned services whose reservations may be what a task of the deploy waits for. */
export function roomForTasks(view: StoreView, deploy: Deploy): readonly Change[] {
  const reserves = ({ id }: DeployPart) =>
    Object.values(view.services.get(id)?.spec.task.reservations ?? {}).some(Boolean);
  if (!hasRemovalsLeft(deploy)) return [];
  const pending = awaitedParts(deploy)
    .filter(reserves)
    .flatMap(({ id }) => view.pendingTasks.of(id).slice(0, 1));
  const isInTheWay = (part: DeployPart) =>
    part.change === 'pruned' &&
    reserves(part) &&
    view
      .tasksOfService(part.id)
      .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? [])
      .some((node) =>
        pending.some(({ spec }) => nodeMatches(parseConstraints(spec.placement.constraints), node)),
      );
  return deploy.parts.some(isInTheWay) ? lastRemovals(view, deploy, isInTheWay) : [];
}
