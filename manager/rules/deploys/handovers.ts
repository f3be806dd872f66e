// What a failed deploy gives back although nobody asked for a rollback: the ports, domains and room of other services.

import type {
  Deploy,
  DeployPart,
  RecordedService,
  Service,
  ServiceSpec,
} from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { holds } from '../../../lib/ingress/domain-moves.ts';
import { claimedAddresses } from '../../../lib/ingress/ingress.ts';
import { shortList } from '../../../lib/lists.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { awaitedParts } from '../../../lib/services/deploys.ts';
import { unpackRecord } from '../../../proto/packed-spec.ts';
import { countedChanges } from '../../store/core/pending-entry.ts';
import type { StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { wayToHost } from '../services/ordinary-fields.ts';
import { canRunBeside } from '../stacks/stack-domains.ts';
import { fitsInEntry, storageOf } from './automatic-rollback.ts';
import { MAX_SHOWN_SERVICES } from './history.ts';
import { undoRule } from './undo.ts';

interface Handover {
  readonly giver: DeployPart;
  /** The services that are taken back for it. */
  readonly takerIds: readonly string[];
  /** Why only a user may bring it back. */
  readonly obstacle?: string | undefined;
}

interface DeployedPart extends DeployPart {
  readonly spec: ServiceSpec;
  readonly missedTurn: boolean;
  /** False if no task or command of the new version can have run. */
  readonly hasBegun: boolean;
  readonly record: RecordedService | undefined;
}

function onlyWaits(view: StoreView, { id, deployment }: Service): boolean {
  if (deployment !== undefined && deployment.phase !== 'before') return false;
  return [id, deployment?.jobId ?? id]
    .flatMap((one) => view.tasksOfService(one))
    .every(({ desiredState, restarts }) => desiredState === 'READY' && !restarts?.count);
}

function reserves({ task }: ServiceSpec): boolean {
  return Object.values(task.reservations).some(Boolean);
}

/** Returns the services that give way to a removed one; undefined if it has no reason to return. */
function takersOf(
  view: StoreView,
  deployed: readonly DeployedPart[],
  { id, takers }: DeployPart,
  spec: ServiceSpec,
  yielding: ReadonlySet<string>,
): readonly DeployedPart[] | undefined {
  const [stored, addresses] = [view.services.get(id), claimedAddresses(spec)];
  const created = deployed.filter(({ change }) => change === 'created');
  const successors = deployed.filter((part) =>
    takers?.ids.includes(part.id)
      ? part.change === 'created' || part.missedTurn
      : part.change === 'created' && claimedAddresses(part.spec).some((one) => addresses.includes(one)),
  );
  // A timeout names no cause.
  const hasCause = deployed.some(({ isCause }) => isCause);
  if (
    successors.some((part) => yielding.has(part.id)) ||
    successors.some(({ hasBegun, isCause, result }) => !hasBegun || (hasCause ? isCause : result !== 'new'))
  ) {
    const hasAll = takers === undefined && addresses.every((address) => holds(stored, address));
    return hasAll ? undefined : successors;
  }
  // Before all services run, such a service is only removed for its room.
  const isEarly = stored === undefined && reserves(spec) && deployed.some(({ result }) => result !== 'new');
  if (
    !isEarly ||
    !canRunBeside(
      view,
      { spec },
      deployed.map((part) => part.spec),
    )
  )
    return undefined;
  return created.filter(
    (part) => part.result !== 'new' && reserves(part.spec) && jobOf(part.spec) === undefined,
  );
}

function obstacleOf(
  view: StoreView,
  deployed: readonly DeployedPart[],
  { id, takers }: DeployPart,
  spec: ServiceSpec,
): string | undefined {
  // While it was gone, a deployer could change its files and images.
  const special = takers?.hasTurn || view.services.has(id) ? undefined : wayToHost(view, spec.task);
  if (special !== undefined) return `it has ${special}`;
  for (const { name, hasBegun, record, spec: current } of deployed) {
    if (!hasBegun || record === undefined) continue;
    const [before, after] = [storageOf(record.before), [record.after, current].flatMap(storageOf)];
    const source = storageOf(spec).find((one) => after.includes(one) && !before.includes(one));
    if (source !== undefined) return `service ${name} may have changed its data in ${source}`;
  }
  return undefined;
}

/** `yielding` has the services that are taken back for one giver, so that their other givers have to return too. */
function handoversOf(
  view: StoreView,
  failed: Deploy,
  yielding: ReadonlySet<string> = new Set(),
): readonly Handover[] {
  const { id, parts, state, action, packedRecord } = failed;
  const records = action === 'deploy' ? unpackRecord(packedRecord).services : [];
  const recordOf = ({ name }: DeployPart) => records.find((record) => record.name === name);
  const deployed = awaitedParts(failed).flatMap((part): DeployedPart[] => {
    const service = view.services.get(part.id);
    if (service === undefined) return [];
    const missedTurn = service.turn?.deployId === id;
    const isWaiting = part.change === 'created' && part.result === 'changing' && onlyWaits(view, service);
    return [
      {
        ...part,
        spec: service.spec,
        missedTurn,
        hasBegun: !missedTurn && !isWaiting,
        record: recordOf(part),
      },
    ];
  });
  const handovers = parts.flatMap((giver): Handover[] => {
    const spec = giver.kind === 'service' && giver.change === 'removed' ? recordOf(giver)?.before : undefined;
    if (spec === undefined) {
      const takerIds =
        giver.takers?.ids.filter(
          (one) => yielding.has(one) || view.services.get(one)?.turn?.deployId === id,
        ) ?? [];
      return takerIds.length === 0 ? [] : [{ giver, takerIds }];
    }
    // What has begun in a replaced deploy may still succeed.
    const candidates = state === 'failed' ? deployed : deployed.filter(({ missedTurn }) => missedTurn);
    const takerIds = takersOf(view, candidates, giver, spec, yielding)?.map((taker) => taker.id);
    if (takerIds === undefined || (state !== 'failed' && takerIds.length === 0)) return [];
    return [{ giver, takerIds, obstacle: obstacleOf(view, deployed, giver, spec) }];
  });
  const all = new Set([
    ...yielding,
    ...handovers.flatMap(({ takerIds, obstacle }) => (obstacle === undefined ? takerIds : [])),
  ]);
  if (all.size > yielding.size) return handoversOf(view, failed, all);
  return withSharedObstacles(
    handovers,
    deployed.filter(({ hasBegun, isCause }) => hasBegun && !isCause),
  );
}

/** A service that works in place of one which cannot return stays, so its other givers cannot return either. */
function withSharedObstacles(
  handovers: readonly Handover[],
  working: readonly DeployedPart[],
): readonly Handover[] {
  const needed = handovers.flatMap(({ takerIds, obstacle }) => (obstacle === undefined ? [] : takerIds));
  const next = handovers.map((handover) => {
    const taker = working.find(({ id }) => needed.includes(id) && handover.takerIds.includes(id));
    if (taker === undefined || handover.obstacle !== undefined) return handover;
    return { ...handover, obstacle: `service ${taker.name} also replaces one that cannot return` };
  });
  return next.every((one, at) => one === handovers[at]) ? handovers : withSharedObstacles(next, working);
}

/** Undoes only the handovers to services that have missed their turn or failed. The rest of the failed deploy stays. */
export function returnHandovers(view: StoreView, context: RuleContext, failed: Deploy): Outcome<Deploy> {
  const all = failed.wayBack === 'recorded' ? handoversOf(view, failed) : [];
  const obstacles = all.flatMap(({ giver, obstacle }) =>
    obstacle === undefined ? [] : `service ${giver.name} only returns with skep stack rollback: ${obstacle}`,
  );
  const saying = (...said: readonly string[]) => ({
    ...failed,
    warnings: [...failed.warnings, ...obstacles, ...said],
  });
  const handovers = all.filter(({ obstacle }) => obstacle === undefined);
  if (handovers.length === 0) return { changes: [], result: saying() };
  const givers = handovers.map(({ giver }) => giver);
  const ids = new Set(handovers.flatMap(({ giver, takerIds }) => [giver.id, ...takerIds]));
  const others = failed.parts.filter(({ kind, id }) => kind === 'service' && !ids.has(id));
  const skipped = new Map(others.map(({ name }) => [name.toLowerCase(), undefined]));
  const undo = {
    last: failed,
    undone: [failed],
    returnsTo: failed.number - 1,
    isAutomatic: true,
    skipped,
    keepsVersions: true,
  };
  const subject = `service ${shortList(givers.map(({ name }) => name))}`;
  const staying = (reason: string) => ({
    changes: [],
    result: saying(`${subject} cannot get back what it gave to another: ${reason}`),
  });
  try {
    const { changes, result } = undoRule(view, { ...context, author: 'automatic rollback' }, undo);
    if (!fitsInEntry(view, changes)) return staying('the deploy is too large');
    const warnings = result.warnings.slice(0, MAX_SHOWN_SERVICES);
    const parts = failed.parts.map((part) =>
      givers.includes(part) && part.change === 'removed' ? { ...part, result: 'old' as const } : part,
    );
    return {
      changes: countedChanges(changes),
      result: {
        ...saying(`${subject} gets back what it gave to one that has failed or not begun`, ...warnings),
        parts,
      },
    };
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    return staying(thrown.message);
  }
}
