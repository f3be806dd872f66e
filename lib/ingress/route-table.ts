// The routes of all services. They depend on each other, because a router can use the middlewares of another service.

import type {
  BoundName,
  IngressSpec,
  ServiceSpec,
  WebMatch,
  WebRoute,
  WebRoutes,
} from '../domain/objects.ts';
import { tryOr } from '../errors.ts';
import { shortList } from '../lists.ts';
import { isSameData } from '../same-data.ts';
import { claimOf } from './domain.ts';
import { GUARDS, withGuardsOf } from './guards.ts';
import { hasOwnDomains, isWebService, usesLabels } from './ingress.ts';
import type { WebService } from './named-services.ts';
import { ownRoutes, redirectRoutes, type StepResolver, withOwnSettings } from './own-routes.ts';
import { type RankedRoute, rankAmong } from './priorities.ts';
import { createContexts, type Lookup, recording } from './references.ts';
import { type IgnoredLabels, listOf, traefikLabelsOf } from './traefik-labels.ts';
import {
  type LabelledRoute,
  labelledRoutes,
  type RouterContext,
  stepsOfMiddlewares,
  swarmFirst,
} from './traefik-routers.ts';

export type { WebService };

export interface ServiceRoutes {
  readonly name: string;
  readonly web: WebRoutes;
  /** The rules of the routes that come from labels, by the name of the route. */
  readonly rules: ReadonlyMap<string, string>;
  readonly ignored: readonly IgnoredLabels[];
  /** The matches of the previous version, as long as its tasks may answer. */
  readonly provenMatches?: readonly WebMatch[];
}

/** By the ID of the service. */
export type RouteTable = ReadonlyMap<string, ServiceRoutes>;

type DraftRoute = RankedRoute & Partial<Pick<LabelledRoute, 'rule' | 'serviceId'>>;

/** The routes that a service defines, before they are ranked among all others. */
interface Draft {
  readonly routes: readonly DraftRoute[];
  readonly ignored: readonly IgnoredLabels[];
}

function resolverOf({ labels }: ServiceSpec, context: RouterContext): StepResolver {
  return {
    middleware: (name) => stepsOfMiddlewares([swarmFirst(name, context)], traefikLabelsOf(labels), context),
    login: ({ address, responseHeaders }) => ({
      login: { ...context.loginAt(address), requestHeaders: [], responseHeaders, cookies: [] },
    }),
  };
}

function withFlags(route: DraftRoute, spec: ServiceSpec, context: RouterContext): DraftRoute {
  const { ingress, name } = spec;
  if (ingress === undefined) return route;
  const { target: _, ...others } = route;
  return { ...others, ...withOwnSettings(route, name, ingress, resolverOf(spec, context)) };
}

/** Gives a domain that was added to those of the labels their protection, because it leads to the same pages. */
function guardedLike(labelled: readonly DraftRoute[], route: DraftRoute): DraftRoute {
  if (route.target === undefined) return route;
  const refuse = (refusal: string) => ({ name: route.name, matches: route.matches, steps: [], refusal });
  const refused = labelled.find(({ refusal }) => refusal !== undefined);
  if (refused !== undefined)
    return refuse(`it would lack the protection of the router ${refused.name}, which is not served`);
  const lacked = GUARDS.filter((kind) => route.steps.every((step) => step[kind] === undefined));
  const served = labelled.filter(({ target }) => target !== undefined);
  const [first = [], ...others] = served.map((other) =>
    other.steps.filter((step) => lacked.some((kind) => step[kind] !== undefined)),
  );
  if (others.some((guards) => !isSameData(guards, first)))
    return refuse(
      `the routers ${shortList(served.map(({ name }) => name))} protect the service in different ways`,
    );
  const https = first.some(({ allow }) => allow === undefined)
    ? [{ https: { status: 308, needsCertificate: false } }]
    : [];
  return { ...route, steps: [...https, ...withGuardsOf(served[0] ?? route, lacked, route).steps] };
}

