import type { ContainerSpec, Mount } from '../../lib/domain/container-spec.ts';
import type { LocalContainerSpec, LocalNetworkSpec, PortBinding } from '../../lib/domain/local-container.ts';
import type { Labels, NetworkSpec, ServiceSpec } from '../../lib/domain/objects.ts';
import { SkepError, tryOr } from '../../lib/errors.ts';
import { isSameData } from '../../lib/same-data.ts';
import { blankServiceSpec } from '../../lib/services/blank-service.ts';
import { MAX_CONFIG_BYTES, MAX_SECRET_BYTES } from '../../lib/services/file-versions.ts';
import { controlGroupFields, securityOptions } from '../../lib/specification/container-fields.ts';
import { exposing } from '../../lib/specification/exposed-ports.ts';
import type { Field } from '../../lib/specification/field.ts';
import { parseExposedPort } from '../../lib/specification/port-binding.ts';
import { runFields } from '../../lib/specification/run-fields.ts';
import { opensSystemPaths, systemPathsOf } from '../../lib/specification/system-paths.ts';
import { quote } from '../../lib/text/requirements.ts';
import { validateLocalContainer } from '../../lib/validation/local-container.ts';
import { canBeDriver, LOCAL_DRIVER } from '../../lib/validation/volume-driver.ts';
import {
  type Entry,
  entriesOf,
  itemsOf,
  list,
  scalar,
  textListOf,
  textMapOf,
  textOf,
  type Value,
  valueAt,
} from '../text/tree.ts';
import { cyclesOf, dependencies } from './dependencies.ts';
import { DEPLOY_HANDLERS } from './deploy-keys.ts';
import { contentOf, fileReferences } from './files.ts';
import { refuseIdleLabels } from './idle-restrictions.ts';
import { DEFAULT_NETWORK } from './joined-networks.ts';
import { attempt, type KeyContext, type KeyHandler, listHandler, listInContainer } from './key-handlers.ts';
import { desiredNetworks } from './networks.ts';
import type { DesiredProject, PlacedFile, ProjectService, ProjectVolume } from './project-objects.ts';
import { clusterName, containerName, isExternal, nameOf, type Scope, sharedWith } from './scope.ts';
import { imageOf, inputsOf, olderLimits, SERVICE_HANDLERS, stepsBelow } from './service.ts';
import { buildSpec } from './steps.ts';

const MAX_CONTAINERS = 1_000;
/** Docker's default directory for secrets. The default directory for configs is `/`. */
const SECRETS_FOLDER = '/run/secrets';

const RESTRICTION_HELP = 'use a host address instead, or deploy the file with skep stack deploy';

const gpuTexts = listHandler(listInContainer(controlGroupFields.gpus));

/** Converts each GPU request to the syntax of `--gpus`: `all`, a count, or `device=ID,...`. */
const gpus: KeyHandler = (value, context) => {
  if (value.kind === 'scalar') return gpuTexts(value, context);
  const texts = itemsOf(value).map((request) => {
    const ids = textListOf(valueAt(request, 'device_ids'));
    const device = ids.length > 0 ? `device=${ids.join(',')}` : (textOf(valueAt(request, 'count')) ?? 'all');
    return scalar(device === '-1' ? 'all' : device, request.place);
  });
  return gpuTexts(list(texts, value.place), context);
};

const { restart: _restart, pull_policy: _policy, ...SHARED_HANDLERS } = SERVICE_HANDLERS;
/** Leaves `systempaths` to {@link projectService}, because it is no setting of services. */
const securityOpt: KeyHandler = (value, context) => {
  const others = itemsOf(value).filter((item) => !opensSystemPaths(textOf(item) ?? ''));
  return listHandler(listInContainer(securityOptions))(list(others, value.place), context);
};

const HANDLERS = { ...SHARED_HANDLERS, gpus, security_opt: securityOpt };
const { cpus, memory, pids } = DEPLOY_HANDLERS.resources.limits;
const DEPLOY = {
  resources: {
    limits: { cpus, memory, pids },
    reservations: { memory: DEPLOY_HANDLERS.resources.reservations.memory, devices: gpus },
  },
};

