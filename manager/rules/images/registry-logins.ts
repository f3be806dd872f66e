import { emptyBudget, isBudgetSpent, putWithin } from '../../../lib/cluster/change-budget.ts';
import type { RegistryLogin } from '../../../lib/domain/image.ts';
import type { Change, Service } from '../../../lib/domain/objects.ts';
import { invalidArgument } from '../../../lib/errors.ts';
import { isDigest, parseReference } from '../../../lib/images/image-reference.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { imagesOf } from '../../../lib/services/sidecars.ts';
import { isUnproven } from '../../../lib/services/unproven-images.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { ServiceResponse } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { isSameStack } from '../owners/places.ts';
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
  const { service: before } = outcome.result;
  const isSame = outcome.changes.length === 0 && isSameData(before.registryLogin, login);
  const service = { ...before, registryLogin: login };
  const others = outcome.changes.filter((change) => change.kind !== 'put' || change.object.id !== service.id);
  const changes: readonly Change[] = isSame ? [] : [{ kind: 'put', object: service }, ...others];
  return { changes, result: { ...outcome.result, service } };
}

/** Returns the images of a service without their tags and digests. */
function repositoriesOf({ spec }: Service): readonly string[] {
  return imagesOf(spec.task).flatMap((image) => {
    if (isDigest(image)) return [];
    const { domain, path } = parseReference(image);
    return `${domain}/${path}`;
  });
}

/**
 * Copies the login of a service to the services with the same user and the same image repositories, as many as fit in
 * one log entry. The user alone does not identify an account: some registries have one name for all their tokens.
 * Returns the number of updated services; the caller repeats the call until that number is 0.
 */
export function refreshLoginsRule(view: StoreView, sourceId: string): Outcome<number> {
  const source = view.services.get(sourceId);
  const login = source?.registryLogin;
  if (source === undefined || login === undefined) return { changes: [], result: 0 };
  const readable = repositoriesOf(source);
  const budget = emptyBudget();
  for (const service of view.services.values()) {
    const { registryLogin } = service;
    if (registryLogin?.server !== login.server || registryLogin.username !== login.username) continue;
    if (isSameData(registryLogin, login)) continue;
    const mayHaveGuessed = imagesOf(service.spec.task).some((image) => isUnproven(service, image));
    if (mayHaveGuessed && !isSameStack(stackOf(service), stackOf(source))) continue;
    const needed = repositoriesOf(service);
    if (needed.length === 0 || !needed.every((name) => readable.includes(name))) continue;
    if (isBudgetSpent(budget)) break;
    putWithin(budget, { ...service, registryLogin: login });
  }
  return { changes: budget.changes, result: budget.changes.length };
}

/** Returns the login of each service that has one, by the ID of the service. */
export function loginsOf({ services }: StoreView): ReadonlyMap<string, RegistryLogin> {
  return new Map(
    [...services.values()].flatMap(({ id, registryLogin }) => (registryLogin ? [[id, registryLogin]] : [])),
  );
}

const MAX_NAMED = 5;

/** Names the services that still have a password which others had in `before` and have since replaced. */
export function replacedLoginWarnings(
  view: StoreView,
  before: ReadonlyMap<string, RegistryLogin>,
): readonly string[] {
  const keyOf = ({ server, username, password, identityToken }: RegistryLogin) =>
    JSON.stringify([server, username, password, identityToken]);
  const replaced = new Set<string>();
  for (const [id, login] of before) {
    const current = view.services.get(id)?.registryLogin;
    if (current?.server !== login.server || current.username !== login.username) continue;
    if (!isSameData(current, login)) replaced.add(keyOf(login));
  }
  const names = [...view.services.values()].flatMap(({ spec, registryLogin }) =>
    registryLogin !== undefined && replaced.has(keyOf(registryLogin)) ? spec.name : [],
  );
  if (names.length === 0) return [];
  const listed = [...names.sort().slice(0, MAX_NAMED), ...(names.length > MAX_NAMED ? ['...'] : [])].join(
    ', ',
  );
  return [
    `services with other images keep the previous registry password (${listed}): if it was revoked, update them with --with-registry-auth`,
  ];
}
