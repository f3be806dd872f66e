// The requests to a provider of OpenID Connect. The libraries are loaded with the first one.

import type * as OpenId from 'openid-client';
import type { SignOnSpec } from '../lib/domain/objects.ts';
import { SkepError } from '../lib/errors.ts';
import type { JsonRecord } from '../lib/text/json-fields.ts';
import { quote } from '../lib/text/requirements.ts';

const TIMEOUT_S = 10;
const CLOCK_TOLERANCE_S = 60;
const MAX_ANSWER_BYTES = 1024 ** 2;
const MAX_EXPLANATION_LENGTH = 500;
const DEVICE_GRANT = 'urn:ietf:params:oauth:grant-type:device_code';
/** RFC 8628 prescribes it for a provider that names none. */
const DEFAULT_INTERVAL_S = 5;

/** The values that tie the answer of the provider to one browser. */
export interface Challenge {
  readonly state: string;
  readonly nonce: string;
  readonly verifier: string;
}

type Tokens = OpenId.TokenEndpointResponse & OpenId.TokenEndpointResponseHelpers;

function fieldOf(thrown: unknown, name: string): string {
  const value = (thrown as JsonRecord | undefined)?.[name];
  return typeof value === 'string' ? value : '';
}

/** The provider's explanation is for the log: it can quote settings of the client, or any text from a browser. */
export class ProviderRefusal extends SkepError {
  readonly explanation: string;

  constructor(message: string, explanation: string) {
    super('UNAUTHENTICATED', message, {
      help: explanation && "the manager's log has the provider's explanation",
    });
    this.explanation = explanation.slice(0, MAX_EXPLANATION_LENGTH);
  }
}

/** Does not keep the cause, which may contain the tokens of the provider. */
function explain({ issuer, clientSecret }: SignOnSpec, thrown: unknown): SkepError {
  if (thrown instanceof SkepError) return thrown;
  const cause = (thrown as Error).cause;
  // A provider may name its reason in the header WWW-Authenticate instead of the body.
  const answer: unknown = Array.isArray(cause) ? cause[0]?.parameters : thrown;
  const refusal = fieldOf(answer, 'error');
  if (refusal !== '') {
    // The address of a browser can carry any text in this field.
    const code = /^[a-z_]{1,40}$/.test(refusal) ? refusal : 'an unknown error';
    const description = fieldOf(answer, 'error_description');
    return new ProviderRefusal(
      `the provider ${issuer} refused the sign-on with ${code}`,
      clientSecret === '' ? description : description.replaceAll(clientSecret, '(secret)'),
    );
  }
  const reason = fieldOf(cause, 'message') || fieldOf(thrown, 'message');
  const code = fieldOf(thrown, 'code');
  if (code === 'OAUTH_JWT_TIMESTAMP_CHECK_FAILED') {
    return new SkepError('UNAUTHENTICATED', `the answer of ${issuer} has expired, or is not valid yet`, {
      help: `the clocks of the provider and the manager must agree within ${CLOCK_TOLERANCE_S} seconds`,
    });
  }
  if (fieldOf(cause, 'attribute') === 'issuer') {
    const own = fieldOf((cause as JsonRecord).body, 'issuer');
    return new SkepError('UNAVAILABLE', `the provider at ${issuer} calls itself ${quote(own)}`, {
      help: 'give skep sso set exactly that issuer, or correct it at the provider',
    });
  }
  const status = cause instanceof Response ? ` ${cause.status}` : '';
  return new SkepError('UNAVAILABLE', `cannot use the provider ${issuer}: ${reason}${status}`, {
    help: 'try again; users with a password do not need the provider',
  });
}

/**
 * The library also escapes `-`, `.` and `_`, which Google and Authentik do not decode. Without that, all providers read
 * the same.
 */
function basicAuthentication(secret: string): OpenId.ClientAuth {
  return (_server, client, _body, headers) => {
    const login = [client.client_id, secret].map(encodeURIComponent).join(':');
    headers.set('authorization', `Basic ${btoa(login)}`);
  };
}

function authenticationOf(library: typeof OpenId, secret: string): OpenId.ClientAuth {
  if (secret === '') return library.None();
  return (server, ...rest) => {
    // Basic is the default of the standard, both for providers and for their clients.
    const hasBasic = server.token_endpoint_auth_methods_supported?.includes('client_secret_basic') ?? true;
    return (hasBasic ? basicAuthentication : library.ClientSecretPost)(secret)(server, ...rest);
  };
}

/** Reads the provider's description, and runs `use`. Throws UNAUTHENTICATED or UNAVAILABLE. */
async function withProvider<Result>(
  spec: SignOnSpec,
  use: (library: typeof OpenId, configuration: OpenId.Configuration) => Promise<Result>,
): Promise<Result> {
  const [library, { Agent, fetch }] = await Promise.all([import('openid-client'), import('undici')]);
  const connect = { rejectUnauthorized: true, ...(spec.caPem === '' ? {} : { ca: spec.caPem }) };
  const dispatcher = new Agent({ connect, maxResponseSize: MAX_ANSWER_BYTES });
  const send: OpenId.CustomFetch = async (url, { body, ...options }) => {
    const answer = await fetch(url, { ...options, ...(body ? { body: String(body) } : {}), dispatcher });
    // The library accepts only the Response of Node.js, which is another class than that of undici.
    const text = await answer.text();
    return new Response(text === '' ? null : text, { status: answer.status, headers: [...answer.headers] });
  };
  try {
    const configuration = await library.discovery(
      new URL(spec.issuer),
      spec.clientId,
      { [library.clockTolerance]: CLOCK_TOLERANCE_S },
      authenticationOf(library, spec.clientSecret),
      { [library.customFetch]: send, timeout: TIMEOUT_S, execute: [library.enableNonRepudiationChecks] },
    );
    return await use(library, configuration);
  } catch (thrown) {
    throw explain(spec, thrown);
  } finally {
    await dispatcher.destroy();
  }
}

