// usage: provider-program.js ISSUER RETURN_URL
// A real provider of OpenID Connect, with provider.pem and provider.key of the current folder. It signs on whoever the
// header X-Person names, and its clock is off by the seconds in the file `offset`. The file `outage` fails one
// request for a token.
import { generateKeyPairSync } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import Provider from 'oidc-provider';

const [issuer = '', returnUrl = ''] = process.argv.slice(2);
const DEVICE_GRANT = 'urn:ietf:params:oauth:grant-type:device_code';
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  ada: ['staff', 'shop-team'],
  'grace@example.com': ['staff', 'ops'],
  linus: ['staff', 'guests'],
};

let offsetMs = 0;
const realNow = Date.now;
Date.now = () => realNow() + offsetMs;

const provider = new Provider(issuer, {
  clients: [
    {
      client_id: 'skep',
      client_secret: 'the-secret-of-the-client',
      redirect_uris: [returnUrl],
      grant_types: ['authorization_code', DEVICE_GRANT],
    },
  ],
  jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
  cookies: { keys: ['cookies'] },
  claims: { profile: ['preferred_username'], groups: ['groups'], email: ['email', 'email_verified'] },
  features: { devInteractions: { enabled: false }, deviceFlow: { enabled: true } },
  pkce: { required: () => true },
  // Shorter than the offsets, so that only the tolerance lets a token pass.
  ttl: { IdToken: 50 },
  findAccount: (_, accountId) => ({
    accountId,
    claims: () => ({
      ...{ sub: accountId, preferred_username: accountId, groups: GROUPS[accountId] },
      // Everybody has entered the same address, and only its owner has confirmed it.
      ...{ email: 'grace@example.com', email_verified: accountId === 'grace@example.com' },
    }),
  }),
});
const answer = provider.callback();
const tls = { cert: readFileSync('provider.pem'), key: readFileSync('provider.key') };
createServer(tls, async (request, response) => {
  offsetMs = Number(readFileSync('offset', 'utf8')) * 1_000;
  if (request.url === '/token' && existsSync('outage')) {
    rmSync('outage');
    return response.writeHead(502).end();
  }
  // Like Google and Authentik, it does not decode the secret.
  if (atob(request.headers.authorization?.match(/^Basic (.*)/)?.[1] ?? '').includes('%'))
    return response.writeHead(401).end();
  if (request.url?.startsWith('/keyless/')) {
    const description = { issuer: `${issuer}/keyless/`, id_token_signing_alg_values_supported: ['HS256'] };
    return response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(description));
  }
  // Like GitLab, it has a device flow without announcing its address.
  if (request.url?.startsWith('/unannounced/')) {
    const description = { issuer: `${issuer}/unannounced`, grant_types_supported: [DEVICE_GRANT] };
    return response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(description));
  }
  if (!request.url?.startsWith('/interaction/')) return answer(request, response);
  const accountId = String(request.headers['x-person']);
  const grant = new provider.Grant({ accountId, clientId: 'skep' });
  grant.addOIDCScope('openid profile groups email');
  const result = { login: { accountId }, consent: { grantId: await grant.save() } };
  await provider.interactionFinished(request, response, result);
}).listen(Number(new URL(issuer).port), () => writeFileSync('provider.pid', String(process.pid)));
