// The rules of a backend for the steps of a route.

import type {
  CorsStep,
  HeadersStep,
  HttpsStep,
  RedirectStep,
  RewriteStep,
  StripStep,
  WebStep,
} from '../../../../lib/domain/objects.ts';
import { isHttpToken } from '../../../../lib/ingress/domain.ts';
import {
  allowLines,
  bodyLimitLines,
  passwordLines,
  type ResponseRule,
  rateLines,
  type Section,
  type StepLines,
  type StepPlace,
} from './access-steps.ts';
import { errorPageLines, loginLines } from './login-step.ts';
import { normalPath, READABLE_PATH, setPathLines } from './paths.ts';
import { decisionAcls, decisionOf, substitutionOf } from './patterns.ts';
import { isSet, quoted, quotedFormat, textAcl, withoutHeaderLine } from './syntax.ts';

export const MAINTENANCE_FILE = 'maintenance.html';
export const NOT_FOUND_FILE = 'unknown-host.html';
const HTML = "content-type 'text/html; charset=utf-8'";
export const NOT_FOUND_LINE = `http-request return status 404 ${HTML} file ${NOT_FOUND_FILE}`;

/** The time in `Retry-After`. */
const MAINTENANCE_RETRY_SECONDS = 300;
const MAINTENANCE_LINE = `http-request return status 503 ${HTML} file ${MAINTENANCE_FILE} hdr Retry-After ${MAINTENANCE_RETRY_SECONDS} hdr Cache-Control no-store`;

/** Without `text/event-stream`, whose events must not wait. */
const COMPRESSED_TYPES = [
  ...['html', 'plain', 'css', 'javascript', 'xml', 'csv', 'markdown', 'calendar'].map(
    (type) => `text/${type}`,
  ),
  ...['json', 'javascript', 'x-javascript', 'xml', 'wasm'].map((type) => `application/${type}`),
  ...['ld', 'manifest', 'problem', 'geo', 'vnd.api'].map((type) => `application/${type}+json`),
  ...['xhtml', 'rss', 'atom'].map((type) => `application/${type}+xml`),
  ...['image/svg+xml', 'font/ttf', 'font/otf'],
];
const COMPRESSION_LINES = [
  'filter compression',
  'compression algo gzip',
  `compression type ${COMPRESSED_TYPES.join(' ')}`,
];

/** The statuses that keep the method, for those that do not. */
const KEEPING_METHOD: Readonly<Record<number, number>> = { 301: 308, 302: 307 };

function redirectLines(status: number, location: string, condition: string): readonly string[] {
  const line = (code: number) => `http-request redirect code ${code} location ${location} if ${condition}`;
  const other = KEEPING_METHOD[status];
  return other === undefined ? [line(status)] : [`${line(status)} { method GET }`, line(other)];
}

/** The port of a request over plain HTTP says nothing about that for HTTPS, so it is dropped. */
function httpsLines({ status, needsCertificate, port = 443 }: HttpsStep): readonly string[] {
  const condition = needsCertificate ? isSet('txn.certified') : '{ var(txn.scheme) -m str http }';
  return redirectLines(
    status,
    `https://%[var(txn.host)]${port === 443 ? '' : `:${port}`}%[pathq]`,
    condition,
  );
}

function otherHostLines(host: string): readonly string[] {
  const line = (port: string) =>
    `http-request redirect code 308 location ${quoted(`%[var(txn.scheme)]://${host.toLowerCase().replaceAll('%', '%%')}${port}%[pathq]`)}`;
  return [`${line(':%[req.fhdr(host),port_only]')} if { req.fhdr(host),port_only gt 0 }`, line('')];
}

/** Sets `txn.NAME` to the result if the pattern matches, and refuses requests for which PCRE gives up. */
function replaceLines(name: string, sample: string, pattern: string, replacement: string): readonly string[] {
  const { converter, feasible } = substitutionOf(pattern, replacement);
  return [
    ...decisionAcls(name, sample, decisionOf(pattern)),
    `acl ${name}_feasible ${quoted(sample)} -m reg ${quoted(feasible)}`,
    `http-request set-var(txn.${name}) ${quoted(`${sample},${converter}`)} if ${name} ${name}_feasible`,
    `http-request deny deny_status 400 if !${isSet(`txn.${name}`)} !${name}_not`,
  ];
}

function urlRedirectLines({ pattern, replacement, status }: RedirectStep, name: string): readonly string[] {
  const isChanged = `${isSet(`txn.${name}`)} !{ var(txn.${name}),strcmp(txn.url) eq 0 }`;
  return [
    'http-request set-var-fmt(txn.url) %[var(txn.scheme)]://%[req.fhdr(host)]%[pathq]',
    ...replaceLines(name, 'var(txn.url)', pattern, replacement),
    ...redirectLines(status, `%[var(txn.${name})]`, isChanged),
  ];
}

