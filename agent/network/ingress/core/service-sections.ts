import type { Ingress, IngressHeader, IngressUser } from '../../../../lib/domain/objects.ts';
import { isApacheHash } from '../../../../lib/ingress/access.ts';
import { isHttpToken } from '../../../../lib/ingress/domain.ts';
import { DEFAULT_COOKIE } from '../../../../lib/ingress/traefik-labels.ts';
import { parseBlock, parseBlock6 } from '../../../../lib/network/ip-address.ts';

/** Quotes a text as one word of a configuration. Line ends cannot be written, so they become spaces. */
export function quoted(text: string): string {
  return `'${text.replaceAll(/[\r\n\0]/g, ' ').replaceAll("'", "'\\''")}'`;
}

/** Quotes a text for a format string of HAProxy, in which `%` begins a variable. */
export function quotedFormat(text: string): string {
  return quoted(text.replaceAll('%', '%%'));
}

export function section(head: string, lines: readonly string[]): string {
  return [head, ...lines.map((line) => `  ${line}`), ''].join('\n');
}

export const MAINTENANCE_FILE = 'maintenance.html';

/** The time in `Retry-After`. */
const MAINTENANCE_RETRY_SECONDS = 300;
/** Request rates are averages over at least this time, because browsers send many requests at once. */
const SHORTEST_RATE_SECONDS = 10;
const LONGEST_RATE_SECONDS = 86_400;
const RATE_CLIENTS = '100k';
/** Checking a password takes milliseconds, so a correct one is remembered for this time after its last use. */
const LOGIN_EXPIRY = '1m';
const LOGINS = '10k';
/** HAProxy rejects numbers from 2^31 on, also for times in milliseconds. */
const LARGEST_NUMBER = 2_000_000_000;
/** HAProxy allows at most 64 words in a line. */
const ADDRESSES_PER_LINE = 50;

export interface BackendOptions {
  readonly name: string;
  /** The path prefix that is removed before a request reaches a task; empty = none. */
  readonly stripped: string;
  readonly port: number;
}

export interface RoutedService {
  readonly id: string;
  readonly name: string;
  readonly routing: Ingress;
  /** True when requests have to wait for the first task. */
  readonly sleeps: boolean;
  readonly backends: readonly BackendOptions[];
}

type Section = readonly [head: string, text: string];

/** Returns the name of the backend with the same tasks for gRPC, which needs HTTP/2. */
export function grpcName(backend: string): string {
  return `${backend}:grpc`;
}

function clientsTable(service: string): string {
  return `${service}:clients`;
}

function loginsTable(service: string): string {
  return `${service}:logins`;
}

function namedSection(head: string, lines: readonly string[]): Section {
  return [head, section(head, lines)];
}

export function serviceSections(service: RoutedService): readonly Section[] {
  const { name, routing, backends } = service;
  const users = routing.users ?? [];
  const rateLimit = rateLimitOf(routing);
  return [
    ...(users.length === 0 ? [] : [userList(name, users), loginSection(name)]),
    ...(rateLimit === undefined ? [] : [clientSection(name, rateLimit)]),
    ...backends.flatMap((backend) => [
      namedSection(`backend ${backend.name}`, [...timeoutLines(routing), ...backendLines(service, backend)]),
      namedSection(`backend ${grpcName(backend.name)}`, [
        ...timeoutLines({ responseTimeoutMs: LONGEST_STREAM_MS, ...routing }),
        ...backendLines(service, backend),
      ]),
    ]),
  ];
}

/** A gRPC stream may be idle for as long as a WebSocket. */
const LONGEST_STREAM_MS = 3_600_000;

function userList(service: string, users: readonly IngressUser[]): Section {
  const usable = users.filter(
    ({ name, passwordHash }) => name !== '' && /^[!-~]+$/.test(passwordHash) && !isApacheHash(passwordHash),
  );
  const lines = usable.map(
    ({ name, passwordHash }) => `user ${quoted(name)} password ${quoted(passwordHash)}`,
  );
  return namedSection(`userlist ${service}`, lines);
}

