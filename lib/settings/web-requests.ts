// The values that both a service and a single domain can have.

import type { IngressHeader, RouteSettings } from '../domain/objects.ts';
import { looksHashed, parseClients, parseLogin, parseUser, splitUser } from '../ingress/access.ts';
import { DEFAULT_COOKIE } from '../ingress/traefik-labels.ts';
import type { Inputs } from '../specification/inputs.ts';
import { invalid, quote } from '../text/requirements.ts';
import { parseBoolean } from '../text/units.ts';
import { type Kind, rate as perSecond, word } from './kinds.ts';

export const clients: Kind<string> = { read: (text) => parseClients(text), format: String, yaml: 'strings' };
export const name: Kind<string> = { read: (text) => text.trim(), format: String, yaml: 'strings' };

const protocols = word(['http', 'https', 'h2c']);

export const protocol: typeof protocols = {
  ...protocols,
  read: (text, refuse, inputs) => protocols.read(text.trim().toLowerCase(), refuse, inputs),
};

/** The URL of a login service; `none` removes it. An empty text is refused, as it may come from an unset variable. */
export const login: Kind<string> = {
  read: (text) => (text.trim().toLowerCase() === 'none' ? undefined : parseLogin(text)),
  format: String,
  yaml: 'string',
};

export const header: Kind<IngressHeader> = {
  read: (text, refuse) => {
    const [, name, value = ''] = /^\s*([^\s:]+)\s*:\s*(.*?)\s*$/s.exec(text) ?? [];
    if (name === undefined) throw refuse('expected "Name: value"');
    return { name, value };
  },
  format: ({ name, value }) => `${name}: ${value}`,
  yaml: 'headers',
};

/** The name of a cookie; `true` is the default name, and `false` means no cookie. */
export const cookie: Kind<string> = {
  read: (text) => {
    const isWanted = parseBoolean(text);
    if (isWanted === undefined) return text.trim() === '' ? undefined : text.trim();
    return isWanted ? DEFAULT_COOKIE : undefined;
  },
  format: String,
  yaml: 'boolean or string',
};

export type Rate = Required<Pick<RouteSettings, 'rateLimit'>> & Pick<RouteSettings, 'ratePeriodMs'>;

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

/** Requests of a client, with the period unless the number of requests per second implies it. */
export const rate: Kind<Rate> = {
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
export interface UserInput {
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
