import type { Task } from '../../lib/domain/objects.ts';
import { notFound } from '../../lib/errors.ts';
import { matchesLabel } from '../../lib/text/labels.ts';
import type { ImageMessage, LocalContainerMessage } from '../../proto/messages.ts';
import {
  type ContainerContext,
  containerFilters,
  containerSummary,
} from '../containers/container-summary.ts';
import type { Answer, DockerRequest, NodeCalls } from '../endpoint.ts';
import { type Filters, filtersOf } from '../filters.ts';
import { namePattern, requireWords } from '../swarm/object-filters.ts';

const LIVE_STATES: readonly LocalContainerMessage['state'][] = ['running', 'paused', 'restarting'];
/** Filters that also select stopped containers. As in Docker, the `exited` filter still needs `all`. */
const FILTERS_IMPLYING_ALL = ['status'];
const RELATIVE_FILTERS = ['before', 'since'];

/** Returns the image of a container; undefined when it no longer exists. */
export async function imageOf(
  imageId: string,
  { call }: Pick<DockerRequest, 'call'>,
  { local }: Pick<NodeCalls, 'local'>,
) {
  return imageId === '' ? undefined : local.inspectImage({ reference: imageId }, call).catch(() => undefined);
}

export interface ContainerWithContext {
  readonly container: LocalContainerMessage;
  readonly context: ContainerContext;
}

/** Adds a task's networks to its container, so that they appear like the networks of any other container. */
function withTaskNetworks(
  container: LocalContainerMessage,
  task: Task | undefined,
  names: ReadonlyMap<string, string>,
): LocalContainerMessage {
  const attachments = (task?.attachments ?? []).map(({ networkId, address, address6, aliases }) => ({
    networkId,
    network: names.get(networkId) ?? networkId,
    address,
    ...(address6 === undefined ? {} : { address6 }),
    aliases,
  }));
  const [first] = attachments;
  if (first === undefined) return container;
  return { ...container, attachments, spec: { ...container.spec, network: first.network } };
}

export async function withContext(
  containers: readonly LocalContainerMessage[],
  request: Pick<DockerRequest, 'call'>,
  node: NodeCalls,
): Promise<readonly ContainerWithContext[]> {
  const networks = (await node.networks.list({}, request.call)).networks.map(({ network }) => network);
  const names = new Map(networks.map(({ id, spec }) => [id, spec.name]));
  const hasTasks = containers.some(({ taskId }) => taskId !== '');
  const onNode = hasTasks ? (await node.details.tasksOnNode({}, request.call)).tasks : [];
  const tasks = new Map(onNode.map((task) => [task.id, task]));
  const images = new Map<string, Promise<ImageMessage | undefined>>();
  return Promise.all(
    containers.map(async (container) => {
      const { imageId, taskId } = container;
      const image = images.get(imageId) ?? imageOf(imageId, request, node);
      images.set(imageId, image);
      const task = tasks.get(taskId);
      return {
        container: withTaskNetworks(container, task, names),
        context: { image: await image, task, networks },
      };
    }),
  );
}

/** Matches a pattern in the name, with and without Docker's leading slash. */
function matchesName(name: string, value: string): boolean {
  const matches = namePattern('name', [value]);
  return matches(name) || matches(`/${name}`);
}

/** Returns a test for all filters except `label`, which is applied later, once image and task labels are known. */
function containerPredicate(
  all: readonly LocalContainerMessage[],
  filters: Filters,
): (container: LocalContainerMessage) => boolean {
  const tests = Object.entries(containerFilters(all, matchesName)).filter(
    ([name]) => name !== 'label' && filters.values(name).length > 0,
  );
  return (container) =>
    tests.every(([name, test]) => filters.values(name).some((value) => test(container, value)));
}

export async function summariesOf(
  containers: readonly LocalContainerMessage[],
  request: Pick<DockerRequest, 'call'>,
  node: NodeCalls,
) {
  const complete = await withContext(containers, request, node);
  const nowMs = Date.now();
  return complete.map(({ container, context }) => containerSummary(container, context, nowMs));
}

const STATES = ['created', 'restarting', 'running', 'removing', 'paused', 'exited', 'dead'];
const HEALTH = ['none', 'starting', 'healthy', 'unhealthy'];

export async function listContainers(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const filters = filtersOf(query.text('filters'), [...Object.keys(containerFilters([])), 'isolation']);
  requireWords(filters, 'status', STATES);
  requireWords(filters, 'health', HEALTH);
  const isUsed = (name: string) => filters.values(name).length > 0;
  const limit = query.number('limit') ?? 0;
  const includesStopped = query.flag('all') || limit > 0 || FILTERS_IMPLYING_ALL.some(isUsed);
  const { containers } = await node.containers.list(
    { all: includesStopped || RELATIVE_FILTERS.some(isUsed), size: query.flag('size') },
    call,
  );
  for (const reference of RELATIVE_FILTERS.flatMap(filters.values)) {
    if (!containers.some(({ id, name }) => id.startsWith(reference) || name === reference.replace(/^\//, '')))
      throw notFound(`No such container: ${reference}`);
  }
  const shown = containers.filter(({ state }) => includesStopped || LIVE_STATES.includes(state));
  const chosen = shown.filter(containerPredicate(containers, filters));
  const summaries = await summariesOf(chosen, request, node);
  const labels = filters.values('label');
  const value = summaries.filter(({ Labels }) => labels.every((label) => matchesLabel(Labels, label)));
  return { kind: 'json', value: limit > 0 ? value.slice(0, limit) : value };
}
