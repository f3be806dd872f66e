// The list of what is wrong with a swarm. `skep alert ls`, the metrics and the messages all show it.

import { accessOf, contextsOf } from '../../../../lib/access/accounts.ts';
import {
  downSinceMs,
  hasDiskFault,
  hasMissedHeartbeats,
  isSilent,
  nodeName,
  quorumOf,
} from '../../../../lib/cluster/nodes.ts';
import type { Node, Problem, Repository, SiteCertificate } from '../../../../lib/domain/objects.ts';
import { addressOfClosed, releaseCommand } from '../../../../lib/ingress/closed-paths.ts';
import { listRoutes, obstacleFor, unreachableServices } from '../../../../lib/ingress/route-list.ts';
import { whyLabelsUnserved } from '../../../../lib/ingress/unserved-labels.ts';
import { shortList } from '../../../../lib/lists.ts';
import { awaitsCompletion } from '../../../../lib/services/dependencies.ts';
import { isCommandJob } from '../../../../lib/services/deploy-commands.ts';
import { failureText, lastRequested, standingFailure } from '../../../../lib/services/deploy-results.ts';
import { isScaledToZero, labelOwner } from '../../../../lib/services/own-proxies.ts';
import { stackOf } from '../../../../lib/text/labels.ts';
import { DAY_MS, MINUTE_MS } from '../../../../lib/text/units.ts';
import { nameOfCertificate } from '../../../rules/web/certificate-rules.ts';
import { heirServices } from '../../../rules/web/closed-path-rules.ts';
import { closedPathsOf, proxyFactsOf } from '../../../rules/web/web-routes.ts';
import type { StoreView } from '../../../store/store.ts';
import { addressConditions } from './address-problems.ts';
import { backupConditions } from './backup-problems.ts';
import { diskImageConditions } from './disk-image-problems.ts';
import { causedByDisk, diskProblem } from './disk-problems.ts';
import { clockConditions, symptomConditions } from './measured-problems.ts';
import { hiddenNameCondition } from './name-problems.ts';
import { withReachConditions } from './reach-problems.ts';
import { rebootCondition } from './reboot-problems.ts';
import { aboutService, type Condition, REPOSITORY_MS, serviceConditions } from './service-problems.ts';
import { volumeConditions } from './volume-problems.ts';

/** Tasks move after seconds, but a reboot should wake nobody. */
const NODE_MS = MINUTE_MS;
const ROUTE_MS = MINUTE_MS;
/** How long a repository, a certificate authority or a receiver may fail before it counts. */
const OUTSIDE_MS = 5 * MINUTE_MS;
const CERTIFICATE_WARNING_MS = 14 * DAY_MS;
const ACCESS_WARNING_MS = 7 * DAY_MS;
const FAILED_UPDATES: readonly Problem['kind'][] = [
  'update-paused',
  'update-withdrawn',
  'command-failed',
  'run-failed',
];
const SHORT_COMMIT_LENGTH = 7;
/** Longer causes are cut off; the next command shows all of it. */
const MAX_CAUSE_LENGTH = 500;
/** Further problems stay on the list, and get their messages when others have ended. */
export const MAX_ALERTS = 2_000;

export interface ProblemList {
  /** The most serious first. */
  readonly problems: readonly Problem[];
  /** When the list changes if the state does not; infinite for never. */
  readonly changesAtMs: number;
  /** The keys of what is wrong already, but has not lasted long enough to be listed. */
  readonly begun: ReadonlySet<string>;
}

function about(kind: string, name: string, id = name) {
  return { key: `${kind}/${id}`, object: `${kind}/${name}`, stack: '' };
}

function dayOf(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(0, 'YYYY-MM-DD'.length);
}

