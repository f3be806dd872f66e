import { encodedSizeBound } from '../cluster/change-budget.ts';
import type {
  Dependency,
  EndpointSpec,
  GenericResources,
  Placement,
  Resources,
  ServiceMode,
  ServiceSpec,
  TaskSpec,
  UpdatePolicy,
} from '../domain/objects.ts';
import { affinitiesOf, parseConstraint, parseSpread } from '../placement/placement.ts';
import { maxReplicasOf } from '../services/autoscale.ts';
import { parseMinAvailable } from '../services/disruption-budget.ts';
import { isGenericWord, MAX_GENERIC_RESOURCES } from '../services/generic-resource.ts';
import { isJob, isPerNode } from '../services/service-mode.ts';
import { mainReservations } from '../services/sidecars.ts';
import { DNS_NAME_HELP, isHostname, requireLabels, requireName } from '../text/names.ts';
import {
  invalid,
  quote,
  requireDuration,
  requireInteger,
  requireOneOf,
  requirePresent,
  requireShortList,
} from '../text/requirements.ts';
import { validateAutoscale } from './autoscale.ts';
import { validateContainerSpec } from './container-spec.ts';
import { validateControlGroup } from './control-group.ts';
import { validateIngress } from './ingress.ts';
import { validatePortAccess } from './port-access.ts';
import { validateRelease } from './release.ts';
import { validateDeployCommands, validateSchedule } from './schedule.ts';

export const MIN_NANO_CPUS = 1_000_000;
/** The least memory that a container can run with: 4 MiB. */
export const MIN_MEMORY_BYTES = 4 * 1_024 * 1_024;
/** Prevents a typo from filling the store with tasks. */
export const MAX_REPLICAS = 100_000;
/** The highest priority; the lowest is its negative. */
const MAX_PRIORITY = 1_000;
/** The most published ports per service that the firewall rules are designed for. */
const MAX_PORTS = 1_000;
/** A service, its previous specification and a task must fit in one log entry of 1 MiB. */
const MAX_SPEC_BYTES = 160 * 1_024;
const PORT_POLICIES = ['spread', 'source-hash', 'prefer-local', 'local-only'] as const;
const MAX_COUNT = 2 ** 32 - 1;

function validateMode(subject: string, mode: ServiceMode): void {
  requireOneOf(subject, 'mode', mode.kind, ['replicated', 'global', 'replicated-job', 'global-job']);
  if (mode.kind === 'replicated' || mode.kind === 'replicated-job') {
    requirePresent(subject, 'the number of replicas', mode.replicas);
    requireInteger(subject, 'replicas', mode.replicas, { min: 0, max: MAX_REPLICAS });
  }
  if (mode.kind === 'replicated-job' && mode.maxConcurrent !== undefined) {
    requireInteger(subject, 'max-concurrent', mode.maxConcurrent, { min: 1, max: MAX_REPLICAS });
  }
}

export function validateResources(subject: string, kind: 'limit' | 'reserve', resources: Resources): void {
  const { nanoCpus, memoryBytes, pids, generic } = resources;
  const maximum = Number.MAX_SAFE_INTEGER;
  if (nanoCpus !== undefined) {
    if (nanoCpus < MIN_NANO_CPUS) {
      throw invalid(subject, `${kind}-cpu must be at least 0.001 CPUs, not ${nanoCpus / 1e9}`);
    }
    requireInteger(subject, `${kind}-cpu (in billionths)`, nanoCpus, { min: MIN_NANO_CPUS, max: maximum });
  }
  if (memoryBytes !== undefined) {
    if (memoryBytes < MIN_MEMORY_BYTES) {
      throw invalid(subject, `${kind}-memory must be at least 4 MiB, not ${memoryBytes} bytes`);
    }
    requireInteger(subject, `${kind}-memory`, memoryBytes, { min: MIN_MEMORY_BYTES, max: maximum });
  }
  if (pids !== undefined) {
    if (kind === 'reserve') throw invalid(subject, 'pids can only be limited, not reserved');
    requireInteger(subject, 'limit-pids', pids, { min: 1, max: MAX_COUNT });
  }
  if (generic !== undefined) {
    if (kind === 'limit') throw invalid(subject, 'generic resources can only be reserved, not limited');
    validateGenericReservation(subject, generic);
  }
}

