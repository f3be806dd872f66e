import type { RegistryLogin } from '../../lib/domain/image.ts';
import { SkepError } from '../../lib/errors.ts';
import { asRecord, countOrZero, parseJson, textOrEmpty } from '../../lib/text/json-fields.ts';
import { MS_PER_SECOND } from '../../lib/text/units.ts';

const CLIENT_ID = 'skep';
/** The default lifetime in Docker's token specification. */
const DEFAULT_LIFETIME_S = 60;
const LONGEST_LIFETIME_S = 24 * 3600;
/** A token is used for only this fraction of its lifetime, to allow for delays and clock skew. */
const USABLE_LIFETIME_FRACTION = 0.8;

export interface TokenRequest {
  readonly method: 'GET' | 'POST';
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | null;
}

export interface Token {
  readonly value: string;
  /** How long the token may be used, counted from the time of the request. */
  readonly usableMs: number;
}

/** Returns `Basic …` (RFC 7617). */
export function basicAuthorization({ username, password }: RegistryLogin): string {
  const bytes = new TextEncoder().encode(`${username}:${password}`);
  let binary = '';
  for (const byte of bytes) binary += String.fromCharCode(byte);
  return `Basic ${btoa(binary)}`;
}

function scopesOf(
  challenge: Challenge,
  wanted: readonly string[],
  extra: readonly string[],
): readonly string[] {
  const named = (challenge.parameters.scope ?? '').split(' ').filter((scope) => scope !== '');
  return [...new Set([...(named.length > 0 ? named : wanted), ...extra])];
}

/**
 * Returns the request for a token (Docker registry token authentication, or OAuth2 with an identity token). Throws
 * UNAUTHENTICATED when the challenge has no valid address.
 */
export function planTokenRequest(
  challenge: Challenge,
  access: {
    readonly scopes: readonly string[];
    readonly extraScopes: readonly string[];
    readonly login: RegistryLogin | null;
  },
): TokenRequest {
  const { realm = '', service = '' } = challenge.parameters;
  if (!URL.canParse(realm)) {
    throw new SkepError(
      'UNAUTHENTICATED',
      'the registry requires a token, but sent no valid address of a token server',
    );
  }
  const url = new URL(realm);
  const scopes = scopesOf(challenge, access.scopes, access.extraScopes);
  if (access.login !== null && access.login.identityToken !== '') {
    const body = new URLSearchParams({
      grant_type: 'refresh_token',
      service,
      client_id: CLIENT_ID,
      refresh_token: access.login.identityToken,
    });
    if (scopes.length > 0) body.set('scope', scopes.join(' '));
    const headers = { 'content-type': 'application/x-www-form-urlencoded' };
    return { method: 'POST', url: url.href, headers, body: body.toString() };
  }
  if (service !== '') url.searchParams.set('service', service);
  for (const scope of scopes) url.searchParams.append('scope', scope);
  if (access.login === null) return { method: 'GET', url: url.href, headers: {}, body: null };
  url.searchParams.set('account', access.login.username);
  const headers = { authorization: basicAuthorization(access.login) };
  return { method: 'GET', url: url.href, headers, body: null };
}

/** Parses the answer of a token server. Throws UNAUTHENTICATED if it contains no valid token. */
export function parseToken(bytes: Uint8Array, server: string): Token {
  const what = `the answer of the token server ${server}`;
  const record = asRecord(parseJson(bytes, what), what);
  const value = textOrEmpty(record.token, 'token') || textOrEmpty(record.access_token, 'access_token');
  if (!/^[\x21-\x7e]+$/.test(value))
    throw new SkepError('UNAUTHENTICATED', `${what} contains no valid token`);
  const lifetime = countOrZero(record.expires_in, 'expires_in') || DEFAULT_LIFETIME_S;
  return {
    value,
    usableMs: Math.min(lifetime, LONGEST_LIFETIME_S) * MS_PER_SECOND * USABLE_LIFETIME_FRACTION,
  };
}

