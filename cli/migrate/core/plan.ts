// Which services move together, and with what.

import type { Mount } from '../../../lib/domain/container-spec.ts';
import type { FileSpec, NetworkSpec, ServiceSpec } from '../../../lib/domain/objects.ts';
import { WEB_PORTS } from '../../../lib/ingress/ingress.ts';
import { traefikLabelsOf } from '../../../lib/ingress/traefik-labels.ts';
import { mayBeOwnProxy } from '../../../lib/services/own-proxies.ts';
import { mountsOf } from '../../../lib/services/sidecars.ts';
import { namingOf } from '../../../lib/services/task-volumes.ts';
import { withKeepLabels } from '../../../lib/specification/kept-parts.ts';
import { MIGRATION_LABEL, SHARES_FILES_LABEL, STACK_LABEL } from '../../../lib/text/labels.ts';
import type { LocalContainer } from '../../../proto/messages.ts';
import { isCronTool } from './adapt-service.ts';
import { isScheduled } from './docker-changes.ts';
import type { DockerContainer, DockerFile, DockerService } from './docker-objects.ts';
import { type Facts, hostnameOf, isInside, isStarted, SERVICE_ID_LABEL, successorOf } from './facts.ts';
import { changed, type Note, unsupported } from './notes.ts';
import { type PlannedService, planService } from './plan-service.ts';
import type { Migration, Move } from './record.ts';
import { cleanPath, type Data, SYSTEM_PATH } from './service-data.ts';
import { translateNetwork } from './translate-network.ts';
import { translateFile } from './translate-service.ts';

/** A line of the plan. */
export interface Item {
  readonly kind: 'node' | 'service' | 'network' | 'secret' | 'config' | 'volume' | 'container';
  readonly name: string;
  readonly notes: readonly Note[];
}

export interface PlannedNetwork extends Item {
  readonly id: string;
  readonly spec: NetworkSpec | undefined;
}

export interface PlannedFile extends Item {
  readonly kind: 'secret' | 'config';
  readonly docker: DockerFile;
  readonly spec: FileSpec;
}

export interface Group {
  /** Its stacks, and its services outside of stacks. */
  readonly names: readonly string[];
  /** What keeps them together. */
  readonly ties: readonly string[];
  readonly services: readonly PlannedService[];
  readonly networks: readonly PlannedNetwork[];
  readonly files: readonly PlannedFile[];
  readonly data: readonly Data[];
  /** All its objects, and what is in their way. */
  readonly items: readonly Item[];
}

export interface Plan {
  readonly nodes: readonly Item[];
  readonly groups: readonly Group[];
  /** Those that no group has. */
  readonly networks: readonly PlannedNetwork[];
  readonly files: readonly PlannedFile[];
  readonly staying: readonly Item[];
}

export const isProxy = ({ request }: Pick<PlannedService, 'request'>) =>
  request !== undefined && mayBeOwnProxy(request.spec);
export const hasRoutes = ({ request }: PlannedService) =>
  traefikLabelsOf(request?.spec.labels ?? {}) !== undefined;
export const isVolume = ({ kind }: Data) => kind === 'volume' || kind === 'anonymous';

function networkIdsOf({ Spec }: DockerService): readonly string[] {
  return [...(Spec.TaskTemplate.Networks ?? []), ...(Spec.Networks ?? [])].map(({ Target }) => Target);
}

export function fileIdsOf({ Spec }: DockerService): readonly string[] {
  const { Secrets = [], Configs = [] } = Spec.TaskTemplate.ContainerSpec ?? {};
  return [...Secrets.map(({ SecretID }) => SecretID), ...Configs.map(({ ConfigID }) => ConfigID)];
}

export function hasFixedContent({ Spec }: DockerFile): boolean {
  return !Spec.Driver?.Name && !Spec.Templating?.Name;
}

function planFile(kind: PlannedFile['kind'], docker: DockerFile): PlannedFile {
  const { spec, notes } = translateFile(kind, docker);
  const own =
    kind === 'config' || hasFixedContent(docker)
      ? []
      : [changed('its content comes from a driver or template, so you have to create it in Skep')];
  return { kind, name: docker.Spec.Name, docker, spec, notes: [...notes, ...own] };
}