function requireLimitsCoverReservations(subject: string, limits: Resources, reservations: Resources): void {
  if ((limits.nanoCpus ?? Number.POSITIVE_INFINITY) < (reservations.nanoCpus ?? 0)) {
    throw invalid(subject, 'limit-cpu is less than reserve-cpu');
  }
  if ((limits.memoryBytes ?? Number.POSITIVE_INFINITY) < (reservations.memoryBytes ?? 0)) {
    throw invalid(subject, 'limit-memory is less than reserve-memory');
  }
}

function validateTask(subject: string, task: TaskSpec, mode: ServiceMode): void {
  for (const part of ['container', 'limits', 'reservations', 'restart', 'placement'] as const) {
    requirePresent(subject, `the part "${part}" of the task`, task[part]);
  }
  validateContainerSpec(subject, task.container);
  validateResources(subject, 'limit', task.limits);
  validateResources(subject, 'reserve', task.reservations);
  requireLimitsCoverReservations(subject, task.limits, mainReservations(task));
  if (task.container.controlGroup !== undefined) {
    if (task.container.controlGroup.deviceWeights !== undefined)
      throw invalid(subject, 'blkio-weight-device works only with single containers', 'use skep run');
    validateControlGroup(subject, task.container.controlGroup, task.limits);
  }
  requireOneOf(subject, 'restart-condition', task.restart.condition, ['none', 'on-failure', 'any']);
  requireDuration(subject, 'restart-delay', task.restart.delayMs);
  requireInteger(subject, 'restart-max-attempts', task.restart.maxAttempts, { min: 0, max: MAX_COUNT });
  requireDuration(subject, 'restart-window', task.restart.windowMs);
  validatePlacement(subject, task.placement, mode);
  validateNetworks(subject, task);
  validateSidecars(subject, task);
  requireDuration(subject, 'drain', task.drainMs);
  requireInteger(subject, 'force-update', task.forceUpdate, { min: 0, max: MAX_COUNT });
}

export const MAX_SIDECARS = 16;
const SIDECAR_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$/;

function validateSidecars(subject: string, { sidecars }: TaskSpec): void {
  const items = sidecars?.items ?? [];
  if (items.length > MAX_SIDECARS)
    throw invalid(subject, `${items.length} sidecars, more than the ${MAX_SIDECARS} allowed`);
  for (const [index, { name, container, limits, reservations = {} }] of items.entries()) {
    const sidecarSubject = `${subject}, sidecar ${quote(name)}`;
    if (!SIDECAR_NAME.test(name))
      throw invalid(sidecarSubject, 'the name must consist of letters, digits, _, . and -');
    if (items.findIndex((other) => other.name === name) < index)
      throw invalid(sidecarSubject, 'the name is used twice');
    requirePresent(sidecarSubject, 'the part "container"', container);
    requirePresent(sidecarSubject, 'the part "limits"', limits);
    validateContainerSpec(sidecarSubject, container);
    validateResources(sidecarSubject, 'limit', limits);
    validateResources(sidecarSubject, 'reserve', reservations);
    requireLimitsCoverReservations(sidecarSubject, limits, reservations);
    if (container.controlGroup !== undefined)
      validateControlGroup(sidecarSubject, container.controlGroup, limits);
    if ((container.secrets ?? container.configs) !== undefined)
      throw invalid(
        sidecarSubject,
        'a sidecar cannot have its own secrets or configs',
        'add them to the service',
      );
  }
}

