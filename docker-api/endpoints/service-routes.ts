import type { Service, ServiceSpec } from '../../lib/domain/objects.ts';
import { hasCode } from '../../lib/errors.ts';
import { isDigest } from '../../lib/images/image-reference.ts';
import { isJob } from '../../lib/services/service-mode.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import type { FoundImage, LogLine, LogsRequest, ServiceStatus } from '../../proto/messages.ts';
import type { Call } from '../../proto/method.ts';
import { logLine, outputFrame, outputType } from '../containers/log-frames.ts';
import type { Answer, DockerRequest, NodeCalls, Route } from '../endpoint.ts';
import { filtersOf } from '../filters.ts';
import { cacheJson, withField } from '../json/json-text.ts';
import { versionOf } from '../swarm/no-manager.ts';
import { SERVICE_FILTERS, serviceFilter, TASK_FILTERS, taskFilter } from '../swarm/object-filters.ts';
import type { NetworksById } from '../swarm/object-json.ts';
import { registryLoginOf } from '../swarm/registry-auth.ts';
import { serviceJson, serviceStatusJson } from '../swarm/service-json.ts';
import { parseService, parseServiceUpdate } from '../swarm/service-request.ts';
import { listedTask, shownTask, taskJson } from '../swarm/task-json.ts';
import { previousForm, withPreviousForm } from '../swarm/written-form.ts';
import { logOptionsOf, outputsOf } from './log-options.ts';
import { managerRoutes, networksById } from './managers.ts';
import { mayBeDeploy, noteCall, noteInspection, noteListing, noteRemoval } from './stack-calls.ts';

const serviceInClientForm = (service: Service, networks: NetworksById) =>
  serviceJson(service, networks, false);
const cachedServiceJson = cacheJson(serviceInClientForm);

/** Converts a service for a list. Tools poll lists, so the JSON is cached if the service's networks are known. */
function listedService(service: Service, networks: NetworksById): object {
  const isComplete = (service.endpoint?.vips ?? []).every(({ networkId }) => networks.has(networkId));
  return isComplete ? cachedServiceJson(service, networks) : serviceInClientForm(service, networks);
}

/** The last status of each listed service, and the JSON of both. */
const lastStatuses = new WeakMap<object, { readonly status: ServiceStatus; readonly json: object }>();

function withStatus(shown: object, status: ServiceStatus): object {
  const last = lastStatuses.get(shown);
  if (last?.status === status) return last.json;
  const json = withField(shown, 'ServiceStatus', serviceStatusJson(status));
  lastStatuses.set(shown, { status, json });
  return json;
}

async function list(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const filters = filtersOf(query.text('filters'), SERVICE_FILTERS);
  const isWanted = serviceFilter(filters);
  const [{ services, statuses }, networks] = await Promise.all([
    node.control.listServices({}, call),
    networksById(node, call),
  ]);
  const statusOf = new Map(query.flag('status') ? statuses.map((status) => [status.serviceId, status]) : []);
  const wanted = services.filter(isWanted);
  noteListing(
    request,
    filters,
    wanted.map(({ id }) => id),
  );
  const value = wanted.map((service) => {
    const status = statusOf.get(service.id);
    const shown = listedService(service, networks);
    return status === undefined ? shown : withStatus(shown, status);
  });
  return { kind: 'json', value };
}

async function inspect(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { parameters, query, call } = request;
  const [service, networks] = await Promise.all([
    node.control.getService({ reference: parameters.id ?? '' }, call),
    networksById(node, call),
  ]);
  noteInspection(request, service.id);
  return { kind: 'json', value: serviceJson(service, networks, query.flag('insertDefaults')) };
}

/** The first API version whose clients look up the digests of images themselves. */
const CLIENT_RESOLVES_DIGESTS_SINCE = 30;

/**
 * Adds the ID of an image that was built or loaded on a node, because the managers may not know it yet. A client that
 * has looked up a local image sends its ID as the digest, which leaves the name again.
 */
async function withLocalImage(spec: ServiceSpec, { details }: NodeCalls, call: Call): Promise<ServiceSpec> {
  const container = mainContainerOf(spec.task);
  const isPinned = container.imageId !== undefined || container.image === '' || isDigest(container.image);
  const { imageId }: FoundImage = isPinned
    ? {}
    : await details.findLocalImage({ reference: container.image }, call);
  if (imageId === undefined) return spec;
  const image = container.image.replace(`@${imageId}`, '');
  return { ...spec, task: { ...spec.task, container: { ...container, image, imageId } } };
}