function rewriteLines({ pattern, replacement }: RewriteStep, name: string): readonly string[] {
  const report = 'http-request set-header X-Replaced-Path %[path]';
  if (pattern === undefined)
    return [report, ...setPathLines(quotedFormat(normalPath(`/${replacement}`)), 'TRUE')];
  const hasMatched = isSet(`txn.${name}`);
  return [
    ...replaceLines(name, READABLE_PATH, pattern, replacement),
    `${report} if ${hasMatched}`,
    ...setPathLines(`/%[var(txn.${name}),ltrim(/)]`, hasMatched, 'kept'),
  ];
}

/** Puts the prefix into `txn.NAME`, and the rest of the path into `txn.NAME_rest`. */
function stripLines({ prefixes, patterns }: StripStep, name: string): readonly string[] {
  const [prefix, rest] = [`txn.${name}`, `txn.${name}_rest`];
  const isOpen = `!${isSet(prefix)}`;
  const forPrefixes = prefixes
    .filter((text) => text !== '')
    .map(normalPath)
    .flatMap((text, index) => [
      textAcl(`${name}_${index}`, 'path', 'prefix', text),
      `http-request set-var-fmt(${rest}) /%[path,bytes(${text.length}),ltrim(/)] if ${isOpen} ${name}_${index}`,
      `http-request set-var-fmt(${prefix}) ${quotedFormat(text)} if ${isOpen} ${name}_${index}`,
    ]);
  const forPatterns = patterns.flatMap((pattern, index) => {
    const acl = `${name}_pattern${index}`;
    const atStart = `^(?:${pattern})`;
    const part = (whole: string, replacement: string) =>
      `${quoted(`${READABLE_PATH},${substitutionOf(whole, replacement).converter}`)} if ${isOpen} ${acl}`;
    return [
      ...decisionAcls(acl, READABLE_PATH, decisionOf(atStart)),
      `http-request deny deny_status 400 if ${isOpen} !${acl} !${acl}_not`,
      `http-request set-var(${rest}) ${part(`${atStart}/?`, '/')}`,
      `http-request set-var(${prefix}) ${part(`(${atStart}).*`, '$1')}`,
    ];
  });
  if (forPrefixes.length + forPatterns.length === 0) return [];
  return [
    ...forPrefixes,
    ...forPatterns,
    `http-request add-header X-Forwarded-Prefix %[var(${prefix})] if ${isSet(prefix)}`,
    ...setPathLines(`%[var(${rest})]`, isSet(prefix)),
  ];
}

function headerActions({ headers }: HeadersStep): readonly string[] {
  return headers
    .filter(({ name }) => isHttpToken(name))
    .map(({ name, value }) =>
      value.trim() === ''
        ? `del-header ${quoted(name)}`
        : `set-header ${quoted(name)} ${quotedFormat(value)}`,
    );
}

function requestHeaderLines(step: HeadersStep): readonly string[] {
  const spelled = step.headers.filter(({ name }) => isHttpToken(name) && /[-_]/.test(name));
  return [
    ...spelled.map(({ name }) => withoutHeaderLine(name)),
    ...headerActions(step).map((action) => `http-request ${action}`),
  ];
}

