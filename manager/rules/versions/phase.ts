import type { Release, Service } from '../../../lib/domain/objects.ts';
import { isHeldBack } from '../../../lib/services/deploy-commands.ts';
import { awaitsTrial, pauseReasonOf } from '../../../lib/services/previous-version.ts';
import { isReleasing } from '../../../lib/services/release.ts';

/** Where a service is on the way to its current version. manager/orchestrator/README.md has the transitions. */
export type Phase =
  /** No update is in progress. One begins if tasks are outdated. */
  | { readonly kind: 'steady' }
  /** The version waits for its turn in a deploy, or the command before the deploy is due or running. */
  | { readonly kind: 'preparing' }
  | { readonly kind: 'command-failed'; readonly reason: string }
  /** The version has to be tried, and its update has not begun. */
  | { readonly kind: 'awaiting-trial' }
  /** Two versions run side by side. */
  | { readonly kind: 'releasing'; readonly release: Release }
  /** The service has another version by now, which waits for the end of this release. */
  | { readonly kind: 'ending-release'; readonly release: Release }
  | { readonly kind: 'updating' }
  | { readonly kind: 'paused'; readonly reason: string }
  | { readonly kind: 'rolling-back' }
  | { readonly kind: 'rollback-paused' };

export function phaseOf(service: Service): Phase {
  const { release, deployment, updateStatus, specVersion } = service;
  if (release !== undefined && isReleasing(service)) {
    return { kind: release.newVersion === specVersion ? 'releasing' : 'ending-release', release };
  }
  const reason = pauseReasonOf(service);
  if (deployment?.phase === 'failed' || service.turn?.isStopped === true)
    return { kind: 'command-failed', reason: reason ?? 'update paused' };
  if (isHeldBack(service)) return { kind: 'preparing' };
  if (reason !== undefined) return { kind: 'paused', reason };
  if (updateStatus?.state === 'updating') return { kind: 'updating' };
  if (updateStatus?.state === 'rollback_started') return { kind: 'rolling-back' };
  if (updateStatus?.state === 'rollback_paused') return { kind: 'rollback-paused' };
  return { kind: awaitsTrial(service) ? 'awaiting-trial' : 'steady' };
}

/** A value for each phase. A new phase does not compile until every such table has it. */
export type ByPhase<Value> = Readonly<Record<Phase['kind'], Value>>;

/** Whether the managers are taking the service to its current version, without waiting for a user to repair it. */
const IS_UNDER_WAY: ByPhase<boolean> = {
  steady: false,
  preparing: true,
  'command-failed': false,
  'awaiting-trial': true,
  releasing: true,
  'ending-release': true,
  updating: true,
  paused: false,
  'rolling-back': true,
  'rollback-paused': false,
};

export function isUnderWay(service: Service): boolean {
  return IS_UNDER_WAY[phaseOf(service).kind];
}
