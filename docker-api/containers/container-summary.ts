import type { Mount } from '../../lib/domain/container-spec.ts';
import type { PortBinding } from '../../lib/domain/local-container.ts';
import type { Network, Task } from '../../lib/domain/objects.ts';
import { portsOfBothFamilies } from '../../lib/network/ports.ts';
import { exposedText } from '../../lib/specification/exposed-ports.ts';
import { matchesLabel } from '../../lib/text/labels.ts';
import { formatAge, formatSince, MS_PER_SECOND, parseBoolean } from '../../lib/text/units.ts';
import type { ImageMessage, LocalContainerMessage } from '../../proto/messages.ts';
import { endpointsJson } from './endpoint-json.ts';

/** Related objects that are needed to describe a container in Docker's format. */
export interface ContainerContext {
  /** Undefined when the image no longer exists. */
  readonly image: ImageMessage | undefined;
  readonly task: Task | undefined;
  readonly networks: readonly Network[];
}

/** Merges the labels of the image, the container and its task, as Docker does. */
export function containerLabels(container: LocalContainerMessage, { image, task }: ContainerContext) {
  return { ...image?.config.labels, ...container.spec.container.labels, ...swarmLabels(container, task) };
}

/** Returns the ports that a running container declares and does not publish, as bindings without a host port. */
export function unpublishedPorts(container: LocalContainerMessage): readonly PortBinding[] {
  const { pid, address, ports, exposedPorts = [] } = container;
  if (pid === 0 || address === '') return [];
  const published = new Set(ports.map(exposedText));
  return exposedPorts.flatMap((text) => {
    const [port = '', protocol = 'tcp'] = text.split('/');
    const binding = { protocol: protocol as PortBinding['protocol'], hostAddress: '', hostPort: 0 };
    return published.has(text) ? [] : [{ ...binding, containerPort: Number(port) }];
  });
}

function portsJson(container: LocalContainerMessage) {
  // Without an address, the container has no reachable ports.
  if (container.pid === 0 || container.address === '') return [];
  const published = portsOfBothFamilies(container).map(
    ({ hostAddress, hostPort, containerPort, protocol }) => ({
      IP: hostAddress === '' ? '0.0.0.0' : hostAddress,
      PrivatePort: containerPort,
      PublicPort: hostPort,
      Type: protocol,
    }),
  );
  const others = unpublishedPorts(container).map((port) => ({
    PrivatePort: port.containerPort,
    Type: port.protocol,
  }));
  return [...published, ...others];
}

/** Formats a command in one line, quoting words with spaces as Docker does. */
function commandText([program = '', ...args]: readonly string[]): string {
  return [program, ...args.map((word) => (word.includes(' ') ? `'${word}'` : word))].join(' ');
}

/** Returns the networks of a container without the settings that the user requested, as Docker does in lists. */
function listedNetworks(container: LocalContainerMessage, { networks }: ContainerContext) {
  const endpoints = Object.entries(endpointsJson(container, networks));
  const omitted = { Links: null, Aliases: null, DriverOpts: null };
  return Object.fromEntries(endpoints.map(([name, endpoint]) => [name, { ...endpoint, ...omitted }]));
}

export function containerSummary(container: LocalContainerMessage, context: ContainerContext, nowMs: number) {
  const { id, name, state, spec, imageId, createdAtMs, argv } = container;
  return {
    Id: id,
    Names: [`/${name}`],
    Image: spec.container.image === '' ? imageId : spec.container.image,
    ImageID: imageId,
    Command: commandText(argv),
    Created: Math.floor(createdAtMs / MS_PER_SECOND),
    Ports: portsJson(container),
    Labels: containerLabels(container, context),
    State: state,
    Status: containerStatus(container, nowMs),
    HostConfig: { NetworkMode: spec.network === '' ? 'bridge' : spec.network },
    NetworkSettings: { Networks: listedNetworks(container, context) },
    Mounts: mountPoints(container),
    ...sizesOf(container, context),
  };
}

/** Returns the sizes of the container's files, which are only measured on request. */
export function sizesOf({ writableBytes }: LocalContainerMessage, { image }: ContainerContext) {
  if (writableBytes === undefined) return {};
  return { SizeRw: writableBytes, SizeRootFs: writableBytes + (image?.sizeBytes ?? 0) };
}

function swarmLabels(
  { taskId, serviceName, name }: LocalContainerMessage,
  task: Task | undefined,
): Readonly<Record<string, string>> {
  if (taskId === '') return {};
  return {
    'com.docker.swarm.task': '',
    'com.docker.swarm.task.id': taskId,
    'com.docker.swarm.task.name': name,
    'com.docker.swarm.service.name': serviceName,
    ...(task === undefined
      ? {}
      : { 'com.docker.swarm.service.id': task.serviceId, 'com.docker.swarm.node.id': task.nodeId }),
  };
}

type ContainerTests = Readonly<Record<string, (container: LocalContainerMessage, value: string) => boolean>>;

function healthSuffix(container: LocalContainerMessage): string {
  if (container.health === '') return '';
  return container.health === 'starting' ? ' (health: starting)' : ` (${container.health})`;
}

