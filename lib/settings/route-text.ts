// A domain with its own settings: `shop.example.com/admin:8080,auth=ann:PASSWORD,allow=10.0.0.0/8`.

import type { IngressRoute, RouteSettings } from '../domain/objects.ts';
import { looksHashed } from '../ingress/access.ts';
import { addressOf, formatDomain, namesPort, parseDomain, parsePath } from '../ingress/domain.ts';
import { BLANK_INGRESS } from '../ingress/ingress.ts';
import { isSameData } from '../same-data.ts';
import { blankServiceSpec } from '../services/blank-service.ts';
import type { Refuse } from '../specification/field.ts';
import type { Inputs } from '../specification/inputs.ts';
import { isRecord } from '../text/json-fields.ts';
import { invalid, quote } from '../text/requirements.ts';
import { flagNameOf, itemsIn, type Setting } from './setting.ts';
import { fieldNameOf, readUser, WEB_REQUESTS } from './web-requests.ts';

const NO_SETTINGS: RouteSettings = { users: [], allowed: [], headers: [] };

/** One field of the text, which may be repeated. */
interface RouteField {
  /** Returns the route with the values of all fields of this name. */
  apply(route: IngressRoute, texts: readonly string[], refuse: Refuse, inputs: Inputs): IngressRoute;
  format(route: IngressRoute): readonly string[];
}

function withSettings(route: IngressRoute, changed: Partial<RouteSettings>): IngressRoute {
  const settings = { ...NO_SETTINGS, ...route.settings, ...changed };
  return isSameData(settings, NO_SETTINGS) ? route : { ...route, settings };
}

function only(texts: readonly string[], refuse: Refuse): string {
  if (texts.length > 1) throw refuse('it is given twice');
  return texts[0] ?? '';
}

const BLANK_SPEC = blankServiceSpec('', { kind: 'global' }, '');

/** Unlike a service, a domain also stores a default such as `http=false`, because it overrides that of the service. */
function fieldOfRow(row: Setting): RouteField {
  const { input, holds, format } = row;
  const key = fieldNameOf(row);
  return {
    apply: (route, texts, refuse, inputs) => {
      if (input?.type === 'list') {
        const items = texts.flatMap((text) => input.field.read(text, refuse, inputs));
        return withSettings(route, { [key]: holds?.startsWith('items') ? { items } : items });
      }
      const value = input?.field.read(only(texts, refuse), refuse, inputs);
      if (value === undefined || value === 0) return route;
      return withSettings(route, isRecord(value) ? value : { [key]: value });
    },
    format: ({ settings }) => {
      const spec = { ...BLANK_SPEC, ingress: { ...BLANK_INGRESS, ...settings } };
      const items = settings?.[key] === false ? [false] : itemsIn(spec, row);
      return items.map((item) => format(item, new Map()));
    },
  };
}

const ROWS = new Map(
  WEB_REQUESTS.filter(({ flag }) => flag !== undefined).map((row) => [
    flagNameOf(row).slice('domain-'.length),
    row,
  ]),
);

const FIELDS: Readonly<Record<string, RouteField>> = {
  rewrite: {
    apply: (route, texts, refuse) => {
      const rewrite = parsePath(only(texts, refuse));
      if (rewrite !== '') return { ...route, rewrite };
      return route.path === '' ? route : { ...route, stripPath: true };
    },
    format: ({ rewrite }) => (rewrite === undefined ? [] : [rewrite]),
  },
  priority: {
    apply: (route, texts, refuse) => {
      const text = only(texts, refuse).trim();
      if (!/^[1-9]\d{0,14}$/.test(text)) throw refuse('expected an integer of at least 1');
      return { ...route, priority: Number(text) };
    },
    format: ({ priority }) => (priority === undefined ? [] : [String(priority)]),
  },
  ...Object.fromEntries([...ROWS].map(([name, row]) => [name, fieldOfRow(row)])),
  // The salt of a password depends on its domain.
  auth: {
    apply: (route, texts, _refuse, inputs) => {
      const users = texts.map((text) => {
        const { name, password } = readUser(text, inputs);
        const hash = () => inputs.hashPassword?.(`${addressOf(route)}/${name}`, password) ?? '';
        return { name, passwordHash: looksHashed(password) ? password : hash() };
      });
      return withSettings(route, { users: [...new Map(users.map((user) => [user.name, user])).values()] });
    },
    format: ({ settings }) => settings?.users.map((user) => `${user.name}:${user.passwordHash}`) ?? [],
  },
};

const ADDRESS_FIELDS = ['host', 'path', 'port', 'strip-path'];
/** Without a value, these fields are true. */
const SWITCHES = [...ROWS].flatMap(([name, { flag }]) => (flag?.includes('<') ? [] : name));
const FIELD_HELP = `use ${[...ADDRESS_FIELDS, ...Object.keys(FIELDS)].join(', ')}`;
const COMMA_HELP =
  'put a field that contains a comma in double quotes: "header=Cache-Control: private, no-store"';

/** Splits at commas, as in CSV: a whole field in double quotes can contain them. */
function splitParts(text: string): readonly string[] {
  return [...`,${text}`.matchAll(/,(?:\s*"((?:[^"]|"")*)"\s*(?=,|$)|([^,]*))/g)].map(
    ([, quoted, plain = '']) => quoted?.replaceAll('""', '"') ?? plain,
  );
}

