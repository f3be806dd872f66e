// Makes a deploy of the changes of a stack: gives its services their order, and keeps its removals for the end.

import type { Change, Deploy, DeployPart, Service } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isHeldBack } from '../../../lib/services/deploy-commands.ts';
import { awaitedParts, hasEnded } from '../../../lib/services/deploys.ts';
import { fileIdOf } from '../../../lib/services/file-versions.ts';
import { REFERENCES } from '../../../lib/services/references.ts';
import type { Draft } from '../../store/core/draft.ts';
import type { StoreView } from '../../store/store.ts';
import { checkWrite, withStoredDeploy } from '../check/check-write.ts';
import type { RuleContext } from '../rule.ts';
import { canRunBeside } from '../stacks/stack-domains.ts';
import { sortByDependencies } from '../stacks/stack-services.ts';
import { isUnproven } from '../versions/service-revisions.ts';
import { type DeployRequest, newDeploy } from './new-deploy.ts';
import { withTurns } from './order.ts';
import { closureWarnings, narrowedPredecessors } from './predecessors.ts';
import { withOldGuards } from './shared-guards.ts';
import { createStandings, isStable } from './standing.ts';
import { withInheritedSites } from './successors.ts';

export interface StackChange extends Omit<DeployRequest, 'serviceAfter'> {
  /** Has the stack as it will be after all removals. */
  readonly draft: Draft;
  /** The changes of the draft that are stored. They have passed the check. */
  readonly changes: readonly Change[];
  readonly removesAtOnce?: boolean;
}

/** Returns the IDs of the removed parts that can stay until the deploy has succeeded. */
function stayingIds(view: StoreView, { draft, changes, parts }: StackChange): ReadonlySet<string> {
  const specs = awaitedParts({ parts }).flatMap(({ id }) => draft.view.services.get(id)?.spec ?? []);
  const ids = changes.flatMap((change) => {
    if (change.kind === 'put' || change.objectKind === 'revision' || change.objectKind === 'task') return [];
    const service = view.services.get(change.id);
    return service === undefined || canRunBeside(view, service, specs) ? removedPartId(change) : [];
  });
  if (ids.length === 0) return new Set();
  const staying = new Set(ids);
  const [finding] = checkWrite(view, withoutRemovals(changes, staying), { writer: 'user' });
  return finding?.class === 'invalid' ? new Set() : staying;
}

function removedPartId({ objectKind, id }: Extract<Change, { readonly kind: 'remove' }>): string {
  return objectKind === 'secret' || objectKind === 'config' ? fileIdOf(id) : id;
}

function withoutRemovals(changes: readonly Change[], ids: ReadonlySet<string>): readonly Change[] {
  if (ids.size === 0) return changes;
  return changes.filter((change) => change.kind === 'put' || !ids.has(removedPartId(change)));
}

/** Replaces the services in the changes, and adds those that were not changed. */
function withServices(changes: readonly Change[], services: readonly Service[]): readonly Change[] {
  if (services.length === 0) return changes;
  const ids = new Set(services.map(({ id }) => id));
  return [
    ...changes.filter((change) => change.kind === 'remove' || !ids.has(change.object.id)),
    ...services.map((object): Change => ({ kind: 'put', object })),
  ];
}

/** Returns the new or waiting services that have the ports or the place of another one, by the ID of that one. */
function takersOf(
  view: StoreView,
  changes: readonly Change[],
  services: readonly Service[],
): ReadonlyMap<string, DeployPart['takers']> {
  const removed = changes.flatMap((change) =>
    change.kind === 'remove' ? (view.services.get(change.id) ?? []) : [],
  );
  const takers = new Map<string, DeployPart['takers']>();
  for (const service of services.filter((one) => isHeldBack(one) || !view.services.has(one.id))) {
    const { id, spec, turn } = service;
    const holders = (isHeldBack(service) ? spec.endpoint.ports : [])
      .map((port) => (port.publishedPort === 0 ? [] : view.servicesBy.onPort(port)))
      .filter((ofPort) => ofPort.every((holder) => holder.id !== id));
    const displaced = removed.filter((one) => !canRunBeside(view, one, [spec]));
    for (const giver of new Set([...holders.flat(), ...displaced])) {
      const { ids = [], ports = [], hasTurn = false } = takers.get(giver.id) ?? {};
      const held = new Set(REFERENCES.port(giver.spec));
      takers.set(giver.id, {
        ids: [...ids, id],
        ports: [...ports, ...REFERENCES.port(spec).filter((port) => held.has(port))],
        hasTurn: hasTurn || turn !== undefined,
      });
    }
  }
  return takers;
}

