// What a failed deploy gives back although nobody asked for a rollback: the ports, domains and room of other services.

import type { Deploy, DeployPart, ServiceSpec } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { holds } from '../../../lib/ingress/domain-moves.ts';
import { claimedAddresses } from '../../../lib/ingress/ingress.ts';
import { shortList } from '../../../lib/lists.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { awaitedParts } from '../../../lib/services/deploys.ts';
import { REFERENCES } from '../../../lib/services/references.ts';
import { unpackRecord } from '../../../proto/packed-spec.ts';
import { countedChanges } from '../../store/core/pending-entry.ts';
import type { StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { wayToHost } from '../services/ordinary-fields.ts';
import { canRunBeside } from '../stacks/stack-domains.ts';
import { undoRule } from './undo.ts';

interface Handover {
  readonly giver: DeployPart;
  /** The services that are taken back for it. */
  readonly takerIds: readonly string[];
  /** Why only a user may bring it back. */
  readonly obstacle?: string | undefined;
}

type DeployedPart = DeployPart & { readonly spec: ServiceSpec };

function reserves({ task }: ServiceSpec): boolean {
  return Object.values(task.reservations).some(Boolean);
}

/** Returns the new services that give way to a removed one; undefined if it has no reason to return. */
function takersOf(
  view: StoreView,
  deployed: readonly DeployedPart[],
  { id, spec }: DeployedPart,
): readonly DeployedPart[] | undefined {
  const [stored, addresses] = [view.services.get(id), claimedAddresses(spec)];
  const created = deployed.filter(({ change }) => change === 'created');
  const successors = created.filter((part) =>
    claimedAddresses(part.spec).some((one) => addresses.includes(one)),
  );
  // A timeout names no cause.
  const hasCause = deployed.some(({ isCause }) => isCause);
  if (successors.some(({ isCause, result }) => (hasCause ? isCause : result !== 'new')))
    return addresses.every((address) => holds(stored, address)) ? undefined : successors;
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

function obstacleOf(view: StoreView, spec: ServiceSpec, takers: readonly DeployedPart[]): string | undefined {
  // While it was gone, a deployer could change its files and images.
  const special = wayToHost(view, spec.task);
  if (special !== undefined) return `it has ${special}`;
  const used = takers.flatMap((taker) => REFERENCES.volume(taker.spec));
  const volume = REFERENCES.volume(spec).find((one) => used.includes(one));
  return volume && `its successor may have changed the volume ${volume}`;
}

function handoversOf(view: StoreView, failed: Deploy): readonly Handover[] {
  const { id, parts, state, action, packedRecord } = failed;
  const records = state === 'failed' && action === 'deploy' ? unpackRecord(packedRecord).services : [];
  const deployed = awaitedParts(failed).flatMap((part) => {
    const service = view.services.get(part.id);
    return service === undefined ? [] : { ...part, spec: service.spec };
  });
  return parts.flatMap((giver): Handover[] => {
    const { takerId = '', kind, change, name } = giver;
    if (view.services.get(takerId)?.turn?.deployId === id) return [{ giver, takerIds: [takerId] }];
    if (kind !== 'service' || change !== 'removed') return [];
    const spec = records.find((record) => record.name === name)?.before;
    const takers = spec && takersOf(view, deployed, { ...giver, spec });
    if (spec === undefined || takers === undefined) return [];
    return [{ giver, takerIds: takers.map((taker) => taker.id), obstacle: obstacleOf(view, spec, takers) }];
  });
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
  try {
    const { changes } = undoRule(view, { ...context, author: 'automatic rollback' }, undo);
    const parts = failed.parts.map((part) =>
      givers.includes(part) && part.change === 'removed' ? { ...part, result: 'old' as const } : part,
    );
    return {
      changes: countedChanges(changes),
      result: { ...saying(`${subject} gets back what it gave to one that has failed or not begun`), parts },
    };
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    return {
      changes: [],
      result: saying(`${subject} cannot get back what it gave to another: ${thrown.message}`),
    };
  }
}
