// The rules for changes of users, tokens, grants and shares. Each returns the changed cluster.

import {
  accessOf,
  contextsOf,
  grantsOf,
  isSameGrantee,
  requireAccountName,
  rightsOfGrantee,
  usersOf,
  withAccess,
  withoutAccount,
  withRoleAsGrant,
} from '../../../lib/access/accounts.ts';
import { describePlace, describeRight, isForSwarm, isSamePlace, ROLES } from '../../../lib/access/rights.ts';
import type { Cluster, Grantee, Right, Share, TaskSpec, Token } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, notFound, SkepError } from '../../../lib/errors.ts';
import { parseReference, repositoryOf } from '../../../lib/images/image-reference.ts';
import { parseHost } from '../../../lib/ingress/domain.ts';
import { shortList } from '../../../lib/lists.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import { filesOfSpec } from '../../../lib/services/file-versions.ts';
import { containersOf, mountsOf } from '../../../lib/services/sidecars.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { requireName, requireVolumeName } from '../../../lib/text/names.ts';
import { invalid, quote } from '../../../lib/text/requirements.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { GrantRequest, ShareRequest } from '../../../proto/messages.ts';
import { versionsInPlay } from '../../rules/services/ordinary-fields.ts';
import type { StoreView } from '../../store/store.ts';
import { MAX_RIGHTS } from './callers.ts';

/** All accounts are stored in a single object, the cluster, which must fit in one log entry. */
const MAX_ACCOUNTS = 500;
const MAX_GRANTS = 2_000;
const MAX_SHARES = 1_000;
const MAX_GROUP_LENGTH = 256;
const MAX_PORT = 65_535;
function requireRoom(count: number, limit: number, noun: string): void {
  if (count < limit) return;
  throw new SkepError('RESOURCE_EXHAUSTED', `the limit of ${limit} ${noun}s is reached`, {
    help: `remove one with skep ${noun} rm`,
  });
}

function namesOf(cluster: Cluster, kind: Exclude<Grantee['kind'], 'group'>): readonly string[] {
  const accounts = { user: usersOf(cluster), context: contextsOf(cluster), token: accessOf(cluster).tokens };
  return accounts[kind].map(({ name }) => name);
}

const NAMES_IN_AUDIT_LOG = ['link', 'skep', 'socket', 'stranger', 'webhook'];

/** Throws if the name is taken, or no more accounts of the kind can be stored. */
export function requireNewAccount(cluster: Cluster, kind: 'user' | 'token', name: string): void {
  requireAccountName(kind, name);
  if (NAMES_IN_AUDIT_LOG.includes(name.toLowerCase()))
    throw invalid(
      kind,
      `the name ${quote(name)} has another meaning in the audit log`,
      'choose another name',
    );
  const names = namesOf(cluster, kind);
  if (names.includes(name)) {
    throw new SkepError('ALREADY_EXISTS', `a ${kind} "${name}" already exists`, {
      help: `choose another name, or remove it with skep ${kind} rm ${name}`,
    });
  }
  requireRoom(names.length, MAX_ACCOUNTS, kind);
}

function requireGrantee(cluster: Cluster, { kind, name }: Grantee): void {
  if (kind === 'group') {
    if (name !== '' && name.length <= MAX_GROUP_LENGTH && !/\p{Cc}/u.test(name)) return;
    throw invalid(
      'group',
      `invalid name ${quote(name)}`,
      `use up to ${MAX_GROUP_LENGTH} printable characters`,
    );
  }
  if (kind !== 'user' && kind !== 'token' && kind !== 'context')
    throw invalid('grant', `unknown kind ${quote(kind)}`, 'use user, group, token or context');
  if (namesOf(cluster, kind).includes(name)) return;
  throw notFound(`No such ${kind}: ${name}`, { help: `skep ${kind} ls lists the ${kind}s` });
}

