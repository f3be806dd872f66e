import type { Ingress, IngressHeader, IngressRoute, IngressUser, ServiceSpec } from '../domain/objects.ts';
import { looksHashed, parseClients, parseUser, splitUser } from '../ingress/access.ts';
import { addressOf, formatDomain, parseDomain, parseHost } from '../ingress/domain.ts';
import { isBlankIngress } from '../ingress/ingress.ts';
import { DEFAULT_COOKIE } from '../ingress/traefik-labels.ts';
import {
  inside,
  type Lens,
  type ListField,
  lensesOf,
  listField,
  withoutEmpty,
} from '../specification/field.ts';
import { invalid, quote } from '../text/requirements.ts';
import { parseBoolean } from '../text/units.ts';
import { boolean, duration, type Kind, rate } from './kinds.ts';
import { list, type Setting, settingsOf, shown } from './setting.ts';

const ofIngress = lensesOf<Ingress>();

function inIngress<Value>(inner: Lens<Ingress, Value>): Lens<ServiceSpec, Value> {
  return inside(withoutEmpty(lensesOf<ServiceSpec>()('ingress'), isBlankIngress), inner, {
    routes: [],
    redirects: [],
  });
}

const ingress = settingsOf<Ingress>('ingress', inIngress);

const domain: Kind<IngressRoute> = {
  read: (text) => parseDomain(text),
  format: formatDomain,
  yaml: 'domains',
};
const host: Kind<string> = { read: (text) => parseHost(text), format: String, yaml: 'strings' };
const clients: Kind<string> = { read: (text) => parseClients(text), format: String, yaml: 'strings' };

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

const MAX_PASSWORD_LENGTH = 200;

/** A user with a password, or with its hash as htpasswd writes it. */
interface UserInput {
  readonly name: string;
  readonly password: string;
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
  read: (text, _refuse, { hashPassword }) => {
    const [name, password] = splitUser(text);
    const subject = `domain user ${quote(name)}`;
    if (looksHashed(password)) return [{ name, password: parseUser(text).passwordHash }];
    if (password.length > MAX_PASSWORD_LENGTH)
      throw invalid(subject, `the password is longer than ${MAX_PASSWORD_LENGTH} characters`);
    if (hashPassword === undefined)
      throw invalid(subject, 'only hashed passwords are accepted here', 'create one with htpasswd -nB NAME');
    return [{ name, password }];
  },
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

export const DOMAINS: readonly Setting[] = [
  shown('ingress', { title: 'Domains', since: 7, feature: 'domains' }),
  ingress.list('routes', {
    kind: domain,
    title: 'Domains',
    flag: '--domain <host[/path][:port]>',
    help: 'domain for web requests: shop.example.com/api:8080, optionally with strip-path',
    key: 'x-ingress.domains',
    note: 'Domains for web requests: `shop.example.com/api:8080`, or a mapping with `host`, `path`, `port` and `strip_path`',
    form: { example: 'shop.example.com:8080' },
    holds: 'host path port stripPath exactPath',
    nameOf: addressOf,
    named: (text) => {
      const wanted = addressOf(parseDomain(text));
      return (route) => addressOf(route) === wanted;
    },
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
  ingress.value('rateLimit', {
    kind: rate,
    title: 'Requests per client',
    flag: '--domain-rate <rate>',
    help: 'Maximum requests of one client address: 100/s or 30/m (0 = unlimited)',
    key: 'x-ingress.rate',
    form: { example: 'unlimited, or 100/s', none: '0' },
    pretty: { block, label: 'Rate limit' },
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
