import type { Ingress, IngressHeader, IngressRoute, IngressUser, ServiceSpec } from '../domain/objects.ts';
import { looksHashed, parseClients, parseUser } from '../ingress/access.ts';
import { addressOf, parseHost } from '../ingress/domain.ts';
import { GIVEN_UP } from '../ingress/domain-moves.ts';
import { hasOwnDomains, ingressOf, isBlankIngress } from '../ingress/ingress.ts';
import {
  type Field,
  inside,
  type Lens,
  type ListField,
  lensesOf,
  listField,
  withoutEmpty,
} from '../specification/field.ts';
import { boolean, duration, type Kind, wrapped } from './kinds.ts';
import { formatRoute, readAddress, readRoute, withProtectionOf } from './route-text.ts';
import { type Description, list, repeated, type Setting, settingsOf, shown, value } from './setting.ts';
import {
  clients,
  cookie,
  header,
  login,
  name,
  protocol,
  type Rate,
  rate,
  readUser,
  type UserInput,
} from './web-requests.ts';

const ofIngress = lensesOf<Ingress>();

function inIngress<Value>(inner: Lens<Ingress, Value>): Lens<ServiceSpec, Value> {
  return inside(withoutEmpty(lensesOf<ServiceSpec>()('ingress'), isBlankIngress), inner, {
    routes: [],
    redirects: [],
  });
}

const ingress = settingsOf<Ingress>('ingress', inIngress);

const host: Kind<string> = { read: (text) => parseHost(text), format: String, yaml: 'strings' };

const plainRoutes = listField(
  inIngress(ofIngress('routes')),
  (text, _refuse, inputs) => [readRoute(text, inputs)],
  {
    keyOf: addressOf,
    named: (text) => {
      const wanted = readAddress(text);
      return (route) => addressOf(route) === wanted;
    },
  },
);

/** A domain that replaces another one keeps its protection. */
const routes: ListField<ServiceSpec, IngressRoute> = {
  ...plainRoutes,
  add: (spec, added, inputs) => {
    const known = new Map(spec.ingress?.routes.map((route) => [addressOf(route), route]));
    const items = added.map((requested) => {
      const address = addressOf(requested);
      const { route, kept } = withProtectionOf(known.get(address), requested);
      known.set(address, route);
      if (kept.length > 0)
        inputs.warn?.(
          `domain ${address} keeps its ${kept.join(' and ')}; for a new start, add --domain-rm ${address}`,
        );
      return route;
    });
    return plainRoutes.add(spec, items, inputs);
  },
};

const takenRoutes: ListField<ServiceSpec, IngressRoute> = {
  ...routes,
  read: (text, _refuse, inputs) => [{ ...readRoute(text, inputs), move: { fromServiceId: '', untilMs: 0 } }],
};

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
function sameAs(parse: (text: string) => string) {
  return (text: string) => {
    const wanted = parse(text);
    return (item: string) => item === wanted;
  };
}

const block = 'Domain settings';

/** An explicit false is stored, so that the managers can tell it from an unset value, which keeps the current mode. */
const maintenance = inIngress(ofIngress('maintenance'));

export const withMaintenance = maintenance.put;

/** Domains win over labels. If an update adds the first one, the sites of the labels stay. */
export function withKeptLabels(before: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const isFirst = !hasOwnDomains(before) && hasOwnDomains(spec);
  const hasSites = [before, spec].every(({ labels }) => ingressOf({ labels }) !== undefined);
  const isKept = hasOwnDomains(spec) && (isFirst ? hasSites : spec.ingress?.keepsLabels === true);
  return spec.ingress === undefined
    ? spec
    : inIngress(ofIngress('keepsLabels')).put(spec, isKept || undefined);
}

function routeInDiffs(route: IngressRoute): string {
  const { move } = route;
  if (move === undefined) return formatRoute(route);
  const state =
    move.isLeaving === true ? 'moved away' : move.untilMs === GIVEN_UP ? 'move given up' : 'moving here';
  return `${formatRoute(route)} (${state})`;
}

export const DOMAINS: readonly Setting[] = [
  shown('ingress', { title: 'Domains', since: 7, feature: 'domains' }),
  list('ingress.routes', routes, {
    title: 'Domains',
    flag: '--domain <host[/path][:port]>',
    help: 'domain for web requests: shop.example.com/api:8080, optionally with settings: ,strip-path,auth=ann:PASSWORD',
    key: 'x-ingress.domains',
    note: 'Domains for web requests: `shop.example.com/api:8080`, or a mapping with `host`, `path`, `port`, `strip_path`, `rewrite`, `priority`, and the other keys of `x-ingress` except `redirect` and `maintenance`',
    yaml: 'domains',
    form: { example: 'shop.example.com:8080' },
    holds: 'host path port stripPath exactPath',
    format: formatRoute,
    describe: routeInDiffs,
    nameOf: addressOf,
  }),
  repeated('ingress.routes.move', takenRoutes, {
    title: 'Moving domains',
    flag: '--domain-take <host[/path][:port]>',
    help: 'Take a domain from another service, which serves it until this one is ready',
    holds: 'fromServiceId untilMs isLeaving',
    since: 8,
  }),
  shown('ingress.routes.priority', {
    title: 'Priorities of domains',
    since: 8,
    feature: 'priorities of domains',
  }),
  shown('ingress.routes.portSource', { title: 'Default ports of domains', since: 8, feature: null }),
  shown('ingress.routes.rewrite', { title: 'Rewritten paths', since: 8, feature: 'rewritten paths' }),
  shown('ingress.routes.settings', {
    title: 'Settings of single domains',
    holds: [
      'users.name users.passwordHash allowed headers.name headers.value plainHttp rateLimit ratePeriodMs stickyCookie',
      'responseTimeoutMs requestHeaders.items.name requestHeaders.items.value login loginHeaders.items',
      'middlewares.items compress protocol',
    ].join(' '),
    since: 8,
    feature: 'settings of single domains',
  }),
  shown('ingress.keepsLabels', {
    title: 'Traefik labels besides domains',
    since: 8,
    feature: 'domains besides Traefik labels',
  }),
  ingress.list('redirects', {
    kind: host,
    title: 'Redirected domains',
    flag: '--domain-redirect <host>',
    help: 'domain that only redirects to the first one',
    key: 'x-ingress.redirect',
    form: { example: 'www.example.com' },
    pretty: { block, label: 'Redirected' },
    named: sameAs(parseHost),
  }),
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
  ingress.value('maintenance', {
    kind: boolean,
    title: 'Maintenance',
    key: 'x-ingress.maintenance',
    note: 'Answer with a maintenance page, like `skep service maintenance`. Without the key, the current mode stays',
    pretty: {
      block,
      label: 'Maintenance',
      rank: -2,
      text: (spec) => (spec.ingress?.maintenance ? 'on' : undefined),
    },
  }),
];
