// The rules for the settings of the sign-on, and for the tokens that people get when they log in.

import { accessOf, rightsOfAccount, usersOf, withAccess } from '../../../lib/access/accounts.ts';
import type { Cluster, SignOnSpec, Token, TokenOwner } from '../../../lib/domain/objects.ts';
import { failedPrecondition, notFound, SkepError, tryOr } from '../../../lib/errors.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import { isRecord, type JsonRecord } from '../../../lib/text/json-fields.ts';
import { invalid, quote } from '../../../lib/text/requirements.ts';
import { withToken } from './account-rules.ts';

const HOUR_MS = 3_600_000;
/** The groups of a person are only read at the sign-on, so it has the shorter time. */
export const LOGIN_TTL_MS: Readonly<Record<TokenOwner['kind'], number>> = {
  user: 7 * 24 * HOUR_MS,
  'sign-on': 12 * HOUR_MS,
};
/** A further login ends the oldest one, so that nobody can fill the list of tokens. */
export const MAX_LOGINS = 10;
/** No user has a slash in the name, so a provider cannot pass someone off as one of them. */
export const SIGN_ON_PREFIX = 'sso/';
export const RETURN_PATH = '/sign-on/callback';

const MAX_TEXT_LENGTH = 1_000;
const MAX_PEM_LENGTH = 20_000;
const MAX_SCOPES = 20;
/** The claims of a profile, which people can edit at many providers. */
const PROFILE_CLAIMS = new Set([
  ...['name', 'given_name', 'family_name', 'middle_name', 'nickname', 'preferred_username', 'unique_name'],
  ...['profile', 'picture', 'website', 'gender', 'birthdate', 'zoneinfo', 'locale', 'address'],
]);
/** People enter these themselves, and the claim NAME_verified says whether the provider has checked them. */
const VERIFIED_CLAIMS = new Set(['email', 'phone_number']);

function requireHttps(what: string, text: string): URL {
  const url = tryOr(() => new URL(text), undefined);
  const isPlain = url !== undefined && `${url.username}${url.password}${url.search}${url.hash}` === '';
  if (isPlain && url.protocol === 'https:' && text.length <= MAX_TEXT_LENGTH) return url;
  throw invalid(
    'sign-on',
    `invalid ${what}`,
    'use an address that begins with https://, without a login or query',
  );
}

function requireText(what: string, text: string): string {
  if (text !== '' && text.length <= MAX_TEXT_LENGTH && !/\p{Cc}/u.test(text)) return text;
  throw invalid('sign-on', `the ${what} must be one line of 1 to ${MAX_TEXT_LENGTH} characters`);
}