function overlaps(one: string, other: string): boolean {
  return isInside(one, other) || isInside(other, one);
}

function portsOf({ endpoint }: ServiceSpec): readonly string[] {
  return endpoint.ports.flatMap(({ publishedPort, protocol }) =>
    publishedPort === 0 ? [] : `port ${publishedPort}/${protocol}`,
  );
}

/** The ports that a service or container has, and the volumes and paths that it writes to. */
export interface Holdings {
  readonly ports: readonly string[];
  readonly written: readonly string[];
}

function writtenSources(mounts: readonly Mount[]): readonly string[] {
  return mounts
    .flatMap((mount) =>
      mount.kind === 'tmpfs' || mount.readOnly
        ? []
        : [mount.source, mount.kind === 'volume' ? (mount.driver?.options.device ?? '') : ''],
    )
    .filter((source) => source !== '' && !SYSTEM_PATH.test(source));
}

export function holdingsOfService(spec: ServiceSpec): Holdings {
  const webPorts = spec.ingress === undefined ? [] : WEB_PORTS.map((port) => `port ${port}/tcp`);
  return { ports: [...portsOf(spec), ...webPorts], written: writtenSources(mountsOf(spec.task)) };
}

export function holdingsOfContainer({ ports, spec }: LocalContainer): Holdings {
  return {
    ports: ports.map(({ hostPort, protocol }) => `port ${hostPort}/${protocol}`),
    written: writtenSources(spec.container.mounts),
  };
}

/** Returns the port or data that a group could not take back to Docker while something else in Skep has it. */
export function contestedBy(
  { ports, written }: Holdings,
  { services, data }: Move,
  isBeside: boolean,
): string | undefined {
  const specs = services.map(({ request }) => request.spec);
  const own = [
    ...specs.flatMap((spec) => holdingsOfService(spec).written),
    ...data.flatMap(({ name, isWritten }) => (isWritten ? name : [])),
  ];
  return (
    specs.flatMap(portsOf).find((port) => isBeside && ports.includes(port)) ??
    written.find((source) => own.some((one) => overlaps(one, source)))
  );
}

/** Returns what a service cannot share across the two swarms. `written` are the folders that get a copy. */
function tiesOf(facts: Facts, service: PlannedService, written: readonly Data[]): readonly string[] {
  const networkIds = networkIdsOf(service.docker);
  return [
    service.stack === '' ? `service ${service.name}` : `stack ${service.stack}`,
    ...facts.networks.flatMap(({ Id, Name, Driver }) =>
      networkIds.includes(Id) && Driver !== 'host' ? `network ${Name}` : [],
    ),
    ...service.data.filter(isVolume).map(({ name }) => `volume ${name}`),
    ...written.flatMap(({ nodeId, path }) =>
      service.data.some((own) => own.nodeId === nodeId && overlaps(own.path, path)) ? path : [],
    ),
    ...(service.request ? portsOf(service.request.spec) : []),
    ...(isProxy(service) || hasRoutes(service) ? ["Traefik's labels"] : []),
  ];
}

function connect(
  facts: Facts,
  services: readonly PlannedService[],
): readonly Pick<Group, 'names' | 'ties' | 'services'>[] {
  const written = services.flatMap(({ data }) =>
    data.filter((one) => !isVolume(one) && one.isCopied && one.isWritten),
  );
  const links = services.flatMap((service) =>
    tiesOf(facts, service, written).map((tie) => ({ service, tie })),
  );
  const schedulers = services.filter(({ request }) => request !== undefined && isCronTool(request.spec));
  const scheduled = schedulers.length === 0 ? [] : services.filter(({ docker }) => isScheduled(docker.Spec));
  for (const service of [...schedulers, ...scheduled]) links.push({ service, tie: 'swarm-cronjob' });
  const [byService, byTie] = [
    Map.groupBy(links, ({ service }) => service),
    Map.groupBy(links, ({ tie }) => tie),
  ];
  const namesOf = (some: Iterable<PlannedService>) =>
    [...new Set([...some].map(({ stack, name }) => stack || name))].sort();
  const left = new Set(services);
  return services.flatMap((first) => {
    if (!left.has(first)) return [];
    const members = new Set([first]);
    const ties: string[] = [];
    for (const member of members) {
      left.delete(member);
      for (const { tie } of byService.get(member) ?? []) {
        const tied = (byTie.get(tie) ?? []).map(({ service }) => service);
        byTie.delete(tie);
        for (const service of tied) members.add(service);
        if (namesOf(tied).length > 1) ties.push(tie);
      }
    }
    return { names: namesOf(members), ties, services: services.filter((service) => members.has(service)) };
  });
}

