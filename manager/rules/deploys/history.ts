// What users ask about deploys, and the choice of those that `stack rollback` takes back.

import type { Deploy, Node, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, notFound } from '../../../lib/errors.ts';
import { chosenPortText, unexposedPortWarnings } from '../../../lib/ingress/default-port.ts';
import { DEFAULT_PORT } from '../../../lib/ingress/domain.ts';
import { shortList } from '../../../lib/lists.ts';
import { awaitedParts, hasChanges, hasEnded, isRemoval, isSameRun } from '../../../lib/services/deploys.ts';
import { exposedPortsOf } from '../../../lib/services/exposed-ports.ts';
import { imageVolumeWarnings } from '../../../lib/services/hidden-volumes.ts';
import { MIGRATION_LABEL, OPENING_STEP } from '../../../lib/text/labels.ts';
import type {
  DeployReport,
  ListDeploysRequest,
  RollBackStackRequest,
  StackPart,
  StackRollback,
} from '../../../proto/messages.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { findService } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { servicesOfStack } from '../stacks/stack-services.ts';
import { recordedServices } from '../web/past-sites.ts';
import { namesAfter } from './earlier-state.ts';
import { createStandings, progressOfPart } from './standing.ts';
import { undoRule } from './undo.ts';

const MAX_DEPLOYS_OF_STACK = 50;
const MAX_DEPLOYS_OF_SERVICE = 10;
const MAX_HISTORY_BYTES = 4 * 1_024 * 1_024;
/** About what a part takes in the log. */
const PART_BYTES = 100;
export const MAX_SHOWN_SERVICES = 20;

/** Returns the ended deploys for which the history has no room. */
export function surplusOf(history: readonly Deploy[]): readonly Deploy[] {
  let bytes = 0;
  return history.toReversed().filter((deploy, age) => {
    bytes +=
      deploy.packedRecord.length + (deploy.pastedFile?.text.length ?? 0) + deploy.parts.length * PART_BYTES;
    const limit = deploy.stack === '' ? MAX_DEPLOYS_OF_SERVICE : MAX_DEPLOYS_OF_STACK;
    return hasEnded(deploy) && (age >= limit || bytes > MAX_HISTORY_BYTES);
  });
}

/** The record has logins and the contents of configs. */
function shown({ pastedFile: _onlyForDeployers, ...deploy }: Deploy): Deploy {
  const parts = deploy.parts.map(({ lastLabels: _passwords, ...part }) => part);
  return { ...deploy, parts, packedRecord: '', heldFileIds: [] };
}

export function listDeploys(view: StoreView, { of, reference }: ListDeploysRequest): readonly Deploy[] {
  const { deploysBy } = view;
  return (
    of === 'stack' ? deploysBy.ofStack(reference) : deploysBy.ofService(findService(view, reference).id)
  ).map(shown);
}

function portWarnings(nodes: readonly Node[], { ingress, task }: ServiceSpec): readonly string[] {
  return (ingress?.routes ?? []).flatMap((route) => {
    if (route.portSource === 'image') return chosenPortText(route);
    const exposed = exposedPortsOf(nodes, task) ?? [];
    // The only port of an image would have replaced the default, so the user has named this one.
    return route.port === DEFAULT_PORT && exposed.length > 1 ? unexposedPortWarnings(route, exposed) : [];
  });
}

function imageWarningsOf(view: StoreView, deploy: Deploy, nodes: readonly Node[]): readonly string[] {
  const services =
    deploy.stack === ''
      ? awaitedParts(deploy).flatMap(({ id }) => view.services.get(id) ?? [])
      : [...servicesOfStack(view, deploy.stack).values()];
  const created = new Set(deploy.parts.flatMap(({ id, change }) => (change === 'created' ? id : [])));
  return services.flatMap(({ id, spec }) => {
    const ofPorts = created.has(id) ? portWarnings(nodes, spec) : [];
    return [...imageVolumeWarnings(nodes, spec), ...ofPorts].map((warning) => `${spec.name}: ${warning}`);
  });
}