/** Reports whether `last` already answers a request that changes nothing. */
function isRepeated(last: Deploy, deploy: Deploy, isRunning: () => boolean): boolean {
  const wishesOf = (one: Deploy) =>
    awaitedParts(one).map(({ id, specVersion, refusal }) => [id, specVersion, refusal]);
  const prunedIds = ({ parts }: Deploy) => parts.flatMap(({ id, change }) => (change === 'pruned' ? id : []));
  if (last.scope !== 'stack' || deploy.action === 'rollback' || !isSameData(wishesOf(last), wishesOf(deploy)))
    return false;
  if (last.parts.some(({ lastLabels }) => lastLabels !== undefined)) return false;
  if (deploy.pastedFile !== undefined && !isSameData(last.pastedFile, deploy.pastedFile)) return false;
  if (hasEnded(last)) return last.state === 'succeeded' && last.warnings.length === 0 && isRunning();
  return (
    (last.rollbackOnFailure || !deploy.rollbackOnFailure) && isSameData(prunedIds(last), prunedIds(deploy))
  );
}

/** Returns all that the transaction stores, and the deploy that tells how it ends. */
export function asDeploy(
  view: StoreView,
  context: RuleContext,
  change: StackChange,
): { readonly changes: readonly Change[]; readonly deploy: Deploy } {
  const { draft, changes: all, removesAtOnce = false, ...request } = change;
  const { nowMs } = context;
  // Unlike the view of the draft, the changes have the ports that the allocator has yet to release.
  const written = new Map<string, Service>();
  for (const one of all)
    if (one.kind === 'put' && one.object.kind === 'service') written.set(one.object.id, one.object);
  const serviceAfter = (id: string) => written.get(id) ?? view.services.get(id);
  const asked = newDeploy(view, context, { ...request, serviceAfter });
  const awaited = new Map(awaitedParts(asked).map((part) => [part.id, part]));
  const standingOf = createStandings(draft.view, asked);
  const isDone = (part: DeployPart | undefined) =>
    part === undefined || (part.stoppedRoutes === undefined && isStable(standingOf(part), nowMs));
  const isRunning = () => [...awaited.values()].every((part) => part.change === 'unchanged' && isDone(part));
  const hasRemovals = !removesAtOnce && request.parts.some((part) => part.change === 'removed');
  const staying = hasRemovals && !isRunning() ? stayingIds(view, change) : new Set<string>();
  const parts = asked.parts.map(
    (part): DeployPart => (staying.has(part.id) ? { ...part, change: 'pruned' } : part),
  );
  const deploy = { ...asked, parts };
  const changes = withoutRemovals(all, staying);
  const last = view.deploysBy.ofStack(deploy.stack).at(-1);
  if (changes.length === 0 && last !== undefined && isRepeated(last, deploy, isRunning))
    return { changes, deploy: last };
  // Earlier versions have had their migrations.
  if (deploy.action === 'rollback') return { changes: withStoredDeploy(changes, deploy), deploy };
  const services = sortByDependencies([...awaited.keys()].flatMap((id) => serviceAfter(id) ?? []));
  const isUnfinished = ({ id }: Service) => !isDone(awaited.get(id));
  const hasOldCode = (service: Service) =>
    service.specVersion !== view.services.get(service.id)?.specVersion || isUnproven(service);
  const guarded = new Map(withOldGuards(view, services, hasOldCode).map((service) => [service.id, service]));
  const waiting = withTurns(
    { view, deployId: deploy.id, nowMs, isFirst: deploy.wayBack === 'first', isUnfinished },
    services.map((one) => guarded.get(one.id) ?? one),
  );
  const latest = new Map([...services, ...waiting].map((service) => [service.id, service]));
  const takersById = takersOf(view, changes, [...latest.values()]);
  const ordered = {
    ...deploy,
    parts: parts.map((part) => {
      const [held, last] = [guarded.get(part.id)?.spec.labels, serviceAfter(part.id)?.spec.labels];
      const takers = takersById.get(part.id);
      return {
        ...part,
        ...(held && last && { lastLabels: { held, asked: last } }),
        ...(takers && { takers }),
      };
    }),
  };
  const stored = withServices(withServices(changes, [...guarded.values()]), waiting);
  const heirs = withInheritedSites(view, stored, [
    ...new Map([...services, ...guarded.values(), ...waiting].map((one) => [one.id, one])).values(),
  ]);
  const inherited = withServices(stored, heirs);
  const narrowed = narrowedPredecessors(view, inherited, ordered);
  const whole = { ...ordered, warnings: closureWarnings(view, inherited, narrowed) };
  return { changes: withStoredDeploy(withServices(inherited, narrowed), whole), deploy: whole };
}
