// The settings that both a service and a single domain can have.

import type { Ingress, IngressHeader, IngressUser, RouteSettings, ServiceSpec } from '../domain/objects.ts';
import { looksHashed, parseClients, parseLogin, parseUser, splitUser } from '../ingress/access.ts';
import { isBlankIngress } from '../ingress/ingress.ts';
import { DEFAULT_COOKIE } from '../ingress/traefik-labels.ts';
import {
  type Field,
  inside,
  type Lens,
  type ListField,
  lensesOf,
  listField,
  withoutEmpty,
} from '../specification/field.ts';
import type { Inputs } from '../specification/inputs.ts';
import { invalid, quote } from '../text/requirements.ts';
import { parseBoolean } from '../text/units.ts';
import { boolean, duration, type Kind, rate as perSecond, word, wrapped } from './kinds.ts';
import { type Description, list, type Setting, settingsOf, shown, value } from './setting.ts';

const clients: Kind<string> = { read: (text) => parseClients(text), format: String, yaml: 'strings' };
const name: Kind<string> = { read: (text) => text.trim(), format: String, yaml: 'strings' };

const protocols = word(['http', 'https', 'h2c']);

const protocol: typeof protocols = {
  ...protocols,
  read: (text, refuse, inputs) => protocols.read(text.trim().toLowerCase(), refuse, inputs),
};

/** The URL of a login service; `none` removes it. An empty text is refused, as it may come from an unset variable. */
const login: Kind<string> = {
  read: (text) => (text.trim().toLowerCase() === 'none' ? undefined : parseLogin(text)),
  format: String,
  yaml: 'string',
};

const header: Kind<IngressHeader> = {
  read: (text, refuse) => {
    const [, name, value = ''] = /^\s*([^\s:]+)\s*:\s*(.*?)\s*$/s.exec(text) ?? [];
    if (name === undefined) throw refuse('expected "Name: value"');
    return { name, value };
  },
  format: ({ name, value }) => `${name}: ${value}`,
  yaml: 'headers',
};

/** The name of a cookie; `true` is the default name, and `false` means no cookie. */
const cookie: Kind<string> = {
  read: (text) => {
    const isWanted = parseBoolean(text);
    if (isWanted === undefined) return text.trim() === '' ? undefined : text.trim();
    return isWanted ? DEFAULT_COOKIE : undefined;
  },
  format: String,
  yaml: 'boolean or string',
};

type Rate = Required<Pick<RouteSettings, 'rateLimit'>> & Pick<RouteSettings, 'ratePeriodMs'>;

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

/** Requests of a client, with the period unless the number of requests per second implies it. */
const rate: Kind<Rate> = {
  read: (text, refuse, inputs) => {
    const rateLimit = perSecond.read(text, refuse, inputs);
    if (rateLimit === undefined) return undefined;
    if (/h/i.test(text)) return { rateLimit, ratePeriodMs: HOUR_MS };
    return /m/i.test(text) && Number.isInteger(rateLimit)
      ? { rateLimit, ratePeriodMs: MINUTE_MS }
      : { rateLimit };
  },
  format: ({ rateLimit, ratePeriodMs }) => {
    if (ratePeriodMs === undefined) return perSecond.format(rateLimit);
    const requests = Math.round(rateLimit * ratePeriodMs * 1e3) / 1e6;
    return `${requests}/${ratePeriodMs === HOUR_MS ? 'h' : 'm'}`;
  },
  yaml: perSecond.yaml,
};

const MAX_PASSWORD_LENGTH = 200;

/** A user with a password, or with its hash as htpasswd writes it. */
interface UserInput {
  readonly name: string;
  readonly password: string;
}

/** Parses `NAME:PASSWORD`. Errors never contain the password. */
export function readUser(text: string, { hashPassword, warn }: Inputs): UserInput {
  const [name, password] = splitUser(text);
  const subject = `domain user ${quote(name)}`;
  if (looksHashed(password)) return { name, password: parseUser(text).passwordHash };
  if (password.length > MAX_PASSWORD_LENGTH)
    throw invalid(subject, `the password is longer than ${MAX_PASSWORD_LENGTH} characters`);
  if (hashPassword === undefined)
    throw invalid(subject, 'only hashed passwords are accepted here', 'create one with htpasswd -nB NAME');
  if (/[^\S\r\n]$/.test(text))
    warn?.(
      `${subject}: the space at the end is not part of the password; to keep it, use a hash of htpasswd -nB`,
    );
  return { name, password };
}

export const ofIngress = lensesOf<Ingress>();

export function inIngress<Value>(inner: Lens<Ingress, Value>): Lens<ServiceSpec, Value> {
  return inside(withoutEmpty(lensesOf<ServiceSpec>()('ingress'), isBlankIngress), inner, {
    routes: [],
    redirects: [],
  });
}

export const ingress = settingsOf<Ingress>('ingress', inIngress);

