// The sign-on of browsers and terminals. A manager keeps nothing while the person is at the provider: a browser holds its
// ticket in a cookie, and a terminal the code of the provider.

import { createHmac } from 'node:crypto';
import { accessOf } from '../../lib/access/accounts.ts';
import type { Cluster, SignOn } from '../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../lib/errors.ts';
import type { Seams } from '../../lib/seams.ts';
import type { JsonRecord } from '../../lib/text/json-fields.ts';
import {
  grantedGroups,
  groupsOf,
  nameOf,
  RETURN_PATH,
  requireSignOn,
  requireVerified,
} from '../../manager/access/core/sign-on-rules.ts';
import { type FailureTable, isBlocked, recordFailure } from '../../manager/ca/core/failure-limit.ts';
import {
  askForDevice,
  beginCodeFlow,
  beginDeviceFlow,
  type Challenge,
  finishCodeFlow,
  ProviderRefusal,
} from '../../platform/openid-provider.ts';
import type { SignOnAnswer } from '../../proto/local/over-tls.ts';
import type { Caller, CreatedToken } from '../../proto/messages.ts';
import type { Recorder } from '../../proto/recorder.ts';
import { readCookie, SIGN_ON_PATH } from './core/request-rules.ts';
import type { LoginTokens } from './login-tokens.ts';

const TICKET_COOKIE = '__Host-skep-sign-on';
const TICKET_MS = 10 * 60_000;
const TICKET_BYTES = 32;
/** The limits for concurrent requests to the provider, which anybody can cause. */
const MAX_WAITING = 20;
const MAX_WAITING_FROM_ADDRESS = 4;

export interface SignOnOptions extends Seams {
  readonly cluster: () => Cluster | undefined;
  readonly tokens: LoginTokens;
  readonly recorder: Pick<Recorder, 'record'>;
}

type Client = Required<Pick<Caller, 'way' | 'address'>>;

class Busy extends SkepError {}

/** Only managers can compute these values, and a changed ticket gives others. */
function challengeOf({ key }: SignOn, ticket: string): Challenge {
  const derive = (purpose: string) =>
    createHmac('sha256', key).update(`${purpose} ${ticket}`).digest('base64url');
  return { state: derive('state'), nonce: derive('nonce'), verifier: derive('verifier') };
}

function hasGroups({ spec }: SignOn): (claims: JsonRecord) => boolean {
  return (claims) => groupsOf(claims, spec.groupsClaim) !== undefined;
}

/** Returns a function that runs a step of a sign-on within the limits, and records its failure. */
function createSteps({ cluster, recorder, clock, log }: SignOnOptions) {
  const failures: FailureTable = new Map();
  const waiting: string[] = [];
  return async <Result>(
    client: Client,
    run: (signOn: SignOn, seen: Record<string, string>) => Promise<Result>,
  ) => {
    const signOn = requireSignOn(cluster());
    const { address } = client;
    const isBusy =
      waiting.length >= MAX_WAITING ||
      waiting.filter((other) => other === address).length >= MAX_WAITING_FROM_ADDRESS;
    if (isBusy)
      throw new Busy('RESOURCE_EXHAUSTED', 'too many sign-ons are in progress', { help: 'try again' });
    if (isBlocked(failures, address, clock.nowMs()))
      throw new SkepError('RESOURCE_EXHAUSTED', 'too many sign-ons have failed', { help: 'wait a minute' });
    const seen: Record<string, string> = {};
    waiting.push(address);
    try {
      return await run(signOn, seen);
    } catch (error) {
      recordFailure(failures, address, clock.nowMs());
      if (error instanceof ProviderRefusal)
        log('warn', 'A sign-on failed.', { error: error.message, explanation: error.explanation });
      else if (hasCode(error, 'UNAVAILABLE'))
        log('warn', 'A sign-on failed.', { error: describeError(error) });
      const { name = '', ...details } = seen;
      const caller: Caller = { ...client, kind: 'stranger', name, nodeId: '', proof: 'sign-on' };
      recorder.record({ verb: 'login', caller, details, error });
      throw error;
    } finally {
      waiting.splice(waiting.indexOf(address), 1);
    }
  };
}

