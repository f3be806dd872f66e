// What a limited caller may do with the repositories that stacks follow.

import { isLimitedRepository } from '../../../lib/access/repositories.ts';
import { denied, type Holder, SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import type { Repository, RepositorySpec } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { newestNamed } from '../../rules/files/file-users.ts';
import { isSameStack } from '../../rules/owners/places.ts';
import type { StoreView } from '../../store/store.ts';

/** Throws PERMISSION_DENIED for a repository whose commits have more rights than a deployer. */
export function requireLimitedRepository(caller: Holder, spec: RepositorySpec, verb: string): void {
  if (isLimitedRepository(spec)) return;
  throw denied(
    caller,
    `${verb} a repository for stack ${spec.name} whose commits have all rights`,
    SWARM_OPERATOR,
  );
}

/** Checks a change by a deployer of the repository's stack. Throws PERMISSION_DENIED. */
export function requireOwnRepository(view: StoreView, caller: Holder, { id, spec }: Repository): void {
  const before = view.repositories.get(id)?.spec;
  // A sync only deploys what the next commit would.
  if (isSameData(before, spec)) return;
  if (before !== undefined) requireLimitedRepository(caller, before, 'change');
  requireLimitedRepository(caller, spec, 'add');
  if (spec.secret === '') return;
  const sourceOf = ({ url, branch, path, secret }: RepositorySpec) => [url, branch, path, secret];
  if (before !== undefined && isSameData(sourceOf(before), sourceOf(spec))) return;
  const secret = newestNamed(view.secrets, spec.secret);
  if (secret !== undefined && isSameStack(stackOf(secret), spec.name)) return;
  const asked = `send the secret ${spec.secret}, which is not one of stack ${spec.name}, to a git server`;
  throw denied(caller, asked, SWARM_OPERATOR, 'use a secret of the stack');
}

/** Hides the ID, which is the path of the webhook, and a token in the address, unless the caller could have set them. */
export function shownRepository(repository: Repository): Repository {
  const { spec } = repository;
  if (isLimitedRepository(spec)) return repository;
  const url = spec.url.replace(/^(https?:\/\/)[^/]*@/, '$1');
  return { ...repository, id: '', spec: { ...spec, url } };
}