function portsOf({ findings }: Scope, service: Value): readonly PortBinding[] {
  const ports = itemsOf(valueAt(service, 'ports')).map((port) => {
    const address = textOf(valueAt(port, 'host_ip')) ?? '';
    const [hostPort = 0, lastHostPort] = textOf(valueAt(port, 'published'))?.split('-').map(Number) ?? [];
    const allowed = valueAt(port, 'x-allow');
    if (allowed !== undefined) {
      findings.error(
        allowed.place,
        'x-allow only restricts the ports of services in a swarm',
        RESTRICTION_HELP,
      );
    }
    return {
      protocol: (textOf(valueAt(port, 'protocol')) ?? 'tcp') as PortBinding['protocol'],
      hostAddress: address,
      hostPort,
      ...(lastHostPort === undefined ? {} : { lastHostPort }),
      containerPort: Number(textOf(valueAt(port, 'target'))),
    };
  });
  // A port on all addresses includes the same port on all addresses of one family.
  const isIncluded = (port: PortBinding) =>
    ['0.0.0.0', '::'].includes(port.hostAddress) &&
    ports.some((other) => isSameData(other, { ...port, hostAddress: '' }));
  return ports.filter((port) => !isIncluded(port));
}

/** Returns the networks of a container, with the service name as an alias. */
function networksOf(
  scope: Scope,
  key: string,
  service: Value,
): Pick<LocalContainerSpec, 'network' | 'networks'> {
  const mode = textOf(valueAt(service, 'network_mode'));
  if (mode !== undefined && mode !== 'default') return { network: sharedWith(scope, mode) };
  const listed = entriesOf(valueAt(service, 'networks'));
  const joined = listed.length === 0 ? [[DEFAULT_NETWORK, undefined] as const] : listed;
  const networks = joined.flatMap(([name, options]): readonly LocalNetworkSpec[] => {
    const isDefault =
      name === DEFAULT_NETWORK && valueAt(scope.content, 'networks', DEFAULT_NETWORK) === undefined;
    const network = isDefault
      ? clusterName(scope.stack, name, undefined)
      : nameOf(scope, 'networks', name, options?.place ?? service.place);
    if (network === undefined) return [];
    const [address, address6] = ['ipv4_address', 'ipv6_address'].map((word) =>
      textOf(valueAt(options, word)),
    );
    const aliases = textListOf(valueAt(options, 'aliases'));
    const gatewayPriority = Number(textOf(valueAt(options, 'gw_priority')) ?? 0);
    return [
      {
        network,
        aliases: [...new Set([key, ...aliases])],
        ...(address === undefined ? {} : { address }),
        ...(address6 === undefined ? {} : { address6 }),
        ...(gatewayPriority === 0 ? {} : { gatewayPriority }),
      },
    ];
  });
  return { network: networks[0]?.network ?? 'bridge', networks };
}

/** Fields that only single containers have. */
const LOCAL_FIELDS: Readonly<Record<string, Field<LocalContainerSpec, never>>> = {
  restart: runFields.restart,
  cgroup_parent: runFields.cgroupParent,
  cgroup: runFields.cgroupns,
  domainname: runFields.domainname,
  mac_address: runFields.macAddress,
} as never;

/** Returns `deploy.restart_policy` in the format of single containers, or else `restart`. */
function restartText(service: Value): string | undefined {
  const policy = valueAt(service, 'deploy', 'restart_policy');
  if (policy === undefined) return textOf(valueAt(service, 'restart'));
  const condition = textOf(valueAt(policy, 'condition')) ?? 'any';
  const maxAttempts = textOf(valueAt(policy, 'max_attempts'));
  if (condition === 'none') return 'no';
  return condition === 'any' ? 'always' : `on-failure${maxAttempts === undefined ? '' : `:${maxAttempts}`}`;
}

