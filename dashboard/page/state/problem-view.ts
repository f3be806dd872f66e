import type { Problem } from '../../../lib/domain/objects.ts';
import type { ProblemRow } from '../../protocol.ts';
import type { Concern } from './attention.ts';
import { hrefOf } from './route.ts';

const DEPLOY_KINDS: readonly Problem['kind'][] = ['update-paused', 'update-withdrawn', 'command-failed'];
const MANAGER_KINDS: readonly Problem['kind'][] = ['quorum-at-risk', 'no-leader'];
const LOG_KINDS: readonly Problem['kind'][] = ['crash-loop', 'out-of-memory'];
/** The problems that tell why tasks are missing. */
const TASK_KINDS: readonly Problem['kind'][] = [...LOG_KINDS, 'no-tasks', 'too-few-tasks'];

export function isAboutUpdate({ kind }: Problem): boolean {
  return DEPLOY_KINDS.includes(kind) || kind === 'awaits-promotion';
}

/** Returns the page that tells more about a problem; undefined if the visitor has none. */
export function hrefOfProblem({ object, kind }: Problem, isAdmin: boolean): string | undefined {
  const [type, ...parts] = object.split('/');
  const name = parts.join('/');
  if (type === 'service') {
    if (DEPLOY_KINDS.includes(kind)) return hrefOf('services', name, 'deploys');
    return LOG_KINDS.includes(kind) ? hrefOf('services', name, 'logs') : hrefOf('services', name);
  }
  if (type === 'node') return hrefOf('nodes', name);
  if (type === 'swarm') return MANAGER_KINDS.includes(kind) ? hrefOf('nodes') : undefined;
  if (type === 'repository' || type === 'stack') return hrefOf('stacks', name);
  if (type === 'volume' || type === 'certificate') return hrefOf(`${type}s`);
  if (!isAdmin) return undefined;
  if (type === 'backup') return hrefOf('backups', name);
  return type === 'token' ? hrefOf('tokens') : undefined;
}

/** Leaves out the immediate hints that the list of problems has caught up with. */
export function withoutListed(
  concerns: readonly Concern[],
  problems: readonly ProblemRow[],
): readonly Concern[] {
  const topicOf = ({ kind }: Problem): Concern['topic'] => {
    if (TASK_KINDS.includes(kind)) return 'tasks';
    if (DEPLOY_KINDS.includes(kind)) return 'update';
    return kind === 'node-lost' ? 'node' : undefined;
  };
  const listed = new Set(problems.map(({ problem }) => `${topicOf(problem)} ${problem.object}`));
  return concerns.filter(
    ({ topic, about }) =>
      topic === undefined || !listed.has(`${topic} ${topic === 'node' ? 'node' : 'service'}/${about}`),
  );
}

export function problemsOfNode(
  problems: readonly ProblemRow[] | undefined,
  name: string,
): readonly ProblemRow[] {
  return (problems ?? []).filter(({ problem }) => problem.object === `node/${name}`);
}

const indexes = new WeakMap<readonly ProblemRow[], ReadonlyMap<string, readonly ProblemRow[]>>();

/** Returns the problems of a service, the most serious first. */
export function problemsOfService(
  problems: readonly ProblemRow[] | undefined,
  id: string,
): readonly ProblemRow[] {
  if (problems === undefined) return [];
  const index = indexes.get(problems) ?? Map.groupBy(problems, ({ problem }) => problem.serviceId ?? '');
  indexes.set(problems, index);
  return index.get(id) ?? [];
}
