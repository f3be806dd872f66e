import type { AcmeAccount, AcmeSpec, Change } from '../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { AUTHORITIES } from '../../../lib/ingress/site-certificates.ts';
import { requireCluster, type Store, type StoreView } from '../../store/store.ts';
import { exportPrivateKey, KEY_ALGORITHM } from '../x509.ts';
import {
  type AccountBinding,
  type AcmeClient,
  type AcmeClientOptions,
  type AskAuthority,
  createAcmeClient,
} from './acme-client.ts';

/** ZeroSSL returns credentials for any email address at this URL. */
const ZEROSSL_BINDINGS = 'https://api.zerossl.com/acme/eab-credentials-email';

function accountAt({ cluster }: StoreView, server: string): AcmeAccount | undefined {
  return cluster?.acmeAccounts?.items.find((account) => account.server === server);
}

function putAccount(view: StoreView, account: AcmeAccount): readonly Change[] {
  const cluster = requireCluster(view);
  const others = (cluster.acmeAccounts?.items ?? []).filter(({ server }) => server !== account.server);
  return [{ kind: 'put', object: { ...cluster, acmeAccounts: { items: [...others, account] } } }];
}

/** Reports whether the account has a private key. One that `--acme-key-id` created has none until the first order. */
function hasKey(account: AcmeAccount | undefined): boolean {
  return account !== undefined && account.keyPem !== '';
}

export async function newKeyPem(): Promise<string> {
  const { privateKey } = await crypto.subtle.generateKey(KEY_ALGORITHM, true, ['sign', 'verify']);
  return exportPrivateKey(privateKey);
}

export interface AccountOptions extends Omit<AcmeClientOptions, 'account'> {
  readonly store: Store;
  readonly acme: AcmeSpec;
}

/**
 * Returns a client for the cluster's ACME account, and creates the account if necessary. The account key is stored
 * before it is registered, so that different managers cannot create different accounts.
 */
export async function openAccount(options: AccountOptions): Promise<AcmeClient> {
  const { store, server, acme } = options;
  if (!hasKey(accountAt(store.view(), server))) {
    const keyPem = await newKeyPem();
    await store.update((view) => {
      const existing = accountAt(view, server);
      return hasKey(existing) ? [] : putAccount(view, { server, url: '', ...existing, keyPem });
    });
  }
  const account = accountAt(store.view(), server);
  if (account === undefined) throw new SkepError('UNAVAILABLE', 'the account was not stored');
  const client = createAcmeClient({ ...options, account });
  if (account.url !== '') return client;
  const binding = () => bindingFor(account, acme, options);
  const url = await client.register({ email: acme.email, binding });
  await store.update((view) => putAccount(view, { ...account, url }));
  return client;
}

/** Forgets the URL of an account that the authority no longer knows. The key stays. */
export async function forgetAccount(store: Store, server: string): Promise<void> {
  await store.update((view) => {
    const account = accountAt(view, server);
    return account === undefined ? [] : putAccount(view, { ...account, url: '' });
  });
}

async function bindingFor(
  { server, bindingKeyId: keyId, bindingKey: key }: AcmeAccount,
  { email }: AcmeSpec,
  { ask, signal }: { readonly ask: AskAuthority; readonly signal: AbortSignal },
): Promise<AccountBinding> {
  if (keyId !== undefined && key !== undefined) return { keyId, key };
  if (server === AUTHORITIES.get('zerossl') && email !== '') return bindingByEmail(email, ask, signal);
  throw failedPrecondition(`${new URL(server).host} requires the credentials of a customer account`, {
    help: 'set the key ID and key from your account: skep swarm update --acme-key-id ID --acme-key FILE',
  });
}

const MAX_ANSWER_CHARACTERS = 200;

async function bindingByEmail(
  email: string,
  ask: AskAuthority,
  signal: AbortSignal,
): Promise<AccountBinding> {
  const headers = { 'content-type': 'application/x-www-form-urlencoded' };
  const body = new URLSearchParams({ email }).toString();
  const { status, text } = await ask({ method: 'POST', url: ZEROSSL_BINDINGS, headers, body }, signal);
  const binding: { eab_kid?: unknown; eab_hmac_key?: unknown } = status === 200 ? JSON.parse(text) : {};
  if (typeof binding.eab_kid === 'string' && typeof binding.eab_hmac_key === 'string') {
    return { keyId: binding.eab_kid, key: binding.eab_hmac_key };
  }
  const answer = text.trim().slice(0, MAX_ANSWER_CHARACTERS);
  throw failedPrecondition(`ZeroSSL gave no credentials for ${email}: HTTP ${status} ${answer}`, {
    help: 'check --acme-email, or set the credentials: skep swarm update --acme-key-id ID --acme-key FILE',
  });
}
