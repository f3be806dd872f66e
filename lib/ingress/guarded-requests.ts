// The handovers by which Skep decides whether a change lets somebody in.

import type { WebCondition } from '../domain/objects.ts';
import {
  type Candidate,
  candidatesOf,
  changedHandovers,
  type Handover,
  onlyRedirects,
} from './changed-requests.ts';
import { isProtected } from './guards.ts';
import { commonRequests, covers } from './matches.ts';
import type { RouteTable } from './route-table.ts';

type Comparison = ReturnType<typeof changedHandovers>;

const MAX_ROUGH_PAIRS = 1_000_000;

/** Returns the candidates by service and match. Of equal ones, only the first gets requests. */
function byMatch(table: RouteTable): ReadonlyMap<string, Candidate> {
  const all = [...candidatesOf(table).values()].flat().reverse();
  return new Map(all.map((one) => [JSON.stringify([one.serviceId, one.match]), one]));
}

/** Pairs each protected match with all that could get its requests. One that stays can only lose them to a new one. */
function roughHandovers(from: RouteTable, to: RouteTable): Comparison {
  const [earlier, later] = [byMatch(from), byMatch(to)];
  const added = [...later].flatMap(([key, candidate]) => (earlier.has(key) ? [] : candidate));
  const handovers: Handover[] = [];
  let pairs = 0;
  for (const [key, before] of earlier) {
    if (!isProtected(before.route)) continue;
    const same = later.get(key);
    pairs += same === undefined ? later.size : added.length;
    if (pairs > MAX_ROUGH_PAIRS) return { handovers, isWhole: false };
    const takers =
      same === undefined
        ? later.values()
        : [same, ...added.filter(({ match }) => match.priority >= before.match.priority)];
    for (const after of takers) {
      if (after.match.scheme === 'http' && onlyRedirects(after.route)) continue;
      const common = commonRequests(before.match, after.match);
      if (common !== undefined) handovers.push({ host: common.host, path: common.path, before, after });
    }
  }
  return { handovers, isWhole: true };
}

function namesClients({ subject, isNegated }: WebCondition): boolean {
  return subject === 'client' && !isNegated;
}

/** Turns `ClientIP` in a rule into an allow list, unless the service has a route for all other clients there. */
function withClientsAsGuard(candidate: Candidate): Candidate {
  const { service, route } = candidate;
  if (!candidate.match.conditions.some(namesClients)) return candidate;
  const forAll = (one: Candidate['match']) => ({
    ...one,
    conditions: one.conditions.filter((condition) => !namesClients(condition)),
  });
  const match = forAll(candidate.match);
  const lists = service.web.routes
    .flatMap(({ matches }) => matches.filter((other) => covers(forAll(other), match)))
    .map(({ conditions }) => conditions.filter(namesClients).map(({ value }) => value));
  if (lists.some((list) => list.length === 0)) return candidate;
  const steps = [{ allow: { blocks: [...new Set(lists.flat())] } }, ...route.steps];
  return { ...candidate, match, route: { ...route, steps } };
}

/** Like {@link changedHandovers}, but among very many routes it names more handovers of protected ones, not fewer. */
export function guardedHandovers(from: RouteTable, to: RouteTable): Comparison {
  const exact = changedHandovers(from, to);
  const { handovers, isWhole } = exact.isWhole ? exact : roughHandovers(from, to);
  const known = new Map<Candidate, Candidate>();
  const guarded = (candidate: Candidate) => {
    const result = known.get(candidate) ?? withClientsAsGuard(candidate);
    known.set(candidate, result);
    return result;
  };
  return {
    // Another service already got the requests of all other clients.
    handovers: handovers.map((one) =>
      one.before.serviceId === one.after.serviceId
        ? { ...one, before: guarded(one.before), after: guarded(one.after) }
        : one,
    ),
    isWhole,
  };
}
