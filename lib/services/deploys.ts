import type { Deploy, DeployPart } from '../domain/objects.ts';

export function hasEnded({ state }: Pick<Deploy, 'state'>): boolean {
  return state !== 'running' && state !== 'awaiting-promotion';
}

/** Returns the services that have to run for the deploy to succeed. */
export function awaitedParts({ parts }: Pick<Deploy, 'parts'>): readonly DeployPart[] {
  return parts.filter(
    ({ kind, change }) => kind === 'service' && change !== 'removed' && change !== 'pruned',
  );
}

export function hasChanges({ parts }: Pick<Deploy, 'parts'>): boolean {
  return parts.some(({ change }) => change !== 'unchanged');
}

export function isRemoval({ scope, parts }: Pick<Deploy, 'scope' | 'parts'>): boolean {
  return scope === 'service' && parts.length === 1 && parts[0]?.change === 'removed';
}

export function isSameRun(one: Pick<Deploy, 'runId'>, other: Pick<Deploy, 'runId'>): boolean {
  return one.runId !== undefined && one.runId === other.runId;
}