function loginSection(service: string): Section {
  return namedSection(`backend ${loginsTable(service)}`, [
    `stick-table type binary len 32 size ${LOGINS} expire ${LOGIN_EXPIRY} store gpt0`,
  ]);
}

function clientSection(service: string, { seconds }: RateLimit): Section {
  return namedSection(`backend ${clientsTable(service)}`, [
    `stick-table type ipv6 size ${RATE_CLIENTS} expire ${2 * seconds}s store gpc0,gpc0_rate(${seconds}s)`,
  ]);
}

function timeoutLines({ responseTimeoutMs }: Pick<Ingress, 'responseTimeoutMs'>): readonly string[] {
  if (responseTimeoutMs === undefined || Number.isNaN(responseTimeoutMs)) return [];
  return [`timeout server ${Math.min(LARGEST_NUMBER, Math.max(1, Math.round(responseTimeoutMs)))}ms`];
}

/** Returns the rules for requests in the order in which they apply. */
function backendLines(
  { id, name, routing, sleeps }: RoutedService,
  { stripped }: BackendOptions,
): readonly string[] {
  return [
    ...(routing.headers ?? []).flatMap(headerLine),
    ...(routing.plainHttp === true ? [] : [httpsLine((routing.users ?? []).length > 0)]),
    ...allowedLines(routing.allowed ?? []),
    ...rateLines(name, rateLimitOf(routing)),
    ...(routing.maintenance === true ? [maintenanceLine()] : []),
    ...((routing.users ?? []).length === 0 ? [] : loginLines(name, routing.users ?? [])),
    ...(sleeps ? [`http-request lua.wait_for_task ${quoted(id)} if { nbsrv eq 0 }`] : []),
    ...stripLines(stripped),
    ...cookieLines(id, routing),
  ];
}

function headerLine({ name, value }: IngressHeader): readonly string[] {
  if (!isHttpToken(name)) return [];
  if (value.trim() === '') return [`http-after-response del-header ${quoted(name)}`];
  return [`http-after-response set-header ${quoted(name)} ${quotedFormat(value)}`];
}

/**
 * Redirects to HTTPS only if the host has a certificate, because browsers would otherwise refuse the connection. A
 * service with passwords always redirects, so that they are never sent unencrypted.
 */
function httpsLine(hasPasswords: boolean): string {
  const condition = hasPasswords ? 'plain' : 'certified';
  return `http-request redirect code 308 location https://%[var(txn.host)]%[pathq] if { var(txn.${condition}) -m found }`;
}

function allowedLines(allowed: readonly string[]): readonly string[] {
  if (allowed.length === 0) return [];
  const usable = allowed.filter(
    (block) => parseBlock(block) !== undefined || parseBlock6(block) !== undefined,
  );
  const lines: string[] = [];
  for (let at = 0; at < usable.length; at += ADDRESSES_PER_LINE) {
    lines.push(`acl allowed src ${usable.slice(at, at + ADDRESSES_PER_LINE).join(' ')}`);
  }
  const condition = lines.length === 0 ? '' : ' unless allowed';
  return [...lines, `http-request deny deny_status 403${condition}`];
}

/** A client may send this many requests in this time. */
interface RateLimit {
  readonly requests: number;
  readonly seconds: number;
}

/** A rate that is no whole number in a second was given for a minute, and is counted over one. */
function rateLimitOf({ rateLimit }: Ingress): RateLimit | undefined {
  if (rateLimit === undefined || !(rateLimit > 0) || !Number.isFinite(rateLimit)) return undefined;
  const forOneRequest = Math.min(LONGEST_RATE_SECONDS, Math.round(1 / rateLimit));
  const seconds = Number.isInteger(rateLimit) ? SHORTEST_RATE_SECONDS : Math.max(60, forOneRequest);
  return { seconds, requests: Math.min(LARGEST_NUMBER, Math.max(1, Math.round(rateLimit * seconds))) };
}