function corsLines(step: CorsStep, name: string): StepLines {
  const [origin, isOrdinary] = [`txn.${name}_origin`, `txn.${name}_ordinary`];
  const sample = 'req.fhdr(origin,1)';
  const list = (header: string, values: readonly string[]) =>
    values.join('').trim() === '' ? [] : [`Access-Control-${header} ${quotedFormat(values.join())}`];
  const preflight = [
    ...list('Allow-Methods', step.methods),
    ...list('Allow-Headers', step.headers),
    `Access-Control-Max-Age ${step.maxAgeSeconds}`,
  ];
  const isPreflight = `{ method OPTIONS } { ${sample} -m found } { req.fhdr(access-control-request-method) -m found }`;
  // As in Traefik, the first entry that fits is the answer, so a name before `*` stays a name.
  const wildcard = step.origins.indexOf('*');
  const names = wildcard < 0 ? step.origins : step.origins.slice(0, wildcard);
  const patterns = wildcard < 0 ? step.originPatterns : [];
  const request = [
    `acl ${name} always_false`,
    ...names.map((text) => textAcl(name, sample, 'equals', text)),
    ...patterns.map((pattern) => `acl ${name} ${sample} -m reg ${quoted(decisionOf(pattern).yes)}`),
    ...(wildcard < 0 ? [] : [`http-request set-var(${origin}) str(*)`]),
    `http-request set-var(${origin}) ${sample} if ${name}`,
    `http-request set-var(${isOrdinary}) bool(true) unless ${isPreflight}`,
    `http-request return status 200 unless ${isSet(isOrdinary)}`,
  ];
  const rules = (headers: readonly string[], condition: string) =>
    headers.map((header): ResponseRule => [`set-header ${header}`, condition]);
  const lacksVary = `${isSet(isOrdinary)} !{ res.hdr(vary) -i origin }`;
  const response = [
    ...rules([`Access-Control-Allow-Origin %[var(${origin})]`], isSet(origin)),
    ...rules(step.allowsCredentials ? ['Access-Control-Allow-Credentials true'] : [], ''),
    ...rules(preflight, `!${isSet(isOrdinary)}`),
    ...rules(list('Expose-Headers', step.exposedHeaders), isSet(isOrdinary)),
    ...(step.addsVary ? [['add-header Vary Origin', lacksVary] as const] : []),
  ];
  return { request, response };
}

/** Returns the lines of a step that only has rules for requests; undefined for other steps. */
function requestLines(step: WebStep, name: string): readonly string[] | undefined {
  if (step.https !== undefined) return httpsLines(step.https);
  if (step.otherHost !== undefined) return otherHostLines(step.otherHost);
  if (step.redirect !== undefined) return urlRedirectLines(step.redirect, name);
  if (step.maintenance !== undefined) return step.maintenance ? [MAINTENANCE_LINE] : [];
  if (step.requestHeaders !== undefined) return requestHeaderLines(step.requestHeaders);
  if (step.strip !== undefined) return stripLines(step.strip, name);
  if (step.addPrefix !== undefined) {
    const prefix = normalPath(`/${step.addPrefix}`).replace(/\/$/, '').replaceAll('%', '%%');
    return setPathLines(quoted(`${prefix}%[path]`), 'TRUE');
  }
  if (step.rewrite !== undefined) return rewriteLines(step.rewrite, name);
  return step.compress === undefined ? undefined : [];
}

function linesOf(step: WebStep, place: StepPlace, earlier: readonly WebStep[]): StepLines {
  if (step.allow !== undefined) return allowLines(step.allow, place);
  if (step.rate !== undefined) return rateLines(step.rate, place);
  if (step.password !== undefined)
    return passwordLines(step.password, place, !earlier.some(({ password }) => password !== undefined));
  if (step.login !== undefined) return loginLines(step.login, place);
  if (step.errorPage !== undefined) return errorPageLines(step.errorPage, place);
  if (step.maxBodyBytes !== undefined) return bodyLimitLines(step.maxBodyBytes);
  if (step.cors !== undefined) return corsLines(step.cors, place.name);
  if (step.responseHeaders !== undefined) {
    const condition = step.responseHeaders.needsHttps === true ? '{ var(txn.scheme) -m str https }' : '';
    return {
      request: [],
      response: headerActions(step.responseHeaders).map((action) => [action, condition]),
    };
  }
  // A step of a later version may be a protection.
  return { request: requestLines(step, place.name) ?? [NOT_FOUND_LINE] };
}

export interface RouteLines {
  readonly lines: readonly string[];
  /** The tables, lists and backends that the lines name. */
  readonly sections: readonly Section[];
}

export function routeLines(service: string, steps: readonly WebStep[]): RouteLines {
  const parts = steps.map((step, index) => {
    const name = `step${index}`;
    const {
      request,
      response = [],
      replacements = [],
      sections = [],
    } = linesOf(step, { service, name }, steps.slice(0, index));
    const reached = index === 0 || response.length === 0 ? [] : [`txn.${name}_reached`];
    return {
      sections,
      replacements,
      request: [...reached.map((variable) => `http-request set-var(${variable}) bool(true)`), ...request],
      response: response.map(([action, condition = '']) => {
        const all = [...reached.map(isSet), condition].join(' ').trim();
        return `http-after-response ${action}${all === '' ? '' : ` if ${all}`}`;
      }),
    };
  });
  return {
    lines: [
      ...parts.flatMap(({ request }) => request),
      ...parts.toReversed().flatMap(({ replacements }) => replacements),
      ...parts.toReversed().flatMap(({ response }) => response),
      ...(steps.some(({ compress }) => compress === true) ? COMPRESSION_LINES : []),
    ],
    sections: parts.flatMap(({ sections }) => sections),
  };
}