/** Returns each volume once, and no folder that is part of another one. */
function mergeData(all: readonly Data[]): readonly Data[] {
  const outerFirst = all.toSorted((left, right) => left.path.length - right.path.length);
  const contains = (outer: Data, inner: Data) =>
    outer.nodeId === inner.nodeId &&
    isInside(inner.path, outer.path) &&
    isInside(inner.name, outer.name) &&
    outer.isCopied === inner.isCopied;
  return [...Map.groupBy(all, (inner) => outerFirst.find((outer) => contains(outer, inner)) ?? inner)].map(
    ([outer, uses]) => ({
      ...outer,
      isWritten: uses.some(({ isWritten }) => isWritten),
      isInUse: uses.some(({ isInUse }) => isInUse),
      isPerNode: uses.every(({ isPerNode }) => isPerNode),
    }),
  );
}

/** `all` is the data of all groups, also of those that have moved. */
function dataConflicts(facts: Facts, data: readonly Data[], all: readonly Data[]): readonly Item[] {
  const isBound = (one: Data) => isVolume(one) && !one.isPerNode && one.isInUse;
  return data
    .filter(({ isCopied }) => isCopied)
    .flatMap((one) => {
      const others = all.filter(({ nodeId, name }) => nodeId !== one.nodeId && overlaps(name, one.name));
      const conflict = ({ nodeId }: Data, text: string): Item => ({
        kind: 'volume',
        name: one.name,
        notes: [
          unsupported(
            `${hostnameOf(facts, one.nodeId)} and ${hostnameOf(facts, nodeId)} have different data, ${text}`,
          ),
        ],
      });
      const met = others.find(
        ({ nodeId }) => successorOf(facts, nodeId).id === successorOf(facts, one.nodeId).id,
      );
      if (met !== undefined)
        return conflict(met, 'which would meet on one node; give each its own with --node');
      const rival = others.find((other) => isBound(one) && isBound(other));
      return rival
        ? conflict(rival, 'for services that would share one folder in Skep; give each its own volume')
        : [];
    });
}

/** Returns the data of which a container would go on using the old copy. */
export function dataUsedBy(
  container: DockerContainer,
  nodeId: string,
  data: readonly Data[],
): Data | undefined {
  // Tools that watch a server mount its root, or the folder of all volumes.
  const reaches = (source: string, one: Data) =>
    isInside(source, one.path) || (!isVolume(one) && !SYSTEM_PATH.test(source) && isInside(one.path, source));
  const isMounted = (one: Data) =>
    container.Mounts.some(
      ({ Name, Source, RW }) => Name === one.source || (RW && reaches(cleanPath(Source), one)),
    );
  return data.find((one) => isStarted(container) && one.nodeId === nodeId && one.isCopied && isMounted(one));
}

export function containerName({ Id, Names }: DockerContainer): string {
  return Names[0]?.slice(1) ?? Id;
}

function containersInTheWay(
  facts: Facts,
  { services, networks, data }: Pick<Group, 'services' | 'networks' | 'data'>,
): readonly Item[] {
  const memberIds = new Set(services.map(({ docker }) => docker.ID));
  return [...facts.hosts].flatMap(([nodeId, { containers }]) =>
    containers.filter(isStarted).flatMap((container) => {
      const serviceId = container.Labels?.[SERVICE_ID_LABEL];
      if (memberIds.has(serviceId ?? '')) return [];
      const joined = Object.values(container.NetworkSettings?.Networks ?? {}).map(
        ({ NetworkID }) => NetworkID,
      );
      const network = networks.find(({ id }) => serviceId === undefined && joined.includes(id));
      const used = dataUsedBy(container, nodeId, data);
      const notes = [
        ...(network
          ? [unsupported(`it would lose the services in network ${network.name}; stop or disconnect it`)]
          : []),
        ...(used ? [unsupported(`it would go on using Docker's copy of ${used.source}; stop it`)] : []),
      ];
      return notes.length === 0
        ? []
        : {
            kind: 'container' as const,
            name: `${containerName(container)} on ${hostnameOf(facts, nodeId)}`,
            notes,
          };
    }),
  );
}

