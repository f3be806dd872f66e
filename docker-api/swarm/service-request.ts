import { UNCONFINED } from '../../lib/containers/seccomp-profile.ts';
import { DEFAULT_RESTART_POLICY, DEFAULT_UPDATE_POLICY } from '../../lib/defaults.ts';
import type { ContainerSpec, HealthCheck, LogDriver, SelinuxLabel } from '../../lib/domain/container-spec.ts';
import type {
  EndpointSpec,
  FileReference,
  FileReferences,
  GenericResource,
  NetworkAttachmentSpec,
  Placement,
  Resources,
  RestartPolicy,
  Service,
  ServiceMode,
  ServiceSpec,
  TaskSpec,
  UpdatePolicy,
} from '../../lib/domain/objects.ts';
import { invalidArgument, SkepError } from '../../lib/errors.ts';
import { basePlatforms } from '../../lib/images/platform.ts';
import { parseSpread } from '../../lib/placement/placement.ts';
import { isSameData } from '../../lib/same-data.ts';
import { forcedUpdateWarnings, withScheduledRestart } from '../../lib/schedules/schedule.ts';
import { blankServiceSpec } from '../../lib/services/blank-service.ts';
import { NO_HEALTH_CHECK } from '../../lib/services/health-check.ts';
import { withRestrictionsOf } from '../../lib/services/port-restrictions.ts';
import { isJob } from '../../lib/services/service-mode.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import { normalizeCapability } from '../../lib/specification/container-fields.ts';
import { listOr } from '../../lib/text/requirements.ts';
import { LOG_DRIVER_NAMES, logDriverNamed, logOptionNames } from '../../lib/validation/log-driver.ts';
import { withChanges } from '../../lib/with-changes.ts';
import { type Fields, fieldsOf } from '../json/fields.ts';
import { serviceSpecJson } from '../service-spec.ts';
import {
  countOf,
  durationOf,
  fieldPath,
  invalidField,
  partOf,
  ratioOf,
  type Warn,
  wordOf,
} from './field-values.ts';
import { withKeptSettings } from './kept-settings.ts';
import { mountOf } from './mount-request.ts';
import { asWritten, previousForm, withPreviousForm, writtenForm } from './written-form.ts';

const MODES = ['Replicated', 'Global', 'ReplicatedJob', 'GlobalJob'] as const;

function jobOf(job: Fields): ServiceMode {
  const maxConcurrent = countOf(job, 'MaxConcurrent') ?? 1;
  const replicas = countOf(job, 'TotalCompletions') ?? maxConcurrent;
  return { kind: 'replicated-job', replicas, ...(maxConcurrent === replicas ? {} : { maxConcurrent }) };
}

function modeOf(body: Fields): ServiceMode {
  const mode = body.fields('Mode');
  const modes = MODES.filter((name) => mode.has(name));
  if (modes.length > 1)
    throw invalidField(body, 'Mode', `a service can have only one mode, not ${modes.join(' and ')}`);
  switch (modes[0]) {
    case 'Global':
      return { kind: 'global' };
    case 'GlobalJob':
      return { kind: 'global-job' };
    case 'ReplicatedJob':
      return jobOf(mode.fields('ReplicatedJob'));
    default:
      return { kind: 'replicated', replicas: countOf(mode.fields('Replicated'), 'Replicas') ?? 1 };
  }
}

/** As in Docker, a policy without `Parallelism` has a parallelism of 0, which means all tasks at once. */
function policyOf(policy: Fields | undefined): UpdatePolicy {
  if (policy === undefined) return DEFAULT_UPDATE_POLICY;
  return {
    parallelism: countOf(policy, 'Parallelism') ?? 0,
    delayMs: durationOf(policy, 'Delay') ?? 0,
    failureAction: wordOf(policy, 'FailureAction', ['pause', 'continue', 'rollback'], 'pause'),
    monitorMs: durationOf(policy, 'Monitor') || DEFAULT_UPDATE_POLICY.monitorMs,
    maxFailureRatio: ratioOf(policy, 'MaxFailureRatio'),
    order: wordOf(policy, 'Order', ['stop-first', 'start-first'], 'stop-first'),
  };
}