function validateNetworks(subject: string, task: TaskSpec): void {
  requireShortList(subject, 'networks', task.networks);
  const targets = new Set<string>();
  for (const { target, aliases } of task.networks) {
    if (!target) throw invalid(subject, 'a network attachment has no network name');
    if (targets.has(target)) throw invalid(subject, `the network ${quote(target)} is attached twice`);
    targets.add(target);
    requireShortList(subject, 'network aliases', aliases);
    for (const alias of aliases) {
      if (!isHostname(alias))
        throw invalid(subject, `network alias ${quote(alias)} is not a DNS name`, DNS_NAME_HELP);
    }
  }
}

function validatePolicy(subject: string, name: 'update' | 'rollback', policy: UpdatePolicy): void {
  const actions = name === 'update' ? ['pause', 'continue', 'rollback'] : ['pause', 'continue'];
  requireInteger(subject, `${name}-parallelism`, policy.parallelism, { min: 0, max: MAX_COUNT });
  requireDuration(subject, `${name}-delay`, policy.delayMs);
  requireDuration(subject, `${name}-monitor`, policy.monitorMs);
  if (policy.deadlineMs !== undefined) requireDuration(subject, `${name}-deadline`, policy.deadlineMs);
  requireOneOf(subject, `${name}-failure-action`, policy.failureAction, actions);
  requireOneOf(subject, `${name}-order`, policy.order, ['stop-first', 'start-first']);
  if (!(policy.maxFailureRatio >= 0 && policy.maxFailureRatio <= 1)) {
    throw invalid(
      subject,
      `${name}-max-failure-ratio must be between 0 and 1, not ${policy.maxFailureRatio}`,
    );
  }
}

function validateEndpoint(subject: string, endpoint: EndpointSpec): void {
  requireOneOf(subject, 'endpoint-mode', endpoint.mode, ['vip', 'dnsrr']);
  if (endpoint.ports.length > MAX_PORTS)
    throw invalid(subject, `${endpoint.ports.length} published ports, more than the ${MAX_PORTS} allowed`);
  const seen = new Set<string>();
  for (const port of endpoint.ports) {
    requireOneOf(subject, 'port protocol', port.protocol, ['tcp', 'udp', 'sctp']);
    requireOneOf(subject, 'publish mode', port.publishMode, ['ingress', 'host']);
    if (port.policy !== undefined) {
      requireOneOf(subject, 'port policy', port.policy, PORT_POLICIES);
      if (port.publishMode === 'host') {
        const help = 'a port in host mode leads only to the task on its node';
        throw invalid(subject, `port ${port.targetPort} in host mode does not support a policy`, help);
      }
    }
    requireInteger(subject, 'target port', port.targetPort, { min: 1, max: 65_535 });
    if (port.publishedPort !== 0) {
      requireInteger(subject, 'published port', port.publishedPort, { min: 1, max: 65_535 });
    }
    if (endpoint.mode === 'dnsrr' && port.publishMode === 'ingress') {
      const help = 'publish it with mode=host, or use endpoint-mode vip';
      throw invalid(subject, `port ${port.targetPort} in ingress mode needs endpoint-mode vip`, help);
    }
    const shown = `${port.publishedPort || port.targetPort}/${port.protocol}`;
    const key = port.publishedPort === 0 ? `${port.publishMode} ${shown}` : shown;
    if (seen.has(key)) {
      const isRestricted = endpoint.ports.some(({ access }) => access !== undefined);
      const help = 'a number can have several host addresses only with the same target and allowed clients';
      throw invalid(subject, `port ${shown} is published twice`, isRestricted ? help : undefined);
    }
    seen.add(key);
  }
  validatePortAccess(subject, endpoint.ports);
}

function validateDependencies(subject: string, items: readonly Dependency[]): void {
  requireShortList(subject, 'dependencies', items);
  const names = new Set<string>();
  for (const { service, condition } of items) {
    requireName('service', service);
    requireOneOf(subject, `condition of ${quote(service)}`, condition, ['started', 'healthy', 'completed']);
    if (names.has(service.toLowerCase())) throw invalid(subject, `duplicate dependency on ${quote(service)}`);
    names.add(service.toLowerCase());
  }
}