export function leftBehind(
  { services, choices }: Facts,
  networks: readonly PlannedNetwork[],
): readonly Item[] {
  return services.flatMap((service): Item | [] => {
    const name = service.Spec.Name;
    const network =
      choices.without.includes(name) && networks.find(({ id }) => networkIdsOf(service).includes(id));
    return network
      ? {
          kind: 'service',
          name,
          notes: [changed(`it stays in Docker, cut off from the others in ${network.name}`)],
        }
      : [];
  });
}

function nodeItems(facts: Facts): readonly Item[] {
  return facts.nodes.map(({ ID, Spec }) => {
    const [failure, successor] = [facts.failures.get(ID), facts.successors.get(ID)];
    const driver = facts.hosts.get(ID)?.info.LoggingDriver ?? 'local';
    const notes: Note[] = failure === undefined ? [] : [unsupported(failure)];
    if (successor === undefined && failure === undefined)
      notes.push(
        changed(
          `it has no Skep yet, and this plan assumes that it gets one; for another server, add --node ${hostnameOf(facts, ID)}=NODE`,
        ),
      );
    if (Spec.Labels?.[MIGRATION_LABEL] !== undefined)
      notes.push(changed('it is paused in Docker until the undo continues'));
    if (successor?.isSameServer === false)
      notes.push(changed(`its tasks and data go to the server ${successorOf(facts, ID).hostname}`));
    if (successor !== undefined && successor.node.spec.role !== Spec.Role)
      notes.push(changed(`it is a ${successor.node.spec.role} in Skep`));
    if (!['json-file', 'local'].includes(driver))
      notes.push(changed(`its engine sends logs to ${driver}; Skep keeps them on the node`));
    return { kind: 'node', name: hostnameOf(facts, ID), notes };
  });
}

function stayingItems(facts: Facts): readonly Item[] {
  const notes = [changed('it is left out with --without, and reaches no service that has moved')];
  const services = facts.choices.without.map((name): Item => ({ kind: 'service', name, notes }));
  const containers = [...facts.hosts].flatMap(([nodeId, host]) =>
    host.containers
      .filter((one) => isStarted(one) && one.Labels?.[SERVICE_ID_LABEL] === undefined)
      .map(
        (one): Item => ({
          kind: 'container',
          name: `${containerName(one)} on ${hostnameOf(facts, nodeId)}`,
          notes: [],
        }),
      ),
  );
  return [...services, ...containers];
}

type Runner = Pick<PlannedService, 'name' | 'stack' | 'request' | 'tasks'>;

function isOfOtherStack(one: Runner, other: Runner): boolean {
  return one.name !== other.name && (one.stack === '' || one.stack !== other.stack);
}

/** Names the services that have written to its files in Docker, beside which the managers might not accept it. */
function withSharers(service: PlannedService, all: readonly Runner[]): PlannedService {
  const { request, tasks, data } = service;
  if (request === undefined || SHARES_FILES_LABEL in request.spec.labels) return service;
  const writtenBy = (one: Runner) =>
    one.request && one.tasks.length > 0 ? holdingsOfService(one.request.spec).written.map(cleanPath) : [];
  const own = writtenBy(service);
  const meets = (other: Runner, source: string) =>
    !data.some((one) => one.kind !== 'share' && cleanPath(one.source) === source) ||
    other.tasks.some(({ nodeId }) => tasks.some((task) => task.nodeId === nodeId));
  const names = all
    .filter((other) => isOfOtherStack(service, other))
    .filter((other) => writtenBy(other).some((source) => own.includes(source) && meets(other, source)))
    .map(({ name }) => name);
  if (names.length === 0) return service;
  const labels = { ...request.spec.labels, [SHARES_FILES_LABEL]: names.join() };
  const spec = withKeepLabels({ ...request.spec, labels }, request.spec, ['sharing']);
  return { ...service, request: { ...request, spec } };
}

