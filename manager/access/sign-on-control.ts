import { invalidArgument } from '../../lib/errors.ts';
import type { Random } from '../../lib/seams.ts';
import { checkProvider } from '../../platform/openid-provider.ts';
import type { SignOnSummary } from '../../proto/messages.ts';
import type { Handlers } from '../../proto/method.ts';
import type { controlMethods } from '../../proto/services.ts';
import { newDashboardAccess } from '../ca/dashboard-users.ts';
import type { AuthorityDependencies } from '../ca/root-authority.ts';
import { requireCluster, type Store } from '../store/store.ts';
import { changeAccounts } from './change-accounts.ts';
import {
  checkedSignOn,
  LOGIN_TTL_MS,
  RETURN_PATH,
  requireSignOn,
  withLogin,
  withoutPerson,
  withoutSignOn,
  withSignOn,
} from './core/sign-on-rules.ts';
import { newTokenSecret } from './tokens.ts';

const KEY_BYTES = 32;
const NAME_BYTES = 6;

function randomHex(random: Random, bytes: number): string {
  return Buffer.from(random.bytes(bytes)).toString('hex');
}

function summaryOf(store: Store): SignOnSummary {
  const { spec } = requireSignOn(store.view().cluster);
  return {
    spec: { ...spec, clientSecret: '' },
    hasClientSecret: spec.clientSecret !== '',
    returnUrl: spec.dashboardUrl + RETURN_PATH,
  };
}

/** Returns the handlers for the settings of the sign-on, and for the logins of people. */
export function signOnCalls(dependencies: AuthorityDependencies) {
  const { store, nowMs, random } = dependencies;
  return {
    setSignOn: async ({ spec: asked }) => {
      if (asked === undefined) throw invalidArgument('a sign-on needs an issuer and a client ID');
      const spec = checkedSignOn(requireCluster(store.view()), asked);
      await checkProvider(spec);
      const dashboardAccess = await newDashboardAccess(dependencies);
      const key = randomHex(random, KEY_BYTES);
      await changeAccounts(store, (cluster) => withSignOn({ dashboardAccess, ...cluster }, spec, key));
      return summaryOf(store);
    },
    getSignOn: async () => summaryOf(store),
    removeSignOn: () => changeAccounts(store, withoutSignOn),
    endSignOn: ({ reference }) => changeAccounts(store, (cluster) => withoutPerson(cluster, reference)),
    createLogin: async ({ owner, proof }) => {
      if (owner === undefined) throw invalidArgument('a login needs a person');
      const { secret, hash } = newTokenSecret(random);
      const createdAtMs = nowMs();
      const name = `login-${randomHex(random, NAME_BYTES)}`;
      const token = { name, createdAtMs, expiresAtMs: createdAtMs + LOGIN_TTL_MS[owner.kind] };
      await changeAccounts(store, (cluster) => withLogin(cluster, { ...token, hash, owner }, proof));
      return { token: { ...token, rights: [], owner: owner.name }, secret, authorityPem: '' };
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}