function restartOf(policy: Fields): RestartPolicy {
  return {
    condition: wordOf(policy, 'Condition', ['none', 'on-failure', 'any'], 'any'),
    delayMs: durationOf(policy, 'Delay') ?? DEFAULT_RESTART_POLICY.delayMs,
    maxAttempts: countOf(policy, 'MaxAttempts') ?? 0,
    windowMs: durationOf(policy, 'Window') ?? 0,
  };
}

function genericOf(resource: Fields): GenericResource {
  const named = partOf(resource, 'NamedResourceSpec');
  if (named !== undefined) return { kind: named.text('Kind'), name: named.text('Value'), count: 1 };
  const counted = resource.fields('DiscreteResourceSpec');
  return { kind: counted.text('Kind'), count: countOf(counted, 'Value') ?? 0 };
}

/** A value of zero means not set, and so does -1 for `Pids`. */
function resourcesOf(resources: Fields): Resources {
  const items = resources.list('GenericResources').map(genericOf);
  const amounts = {
    nanoCpus: resources.number('NanoCPUs') ?? 0,
    memoryBytes: resources.number('MemoryBytes') ?? 0,
    pids: Math.max(resources.number('Pids') ?? 0, 0),
  };
  return {
    ...Object.fromEntries(Object.entries(amounts).filter(([, amount]) => amount !== 0)),
    ...(items.length === 0 ? {} : { generic: { items } }),
  };
}

/** Parses a spread preference. An invalid one only causes a warning, because Docker accepts any text here. */
function spreadOf(spread: Fields, warn: Warn): readonly string[] {
  const property = spread.text('SpreadDescriptor');
  if (property === '') return [];
  try {
    parseSpread(property);
    return [property];
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    warn(`${fieldPath(spread, 'SpreadDescriptor')}: no effect: ${thrown.message}`);
    return [];
  }
}

function platformsOf(body: Fields): readonly string[] {
  const listed = body.fields('TaskTemplate').fields('Placement').list('Platforms');
  return basePlatforms(listed.map((one) => ({ os: one.text('OS'), architecture: one.text('Architecture') })));
}

function placementOf(placement: Fields, warn: Warn): Placement {
  const preferences = placement.list('Preferences');
  const spread = preferences.flatMap((preference) => spreadOf(preference.fields('Spread'), warn));
  return {
    constraints: placement.texts('Constraints'),
    maxReplicasPerNode: countOf(placement, 'MaxReplicas') ?? 0,
    ...(spread.length === 0 ? {} : { preferences: { spread } }),
  };
}

function attachmentOf(network: Fields, warn: Warn): NetworkAttachmentSpec {
  if (Object.keys(network.textMap('DriverOpts')).length > 0) {
    warn(`${fieldPath(network, 'DriverOpts')}: no effect: services have no driver options for networks`);
  }
  return { target: network.text('Target'), aliases: network.texts('Aliases') };
}

function endpointOf(endpoint: Fields): EndpointSpec {
  return {
    mode: wordOf(endpoint, 'Mode', ['vip', 'dnsrr'], 'vip'),
    ports: endpoint.list('Ports').map((port) => ({
      protocol: wordOf(port, 'Protocol', ['tcp', 'udp', 'sctp'], 'tcp'),
      targetPort: countOf(port, 'TargetPort') ?? 0,
      publishedPort: countOf(port, 'PublishedPort') ?? 0,
      publishMode: wordOf(port, 'PublishMode', ['ingress', 'host'], 'ingress'),
    })),
  };
}

function taskOf(body: Fields, blank: TaskSpec, warn: Warn): TaskSpec {
  if (!body.has('TaskTemplate')) throw invalidField(body, 'TaskTemplate', 'the value is missing');
  const task = body.fields('TaskTemplate');
  for (const kind of ['PluginSpec', 'NetworkAttachmentSpec']) {
    if (task.has(kind)) throw invalidField(task, kind, 'services can only run containers');
  }
  wordOf(task, 'Runtime', ['container'], 'container');
  const resources = task.fields('Resources');
  // Clients before API 1.25 put `Networks` at the top level, not in `TaskTemplate`.
  const taskNetworks = task.list('Networks');
  const networks = taskNetworks.length > 0 ? taskNetworks : body.list('Networks');
  return {
    ...blank,
    container: containerOf(task, mainContainerOf(blank), warn),
    limits: resourcesOf(resources.fields('Limits')),
    reservations: resourcesOf(resources.fields('Reservations')),
    restart: restartOf(task.fields('RestartPolicy')),
    placement: placementOf(task.fields('Placement'), warn),
    networks: networks.map((network) => attachmentOf(network, warn)),
    forceUpdate: countOf(task, 'ForceUpdate') ?? 0,
  };
}

