import type { Revision, Service } from '../../../lib/domain/objects.ts';
import { failedPrecondition, notFound } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import type { RollBackServiceRequest, ServiceResponse, ServiceRevision } from '../../../proto/messages.ts';
import { unpackSpec } from '../../../proto/packed-spec.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { findService, requireServiceVersion } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { courseOf } from './deploy-course.ts';
import { withEndedSlots } from './ended-slots.ts';
import { rollBackTo } from './rollback-rules.ts';
import { outcomeOf, outcomeOfVersion, revisionsOf } from './service-revisions.ts';

function requireRevisions(view: StoreView, service: Service): readonly Revision[] {
  requireAbility(view, 'revisions', 'service revisions');
  return revisionsOf(view, service);
}

function currentOutcome(view: StoreView, service: Service): ServiceRevision['outcome'] {
  const outcome = outcomeOf(view, service);
  const isPending = outcome === 'untried' || service.updateStatus?.state === 'updating';
  return isPending ? 'pending' : outcome;
}

/** Returns the revisions of a service without specifications, oldest first; the last one is current. */
export function listRevisions(view: StoreView, reference: string): readonly ServiceRevision[] {
  const service = findService(view, reference);
  const revisions = requireRevisions(view, service);
  return revisions.map((revision, index) => {
    const { number, askedAtMs, author, packedSpec, commit, build } = revision;
    const next = revisions[index + 1];
    const course = next === undefined ? courseOf(view, service, askedAtMs) : next.formerCourse;
    return {
      number,
      askedAtMs,
      author,
      current: next === undefined,
      outcome: next === undefined ? currentOutcome(view, service) : (next.formerOutcome ?? 'unknown'),
      image: mainContainerOf(unpackSpec(packedSpec).task).image,
      ...(commit === undefined ? {} : { commit }),
      ...(build && { build }),
      ...(course && { course }),
    };
  });
}

/** Returns a revision with its specification. Throws NOT_FOUND. */
export function getRevision(view: StoreView, reference: string, number: number): ServiceRevision {
  const service = findService(view, reference);
  const { name } = service.spec;
  const revisions = listRevisions(view, service.id);
  const summary = revisions.find((revision) => revision.number === number);
  const stored = requireRevisions(view, service).find((revision) => revision.number === number);
  if (summary !== undefined && stored !== undefined) {
    return { ...summary, spec: unpackSpec(stored.packedSpec) };
  }
  const first = revisions[0]?.number;
  const last = revisions.at(-1)?.number;
  const available = first === last ? `only ${last} exists` : `${first} to ${last} exist`;
  throw notFound(`service "${name}" has no revision ${number}: ${available}`, {
    help: `skep service history ${name} lists them`,
  });
}

/** Restores the specification of an earlier revision, using the rollback policy. */
export function rollBackServiceRule(
  view: StoreView,
  context: RuleContext,
  { reference, version, number, undoneFiles, endedSlots }: RollBackServiceRequest,
): Outcome<ServiceResponse> {
  const service = findService(view, reference);
  const { name } = service.spec;
  requireServiceVersion(view, service, version);
  const { spec = service.spec } = getRevision(view, service.id, number);
  if (isSameData(spec, service.spec)) {
    throw failedPrecondition(`service "${name}" already matches revision ${number}`, {
      help: `skep service history ${name} lists the other revisions`,
    });
  }
  // Revisions of earlier releases may have no result; rollbacks to them always were immediate.
  const outcome = outcomeOfVersion(view, service, spec.task) ?? 'ran';
  const restored = rollBackTo(view, context, service, { spec, outcome, isPrevious: false, undoneFiles });
  return withEndedSlots(view, context, restored, endedSlots);
}
