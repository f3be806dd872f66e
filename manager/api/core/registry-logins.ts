import { emptyBudget, isBudgetSpent, putWithin } from '../../../lib/cluster/change-budget.ts';
import type { RegistryLogin } from '../../../lib/domain/image.ts';
import type { Change, Service } from '../../../lib/domain/objects.ts';
import { invalidArgument } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { ServiceResponse } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import type { Outcome } from '../rule.ts';

/** Tokens of cloud registries have a few thousand characters. */
const MAX_SECRET_CHARACTERS = 16_384;
const MAX_NAME_CHARACTERS = 1_024;

/** A cache that returns the same object for the same service, because callers compare lists by identity. */
const SHOWN = new WeakMap<Service, Service>();

export function withoutLogin(service: Service): Service {
  if (service.registryLogin === undefined) return service;
  const known = SHOWN.get(service);
  if (known !== undefined) return known;
  const { registryLogin: _secret, ...shown } = service;
  SHOWN.set(service, shown);
  return shown;
}

function requireLogin(login: RegistryLogin): void {
  const { server, username, password, identityToken } = login;
  const refuse = (why: string) => invalidArgument(`the login for the registry ${why}`);
  if (server === '') throw refuse('has no address of the registry');
  if (password === '' && identityToken === '') throw refuse('has neither a password nor a token');
  if (server.length > MAX_NAME_CHARACTERS || username.length > MAX_NAME_CHARACTERS)
    throw refuse(`has a name of more than ${MAX_NAME_CHARACTERS} characters`);
  if (password.length > MAX_SECRET_CHARACTERS || identityToken.length > MAX_SECRET_CHARACTERS)
    throw refuse(`has a secret of more than ${MAX_SECRET_CHARACTERS} characters`);
}

/** Throws INVALID_ARGUMENT when the login is invalid. */
export function withLogin(
  outcome: Outcome<ServiceResponse>,
  login: RegistryLogin | undefined,
): Outcome<ServiceResponse> {
  if (login === undefined) return outcome;
  requireLogin(login);
  const { service: before, warnings } = outcome.result;
  const isSame = outcome.changes.length === 0 && isSameData(before.registryLogin, login);
  const service = { ...before, registryLogin: login };
  const others = outcome.changes.filter((change) => change.kind !== 'put' || change.object.id !== service.id);
  const changes: readonly Change[] = isSame ? [] : [{ kind: 'put', object: service }, ...others];
  return { changes, result: { service, warnings } };
}

/** Updates the login in the user's other services. Returns the number that fit in a log entry; repeat until 0. */
export function refreshLoginsRule(view: StoreView, login: RegistryLogin): Outcome<number> {
  const budget = emptyBudget();
  for (const service of view.services.values()) {
    const { registryLogin } = service;
    if (registryLogin?.server !== login.server || registryLogin.username !== login.username) continue;
    if (isSameData(registryLogin, login)) continue;
    if (isBudgetSpent(budget)) break;
    putWithin(budget, { ...service, registryLogin: login });
  }
  return { changes: budget.changes, result: budget.changes.length };
}