export interface ParsedService {
  readonly spec: ServiceSpec;
  /** Records how the client wrote the specification: see written-form.ts. */
  readonly writtenForm: string;
  /** Absent if the client has none, or only sends back what it was shown. */
  readonly statedPlatforms?: { readonly items: readonly string[] };
  readonly warnings: readonly string[];
}

function specOf(body: Fields, warn: Warn): ServiceSpec {
  const blank = blankServiceSpec(body.text('Name'), modeOf(body), '');
  return {
    ...blank,
    labels: body.textMap('Labels'),
    task: taskOf(body, blank.task, warn),
    update: policyOf(partOf(body, 'UpdateConfig')),
    rollback: policyOf(partOf(body, 'RollbackConfig')),
    endpoint: endpointOf(body.fields('EndpointSpec')),
  };
}

function formOf(body: Fields, spec: ServiceSpec): string {
  return writtenForm(Object.fromEntries(body.entries()), serviceSpecJson(spec));
}

/** Parses the body for a new service: a ServiceSpec of API 1.24 to 1.47. Throws INVALID_ARGUMENT. */
export function parseService(body: Fields): ParsedService {
  const warnings: string[] = [];
  const spec = specOf(body, (sentence) => warnings.push(sentence));
  const items = platformsOf(body);
  return {
    spec,
    writtenForm: formOf(body, spec),
    warnings,
    ...(items.length > 0 && { statedPlatforms: { items } }),
  };
}

/** Drops the pinned image ID if the image name changed, so the name is resolved again. */
function withoutStalePin(spec: ServiceSpec, before: ServiceSpec): ServiceSpec {
  const container = mainContainerOf(spec.task);
  if (container.image === mainContainerOf(before.task).image) return spec;
  const { imageId: _stale, ...rest } = container;
  return { ...spec, task: { ...spec.task, container: rest } };
}

/**
 * Handles `docker stack deploy`, which ignores Skep's keys and sends Docker's defaults for the settings that they imply.
 * Throws INVALID_ARGUMENT if that would turn a scheduled job into a service that always runs.
 */
function withImpliedSettings(body: Fields, spec: ServiceSpec, current: ServiceSpec): ServiceSpec {
  if (spec.schedule !== undefined && !isJob(spec.mode)) {
    throw invalidArgument(`service "${current.name}" has a schedule, and must stay a job`, {
      help: 'docker ignores x-schedule: deploy the file with skep stack deploy',
    });
  }
  const hasOrder = body.fields('UpdateConfig').text('Order') !== '';
  if (spec.release === undefined || hasOrder) return spec;
  return { ...spec, update: { ...spec.update, order: current.update.order } };
}

/** Keeps the preferences with a maximum skew, which Docker's clients do not see beside the others. */
function withBoundsOf({ task: { placement: current } }: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const bounds = current.preferences?.bounds;
  if (bounds === undefined) return spec;
  const { placement } = spec.task;
  const preferences = { spread: placement.preferences?.spread ?? [], bounds };
  return { ...spec, task: { ...spec.task, placement: { ...placement, preferences } } };
}

/**
 * Parses an update, in which the client sends back the whole specification that it received. Fields that Docker does
 * not have keep their values, and earlier warnings are not repeated. Throws INVALID_ARGUMENT.
 */
export function parseServiceUpdate(
  body: Fields,
  { spec: current, writtenForm: form }: Pick<Service, 'spec' | 'writtenForm'>,
): ParsedService {
  const { spec: wanted, warnings, statedPlatforms } = parseService(body);
  const shown = parseService(fieldsOf(asWritten(serviceSpecJson(current), form, true)));
  const merged = withImpliedSettings(
    body,
    withBoundsOf(current, withChanges(current, shown.spec, wanted, { isView: true })),
    current,
  );
  const changed = withoutStalePin(withRestrictionsOf(current, merged), current);
  const hasNewCondition = changed.task.restart.condition !== current.task.restart.condition;
  const written = hasNewCondition ? changed : withScheduledRestart(current, changed);
  const spec = withKeptSettings(current, written);
  const { image } = mainContainerOf(spec.task);
  // A client that has looked up a new image sends its digest.
  const isLookedUp = image !== mainContainerOf(current.task).image && image.includes('@');
  const isStated =
    (isLookedUp && statedPlatforms !== undefined) || !isSameData(statedPlatforms, shown.statedPlatforms);
  return {
    spec,
    ...(isStated && { statedPlatforms: statedPlatforms ?? { items: [] } }),
    // Kept parts are no defaults to hide: a client that did not see them would remove them with its next update.
    writtenForm: withPreviousForm(
      formOf(body, written),
      isSameData(spec, current) ? previousForm(form) : form,
    ),
    warnings: [
      ...warnings.filter((sentence) => !shown.warnings.includes(sentence)),
      ...forcedUpdateWarnings(current, spec),
    ],
  };
}