/** One authentication scheme that a server offers (RFC 9110, 11.3). */
export interface Challenge {
  /** In lower case: `bearer`, `basic`. */
  readonly scheme: string;
  /** Names in lower case. */
  readonly parameters: Readonly<Record<string, string>>;
}

/** More than any registry sends. */
const MAX_HEADER_LENGTH = 8192;
const TOKEN = /[!#$%&'*+\-.^_`|~0-9A-Za-z]+/y;
const TOKEN68 = /[A-Za-z0-9\-._~+/]+=*(?=\s*(?:,|$))/y;

function refuse(reason: string): never {
  throw new SkepError('UNAUTHENTICATED', `the registry sent a malformed WWW-Authenticate header: ${reason}`);
}

interface Reader {
  readonly text: string;
  at: number;
}

function take(reader: Reader, pattern: RegExp): string | null {
  pattern.lastIndex = reader.at;
  const match = pattern.exec(reader.text);
  if (match === null) return null;
  reader.at += match[0].length;
  return match[0];
}

function skipSpace(reader: Reader): void {
  take(reader, /[ \t]+/y);
}

function readQuoted(reader: Reader): string {
  let value = '';
  for (reader.at += 1; reader.at < reader.text.length; reader.at++) {
    const character = reader.text.charAt(reader.at);
    if (character === '"') {
      reader.at += 1;
      return value;
    }
    if (character === '\\') reader.at += 1;
    value += reader.text.charAt(reader.at);
  }
  return refuse('unclosed quotation mark');
}

/** Reads `name=value`; null when the next scheme follows. */
function parameter(reader: Reader): readonly [string, string] | null {
  const start = reader.at;
  const name = take(reader, TOKEN);
  skipSpace(reader);
  if (name === null || reader.text.charAt(reader.at) !== '=') {
    reader.at = start;
    return null;
  }
  reader.at += 1;
  skipSpace(reader);
  const value = reader.text.charAt(reader.at) === '"' ? readQuoted(reader) : (take(reader, TOKEN) ?? '');
  return [name.toLowerCase(), value];
}

function skipSeparators(reader: Reader): void {
  take(reader, /[ \t,]+/y);
}

function challenge(reader: Reader): Challenge {
  const scheme = take(reader, TOKEN) ?? refuse('the scheme is missing');
  skipSpace(reader);
  const parameters = new Map<string, string>();
  const token68 = take(reader, TOKEN68);
  // A single word here is the next scheme or a token68 value. No supported scheme uses token68.
  if (token68 !== null) return { scheme: scheme.toLowerCase(), parameters: {} };
  for (;;) {
    skipSeparators(reader);
    const pair = parameter(reader);
    if (pair === null) break;
    // The first value wins, so that appended text cannot replace it.
    if (!parameters.has(pair[0])) parameters.set(...pair);
  }
  return { scheme: scheme.toLowerCase(), parameters: Object.fromEntries(parameters) };
}

/**
 * Parses the WWW-Authenticate header, with one or several challenges (RFC 9110, 11.6.1). Several header lines are
 * joined by commas. Throws UNAUTHENTICATED when it is malformed.
 */
export function parseChallenges(header: string): readonly Challenge[] {
  if (header.length > MAX_HEADER_LENGTH) refuse(`it has ${header.length} characters`);
  const reader: Reader = { text: header, at: 0 };
  const challenges: Challenge[] = [];
  skipSeparators(reader);
  while (reader.at < header.length) {
    challenges.push(challenge(reader));
    skipSeparators(reader);
  }
  return challenges;
}

/** Chooses the challenge to answer: a token if possible, because it grants only the requested access. */
export function chooseChallenge(challenges: readonly Challenge[]): Challenge | null {
  return (
    challenges.find(({ scheme }) => scheme === 'bearer') ??
    challenges.find(({ scheme }) => scheme === 'basic') ??
    null
  );
}
