import { type ScryptOptions, scrypt, timingSafeEqual } from 'node:crypto';
import { requireAccountName, usersOf, withoutAccount } from '../../lib/access/accounts.ts';
import type { Cluster, DashboardAccess, DashboardUser } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Random } from '../../lib/seams.ts';
import { invalid, quote } from '../../lib/text/requirements.ts';
import type {
  AddDashboardUserRequest,
  DashboardUserSummary,
  Empty,
  ListDashboardUsersResponse,
  ObjectRequest,
} from '../../proto/messages.ts';
import { requireAbility } from '../store/core/manager-formats.ts';
import { requireCluster } from '../store/store.ts';
import { type AuthorityDependencies, createRootAuthority } from './root-authority.ts';

/** All users are stored in a single object, the cluster, which must fit in one log entry. */
const MAX_USERS = 500;
const ROOT_NAME = 'skep-dashboard';

function dashboardUsersOf({ dashboardAccess }: Cluster): readonly DashboardUser[] {
  return dashboardAccess?.users ?? [];
}

function summaryOf({ name, role, createdAtMs }: DashboardUser): DashboardUserSummary {
  return { name, role, createdAtMs };
}

/** Throws if the name is taken, or no more users can be stored. */
function checkNewName(cluster: Cluster, name: string): void {
  const users = usersOf(cluster);
  if (users.some((user) => user.name === name)) {
    throw new SkepError('ALREADY_EXISTS', `a dashboard user "${name}" already exists`, {
      help: `remove it with skep dashboard user rm ${name}`,
    });
  }
  if (users.length < MAX_USERS) return;
  throw new SkepError('RESOURCE_EXHAUSTED', `the limit of ${MAX_USERS} dashboard users is reached`, {
    help: 'remove a user with skep dashboard user rm',
  });
}

export type DashboardUserControl = ReturnType<typeof createDashboardUsers>;

/** Returns the root of the dashboard's certificates with its users; a new one if the cluster has none. */
export async function newDashboardAccess({
  store,
  nowMs,
  random,
}: AuthorityDependencies): Promise<DashboardAccess> {
  const existing = store.view().cluster?.dashboardAccess;
  if (existing !== undefined) return existing;
  return {
    authority: await createRootAuthority({ nowMs: nowMs(), random, commonName: ROOT_NAME }),
    users: [],
  };
}

export function createDashboardUsers(dependencies: AuthorityDependencies) {
  const { store, nowMs, random, log } = dependencies;
  return {
    /** Throws INVALID_ARGUMENT, ALREADY_EXISTS, RESOURCE_EXHAUSTED or FAILED_PRECONDITION. */
    async addDashboardUser(request: AddDashboardUserRequest): Promise<DashboardUserSummary> {
      validateDashboardUser(request);
      const { name, role, password } = request;
      // Hashing is slow, so check the request first. The state may change meanwhile, so the update repeats the checks.
      requireAbility(store.view(), 'dashboardUsers', 'dashboard users');
      checkNewName(requireCluster(store.view()), name);
      const passwordHash = await hashPassword(password, random);
      const { authority: newAuthority } = await newDashboardAccess(dependencies);
      const user: DashboardUser = { name, role, passwordHash, createdAtMs: nowMs() };
      await store.update((view) => {
        requireAbility(view, 'dashboardUsers', 'dashboard users');
        const cluster = requireCluster(view);
        const users = dashboardUsersOf(cluster);
        checkNewName(cluster, name);
        const authority = cluster.dashboardAccess?.authority ?? newAuthority;
        const dashboardAccess = { authority, users: [...users, user] };
        return [{ kind: 'put', object: { ...cluster, dashboardAccess } }];
      });
      log('info', 'Added a dashboard user.', { name, role });
      return summaryOf(user);
    },
    async listDashboardUsers(): Promise<ListDashboardUsersResponse> {
      const cluster = requireCluster(store.view());
      const users = dashboardUsersOf(cluster).map(summaryOf);
      return {
        users: users.sort((left, right) => (left.name < right.name ? -1 : 1)),
        authorityPem: cluster.dashboardAccess?.authority.certificatePem ?? '',
      };
    },
    async rotateDashboardRoot(): Promise<Empty> {
      const authority = await createRootAuthority({ nowMs: nowMs(), random, commonName: ROOT_NAME });
      await store.update((view) => {
        const { dashboardAccess, ...cluster } = requireCluster(view);
        if (dashboardAccess === undefined) return [];
        return [{ kind: 'put', object: { ...cluster, dashboardAccess: { ...dashboardAccess, authority } } }];
      });
      log('info', 'Replaced the root certificate of the dashboard.');
      return {};
    },
    /** Removes a user and ends the user's sessions. Throws NOT_FOUND. */
    async removeDashboardUser({ reference: name }: ObjectRequest): Promise<Empty> {
      await store.update((view) => {
        const cluster = requireCluster(view);
        if (!usersOf(cluster).some((user) => user.name === name)) {
          throw new SkepError('NOT_FOUND', `No such dashboard user: ${name}`, {
            help: 'skep dashboard user ls lists the users',
          });
        }
        return [{ kind: 'put', object: withoutAccount(cluster, { kind: 'user', name }) }];
      });
      log('info', 'Removed a dashboard user.', { name });
      return {};
    },
  };
}