function nodeCondition(node: Node): Condition | undefined {
  const name = nodeName(node);
  if (hasMissedHeartbeats(node)) {
    if (node.spec.availability === 'drain') return undefined;
    const sinceMs = downSinceMs(node);
    return {
      ...about('node', name, node.id),
      ...{
        kind: 'node-lost',
        severity: 'critical',
        summary: `node ${name} is lost`,
        cause: node.status.message,
      },
      ...{ help: `on ${name}: systemctl status skepd`, sinceMs, dueAtMs: sinceMs + NODE_MS },
    };
  }
  return diskProblem(node);
}

function behindCondition(node: Node): Condition | undefined {
  const { id, behindSinceMs: sinceMs } = node;
  if (sinceMs === undefined || hasMissedHeartbeats(node)) return undefined;
  const name = nodeName(node);
  return {
    ...about('node', name),
    ...causedByDisk(node),
    key: `behind/${id}`,
    kind: 'node-behind',
    severity: 'critical',
    summary: `node ${name} does not apply changes of domains, ports and tasks`,
    cause: 'it answers, but its kernel or HAProxy keeps an earlier state',
    help: `skep node logs ${name}`,
    sinceMs,
    dueAtMs: sinceMs + NODE_MS,
  };
}

/** A drained manager counts too, because it votes. */
function quorumCondition({ nodes, cluster }: StoreView): Condition | undefined {
  const managers = [...nodes.values()].filter(({ manager }) => manager !== undefined);
  const away = managers.filter(
    (node) =>
      isSilent(node) ||
      node.manager?.reachability === 'unreachable' ||
      (cluster?.storeAddress === '' && node.description?.diskFault?.kind === 'hanging'),
  );
  const reachable = managers.length - away.length;
  const needed = cluster?.storeAddress === '' ? quorumOf(managers.length) : 1;
  if (away.length === 0 || reachable > needed) return undefined;
  const sinceMs = Math.max(...away.map(downSinceMs));
  return {
    ...{ key: 'quorum', object: 'swarm', stack: '', kind: 'quorum-at-risk', severity: 'critical' },
    summary: `${reachable} of ${managers.length} managers ${reachable === 1 ? 'is' : 'are'} reachable, and the loss of another one stops all changes`,
    ...(away.every(hasDiskFault) && causedByDisk(away[0])),
    cause: `no answer from ${shortList(away.map(nodeName))}`,
    ...{ help: 'skep node ls', sinceMs, dueAtMs: sinceMs + NODE_MS },
  };
}

