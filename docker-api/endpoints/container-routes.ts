import type { LocalContainerSpec } from '../../lib/domain/local-container.ts';
import {
  exitCodeOfError,
  failedPrecondition,
  hasCode,
  invalidArgument,
  notFound,
  SkepError,
} from '../../lib/errors.ts';
import { formatPlatform, normalPlatform, platformRank } from '../../lib/images/platform.ts';
import { passesLabelTest } from '../../lib/text/labels.ts';
import { MS_PER_SECOND } from '../../lib/text/units.ts';
import { CONTAINER_MODE, joinedReference } from '../../lib/validation/namespaces.ts';
import type { ImageMessage, LocalContainerMessage } from '../../proto/messages.ts';
import { containerInspection } from '../containers/container-inspection.ts';
import { parseContainer } from '../containers/container-request.ts';
import { containerLabels } from '../containers/container-summary.ts';
import { applyRows, consoleSize, UPDATE_ROWS } from '../containers/rows.ts';
import { writtenContainer } from '../containers/written-container.ts';
import type { Answer, DockerRequest, Endpoint, NodeCalls, Route } from '../endpoint.ts';
import { filtersOf, labelTests } from '../filters.ts';
import { untilOf } from '../moment.ts';
import { labelledVolumesOf } from '../swarm/mount-request.ts';
import { listContainers, withContext } from './container-list.ts';
import { platformOf } from './image-routes.ts';
import { jsonLine } from './json-lines.ts';

const NO_CONTENT: Answer = { kind: 'empty', status: 204 };
const NOT_MODIFIED: Answer = { kind: 'empty', status: 304 };

/** Looks up the container that the request path names. */
export function containerOf(
  { parameters, call }: DockerRequest,
  { containers }: NodeCalls,
  size = false,
): Promise<LocalContainerMessage> {
  return containers.inspect({ reference: parameters.id ?? '', size }, call);
}

/** Only a missing image may cause a 404, because `docker run` responds to a 404 by pulling the image. */
async function createContainer(
  spec: LocalContainerSpec,
  { call }: DockerRequest,
  { containers, local }: NodeCalls,
) {
  try {
    return await containers.create({ spec }, call);
  } catch (thrown) {
    if (!hasCode(thrown, 'NOT_FOUND')) throw thrown;
    const image = await local.inspectImage({ reference: spec.container.image }, call).catch(() => undefined);
    if (image === undefined) throw thrown;
    throw failedPrecondition(thrown.message, { help: thrown.help, cause: thrown });
  }
}

/** Throws NOT_FOUND if the image is for another platform, so that the client pulls the right image. */
function requirePlatform(image: ImageMessage, text: string): void {
  const wanted = platformOf(text);
  if (wanted === undefined || platformRank(wanted, image) !== undefined) return;
  const requested = formatPlatform(normalPlatform(wanted));
  const actual = formatPlatform(normalPlatform(image));
  throw notFound(
    `image with reference ${image.references[0] ?? image.id} was found but does not match the specified platform: ` +
      `wanted ${requested}, actual: ${actual}`,
  );
}

