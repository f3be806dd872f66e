// What the lists say about services and stacks.

import { counted } from '../../../lib/text/units.ts';
import type { StackSummary } from '../../../proto/generated/skep.js';
import type { ProblemRow, ServiceRow, Setback, TaskRow } from '../../protocol.ts';
import { isUpdating, updateProgress } from './attention.ts';
import type { Tone } from './task-view.ts';

export interface Standing {
  readonly tone: Tone;
  readonly text: string;
}

const SETBACKS: Readonly<Record<Setback, string>> = {
  'before-failed': 'the command before the deploy failed',
  'after-failed': 'the command after the deploy failed',
  paused: 'update paused',
  withdrawn: 'update withdrawn',
  failed: 'the deploy failed',
  'kept-back': 'keeps its old version',
};

export function isJob({ mode }: ServiceRow): boolean {
  return mode.endsWith('job');
}

/** Returns what the number of tasks does not tell; undefined if there is nothing. */
export function standingOf(service: ServiceRow): Standing | undefined {
  const { setback, update, schedule, autoscale, desired } = service;
  if (update?.state === 'rollback_paused') return { tone: 'failed', text: 'rollback paused' };
  if (setback !== undefined) return { tone: 'failed', text: SETBACKS[setback] };
  if (isUpdating(service)) return { tone: 'starting', text: updateProgress(service) };
  if (schedule?.hasFailed) return { tone: 'failed', text: 'the last run failed' };
  const isAsleep = autoscale?.minReplicas === 0 && desired === 0;
  return isAsleep ? { tone: 'ended', text: 'asleep until the next request' } : undefined;
}

export function modeText({ mode, autoscale, schedule }: ServiceRow): string {
  if (schedule !== undefined) return mode === 'global-job' ? 'scheduled on each node' : 'scheduled';
  return autoscale === undefined ? mode : `autoscaled, ${autoscale.minReplicas} to ${autoscale.maxReplicas}`;
}

/** Returns the images that run, and the image of the last deploy if no task runs it. */
export function imagesOf({ image, running, outdated = 0, outdatedVersions = [] }: ServiceRow) {
  const old = outdatedVersions.map((version) => version.image);
  const inUse = [...new Set(old.length > 0 && outdated >= running ? old : [...old, image])];
  return { inUse, notRunning: inUse.includes(image) ? undefined : image };
}

/** Tells the versions of a service apart while it has two; empty otherwise. */
export function versionWord({ version }: TaskRow, { outdatedVersions }: Partial<ServiceRow> = {}): string {
  if (outdatedVersions === undefined) return '';
  if (outdatedVersions.some((old) => old.version === version)) return 'old';
  return outdatedVersions.every((old) => old.version < version) ? 'new' : '';
}

/** Returns everything that is true of a stack, the most serious first. Only a stack without any of it is `deployed`. */
export function stackStandings(
  { name, removing, waitsFor, repository }: StackSummary,
  services: readonly ServiceRow[],
  problems: readonly ProblemRow[],
): readonly Standing[] {
  if (removing) return [{ tone: 'stopping', text: `being removed${waitsFor && `: ${waitsFor}`}` }];
  const found: Standing[] = [];
  const add = (tone: Tone, text: string) => found.push({ tone, text });
  if (repository?.state === 'failed') {
    const commit = shortCommit(repository.failedCommit);
    add('failed', commit === '' ? 'the sync failed' : `commit ${commit} failed`);
  }
  for (const service of services) {
    const standing = standingOf(service);
    if (standing?.tone === 'failed') add('failed', `${service.name}: ${standing.text}`);
  }
  const short = services.filter(
    (one) => one.running + (one.completed ?? 0) < one.desired && !isJob(one) && !isUpdating(one),
  );
  if (short.length > 0) add('sick', `${counted(short.length, 'service')} with too few tasks`);
  if (repository?.suspended) add('waiting', 'suspended');
  if (repository?.state === 'out-of-sync') add('sick', 'differs from git');
  if (repository?.state === 'new') add('waiting', 'waits for its first commit');
  if (services.some(isUpdating)) add('starting', 'updating');
  const others = problems.filter(({ problem }) => problem.stack === name).length;
  if (found.length === 0 && others > 0) add('sick', counted(others, 'problem'));
  return found.length > 0 ? found : [{ tone: 'running', text: 'deployed' }];
}

export function shortCommit(commit: string): string {
  return commit.slice(0, 7);
}
