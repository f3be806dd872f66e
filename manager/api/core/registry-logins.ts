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

/** Caches each service without its login, because callers compare the results by identity. */
const SERVICES_WITHOUT_LOGIN = new WeakMap<Service, Service>();

export function withoutLogin(service: Service): Service {
  if (service.registryLogin === undefined) return service;
  const cached = SERVICES_WITHOUT_LOGIN.get(service);
  if (cached !== undefined) return cached;
  const { registryLogin: _secret, ...redacted } = service;
  SERVICES_WITHOUT_LOGIN.set(service, redacted);
  return redacted;
}

function requireLogin(login: RegistryLogin): void {
  const { server, username, password, identityToken } = login;
  const refuse = (reason: string) => invalidArgument(`the registry login ${reason}`);
  if (server === '') throw refuse('has no server address');
  if (password === '' && identityToken === '') throw refuse('has neither a password nor a token');
  if (server.length > MAX_NAME_CHARACTERS || username.length > MAX_NAME_CHARACTERS)
    throw refuse(`has a name of more than ${MAX_NAME_CHARACTERS} characters`);
  if (password.length > MAX_SECRET_CHARACTERS || identityToken.length > MAX_SECRET_CHARACTERS)
    throw refuse(`has a secret of more than ${MAX_SECRET_CHARACTERS} characters`);
}

/** Adds the registry login to the service in an outcome. Throws INVALID_ARGUMENT when the login is invalid. */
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

/**
 * Updates the login in services that use the same registry and user name, as many as fit in one log entry. Returns the
 * number of updated services; the caller repeats the call until that number is 0.
 */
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
