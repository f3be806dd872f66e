// The stack files of deploys from the dashboard (docs/decisions/0065-pasted-files.md).

import type { Deploy } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound } from '../../../lib/errors.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { hasEnded, MAX_PASTED_BYTES, pastedBytes } from '../../../lib/services/deploys.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { DeployStackRequest, StackFileRequest, StackFileResponse } from '../../../proto/messages.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { servicesOfStack } from '../stacks/stack-services.ts';
import { currentRevisionNumber } from '../versions/service-revisions.ts';

function followsRepository({ repositories }: StoreView, stack: string): boolean {
  return [...repositories.values()].some(({ spec }) => isSameName(spec.name, stack));
}

export function requireEditable(view: StoreView, { name, pastedFile, newest }: DeployStackRequest): void {
  const last = view.deploysBy.ofStack(name).at(-1)?.number ?? 0;
  if (newest !== undefined && newest !== last)
    throw failedPrecondition(`stack "${name}" has changed since the plan`, { help: 'look at a new plan' });
  if (pastedFile === undefined) return;
  requireAbility(view, 'pastedFiles', 'deploys from the dashboard');
  if (followsRepository(view, name))
    throw failedPrecondition(`stack "${name}" follows a repository, so it is not edited in the dashboard`, {
      help: `commit the change, or first disconnect the repository with skep gitops rm ${name}`,
    });
  if (pastedBytes(pastedFile) > MAX_PASTED_BYTES)
    throw invalidArgument(`the file of stack "${name}" is larger than ${MAX_PASTED_BYTES} bytes`, {
      help: 'use skep stack deploy',
    });
}

function whyOutdated(view: StoreView, deploy: Deploy, last: Deploy): string | undefined {
  if (followsRepository(view, deploy.stack)) return 'the stack follows a repository';
  if (last.returnsTo !== undefined)
    return `the stack was rolled back to deploy ${last.returnsTo}, and a rollback keeps some later changes`;
  if (last.id !== deploy.id) return `deploy ${last.number} came after it`;
  if (hasEnded(deploy) && deploy.state !== 'succeeded') return 'its deploy has not succeeded';
  const parts = new Map(deploy.parts.map((part) => [part.id, part]));
  for (const service of servicesOfStack(view, deploy.stack).values()) {
    if (isCommandJob(service) || service.prunedUntilMs !== undefined) continue;
    const part = parts.get(service.id);
    if (part === undefined) return `it lacks the service ${service.spec.name}`;
    // Scaling, and new contents of secrets, are no deploys.
    const isSame =
      part.specVersion === service.specVersion && part.revision === currentRevisionNumber(view, service);
    if (part.change !== 'pruned' && !isSame) return `the service ${service.spec.name} has changed since`;
  }
  return undefined;
}

function lastInForce(history: readonly Deploy[]): Deploy | undefined {
  let highest = Number.POSITIVE_INFINITY;
  for (const deploy of history.toReversed()) {
    if (deploy.number > highest) continue;
    if (deploy.pastedFile !== undefined) return deploy;
    if (deploy.scope === 'stack') highest = deploy.returnsTo ?? highest;
  }
  return undefined;
}

export function findStackFile(view: StoreView, { name, deploy: asked }: StackFileRequest): StackFileResponse {
  const history = view.deploysBy.ofStack(name);
  const last = history.at(-1);
  const withFile = history.filter(({ pastedFile }) => pastedFile !== undefined);
  const listed = { newest: last?.number ?? 0, deploys: withFile.map(({ number }) => number) };
  const deploy =
    asked === undefined
      ? (lastInForce(history) ?? withFile.at(-1))
      : withFile.find(({ number }) => number === asked);
  if (deploy?.pastedFile === undefined || last === undefined) {
    if (asked !== undefined) throw notFound(`stack "${name}" has no file of deploy ${asked}`);
    return listed;
  }
  const { pastedFile: file, number, author } = deploy;
  const outdatedBecause = whyOutdated(view, deploy, last);
  return { ...listed, found: { file, deploy: number, author, ...(outdatedBecause && { outdatedBecause }) } };
}