function withLocalFields(
  spec: LocalContainerSpec,
  service: Value,
  { scope, path, inputs }: KeyContext,
): LocalContainerSpec {
  let changed = spec;
  for (const [key, field] of Object.entries(LOCAL_FIELDS)) {
    const value = valueAt(service, key);
    const text = key === 'restart' ? restartText(service) : textOf(value);
    if (text === undefined) continue;
    const refuse = (why: string, help = '') => {
      const reason = why === '' ? '' : `: ${why}`;
      return new SkepError('INVALID_ARGUMENT', `unsupported value ${quote(text)}${reason}`, { help });
    };
    changed =
      attempt(value?.place ?? service.place, `${path}.${key}`, scope.findings, () =>
        field.set(changed, field.read(text, refuse as never, inputs)),
      ) ?? changed;
  }
  const from = itemsOf(valueAt(service, 'volumes_from')).map((item) => {
    const [first = '', ...rest] = (textOf(item) ?? '').split(':');
    if (first === 'container') return rest.join(':');
    return [containerName(scope, first, 1), ...rest].join(':');
  });
  const annotations = textMapOf(valueAt(service, 'annotations'));
  return {
    ...changed,
    ...(from.length === 0 ? {} : { volumesFrom: from }),
    ...(Object.keys(annotations).length === 0 ? {} : { annotations }),
  };
}

/** Returns the services whose namespaces or volumes a service uses. */
function joinedServices(service: Value): readonly string[] {
  const modes = ['network_mode', 'pid', 'ipc'].flatMap(
    (key) => /^service:(.+)$/.exec(textOf(valueAt(service, key)) ?? '')?.[1] ?? [],
  );
  const volumes = itemsOf(valueAt(service, 'volumes_from')).flatMap((item) => {
    const [name = ''] = (textOf(item) ?? '').split(':');
    return name === 'container' ? [] : [name];
  });
  return [...new Set([...modes, ...volumes])];
}

/**
 * Returns the secrets and configs of a service. Those from a `file` are bind-mounted, so that the container sees
 * changes. Those from `content` or `environment` are copied into the container.
 */
function filesOf(
  scope: Scope,
  service: Value,
): { readonly mounts: readonly Mount[]; readonly files: readonly PlacedFile[] } {
  const mounts: Mount[] = [];
  const files: PlacedFile[] = [];
  for (const section of ['secrets', 'configs'] as const) {
    const sources = itemsOf(valueAt(service, section)).map((item) => textOf(valueAt(item, 'source')) ?? '');
    for (const [index, reference] of fileReferences(scope, section, service).entries()) {
      const key = sources[index] ?? '';
      const file = valueAt(scope.content, section, key);
      if (file === undefined) continue;
      const folder = section === 'secrets' ? SECRETS_FOLDER : '';
      const path = reference.target.startsWith('/') ? reference.target : `${folder}/${reference.target}`;
      if (isExternal(file)) {
        const help = 'use file, content or environment instead';
        scope.findings.error(reference.place, `${section}.${key} is external, which needs a swarm`, help);
        continue;
      }
      const source = textOf(valueAt(file, 'file'));
      if (source !== undefined) {
        mounts.push({ kind: 'bind', source, target: path, readOnly: true });
        continue;
      }
      const maxBytes = section === 'secrets' ? MAX_SECRET_BYTES : MAX_CONFIG_BYTES;
      const content = contentOf(scope, `${section}.${key}`, file, maxBytes);
      const { mode } = reference;
      const [uid, gid] = [Number(reference.uid), Number(reference.gid)];
      if (content !== undefined) files.push({ path, content, uid, gid, mode });
    }
  }
  return { mounts, files };
}

function countOf(scope: Scope, service: Value, path: string): number {
  const value = valueAt(service, 'deploy', 'replicas') ?? valueAt(service, 'scale');
  const count = Number(textOf(value) ?? 1);
  if (value === undefined || (Number.isInteger(count) && count >= 0 && count <= MAX_CONTAINERS)) return count;
  scope.findings.error(
    value.place,
    `${path}: invalid number of containers ${count}`,
    `use 0 to ${MAX_CONTAINERS}`,
  );
  return 1;
}

const PULL_POLICIES: Readonly<Record<string, string>> = { if_not_present: 'missing' };

function pullPolicyOf(scope: Scope, service: Value, path: string): string {
  const value = valueAt(service, 'pull_policy');
  const written = textOf(value) ?? 'missing';
  const policy = PULL_POLICIES[written] ?? written;
  if (['missing', 'always', 'never', 'build'].includes(policy)) return policy;
  const place = value?.place ?? service.place;
  scope.findings.warn(
    place,
    `${path}.pull_policy: unknown policy ${quote(written)}`,
    'use always, missing, never or build',
  );
  return 'missing';
}