const rateField: Field<ServiceSpec, Rate | undefined> = {
  read: rate.read,
  set: (spec, limit) =>
    inIngress(ofIngress('rateLimit')).put(
      inIngress(ofIngress('ratePeriodMs')).put(spec, limit?.ratePeriodMs),
      limit?.rateLimit,
    ),
};

/** Returns the row of a list that is stored in a message of its own. Its items are told apart by their names. */
function namedList<Item>(
  key: 'requestHeaders' | 'loginHeaders' | 'middlewares',
  kind: Kind<Item>,
  nameOf: (item: Item) => string,
  description: Description,
): Setting {
  const { get, put } = inIngress(ofIngress(key)) as unknown as Lens<ServiceSpec, { items: readonly Item[] }>;
  const keyOf = (text: string) => (key === 'middlewares' ? text : text.toLowerCase()).trim();
  const field = listField<ServiceSpec, Item>(
    {
      get: (spec) => get(spec)?.items,
      put: (spec, items) => put(spec, items?.length ? { items } : undefined),
    },
    (text, refuse, inputs) => [kind.read(text, refuse, inputs) as Item],
    {
      keyOf: (item) => keyOf(nameOf(item)),
      named: (text) => (item) => keyOf(nameOf(item)) === keyOf(text.split(':', 1)[0] ?? ''),
    },
  );
  const { format, yaml } = kind;
  return list(`ingress.${key}`, field, {
    holds: 'items',
    since: 8,
    items: wrapped<Item>,
    format,
    yaml,
    nameOf,
    ...description,
  });
}

const storedUsers = inIngress(
  withoutEmpty(ofIngress('users'), (items: readonly IngressUser[]) => items.length === 0),
);

const hashedUsers = listField(storedUsers, (text) => [parseUser(text)], {
  keyOf: ({ name }) => name,
  named: (text) => {
    const [wanted] = text.split(':', 1);
    return ({ name }) => name === wanted;
  },
});

/** Caches hashes: hashing takes milliseconds, and a stack's values are applied repeatedly to locate an error. */
const hashes = new WeakMap<UserInput, IngressUser>();

/** Hashes passwords before they enter a specification. Error messages never contain a password. */
const users: ListField<ServiceSpec, UserInput> = {
  read: (text, _refuse, inputs) => [readUser(text, inputs)],
  add: (spec, userInputs, inputs) => {
    const items = userInputs.map((user) => {
      const { name, password } = user;
      const hash = () => inputs.hashPassword?.(`${spec.name}/${name}`, password) ?? '';
      const hashed = hashes.get(user) ?? { name, passwordHash: looksHashed(password) ? password : hash() };
      hashes.set(user, hashed);
      return hashed;
    });
    return hashedUsers.add(spec, items, inputs);
  },
  remove: hashedUsers.remove,
};

/** Returns a test for the item that equals the parsed text. */
export function sameAs(parse: (text: string) => string) {
  return (text: string) => {
    const wanted = parse(text);
    return (item: string) => item === wanted;
  };
}

export const block = 'Domain settings';