/** Creates the token of the person whom the claims describe. Notes in `seen` what the audit log should say. */
async function admitPerson(
  { cluster, tokens, recorder }: SignOnOptions,
  {
    signOn,
    client,
    seen,
  }: { readonly signOn: SignOn; readonly client: Client; readonly seen: Record<string, string> },
  claims: JsonRecord,
): Promise<CreatedToken> {
  const { groupsClaim } = signOn.spec;
  const name = nameOf(claims);
  const named = groupsOf(claims, groupsClaim);
  const details = {
    subject: String(claims.sub),
    ...(named === undefined ? { missingClaim: groupsClaim } : { groups: named.join(', ') || 'none' }),
  };
  Object.assign(seen, { name, ...details });
  requireVerified(claims, groupsClaim);
  const groups = grantedGroups(cluster(), name, named ?? []);
  const created = await tokens.create({ kind: 'sign-on', name, groups }, signOn.key);
  recorder.record({
    verb: 'login',
    caller: { ...client, kind: 'user', name, nodeId: '', proof: 'sign-on' },
    details,
  });
  return created;
}

export type SignOns = ReturnType<typeof createSignOns>;

export function createSignOns(options: SignOnOptions) {
  const { cluster, clock, random } = options;
  const step = createSteps(options);
  // With SameSite=Strict, the browser would not send it when it comes back from the provider.
  const cookieOf = (ticket: string) =>
    `${TICKET_COOKIE}=${ticket}; Path=/; HttpOnly; SameSite=Lax; Max-Age=${TICKET_MS / 1_000}; Secure`;
  return {
    /** Returns the address at which browsers begin; undefined without a sign-on. */
    startUrl(): string | undefined {
      const { signOn } = accessOf(cluster());
      return signOn && signOn.spec.dashboardUrl + SIGN_ON_PATH;
    },
    beginInBrowser: (address: string) =>
      step({ way: 'page', address }, async (signOn) => {
        const { spec } = signOn;
        const secret = Buffer.from(random.bytes(TICKET_BYTES)).toString('base64url');
        const ticket = `${Math.round(clock.nowMs()) + TICKET_MS}.${secret}`;
        const url = await beginCodeFlow(spec, spec.dashboardUrl + RETURN_PATH, challengeOf(signOn, ticket));
        return { url, cookie: cookieOf(ticket) };
      }),
    finishInBrowser(query: string, cookies: string | undefined, address: string): Promise<CreatedToken> {
      const client = { way: 'page', address } as const;
      return step(client, async (signOn, seen) => {
        const ticket = readCookie(cookies, TICKET_COOKIE) ?? '';
        const challenge = challengeOf(signOn, ticket);
        const isOwn = new URLSearchParams(query).get('state') === challenge.state;
        if (!isOwn || !(clock.nowMs() < Number.parseInt(ticket, 10)))
          throw new SkepError('UNAUTHENTICATED', 'This sign-on has expired, or began in another browser.');
        const url = `${signOn.spec.dashboardUrl}${RETURN_PATH}?${query}`;
        const claims = await finishCodeFlow(signOn.spec, url, challenge, hasGroups(signOn));
        return admitPerson(options, { signOn, client, seen }, claims);
      });
    },
    async beginInTerminal(address: string): Promise<SignOnAnswer> {
      if (accessOf(cluster()).signOn === undefined) return { kind: 'none' };
      return { kind: 'code', ...(await step({ way: 'cli', address }, ({ spec }) => beginDeviceFlow(spec))) };
    },
    finishInTerminal(deviceCode: string, address: string) {
      const client = { way: 'cli', address } as const;
      return step(client, async (signOn, seen) => {
        const claims = await askForDevice(signOn.spec, deviceCode, hasGroups(signOn));
        return typeof claims === 'string' ? claims : admitPerson(options, { signOn, client, seen }, claims);
      }).catch((thrown: unknown) => {
        if (thrown instanceof Busy) return 'slow-down' as const;
        throw thrown;
      });
    },
  };
}