/** Returns the settings with their defaults. Throws INVALID_ARGUMENT. */
export function checkedSignOn(cluster: Cluster, spec: SignOnSpec): SignOnSpec {
  const { issuer, clientId, clientSecret, caPem } = spec;
  const { href } = requireHttps('issuer', issuer);
  // With such addresses, the library would not compare the issuer.
  if (href.includes('/.well-known/'))
    throw invalid('sign-on', 'the issuer is the address before /.well-known/');
  if (/^https:\/\/login\.microsoftonline\.com\/(common|organizations)(\/|$)/i.test(href))
    throw invalid(
      'sign-on',
      'this issuer accepts the people and roles of every organization',
      'use https://login.microsoftonline.com/TENANT-ID/v2.0',
    );
  const domain = cluster.spec.ingress?.dashboardDomain;
  if (spec.dashboardUrl === '' && domain === undefined)
    throw invalid('sign-on', 'the dashboard has no domain', 'give its address with --dashboard-url');
  const dashboard = requireHttps('address of the dashboard', spec.dashboardUrl || `https://${domain}`);
  if (dashboard.pathname !== '/') throw invalid('sign-on', 'the address of the dashboard cannot have a path');
  const scopes = [...new Set(['openid', ...(spec.scopes.length > 0 ? spec.scopes : ['profile', 'email'])])];
  if (scopes.length > MAX_SCOPES || scopes.some((scope) => !/^[!#-[\]-~]{1,200}$/.test(scope)))
    throw invalid('sign-on', `invalid scopes ${quote(scopes.join(' '))}`, `use up to ${MAX_SCOPES} words`);
  const isCertificate = caPem.includes('-----BEGIN CERTIFICATE-----') && !caPem.includes('PRIVATE KEY');
  if (caPem !== '' && (!isCertificate || caPem.length > MAX_PEM_LENGTH))
    throw invalid(
      'sign-on',
      `the CA must be certificates in PEM, without keys, of up to ${MAX_PEM_LENGTH} bytes`,
    );
  if (PROFILE_CLAIMS.has(spec.groupsClaim.split('.')[0] ?? ''))
    throw invalid(
      'sign-on',
      `people may be able to choose the claim ${quote(spec.groupsClaim)} themselves, and with it their roles`,
      'use a claim with groups or roles, or else sub or email',
    );
  return {
    ...{ issuer, scopes, caPem, dashboardUrl: dashboard.origin },
    clientId: requireText('client ID', clientId),
    clientSecret: clientSecret === '' ? '' : requireText('client secret', clientSecret),
    groupsClaim: requireText('claim for groups', spec.groupsClaim || 'groups'),
  };
}

function withoutTokens(cluster: Cluster, isRemoved: (token: Token) => boolean): Cluster {
  return withAccess(cluster, { tokens: accessOf(cluster).tokens.filter((token) => !isRemoved(token)) });
}

const isSignedOn = ({ owner }: Token): boolean => owner?.kind === 'sign-on';

/** Ends all sign-ons if their groups came from another source. `newKey` is used unless they stay. */
export function withSignOn(cluster: Cluster, spec: SignOnSpec, newKey: string): Cluster {
  const before = accessOf(cluster).signOn;
  const sameSource = ['issuer', 'clientId', 'groupsClaim'] as const;
  if (before !== undefined && sameSource.every((name) => before.spec[name] === spec[name]))
    return withAccess(cluster, { signOn: { ...before, spec } });
  return withAccess(withoutTokens(cluster, isSignedOn), { signOn: { spec, key: newKey } });
}

/** Throws NOT_FOUND. */
export function requireSignOn(cluster: Cluster | undefined) {
  const { signOn } = accessOf(cluster);
  if (signOn !== undefined) return signOn;
  throw notFound('this swarm has no sign-on', { help: 'an admin sets it up with skep sso set' });
}

export function withoutSignOn(cluster: Cluster): Cluster {
  requireSignOn(cluster);
  const { signOn: _, ...access } = accessOf(cluster);
  return withoutTokens({ ...cluster, access }, isSignedOn);
}

/** Ends the sessions and tokens of a person who has signed on. Throws NOT_FOUND. */
export function withoutPerson(cluster: Cluster, name: string): Cluster {
  const isOfPerson = (token: Token) =>
    isSignedOn(token) && [name, SIGN_ON_PREFIX + name].includes(token.owner?.name ?? '');
  if (accessOf(cluster).tokens.some(isOfPerson)) return withoutTokens(cluster, isOfPerson);
  throw notFound(`nobody has signed on as ${quote(name)}`, { help: 'skep token ls shows who has' });
}

/**
 * Adds the token of a person. `proof` is the hash of the password that was checked, or the key of the sign-on that was
 * used. Throws if that has changed since, or if the person has no rights.
 */
export function withLogin(
  cluster: Cluster,
  token: Token & { readonly owner: TokenOwner },
  proof: string,
): Cluster {
  const { owner, name, createdAtMs } = token;
  const current =
    owner.kind === 'user'
      ? usersOf(cluster).find((user) => user.name === owner.name)?.passwordHash
      : accessOf(cluster).signOn?.key;
  if (current !== proof)
    throw failedPrecondition('the accounts changed during the login', { help: 'try again' });
  const own = accessOf(cluster).tokens.filter((other) => other.owner?.name === owner.name);
  const oldest = own.slice(0, Math.max(0, own.length - MAX_LOGINS + 1));
  const changed = withToken(
    withoutTokens(cluster, (other) => oldest.includes(other)),
    token,
    [],
  );
  if (rightsOfAccount(changed, { kind: 'token', name, createdAtMs, groups: [] }, createdAtMs)?.length)
    return changed;
  throw new SkepError('PERMISSION_DENIED', `${owner.name} has no role in this swarm`, {
    help: 'an admin adds one with skep grant add',
  });
}

/** Returns undefined without the claim. A name such as `realm_access.roles` may also be a path. */
export function groupsOf(claims: JsonRecord, claim: string): readonly string[] | undefined {
  const step = (value: unknown, name: string) => (isRecord(value) ? ownEntry(value, name) : undefined);
  const value = ownEntry(claims, claim) ?? claim.split('.').reduce(step, claims);
  return value === undefined ? undefined : [value].flat().filter((group) => typeof group === 'string');
}

/** Throws PERMISSION_DENIED if `claim` has an address or number that the provider has not verified. */
export function requireVerified(claims: JsonRecord, claim: string): void {
  if (!VERIFIED_CLAIMS.has(claim) || claims[claim] === undefined) return;
  const verified = claims[`${claim}_verified`];
  // Some providers send the value as text.
  if (verified === true || verified === 'true') return;
  throw new SkepError(
    'PERMISSION_DENIED',
    `the provider has not verified the ${claim} of ${nameOf(claims)}`,
    {
      help: `confirm it at the provider, which must send ${claim}_verified with it`,
    },
  );
}

/** The name is only for lists and the audit log. It gives no rights. */
export function nameOf(claims: JsonRecord): string {
  const name = [claims.preferred_username, claims.email, claims.sub].find(
    (value) => typeof value === 'string' && /^[^\p{C}\s]{1,255}$/u.test(value),
  );
  if (name !== undefined) return `${SIGN_ON_PREFIX}${name}`;
  throw new SkepError('UNAUTHENTICATED', 'the provider sent no usable name');
}

/** Returns the groups that have a grant. Throws PERMISSION_DENIED if there is none. */
export function grantedGroups(
  cluster: Cluster | undefined,
  name: string,
  groups: readonly string[],
): readonly string[] {
  const names = new Set(
    accessOf(cluster).grants.flatMap(({ grantee }) => (grantee.kind === 'group' ? [grantee.name] : [])),
  );
  const granted = [...new Set(groups)].filter((group) => names.has(group));
  if (granted.length > 0) return granted;
  throw new SkepError('PERMISSION_DENIED', `${name} is in no group that has a role in this swarm`, {
    help: 'skep audit shows an admin which groups the provider named',
  });
}