export function reportDeploy(view: StoreView, id: string): DeployReport {
  const deploy = view.deploys.get(id);
  if (deploy === undefined)
    throw notFound(`No such deploy: ${id}`, { help: 'a deploy is removed with its stack or service' });
  const parts = awaitedParts(deploy);
  const standingOf = createStandings(view, deploy);
  const isUp = ({ kind }: ReturnType<typeof standingOf>) =>
    kind === 'running' || kind === 'awaiting-promotion';
  const waiting =
    deploy.state === 'succeeded'
      ? []
      : parts.filter((part) => part.doubt !== undefined || !isUp(standingOf(part)));
  const listed = deploy.scope === 'service' ? parts : waiting.slice(0, MAX_SHOWN_SERVICES);
  const progress = listed.flatMap((part) => progressOfPart(view, deploy, part) ?? []);
  const imageWarnings =
    deploy.state === 'running' ? [] : imageWarningsOf(view, deploy, [...view.nodes.values()]);
  return {
    deploy: shown(deploy),
    progress,
    running: parts.length - waiting.length,
    total: parts.length,
    ...(imageWarnings.length > 0 && { imageWarnings }),
  };
}

/** A deploy also succeeds if a later one keeps its changes, and adds what they needed to run. */
function hasRunAsItWas({ state, parts }: Deploy): boolean {
  return state === 'succeeded' && parts.every(({ result }) => result !== 'replaced');
}

/** Returns the number of the last success before the current version. After a user's rollback, it goes further back. */
function defaultTarget(history: readonly Deploy[], isPast = false): number {
  const last = history.findLast((deploy) => hasChanges(deploy) || deploy.returnsTo !== undefined);
  if (last === undefined) return -1;
  const { returnsTo } = last;
  if (returnsTo === undefined) {
    // Docker's client prunes first, so the state before its next call was never meant to run.
    const isHalfway = (deploy: Deploy) => isRemoval(deploy) && isSameRun(deploy, last);
    const earlier = history.findLast(
      (one) => one.number < last.number && hasRunAsItWas(one) && !isHalfway(one),
    );
    return earlier?.number ?? (history[0]?.number ?? 0) - 1;
  }
  const isAutomatic = history.some(({ rollbackId }) => rollbackId === last.id);
  if (!isPast && (isAutomatic || last.state !== 'succeeded')) return returnsTo;
  return defaultTarget(
    history.filter(({ number }) => number <= returnsTo),
    true,
  );
}

/** The steps before this one have closed ports, or only some of the services. */
function opensMigratedStack(deploy: Deploy): boolean {
  const isOpening = (spec: ServiceSpec | undefined) => spec?.labels[MIGRATION_LABEL] === OPENING_STEP;
  if (deploy.scope !== 'stack' || deploy.action !== 'deploy') return false;
  return recordedServices(deploy).some(({ before, after }) => isOpening(after) && !isOpening(before));
}

/** Returns the deploys after `to`. Throws unless all of them can be taken back. */
function deploysAfter(name: string, history: readonly Deploy[], to: number): readonly Deploy[] {
  const help = `skep stack history ${name} lists its deploys`;
  const undone = history.filter(({ number }) => number > to);
  if (to < 0 || undone.some(({ wayBack }) => wayBack === 'first'))
    throw failedPrecondition(`stack "${name}" has no earlier deploy that succeeded`, { help });
  if (to + undone.length !== history.at(-1)?.number)
    throw notFound(`stack "${name}" has no deploy ${to}`, { help });
  if (history.some((deploy) => deploy.number >= to && opensMigratedStack(deploy))) {
    throw failedPrecondition(
      `stack "${name}" does not return to deploy ${to}, when its migration from Docker was not complete`,
      {
        help: `deploy the earlier files, or return to Docker and its old data with skep migrate undo ${name}`,
      },
    );
  }
  const large = undone.find(({ wayBack }) => wayBack !== 'recorded');
  if (large !== undefined) {
    throw failedPrecondition(
      `stack "${name}": deploy ${large.number} was too large to record what it changed`,
      {
        help: 'deploy the earlier files',
      },
    );
  }
  return undone;
}

