import type { Deploy, DeployPart, PastedFile } from '../domain/objects.ts';
import { MINUTE_MS } from '../text/units.ts';

export const DEPLOY_TIMEOUT_MS = 10 * MINUTE_MS;
/** A deploy stores its file on top of the limit of a log entry. */
export const MAX_PASTED_BYTES = 64 * 1_024;

export function pastedBytes({ text, variableNames }: PastedFile): number {
  return new TextEncoder().encode([text, ...variableNames].join('\n')).length;
}

export function hasEnded({ state }: Pick<Deploy, 'state'>): boolean {
  return state !== 'running' && state !== 'awaiting-promotion';
}

/** Returns the services that have to run for the deploy to succeed. */
export function awaitedParts({ parts }: Pick<Deploy, 'parts'>): readonly DeployPart[] {
  return parts.filter(
    ({ kind, change }) => kind === 'service' && change !== 'removed' && change !== 'pruned',
  );
}

/** Leaves out the services that a rollback only reports. They still belong to the deploy that changed them last. */
export function ownParts({ action, parts }: Pick<Deploy, 'action' | 'parts'>): readonly DeployPart[] {
  return action === 'rollback' ? parts.filter(({ refusal }) => refusal === undefined) : parts;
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