/** With this cost, a hash takes 32 MiB of memory and a quarter of a second of processor time. */
const COST = 32_768;
const BLOCK_SIZE = 8;
const PARALLELIZATION = 3;
const MAX_BYTES = 64 * 1024 ** 2;
const SALT_BYTES = 16;
const KEY_BYTES = 32;
const KIND = 'scrypt';

function derive(password: string, salt: Uint8Array, options: ScryptOptions): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    // The same letters can be entered as different code points.
    scrypt(password.normalize('NFKC'), salt, KEY_BYTES, { ...options, maxmem: MAX_BYTES }, (error, key) =>
      error === null ? resolve(key) : reject(error),
    );
  });
}

/** Returns `scrypt$N$r$p$salt$key`. */
export async function hashPassword(password: string, random: Random): Promise<string> {
  const salt = random.bytes(SALT_BYTES);
  const key = await derive(password, salt, { N: COST, r: BLOCK_SIZE, p: PARALLELIZATION });
  const texts = [salt, key].map((bytes) => Buffer.from(bytes).toString('base64url'));
  return [KIND, COST, BLOCK_SIZE, PARALLELIZATION, ...texts].join('$');
}

/** Reports whether the password matches the hash. The duration does not reveal how much of the password is correct. */
export async function matchesPasswordHash(password: string, hash: string): Promise<boolean> {
  const [kind, N, r, p, salt = '', key = ''] = hash.split('$');
  if (kind !== KIND) return false;
  const options = { N: Number(N), r: Number(r), p: Number(p) };
  const actual = await derive(password, Buffer.from(salt, 'base64url'), options);
  const expected = Buffer.from(key, 'base64url');
  return actual.length === expected.length && timingSafeEqual(actual, expected);
}

const MIN_PASSWORD_LENGTH = 10;
const MAX_PASSWORD_LENGTH = 1_000;

/** Validates a dashboard user and the strength of the password. Throws INVALID_ARGUMENT. */
function validateDashboardUser({ name, role, password }: AddDashboardUserRequest): void {
  requireAccountName('dashboard user', name);
  const subject = `dashboard user ${quote(name)}`;
  if (role !== 'viewer' && role !== 'operator')
    throw invalid(subject, `unknown role ${quote(role)}`, 'use viewer or operator');
  requirePassword(subject, password);
}

export function requirePassword(subject: string, password: string): void {
  if (password.length >= MIN_PASSWORD_LENGTH && password.length <= MAX_PASSWORD_LENGTH) return;
  throw invalid(
    subject,
    `the password has ${password.length} characters`,
    `use ${MIN_PASSWORD_LENGTH} to ${MAX_PASSWORD_LENGTH}`,
  );
}
