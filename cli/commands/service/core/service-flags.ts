import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import type { ServiceMode, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { withScheduledRestart } from '../../../../lib/schedules/schedule.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import {
  containerFields,
  logDriver,
  logOptions,
  processFields,
} from '../../../../lib/specification/container-fields.ts';
import { environment, environmentFiles } from '../../../../lib/specification/environment.ts';
import { healthFields } from '../../../../lib/specification/health-fields.ts';
import type { Inputs } from '../../../../lib/specification/inputs.ts';
import { CONTAINER_OF_SERVICE, serviceFields } from '../../../../lib/specification/service-fields.ts';
import { type Flags, flagName, textFlag } from '../../../flag-values.ts';
import {
  CONTROL_GROUP_FLAGS,
  containerFlags,
  cpuSharesFlag,
  DEVICE_FLAGS,
  HEALTH_FLAGS,
  namespaceFlags,
  WINDOWS_ONLY,
} from '../../../specification/container-flags.ts';
import {
  applyFlags,
  checkContainerFlags,
  checkJoinedNamespaces,
  commandFlag,
  type Flag,
  flagsOf,
  itemsFlag,
  onOffFlag,
  repeatedFlag,
  switchFlag,
  valueFlag,
} from '../../../specification/flag.ts';
import { type SkepCommand, UsageError } from '../../../usage.ts';
import { addFlags, addGpusOption, addRefusedOptions } from '../../options.ts';
import { RELEASES } from './release-flags.ts';
import { DEPLOY_COMMANDS, SCHEDULE } from './schedule-flags.ts';

type ServiceFlags = readonly Flag<ServiceSpec>[];

function ofContainer(...rows: readonly Flag<ContainerSpec>[]): ServiceFlags {
  return flagsOf(CONTAINER_OF_SERVICE, rows);
}

const { ingress } = serviceFields;

const DOMAINS: ServiceFlags = [
  itemsFlag(
    '--domain <host[/path][:port]>',
    'domain for web requests: shop.example.com/api:8080, optionally with strip-path',
    ingress.domains,
  ),
  itemsFlag('--domain-redirect <host>', 'domain that only redirects to the first one', ingress.redirects),
  onOffFlag('--domain-http', 'Serve plain HTTP instead of redirecting to HTTPS', ingress.plainHttp),
  itemsFlag(
    '--domain-auth <name:password>',
    'user who can open the domains, with a password or an htpasswd hash',
    ingress.users,
  ),
  itemsFlag(
    '--domain-allow <block>',
    'block of addresses that can open the domains: 10.0.0.0/8',
    ingress.allowed,
  ),
  valueFlag(
    '--domain-rate <rate>',
    'Maximum requests of one client address: 100/s or 30/m (0 = unlimited)',
    ingress.rate,
  ),
  valueFlag(
    '--domain-sticky [cookie|true|false]',
    'Use a cookie to send each client to the same task',
    ingress.sticky,
  ),
  valueFlag(
    '--domain-timeout <duration>',
    'Maximum time for a task to start its response (default 1m)',
    ingress.timeout,
  ),
  itemsFlag('--domain-header <name:value>', 'header for all responses: "Name: value"', ingress.headers),
];