async function create(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const warnings: string[] = [];
  const body = await request.body();
  const { query, call } = request;
  // A missing image is ignored here: `createContainer` reports it.
  const image = await node.local.inspectImage({ reference: body.text('Image') }, call).catch(() => undefined);
  if (image !== undefined) requirePlatform(image, query.text('platform'));
  const name = query.text('name').replace(/^\//, '');
  const warn = (warning: string) => warnings.push(warning);
  const spec = parseContainer(name, body, warn, image?.config.health);
  const size = consoleSize(body.fields('HostConfig'));
  // As in Docker, a volume that exists keeps its labels.
  for (const volume of image === undefined ? [] : labelledVolumesOf(body.fields('HostConfig').list('Mounts')))
    await node.local.createVolume(volume, call);
  const created = await createContainer(
    { ...spec, writtenForm: writtenContainer(body, spec.network) },
    request,
    node,
  );
  if (size !== undefined && spec.container.tty) node.sessions.firstSizes.add(created.id, size);
  return {
    kind: 'json',
    status: 201,
    value: { Id: created.id, Warnings: [...warnings, ...created.warnings] },
  };
}

/** Replaces the name in a mode such as `container:web` with the ID, if that container exists. */
async function modeWithId(mode: string, { call }: DockerRequest, { containers }: NodeCalls): Promise<string> {
  const reference = joinedReference(mode);
  if (reference === undefined) return mode;
  const joined = await containers.inspect({ reference, size: false }, call).catch(() => undefined);
  return joined === undefined ? mode : `${CONTAINER_MODE}${joined.id}`;
}

async function withJoinedIds(
  found: LocalContainerMessage,
  request: DockerRequest,
  node: NodeCalls,
): Promise<LocalContainerMessage> {
  const { network, container } = found.spec;
  const { ipcMode, pidMode } = container;
  const modes = {
    ...(ipcMode === undefined ? {} : { ipcMode: await modeWithId(ipcMode, request, node) }),
    ...(pidMode === undefined ? {} : { pidMode: await modeWithId(pidMode, request, node) }),
  };
  const spec = { ...found.spec, network: await modeWithId(network, request, node) };
  return { ...found, spec: { ...spec, container: { ...container, ...modes } } };
}

async function inspect(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const found = await withJoinedIds(
    await containerOf(request, node, request.query.flag('size')),
    request,
    node,
  );
  const value = (await withContext([found], request, node)).map(({ container, context }) => {
    const { id, pid, startedAtMs = 0 } = container;
    const execs = pid === 0 ? [] : node.sessions.execs.ofContainer(id, startedAtMs);
    return { ...containerInspection(container, context), ExecIDs: execs.length === 0 ? null : execs };
  });
  return { kind: 'json', value: value[0] };
}

/** Converts the error for a missing or non-executable program to INVALID_ARGUMENT. */
function toStartError(thrown: unknown): unknown {
  const isProgramError = [126, 127].includes(exitCodeOfError(thrown) ?? 0);
  if (!isProgramError || !(thrown instanceof SkepError)) return thrown;
  return invalidArgument(thrown.message, { help: thrown.help, cause: thrown });
}

async function start(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { containers, sessions } = node;
  const { id, state, spec } = await containerOf(request, node);
  if (state === 'paused') throw failedPrecondition('cannot start a paused container, try unpause instead');
  if (state === 'running' || state === 'restarting') return NOT_MODIFIED;
  try {
    const isStarted = await sessions.waitingClients.start(id);
    if (!isStarted) await containers.start({ reference: id }, request.call);
  } catch (thrown) {
    // With `--rm`, a container that failed to start is removed too.
    if (spec.autoRemove)
      await containers
        .remove({ reference: id, force: true, volumes: true }, request.call)
        .catch(() => undefined);
    throw toStartError(thrown);
  }
  return NO_CONTENT;
}

/** Parses the grace period `t`, in seconds. Negative means unlimited; absent means the container's setting. */
function gracePeriodOf({ query }: DockerRequest): { readonly graceMs?: number } {
  const seconds = query.number('t');
  return seconds === undefined ? {} : { graceMs: seconds * MS_PER_SECOND };
}

async function stop(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { id, state } = await containerOf(request, node);
  if (!['running', 'paused', 'restarting'].includes(state)) return NOT_MODIFIED;
  const signal = request.query.text('signal');
  await node.containers.stop({ reference: id, signal, ...gracePeriodOf(request) }, request.call);
  return NO_CONTENT;
}

async function restart(request: DockerRequest, { containers }: NodeCalls): Promise<Answer> {
  const { parameters, query, call } = request;
  const signal = query.text('signal');
  try {
    await containers.restart({ reference: parameters.id ?? '', signal, ...gracePeriodOf(request) }, call);
  } catch (thrown) {
    throw toStartError(thrown);
  }
  return NO_CONTENT;
}

async function kill({ parameters, query, call }: DockerRequest, { containers }: NodeCalls): Promise<Answer> {
  await containers.kill({ reference: parameters.id ?? '', signal: query.text('signal') }, call);
  return NO_CONTENT;
}

function simpleEndpoint(action: 'pause' | 'unpause'): Endpoint {
  return async ({ parameters, call }, { containers }) => {
    await containers[action]({ reference: parameters.id ?? '' }, call);
    return NO_CONTENT;
  };
}

async function rename(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const name = request.query.text('name').replace(/^\//, '');
  const { id, name: before } = await containerOf(request, node);
  if (name === before) throw invalidArgument('Renaming a container with the same name as its current name');
  await node.containers.rename({ reference: id, name }, request.call);
  return NO_CONTENT;
}

async function remove(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const force = query.flag('force');
  const volumes = query.flag('v');
  if (query.flag('link')) {
    await containerOf(request, node);
    throw new SkepError('INTERNAL', 'Conflict, cannot remove the default link name of the container', {
      help: 'links are removed with their containers',
    });
  }
  const { id, name, state } = await containerOf(request, node);
  if (!force && ['running', 'paused', 'restarting'].includes(state)) {
    const reason =
      state === 'running' ? 'stop the container before removing or force remove' : `it is ${state}`;
    throw failedPrecondition(`cannot remove container "${name}": container is ${state}: ${reason}`);
  }
  await node.containers.remove({ reference: id, force, volumes }, call);
  return NO_CONTENT;
}

/** Updates the resources and restart policy of a container. Fields that the request omits keep their values. */
async function update(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const body = await request.body();
  const { id, spec } = await containerOf(request, node);
  const { limits, reservations, restart, container } = applyRows(spec, UPDATE_ROWS, body);
  const { controlGroup } = container;
  const settings = controlGroup === undefined ? {} : { controlGroup };
  await node.containers.update({ reference: id, limits, reservations, restart, ...settings }, request.call);
  return { kind: 'json', value: { Warnings: null } };
}

/** Sends the HTTP headers immediately, because clients wait for them before they start the container. */
async function wait(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const { id } = await containerOf(request, node);
  const ended = node.containers.wait({ reference: id, condition: query.text('condition') }, call);
  // Wait one tick, so that an invalid condition fails before the headers are sent and sets the HTTP status.
  await Promise.race([ended, new Promise((resolve) => setImmediate(resolve))]);
  ended.catch(() => undefined);
  async function* parts(): AsyncGenerator<Uint8Array> {
    // If the container fails to start, the error goes to the start request, not to this one.
    const { exitCode } = await ended;
    yield jsonLine({ StatusCode: exitCode });
  }
  return { kind: 'stream', contentType: 'application/json', parts: parts() };
}

const STOPPED_STATES: readonly LocalContainerMessage['state'][] = ['created', 'exited', 'dead'];

/** Removes stopped containers, except those of tasks, which are the history of their service. */
async function prune(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const { containers } = node;
  const filters = filtersOf(query.text('filters'), ['until', 'label', 'label!']);
  const untilMs = untilOf(filters.values('until'), Date.now()) ?? Number.POSITIVE_INFINITY;
  const all = await containers.list({ all: true, size: true }, call);
  const ended = all.containers.filter(
    ({ state, taskId, createdAtMs }) =>
      STOPPED_STATES.includes(state) && taskId === '' && createdAtMs < untilMs,
  );
  const tests = labelTests(filters);
  // Label filters also match the labels that a container inherits from its image.
  const chosen = (await withContext(ended, request, node))
    .filter(({ container, context }) => {
      const labels = containerLabels(container, context);
      return tests.every((test) => passesLabelTest(labels, test));
    })
    .map(({ container }) => container);
  const deleted: LocalContainerMessage[] = [];
  for (const container of chosen) {
    const removal = { reference: container.id, force: false, volumes: false };
    try {
      await containers.remove(removal, call);
      deleted.push(container);
    } catch {
      // The container was started or removed in the meantime.
    }
  }
  const bytes = deleted.reduce((sum, { writableBytes = 0 }) => sum + writableBytes, 0);
  return { kind: 'json', value: { ContainersDeleted: deleted.map(({ id }) => id), SpaceReclaimed: bytes } };
}

export const CONTAINER_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/containers/json', answer: listContainers },
  {
    method: 'POST',
    path: '/containers/create',
    answer: create,
    missing: 'storage options, other runtimes and lists of masked paths (rejected)',
  },
  { method: 'POST', path: '/containers/prune', answer: prune },
  { method: 'GET', path: '/containers/{id}/json', answer: inspect },
  { method: 'POST', path: '/containers/{id}/start', answer: start },
  { method: 'POST', path: '/containers/{id}/stop', answer: stop },
  { method: 'POST', path: '/containers/{id}/restart', answer: restart },
  { method: 'POST', path: '/containers/{id}/kill', answer: kill },
  { method: 'POST', path: '/containers/{id}/pause', answer: simpleEndpoint('pause') },
  {
    method: 'POST',
    path: '/containers/{id}/unpause',
    answer: simpleEndpoint('unpause'),
    statuses: { FAILED_PRECONDITION: 500 },
  },
  { method: 'POST', path: '/containers/{id}/rename', answer: rename },
  { method: 'POST', path: '/containers/{id}/update', answer: update },
  { method: 'POST', path: '/containers/{id}/wait', answer: wait },
  { method: 'DELETE', path: '/containers/{id}', answer: remove },
];