function repositoryCondition({ spec, status }: Repository): Condition | undefined {
  if (status.state !== 'failed' || spec.suspended) return undefined;
  const commit = status.failure?.commit ?? (status.attempt?.failure && status.attempt.commit);
  return {
    ...about('repository', spec.name),
    ...{ stack: spec.name, kind: 'commit-failed', severity: 'warning' },
    // Further lines are the output of a build, which may have passwords.
    cause: status.message.replace(/(?: \([^(\n]*)?\n.*/s, ''),
    summary: commit
      ? `commit ${commit.slice(0, SHORT_COMMIT_LENGTH)} of stack ${spec.name} has failed`
      : `stack ${spec.name} cannot follow its repository`,
    ...{ help: 'skep gitops ls', sinceMs: status.sinceMs },
    ...(commit ? { occurrence: commit } : { dueAtMs: status.sinceMs + OUTSIDE_MS }),
  };
}

/** A failure that a repository or a service reports too gets no message of its own. */
function stackCondition(view: StoreView, stack: string, others: readonly Condition[]): Condition | undefined {
  const deploy = standingFailure(view.deploysBy.ofStack(stack), (id) => view.services.has(id));
  if (deploy?.scope !== 'stack') return undefined;
  const { number, parts, endedAtMs: sinceMs = deploy.updatedAtMs } = deploy;
  const origin = others.find(({ kind, serviceId, stack: name }) =>
    kind === 'commit-failed'
      ? name === stack && deploy.commit !== undefined
      : FAILED_UPDATES.includes(kind) && parts.some(({ id, isCause }) => id === serviceId && isCause),
  );
  return {
    ...about('stack', stack),
    ...(origin && { causedBy: origin.key }),
    stack,
    kind: 'deploy-failed',
    severity: 'warning',
    summary: `deploy ${number} of stack ${stack} has failed`,
    cause: failureText(deploy),
    help: `skep stack history --no-trunc ${stack}`,
    occurrence: String(number),
    sinceMs,
    dueAtMs: sinceMs + (deploy.commit === undefined ? 0 : REPOSITORY_MS),
  };
}

/** A failed deploy explains the versions that it kept from starting, and why its migration has no task. */
function withDeployAsCause(view: StoreView, condition: Condition): Condition {
  const { kind, serviceId = '', causedBy } = condition;
  const deploy = lastRequested(view.deploysBy.ofService(serviceId));
  if (causedBy !== undefined || deploy?.state !== 'failed' || deploy.scope !== 'stack') return condition;
  const part = deploy.parts.find(({ id }) => id === serviceId);
  const isExplained = part?.isCause
    ? kind === 'no-tasks' && [...view.services.values()].some(({ spec }) => awaitsCompletion(spec, part.name))
    : kind === 'update-withdrawn' && part?.result === 'old';
  return isExplained ? { ...condition, causedBy: about('stack', deploy.stack).key } : condition;
}

/** Routes that are left to another proxy are no problem, unless that proxy is gone or scaled to zero. */
function routeConditions(view: StoreView): readonly Condition[] {
  const onWeb = view.servicesBy.onWeb();
  if (onWeb.length === 0) return [];
  const networks = [...view.networks.values()];
  const facts = {
    ...{ services: [...view.services.values()], nodes: [...view.nodes.values()], networks },
    settings: view.cluster?.spec.ingress,
    labelOwner: labelOwner(proxyFactsOf(view)),
    unreachable: unreachableServices(
      onWeb.flatMap(({ id }) => view.tasksOfService(id)),
      networks,
    ),
  };
  if (obstacleFor(facts, 'http(s)')?.isEverywhere === true) return [];
  const servesLabels = whyLabelsUnserved(facts.settings, facts.labelOwner) === undefined;
  const owner = facts.labelOwner;
  const isDeserted =
    owner !== undefined &&
    (owner.isGone || view.servicesBy.named(owner.name).some(({ spec }) => isScaledToZero(spec)));
  const refused = listRoutes(facts).routes.filter(({ state, isFromLabels }) =>
    isFromLabels && !servesLabels ? isDeserted : state === 'not-served',
  );
  return [...Map.groupBy(refused, ({ service }) => service)].flatMap(([name, routes]) =>
    view.servicesBy.named(name).map((service) => ({
      ...aboutService(service, 'routes'),
      ...({ kind: 'route-not-served', severity: 'warning', help: 'skep ingress ls' } as const),
      summary: `service ${name} is not served at ${shortList(routes.map(({ address }) => address))}`,
      cause: routes[0]?.reason ?? '',
      sinceMs: service.unservedSinceMs ?? service.updatedAtMs,
      dueAtMs: service.updatedAtMs + ROUTE_MS,
    })),
  );
}

function closedPathConditions(view: StoreView): readonly Condition[] {
  const heirs = closedPathsOf(view).flatMap((path) =>
    heirServices(view, path).map((service) => ({ service, path })),
  );
  return [...Map.groupBy(heirs, ({ service }) => service.id).values()].flatMap((all) =>
    all.slice(0, 1).map(({ service, path }) => ({
      ...aboutService(service, 'closed-paths'),
      kind: 'path-closed',
      severity: 'hint',
      summary: `service ${service.spec.name} gets no requests for ${shortList(all.map((one) => addressOfClosed(one.path)))}`,
      cause: 'their protected route was removed',
      help: releaseCommand(path),
      sinceMs: service.updatedAtMs,
      dueAtMs: service.updatedAtMs,
    })),
  );
}

/** Returns what is or will be wrong, in the order of time. */
function certificateConditions(certificate: SiteCertificate): readonly Condition[] {
  const { source, server, problem, notAfterMs, createdAtMs, unusedSinceMs } = certificate;
  if (unusedSinceMs !== undefined) return [];
  const name = nameOfCertificate(certificate);
  const help =
    source === 'own'
      ? `skep certificate add ${name} --cert FILE --key FILE`
      : `skep certificate inspect ${name}`;
  const common = { ...about('certificate', name), cause: problem?.message ?? '', help };
  if (source !== 'own' && server === undefined) {
    if (problem === undefined) return [];
    const summary = `the certificate for ${name} cannot be ordered`;
    const times = { sinceMs: createdAtMs, dueAtMs: createdAtMs + OUTSIDE_MS };
    return [{ ...common, kind: 'certificate-failed', severity: 'warning', summary, ...times }];
  }
  const isRenewed = source !== 'own' && problem === undefined;
  return expiryConditions(
    { ...common, kind: 'certificate-expires' },
    `the certificate for ${shortList(certificate.names)}`,
    {
      warnAtMs: isRenewed ? notAfterMs : Math.max(createdAtMs, notAfterMs - CERTIFICATE_WARNING_MS),
      expiresAtMs: notAfterMs,
    },
  );
}

function expiryConditions(
  common: Omit<Problem, 'severity' | 'summary' | 'sinceMs'>,
  subject: string,
  { warnAtMs, expiresAtMs }: { readonly warnAtMs: number; readonly expiresAtMs: number },
): readonly Condition[] {
  const soon = { sinceMs: warnAtMs, dueAtMs: warnAtMs, untilMs: expiresAtMs };
  const expired = { sinceMs: expiresAtMs, dueAtMs: expiresAtMs };
  return [
    { ...common, severity: 'warning', summary: `${subject} expires on ${dayOf(expiresAtMs)}`, ...soon },
    { ...common, severity: 'critical', summary: `${subject} has expired`, ...expired },
  ];
}

/** Tokens of people, and those that were made for a few days, are meant to expire. */
function accessConditions({ cluster }: StoreView): readonly Condition[] {
  const tokens = accessOf(cluster).tokens.filter(({ owner }) => owner === undefined);
  return [
    ...tokens.map((token) => ({ kind: 'token', ...token })),
    ...contextsOf(cluster).map((context) => ({ kind: 'context', ...context })),
  ].flatMap(({ kind, name, createdAtMs, expiresAtMs }) => {
    if (expiresAtMs === undefined || expiresAtMs - createdAtMs <= ACCESS_WARNING_MS) return [];
    const help = `skep grant ls shows its role; skep ${kind} rm ${name}, then skep ${kind} ${kind === 'token' ? 'create' : 'export'} ${name} --role ROLE`;
    const common = { ...about(kind, name), kind: 'access-expires', cause: '', help } as const;
    return expiryConditions(common, `${kind} ${name}`, {
      warnAtMs: expiresAtMs - ACCESS_WARNING_MS,
      expiresAtMs,
    });
  });
}

function channelConditions({ cluster }: StoreView): readonly Condition[] {
  return (cluster?.alerting?.channels ?? []).flatMap(({ name, failure }) => {
    if (failure === undefined) return [];
    return {
      ...about('channel', name),
      ...({ kind: 'channel-failed', severity: 'warning' } as const),
      ...{ summary: `channel ${name} does not accept its messages`, cause: failure.message },
      ...{
        help: `skep alert channel test ${name}`,
        sinceMs: failure.sinceMs,
        dueAtMs: failure.sinceMs + OUTSIDE_MS,
      },
    };
  });
}

function overflowCondition({ alerts }: StoreView): Condition | undefined {
  if (alerts.size < MAX_ALERTS) return undefined;
  const own = [...alerts.values()].find(
    ({ problem, endedAtMs }) => problem.key === 'alerts' && endedAtMs === undefined,
  );
  return {
    ...{ key: 'alerts', object: 'swarm', stack: '', kind: 'too-many-alerts', severity: 'critical' },
    summary: 'further problems get no messages',
    cause: `the swarm has ${MAX_ALERTS} alerts that have not ended, or whose end a channel has not accepted`,
    help: 'skep alert ls',
    sinceMs: own?.problem.sinceMs ?? Math.max(...[...alerts.values()].map(({ createdAtMs }) => createdAtMs)),
  };
}

function conditionsOf(view: StoreView, nowMs: number): readonly Condition[] {
  const services = [...view.services.values()].filter((service) => !isCommandJob(service));
  const stacks = new Set(services.flatMap((service) => stackOf(service) ?? []));
  const reported = [
    ...[...view.repositories.values()].flatMap((repository) => repositoryCondition(repository) ?? []),
    ...services.flatMap((service) => serviceConditions(view, service, nowMs)),
  ];
  return [
    ...[...view.nodes.values()].map(nodeCondition),
    ...[...view.nodes.values()].map(behindCondition),
    ...[...view.nodes.values()].map(rebootCondition),
    quorumCondition(view),
    ...diskImageConditions(view),
    ...volumeConditions(view),
    ...reported.map((condition) => withDeployAsCause(view, condition)),
    ...[...stacks].map((stack) => stackCondition(view, stack, reported)),
    ...symptomConditions(view, reported),
    ...clockConditions(view),
    ...backupConditions(view),
    ...routeConditions(view),
    ...addressConditions(view, nowMs),
    ...closedPathConditions(view),
    ...services.map((service) => hiddenNameCondition(view, service)),
    ...[...view.certificates.values()].flatMap(certificateConditions),
    ...accessConditions(view),
    ...channelConditions(view),
    overflowCondition(view),
  ].filter((condition) => condition !== undefined);
}

/** Causes come from programs and servers, and may have any length and characters. */
function plainLine(text: string): string {
  const line = text
    .slice(0, 2 * MAX_CAUSE_LENGTH)
    .replace(/[\p{Cc}\p{Cf}\s]+/gu, ' ')
    .trim();
  const characters = [...line];
  return characters.length > MAX_CAUSE_LENGTH ? `${characters.slice(0, MAX_CAUSE_LENGTH).join('')}…` : line;
}

function bySeverity(left: Problem, right: Problem): number {
  const rank = ({ severity, causedBy }: Problem) =>
    severity === 'hint' ? 4 : (causedBy === undefined ? 0 : 2) + Number(severity === 'warning');
  return rank(left) - rank(right) || (left.object < right.object ? -1 : Number(left.object > right.object));
}

/** Returns the problems that have lasted long enough. A problem whose cause is not due yet waits for it. */
export function findProblems(view: StoreView, nowMs: number): ProblemList {
  const conditions = withReachConditions(view, conditionsOf(view, nowMs)).filter(
    ({ untilMs = Number.POSITIVE_INFINITY }) => untilMs > nowMs,
  );
  const byKey = new Map(conditions.map((condition) => [condition.key, condition]));
  const problems: Problem[] = [];
  const begun = new Set<string>();
  let changesAtMs = Number.POSITIVE_INFINITY;
  for (const { dueAtMs = nowMs, untilMs = Number.POSITIVE_INFINITY, causedBy, ...problem } of conditions) {
    const origin = byKey.get(causedBy ?? '');
    const listedAtMs = Math.max(dueAtMs, origin?.dueAtMs ?? dueAtMs);
    changesAtMs = Math.min(changesAtMs, listedAtMs > nowMs ? listedAtMs : untilMs);
    if (listedAtMs > nowMs) {
      if (problem.sinceMs <= nowMs) begun.add(problem.key);
      continue;
    }
    const cause = [origin?.summary, problem.cause].filter(Boolean).join('; ');
    problems.push({
      ...{ ...problem, summary: plainLine(problem.summary), cause: plainLine(cause) },
      ...(origin === undefined ? {} : { causedBy: origin.key }),
    });
  }
  return { problems: problems.sort(bySeverity), changesAtMs, begun };
}