/** Flags with a list of values. For example, `--env` of `create` becomes `--env-add` and `--env-rm` in `update`. */
const LISTS: ServiceFlags = [
  itemsFlag(
    '-p, --publish <port>',
    'published port or range: 8080:80, published=8080,target=80,policy=source-hash',
    serviceFields.ports,
  ),
  ...ofContainer(itemsFlag('-e, --env <KEY=value>', 'container environment variable', environment)),
  itemsFlag('-l, --label <key=value>', 'service label', serviceFields.labels),
  ...ofContainer(
    itemsFlag('--container-label <key=value>', 'container label', containerFields.labels),
    itemsFlag('--mount <mount>', 'volume, bind or tmpfs mount', containerFields.mounts),
    itemsFlag(
      '--secret <secret>',
      'secret: NAME, or source=,target=,uid=,gid=,mode=,version=,on-change=',
      containerFields.secrets,
    ),
    itemsFlag('--config <config>', 'config, in the format of --secret', containerFields.configs),
    itemsFlag('--host <name:address>', 'custom host-to-IP mapping (host:ip)', containerFields.hosts),
    itemsFlag('--dns <address>', 'DNS server', containerFields.dns),
    itemsFlag('--dns-search <domain>', 'DNS search domain', containerFields.dnsSearch),
    itemsFlag('--dns-option <option>', 'DNS option', containerFields.dnsOptions),
  ),
  itemsFlag('--constraint <constraint>', 'placement constraint', serviceFields.constraints),
  itemsFlag(
    '--placement-pref <preference>',
    'placement preference: spread=node.labels.zone, optionally with max-skew=1 and soft',
    serviceFields.placementPreferences,
  ),
  itemsFlag(
    '--affinity <rule>',
    'preference for nodes with tasks of another service: service=db, optionally with per=node.labels.zone and soft',
    serviceFields.affinities,
  ),
  itemsFlag(
    '--anti-affinity <rule>',
    'preference against nodes with tasks of another service, in the format of --affinity',
    serviceFields.antiAffinities,
  ),
  itemsFlag(
    '--depends-on <service[:condition]>',
    'service that must be started, healthy or completed before tasks start',
    serviceFields.dependsOn,
  ),
  itemsFlag(
    '--network <network>',
    'network, optionally with alias=, ip=, ip6=, vip=, vip6=',
    serviceFields.networks,
  ),
  ...ofContainer(
    itemsFlag('--group <group>', 'supplementary user group', processFields.groups),
    itemsFlag('--ulimit <name=soft[:hard]>', 'ulimit option (-1 = unlimited)', processFields.ulimits),
    itemsFlag('--sysctl <name=value>', 'sysctl option', processFields.sysctls),
    ...DEVICE_FLAGS,
  ),
  itemsFlag('--generic-resource <KIND=count>', 'generic resource to reserve', serviceFields.genericResources),
];

const CONTAINER: ServiceFlags = [
  ...ofContainer(
    valueFlag(
      '--entrypoint <command>',
      'Overwrite the default entrypoint of the image',
      containerFields.command,
    ),
    containerFlags.user,
    containerFlags.workdir,
    valueFlag('--hostname <name>', 'Container host name', containerFields.hostname),
    containerFlags.readOnly,
    containerFlags.init,
    containerFlags.tty,
    containerFlags.stopSignal,
    valueFlag(
      '--stop-grace-period <duration>',
      'Time to wait before force killing a container (default 10s)',
      containerFields.stopGracePeriod,
    ),
  ),
  valueFlag(
    '--drain <duration>',
    'Maximum time for open connections to finish before the stop signal (default 2s)',
    serviceFields.drain,
  ),
  ...ofContainer(
    containerFlags.capDrop,
    containerFlags.capAdd,
    containerFlags.oomScoreAdj,
    containerFlags.shmSize,
    containerFlags.securityOpt,
    valueFlag(
      '--log-driver <driver>',
      'Logging driver: json-file, none, syslog or tcp (default that of the node)',
      logDriver,
    ),
    repeatedFlag(
      '--log-opt <name=value>',
      'Logging driver options: max-size, max-file, syslog-address, ...',
      logOptions,
    ),
  ),
];

const RESOURCES: ServiceFlags = [
  valueFlag('--limit-cpu <cpus>', 'Limit CPUs', serviceFields.limitCpu),
  valueFlag('--limit-memory <bytes>', 'Limit memory', serviceFields.limitMemory),
  valueFlag('--limit-pids <count>', 'Limit the number of processes (0 = unlimited)', serviceFields.limitPids),
  valueFlag('--reserve-cpu <cpus>', 'Reserve CPUs', serviceFields.reserveCpu),
  valueFlag('--reserve-memory <bytes>', 'Reserve memory', serviceFields.reserveMemory),
];

const RESTART: ServiceFlags = [
  valueFlag(
    '--restart-condition <word>',
    'Restart when condition is met: none, on-failure, any (default any)',
    serviceFields.restartCondition,
  ),
  valueFlag(
    '--restart-delay <duration>',
    'Delay between restart attempts (default 5s)',
    serviceFields.restartDelay,
  ),
  valueFlag(
    '--restart-max-attempts <count>',
    'Maximum number of restarts before giving up (0 = unlimited)',
    serviceFields.restartMaxAttempts,
  ),
  valueFlag(
    '--restart-window <duration>',
    'Window used to evaluate the restart policy (0 = unlimited)',
    serviceFields.restartWindow,
  ),
];

/** The words that differ between the flags for updates and rollbacks. */
interface PolicyWords {
  readonly tasks: string;
  readonly pauses: string;
  readonly actions: string;
  readonly watched: string;
}

