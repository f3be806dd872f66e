// Decides when a problem becomes an alert, when that ends, and what each channel still has to be told.

import { isSilent, nodeName } from '../../../../lib/cluster/nodes.ts';
import type { Alert, AlertChannel, Change, Problem } from '../../../../lib/domain/objects.ts';
import { shortList } from '../../../../lib/lists.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { DAY_MS, MINUTE_MS } from '../../../../lib/text/units.ts';
import { isSuspended } from '../../../rules/swarm/recovery.ts';
import type { StoreView } from '../../../store/store.ts';
import { passesFilter } from './channel-rules.ts';
import { findProblems, MAX_ALERTS } from './problems.ts';
import { silencedUntilMs } from './silence-rules.ts';
import { AFFECTS } from './visible-problems.ts';

/** A problem must be seen for this long, so that what belongs together is in one message. */
const CONFIRM_MS = 5_000;
/** A problem must be gone for this long. After its cause has ended, a problem gets as long to end too. */
const SETTLE_MS = MINUTE_MS;
/** How long an ended alert waits for a channel that does not accept it. */
const GIVE_UP_MS = DAY_MS;
/** A transaction has at most 1 MiB. The rest follows in the next step, or the next message. */
export const MAX_ALERTS_AT_ONCE = 200;

/** What the leader has seen, by the key of the problem. A new leader begins with nothing, and so waits again. */
export interface Sightings {
  /** When a problem may become an alert. */
  readonly confirmedAtMs: ReadonlyMap<string, number>;
  /** When an alert may end. */
  readonly endsAtMs: ReadonlyMap<string, number>;
  /** The problems that another one explains. */
  readonly explained: ReadonlySet<string>;
}

export const NO_SIGHTINGS: Sightings = {
  confirmedAtMs: new Map(),
  endsAtMs: new Map(),
  explained: new Set(),
};

export interface AlertStep {
  readonly changes: readonly Change[];
  readonly sightings: Sightings;
  /** When to decide again if nothing changes; infinite for never. */
  readonly nextAtMs: number;
}

/** Leaves out those of a rehearsal: their messages and heartbeats would pass for those of the old swarm. */
export function activeChannels(view: Pick<StoreView, 'cluster'>): readonly AlertChannel[] {
  return (view.cluster?.alerting?.channels ?? []).filter(({ id }) => !isSuspended(view, id));
}

/** Returns the channels that get messages. */
export function channelsOf(view: Pick<StoreView, 'cluster'>): readonly AlertChannel[] {
  return activeChannels(view).filter(({ kind }) => kind !== 'heartbeat');
}

/** Returns the parts of a channel that accept a message or not: each recipient of a mail, otherwise one without a name. */
export function receiversOf({ kind, recipients }: AlertChannel): readonly string[] {
  return kind === 'mail' ? recipients : [''];
}

export function onlyFor(channel: AlertChannel, receivers: readonly string[]): AlertChannel {
  return channel.kind === 'mail' ? { ...channel, recipients: receivers } : channel;
}

/** Receivers of a channel that all lack the same alerts. */
export interface Delivery {
  readonly receivers: readonly string[];
  readonly alerts: readonly Alert[];
}

/** Whoever has heard of an alert also hears how it goes on. */
function concerns(channel: AlertChannel, { problem, delivered, cover }: Alert): boolean {
  const { id } = channel;
  if (id in delivered || receiversOf(channel).some((receiver) => `${id}/${receiver}` in delivered))
    return true;
  return passesFilter(channel, problem) && !cover?.channelIds.includes(id);
}

/** A channel that is younger than the end of an alert has no use for it. */
export function pendingDeliveries(
  view: Pick<StoreView, 'alerts'>,
  channel: AlertChannel,
): readonly Delivery[] {
  const { id, createdAtMs } = channel;
  const pending = [...view.alerts.values()]
    .filter((alert) => concerns(channel, alert))
    .filter(
      ({ delivered, edition, endedAtMs = Number.POSITIVE_INFINITY }) =>
        delivered[id] !== edition && endedAtMs >= createdAtMs,
    );
  const lacking = (receiver: string) =>
    pending.filter(({ delivered, edition }) => delivered[`${id}/${receiver}`] !== edition);
  const groups = Map.groupBy(receiversOf(channel), (receiver) =>
    lacking(receiver)
      .map((alert) => alert.id)
      .join(),
  );
  return [...groups.values()]
    .map((receivers) => ({ receivers, alerts: lacking(receivers[0] ?? '') }))
    .filter(({ alerts }) => alerts.length > 0);
}