function localSpec({ task }: ServiceSpec): LocalContainerSpec {
  const { imagePolicy: _, ...container }: ContainerSpec = task.container;
  return {
    name: '',
    container,
    limits: task.limits,
    reservations: task.reservations,
    restart: { name: 'no', maxRetries: 0 },
    network: 'bridge',
    ports: [],
    publishAll: false,
    autoRemove: false,
  };
}

/** Applies an empty `entrypoint`: the container runs its `command`, or else the CMD of its image. */
function withEntrypoint(spec: LocalContainerSpec, service: Value): LocalContainerSpec {
  const entrypoint = valueAt(service, 'entrypoint');
  if (entrypoint === undefined || itemsOf(entrypoint).length > 0) return spec;
  const { args } = spec.container;
  const container = { ...spec.container, command: args, args: [] };
  return { ...spec, container, ...(args.length === 0 ? { dropsEntrypoint: true } : {}) };
}

function exposedPortsOf(service: Value, { scope, path }: KeyContext): readonly PortBinding[] {
  return itemsOf(valueAt(service, 'expose')).flatMap((item) => {
    const text = textOf(item) ?? '';
    const ports = tryOr(() => parseExposedPort(text), []);
    if (ports.length === 0)
      scope.findings.warn(
        item.place,
        `${path}.expose: ${quote(text)} has no effect`,
        'use PORT[-PORT][/PROTOCOL]',
      );
    return ports;
  });
}

/** Returns a service of a project; undefined after an error. */
export function projectService(scope: Scope, key: string, entry: Entry): ProjectService | undefined {
  const { value: service, keyPlace } = entry;
  const path = `services.${key}`;
  if (service.kind !== 'mapping') return undefined;
  for (const [name, help] of Object.entries(NOT_ON_NODE)) {
    const unused = service.entries.get(name);
    if (unused !== undefined) scope.findings.warn(unused.keyPlace, `${path}.${name} has no effect`, help);
  }
  refuseIdleLabels(service, path, RESTRICTION_HELP, scope.findings);
  const image = imageOf(scope, key, entry);
  const context: KeyContext = { scope, path, inputs: inputsOf(service, scope) };
  const { mounts, files } = filesOf(scope, service);
  const steps = [
    ...olderLimits(service, context),
    ...stepsBelow(service, { deploy: DEPLOY }, context),
    ...stepsBelow(service, HANDLERS, context),
  ];
  const complete = (spec: ServiceSpec): LocalContainerSpec => {
    const local = localSpec(spec);
    const all = { ...local.container, mounts: [...local.container.mounts, ...mounts] };
    return { ...local, container: all, ports: portsOf(scope, service), ...networksOf(scope, key, service) };
  };
  const check = (spec: ServiceSpec) => validateLocalContainer(complete(spec));
  const blank = blankServiceSpec(key, { kind: 'replicated', replicas: 1 }, image ?? 'none');
  const built = buildSpec(blank, steps, keyPlace, scope.findings, check);
  if (built === undefined || image === undefined) return undefined;
  const local = withLocalFields(complete(built), service, context);
  const spec = {
    ...withEntrypoint(local, service),
    ...exposing(exposedPortsOf(service, context)),
    ...systemPathsOf(textListOf(valueAt(service, 'security_opt'))),
  };
  const count = countOf(scope, service, path);
  if (count > 1 && valueAt(service, 'container_name') !== undefined) {
    const help = 'remove container_name, or run a single container';
    scope.findings.error(keyPlace, `${path}: ${count} containers cannot have the same name`, help);
  }
  return {
    name: key,
    spec,
    files,
    place: keyPlace,
    containerNames: Array.from({ length: count }, (_, index) => containerName(scope, key, index + 1)),
    dependsOn: dependencies(service, scope).map((dependency) => ({
      ...dependency,
      service: dependency.service.slice(scope.stack.length + 1),
    })),
    joins: joinedServices(service),
    pullPolicy: pullPolicyOf(scope, service, path),
    platform: textOf(valueAt(service, 'platform')) ?? '',
  };
}