function updatePolicyFlags(kind: 'update' | 'rollback', words: PolicyWords): ServiceFlags {
  const fields = serviceFields[kind];
  return [
    valueFlag(
      `--${kind}-parallelism <count>`,
      `Maximum number of tasks ${words.tasks} simultaneously (0 = all at once)`,
      fields.parallelism,
    ),
    valueFlag(`--${kind}-delay <duration>`, `Delay between ${words.pauses}`, fields.delay),
    valueFlag(`--${kind}-failure-action <word>`, `Action on failure: ${words.actions}`, fields.failureAction),
    valueFlag(
      `--${kind}-monitor <duration>`,
      `Duration to monitor each ${words.watched} for failure (default 5s)`,
      fields.monitor,
    ),
    valueFlag(
      `--${kind}-deadline <duration>`,
      'Maximum time for a new task to start (default 10m, 0 = unlimited)',
      fields.deadline,
    ),
    valueFlag(
      `--${kind}-max-failure-ratio <share>`,
      'Failure rate to tolerate, 0 to 1',
      fields.maxFailureRatio,
    ),
    valueFlag(`--${kind}-order <word>`, 'Update order: start-first or stop-first', fields.order),
  ];
}

const UPDATE_POLICIES: ServiceFlags = [
  ...updatePolicyFlags('update', {
    tasks: 'updated',
    pauses: 'updates',
    actions: 'pause, continue, rollback',
    watched: 'new task',
  }),
  ...updatePolicyFlags('rollback', {
    tasks: 'rolled back',
    pauses: 'rollbacks',
    actions: 'pause, continue',
    watched: 'task',
  }),
  valueFlag(
    '--min-available <count>',
    'Minimum number of tasks that stay ready during drains and updates: 2 or 50% (0 = none)',
    serviceFields.minAvailable,
  ),
  valueFlag(
    '--rebalance <word>',
    'Move tasks to nodes that join or come back: auto or off (default off)',
    serviceFields.rebalance,
  ),
  valueFlag(
    '--on-partition <action>',
    'Action for tasks on an unreachable node: replace, wait=DURATION, keep (default replace)',
    serviceFields.onPartition,
  ),
];

const { autoscale } = serviceFields;

const SCALING: ServiceFlags = [
  valueFlag(
    '--min-replicas <count>',
    'Minimum number of tasks with --max-replicas (default 1, 0 = none without web requests)',
    autoscale.minReplicas,
  ),
  valueFlag(
    '--max-replicas <count>',
    'Adjust the number of tasks to the load, up to this number (0 = off)',
    autoscale.maxReplicas,
  ),
  valueFlag(
    '--target-cpu <percent>',
    'Target CPU usage per task, in percent of its reservation, or else its limit, or one CPU (default 80%)',
    autoscale.cpu,
  ),
  valueFlag(
    '--target-memory <percent>',
    'Target memory usage per task, in percent of its reservation, or else its limit',
    autoscale.memory,
  ),
  valueFlag('--target-requests <rate>', 'Target web requests per task: 50/s or 300/m', autoscale.requests),
  valueFlag(
    '--target-connections <count>',
    'Target number of open web requests and WebSockets per task',
    autoscale.connections,
  ),
];

/** Flags of both `create` and `update`, in the order of the help. */
const SHARED: ServiceFlags = [
  valueFlag('--replicas <count>', 'Number of tasks', serviceFields.replicas),
  ...SCALING,
  ...LISTS,
  ...DOMAINS,
  ...SCHEDULE,
  ...DEPLOY_COMMANDS,
  ...CONTAINER,
  ...RESOURCES,
  ...RESTART,
  ...RELEASES,
  ...UPDATE_POLICIES,
  valueFlag(
    '--max-concurrent <count>',
    'Number of job tasks to run concurrently (default equal to --replicas)',
    serviceFields.maxConcurrent,
  ),
  valueFlag(
    '--replicas-max-per-node <count>',
    'Maximum number of tasks per node (0 = unlimited)',
    serviceFields.maxReplicasPerNode,
  ),
  valueFlag(
    '--placement-strategy <word>',
    'Placement strategy: spread, or binpack to fill nodes by reservations (default spread)',
    serviceFields.strategy,
  ),
  valueFlag(
    '--priority <number>',
    'Scheduling priority; tasks can preempt those with a lower priority (default 0)',
    serviceFields.priority,
  ),
  valueFlag('--endpoint-mode <word>', 'Endpoint mode: vip or dnsrr', serviceFields.endpointMode),
  ...ofContainer(
    ...HEALTH_FLAGS,
    valueFlag(
      '--health-on-unhealthy <word>',
      'Action for unhealthy tasks: restart, or drop to only stop their traffic (default restart)',
      healthFields.onUnhealthy,
    ),
    containerFlags.noHealthcheck,
    valueFlag(
      '--image-policy <word>',
      'When to resolve the image tag: pinned, track, always (default pinned)',
      containerFields.imagePolicy,
    ),
  ),
  commandFlag('--no-resolve-image', 'Do not query the registry to resolve the image digest'),
  commandFlag('--with-registry-auth', 'Send registry authentication details to swarm agents'),
  commandFlag('-d, --detach', 'Exit immediately instead of waiting for the service to converge'),
  commandFlag('-q, --quiet', 'Suppress progress output'),
  ...ofContainer(
    containerFlags.privileged,
    cpuSharesFlag(),
    ...CONTROL_GROUP_FLAGS,
    ...namespaceFlags(false),
    containerFlags.isolation,
  ),
];