async function create(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { header, call, version } = request;
  const { spec, warnings, ...written } = parseService(await request.body());
  const registryLogin = registryLoginOf(header('X-Registry-Auth'), mainContainerOf(spec.task).image);
  const answer = await node.control.createService(
    {
      spec: await withLocalImage(spec, node, call),
      noResolveImage: version >= CLIENT_RESOLVES_DIGESTS_SINCE,
      ...written,
      ...noteCall(request),
      ...(registryLogin === undefined ? {} : { registryLogin }),
    },
    call,
  );
  const all = [...warnings, ...answer.warnings];
  const value = { ID: answer.service.id, ...(all.length === 0 ? {} : { Warnings: all }) };
  return { kind: 'json', status: 201, value };
}

/** Docker 29 sends the same request for `--image` with the present name as for scaling, so this can only warn. */
async function keptImageWarnings(
  before: Service,
  after: Service,
  node: NodeCalls,
  call: Call,
): Promise<readonly string[]> {
  const { image, imageId } = mainContainerOf(after.spec.task);
  const isForced = before.spec.task.forceUpdate !== after.spec.task.forceUpdate;
  if (imageId === undefined || imageId !== mainContainerOf(before.spec.task).imageId || isForced) return [];
  const named = await node.local.inspectImage({ reference: image }, call).catch(() => undefined);
  if (named === undefined || named.id === imageId) return [];
  const help = `skep service update --image ${image} ${after.spec.name}`;
  return [`${image} names another image on this node, but the service keeps its own; to change it: ${help}`];
}

async function update(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { control } = node;
  const { query, parameters, header, call } = request;
  const version = versionOf(query.text('version'), 'service');
  const current = await control.getService({ reference: parameters.id ?? '' }, call);
  const common = { reference: current.id, version };
  if (query.text('rollback') === 'previous') {
    const { writtenForm: form } = current;
    const before = previousForm(form);
    const swappedForms = before === undefined ? {} : { writtenForm: withPreviousForm(before, form) };
    const { warnings } = await control.updateService({ ...common, ...swappedForms, rollback: true }, call);
    return { kind: 'json', value: { Warnings: warnings } };
  }
  const { spec, warnings, ...written } = parseServiceUpdate(await request.body(), current);
  const registryLogin = registryLoginOf(header('X-Registry-Auth'), mainContainerOf(spec.task).image);
  const answer = await control.updateService(
    {
      ...common,
      spec: await withLocalImage(spec, node, call),
      noResolveImage: request.version >= CLIENT_RESOLVES_DIGESTS_SINCE,
      ...written,
      ...noteCall(request, current.id),
      takesHeldFiles: mayBeDeploy(request, current.id),
      rollback: false,
      ...(registryLogin === undefined ? {} : { registryLogin }),
    },
    call,
  );
  const kept = await keptImageWarnings(current, answer.service, node, call);
  const all = [...warnings, ...answer.warnings, ...kept];
  return { kind: 'json', value: { Warnings: all.length === 0 ? null : all } };
}

async function remove(request: DockerRequest, { control }: NodeCalls): Promise<Answer> {
  const reference = request.parameters.id ?? '';
  await control.removeService({ reference, ...noteRemoval(request, reference) }, request.call);
  return { kind: 'empty', status: 200 };
}

const MAX_WRITERS = 20_000;

type Writer = Pick<LogLine, 'serviceId' | 'nodeId'> & NonNullable<LogLine['forgotten']>;

/**
 * The forgotten tasks whose lines this daemon has sent lately, oldest first. The Docker CLI inspects the task of each
 * log line, and stops if that fails.
 */
const writers = new Map<string, Writer>();

function rememberWriter({ taskId, serviceId, nodeId, forgotten }: LogLine): void {
  if (forgotten === undefined) return;
  writers.delete(taskId);
  writers.set(taskId, { ...forgotten, serviceId, nodeId });
  const [oldest = ''] = writers.keys();
  if (writers.size > MAX_WRITERS) writers.delete(oldest);
}

/** Returns the little that is known of such a task. Only those who may see its service may get it. */
function forgottenTaskJson(taskId: string) {
  const writer = writers.get(taskId);
  if (writer === undefined) return undefined;
  const { serviceId, nodeId, slot, state } = writer;
  return {
    ID: taskId,
    ServiceID: serviceId,
    NodeID: nodeId,
    ...(slot > 0 ? { Slot: slot } : {}),
    Status: { State: state.toLowerCase() },
    DesiredState: 'remove',
  };
}