/** Counts only the requests that pass, so that a client above the limit still gets its share. */
function rateLines(service: string, limit: RateLimit | undefined): readonly string[] {
  if (limit === undefined) return [];
  const answer = `status 429 content-type text/plain string 'Too many requests.' hdr Retry-After ${limit.seconds}`;
  return [
    `http-request track-sc0 src table ${clientsTable(service)}`,
    `http-request return ${answer} if { sc0_gpc0_rate(${clientsTable(service)}) ge ${limit.requests} }`,
    'http-request sc-inc-gpc0(0)',
  ];
}

function maintenanceLine(): string {
  const page = `content-type 'text/html; charset=utf-8' file ${MAINTENANCE_FILE}`;
  return `http-request return status 503 ${page} hdr Retry-After ${MAINTENANCE_RETRY_SECONDS} hdr Cache-Control no-store`;
}

function loginLines(service: string, users: readonly IngressUser[]): readonly string[] {
  const table = loginsTable(service);
  const isLoggedIn = `{ sc1_get_gpt0(${table}) eq 1 }`;
  return [
    `http-request track-sc1 req.hdr(authorization),sha2(256) table ${table} if { req.hdr(authorization) -m found }`,
    ...users
      .filter(({ name, passwordHash }) => name !== '' && isApacheHash(passwordHash))
      .flatMap(({ name, passwordHash }, index) => [
        // A named ACL, because a user `}` would end one in braces, even in quotes.
        `acl user${index} http_auth_user -m str -- ${quoted(name)}`,
        `http-request set-var(txn.login) bool(true) if !${isLoggedIn} user${index} { ${quoted(`lua.apache_password(${passwordHash})`)} -m bool }`,
      ]),
    `http-request auth realm ${quoted(service)} unless ${isLoggedIn} or { http_auth(${service}) } or { var(txn.login) -m found }`,
    'http-request sc-set-gpt0(1) 1',
  ];
}

function stripLines(stripped: string): readonly string[] {
  if (stripped === '') return [];
  return [
    `http-request set-path /%[path,bytes(${stripped.length + 1})]`,
    `http-request set-header X-Forwarded-Prefix ${quotedFormat(stripped)}`,
  ];
}

/** The number of characters of a service's ID in the name of its cookie. */
const COOKIE_ID_LENGTH = 8;

/**
 * HAProxy derives the cookie from the task's address and the service ID, so it is the same on all nodes. A service with
 * a path may share its host with others, so its default cookie gets a name of its own.
 */
function cookieLines(serviceId: string, { stickyCookie, plainHttp, routes }: Ingress): readonly string[] {
  if (stickyCookie === undefined || !isHttpToken(stickyCookie)) return [];
  const isShared =
    stickyCookie === DEFAULT_COOKIE &&
    routes.some(({ path, exactPath }) => path !== '' || exactPath === true);
  const name = isShared ? `${stickyCookie}-${serviceId.slice(0, COOKIE_ID_LENGTH)}` : stickyCookie;
  const secure = plainHttp === true ? '' : ' secure';
  return [
    `cookie ${quoted(name)} insert indirect nocache httponly${secure} attr SameSite=Lax dynamic`,
    `dynamic-cookie-key ${quoted(serviceId)}`,
  ];
}

/** Returns the backend that redirects other host names of a service to `target`, which may redirect to HTTPS itself. */
export function redirectSection(
  service: string,
  target: string,
  { headers = [] }: Ingress,
): { readonly backend: string; readonly head: string; readonly text: string } {
  const backend = `${service}:redirect`;
  const [head, text] = namedSection(`backend ${backend}`, [
    ...headers.flatMap(headerLine),
    `http-request redirect code 308 location http://${target}%[pathq] if { var(txn.plain) -m found }`,
    `http-request redirect code 308 location https://${target}%[pathq]`,
  ]);
  return { backend, head, text };
}
