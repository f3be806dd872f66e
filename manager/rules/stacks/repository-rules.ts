import { isLimitedRepository, serverOfRepository } from '../../../lib/access/repositories.ts';
import { newObject } from '../../../lib/domain/new-object.ts';
import type { Repository, RepositorySpec, RepositoryStatus } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument, SkepError } from '../../../lib/errors.ts';
import { requireName } from '../../../lib/text/names.ts';
import { MAX_DURATION_MS, requireText } from '../../../lib/text/requirements.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { findFile, findRepository } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';

const MIN_INTERVAL_MS = 10_000;
/** `https://host/path`, `ssh://user@host/path`, `user@host:path`, or an absolute path on the managers. */
const URL_PATTERN = /^(?:(?:https?|ssh|git|file):\/\/\S+|[\w.-]+@[\w.-]+:\S+|\/\S*)$/;

function refuse(message: string, help?: string): SkepError {
  return invalidArgument(`repository: ${message}`, help === undefined ? {} : { help });
}

function requireUrl(url: string): void {
  requireText('repository', 'the address', url);
  if (!URL_PATTERN.test(url)) {
    throw refuse(
      `invalid address "${url}"`,
      'use an address that git clone accepts, such as https://example.com/shop.git or git@example.com:shop.git',
    );
  }
  if (/^[a-z]+:\/\/[^/@]*:[^/@]*@/.test(url)) {
    throw refuse(
      'the address contains a password, which everyone could see',
      'store the password in a secret, and pass the name of the secret with --secret',
    );
  }
}

function requireRepository(view: StoreView, spec: RepositorySpec): void {
  const { name, url, branch, path, intervalMs, secret } = spec;
  requireName('stack', name);
  requireUrl(url);
  if (branch !== '' && !/^[^-\s~^:?*[\\\p{Cc}][^\s~^:?*[\\\p{Cc}]*$/u.test(branch)) {
    throw refuse(
      `invalid branch "${branch}"`,
      'use the name of a branch in git, such as main or release/1.2',
    );
  }
  requireText('repository', 'the path', path);
  if (path.startsWith('/') || path.split('/').includes('..')) {
    throw refuse(`invalid path "${path}"`, 'name a file or folder in the repository, such as deploy/');
  }
  if (!(intervalMs >= MIN_INTERVAL_MS && intervalMs <= MAX_DURATION_MS)) {
    throw refuse(
      `the interval must be between ${MIN_INTERVAL_MS / 1_000} s and a year, not ${intervalMs / 1_000} s`,
    );
  }
  if (secret !== '') findFile(view.secrets, 'secret', secret);
}

/** Throws FAILED_PRECONDITION while a manager would deploy the commits of a limited repository with all rights. */
export function requireKnownRole(view: StoreView, spec: RepositorySpec): void {
  if (isLimitedRepository(spec)) requireAbility(view, 'roles', 'repositories with a role');
}

/** Returns the settings to store. Only a request that names the role admin lifts a limit. */
function withRole(view: StoreView, request: RepositorySpec, before: Repository | undefined): RepositorySpec {
  const { role = before?.spec.role ?? 'admin', ...spec } = request;
  if (role === 'admin') return spec;
  if (role !== 'deployer') throw refuse(`invalid role "${role}"`, 'use deployer or admin');
  requireKnownRole(view, { ...spec, role });
  if (serverOfRepository(spec.url) === undefined) {
    throw refuse(
      `"${spec.url}" is not the plain address of a git server, which the role deployer needs`,
      'use an address such as https://example.com/shop.git or git@example.com:shop.git',
    );
  }
  // A part of an ID could later match the secret of another stack.
  const secret = spec.secret === '' ? '' : findFile(view.secrets, 'secret', spec.secret).spec.name;
  return { ...spec, role, secret };
}

/** Returns the status of a repository that was never read. */
export function newStatus(nowMs: number): RepositoryStatus {
  return {
    state: 'new',
    sinceMs: nowMs,
    commit: '',
    fingerprint: '',
    message: '',
    differences: '',
    knownHosts: '',
    syncAnswers: 0,
    warnings: [],
  };
}

/** Makes a stack follow a git repository, or changes the settings of a repository that it already follows. */
export function followRepositoryRule(
  view: StoreView,
  { nowMs, newId }: RuleContext,
  request: RepositorySpec,
): Outcome<Repository> {
  requireAbility(view, 'repositories', 'stacks that follow a repository');
  requireRepository(view, request);
  const before = [...view.repositories.values()].find((other) => isSameName(other.spec.name, request.name));
  const spec = withRole(view, request, before);
  if (before !== undefined && before.spec.url !== spec.url) {
    throw new SkepError(
      'ALREADY_EXISTS',
      `stack "${spec.name}" already follows the repository ${before.spec.url}`,
      { help: `choose another stack with --name, or first run skep gitops rm ${spec.name}` },
    );
  }
  const initialStatus = newStatus(nowMs);
  const stored = before ?? {
    kind: 'repository',
    ...newObject({ nowMs, newId }),
    syncRequests: 0,
    status: initialStatus,
  };
  // Removes the failure, so that the leader reads the repository again immediately.
  const { failure: _, attempt, ...status } = stored.status;
  const suspended = before?.spec.suspended ?? spec.suspended;
  const isSameFolder = before?.spec.path === spec.path && before.spec.branch === spec.branch;
  const commit = isSameFolder ? status.commit : '';
  const { state, message, differences } = initialStatus;
  // Turning on `prune` requests a sync: only a deploy removes services, and the commit may already be deployed.
  const startsPruning = spec.prune && before?.spec.prune === false && !suspended;
  const repository: Repository = {
    ...stored,
    spec: { ...spec, suspended },
    syncRequests: stored.syncRequests + (startsPruning ? 1 : 0),
    status: {
      ...status,
      ...(isSameFolder && attempt !== undefined ? { attempt } : {}),
      commit,
      state,
      message,
      differences,
      sinceMs: nowMs,
    },
  };
  return { changes: [{ kind: 'put', object: repository }], result: repository };
}

export function removeRepositoryRule(view: StoreView, reference: string): Outcome<Repository> {
  const repository = findRepository(view, reference);
  const { id } = repository;
  return { changes: [{ kind: 'remove', objectKind: 'repository', id }], result: repository };
}

export function suspendRepositoryRule(
  view: StoreView,
  reference: string,
  suspended: boolean,
): Outcome<Repository> {
  const before = findRepository(view, reference);
  const repository = { ...before, spec: { ...before.spec, suspended } };
  return {
    changes: before.spec.suspended === suspended ? [] : [{ kind: 'put', object: repository }],
    result: repository,
  };
}

/** Requests a deploy of the newest commit. */
export function syncRepositoryRule(view: StoreView, reference: string): Outcome<Repository> {
  const before = findRepository(view, reference);
  const { name, suspended } = before.spec;
  if (suspended) {
    throw failedPrecondition(`stack "${name}" cannot be synced: its repository is suspended`, {
      help: `resume it with skep gitops resume ${name}`,
    });
  }
  const repository = { ...before, syncRequests: before.syncRequests + 1 };
  return { changes: [{ kind: 'put', object: repository }], result: repository };
}