const READABLE_BY_ALL = 0o444;

/** The image's health check is not known here, so timing options without a `Test` have no effect. */
export function healthOf(health: Fields | undefined, warn: Warn): HealthCheck | undefined {
  if (health === undefined) return undefined;
  const test = health.texts('Test');
  const times = {
    intervalMs: durationOf(health, 'Interval') || NO_HEALTH_CHECK.intervalMs,
    timeoutMs: durationOf(health, 'Timeout') || NO_HEALTH_CHECK.timeoutMs,
    retries: countOf(health, 'Retries') || NO_HEALTH_CHECK.retries,
    startPeriodMs: durationOf(health, 'StartPeriod') ?? 0,
    startIntervalMs: durationOf(health, 'StartInterval') || NO_HEALTH_CHECK.startIntervalMs,
  };
  if (test.length > 0) return { test, ...times };
  const isTimed = ['Interval', 'Timeout', 'Retries', 'StartPeriod', 'StartInterval'].some((name) =>
    health.number(name),
  );
  if (isTimed)
    warn(`${health.path}: no effect: set Test too, to change the timing of the image's health check`);
  return undefined;
}

function seccompOf(privileges: Fields | undefined): string | undefined {
  const seccomp = privileges && partOf(privileges, 'Seccomp');
  if (seccomp === undefined) return undefined;
  const mode = wordOf(seccomp, 'Mode', ['default', 'unconfined', 'custom'], 'default');
  if (mode === 'default') return undefined;
  return mode === 'unconfined' ? UNCONFINED : Buffer.from(seccomp.text('Profile'), 'base64').toString();
}

function apparmorOf(privileges: Fields | undefined): string | undefined {
  const appArmor = privileges && partOf(privileges, 'AppArmor');
  const mode = appArmor && wordOf(appArmor, 'Mode', ['default', 'disabled'], 'default');
  return mode === 'disabled' ? UNCONFINED : undefined;
}

function selinuxOf(privileges: Fields | undefined): SelinuxLabel | undefined {
  const context = privileges && partOf(privileges, 'SELinuxContext');
  if (context === undefined) return undefined;
  if (context.flag('Disable')) return { disabled: true };
  const fields = {
    user: context.text('User'),
    role: context.text('Role'),
    type: context.text('Type'),
    level: context.text('Level'),
  };
  const parts = Object.entries(fields).filter(([, value]) => value !== '');
  return parts.length === 0 ? undefined : Object.fromEntries(parts);
}

function requireLinuxPrivileges(privileges: Fields | undefined): void {
  if (privileges?.has('CredentialSpec')) {
    throw invalidField(privileges, 'CredentialSpec', 'it works only with Windows containers');
  }
}

/** Parses a reference to a secret or config. Prefers its name to its ID, because an ID would pin one version. */
function referenceOf(kind: 'Secret' | 'Config', reference: Fields): FileReference {
  if (reference.has('Runtime')) {
    throw invalidField(reference, 'Runtime', 'credential specs work only with Windows containers');
  }
  const name = reference.text(`${kind}Name`) || reference.text(`${kind}ID`);
  const file = reference.fields('File');
  return {
    name,
    target: file.text('Name') || name,
    uid: file.text('UID') || '0',
    gid: file.text('GID') || '0',
    mode: countOf(file, 'Mode') ?? READABLE_BY_ALL,
  };
}

function referencesOf(kind: 'Secret' | 'Config', container: Fields): FileReferences | undefined {
  const items = container.list(`${kind}s`).map((reference) => referenceOf(kind, reference));
  return items.length === 0 ? undefined : { items };
}