/** The managers would only refuse the second of two such services, when Docker has stopped both. */
function slotConflicts(services: readonly PlannedService[]): readonly Item[] {
  const slotVolumes = ({ request, data, tasks }: PlannedService) =>
    request?.spec.mode.kind === 'replicated' && tasks.length > 0 && data.some(isVolume)
      ? holdingsOfService(request.spec).written.filter((source) => namingOf(source) === 'slot')
      : [];
  const areRivals = (one: PlannedService, other: PlannedService) =>
    isOfOtherStack(one, other) &&
    slotVolumes(one).some((source) => !source.includes('.Service.') && slotVolumes(other).includes(source));
  return services.flatMap((one, index): Item | [] => {
    const rival = services.slice(0, index).find((other) => areRivals(one, other));
    if (rival === undefined) return [];
    const text = `its slots write to the volumes of those of ${rival.name}; mount them read-only, or put both into one stack`;
    return { kind: 'service', name: one.name, notes: [unsupported(text)] };
  });
}

/** Plans for the services that are in none of the migrations that have `begun`. */
export function makePlan(facts: Facts, begun: readonly Migration[]): Plan {
  const moved = begun.flatMap(({ services }) => services);
  const movedIds = new Set(moved.map(({ docker }) => docker.ID));
  const services = facts.services
    .filter((service) => !movedIds.has(service.ID) && !facts.choices.without.includes(service.Spec.Name))
    .map((service) => planService(facts, service))
    .map((service, _index, planned) => withSharers(service, [...planned, ...moved]));
  const tasks = [...facts.tasks.values()].flat();
  const networks = facts.networks
    .map(
      (one): PlannedNetwork => ({
        kind: 'network',
        id: one.Id,
        name: one.Name,
        ...translateNetwork(one, tasks, facts.swarm),
      }),
    )
    .filter(({ spec, notes }) => spec !== undefined || notes.length > 0);
  const files = (['secret', 'config'] as const).flatMap((kind) =>
    facts.files[kind].map((docker) => planFile(kind, docker)),
  );
  const objectsOf = (members: readonly Pick<PlannedService, 'docker' | 'stack'>[]) => {
    const ids = new Set(members.flatMap(({ docker }) => [...networkIdsOf(docker), ...fileIdsOf(docker)]));
    const isDeclared = (spec: NetworkSpec | FileSpec | undefined) =>
      members.some(({ stack }) => stack === spec?.labels[STACK_LABEL]);
    return {
      networks: networks.filter(({ id, spec }) => ids.has(id) || isDeclared(spec)),
      files: files.filter(({ docker, spec }) => ids.has(docker.ID) || isDeclared(spec)),
    };
  };
  const allData = [...services, ...begun].flatMap(({ data }) => data);
  const groups = connect(facts, services).map((members): Group => {
    const group = {
      ...members,
      ...objectsOf(members.services),
      data: mergeData(members.services.flatMap(({ data }) => data)),
    };
    const items = [
      ...group.services.map(({ name, notes }): Item => ({ kind: 'service', name, notes })),
      ...group.networks,
      ...group.files,
      ...leftBehind(facts, group.networks),
      ...dataConflicts(facts, group.data, allData),
      ...slotConflicts(group.services),
      ...containersInTheWay(facts, group),
    ];
    return { ...group, items };
  });
  const used = objectsOf([...services, ...moved]);
  return {
    nodes: nodeItems(facts),
    groups,
    networks: networks.filter((network) => !used.networks.includes(network)),
    files: files.filter((file) => !used.files.includes(file)),
    staying: stayingItems(facts),
  };
}

export function obstaclesOf(items: readonly Item[]): readonly string[] {
  return items.flatMap(({ kind, name, notes }) =>
    notes.flatMap(({ verdict, text }) => (verdict === 'unsupported' ? `${kind} ${name}: ${text}` : [])),
  );
}
