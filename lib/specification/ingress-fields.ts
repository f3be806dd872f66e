import type { Ingress, IngressHeader, IngressUser, ServiceSpec } from '../domain/objects.ts';
import { looksHashed, parseClients, parseUser, splitUser } from '../ingress/access.ts';
import { addressOf, parseDomain, parseHost } from '../ingress/domain.ts';
import { isBlankIngress } from '../ingress/ingress.ts';
import { DEFAULT_COOKIE } from '../ingress/traefik-labels.ts';
import { invalid, quote } from '../text/requirements.ts';
import { parseBoolean } from '../text/units.ts';
import {
  inside,
  type Lens,
  type ListField,
  lensesOf,
  listField,
  type ReadValue,
  readBoolean,
  readDuration,
  valueField,
  withoutEmpty,
} from './field.ts';

const ofIngress = lensesOf<Ingress>();
const ingress = withoutEmpty(lensesOf<ServiceSpec>()('ingress'), isBlankIngress);

function setting<Value>(inner: Lens<Ingress, Value>): Lens<ServiceSpec, Value> {
  return inside(ingress, inner, { routes: [], redirects: [] });
}

/** Returns the lens of a list that is absent when it is empty. */
function optionalList<Item>(inner: Lens<Ingress, readonly Item[]>): Lens<ServiceSpec, readonly Item[]> {
  return setting(withoutEmpty(inner, (items: readonly Item[]) => items.length === 0));
}

const MAX_PASSWORD_LENGTH = 200;

/** A user with a password, or with its hash as htpasswd writes it. */
interface UserInput {
  readonly name: string;
  readonly password: string;
}

const readHeader: ReadValue<readonly IngressHeader[]> = (text, refuse) => {
  const [, name, value = ''] = /^\s*([^\s:]+)\s*:\s*(.*?)\s*$/s.exec(text) ?? [];
  if (name === undefined) throw refuse('expected "Name: value"');
  return [{ name, value }];
};

const RATE_UNITS_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, min: 60_000, h: 3_600_000 };

/** Parses `100/s`, `30/m` or `100` as requests per second; undefined for 0, which means no limit. */
export const readRate: ReadValue<number | undefined> = (text, refuse) => {
  const [, count, unit = 's'] = /^\s*(\d{1,9}(?:\.\d+)?)\s*(?:\/\s*(s|m|min|h))?\s*$/i.exec(text) ?? [];
  if (count === undefined) throw refuse('expected a number of requests such as 100/s or 30/m');
  const rate = (Number(count) * 1_000) / (RATE_UNITS_MS[unit.toLowerCase()] ?? 1_000);
  return rate === 0 ? undefined : rate;
};

export function formatRate(rate: number): string {
  if (Number.isInteger(rate)) return `${rate}/s`;
  const perMinute = Math.round(rate * 60 * 1e6) / 1e6;
  return Number.isInteger(perMinute) ? `${perMinute}/m` : `${Math.round(rate * 3_600 * 1e6) / 1e6}/h`;
}

/** Parses the name of a cookie; `true` is the default name, and `false` means no cookie. */
const readCookie: ReadValue<string | undefined> = (text) => {
  const isWanted = parseBoolean(text);
  if (isWanted === undefined) return text.trim() === '' ? undefined : text.trim();
  return isWanted ? DEFAULT_COOKIE : undefined;
};

const domains = listField(setting(ofIngress('routes')), (text) => [parseDomain(text)], {
  keyOf: addressOf,
  named: (name) => {
    const wanted = addressOf(parseDomain(name));
    return (route) => addressOf(route) === wanted;
  },
});

const hashedUsers = listField(optionalList(ofIngress('users')), (text) => [parseUser(text)], {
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

export const ingressFields = {
  domains,
  redirects: listField(setting(ofIngress('redirects')), (text) => [parseHost(text)], {
    keyOf: (host) => host,
    named: (name) => {
      const wanted = parseHost(name);
      return (host) => host === wanted;
    },
  }),
  plainHttp: valueField(setting(ofIngress('plainHttp')), readBoolean, false),
  users,
  allowed: listField(optionalList(ofIngress('allowed')), (text) => [parseClients(text)], {
    keyOf: (block) => block,
    named: (text) => {
      const wanted = parseClients(text);
      return (block) => block === wanted;
    },
  }),
  rate: valueField(setting(ofIngress('rateLimit')), readRate),
  sticky: valueField(setting(ofIngress('stickyCookie')), readCookie),
  /** Zero means the default. */
  timeout: valueField(setting(ofIngress('responseTimeoutMs')), readDuration, 0),
  headers: listField(optionalList(ofIngress('headers')), readHeader, {
    keyOf: ({ name }) => name.toLowerCase(),
    named: (text) => {
      const [wanted = ''] = text.toLowerCase().split(':', 1);
      return ({ name }) => name.toLowerCase() === wanted.trim();
    },
  }),
  /**
   * An explicit false is stored, so that the managers can tell it from an unset value, which keeps the current mode.
   */
  maintenance: valueField(setting(ofIngress('maintenance')), readBoolean),
};