export const CREATE_FLAGS: ServiceFlags = [
  commandFlag('--name <name>', 'Service name'),
  commandFlag('--mode <mode>', 'Service mode: replicated, global, replicated-job or global-job'),
  ...ofContainer(
    repeatedFlag('--env-file <file>', 'Read environment variables from a file', environmentFiles),
  ),
  ...SHARED,
];

export const UPDATE_FLAGS: ServiceFlags = [
  ...ofContainer(
    valueFlag('--image <image>', 'Service image tag', containerFields.image),
    valueFlag('--args <command>', 'Service command args', containerFields.args),
  ),
  switchFlag('--force', 'Force update even if no changes require it', serviceFields.force),
  commandFlag('--rollback', 'Rollback to previous specification'),
  ...SHARED,
];

/** Docker's service flags that Skep does not support (docs/reference/docker-flags.md). */
const REFUSED = {
  'credential-spec': WINDOWS_ONLY,
};

export function addCreateOptions(command: SkepCommand): void {
  for (const { create } of CREATE_FLAGS) addFlags(command, create);
  addGpusOption(command);
  addRefusedOptions(command, REFUSED);
}

export function addUpdateOptions(command: SkepCommand): void {
  for (const { update } of UPDATE_FLAGS) addFlags(command, update);
  addGpusOption(command);
  addRefusedOptions(command, REFUSED);
}

/** Rejects update and rollback flags for a job, because jobs have no rolling updates. */
function refuseUpdateFlags(flags: Flags): void {
  const key = Object.keys(flags).find((name) => /^(update|rollback|canary|blueGreen)(?:[A-Z]|$)/.test(name));
  if (key === undefined) return;
  throw new UsageError(
    `${flagName(key)} cannot be used with a job`,
    'updating a job starts its next run immediately',
  );
}

function modeOf(flags: Flags): ServiceMode {
  const isScheduled = !['', 'none'].includes(textFlag(flags, 'schedule')?.trim().toLowerCase() ?? '');
  const kind = textFlag(flags, 'mode') ?? (isScheduled ? 'replicated-job' : 'replicated');
  if (kind.endsWith('-job')) refuseUpdateFlags(flags);
  if (kind === 'replicated' || kind === 'replicated-job') return { kind, replicas: 1 };
  if (kind !== 'global' && kind !== 'global-job') {
    throw new UsageError(
      `unknown service mode "${kind}"`,
      'use --mode replicated, global, replicated-job or global-job',
    );
  }
  for (const key of ['replicas', 'replicasMaxPerNode']) {
    if (flags[key] !== undefined)
      throw new UsageError(`${flagName(key)} can only be used with --mode replicated`);
  }
  return { kind };
}

/** Returns the specification for `service create`. Without `--name`, the managers choose a name. Throws UsageError. */
export function specOfCreate(
  image: string,
  args: readonly string[],
  flags: Flags,
  inputs: Inputs,
): ServiceSpec {
  const blank = blankServiceSpec(textFlag(flags, 'name') ?? '', modeOf(flags), image);
  const base = { ...blank, task: { ...blank.task, container: { ...blank.task.container, args } } };
  checkContainerFlags(base.task.container, flags);
  checkJoinedNamespaces(flags);
  return applyFlags(base, CREATE_FLAGS, flags, inputs);
}

/** Applies the flags of `service update` to a specification. Throws UsageError. */
export function applyUpdateFlags(existing: ServiceSpec, flags: Flags, inputs: Inputs): ServiceSpec {
  checkContainerFlags(existing.task.container, flags);
  checkJoinedNamespaces(flags);
  const spec = applyFlags(existing, UPDATE_FLAGS, flags, inputs);
  return flags.restartCondition === undefined ? withScheduledRestart(existing, spec) : spec;
}