/** Keys without effect for containers of one node, with alternatives for the warning. */
const NOT_ON_NODE: Readonly<Record<string, string>> = {
  'x-ingress': 'publish a port, or deploy the file with skep stack deploy',
  'x-schedule': 'deploy the file with skep stack deploy',
  'x-drain': 'use stop_grace_period, or skep stack deploy',
  'x-before-deploy': 'use a service that others depend on, or skep stack deploy',
  'x-after-deploy': 'use a service that depends on this one, or skep stack deploy',
  'x-sidecars': 'use services with network_mode: service:NAME, or skep stack deploy',
  cpu_count: 'use cpus',
  cpu_percent: 'use cpus',
  cpu_rt_period: 'use cpus',
  cpu_rt_runtime: 'use cpus',
  credential_spec: 'it works only with Windows containers',
  external_links: 'join the network of the other container, and use its name',
  isolation: 'it works only with Windows containers',
  models: 'run the model as a service',
  post_start: 'run the command from the entrypoint of the image',
  pre_stop: 'handle the stop signal in the application',
  provider: 'run the provider separately',
  runtime: 'Skep has only one runtime',
  storage_opt: 'mount a volume for large data',
  use_api_socket: 'mount the socket as a volume',
};

/** Docker Compose's labels, so that tools find the objects. */
const PROJECT_LABEL = 'com.docker.compose.project';
const NETWORK_LABEL = 'com.docker.compose.network';
const VOLUME_LABEL = 'com.docker.compose.volume';

function labelsFor(scope: Scope, label: string, key: string, labels: Labels): Labels {
  return { ...labels, [PROJECT_LABEL]: scope.stack, [label]: key };
}

/** Returns the local networks of the services. */
function projectNetworks(scope: Scope): Pick<DesiredProject, 'networks' | 'externalNetworks'> {
  const { networks, externalNetworks } = desiredNetworks(scope);
  const keyOf = new Map(
    entriesOf(valueAt(scope.content, 'networks')).map(([key, value]) => [
      clusterName(scope.stack, key, value),
      key,
    ]),
  );
  return {
    networks: networks.map(({ spec }): NetworkSpec => {
      const key = keyOf.get(spec.name) ?? 'default';
      const labels = textMapOf(valueAt(scope.content, 'networks', key, 'labels'));
      return { ...spec, labels: labelsFor(scope, NETWORK_LABEL, key, labels) };
    }),
    externalNetworks,
  };
}

/** Returns the driver of a volume. Docker's volume plugins are not supported and fall back to the local driver. */
function driverNameOf(volume: Value | undefined): string {
  const name = textOf(valueAt(volume, 'driver')) ?? LOCAL_DRIVER;
  return canBeDriver(name) ? name : LOCAL_DRIVER;
}

function projectVolumes(scope: Scope): readonly ProjectVolume[] {
  return entriesOf(valueAt(scope.content, 'volumes')).map(([key, volume]) => ({
    name: clusterName(scope.stack, key, volume),
    labels: labelsFor(scope, VOLUME_LABEL, key, textMapOf(valueAt(volume, 'labels'))),
    driver: driverNameOf(volume),
    options: textMapOf(valueAt(volume, 'driver_opts')),
    isExternal: isExternal(volume),
    place: volume.place,
  }));
}

export function desiredProject(scope: Scope): Omit<DesiredProject, 'builds'> {
  const services = valueAt(scope.content, 'services');
  const projectServices =
    services?.kind === 'mapping'
      ? [...services.entries].flatMap(([key, entry]) => projectService(scope, key, entry) ?? [])
      : [];
  const dependents = projectServices.map((service) => ({
    spec: { name: service.name },
    dependsOn: service.dependsOn,
  }));
  for (const [{ place }, cycle] of cyclesOf(dependents))
    scope.findings.error(place, `dependency cycle between services: ${cycle.slice(0, 10).join(' → ')}`);
  return {
    name: scope.stack,
    services: projectServices,
    inactiveServices: scope.inactiveServices ?? [],
    ...projectNetworks(scope),
    volumes: projectVolumes(scope),
  };
}