/** Records the editions that receivers have accepted, which may no longer be the newest. */
export function recordDelivery(
  view: StoreView,
  channel: AlertChannel,
  { receivers, alerts }: Delivery,
): readonly Change[] {
  if (receivers.length === 0) return [];
  const isComplete = receivers.length === receiversOf(channel).length;
  const keys = isComplete ? [channel.id] : receivers.map((receiver) => `${channel.id}/${receiver}`);
  return alerts.flatMap(({ id, edition }) => {
    const alert = view.alerts.get(id);
    if (alert === undefined) return [];
    const delivered = { ...alert.delivered, ...Object.fromEntries(keys.map((key) => [key, edition])) };
    return { kind: 'put', object: { ...alert, delivered } };
  });
}

function isNews(problem: Problem, known: Problem): boolean {
  const isWorse = problem.severity === 'critical' && known.severity !== 'critical';
  return isWorse || (problem.occurrence !== undefined && problem.occurrence !== known.occurrence);
}

/** The message about one stack does not speak of another. */
function mayCover(cause: Problem, effect: Problem): boolean {
  return cause.stack === '' || cause.stack === effect.stack;
}

/** Returns the problem whose message covers this one; itself if there is none. */
function originOf(problem: Problem, byKey: ReadonlyMap<string, Problem>): Problem {
  const chain = new Set([problem]);
  let origin = problem;
  for (origin of chain) {
    const cause = byKey.get(origin.causedBy ?? '');
    if (cause !== undefined && mayCover(cause, problem)) chain.add(cause);
  }
  return origin;
}

/** Returns which channels do without a message about the problem; undefined if none needs one. */
function coverOf(
  channels: readonly AlertChannel[],
  problem: Problem,
  origin: Problem,
): Pick<Alert, 'cover'> | undefined {
  if (origin === problem) return {};
  if (!channels.some((one) => passesFilter(one, problem) && !passesFilter(one, origin))) return undefined;
  return { cover: { channelIds: channels.filter((one) => passesFilter(one, origin)).map(({ id }) => id) } };
}

function newAlert(id: string, nowMs: number): Omit<Alert, 'problem'> {
  return { kind: 'alert', id, version: 0, createdAtMs: nowMs, updatedAtMs: nowMs, edition: 0, delivered: {} };
}

function withEffects(problem: Problem, effects: readonly Problem[] = []): Problem {
  const names = [
    ...new Set(effects.filter((one) => mayCover(problem, one)).map(({ object }) => object)),
  ].filter((name) => name !== problem.object);
  if (names.length === 0) return problem;
  const affected = `${AFFECTS} ${shortList(names.map((name) => name.replace('/', ' ')))}`;
  return { ...problem, cause: problem.cause === '' ? affected : `${problem.cause}; ${affected}` };
}

/** Tells an end that is no recovery from one that is. */
function closingOf(view: StoreView, { key, kind, object, serviceId }: Problem): Pick<Alert, 'closedBy'> {
  const [type, name] = object.split('/');
  const node = [...view.nodes.values()].find((one) =>
    kind === 'link-broken' ? nodeName(one) === name : key.endsWith(`/${one.id}`),
  );
  const isGone =
    (serviceId !== undefined && !view.services.has(serviceId)) ||
    (type === 'node' && node === undefined) ||
    (type === 'volume' && !view.volumes.has(name ?? '')) ||
    (type === 'backup' && ![...view.backups.values()].some(({ spec }) => spec.volume === name)) ||
    (type === 'repository' && ![...view.repositories.values()].some(({ spec }) => spec.name === name));
  if (isGone) return { closedBy: 'removal' };
  const isDrained = type === 'node' && node?.spec.availability === 'drain' && isSilent(node);
  return isDrained ? { closedBy: 'drain' } : {};
}

/** Nodes report failed requests late, so those of an outage that has its message may only appear at its end. */
function confirmationMs({ alerts }: StoreView, before: Sightings, { key, kind }: Problem): number {
  const isOutage = ({ problem, endedAtMs }: Alert) =>
    endedAtMs === undefined && (problem.kind === 'link-broken' || problem.kind === 'node-lost');
  const mayBeOver =
    before.explained.has(key) || (kind === 'requests-fail' && [...alerts.values()].some(isOutage));
  return mayBeOver ? SETTLE_MS : CONFIRM_MS;
}