function ownDrafts(spec: ServiceSpec, context: RouterContext): readonly DraftRoute[] {
  const { name, ingress } = spec;
  if (ingress === undefined || !hasOwnDomains(spec)) return [];
  const ranked = new Set(
    ingress.routes.filter(({ priority, move }) => priority !== undefined || move !== undefined).map(claimOf),
  );
  return ownRoutes(name, ingress, resolverOf(spec, context)).map((route) => ({
    ...route,
    matches: route.matches.map((match) => ({
      ...match,
      isOwn: true,
      ...(ranked.has(route.name) ? {} : { isDefault: true }),
    })),
  }));
}

function draftOf(spec: ServiceSpec, context: RouterContext): Draft {
  const own = ownDrafts(spec, context);
  const labels = usesLabels(spec) ? traefikLabelsOf(spec.labels) : undefined;
  if (labels === undefined) return { routes: own, ignored: [] };
  const { routes, ignored } = labelledRoutes(labels, context);
  const labelled = routes.map((route) => withFlags(route, spec, context));
  const firstHost = labelled.find(({ target }) => target !== undefined)?.matches[0]?.host || undefined;
  const redirects =
    own.length > 0 || spec.ingress === undefined ? [] : redirectRoutes(spec.ingress, firstHost);
  return {
    routes: [...own.map((route) => guardedLike(labelled, route)), ...labelled, ...redirects],
    ignored,
  };
}

const NAMING_OPTIONS = ['chain.middlewares', 'forwardauth.address', 'errors.service'];

/** Returns a function that lists where the routes of a service find what they name. */
export function createNameFinder(
  all: Iterable<WebService>,
  settings: IngressSpec | undefined,
): (service: WebService) => readonly BoundName[] {
  const contextOf = createContexts(
    [...all].filter(({ spec }) => isWebService(spec)),
    settings,
  );
  return (service) => {
    const names = new Map<string, BoundName>();
    const context = contextOf(service, (name) => names.set(JSON.stringify(name), name));
    const { routes } = currentDraft(service.spec, context, settings);
    const labels = traefikLabelsOf(service.spec.labels);
    const { middlewares, login } = service.spec.ingress ?? {};
    // A route ends at its first fault, and the routers that use these names may be in other services.
    const faulty = routes.some(({ refusal }) => refusal !== undefined) ? labels?.routers.values() : undefined;
    const references = new Set([
      ...[...(labels?.middlewares ?? [])].flatMap(([name, options]) =>
        NAMING_OPTIONS.some((option) => listOf(options, option).length > 0) ? name : [],
      ),
      ...[...(faulty ?? [])].flatMap((router) => listOf(router, 'middlewares')),
      ...(middlewares?.items ?? []).map((name) => swarmFirst(name, context)),
    ]);
    for (const name of references) tryOr(() => stepsOfMiddlewares([name], labels, context), []);
    if (login !== undefined) tryOr(() => context.loginAt(login), undefined);
    return [...names.values()];
  };
}

interface KnownDraft {
  readonly settings: IngressSpec | undefined;
  readonly lookups: readonly Lookup[];
  readonly draft: Draft;
}

/** A cache, because the leader needs the table after each change. Specifications are never changed in place. */
const drafts = new WeakMap<ServiceSpec, KnownDraft>();

function currentDraft(spec: ServiceSpec, context: RouterContext, settings: IngressSpec | undefined): Draft {
  const known = drafts.get(spec);
  if (known !== undefined && known.settings === settings && known.lookups.every((isSame) => isSame(context)))
    return known.draft;
  const lookups: Lookup[] = [];
  const draft = draftOf(spec, recording(context, lookups));
  drafts.set(spec, { settings, lookups, draft });
  return draft;
}

function draftsOf(services: readonly WebService[], settings: IngressSpec | undefined): Map<string, Draft> {
  const contextOf = createContexts(services, settings);
  const byId = new Map(services.map((one) => [one.id, currentDraft(one.spec, contextOf(one), settings)]));
  // A route belongs to the service whose tasks get its requests.
  for (const { id, spec } of services) {
    for (const route of byId.get(id)?.routes ?? []) {
      const owner =
        route.serviceId === undefined ? undefined : services.find((other) => other.id === route.serviceId);
      if (owner === undefined || owner.id === id) continue;
      const moved = withFlags({ ...route, name: `${route.name}@${spec.name}` }, owner.spec, contextOf(owner));
      const edit = (of: string, change: (routes: Draft['routes']) => Draft['routes']) =>
        byId.set(of, { ignored: byId.get(of)?.ignored ?? [], routes: change(byId.get(of)?.routes ?? []) });
      edit(id, (routes) => routes.filter((other) => other !== route));
      edit(owner.id, (routes) => [...routes, moved]);
    }
  }
  return byId;
}

