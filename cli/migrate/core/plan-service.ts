import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { tryOr } from '../../../lib/errors.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { portsOfLabel } from '../../../lib/services/port-restrictions.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';
import type { CreateServiceRequest } from '../../../proto/messages.ts';
import { isDockerJob, isScheduled } from './docker-changes.ts';
import type { DockerImage, DockerService } from './docker-objects.ts';
import {
  containerOf,
  type Facts,
  hostnameOf,
  isAlive,
  type RunningTask,
  runningTasks,
  successorOf,
} from './facts.ts';
import { changed, type Note, unsupported } from './notes.ts';
import { type AddedMount, type Data, dataOfService, type Storage } from './service-data.ts';
import { translateService } from './translate-service.ts';

export interface ImageSource {
  readonly id: string;
  /** Docker's nodes that have it. */
  readonly nodeIds: readonly string[];
  readonly repoDigests: readonly string[];
  /** The name of an image that came from no registry. */
  readonly localName?: string;
}

export interface PlannedService {
  readonly name: string;
  /** Empty outside of stacks. */
  readonly stack: string;
  readonly docker: DockerService;
  readonly tasks: readonly RunningTask[];
  readonly isFinished: boolean;
  readonly addedMounts: readonly AddedMount[];
  /** Its tasks find their data, or their clients, only on the nodes on which they run. */
  readonly keepsNodes: boolean;
  /** The host name in Skep for each slot, unless any node will do or volumes lead there. */
  readonly slotHosts: readonly string[];
  readonly request: CreateServiceRequest | undefined;
  /** Undefined if the nodes have to pull it. */
  readonly image: ImageSource | undefined;
  readonly data: readonly Data[];
  readonly storages: readonly Storage[];
  readonly notes: readonly Note[];
}

function alwaysRestarts({ TaskTemplate }: DockerService['Spec']): boolean {
  return (TaskTemplate.RestartPolicy?.Condition ?? 'any') === 'any';
}

/** Only what is at rest in Docker can be expected to run in Skep, and to return. */
function stateNotes(
  facts: Facts,
  service: DockerService,
  tasks: readonly RunningTask[],
  isFinished: boolean,
): readonly Note[] {
  const { ID, Spec, UpdateStatus, Endpoint } = service;
  const alive = (facts.tasks.get(ID) ?? []).filter(isAlive).length;
  const wanted = Spec.Mode.Replicated?.Replicas ?? alive;
  if (isFinished)
    return Endpoint?.Ports?.length ? [unsupported('it has ended, but holds ports; scale it to 0')] : [];
  if (alive > 0 && (isDockerJob(Spec) || (isScheduled(Spec) && !alwaysRestarts(Spec))))
    return [unsupported('it is in the middle of a run; wait for its end')];
  if (!['completed', 'rollback_completed', undefined].includes(UpdateStatus?.State))
    return [unsupported(`its update is not complete (${UpdateStatus?.State}); finish it or roll it back`)];
  if (tasks.length !== wanted || alive !== wanted)
    return [unsupported(`${tasks.length} of ${wanted} tasks run in Docker; repair it, or scale it down`)];
  return tasks
    .filter((task) => containerOf(facts, task) === undefined)
    .map(({ nodeId }) =>
      unsupported(
        `its task on ${hostnameOf(facts, nodeId)} cannot be read: ${facts.failures.get(nodeId) ?? 'it has just ended'}`,
      ),
    );
}

function findImage(
  facts: Facts,
  { Spec }: DockerService,
  tasks: readonly RunningTask[],
): {
  readonly config?: DockerImage['Config'];
  readonly image?: ImageSource;
  readonly notes: readonly Note[];
} {
  const reference = Spec.TaskTemplate.ContainerSpec?.Image ?? '';
  const places =
    tasks.length > 0
      ? tasks.map((task) => ({ nodeId: task.nodeId, key: containerOf(facts, task)?.ImageID ?? '' }))
      : [...facts.hosts.keys()].map((nodeId) => ({ nodeId, key: reference }));
  const found = places.flatMap(({ nodeId, key }) => {
    const image = facts.hosts.get(nodeId)?.images.get(key);
    return image === undefined ? [] : { nodeId, ...image };
  });
  const [first] = found;
  if (first === undefined)
    return { notes: [changed('no node has its image, so it comes from the registry')] };
  const config = first.Config;
  if (
    found.some(
      ({ nodeId, Architecture }) =>
        Architecture !== first.Architecture || facts.successors.get(nodeId)?.hasSameProcessor === false,
    )
  )
    return {
      config,
      notes: [
        changed(
          'the processors differ, so its image comes from the registry; skep pull on the nodes saves time',
        ),
      ],
    };
  const same = found.filter(({ Id }) => Id === first.Id);
  const isLocal = !reference.includes('sha256:') && same.every(({ RepoDigests }) => !RepoDigests?.length);
  return {
    config,
    image: {
      id: first.Id,
      repoDigests: same.flatMap(({ RepoDigests }) => RepoDigests ?? []),
      nodeIds: [...new Set(same.map(({ nodeId }) => nodeId))],
      ...(isLocal && { localName: reference }),
    },
    notes:
      same.length === found.length
        ? []
        : [
            changed(
              `the nodes have different images for it; all tasks get that of ${hostnameOf(facts, first.nodeId)}`,
            ),
          ],
  };
}