/** Returns the right without fields that mean nothing. Throws INVALID_ARGUMENT. */
function checkedRight({ role, stack, service, terminal }: Right): Right {
  if (!ROLES.includes(role))
    throw invalid('grant', `unknown role ${quote(role)}`, `use one of ${ROLES.join(', ')}`);
  if (stack !== undefined && service !== undefined)
    throw invalidArgument('a grant is for a stack or for a service, not for both');
  if (stack !== undefined) requireName('stack', stack);
  if (service !== undefined) requireName('service', service);
  const right = {
    role,
    ...(stack === undefined ? {} : { stack }),
    ...(service === undefined ? {} : { service }),
    ...(terminal === true && (role === 'viewer' || role === 'deployer') ? { terminal } : {}),
  };
  if (role !== 'admin' || isForSwarm(right)) return right;
  throw invalidArgument(`there is no admin of ${describePlace(right)}: an admin manages the whole swarm`, {
    help: 'operator is the highest role for a stack or service',
  });
}

/** Gives the grantee a role, in place of the one that it has for the same place. */
export function withGrant(cluster: Cluster, { grantee, right: asked }: GrantRequest, nowMs: number): Cluster {
  if (grantee === undefined || asked === undefined)
    throw invalidArgument('a grant needs a grantee and a role');
  const right = checkedRight(asked);
  requireGrantee(cluster, grantee);
  const owner = accessOf(cluster).tokens.find(({ name }) =>
    isSameGrantee({ kind: 'token', name }, grantee),
  )?.owner;
  if (owner !== undefined) {
    throw invalidArgument(
      `the token "${grantee.name}" acts for ${owner.name}, and has no grants of its own`,
      {
        help: 'give the grant to that user or to a group',
      },
    );
  }
  const base = withRoleAsGrant(cluster, grantee);
  const others = accessOf(base).grants.filter(
    (grant) => !isSameGrantee(grant.grantee, grantee) || !isSamePlace(grant.right, right),
  );
  requireRoom(others.length, MAX_GRANTS, 'grant');
  requireRoom(others.filter((grant) => isSameGrantee(grant.grantee, grantee)).length, MAX_RIGHTS, 'grant');
  return withAccess(base, { grants: [...others, { grantee, right, createdAtMs: nowMs }] });
}

export function withGrants(
  cluster: Cluster,
  grantee: Grantee,
  rights: readonly Right[],
  nowMs: number,
): Cluster {
  return rights.reduce((soFar, right) => withGrant(soFar, { grantee, right }, nowMs), cluster);
}

/** Throws NOT_FOUND, with the grants that exist, unless the grantee has this role for this place. */
export function withoutGrant(cluster: Cluster, { grantee, right }: GrantRequest): Cluster {
  if (grantee === undefined || right === undefined)
    throw invalidArgument('a grant needs a grantee and a role');
  const isIt = (grant: GrantRequest) =>
    isSameGrantee(grant.grantee, grantee) &&
    grant.right.role === right.role &&
    isSamePlace(grant.right, right);
  if (!grantsOf(cluster).some(isIt)) {
    const held = rightsOfGrantee(cluster, grantee).map(describeRight).join(', ');
    throw notFound(`${grantee.kind} ${quote(grantee.name)} is not ${right.role} of ${describePlace(right)}`, {
      help: held === '' ? 'skep grant ls lists the grants' : `its grants: ${held}`,
    });
  }
  const base = withRoleAsGrant(cluster, grantee);
  return withAccess(base, { grants: accessOf(base).grants.filter((grant) => !isIt(grant)) });
}

/** Also removes the tokens of people that have expired. Those of machines stay, so that a refusal can say why. */
export function withToken(cluster: Cluster, token: Token, rights: readonly Right[]): Cluster {
  const { name, createdAtMs } = token;
  const kept = accessOf(cluster).tokens.filter(
    ({ owner, expiresAtMs = Number.POSITIVE_INFINITY }) => owner === undefined || createdAtMs < expiresAtMs,
  );
  requireNewAccount(withAccess(cluster, { tokens: kept }), 'token', name);
  return withGrants(
    withAccess(cluster, { tokens: [...kept, token] }),
    { kind: 'token', name },
    rights,
    createdAtMs,
  );
}