/** The ID token wins. `email_verified` only vouches for the `email` of its own source. */
export function mergeClaims(ofToken: JsonRecord, ofUserInfo: JsonRecord): JsonRecord {
  const all = { ...ofUserInfo, ...ofToken };
  const valid = (source: JsonRecord) =>
    Object.entries(source).filter(([name]) => {
      const subject = name.replace(/_verified$/, '');
      return source[subject] === all[subject];
    });
  return Object.fromEntries([...valid(ofUserInfo), ...valid(ofToken)]);
}

/** Some providers put only the subject into the ID token, and tell the rest when they are asked. */
async function claimsOf(
  library: typeof OpenId,
  configuration: OpenId.Configuration,
  tokens: Tokens,
  isComplete: (claims: JsonRecord) => boolean,
): Promise<JsonRecord> {
  const claims = tokens.claims();
  if (claims === undefined) throw new SkepError('UNAUTHENTICATED', 'the provider sent no ID token');
  if (isComplete(claims) || configuration.serverMetadata().userinfo_endpoint === undefined) return claims;
  return mergeClaims(claims, await library.fetchUserInfo(configuration, tokens.access_token, claims.sub));
}

/** Throws unless the provider describes itself under its address, and has a signature that Skep can check. */
export function checkProvider(spec: SignOnSpec): Promise<void> {
  return withProvider(spec, async (_library, configuration) => {
    const algorithms = configuration.serverMetadata().id_token_signing_alg_values_supported;
    if (!algorithms?.every((name) => name === 'none' || name.startsWith('HS'))) return;
    throw new SkepError('FAILED_PRECONDITION', `the provider ${spec.issuer} has no key to sign its tokens`, {
      help: 'select a signing key there, such as one for RS256',
    });
  });
}

/** Returns the page of the provider to which a browser goes. */
export function beginCodeFlow(spec: SignOnSpec, returnUrl: string, challenge: Challenge): Promise<string> {
  return withProvider(spec, async (library, configuration) => {
    const parameters = {
      redirect_uri: returnUrl,
      scope: spec.scopes.join(' '),
      state: challenge.state,
      nonce: challenge.nonce,
      code_challenge: await library.calculatePKCECodeChallenge(challenge.verifier),
      code_challenge_method: 'S256',
    };
    return library.buildAuthorizationUrl(configuration, parameters).href;
  });
}

/** Returns the claims about the person whose browser has come back to `url`. */
export function finishCodeFlow(
  spec: SignOnSpec,
  url: string,
  { state, nonce, verifier }: Challenge,
  isComplete: (claims: JsonRecord) => boolean,
): Promise<JsonRecord> {
  return withProvider(spec, async (library, configuration) => {
    const checks = { expectedState: state, expectedNonce: nonce, pkceCodeVerifier: verifier };
    const tokens = await library.authorizationCodeGrant(configuration, new URL(url), checks);
    return claimsOf(library, configuration, tokens, isComplete);
  });
}

export function beginDeviceFlow(spec: SignOnSpec) {
  return withProvider(spec, async (library, configuration) => {
    const { device_authorization_endpoint: endpoint, grant_types_supported: grants } =
      configuration.serverMetadata();
    if (endpoint === undefined && grants?.includes(DEVICE_GRANT)) {
      throw new SkepError(
        'FAILED_PRECONDITION',
        `the provider ${spec.issuer} does not announce the address of its sign-on for terminals`,
        {
          help: 'log in with --user, or use a token',
        },
      );
    }
    if (endpoint === undefined) {
      throw new SkepError('FAILED_PRECONDITION', `the provider ${spec.issuer} has no sign-on for terminals`, {
        help: 'enable its device flow, or log in with --user',
      });
    }
    const answer = await library.initiateDeviceAuthorization(configuration, { scope: spec.scopes.join(' ') });
    return {
      deviceCode: answer.device_code,
      userCode: answer.user_code,
      url: answer.verification_uri_complete ?? answer.verification_uri,
      intervalMs: (answer.interval ?? DEFAULT_INTERVAL_S) * 1_000,
      ttlMs: answer.expires_in * 1_000,
    };
  });
}

/** Asks once whether the person has confirmed the code, and returns the claims if so. */
export function askForDevice(
  spec: SignOnSpec,
  deviceCode: string,
  isComplete: (claims: JsonRecord) => boolean,
): Promise<JsonRecord | 'pending' | 'slow-down'> {
  return withProvider(spec, async (library, configuration) => {
    try {
      const tokens = await library.genericGrantRequest(configuration, DEVICE_GRANT, {
        device_code: deviceCode,
      });
      return await claimsOf(library, configuration, tokens, isComplete);
    } catch (thrown) {
      if (fieldOf(thrown, 'error') === 'authorization_pending') return 'pending';
      if (fieldOf(thrown, 'error') === 'slow_down') return 'slow-down';
      throw thrown;
    }
  });
}
