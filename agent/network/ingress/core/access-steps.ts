// The steps that decide which requests may pass: addresses, rates, passwords and sizes.

import type { AllowStep, IngressUser, PasswordStep, RateStep } from '../../../../lib/domain/objects.ts';
import { digestOf } from '../../../../lib/images/digest.ts';
import { isApacheHash } from '../../../../lib/ingress/access.ts';
import { isHttpToken } from '../../../../lib/ingress/domain.ts';
import { isAddressBlock } from './conditions.ts';
import { isSet, quoted, section, wholeNumber, withoutHeaderLine } from './syntax.ts';

export type Section = readonly [head: string, text: string];

/** What a step adds to the configuration. */
export interface StepLines {
  readonly request: readonly string[];
  /** Rules for the answer, which apply to the requests that have reached the step. */
  readonly response?: readonly ResponseRule[];
  /** Rules that can replace the answer of a task or a login. */
  readonly replacements?: readonly string[];
  readonly sections?: readonly Section[];
}

export type ResponseRule = readonly [action: string, condition?: string];

export interface StepPlace {
  readonly service: string;
  /** A name for the tests and variables of the step, which no other step of the route has. */
  readonly name: string;
}

export function namedSection(head: string, lines: readonly string[]): Section {
  return [head, section(head, lines)];
}

const NAME_DIGITS = 16;

/** Returns a name for some data, so that a section with the same name always has the same meaning. */
export function nameFor(data: unknown): string {
  return digestOf(new TextEncoder().encode(JSON.stringify(data))).slice(-NAME_DIGITS);
}

/** HAProxy allows at most 64 words in a line. */
const ADDRESSES_PER_LINE = 50;

export function addressAcls(name: string, blocks: readonly string[]): readonly string[] {
  const usable = blocks.filter(isAddressBlock);
  const lines: string[] = [];
  for (let at = 0; at < usable.length; at += ADDRESSES_PER_LINE) {
    lines.push(`acl ${name} src ${usable.slice(at, at + ADDRESSES_PER_LINE).join(' ')}`);
  }
  return lines.length === 0 ? [`acl ${name} always_false`] : lines;
}

export function allowLines({ blocks }: AllowStep, { name }: StepPlace): StepLines {
  return { request: [...addressAcls(name, blocks), `http-request deny deny_status 403 unless ${name}`] };
}

/** Request rates are averages over at least this time, because browsers send many requests at once. */
const SHORTEST_RATE_SECONDS = 10;
const LONGEST_RATE_SECONDS = 86_400;
const RATE_CLIENTS = 100_000;

function tooMany(retrySeconds: number): string {
  return `http-request return status 429 content-type text/plain string 'Too many requests.' hdr Retry-After ${retrySeconds}`;
}

/** Counts only the requests that pass, so that a client above the limit still gets its share. */
export function rateLines({ perSecond, burst, counter }: RateStep, { service, name }: StepPlace): StepLines {
  if (!(perSecond > 0) || !Number.isFinite(perSecond)) return { request: [] };
  const table = `${service}:clients:${nameFor([counter, perSecond, burst])}`;
  const forOneRequest = Math.min(LONGEST_RATE_SECONDS, wholeNumber(1 / perSecond));
  if (burst !== undefined) {
    return {
      request: [
        `http-request lua.take_token txn.${name} ${table} ${perSecond} ${wholeNumber(burst)}`,
        `${tooMany(forOneRequest)} unless ${isSet(`txn.${name}`)}`,
      ],
    };
  }
  // A rate that is no whole number in a second was given for a minute, and is counted over one.
  const seconds = Number.isInteger(perSecond) ? SHORTEST_RATE_SECONDS : Math.max(60, forOneRequest);
  const store = `expire ${2 * seconds}s store gpc0,gpc0_rate(${seconds}s)`;
  return {
    request: [
      `${tooMany(seconds)} if { src,table_gpc0_rate(${table}) ge ${wholeNumber(perSecond * seconds)} }`,
      `http-request set-var(txn.${name}) src_inc_gpc0(${table})`,
    ],
    sections: [namedSection(`backend ${table}`, [`stick-table type ipv6 size ${RATE_CLIENTS} ${store}`])],
  };
}

/** Checking a password takes milliseconds, so a correct one is remembered for this time after its last use. */
const LOGIN_EXPIRY = '1m';
const LOGINS = '10k';

function userLines(users: readonly IngressUser[]): readonly string[] {
  return users
    .filter(
      ({ name, passwordHash }) => name !== '' && /^[!-~]+$/.test(passwordHash) && !isApacheHash(passwordHash),
    )
    .map(({ name, passwordHash }) => `user ${quoted(name)} password ${quoted(passwordHash)}`);
}

