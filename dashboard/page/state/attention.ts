import type { NodeRow, ServiceRow, TaskRow } from '../../protocol.ts';
import type { Cluster } from './cluster.ts';
import { trafficText, unreachedNames } from './encryption-view.ts';
import { hrefOf } from './route.ts';
import type { TaskGroups } from './task-groups.ts';
import { hasEnded, isDesired, newestFirst, slotKey, toneOf } from './task-view.ts';

/** A hint above the cluster map, which appears before the managers count it as a problem. It is shown as a link (`about`) followed by `sentence`. */
export interface Concern {
  readonly key: string;
  readonly tone: 'failed' | 'sick' | 'waiting';
  /** The kind of problems that replace it; absent = none. */
  readonly topic?: 'node' | 'tasks' | 'update' | undefined;
  readonly about: string;
  readonly href: string;
  readonly sentence: string;
  /** When the problem began. If set, its duration is appended to the sentence: `has been down for 2 hours`. */
  readonly sinceMs?: number;
  /** A note in brackets at the end. */
  readonly note?: string;
  /** The number of tasks with the same problem. */
  readonly count: number;
}

function nodeConcerns({ nodes }: Cluster): readonly Concern[] {
  return [...nodes.values()].flatMap(({ id, name, state, message, downSinceMs: sinceMs }) =>
    state === 'ready'
      ? []
      : [
          {
            key: `node ${id}`,
            topic: 'node' as const,
            tone: 'failed' as const,
            about: name,
            href: hrefOf('nodes', name),
            sentence: sinceMs === undefined ? `is ${state}` : `has been ${state} for`,
            count: 1,
            ...(sinceMs === undefined ? {} : { sinceMs }),
            ...(message === '' ? {} : { note: message }),
          },
        ],
  );
}

function encryptionConcerns({ nodes }: Cluster): readonly Concern[] {
  return [...nodes.values()].flatMap((node) => {
    const names = unreachedNames(node, nodes);
    if (names === '') return [];
    return {
      key: `encryption ${node.id}`,
      tone: 'failed' as const,
      about: node.name,
      href: hrefOf('nodes', node.name),
      sentence: `has no encrypted connection to ${names}`,
      note: `its traffic is ${trafficText(node)}`,
      count: 1,
    };
  });
}

function countByMessage(tasks: readonly TaskRow[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const { message } of tasks) counts.set(message, (counts.get(message) ?? 0) + 1);
  return counts;
}

/** A fast path for the common case of a healthy service. */
function hasNoProblems({ running, desired }: ServiceRow, tasks: readonly TaskRow[]): boolean {
  return (
    running >= desired &&
    tasks.every(({ state, health = 'healthy' }) => state === 'RUNNING' && health === 'healthy')
  );
}

function taskConcerns(service: ServiceRow, tasks: readonly TaskRow[]): readonly Concern[] {
  if (hasNoProblems(service, tasks)) return [];
  const common = { topic: 'tasks' as const, about: service.name, href: hrefOf('services', service.name) };
  const concerns = (tone: Concern['tone'], affected: readonly TaskRow[], defaultSentence: string) =>
    [...countByMessage(affected)].map(([message, count]) => ({
      ...common,
      key: `${service.id} ${tone} ${message}`,
      tone,
      count,
      sentence: message || defaultSentence,
    }));
  const active = tasks.filter((task) => isDesired(task) && !hasEnded(task));
  const waiting = active.filter((task) => toneOf(task) === 'waiting');
  const sick = active.filter((task) => toneOf(task) === 'sick');
  const lacksTasks = service.running < service.desired && !service.mode.endsWith('job');
  // Only the last failure explains why a service does not start. Earlier ones are in its history.
  const replaced = new Set(active.filter(({ state }) => state === 'RUNNING').map(slotKey));
  const failed = lacksTasks
    ? tasks.filter((task) => toneOf(task) === 'failed' && !replaced.has(slotKey(task))).sort(newestFirst)
    : [];
  return [
    ...concerns('failed', failed.slice(0, 1), 'a task failed'),
    ...concerns('sick', sick, 'the health check fails'),
    ...concerns('waiting', waiting, 'waits for a node'),
  ];
}

function updateConcern({ id, name, update }: ServiceRow): readonly Concern[] {
  if (update === undefined || !update.state.endsWith('paused')) return [];
  const sentence = update.message || updateWord(update.state);
  return [
    {
      key: `update ${id}`,
      topic: 'update',
      tone: 'failed',
      about: name,
      href: hrefOf('services', name),
      sentence,
      count: 1,
    },
  ];
}

const UPDATE_WORDS: Readonly<Record<string, string>> = {
  updating: 'updating',
  paused: 'update paused',
  completed: 'updated',
  rollback_started: 'rolling back',
  rollback_paused: 'rollback paused',
  rollback_completed: 'rolled back',
};

export function updateWord(state: string): string {
  return UPDATE_WORDS[state] ?? state.replaceAll('_', ' ');
}

export function isUpdating({ update }: ServiceRow): boolean {
  return update?.state === 'updating' || update?.state === 'rollback_started';
}

export function replacedTasks({ running, outdated = 0, desired, release }: ServiceRow): string {
  // A release replaces no task before its end.
  if (release !== undefined) return `${running - outdated} new and ${outdated} old tasks`;
  return `${Math.min(running - outdated, desired)} of ${desired} tasks replaced`;
}

/** Describes the progress of an update; empty without one. */
export function updateProgress(service: ServiceRow): string {
  const { update } = service;
  if (update === undefined || !isUpdating(service)) return '';
  const { release, awaitsCommand } = service;
  if (awaitsCommand) return 'updating, waits for the command before the deploy';
  const word = release === undefined ? updateWord(update.state) : `${release.kind} at ${release.share} %`;
  return `${word}, ${replacedTasks(service)}`;
}

/** Returns everything that waits, failed or is unhealthy, the most serious first. */
export function concernsOf(cluster: Cluster, { byService }: TaskGroups): readonly Concern[] {
  const order = ['failed', 'sick', 'waiting'];
  const networks = [...cluster.networks.values()].flatMap(({ id, name, problem }) =>
    problem === ''
      ? []
      : [
          {
            key: id,
            tone: 'failed' as const,
            about: name,
            href: hrefOf('networks'),
            sentence: problem,
            count: 1,
          },
        ],
  );
  const services = [...cluster.services.values()].flatMap((service) => [
    ...updateConcern(service),
    ...taskConcerns(service, byService.get(service.id) ?? []),
  ]);
  return [...nodeConcerns(cluster), ...encryptionConcerns(cluster), ...networks, ...services].sort(
    (left, right) => order.indexOf(left.tone) - order.indexOf(right.tone),
  );
}

/** A node is underused if it has less than this fraction of the other nodes' average number of tasks. */
const UNDERUSED_SHARE = 1 / 3;
/** An underused node must also be at least this many tasks below that average. */
const MIN_MISSING_TASKS = 3;

/** Returns available nodes with far fewer tasks than others, for example after their restart. */
export function underusedNodes({ nodes }: Cluster, { byNode }: TaskGroups): readonly NodeRow[] {
  const available = [...nodes.values()].filter(
    ({ state, availability }) => state === 'ready' && availability === 'active',
  );
  const countOf = ({ id }: NodeRow) => byNode.get(id)?.length ?? 0;
  const total = available.reduce((sum, node) => sum + countOf(node), 0);
  return available.filter((node) => {
    const average = (total - countOf(node)) / (available.length - 1);
    return countOf(node) < average * UNDERUSED_SHARE && average - countOf(node) >= MIN_MISSING_TASKS;
  });
}