/** Returns Docker's status text: `Up 5 minutes (healthy)`, `Exited (0) 3 hours ago`. */
export function containerStatus(container: LocalContainerMessage, nowMs: number): string {
  const { state, startedAtMs = 0, finishedAtMs = 0, exitCode } = container;
  const up = `Up ${formatAge(Math.max(0, nowMs - startedAtMs))}`;
  switch (state) {
    case 'running':
      return `${up}${healthSuffix(container)}`;
    case 'paused':
      return `${up} (Paused)`;
    case 'restarting':
      return `Restarting (${exitCode}) ${formatSince(finishedAtMs, nowMs)}`;
    case 'exited':
      return `Exited (${exitCode}) ${formatSince(finishedAtMs, nowMs)}`;
    case 'removing':
      return 'Removal In Progress';
    case 'dead':
      return 'Dead';
    case 'created':
      return 'Created';
  }
}

/** Returns the names of the container's networks, starting with the built-in network if it uses one. */
export function networkNames({ spec, attachments = [] }: LocalContainerMessage): readonly string[] {
  const joined = attachments.map(({ network }) => network);
  if (spec.isOnBridge !== undefined) return spec.isOnBridge ? ['bridge', ...joined] : joined;
  const isJoined = attachments.some(
    ({ network, networkId }) => spec.network === network || spec.network === networkId,
  );
  return isJoined ? joined : [spec.network === '' ? 'bridge' : spec.network, ...joined];
}

function containsName(name: string, value: string): boolean {
  return name.includes(value.replace(/^\//, ''));
}

function usesImage({ spec, imageId }: LocalContainerMessage, value: string): boolean {
  const { image } = spec.container;
  const isIdPrefix = /^(?:sha256:)?[0-9a-f]{3,64}$/.test(value);
  return (
    image === value ||
    (!value.includes(':') && image === `${value}:latest`) ||
    (isIdPrefix && imageId.replace(/^sha256:/, '').startsWith(value.replace(/^sha256:/, '')))
  );
}

function hasPort(ports: readonly PortBinding[], value: string, side: 'hostPort' | 'containerPort'): boolean {
  const [range = '', protocol = 'tcp'] = value.split('/');
  const [first = '', last = first] = range.split('-');
  return ports.some(
    (port) => port.protocol === protocol && port[side] >= Number(first) && port[side] <= Number(last),
  );
}

/** Returns the filters of `ps`. `before` and `since` look up their container in `all`. */
export function containerFilters(
  all: readonly LocalContainerMessage[],
  matchesName = containsName,
): ContainerTests {
  const creationTimeMs = (reference: string) =>
    all.find((other) => other.id.startsWith(reference) || other.name === reference)?.createdAtMs;
  return {
    id: ({ id }, value) => id.startsWith(value),
    name: ({ name }, value) => matchesName(name, value),
    label: ({ spec }, value) => matchesLabel(spec.container.labels, value),
    status: ({ state }, value) => state === value,
    exited: ({ state, exitCode }, value) => state === 'exited' && exitCode === Number(value),
    health: ({ health }, value) => (health === '' ? 'none' : health) === value,
    ancestor: usesImage,
    network: (container, value) => networkNames(container).includes(value),
    volume: ({ spec }, value) =>
      spec.container.mounts.some(
        (mount) => mount.target === value || (mount.kind !== 'tmpfs' && mount.source === value),
      ),
    publish: ({ ports }, value) => hasPort(ports, value, 'hostPort'),
    expose: (container, value) =>
      hasPort([...container.ports, ...unpublishedPorts(container)], value, 'containerPort'),
    'is-task': ({ taskId }, value) => (taskId !== '') === (parseBoolean(value) === true),
    before: ({ createdAtMs }, value) => createdAtMs < (creationTimeMs(value) ?? Number.NEGATIVE_INFINITY),
    since: ({ createdAtMs }, value) => createdAtMs > (creationTimeMs(value) ?? Number.POSITIVE_INFINITY),
  };
}

/** Returns a volume's name. The name of an anonymous volume is taken from its path: `.../volumes/NAME/data`. */
function volumeName(source: string, folder: string): string {
  return source === '' ? (folder.split('/').at(-2) ?? '') : source;
}

/** Returns the mode as written in `--volume`. Named volumes get `z`: SELinux lets all containers share them. */
function modeOf(mount: Exclude<Mount, { kind: 'tmpfs' }>): string {
  if (mount.readOnly) return 'ro';
  if (mount.kind === 'volume') return mount.source === '' ? '' : 'z';
  if (mount.relabel === undefined) return '';
  return mount.relabel === 'shared' ? 'z' : 'Z';
}

function mountPoint(mount: Exclude<Mount, { kind: 'tmpfs' }>, folders: Readonly<Record<string, string>>) {
  const common = { Destination: mount.target, Mode: modeOf(mount), RW: !mount.readOnly };
  if (mount.kind === 'bind') {
    return { Type: 'bind', Source: mount.source, ...common, Propagation: mount.propagation ?? 'rprivate' };
  }
  const Source = folders[mount.target] ?? '';
  const Name = volumeName(mount.source, Source);
  return { Type: 'volume', Name, Source, ...common, Driver: 'local', Propagation: '' };
}

/** Returns a container's mounts. As in Docker, tmpfs mounts are omitted: they appear in `HostConfig.Tmpfs`. */
export function mountPoints({ spec, volumeFolders }: LocalContainerMessage) {
  const { mounts } = spec.container;
  const requested = mounts.flatMap((mount) =>
    mount.kind === 'tmpfs' ? [] : [mountPoint(mount, volumeFolders)],
  );
  const targets = new Set(mounts.map(({ target }) => target));
  const declared = Object.keys(volumeFolders).filter((target) => !targets.has(target));
  const fromImage = declared.map((target) =>
    mountPoint({ kind: 'volume', source: '', target, readOnly: false }, volumeFolders),
  );
  return [...requested, ...fromImage];
}
