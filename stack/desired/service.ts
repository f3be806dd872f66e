import type { ServiceMode } from '../../lib/domain/objects.ts';
import { formatReference, isBareImageId, parseReference } from '../../lib/images/image-reference.ts';
import { hashPassword } from '../../lib/ingress/password-hash.ts';
import { blankServiceSpec } from '../../lib/services/blank-service.ts';
import { securityFiles } from '../../lib/specification/container-fields.ts';
import type { Inputs } from '../../lib/specification/inputs.ts';
import { serviceFields } from '../../lib/specification/service-fields.ts';
import { IMAGE_LABEL, STACK_LABEL } from '../../lib/text/labels.ts';
import { listOr, quote } from '../../lib/text/requirements.ts';
import { resolveFrom } from '../compose/paths.ts';
import {
  type Entry,
  entriesOf,
  isTrue,
  itemsOf,
  list,
  type Mapping,
  textOf,
  type Value,
  valueAt,
} from '../text/tree.ts';
import { builtImage } from './build.ts';
import { CONTAINER_HANDLERS } from './container-keys.ts';
import { dependencies } from './dependencies.ts';
import { DEPLOY_HANDLERS, gpus, OLDER_LIMITS } from './deploy-keys.ts';
import { fileReferences } from './files.ts';
import { joinNetworks } from './joined-networks.ts';
import { attempt, type KeyContext, type KeyHandler, listHandler } from './key-handlers.ts';
import { tmpfs, volumeLabelsOf, volumes } from './mounts.ts';
import type { DesiredService } from './objects.ts';
import type { Scope } from './scope.ts';
import { extensionHandler, extensionHandlers } from './setting-keys.ts';
import { checkJoined, containingService, withSidecars } from './sidecars.ts';
import { buildSpec, type Step } from './steps.ts';

const EXTENSION_HANDLERS = {
  'x-ingress': extensionHandlers('x-ingress'),
  'x-schedule': extensionHandlers('x-schedule'),
  'x-drain': extensionHandler('x-drain'),
  'x-before-deploy': extensionHandlers('x-before-deploy'),
  'x-after-deploy': extensionHandlers('x-after-deploy'),
  // Autoscaling comes after `x-ingress`, because targets for requests and connections need a domain.
  deploy: { 'x-autoscale': extensionHandlers('deploy.x-autoscale') },
};

const MODES = ['replicated', 'global', 'replicated-job', 'global-job'] as const;

/** Reports an error if one file gives a port a host address and another does not: Compose keeps both entries. */
function refuseHalfBound(ports: readonly Value[], { scope, path }: KeyContext): boolean {
  const numberOf = (port: Value) =>
    `${textOf(valueAt(port, 'published'))}/${textOf(valueAt(port, 'protocol')) ?? 'tcp'}`;
  const isBound = (port: Value) => valueAt(port, 'host_ip') !== undefined;
  const numbered = ports.filter((port) => Number(textOf(valueAt(port, 'published'))) > 0);
  const open = new Map(
    numbered.filter((port) => !isBound(port)).map((port) => [numberOf(port), port.place.file]),
  );
  const bound = numbered.find(
    (port) => isBound(port) && (open.get(numberOf(port)) ?? port.place.file) !== port.place.file,
  );
  if (bound === undefined) return false;
  scope.findings.error(
    bound.place,
    `${path}: port ${numberOf(bound)} is published twice, without a host address in ${open.get(numberOf(bound))}`,
    'write "ports: !override" in the later file to replace the earlier ports',
  );
  return true;
}