export function onOneOf(hostnames: Iterable<string>): string {
  const names = [...new Set(hostnames)];
  return names.length === 1 ? `node.hostname==${names[0]}` : `node.hostname in (${names.join(',')})`;
}

function constraintsFor(
  facts: Facts,
  { Spec }: DockerService,
  neededNodeIds: ReadonlySet<string>,
): readonly string[] {
  const needed = new Set([...neededNodeIds].map((id) => successorOf(facts, id).hostname));
  const isPinned = Spec.TaskTemplate.Placement?.Constraints?.some((text) =>
    /^\s*node\.(id|hostname)\s*==/i.test(text),
  );
  if (needed.size === 0 || isPinned || (Spec.Mode.Global ?? Spec.Mode.GlobalJob)) return [];
  return [onOneOf(needed)];
}

function placementNotes(facts: Facts, { spec }: CreateServiceRequest, nodeId: string): readonly Note[] {
  const node = facts.successors.get(nodeId)?.node;
  if (node === undefined) return [];
  const labels = { ...facts.nodes.find(({ ID }) => ID === nodeId)?.Spec.Labels, ...node.spec.labels };
  const prepared = { ...node, spec: { ...node.spec, labels } };
  return spec.task.placement.constraints
    .filter((text) => !tryOr(() => nodeMatches(parseConstraints([text]), prepared), true))
    .map((text) =>
      unsupported(
        `Skep's node ${successorOf(facts, nodeId).hostname} does not satisfy ${text}; give it that role or label`,
      ),
    );
}

function firewallNotes(facts: Facts, { labels, endpoint }: ServiceSpec): readonly Note[] {
  const port = endpoint.ports.find((one) => !Object.keys(labels).some((name) => portsOfLabel(name)?.(one)));
  const [nodeId] = [...facts.hosts].find(([, { filtersPorts }]) => filtersPorts) ?? [];
  if (port === undefined || nodeId === undefined) return [];
  const label = `skep.port.${port.publishedPort || port.targetPort}`;
  return [
    unsupported(
      `the rules in DOCKER-USER on ${hostnameOf(facts, nodeId)} end with Docker; say for each port who may connect, with a label such as ${label}=allow=10.0.0.0/8 or ${label}=public`,
    ),
  ];
}

export function isOnHostNetwork({ task }: ServiceSpec): boolean {
  return task.networks.some(({ target }) => target === 'host');
}

export function planService(facts: Facts, docker: DockerService): PlannedService {
  const { Spec } = docker;
  const all = facts.tasks.get(docker.ID) ?? [];
  const tasks = runningTasks(all);
  const mayEnd =
    isDockerJob(Spec) ||
    (!alwaysRestarts(Spec) && (isScheduled(Spec) || Spec.Mode.Replicated?.Replicas !== 0));
  const isFinished = mayEnd && !all.some(isAlive);
  const {
    data,
    storages,
    addedMounts,
    neededNodeIds,
    notes: dataNotes,
  } = dataOfService(facts, docker, tasks);
  const { config, image, notes: imageNotes } = findImage(facts, docker, tasks);
  const addedConstraints = constraintsFor(facts, docker, neededNodeIds);
  const { request, notes: translationNotes } = translateService(docker, {
    networkNames: new Map(facts.networks.map(({ Id, Name }) => [Id, Name])),
    nodes: facts.nodes.map(({ ID }) => ({
      from: { id: ID, hostname: hostnameOf(facts, ID) },
      to: successorOf(facts, ID),
    })),
    addedMounts,
    addedConstraints,
    isFinished,
    imageHealth: config?.Healthcheck ?? undefined,
  });
  const hasLocalData = neededNodeIds.size > 0 || data.some(({ kind }) => kind !== 'share');
  const hasOwnPort =
    request !== undefined &&
    (isOnHostNetwork(request.spec) ||
      request.spec.endpoint.ports.some(({ publishMode }) => publishMode === 'host'));
  const needsPlaces =
    Spec.Mode.Replicated !== undefined &&
    (hasLocalData ? data.some(({ kind, isPerNode }) => isPerNode && kind !== 'share') : hasOwnPort);
  const misfits = tasks.map(({ nodeId }) => (request ? placementNotes(facts, request, nodeId) : []));
  const notes = [
    ...stateNotes(facts, docker, tasks, isFinished),
    ...translationNotes,
    ...dataNotes,
    ...(request ? firewallNotes(facts, request.spec) : []),
    ...addedConstraints.map((text) => changed(`it stays with its files, through the constraint ${text}`)),
    ...imageNotes,
    ...(hasLocalData || hasOwnPort || misfits.every((found) => found.length > 0) ? misfits.flat() : []),
  ];
  return {
    name: Spec.Name,
    stack: Spec.Labels?.[STACK_LABEL] ?? '',
    docker,
    tasks,
    isFinished,
    addedMounts,
    keepsNodes: hasLocalData || hasOwnPort,
    slotHosts: needsPlaces ? tasks.map(({ nodeId }) => successorOf(facts, nodeId).hostname) : [],
    request,
    image,
    data,
    storages,
    notes: [...new Map(notes.map((note) => [note.text, note])).values()],
  };
}