/** Throws NOT_FOUND. */
export function withoutExistingAccount(cluster: Cluster, account: Grantee): Cluster {
  requireGrantee(cluster, account);
  return withoutAccount(cluster, account);
}

/** Returns the name as the checks compare it. Throws INVALID_ARGUMENT. */
function sharedName({ kind, name }: ShareRequest): string {
  switch (kind) {
    case 'domain':
      return parseHost(name);
    case 'image':
      return repositoryOf(parseReference(name));
    case 'port':
      if (/^[1-9]\d*$/.test(name) && Number(name) <= MAX_PORT) return name;
      throw invalid('share', `invalid port ${quote(name)}`, `use a number from 1 to ${MAX_PORT}`);
    case 'volume':
      requireVolumeName('share', name);
      return name;
    case 'network':
      if (isSameName(name, 'host'))
        throw invalidArgument('the network host cannot be shared, because it leads to the ports of the node');
      requireName(kind, name);
      return name;
    case 'secret':
    case 'config':
      if (/^[\w.-]{1,64}$/.test(name)) return name;
      throw invalid('share', `invalid name of a ${kind} ${quote(name)}`);
    default:
      throw invalid(
        'share',
        `unknown kind ${quote(kind)}`,
        'use network, domain, port, image, volume, secret or config',
      );
  }
}

function isSameShare(left: ShareRequest, right: ShareRequest): boolean {
  return left.kind === right.kind && left.name === right.name && isSameName(left.stack, right.stack);
}

export function withShare(cluster: Cluster, request: ShareRequest, nowMs: number): Cluster {
  requireName('stack', request.stack);
  const share: Share = {
    kind: request.kind,
    name: sharedName(request),
    stack: request.stack,
    createdAtMs: nowMs,
  };
  const others = accessOf(cluster).shares.filter((other) => !isSameShare(other, share));
  requireRoom(others.length, MAX_SHARES, 'share');
  return withAccess(cluster, { shares: [...others, share] });
}

/** Throws NOT_FOUND. */
export function withoutShare(cluster: Cluster, request: ShareRequest): Cluster {
  const wanted = { ...request, name: sharedName(request) };
  const { shares } = accessOf(cluster);
  const others = shares.filter((share) => !isSameShare(share, wanted));
  if (others.length < shares.length) return withAccess(cluster, { shares: others });
  throw notFound(`the ${wanted.kind} ${wanted.name} is not shared with stack ${quote(wanted.stack)}`, {
    help: 'skep share ls lists the shares',
  });
}

/** A service would keep the object after the end of its share, and get each new version of a secret. */
export function requireUnusedShare(view: StoreView, { kind, name, stack }: ShareRequest): void {
  const isNamed = (other: string | undefined) => isSameName(other ?? '', name);
  const uses = (task: TaskSpec): boolean => {
    if (kind === 'network')
      return task.networks.some(({ target }) => isNamed(view.networks.get(target)?.spec.name));
    if (kind === 'volume')
      return mountsOf(task).some((mount) => mount.kind === 'volume' && isNamed(mount.source));
    if (kind !== 'secret' && kind !== 'config') return false;
    return containersOf(task).some((container) =>
      filesOfSpec(container, kind).some((file) => isNamed(file.name)),
    );
  };
  const users = [...view.services.values()].filter(
    (service) =>
      isSameName(stackOf(service) ?? '', stack) &&
      !isCommandJob(service) &&
      versionsInPlay(view, service).some(uses),
  );
  if (users.length === 0) return;
  throw failedPrecondition(
    `the ${kind} ${name} is in use by ${shortList(users.map(({ spec }) => spec.name))}, which would keep it`,
    {
      help: 'remove it from them first, or end only the share with --force',
    },
  );
}