/** The last entry for each specification. An unchanged entry stays the same object, which saves comparisons. */
const entries = new WeakMap<ServiceSpec, { readonly draft: Draft; readonly entry: ServiceRoutes }>();

function entryOf(
  { spec, createdAtMs }: WebService,
  draft: Draft,
  rank: ReturnType<typeof rankAmong>,
): ServiceRoutes {
  const known = entries.get(spec);
  const isCurrent =
    known?.draft === draft &&
    known.entry.web.createdAtMs === createdAtMs &&
    draft.routes.every((route, at) =>
      route.matches.every(
        (match, index) => known.entry.web.routes[at]?.matches[index]?.priority === rank(route, match),
      ),
    );
  if (isCurrent) return known.entry;
  const routes = draft.routes.map((route): WebRoute => {
    const { rule: _rule, serviceId: _serviceId, ...fields } = route;
    const matches = route.matches.map((match): WebMatch => {
      const { scheme, host, path, pathKind, conditions } = match;
      return { scheme, host, path, pathKind, conditions, priority: rank(route, match) };
    });
    return { ...fields, matches };
  });
  const rules = new Map(
    draft.routes.flatMap(({ name, rule }) => (rule === undefined ? [] : [[name, rule] as const])),
  );
  const web = { routes, createdAtMs };
  const kept = known !== undefined && isSameData(known.entry.web, web) ? known.entry.web : web;
  const entry = { name: spec.name, web: kept, rules, ignored: draft.ignored };
  entries.set(spec, { draft, entry });
  return entry;
}

/** Most changes of services, such as the progress of an update, leave the table as it is. */
let last:
  | {
      readonly services: readonly WebService[];
      readonly settings: IngressSpec | undefined;
      readonly table: RouteTable;
    }
  | undefined;

function isSameService(left: WebService, right: WebService | undefined): boolean {
  return (
    left.id === right?.id &&
    left.spec === right.spec &&
    left.createdAtMs === right.createdAtMs &&
    left.prunedUntilMs === right.prunedUntilMs &&
    left.leavesAtMs === right.leavesAtMs &&
    left.boundNames === right.boundNames &&
    left.lendsTo === right.lendsTo
  );
}

export function routeTable(all: Iterable<WebService>, settings: IngressSpec | undefined): RouteTable {
  const services = [...all].filter(({ spec }) => isWebService(spec)).sort((a, b) => (a.id < b.id ? -1 : 1));
  const isUnchanged =
    last?.services.length === services.length &&
    services.every((service, at) => isSameService(service, last?.services[at]));
  if (last !== undefined && last.settings === settings && isUnchanged) return last.table;
  const byId = draftsOf(services, settings);
  const rank = rankAmong([...byId.values()].flatMap(({ routes }) => routes));
  const table = new Map<string, ServiceRoutes>();
  for (const service of services) {
    const draft = byId.get(service.id);
    if (draft !== undefined) table.set(service.id, entryOf(service, draft, rank));
  }
  last = { services, settings, table };
  return table;
}

export interface RefusedRoute {
  readonly service: string;
  readonly route: string;
  readonly refusal: string;
}

/** Returns the routes that `table` refuses, and none of the `others`. */
export function refusedOnlyIn(table: RouteTable, ...others: readonly RouteTable[]): readonly RefusedRoute[] {
  const isRefusedElsewhere = (id: string, name: string) =>
    others.some((other) =>
      other.get(id)?.web.routes.some((one) => one.name === name && one.refusal !== undefined),
    );
  return [...table].flatMap(([id, { name: service, web }]) =>
    web.routes.flatMap(({ name, refusal }) =>
      refusal === undefined || isRefusedElsewhere(id, name) ? [] : { service, route: name, refusal },
    ),
  );
}