/** Returns a field for the text of a domain. */
export function routeField(key: string, value: string): string {
  const field = `${key}=${value}`;
  return field.includes(',') ? `"${field.replaceAll('"', '""')}"` : field;
}

function splitField(part: string): readonly [key: string, value: string | undefined] {
  const equals = part.indexOf('=');
  const key = (equals < 0 ? part : part.slice(0, equals)).trim().toLowerCase();
  return [key, equals < 0 ? undefined : part.slice(equals + 1)];
}

/** Returns each `NAME:PASSWORD` in the text of a domain, which may be invalid. */
export function usersInRoute(text: string): readonly string[] {
  return splitParts(text)
    .map(splitField)
    .flatMap(([key, value = '']) => (key === 'auth' ? value : []));
}

/** Returns the parts that make the address, and the values of the other fields. */
function sortParts(text: string) {
  const [first = '', ...others] = splitParts(text);
  const isFirstField = Object.hasOwn(FIELDS, splitField(first)[0]) && first.includes('=');
  const address = isFirstField ? [] : [first];
  const values = new Map<string, string[]>();
  for (const part of isFirstField ? [first, ...others] : others) {
    const [key, value = SWITCHES.includes(key) ? 'true' : undefined] = splitField(part);
    if (Object.hasOwn(FIELDS, key)) values.set(key, [...(values.get(key) ?? []), value ?? '']);
    else if (ADDRESS_FIELDS.includes(key)) address.push(part);
    else if (values.has('auth'))
      // The part may be the rest of a password.
      throw invalid('domain', 'unknown field after auth=', `${FIELD_HELP}; ${COMMA_HELP}`);
    else if (values.size === 0 && part.includes('.') && value === undefined) address.push(part);
    else
      throw invalid(
        `domain ${quote(address.join())}`,
        `unknown field ${quote(key)}`,
        values.size === 0 ? FIELD_HELP : `${FIELD_HELP}; ${COMMA_HELP}`,
      );
  }
  if (/auth\s*=/i.test(address.join())) throw invalid('domain', 'a comma is missing before auth=');
  return { address: address.join(), values };
}

/** Returns the host and path of a domain with any settings. Throws INVALID_ARGUMENT. */
export function readAddress(text: string): string {
  return addressOf(parseDomain(sortParts(text).address));
}

/** Reports whether a domain with any settings names its port. Throws INVALID_ARGUMENT. */
export function hasPort(text: string): boolean {
  return namesPort(sortParts(text).address);
}

/** Parses a domain with its settings, and hashes its passwords. Throws INVALID_ARGUMENT without naming a password. */
export function readRoute(text: string, inputs: Inputs): IngressRoute {
  const { address, values } = sortParts(text);
  const parsed = parseDomain(address);
  let route: IngressRoute = namesPort(address) ? parsed : { ...parsed, portSource: 'default' };
  for (const [key, texts] of values) {
    const refuse: Refuse = (why, help) => invalid(`domain ${addressOf(parsed)}`, `${key}: ${why}`, help);
    if (texts.some((value) => value.trim() === '')) throw refuse('the value is missing');
    route = FIELDS[key]?.apply(route, texts, refuse, inputs) ?? route;
  }
  if (/^\s*https:\/\//i.test(address) && route.port === 443 && route.settings?.protocol === undefined)
    inputs.warn?.(
      `domain ${addressOf(route)}: 443 is taken as the port of the tasks; browsers always use 443, so name the port that the program listens on`,
    );
  return route;
}

function fieldsOf(route: IngressRoute): readonly (readonly [key: string, value: string])[] {
  return Object.entries(FIELDS).flatMap(([key, { format }]) =>
    format(route).map((value) => [key, value] as const),
  );
}

/** Formats a domain for {@link readRoute}. */
export function formatRoute(route: IngressRoute): string {
  return [formatDomain(route), ...fieldsOf(route).map(([key, value]) => routeField(key, value))].join();
}

/** Returns the settings of a domain for people, without the hashes of passwords. */
export function describeRoute(route: IngressRoute): readonly string[] {
  return fieldsOf(route).map(([key, value]) => `${key} ${key === 'auth' ? value.split(':', 1)[0] : value}`);
}

/** Returns `route` with each kind of protection that only the route which it replaces has, and their fields. */
export function withProtectionOf(
  replaced: IngressRoute | undefined,
  route: IngressRoute,
): { readonly route: IngressRoute; readonly kept: readonly string[] } {
  if (replaced?.settings === undefined) return { route, kept: [] };
  const { users, allowed, login, loginHeaders, middlewares } = replaced.settings;
  const headers = route.settings?.loginHeaders ?? loginHeaders;
  const protections: Readonly<Record<string, Partial<RouteSettings>>> = {
    ...(users.length > 0 && { auth: { users } }),
    ...(allowed.length > 0 && { allow: { allowed } }),
    ...(login !== undefined && { login: { login, ...(headers && { loginHeaders: headers }) } }),
    ...(middlewares !== undefined && { middleware: { middlewares } }),
  };
  const given = fieldsOf(route).map(([key]) => key);
  const kept = Object.keys(protections).filter((key) => !given.includes(key));
  return { route: kept.reduce((result, key) => withSettings(result, protections[key] ?? {}), route), kept };
}
