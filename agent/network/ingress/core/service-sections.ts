// The backends of a service. Their names are `SERVICE:PORT:PROTOCOL-ID[-ROUTE]:steps-DIGEST[:new][:grpc|:upload]`.

import type { BalancerItem } from '../../../../lib/domain/assignment.ts';
import type { WebMatch, WebRoute, WebStep, WebTarget } from '../../../../lib/domain/objects.ts';
import { routesOfBalancer } from '../../../../lib/ingress/balancer-routes.ts';
import { isHttpToken } from '../../../../lib/ingress/domain.ts';
import { isGuard, isProtected } from '../../../../lib/ingress/guards.ts';
import { DEFAULT_COOKIE } from '../../../../lib/ingress/traefik-labels.ts';
import { namedSection, nameFor, type Section } from './access-steps.ts';
import { BODY_WAIT_LINES, CUT_REQUEST_LINES, CUT_UPLOAD_LINES } from './cut-requests.ts';
import { usableMatch } from './route-lookup.ts';
import { NOT_FOUND_LINE, routeLines } from './step-lines.ts';
import { COUNT_SWITCH_LINE } from './switched-protocols.ts';
import { quoted, wholeNumber } from './syntax.ts';
import { waitingLines } from './waiting.ts';

/** Ends the name of the backend with the same tasks for gRPC, which needs HTTP/2. */
export const GRPC_SUFFIX = ':grpc';
/** For the backend with the same tasks for uploads, which only HAProxy before 3.0 loads. */
export const UPLOAD_SUFFIX = ':upload';
/** Each route has a backend with each of these. */
export const BACKEND_SUFFIXES = ['', GRPC_SUFFIX, UPLOAD_SUFFIX];
/** For the backend with the tasks of the new version. */
export const NEW_SUFFIX = ':new';

/** A gRPC stream may be idle for as long as a WebSocket. */
export const LONGEST_STREAM_MS = 3_600_000;
/** About the longest time that HAProxy accepts. */
const NO_RESPONSE_TIMEOUT_MS = 2_000_000_000;
const MAX_PORT = 65_535;

export interface RouteBackend {
  readonly name: string;
  readonly matches: readonly WebMatch[];
  readonly target: WebTarget | undefined;
  /** The same for all routes with this target. */
  readonly sharedPool: string;
  /** The name of the route, if it has servers of its own. */
  readonly separateRoute: string | undefined;
  readonly isProtected: boolean;
  readonly guards: readonly WebStep[];
}

export interface ServiceSections {
  /** In the order of the routes. Routes with the same steps and target have the same name. */
  readonly backends: readonly RouteBackend[];
  readonly sections: readonly Section[];
}

/**
 * Returns the name of a backend without its steps. Backends with the same result have the same servers, so those of an
 * earlier configuration keep their tasks until the reload. 0.3.0 had a path in place of the steps.
 */
export function poolOf(backend: string): string {
  return backend.replace(/:(?:steps-|_2f)[^:]*/, '');
}

export function isUsableTarget({ port, protocol }: WebTarget): boolean {
  return port > 0 && port <= MAX_PORT && ['http', 'https', 'h2c'].includes(protocol);
}

function isCheck(step: WebStep): boolean {
  return isGuard(step) || step.rate !== undefined;
}

/** No other spelling of a path may lead past its protection, or past its rate. */
export function claimsAllSpellings(route: WebRoute): boolean {
  return route.refusal !== undefined || isProtected(route) || route.steps.some(isCheck);
}

/** The item of an unchanged service is the same object in every state. */
const CACHE = new WeakMap<BalancerItem, ServiceSections>();

export function serviceSections(
  balancer: BalancerItem,
  separateRoutes?: ReadonlySet<string>,
): ServiceSections {
  const cached = CACHE.get(balancer);
  if (cached !== undefined && separateRoutes === undefined) return cached;
  const routes = routesOfBalancer(balancer);
  const sharesHost = routes.some(({ matches }) =>
    matches.some(
      ({ path, pathKind, conditions }) => path.length > 1 || pathKind === 'exact' || conditions.length > 0,
    ),
  );
  const parts = routes.map((route) => routeSections(balancer, route, sharesHost, separateRoutes));
  const result = {
    backends: parts.map(({ backend }) => backend),
    sections: [...new Map(parts.flatMap(({ sections }) => sections))],
  };
  if (separateRoutes === undefined) CACHE.set(balancer, result);
  return result;
}

