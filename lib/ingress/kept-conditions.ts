// A new condition in a rule may be meant to keep clients out, so a route of the previous version gets it too.

import type { WebCondition, WebMatch, WebRoute } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { admitsMore } from './guards.ts';
import { covers, SAFE_CONDITIONS } from './matches.ts';

/** The alternatives of several rules multiply. The requests of further ones are not served. */
const MAX_ALTERNATIVES = 64;

interface RuleChange {
  readonly current: readonly WebRoute[];
  /** The matches that only the new version has. */
  readonly added: readonly WebMatch[];
  /** The matches that only the previous version has. */
  readonly dropped: readonly WebMatch[];
}

/** Returns what a condition of `from` may mean at the address of `to`; undefined if that is unknown. */
function carried(condition: WebCondition, from: WebMatch, to: WebMatch): readonly WebCondition[] | undefined {
  const { subject, test, value } = condition;
  if (subject === 'host' && from.host !== to.host) return undefined;
  if (subject !== 'path' || from.path === to.path) return [condition];
  if (test === 'pattern' || !value.startsWith(from.path)) return undefined;
  const [before = '', after = ''] = [from, to].map(({ path }) => path.replace(/\/$/, ''));
  return [{ ...condition, value: `${after}${value.slice(before.length)}` }, condition];
}

function withConditionsOf(model: WebMatch, match: WebMatch): WebMatch | undefined {
  const isMissing = (condition: WebCondition) => !match.conditions.some((own) => isSameData(own, condition));
  const missing = model.conditions.filter(isMissing).flatMap((one) => carried(one, model, match));
  if (missing.length === 0) return match;
  if (!missing.every((one) => one !== undefined)) return undefined;
  const conditions = [...match.conditions, ...missing.filter(isMissing)];
  return conditions.length > SAFE_CONDITIONS ? undefined : { ...match, conditions };
}

/** Returns the matches by which the visitors of `kept` reach the address of `match` in the new version. */
function alternativesOf(match: WebMatch, kept: WebRoute, current: readonly WebRoute[]): readonly WebMatch[] {
  return current
    .filter(
      (route) => route.matches.includes(match) || (route.target !== undefined && !admitsMore(route, kept)),
    )
    .flatMap(({ matches }) => matches.filter((other) => covers({ ...other, conditions: [] }, match)));
}

/** Returns the matches that may continue a dropped one. If its path is still there, those of the other paths do not. */
function successorsOf(match: WebMatch, { added, dropped }: RuleChange): readonly WebMatch[] {
  if (!added.some(({ path }) => path === match.path)) return added;
  return added.filter(({ path }) => path === match.path || dropped.every((other) => other.path !== path));
}

/** Limits a route of the previous version to the requests that the conditions of the new one let through. */
export function withNewConditions(kept: WebRoute, change: RuleChange): WebRoute {
  if (kept.target === undefined) return kept;
  const narrow = (matches: readonly WebMatch[], successor: WebMatch): readonly WebMatch[] => {
    if (successor.conditions.length === 0) return matches;
    const alternatives = alternativesOf(successor, kept, change.current);
    return matches
      .flatMap((match) => {
        const narrowed = alternatives.flatMap((model) => withConditionsOf(model, match) ?? []);
        return narrowed.includes(match) ? match : narrowed;
      })
      .slice(0, MAX_ALTERNATIVES);
  };
  return {
    ...kept,
    matches: kept.matches.flatMap((match) => successorsOf(match, change).reduce(narrow, [match])),
  };
}
