// What a caller, or the channel of a stack, learns about a problem.

import { isLimited, may, seesEverything } from '../../../../lib/access/rights.ts';
import type { AlertChannel, Problem } from '../../../../lib/domain/objects.ts';
import { hasPermission } from '../../../../proto/gate.ts';
import type { Caller } from '../../../../proto/messages.ts';
import { seesService } from '../../../access/core/visible.ts';
import type { StoreView } from '../../../store/store.ts';

type Kinds = readonly Problem['kind'][];

/** Problems of objects that only admins can list. Their causes may name accounts, storages and repositories. */
const OF_ADMINS: Kinds = ['access-expires', 'channel-failed', 'no-backup', 'state-exposed'];
const CAUSE_FOR_ADMINS: Kinds = ['backup-failed', 'verify-failed', 'restore-failed'];
const OF_NODES: Kinds = [
  'node-lost',
  'node-behind',
  'node-copied',
  'wrong-clock',
  'link-broken',
  'quorum-at-risk',
  'disk-full',
  'disk-failed',
];
/** Problems whose next command needs more than the right to see them. */
const NEXT_FOR_ADMINS: Kinds = [
  'volume-lost',
  'volume-outdated',
  'verify-failed',
  'backup-empty',
  'backup-failed',
  'backup-overdue',
  'certificate-expires',
  'restore-failed',
  'rehearsal',
];
const NEXT_ON_NODE: Kinds = [
  'node-lost',
  'node-behind',
  'node-copied',
  'wrong-clock',
  'link-broken',
  'disk-full',
  'disk-failed',
];
const NEXT_FOR_DEPLOYERS: Kinds = ['out-of-memory', 'awaits-promotion', 'commit-failed', 'task-silent'];

/** A stored alert, also one of 0.4.0, lists objects of any stack after these words of its cause. */
export const AFFECTS = 'it affects';
const EFFECTS = new RegExp(`(^|; )${AFFECTS} .*`);

/** Returns who can take the next step, if the caller cannot. */
function whoCanAct(
  caller: Caller,
  { kind, stack }: Problem,
  service: string | undefined,
): string | undefined {
  if (NEXT_FOR_ADMINS.includes(kind)) return 'an admin';
  if (NEXT_ON_NODE.includes(kind) && isLimited(caller)) return 'an operator of the swarm';
  const mayDeploy = may(caller, 'deploy', { stack: stack || undefined, service });
  return NEXT_FOR_DEPLOYERS.includes(kind) && !mayDeploy ? 'a deployer' : undefined;
}

/** Returns the problem as the caller may see it; nothing if not at all. */
export function visibleProblem(view: StoreView, caller: Caller, problem: Problem): readonly Problem[] {
  const { kind, stack, serviceId } = problem;
  if (hasPermission(caller, 'administer')) return [problem];
  const service = view.services.get(serviceId ?? '');
  const sees =
    seesEverything(caller) ||
    OF_NODES.includes(kind) ||
    (service === undefined
      ? stack !== '' && may(caller, 'view', { stack })
      : seesService(view, caller, service));
  if (!sees || OF_ADMINS.includes(kind)) return [];
  const isHidden =
    CAUSE_FOR_ADMINS.includes(kind) ||
    (kind === 'commit-failed' && !may(caller, 'deploy', { stack })) ||
    // The reason may name a service or volume of another stack.
    ((kind === 'route-not-served' || kind === 'disk-full') && !seesEverything(caller));
  const other = whoCanAct(caller, problem, service?.spec.name);
  const help = other === undefined ? problem.help : `tell ${other}, who can act on it`;
  const cause = seesEverything(caller) ? problem.cause : problem.cause.replace(EFFECTS, '');
  return [{ ...problem, help, cause: isHidden ? '' : cause }];
}

export function needsAdmin({ kind }: Pick<Problem, 'kind'>): boolean {
  return NEXT_FOR_ADMINS.includes(kind);
}

/** The channel of some stacks learns no more than their deployer. */
export function problemForChannel(
  view: StoreView,
  { name, filter }: AlertChannel,
  problem: Problem,
): Problem {
  if (filter === undefined || filter.stacks.length === 0) return problem;
  const items = filter.stacks.map((stack) => ({ role: 'deployer', stack }) as const);
  const [shown] = visibleProblem(view, { kind: 'user', name, nodeId: '', rights: { items } }, problem);
  return shown ?? { ...problem, cause: '', help: 'skep alert ls' };
}
