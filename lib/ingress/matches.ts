// Compares the requests that two matches stand for.

import type { WebCondition, WebMatch } from '../domain/objects.ts';
import { isSameData } from '../same-data.ts';
import { hostsCovering } from './priorities.ts';

export function siteOf({ host, path }: Pick<WebMatch, 'host' | 'path'>): string {
  return `${host || '*'}${path.replace(/\/$/, '')}`;
}

function coversPath(wide: WebMatch, narrow: WebMatch): boolean {
  if (wide.path === '' || (wide.path === '/' && wide.pathKind !== 'exact')) return true;
  if (wide.pathKind === 'prefix') return narrow.path.startsWith(wide.path);
  if (wide.pathKind === 'exact') return narrow.pathKind === 'exact' && narrow.path === wide.path;
  const isSame = narrow.path === wide.path && narrow.pathKind !== 'prefix';
  return isSame || narrow.path.startsWith(`${wide.path}/`);
}

/** Reports whether `wide` fits all requests that `narrow` fits. Conditions only count if both have them. */
export function covers(wide: WebMatch, narrow: WebMatch): boolean {
  return (
    wide.scheme === narrow.scheme &&
    hostsCovering(narrow.host).includes(wide.host) &&
    coversPath(wide, narrow) &&
    wide.conditions.every((condition) => narrow.conditions.some((other) => isSameData(condition, other)))
  );
}

/** Reports whether people would call both the same address, as with `PathPrefix(/admin)` and the domain's `/admin`. */
export function isSameAddress(one: WebMatch, other: WebMatch): boolean {
  return (
    one.scheme === other.scheme &&
    one.host === other.host &&
    siteOf(one) === siteOf(other) &&
    (one.pathKind === 'exact') === (other.pathKind === 'exact') &&
    isSameData(one.conditions, other.conditions)
  );
}

function excludesAll({ host, path, pathKind, conditions }: WebMatch, condition: WebCondition): boolean {
  const { subject, test, value, isNegated } = condition;
  if (!isNegated) return false;
  if (conditions.some((other) => isSameData(other, { ...condition, isNegated: false }))) return true;
  if (subject === 'path' && test === 'prefix') return path.startsWith(value);
  if (test !== 'equals') return false;
  return subject === 'host' ? host === value : subject === 'path' && pathKind === 'exact' && path === value;
}

/** So many conditions fit into a line of HAProxy's configuration. */
export const SAFE_CONDITIONS = 20;

/**
 * Returns the requests of `match` that `other` fits too, with the priority of `other`; undefined if there are certainly
 * none. With very many conditions, the result has more of the requests of `match`.
 */
export function commonRequests(match: WebMatch, other: WebMatch): WebMatch | undefined {
  const narrower = (contains: typeof covers) =>
    contains(other, match) ? match : contains(match, other) ? other : undefined;
  const ofHost = narrower((wide, narrow) => hostsCovering(narrow.host).includes(wide.host));
  const ofPath = narrower(coversPath);
  if (match.scheme !== other.scheme || ofHost === undefined || ofPath === undefined) return undefined;
  const added = other.conditions.filter((one) => !match.conditions.some((own) => isSameData(one, own)));
  const conditions = [...match.conditions, ...added];
  const common = { ...other, host: ofHost.host, path: ofPath.path, pathKind: ofPath.pathKind, conditions };
  if (conditions.some((condition) => excludesAll(common, condition))) return undefined;
  return conditions.length > SAFE_CONDITIONS ? { ...common, conditions: match.conditions } : common;
}