/** Returns the node, service and task IDs of a log line, which the Docker CLI needs. */
function contextOf({ nodeId, serviceId, taskId }: LogLine): string {
  const parts = [`node.id=${nodeId}`, `service.id=${serviceId}`, `task.id=${taskId}`];
  return parts.map((part) => `com.docker.swarm.${part}`).join(',');
}

async function* logFrames(
  { control }: NodeCalls,
  request: DockerRequest,
  selector: LogsRequest['selector'],
  outputs: readonly string[],
  options: LogsRequest['options'],
): AsyncGenerator<Uint8Array> {
  const { query, call } = request;
  const timestamps = query.flag('timestamps');
  for await (const { lines } of control.logs({ selector, options }, call)) {
    for (const line of lines) {
      if (!outputs.includes(line.stream)) continue;
      rememberWriter(line);
      const time = line.time ?? new Date(line.timestampMs).toISOString();
      const details = query.flag('details') ? contextOf(line) : '';
      yield outputFrame(line.stream, logLine({ ...line, time }, { timestamps, details }));
    }
  }
}

function logResponse(node: NodeCalls, request: DockerRequest, selector: LogsRequest['selector']): Answer {
  const { query, version } = request;
  const outputs = outputsOf(query);
  const parts = logFrames(node, request, selector, outputs, logOptionsOf(query));
  return { kind: 'stream', contentType: outputType(false, version), parts };
}

async function serviceLogs(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { id } = await node.control.getService({ reference: request.parameters.id ?? '' }, request.call);
  return logResponse(node, request, { serviceIds: [id], taskIds: [] });
}

async function taskLogs(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { id } = await node.control.getTask({ reference: request.parameters.id ?? '' }, request.call);
  return logResponse(node, request, { serviceIds: [], taskIds: [id] });
}

async function listTasks({ query, call }: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { control } = node;
  const filters = filtersOf(query.text('filters'), TASK_FILTERS);
  const isWanted = taskFilter(filters);
  const [{ tasks }, { services }, networks] = await Promise.all([
    control.listTasks(
      {
        serviceReferences: filters.values('service'),
        nodeReferences: filters.values('node'),
        desiredRunning: false,
      },
      call,
    ),
    control.listServices({}, call),
    networksById(node, call),
  ]);
  const known = new Map(services.map((service) => [service.id, service]));
  const value = tasks
    .filter((task) => isWanted(task, known.get(task.serviceId)))
    .map((task) => shownTask(task, known.get(task.serviceId), networks))
    .map((task) => {
      const mode = known.get(task.serviceId)?.spec.mode;
      // `listedTask` caches its result, so it is used only when the service's mode is known.
      return mode === undefined ? taskJson(task, networks, false) : listedTask(task, networks, isJob(mode));
    });
  return { kind: 'json', value };
}

async function inspectTask({ parameters, call }: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { control } = node;
  const reference = parameters.id ?? '';
  const forgotten = forgottenTaskJson(reference);
  const task = await control.getTask({ reference }, call).catch(async (thrown: unknown) => {
    if (forgotten === undefined || !hasCode(thrown, 'NOT_FOUND')) throw thrown;
    await control.getService({ reference: forgotten.ServiceID }, call).catch(() => Promise.reject(thrown));
    return undefined;
  });
  if (task === undefined) return { kind: 'json', value: forgotten };
  const [{ services }, networks] = await Promise.all([
    control.listServices({}, call),
    networksById(node, call),
  ]);
  const service = services.find(({ id }) => id === task.serviceId);
  const isOfJob = service !== undefined && isJob(service.spec.mode);
  return { kind: 'json', value: taskJson(shownTask(task, service, networks), networks, isOfJob) };
}

export const SERVICE_ROUTES: readonly Route[] = managerRoutes([
  { method: 'GET', path: '/services', answer: list },
  { method: 'POST', path: '/services/create', answer: create },
  { method: 'GET', path: '/services/{id}', answer: inspect },
  { method: 'DELETE', path: '/services/{id}', answer: remove },
  { method: 'POST', path: '/services/{id}/update', answer: update },
  { method: 'GET', path: '/services/{id}/logs', answer: serviceLogs },
  { method: 'GET', path: '/tasks/{id}/logs', answer: taskLogs },
  { method: 'GET', path: '/tasks', answer: listTasks },
  { method: 'GET', path: '/tasks/{id}', answer: inspectTask },
]);