function logDriverOf(driver: Fields, warn: Warn): LogDriver | undefined {
  const driverOptions = Object.entries(driver.textMap('Options'));
  const driverName = driver.text('Name');
  if (driverName === '' && driverOptions.length === 0) return undefined;
  const name = logDriverNamed(driverName || 'json-file');
  const names = logOptionNames(name);
  if (names === undefined) {
    warn(
      `${fieldPath(driver, 'Name')}: unknown log driver "${name}": the node stores the logs; use ${listOr(LOG_DRIVER_NAMES)}`,
    );
    return undefined;
  }
  for (const [key] of driverOptions) {
    if (!names.includes(key))
      warn(`${fieldPath(driver, 'Options')}: the option "${key}" has no effect with the log driver ${name}`);
  }
  const options = Object.fromEntries(driverOptions.filter(([key]) => names.includes(key)));
  return driverName === '' && Object.keys(options).length === 0 ? undefined : { name, options };
}

/** Returns the NAME=value entries. A bare name, which in Docker unsets a variable, is dropped with a warning. */
function environmentOf(container: Fields, warn: Warn): readonly string[] {
  const isSet = (line: string): boolean => line.includes('=');
  const env = container.texts('Env');
  for (const line of env)
    if (!isSet(line)) warn(`${fieldPath(container, 'Env')}: "${line}" has no value and no effect`);
  return env.filter(isSet);
}

type Optional = Pick<
  ContainerSpec,
  | 'workdir'
  | 'user'
  | 'hostname'
  | 'stopSignal'
  | 'health'
  | 'oomScoreAdj'
  | 'noNewPrivileges'
  | 'seccompProfile'
  | 'apparmorProfile'
  | 'selinux'
  | 'openStdin'
  | 'logDriver'
  | 'secrets'
  | 'configs'
>;

function optionalFields(task: Fields, container: Fields, warn: Warn): Optional {
  const privileges = partOf(container, 'Privileges');
  requireLinuxPrivileges(privileges);
  const fields = {
    workdir: container.text('Dir') || undefined,
    user: container.text('User') || undefined,
    hostname: container.text('Hostname') || undefined,
    stopSignal: container.text('StopSignal') || undefined,
    health: healthOf(partOf(container, 'Healthcheck'), warn),
    oomScoreAdj: container.number('OomScoreAdj') || undefined,
    noNewPrivileges: privileges?.flag('NoNewPrivileges') || undefined,
    seccompProfile: seccompOf(privileges),
    apparmorProfile: apparmorOf(privileges),
    selinux: selinuxOf(privileges),
    openStdin: container.flag('OpenStdin') || undefined,
    logDriver: logDriverOf(task.fields('LogDriver'), warn),
    secrets: referencesOf('Secret', container),
    configs: referencesOf('Config', container),
  };
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

/** Returns the container of a task, based on `blank`. Throws INVALID_ARGUMENT. */
function containerOf(task: Fields, blank: ContainerSpec, warn: Warn): ContainerSpec {
  if (!task.has('ContainerSpec')) throw invalidField(task, 'ContainerSpec', 'the value is missing');
  const container = task.fields('ContainerSpec');
  wordOf(container, 'Isolation', ['default'], 'default');
  const dns = container.fields('DNSConfig');
  return {
    ...blank,
    image: container.text('Image'),
    labels: container.textMap('Labels'),
    command: container.texts('Command'),
    args: container.texts('Args'),
    env: environmentOf(container, warn),
    groups: container.texts('Groups'),
    stopGracePeriodMs: durationOf(container, 'StopGracePeriod') ?? blank.stopGracePeriodMs,
    init: container.flag('Init'),
    tty: container.flag('TTY'),
    readOnlyRoot: container.flag('ReadOnly'),
    mounts: container.list('Mounts').map((mount) => mountOf(mount, warn)),
    hosts: container.texts('Hosts'),
    dns: dns.texts('Nameservers'),
    dnsSearch: dns.texts('Search'),
    dnsOptions: dns.texts('Options'),
    sysctls: container.textMap('Sysctls'),
    capabilityAdd: container.texts('CapabilityAdd').map(normalizeCapability),
    capabilityDrop: container.texts('CapabilityDrop').map(normalizeCapability),
    ulimits: container.list('Ulimits').map((limit) => ({
      name: limit.text('Name'),
      soft: limit.number('Soft') ?? 0,
      hard: limit.number('Hard') ?? 0,
    })),
    ...optionalFields(task, container, warn),
  };
}
