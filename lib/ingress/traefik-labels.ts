// Sorts the Traefik labels of a service by router, service and middleware.

import type { Labels } from '../domain/objects.ts';
import { parseBoolean } from '../text/units.ts';

/** The name of the cookie for sticky sessions if the user specifies no name. */
export const DEFAULT_COOKIE = 'skep';

/** Labels without effect, and why. Without labels, it is another difference to Traefik. */
export interface IgnoredLabels {
  readonly labels: readonly string[];
  readonly reason: string;
}

/** The labels of one router, service or middleware, by the lowercase end of their key: `basicauth.users`. */
export type Options = ReadonlyMap<string, { readonly label: string; readonly value: string }>;
/** By lowercase name. */
export type Groups = ReadonlyMap<string, Options>;

export interface TraefikLabels {
  /** The value of `traefik.enable`; undefined if it is missing or neither true nor false. */
  readonly isEnabled: boolean | undefined;
  readonly routers: Groups;
  readonly services: Groups;
  readonly middlewares: Groups;
  /** Labels below `traefik.http.` that belong to none of these. Traefik then rejects all labels of the service. */
  readonly malformed: readonly string[];
  readonly ignored: readonly IgnoredLabels[];
}

export const NO_SUCH_SETTING = 'Skep has no such setting';

/** Settings that only matter to Traefik itself. */
const IRRELEVANT = /^traefik\.(?:docker|swarm)\.(?:network|lbswarm)$/i;
const HTTP = /^traefik\.http\.(routers|services|middlewares|serverstransports)\.([^.]+)\.(.+)$/i;

type Part = Map<string, Map<string, { label: string; value: string }>>;

function ignoredOf(label: string, value: string): readonly IgnoredLabels[] {
  if (label.toLowerCase() !== 'traefik.constraint-label')
    return [{ labels: [label], reason: NO_SUCH_SETTING }];
  const reason =
    'Skep serves these routers to everybody, whichever Traefik the label selects; set traefik.enable=false if they are internal';
  return /public/i.test(value) ? [] : [{ labels: [label], reason }];
}

function sortLabels(entries: readonly (readonly [string, string])[]): TraefikLabels {
  const parts: Record<string, Part> = { routers: new Map(), services: new Map(), middlewares: new Map() };
  const malformed: string[] = [];
  const ignored: IgnoredLabels[] = [];
  let isEnabled: boolean | undefined;
  for (const [label, value] of entries) {
    const [, kind = '', name = '', option = ''] = HTTP.exec(label.toLowerCase()) ?? [];
    const part = parts[kind];
    if (part !== undefined)
      part.set(name, (part.get(name) ?? new Map()).set(option, { label, value: value.trim() }));
    else if (/^traefik\.enable$/i.test(label)) isEnabled = parseBoolean(value.trim());
    else if (kind === '' && /^traefik\.http\./i.test(label)) malformed.push(label);
    else if (!IRRELEVANT.test(label)) ignored.push(...ignoredOf(label, value));
  }
  const { routers = new Map(), services = new Map(), middlewares = new Map() } = parts;
  return { isEnabled, routers, services, middlewares, malformed, ignored };
}

/** A cache, because the managers need the routes of all services often. Labels are never changed in place. */
const sorted = new WeakMap<Labels, TraefikLabels | null>();

/** Returns undefined if there are no Traefik labels, or if `traefik.enable` is false. */
export function traefikLabelsOf(labels: Labels): TraefikLabels | undefined {
  let found = sorted.get(labels);
  if (found === undefined) {
    const entries = Object.entries(labels).filter(([label]) => /^traefik\./i.test(label));
    found = entries.length === 0 ? null : sortLabels(entries.sort(([a], [b]) => (a < b ? -1 : 1)));
    sorted.set(labels, found);
  }
  return found === null || found.isEnabled === false ? undefined : found;
}

const definitions = new WeakMap<Labels, Groups>();

/** Returns the middlewares of the swarm, whose keys are those of labels without `traefik.http.middlewares.`. */
export function middlewaresOf(keys: Labels): Groups {
  const groups =
    definitions.get(keys) ??
    sortLabels(Object.entries(keys).map(([key, value]) => [`traefik.http.middlewares.${key}`, value]))
      .middlewares;
  definitions.set(keys, groups);
  return groups;
}

/** Returns the items of an option: separated by commas, or in keys with an index. */
export function listOf(options: Options, option: string): readonly string[] {
  const items = options.get(option)?.value.split(',') ?? [];
  for (let index = 0; options.has(`${option}[${index}]`); index++)
    items.push(options.get(`${option}[${index}]`)?.value ?? '');
  return items.map((item) => item.trim()).filter((item) => item !== '');
}

/** Splits `name@provider`. Traefik's providers for labels have an empty name here. */
export function referenceOf(text: string): { readonly name: string; readonly provider: string } {
  const [name = '', provider = ''] = text.trim().toLowerCase().split('@');
  return { name, provider: provider === 'swarm' || provider === 'docker' ? '' : provider };
}