/** Deployers may use all of these, and each flag `--domain-NAME` is also the field `NAME=` of a domain. */
export const WEB_REQUESTS: readonly Setting[] = [
  ingress.value('plainHttp', {
    kind: boolean,
    unset: false,
    title: 'Plain HTTP',
    flag: '--domain-http',
    help: 'Serve plain HTTP instead of redirecting to HTTPS',
    key: 'x-ingress.http',
    form: { words: ['', 'true'], example: 'false', none: 'false' },
    items: (isServed: boolean) => (isServed ? [true] : []),
    pretty: {
      block,
      label: 'Plain HTTP',
      rank: -1,
      text: (spec) => (spec.ingress?.plainHttp ? 'served' : undefined),
    },
  }),
  list('ingress.users', users, {
    title: 'Users',
    flag: '--domain-auth <name:password>',
    help: 'user who can open the domains, with a password or an htpasswd hash',
    key: 'x-ingress.auth',
    yaml: 'users',
    form: { example: 'a line of htpasswd -nB' },
    pretty: {
      block,
      label: 'Users',
      text: (spec) => spec.ingress?.users?.map(({ name }) => name).join(', '),
    },
    holds: 'name passwordHash',
    items: (stored: readonly IngressUser[]) =>
      stored.map(({ name, passwordHash }) => ({ name, password: passwordHash })),
    format: ({ name, password }) => `${name}:${password}`,
    nameOf: ({ name }) => name,
  }),
  ingress.list('allowed', {
    kind: clients,
    isOptional: true,
    title: 'Allowed clients',
    flag: '--domain-allow <block>',
    help: 'block of addresses that can open the domains: 10.0.0.0/8',
    key: 'x-ingress.allow',
    form: { example: '10.0.0.0/8' },
    pretty: { block, label: 'Allowed' },
    named: sameAs(parseClients),
  }),
  ingress.value('login', {
    kind: login,
    title: 'Login service',
    flag: '--domain-login <url>',
    help: 'Ask a service whether each request is allowed: http://authelia:9091/api/verify (none = no login)',
    key: 'x-ingress.login',
    form: { example: 'http://authelia:9091/api/verify', none: 'none' },
    pretty: { block, label: 'Login' },
    since: 8,
    set: (spec, url) => {
      const next = inIngress(ofIngress('login')).put(spec, url);
      return url === undefined ? inIngress(ofIngress('loginHeaders')).put(next, undefined) : next;
    },
  }),
  namedList('loginHeaders', name, String, {
    title: 'Headers from the login',
    flag: '--domain-login-header <name>',
    help: 'header of the login service that the tasks get',
    key: 'x-ingress.login_headers',
    form: { example: 'Remote-User' },
    pretty: { block, label: 'Login headers' },
  }),
  namedList('middlewares', name, String, {
    title: 'Middlewares',
    flag: '--domain-middleware <name>',
    help: 'middleware of the swarm, or from the labels of a service',
    key: 'x-ingress.middlewares',
    form: { example: 'office-only' },
    pretty: { block, label: 'Middlewares' },
  }),
  value('ingress.rateLimit', rateField, {
    items: (rateLimit: number, spec) => {
      const ratePeriodMs = spec?.ingress?.ratePeriodMs;
      return [ratePeriodMs === undefined ? { rateLimit } : { rateLimit, ratePeriodMs }];
    },
    format: rate.format,
    yaml: rate.yaml,
    title: 'Requests per client',
    flag: '--domain-rate <rate>',
    help: 'Maximum requests of one client address: 100/s or 30/m (0 = unlimited)',
    key: 'x-ingress.rate',
    form: { example: 'unlimited, or 100/s', none: '0' },
    pretty: { block, label: 'Rate limit' },
  }),
  shown('ingress.ratePeriodMs', {
    title: 'Requests are counted over',
    format: duration.format,
    since: 8,
    feature: null,
  }),
  ingress.value('stickyCookie', {
    kind: cookie,
    title: 'Sticky session cookie',
    flag: '--domain-sticky [cookie|true|false]',
    help: 'Use a cookie to send each client to the same task',
    key: 'x-ingress.sticky',
    form: { example: 'none', none: 'false' },
    pretty: { block, label: 'Cookie' },
  }),
  ingress.value('responseTimeoutMs', {
    kind: duration,
    unset: 0,
    title: 'Response timeout',
    flag: '--domain-timeout <duration>',
    help: 'Maximum time for a task to start its response (default 1m)',
    key: 'x-ingress.timeout',
    form: { example: '1m', none: '0' },
    pretty: { block, label: 'Timeout' },
  }),
  ingress.list('headers', {
    kind: header,
    isOptional: true,
    title: 'Response headers',
    flag: '--domain-header <name:value>',
    help: 'header for all responses: "Name: value"',
    key: 'x-ingress.headers',
    form: { example: 'X-Frame-Options: DENY' },
    pretty: { block, label: 'Headers' },
    holds: 'name value',
    nameOf: ({ name }) => name,
    keyOf: ({ name }) => name.toLowerCase(),
    named: (text) => {
      const [wanted = ''] = text.toLowerCase().split(':', 1);
      return ({ name }) => name.toLowerCase() === wanted.trim();
    },
  }),
  namedList('requestHeaders', header, (item: IngressHeader) => item.name, {
    title: 'Request headers',
    flag: '--domain-request-header <name:value>',
    help: 'header for all requests: "Name: value"',
    key: 'x-ingress.request_headers',
    form: { example: 'X-Forwarded-Proto: https' },
    pretty: { block, label: 'Request headers' },
    holds: 'items.name items.value',
  }),
  ingress.value('compress', {
    kind: boolean,
    unset: false,
    title: 'Compression',
    flag: '--domain-compress',
    help: 'Compress text in responses with gzip',
    key: 'x-ingress.compress',
    form: { words: ['', 'true'], example: 'false', none: 'false' },
    pretty: { block, label: 'Compression', text: (spec) => (spec.ingress?.compress ? 'gzip' : undefined) },
    since: 8,
  }),
  ingress.value('protocol', {
    kind: protocol,
    unset: 'http',
    title: 'Protocol of the tasks',
    flag: '--domain-protocol <protocol>',
    help: 'What the tasks speak on the ports of the domains: http (default), https or h2c',
    key: 'x-ingress.protocol',
    form: { words: ['', 'https', 'h2c'], example: 'http', none: 'http' },
    pretty: { block, label: 'Protocol' },
    since: 8,
  }),
];

export function fieldNameOf({ path }: Setting): keyof RouteSettings {
  return path.slice('ingress.'.length) as keyof RouteSettings;
}

/** The paths of all their values in a message, such as `users.name`. */
export const WEB_REQUEST_FIELDS: readonly string[] = WEB_REQUESTS.flatMap(
  (row) => row.holds?.split(' ').map((inner) => `${fieldNameOf(row)}.${inner}`) ?? fieldNameOf(row),
);