/** HAProxy tracks only one key for each counter, so only the first password of a route `remembers`. */
export function passwordLines(
  step: PasswordStep,
  { service, name }: StepPlace,
  remembers: boolean,
): StepLines {
  const { users, realm, removesHeader, userHeader = '' } = step;
  const list = `${service}:logins:${nameFor(users)}`;
  const passed = `txn.${name}`;
  const pass = `http-request set-var(${passed}) bool(true) if !${isSet(passed)}`;
  const remembered = [
    `http-request track-sc1 req.fhdr(authorization,1),sha2(256) table ${list}`,
    `${pass} { sc1_get_gpt0(${list}) eq 1 }`,
  ];
  const request = [
    ...(remembers ? remembered : []),
    ...users
      .filter((user) => user.name !== '' && isApacheHash(user.passwordHash))
      .flatMap((user, index) => [
        // A named ACL, because a user `}` would end one in braces, even in quotes.
        `acl ${name}_${index} http_auth_user -m str -- ${quoted(user.name)}`,
        `${pass} ${name}_${index} { ${quoted(`lua.apache_password(${user.passwordHash})`)} -m bool }`,
      ]),
    `http-request auth realm ${quoted((realm || service).replaceAll(/["\\]/g, '\\$&'))} unless ${isSet(passed)} or { http_auth(${list}) }`,
    ...(remembers ? ['http-request sc-set-gpt0(1) 1'] : []),
    ...(isHttpToken(userHeader)
      ? [withoutHeaderLine(userHeader), `http-request set-header ${quoted(userHeader)} %[http_auth_user]`]
      : []),
    ...(removesHeader === true ? ['http-request del-header authorization'] : []),
  ];
  const table = `stick-table type binary len 32 size ${LOGINS} expire ${LOGIN_EXPIRY} store gpt0`;
  return {
    request,
    sections: [namedSection(`userlist ${list}`, userLines(users)), namedSection(`backend ${list}`, [table])],
  };
}

export function bodyLimitLines(maxBytes: number): StepLines {
  const limit = Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.floor(maxBytes) || 0));
  return {
    request: [
      `http-request deny deny_status 413 if { req.hdr_val(content-length) gt ${limit} }`,
      `filter lua.body_limit ${limit}`,
      // The filter can only end a request with the status 400, whose page would be wrong.
      'http-error status 400',
    ],
    response: [['set-status 413', isSet('txn.too_large')]],
  };
}

/**
 * The action `lua.take_token VARIABLE COUNTER RATE BURST` sets the variable if the client may send a request. Like
 * Traefik, it delays a request that is slightly early. The filter `lua.body_limit BYTES` ends requests that do not
 * announce their length when they become too large.
 */
export const LIMIT_SCRIPT = `local recent, earlier, clients = {}, {}, 0

core.register_action('take_token', { 'http-req' }, function(txn, variable, counter, rate, burst)
  local key, interval, time = counter .. txn.sf:src(), 1 / tonumber(rate), core.now()
  local now = time.sec + time.usec / 1e6
  -- When the client has all its tokens again. The second bound holds after the clock was set back.
  local fullAt = math.min(math.max(now, recent[key] or earlier[key] or 0), now + (burst + 0.5) * interval)
  local wait = fullAt - now - (burst - 1) * interval
  if wait > math.min(interval, 1) / 2 - 1e-6 and wait > 0 then return end
  if recent[key] == nil then clients = clients + 1 end
  recent[key] = fullAt + interval
  if clients > ${RATE_CLIENTS} then recent, earlier, clients = {}, recent, 0 end
  if wait >= 0.001 then core.msleep(math.floor(wait * 1000)) end
  txn:set_var(variable, true)
end, 4)

local BodyLimit = { id = 'body limit', flags = filter.FLT_CFG_FL_HTX }
BodyLimit.__index = BodyLimit

function BodyLimit:new()
  return setmetatable({ left = self.limit }, BodyLimit)
end

function BodyLimit:http_headers(txn, message)
  if message:is_resp() then return end
  local function has(name) return txn.f:req_fhdr_cnt(name) > 0 end
  if has('transfer-encoding') or txn.sf:req_ver() ~= '1.1' and not has('content-length') and not has('upgrade') then
    filter.register_data_filter(self, message.channel)
  end
end

function BodyLimit:http_payload(txn, message)
  self.left = self.left - #(message:body() or '')
  if self.left >= 0 then return end
  -- With txn:done, HAProxy 2.6 would close the connection without an answer.
  txn:set_var('txn.too_large', true)
  error('the body is too large')
end

core.register_filter('body_limit', BodyLimit, function(copy, words)
  copy.limit = tonumber(words[1])
  return copy
end)
`;
