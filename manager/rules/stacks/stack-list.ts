import type { Repository, Stack } from '../../../lib/domain/objects.ts';
import { fileIdOf } from '../../../lib/services/file-versions.ts';
import { declaringStackOf, stackOf } from '../../../lib/text/labels.ts';
import { counted } from '../../../lib/text/units.ts';
import type { StackRepository, StackSummary } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { describeUsers, servicesUsing, usersOfObject } from '../check/users.ts';
import { filesOfStack } from './stack-services.ts';

/** The messages of git may repeat the address. */
function withoutLogins(text: string): string {
  return text.replace(/(https?:\/\/)[^/\s]*@/gi, '$1');
}

export function shownStackRepository({ spec, status }: Repository): StackRepository {
  const { state, sinceMs, commit, failure, attempt } = status;
  return {
    ...{
      url: withoutLogins(spec.url),
      branch: spec.branch,
      suspended: spec.suspended,
      selfHeal: spec.selfHeal,
    },
    ...{ state, sinceMs, commit, message: withoutLogins(status.message) },
    failedCommit: failure?.commit ?? (attempt?.failure === undefined ? '' : attempt.commit),
  };
}

/** Returns what a stack that is being removed still waits for. `anonymous` replaces the names of users. */
export function removalObstacle(
  view: StoreView,
  { name, removing, leavingServices, leavingNetworks }: Stack,
  anonymous?: string,
): string {
  if (!removing) return '';
  const tasks = leavingServices.flatMap((id) => view.tasksOfService(id));
  const [first] = tasks;
  if (first !== undefined) {
    const node = view.nodes.get(first.nodeId);
    const where =
      node?.status.state === 'down' ? `, one on a node that is down, ${node.description?.hostname}` : '';
    return `${counted(tasks.length, 'task')} still to end${where}`;
  }
  for (const id of leavingNetworks) {
    const network = view.networks.get(id);
    const users = network === undefined ? '' : describeUsers(usersOfObject(view, network));
    if (users !== '') return `the network "${network?.spec.name}" is in use by ${anonymous ?? users}`;
  }
  for (const file of filesOfStack(view, name)) {
    const [user] = servicesUsing(view, file.kind, fileIdOf(file.id));
    if (user !== undefined)
      return `the ${file.kind} "${file.spec.name}" is in use by ${anonymous ?? `service "${user.name}"`}`;
  }
  return '';
}

/** Returns every stack by name, including those known only by their label, as created by Docker's tools. */
export function listStacks(view: StoreView, withEmpty: boolean): readonly StackSummary[] {
  const stacks = new Map<string, { services: number; networks: number }>();
  const countsOf = (name: string) => {
    const counts = stacks.get(name) ?? { services: 0, networks: 0 };
    stacks.set(name, counts);
    return counts;
  };
  for (const service of view.services.values()) {
    const name = stackOf(service);
    if (name !== undefined) countsOf(name).services += 1;
  }
  for (const network of view.networks.values()) {
    const name = declaringStackOf(network);
    if (name !== undefined) countsOf(name).networks += 1;
  }
  const stored = new Map([...view.stacks.values()].map((stack) => [stack.name, stack]));
  for (const name of stored.keys()) countsOf(name);
  const repositories = new Map([...view.repositories.values()].map((one) => [one.spec.name, one]));
  if (withEmpty) for (const name of repositories.keys()) countsOf(name);
  return [...stacks]
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([name, counts]) => {
      const stack = stored.get(name);
      const removing = stack?.removing === true;
      const obstacle = stack === undefined ? '' : removalObstacle(view, stack);
      const repository = repositories.get(name);
      return {
        name,
        ...counts,
        removing,
        waitsFor: obstacle,
        ...(repository && { repository: shownStackRepository(repository) }),
      };
    });
}