/** Validates a service specification without looking at other objects. Throws INVALID_ARGUMENT. */
export function validateServiceSpec(spec: ServiceSpec): void {
  requireName('service', spec.name);
  const subject = `service ${quote(spec.name)}`;
  for (const part of ['mode', 'task', 'update', 'rollback', 'endpoint'] as const) {
    requirePresent(subject, `the part "${part}" of the specification`, spec[part]);
  }
  const bytes = encodedSizeBound(spec);
  if (bytes > MAX_SPEC_BYTES) {
    throw invalid(subject, `the specification has ${bytes} bytes, more than the ${MAX_SPEC_BYTES} allowed`);
  }
  requireLabels(subject, 'labels', spec.labels);
  validateMode(subject, spec.mode);
  validateTask(subject, spec.task, spec.mode);
  if (spec.priority !== undefined) {
    requireInteger(subject, 'priority', spec.priority, { min: -MAX_PRIORITY, max: MAX_PRIORITY });
  }
  validatePolicy(subject, 'update', spec.update);
  validatePolicy(subject, 'rollback', spec.rollback);
  validateEndpoint(subject, spec.endpoint);
  validateIngress(subject, spec);
  validateSchedule(subject, spec);
  validateAutoscale(subject, spec, MAX_REPLICAS);
  validateDeployCommands(subject, spec);
  validateDependencies(subject, spec.dependsOn?.items ?? []);
  validateFixedAddresses(subject, spec);
  validateAvailability(subject, spec);
  validateRelease(subject, spec);
}

/** Validates generic reservations. As in Docker, a service reserves counts, not names. Throws INVALID_ARGUMENT. */
export function validateGenericReservation(subject: string, { items }: GenericResources): void {
  if (items.length > MAX_GENERIC_RESOURCES) {
    throw invalid(
      subject,
      `${items.length} generic resources, more than the ${MAX_GENERIC_RESOURCES} allowed`,
    );
  }
  const kinds = new Set<string>();
  for (const { kind, name, count } of items) {
    if (!isGenericWord(kind)) {
      const help = 'use letters, digits, ".", "_" and "-", for example GPU';
      throw invalid(subject, `invalid generic resource name ${quote(kind)}`, help);
    }
    if (name !== undefined) {
      throw invalid(
        subject,
        `generic resource ${quote(`${kind}=${name}`)}: a service can only reserve a count, not a name`,
        `for example: ${kind}=1`,
      );
    }
    if (kinds.has(kind)) throw invalid(subject, `generic resource ${quote(kind)} is given twice`);
    kinds.add(kind);
    requireInteger(subject, `generic resource ${quote(kind)}`, count, { min: 1, max: 1_000_000_000 });
  }
}

/**
 * Checks whether the tasks of a service can have fixed addresses; whether the networks contain them is checked
 * elsewhere. Throws INVALID_ARGUMENT.
 */
function validateFixedAddresses(subject: string, spec: ServiceSpec): void {
  const { networks } = spec.task;
  const fixed = networks.flatMap(({ address, address6 }) => address ?? address6 ?? [])[0];
  if (fixed !== undefined) {
    const problem = `the fixed address ${fixed} needs a service with a single task`;
    const { mode } = spec;
    if (maxReplicasOf(spec) > 1) {
      const actual =
        'replicas' in mode ? `this service has ${maxReplicasOf(spec)} replicas` : 'this service is global';
      throw invalid(subject, `${problem}, and ${actual}`, 'a fixed vip works with any number of tasks');
    }
    const policy = (['update', 'rollback'] as const).find((name) => spec[name].order === 'start-first');
    if (policy !== undefined) {
      const help = `use --${policy}-order stop-first`;
      throw invalid(subject, `${problem}, and start-first briefly runs two tasks`, help);
    }
  }
  const vip = networks.flatMap((network) => network.vip ?? network.vip6 ?? [])[0];
  if (vip !== undefined && spec.endpoint.mode !== 'vip') {
    throw invalid(subject, `the virtual address ${vip} needs endpoint-mode vip, not ${spec.endpoint.mode}`);
  }
}