/**
 * Returns a warning about the services of deploy `to` whose removal no deploy has recorded. Throws if the rollback
 * removes services, which may have taken their place.
 */
function checkMissingServices(view: StoreView, rollback: Deploy, to: number): readonly string[] {
  const { stack, parts } = rollback;
  const returning = awaitedParts(rollback);
  const removed = parts.filter((part) => part.kind === 'service' && !returning.includes(part));
  const present = new Set([
    ...servicesOfStack(view, stack).keys(),
    ...returning.map(({ name }) => name.toLowerCase()),
  ]);
  const expected = namesAfter(view.deploysBy.ofStack(stack).filter(({ number }) => number <= to));
  const missing = [...expected].filter((name) => !present.has(name));
  if (missing.length === 0 && (removed.length === 0 || removed.length < present.size)) return [];
  const subject = missing.length === 0 ? 'all that it had then' : `service ${shortList(missing)}`;
  const wasEmpty =
    missing.length === 0 && view.deploysBy.ofStack(stack).some((one) => one.number === to && isRemoval(one));
  const reason = wasEmpty ? 'it had no services then' : `${subject} was removed, and no deploy has a copy`;
  if (removed.length === 0) return [`${reason}; deploy the earlier files to get it back`];
  throw failedPrecondition(`stack "${stack}" cannot return to deploy ${to}: ${reason}`, {
    help: `deploy the earlier files; to roll back only the rest, first remove ${shortList(removed.map(({ name }) => name))} with skep service rm`,
  });
}

export function rollBackStackRule(
  view: StoreView,
  context: RuleContext,
  { name, to: asked, newest }: RollBackStackRequest,
): Outcome<StackRollback> {
  requireAbility(view, 'deploys', 'the history of stacks');
  const history = view.deploysBy.ofStack(name);
  const last = history.at(-1);
  const help = `skep stack history ${name} lists its deploys`;
  if (servicesOfStack(view, last?.stack ?? name).size === 0 && last === undefined)
    throw notFound(`Nothing found in stack: ${name}`, { help: 'skep stack ls lists the stacks' });
  if (last === undefined) {
    throw failedPrecondition(`stack "${name}" has had no deploy since the upgrade or restore of the swarm`, {
      help: 'deploy the earlier files, or use skep service rollback',
    });
  }
  if (newest !== undefined && newest !== last.number)
    throw failedPrecondition(`stack "${name}" has got deploy ${last.number} since the plan`, { help });
  if (history.some(({ number, state }) => number === asked && state !== 'succeeded'))
    throw failedPrecondition(`stack "${name}" does not return to deploy ${asked}, which has not succeeded`, {
      help,
    });
  const to = asked ?? defaultTarget(history);
  const undo = {
    last,
    undone: deploysAfter(name, history, to),
    returnsTo: to,
    isAutomatic: false,
    skipped: new Map(),
  };
  const { changes, result } = undoRule(view, context, undo);
  const { deploy } = result;
  const warnings = [...checkMissingServices(view, deploy, to), ...result.warnings];
  const parts = deploy.parts.flatMap(({ kind, id, name, change }): StackPart[] =>
    kind === 'backup' || change === 'unchanged'
      ? []
      : [{ kind, id, name, outcome: change === 'pruned' ? 'removed' : change }],
  );
  const written = new Map(
    changes.flatMap((change) =>
      change.kind === 'put' && change.object.kind === 'service'
        ? [[change.object.id, change.object.spec] as const]
        : [],
    ),
  );
  const services = awaitedParts(deploy).flatMap(({ id }) => written.get(id) ?? []);
  return { changes, result: { to, newest: last.number, parts, services, warnings, deployId: deploy.id } };
}
