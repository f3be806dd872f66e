import type { Deploy, DeployPart, Service } from '../domain/objects.ts';
import { imageWithoutDigest } from '../images/image-reference.ts';
import { shortList } from '../lists.ts';
import { awaitedParts } from './deploys.ts';

/* How commands, repositories, alerts and the dashboard read deploys. Lists of deploys are sorted oldest first. */

const RESULTS: Readonly<Record<NonNullable<DeployPart['result']>, string>> = {
  failed: 'failed',
  new: 'new version',
  changing: 'still updating',
  old: 'old version',
  replaced: 'changed again',
};

function resultOf({ change, result, isCause }: DeployPart): string | undefined {
  if (change === 'pruned') return 'not removed';
  if (change === 'removed') return result === 'old' ? 'not removed' : 'removed';
  if (change === 'unchanged' && isCause !== true) return undefined;
  return change === 'created' && result === 'old' ? 'not created' : result && RESULTS[result];
}

/** Returns what the services had when the deploy of a stack failed, such as `failed: api; old version: web`. */
export function versionsText({ scope, parts }: Deploy): string {
  if (scope === 'service') return '';
  const services = parts.filter(({ kind }) => kind === 'service');
  const groups = [...Object.values(RESULTS), 'not created', 'removed', 'not removed'].flatMap((result) => {
    const names = services.filter((part) => resultOf(part) === result).map(({ name }) => name);
    return names.length === 0 ? [] : `${result}: ${shortList(names.sort(), 10)}`;
  });
  return groups.join('; ');
}

/** Returns why a deploy has not succeeded, with the names of the services. */
export function reasonText({ scope, parts, message }: Deploy): string {
  return scope === 'service' ? `service ${parts[0]?.name}: ${message}` : message;
}

/** Returns why a deploy has not succeeded, and what became of its services. */
export function failureText(deploy: Deploy): string {
  const rest = deploy.rollbackId === undefined ? versionsText(deploy) : 'the managers roll it back';
  return rest === '' ? reasonText(deploy) : `${reasonText(deploy)} [${rest}]`;
}

/** Omits the rollbacks that the leader made by itself: they do not turn a failure into a success. */
function requested(deploys: readonly Deploy[]): readonly Deploy[] {
  const automatic = new Set(deploys.map(({ rollbackId }) => rollbackId));
  return deploys.filter(({ id }) => !automatic.has(id));
}

/** Returns the last deploy that somebody requested for each service, by the ID of the service. */
export function lastDeploys(deploys: readonly Deploy[]): ReadonlyMap<string, Deploy> {
  return new Map(requested(deploys).flatMap((deploy) => awaitedParts(deploy).map(({ id }) => [id, deploy])));
}

/** Reports whether a failed deploy has left the service without the version that it asked for. */
export function isSetBack({ scope, rollbackId }: Deploy, { change, result, isCause }: DeployPart): boolean {
  if (isCause === true || scope === 'service') return true;
  return change !== 'unchanged' && (result === 'old' || rollbackId !== undefined);
}

/** Returns the newest unsuccessful deploy of a stack that later ones have not made up for. */
export function standingFailure(
  deploys: readonly Deploy[],
  hasService: (id: string) => boolean,
): Deploy | undefined {
  const all = requested(deploys);
  // The deploy of a whole stack makes up for all before it.
  const recent = all.slice(
    Math.max(
      0,
      all.findLastIndex(({ scope }) => scope === 'stack'),
    ),
  );
  const failed = recent.filter(
    ({ state, scope }) => state === 'failed' || (state === 'replaced' && scope === 'stack'),
  );
  if (failed.length === 0) return undefined;
  const last = lastDeploys(recent);
  return failed.findLast(
    (deploy) =>
      (deploy.scope === 'stack' && deploy.state === 'failed' && deploy === recent.at(-1)) ||
      awaitedParts(deploy).some(
        (part) => hasService(part.id) && last.get(part.id) === deploy && isSetBack(deploy, part),
      ),
  );
}

/** All builds of a service have the same name, so their commit or time tells them apart. */
function imageText(deploy: Deploy, { image = '', isBuilt, origin }: DeployPart): string {
  if (isBuilt !== true && origin === undefined) return imageWithoutDigest(image);
  const { commit, createdAtMs } = origin ?? deploy;
  if (commit) return `built from ${commit.slice(0, 7)}`;
  return `built ${new Date(createdAtMs).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
}

/** Returns what a deploy asked for, such as `web (shop:2)`, `+worker` and `-config old`. */
export function changeTexts(deploy: Deploy): readonly string[] {
  const prefix = `${deploy.stack}_`;
  const changed = deploy.parts.filter(({ change }) => change !== 'unchanged');
  changed.sort((left, right) => Number(right.kind === 'service') - Number(left.kind === 'service'));
  return changed.map((part) => {
    const { kind, name, change, image } = part;
    const sign = { created: '+', removed: '-', pruned: '-', updated: '', unchanged: '' }[change];
    const shortName = name.startsWith(prefix) ? name.slice(prefix.length) : name;
    const text = `${sign}${kind === 'service' ? '' : `${kind} `}${shortName}`;
    return image === undefined ? text : `${text} (${imageText(deploy, part)})`;
  });
}

export function actionText({ action, returnsTo }: Deploy): string {
  return returnsTo === undefined ? action : `${action} to ${returnsTo}`;
}

/**
 * Reports whether the last deploy of a service has found it in order after its last update began, so that a failure of
 * that update is over. Some updates belong to no deploy, such as those for a rotated secret.
 */
export function isClearedBy(deploy: Deploy | undefined, { id, specVersion, updateStatus }: Service): boolean {
  const part = deploy?.parts.find((one) => one.id === id);
  if (deploy === undefined || part?.specVersion === undefined) return false;
  const isInOrder = deploy.state === 'succeeded' || (part.change === 'unchanged' && part.isCause !== true);
  const isSame = part.specVersion === specVersion || (updateStatus?.startedAtMs ?? 0) < deploy.createdAtMs;
  return isInOrder && isSame && updateStatus?.state.endsWith('paused') !== true;
}

/** `deploys` are those of one service. */
export function lastRequested(deploys: readonly Deploy[]): Deploy | undefined {
  return requested(deploys).at(-1);
}