/** Validates the options for stopping and moving tasks. Throws INVALID_ARGUMENT. */
function validateAvailability(subject: string, spec: ServiceSpec): void {
  const { minAvailable, rebalance, onPartition, updateGroup, mode } = spec;
  const [option] = [
    ...(minAvailable === undefined ? [] : ['min-available']),
    ...(rebalance === undefined ? [] : ['rebalance']),
    ...(onPartition === undefined ? [] : ['on-partition']),
    ...(updateGroup === undefined ? [] : ['update-group']),
  ];
  if (isJob(mode) && option !== undefined) throw invalid(subject, `${option} cannot be used with jobs`);
  if (updateGroup !== undefined) requireName('update group', updateGroup);
  if (updateGroup !== undefined && spec.release !== undefined)
    throw invalid(
      subject,
      `update-group cannot be used with ${spec.release.kind} updates`,
      'remove one of them',
    );
  if (minAvailable !== undefined && parseMinAvailable(minAvailable) === undefined) {
    const help = 'use a number of tasks such as 2, or a percentage such as 50%';
    throw invalid(subject, `invalid min-available ${quote(minAvailable)}`, help);
  }
  if (rebalance !== undefined) {
    requireOneOf(subject, 'rebalance', rebalance, ['auto', 'off']);
    if (rebalance === 'auto' && isPerNode(mode)) {
      throw invalid(
        subject,
        'rebalance can only be used with replicated services: a global service runs a task on every node',
      );
    }
  }
  if (onPartition === undefined) return;
  requireOneOf(subject, 'on-partition', onPartition.action, ['replace', 'wait', 'keep']);
  if (onPartition.action !== 'wait') return;
  requirePresent(subject, 'the duration of on-partition wait', onPartition.waitMs);
  requireDuration(subject, 'on-partition wait', onPartition.waitMs ?? 0);
}

/** Affinities are limited, because the scheduler evaluates each of them for every group of tasks. */
const MAX_AFFINITIES = 16;

function validatePlacement(subject: string, placement: Placement, mode: ServiceMode): void {
  const { constraints, maxReplicasPerNode, preferences, strategy } = placement;
  requireShortList(subject, 'constraints', constraints);
  for (const constraint of constraints) parseConstraint(constraint);
  requireShortList(subject, 'placement preferences', preferences?.spread ?? []);
  for (const property of preferences?.spread ?? []) parseSpread(property);
  const bounds = preferences?.bounds?.items ?? [];
  if (bounds.length > MAX_AFFINITIES) {
    throw invalid(
      subject,
      `${bounds.length} preferences with max-skew, more than the ${MAX_AFFINITIES} allowed`,
    );
  }
  for (const { property, maxSkew } of bounds) {
    parseSpread(property);
    requireInteger(subject, 'max-skew', maxSkew, { min: 1, max: MAX_COUNT });
  }
  validateAffinities(subject, placement);
  if (strategy !== undefined) requireOneOf(subject, 'placement-strategy', strategy, ['spread', 'binpack']);
  requireInteger(subject, 'replicas-max-per-node', maxReplicasPerNode, { min: 0, max: MAX_COUNT });
  if (isPerNode(mode) && maxReplicasPerNode > 0) {
    throw invalid(subject, 'replicas-max-per-node can only be used with replicated or replicated-job mode');
  }
}

function validateAffinities(subject: string, placement: Placement): void {
  const { near, apart } = affinitiesOf(placement);
  const count = near.length + apart.length;
  if (count > MAX_AFFINITIES) {
    throw invalid(subject, `${count} affinities, more than the ${MAX_AFFINITIES} allowed`);
  }
  for (const { text, services, per, isSoft } of near) {
    const opposite = apart.find(
      (other) =>
        other.services === services && other.per?.key === per?.key && other.per?.label === per?.label,
    );
    if (opposite === undefined || isSoft || opposite.isSoft) continue;
    throw invalid(
      subject,
      `affinity ${quote(text)} and anti-affinity ${quote(opposite.text)} exclude each other`,
    );
  }
}