const ports: KeyHandler = (value, context) => {
  if (refuseHalfBound(itemsOf(value), context)) return [];
  const texts = itemsOf(value).map((port) => {
    const fields = ['published', 'target', 'protocol', 'mode', 'host_ip'].flatMap((key) => {
      const text = textOf(valueAt(port, key));
      return text === undefined || (key === 'host_ip' && text === '') ? [] : [`${key}=${text}`];
    });
    const allowed = valueAt(port, 'x-allow');
    const clients = itemsOf(allowed).map((client) => `allow=${textOf(client) ?? ''}`);
    if (allowed !== undefined && clients.length === 0) {
      const help = 'name a client, or remove the key to allow all';
      context.scope.findings.error(allowed.place, `${context.path}: x-allow is empty`, help);
    }
    // Quotes keep a comma in a value from starting another field.
    const parts = [...fields, ...clients].map((part) =>
      /[,"]/.test(part) ? `"${part.replaceAll('"', '""')}"` : part,
    );
    return { kind: 'scalar', value: parts.join(','), place: port.place } as const;
  });
  return listHandler(serviceFields.ports)(list(texts, value.place), context);
};

/** The keys that both `skep stack` and `skep compose` support. */
export const SERVICE_HANDLERS: Readonly<Record<string, KeyHandler>> = {
  ...CONTAINER_HANDLERS,
  volumes,
  tmpfs,
  gpus,
};

function modeOf(service: Value, path: string, scope: Scope): ServiceMode {
  const value = valueAt(service, 'deploy', 'mode');
  const isScheduled = valueAt(service, 'x-schedule') !== undefined;
  const modeName = textOf(value) ?? (isScheduled ? 'replicated-job' : 'replicated');
  const kind = MODES.find((known) => known === modeName);
  if (kind === 'global' || kind === 'global-job') return { kind };
  if (kind === undefined && value !== undefined) {
    scope.findings.error(
      value.place,
      `${path}.deploy.mode: unknown mode ${quote(modeName)}`,
      `use ${listOr(MODES)}`,
    );
  }
  return { kind: kind ?? 'replicated', replicas: 1 };
}

interface HandlerTable {
  readonly [key: string]: KeyHandler | HandlerTable;
}

export function stepsBelow(value: Value, table: HandlerTable, context: KeyContext): readonly Step[] {
  return Object.entries(table).flatMap(([key, handler]) => {
    const item = valueAt(value, key);
    if (item === undefined) return [];
    const inner = { ...context, path: `${context.path}.${key}` };
    return typeof handler === 'function' ? handler(item, inner) : stepsBelow(item, handler, inner);
  });
}

/** Returns the steps for older keys such as `mem_limit`, unless `deploy.resources` sets the same limit. */
export function olderLimits(service: Value, context: KeyContext): readonly Step[] {
  return Object.entries(OLDER_LIMITS).flatMap(([key, [handler, instead]]) => {
    const item = valueAt(service, key);
    const newer = valueAt(service, 'deploy', 'resources', ...instead);
    if (item === undefined || newer !== undefined) return [];
    return handler(item, { ...context, path: `${context.path}.${key}` });
  });
}

function warnOfUnused(service: Mapping, path: string, scope: Scope): void {
  for (const [key, help] of Object.entries(NOT_IN_SWARM)) {
    const entry = service.entries.get(key);
    if (entry === undefined || help === '') continue;
    scope.findings.warn(entry.keyPlace, `${path}.${key} is not supported in a swarm`, help);
  }
  const hasRoutes = (labels: Value | undefined) =>
    entriesOf(labels).some(([key]) => key.startsWith('traefik.'));
  const labels = service.entries.get('labels');
  if (labels !== undefined && hasRoutes(labels.value) && !hasRoutes(valueAt(service, 'deploy', 'labels'))) {
    scope.findings.warn(
      labels.keyPlace,
      `${path}.labels: Traefik reads the labels of services, not of containers`,
      'use deploy.labels',
    );
  }
}

/** Returns the canonical image reference. */
export function imageOf(scope: Scope, name: string, { value: service, keyPlace }: Entry): string | undefined {
  const path = `services.${name}`;
  const image = valueAt(service, 'image');
  const built = valueAt(service, 'build') === undefined ? undefined : builtImage(scope.stack, name);
  const reference = textOf(image) ?? built;
  if (reference === undefined) {
    scope.findings.error(keyPlace, `${path} needs an image`, 'add image: NAME:TAG, or build: DIRECTORY');
    return undefined;
  }
  if (/^sha256:/.test(reference)) return reference;
  if (isBareImageId(reference)) return `sha256:${reference}`;
  return attempt(image?.place ?? keyPlace, `${path}.image`, scope.findings, () =>
    formatReference(parseReference(reference)),
  );
}

/** Stands in for a profile that could not be read, so that this is its only error. It allows nothing. */
const UNREAD_PROFILE = '{"defaultAction":"SCMP_ACT_ERRNO"}';

/** Returns the inputs for the field parsers, including the seccomp profiles that the service refers to. */
export function inputsOf(service: Value, scope: Scope): Inputs {
  const { sources, folder, home } = scope.project;
  const files: Record<string, string> = {};
  for (const option of itemsOf(valueAt(service, 'security_opt'))) {
    const text = textOf(option) ?? '';
    if (!text.startsWith('seccomp')) continue;
    const [name] = attempt(option.place, 'security_opt', scope.findings, () => securityFiles([text])) ?? [];
    if (name !== undefined)
      files[name] = sources.text(resolveFrom(folder, home, name), option.place) ?? UNREAD_PROFILE;
  }
  return { environment: {}, files, hashPassword };
}

/** Returns a service of a stack with its sidecars; undefined after an error, or for a service that is a sidecar. */
export function desiredService(scope: Scope, name: string, entry: Entry): DesiredService | undefined {
  if (containingService(scope, name) !== name) return undefined;
  checkJoined(scope, name, entry.value);
  const service = serviceWithoutSidecars(scope, name, entry);
  return service && withSidecars(scope, name, service, entry.value, serviceWithoutSidecars);
}

function serviceWithoutSidecars(scope: Scope, name: string, entry: Entry): DesiredService | undefined {
  const { value: service, keyPlace } = entry;
  const path = `services.${name}`;
  if (service.kind !== 'mapping') return undefined;
  const image = imageOf(scope, name, entry);
  const context: KeyContext = { scope, path, inputs: inputsOf(service, scope) };
  const mode = modeOf(service, path, scope);
  const blank = blankServiceSpec(`${scope.stack}_${name}`, mode, image ?? 'none');
  const scale = valueAt(service, 'deploy', 'replicas') === undefined ? valueAt(service, 'scale') : undefined;
  const steps = [
    // Ports precede the endpoint mode: if they conflict, there is only one error instead of one for each port.
    ...stepsBelow(service, { ports }, context),
    ...olderLimits(service, context),
    ...stepsBelow(service, { deploy: DEPLOY_HANDLERS }, context),
    ...(scale === undefined ? [] : DEPLOY_HANDLERS.replicas(scale, { ...context, path: `${path}.scale` })),
    ...stepsBelow(service, SERVICE_HANDLERS, context),
    ...stepsBelow(service, EXTENSION_HANDLERS, context),
    ...joinNetworks(service, name, context),
  ];
  warnOfUnused(service, path, scope);
  refuseTwoReleases(service, path, scope);
  const references = {
    secrets: fileReferences(scope, 'secrets', service),
    configs: fileReferences(scope, 'configs', service),
    dependsOn: dependencies(service, scope),
    ...volumeLabelsOf(scope, service),
  };
  const imageLabel = textOf(valueAt(service, 'image')) ?? image ?? '';
  const labels = { [STACK_LABEL]: scope.stack, [IMAGE_LABEL]: imageLabel };
  const container = { ...blank.task.container, labels: { [STACK_LABEL]: scope.stack } };
  const initial = { ...blank, labels, task: { ...blank.task, container } };
  const spec = buildSpec(initial, steps, keyPlace, scope.findings);
  return spec === undefined || image === undefined ? undefined : { spec, ...references, place: keyPlace };
}

function refuseTwoReleases(service: Mapping, path: string, { findings }: Scope): void {
  const steps = textOf(valueAt(service, 'deploy', 'x-canary', 'steps')) ?? '';
  const blueGreen = valueAt(service, 'deploy', 'x-blue-green', 'on');
  if (steps === '' || steps === 'none' || blueGreen === undefined || !isTrue(blueGreen)) return;
  const help =
    'remove one of them; a later file switches them off with x-canary: none or x-blue-green: false';
  findings.error(blueGreen.place, `${path}.deploy has both x-canary and x-blue-green`, help);
}

/**
 * Keys without effect in a swarm, with alternatives for the warning. An empty text means no warning, because the swarm
 * behaves like this anyway.
 */
export const NOT_IN_SWARM: Readonly<Record<string, string>> = {
  annotations: 'use labels',
  attach: 'view the output with skep service logs',
  cgroup: 'every task has its own control group',
  cgroup_parent: 'limit the service under deploy.resources',
  container_name:
    'tasks are named after their service: on a manager, skep logs and skep exec accept SERVICE.1',
  cpu_count: 'use deploy.resources.limits.cpus',
  cpu_percent: 'use deploy.resources.limits.cpus',
  cpu_rt_period: 'use deploy.resources.limits.cpus',
  cpu_rt_runtime: 'use deploy.resources.limits.cpus',
  credential_spec: 'it works only with Windows containers',
  develop: 'it works only with a single machine',
  domainname: 'use the full name in hostname',
  expose: '',
  external_links: 'join the network of the other service, and use its name',
  isolation: 'it works only with Windows containers',
  links: 'services in the same network find each other by name',
  mac_address: 'the cluster assigns the addresses',
  models: 'run the model as a service',
  platform: 'select nodes with the constraint node.platform.arch==x86_64',
  post_start: 'run the command from the entrypoint of the image',
  pre_stop: 'handle the stop signal in the application',
  profiles: '',
  provider: 'run the provider outside the cluster',
  pull_refresh_after: 'use pull_policy: always',
  runtime: 'Skep has only one runtime',
  storage_opt: 'mount a volume for large data',
  use_api_socket: 'mount the socket as a volume',
  volume_driver: 'set the driver of each volume below volumes',
  volumes_from: 'use the same volume in both services',
};