/** Nobody knows whether the clock or disk of a silent node has recovered. A drain gives the node up. */
function isUnobserved({ nodes }: StoreView, { kind, key }: Problem): boolean {
  if (kind !== 'wrong-clock' && kind !== 'disk-failed' && kind !== 'disk-full') return false;
  return [...nodes.values()].some(
    (node) => key.endsWith(`/${node.id}`) && isSilent(node) && node.spec.availability !== 'drain',
  );
}

function removals(view: StoreView, nowMs: number): readonly Change[] {
  const channels = channelsOf(view);
  const pending = new Set(
    channels.flatMap((channel) => pendingDeliveries(view, channel)).flatMap(({ alerts }) => alerts),
  );
  const isDone = (alert: Alert) =>
    alert.endedAtMs !== undefined && (!pending.has(alert) || nowMs >= alert.endedAtMs + GIVE_UP_MS);
  return [...view.alerts.values()]
    .filter((alert) => channels.length === 0 || isDone(alert))
    .map(({ id }) => ({ kind: 'remove', objectKind: 'alert', id }));
}

export function decideAlerts(
  view: StoreView,
  before: Sightings,
  nowMs: number,
  newId: () => string,
): AlertStep {
  const changes = [...removals(view, nowMs)];
  if (channelsOf(view).length === 0)
    return {
      changes: changes.slice(0, MAX_ALERTS_AT_ONCE),
      sightings: NO_SIGHTINGS,
      nextAtMs: Number.POSITIVE_INFINITY,
    };
  const { problems, changesAtMs, begun } = findProblems(view, nowMs);
  const silences = view.cluster?.alerting?.silences ?? [];
  const effects = Map.groupBy(problems, ({ causedBy }) => causedBy);
  const byKey = new Map(problems.map((problem) => [problem.key, problem]));
  const open = new Map(
    [...view.alerts.values()].flatMap((alert) =>
      alert.endedAtMs === undefined ? [[alert.problem.key, alert]] : [],
    ),
  );
  const sightings = {
    confirmedAtMs: new Map<string, number>(),
    endsAtMs: new Map<string, number>(),
    explained: new Set<string>(),
  };
  let nextAtMs = changesAtMs;
  let room = MAX_ALERTS - view.alerts.size;
  const isDue = (atMs: number): boolean => {
    if (atMs > nowMs) nextAtMs = Math.min(nextAtMs, atMs);
    return atMs <= nowMs;
  };
  for (const problem of problems.filter(({ severity }) => severity !== 'hint')) {
    const { key } = problem;
    const alert = open.get(key);
    open.delete(key);
    const origin = originOf(problem, byKey);
    const covered = coverOf(channelsOf(view), problem, origin);
    if (origin !== problem) sightings.explained.add(key);
    const isNew = alert === undefined || isNews(problem, alert.problem);
    if (
      covered === undefined ||
      (!isNew && (alert.cover === undefined || isSameData(alert.cover, covered.cover)))
    )
      continue;
    const confirmedAtMs = before.confirmedAtMs.get(key) ?? nowMs + confirmationMs(view, before, problem);
    sightings.confirmedAtMs.set(key, confirmedAtMs);
    if (!isDue(Math.max(confirmedAtMs, silencedUntilMs(silences, problem, nowMs) ?? 0))) continue;
    if (alert === undefined && problem.kind !== 'too-many-alerts' && room-- <= 0) continue;
    const { cover: _, ...known } = alert ?? newAlert(newId(), nowMs);
    const content = {
      problem: withEffects(problem, effects.get(key)),
      edition: known.edition + Number(isNew),
    };
    changes.push({ kind: 'put', object: { ...known, ...covered, ...content } });
  }
  for (const [key, alert] of open) {
    if (begun.has(key) || isUnobserved(view, alert.problem)) continue;
    const endsAtMs = before.endsAtMs.get(key) ?? nowMs + SETTLE_MS;
    sightings.endsAtMs.set(key, endsAtMs);
    if (!isDue(endsAtMs)) continue;
    const ending = { ...closingOf(view, alert.problem), endedAtMs: nowMs, edition: alert.edition + 1 };
    changes.push({ kind: 'put', object: { ...alert, ...ending } });
  }
  for (const { endedAtMs } of view.alerts.values())
    if (endedAtMs !== undefined) isDue(endedAtMs + GIVE_UP_MS);
  return { changes: changes.slice(0, MAX_ALERTS_AT_ONCE), sightings, nextAtMs };
}