function routeSections(
  { id, name, split, sleeps }: BalancerItem,
  route: WebRoute,
  sharesHost: boolean,
  separateRoutes: ReadonlySet<string> | undefined,
) {
  const isRefused = route.refusal !== undefined;
  const target =
    !isRefused && route.target !== undefined && isUsableTarget(route.target) ? route.target : undefined;
  const steps = routeLines(name, isRefused ? [] : route.steps);
  const lines = [
    ...steps.lines,
    ...(target === undefined ? [NOT_FOUND_LINE] : cookieLines(id, target, sharesHost)),
  ];
  const timeoutMs =
    target?.responseTimeoutMs ?? (target?.waitsForClient === true ? NO_RESPONSE_TIMEOUT_MS : undefined);
  const waits = target !== undefined && sleeps === true;
  const sharedPool = target === undefined ? name : `${name}:${target.port}:${target.protocol}-${id}`;
  const separateRoute = target !== undefined && separateRoutes?.has(route.name) ? route.name : undefined;
  const pool = separateRoute === undefined ? sharedPool : `${sharedPool}-${nameFor([separateRoute])}`;
  const backend = `${pool}:steps-${nameFor([lines, timeoutMs, ...(waits ? ['waits'] : [])])}`;
  const resuming = `${pool}:steps-done${nameFor([timeoutMs])}`;
  const versions =
    split === undefined || target === undefined ? [backend] : [backend, `${backend}${NEW_SUFFIX}`];
  const sectionsOf = (head: string, rules: readonly string[]) =>
    BACKEND_SUFFIXES.map((suffix) =>
      namedSection(`backend ${head}${suffix}`, [
        ...timeoutLines(suffix === GRPC_SUFFIX ? (timeoutMs ?? LONGEST_STREAM_MS) : timeoutMs),
        ...(target === undefined ? [] : BODY_WAIT_LINES),
        ...rules,
        ...(target === undefined ? [] : [COUNT_SWITCH_LINE, ...CUT_REQUEST_LINES]),
        ...(target === undefined || suffix === '' ? [] : CUT_UPLOAD_LINES),
        ...(waits ? waitingLines(id, `${resuming}${suffix}`, suffix === GRPC_SUFFIX) : []),
      ]),
    );
  const sections = [
    ...versions.flatMap((version) => sectionsOf(version, lines)),
    ...(waits ? sectionsOf(resuming, []) : []),
  ];
  return {
    backend: {
      name: backend,
      matches: route.matches.flatMap(usableMatch),
      target,
      sharedPool,
      separateRoute,
      isProtected: claimsAllSpellings(route),
      guards: route.steps.filter(isCheck),
    },
    sections: [...steps.sections, ...sections],
  };
}

function timeoutLines(timeoutMs: number | undefined): readonly string[] {
  if (timeoutMs === undefined || Number.isNaN(timeoutMs)) return [];
  const line = `timeout server ${wholeNumber(timeoutMs)}ms`;
  if (timeoutMs !== NO_RESPONSE_TIMEOUT_MS) return [line];
  // A request to a task that hangs must end with its client. HAProxy 2.6 notices that only with HTTP/2.
  return [
    'option abortonclose',
    '.if version_atleast(3.0)',
    line,
    '.else',
    `timeout server ${LONGEST_STREAM_MS}ms`,
    '.endif',
  ];
}

/** The number of characters of a service's ID in the name of its cookie. */
const COOKIE_ID_LENGTH = 8;

/**
 * HAProxy derives the cookie from the task's address and the service ID, so it is the same on all nodes. The default
 * cookie of a service that may share its host with others gets a name of its own.
 */
function cookieLines(serviceId: string, target: WebTarget, sharesHost: boolean): readonly string[] {
  const { stickyCookie, isCookieSecure, cookieSameSite = 'Lax' } = target;
  if (stickyCookie === undefined || !isHttpToken(stickyCookie)) return [];
  const isShared = stickyCookie === DEFAULT_COOKIE && sharesHost;
  const name = isShared ? `${stickyCookie}-${serviceId.slice(0, COOKIE_ID_LENGTH)}` : stickyCookie;
  const secure = isCookieSecure === true ? ' secure' : '';
  return [
    `cookie ${quoted(name)} insert indirect nocache httponly${secure} attr ${quoted(`SameSite=${cookieSameSite}`)} dynamic`,
    `dynamic-cookie-key ${quoted(serviceId)}`,
  ];
}
