import type { ContainerSpec, HealthCheck } from '../../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { formatPreferences } from '../../../lib/placement/placement.ts';
import {
  containerFields,
  hostAddress,
  logDriver,
  logOptions,
} from '../../../lib/specification/container-fields.ts';
import { environment } from '../../../lib/specification/environment.ts';
import type { Field, ListField } from '../../../lib/specification/field.ts';
import { formatFileReference } from '../../../lib/specification/file-reference.ts';
import { healthFields } from '../../../lib/specification/health-fields.ts';
import { formatMount } from '../../../lib/specification/mount.ts';
import {
  CONTAINER_OF_SERVICE,
  formatNetwork,
  serviceFields,
} from '../../../lib/specification/service-fields.ts';
import { formatPublish } from '../../../lib/specification/service-port.ts';
import { formatCommand } from '../../../lib/text/shell-script.ts';
import { formatByteCount, NANO_PER_CPU } from '../../../lib/text/units.ts';
import { DOMAINS } from './domain-fields.ts';
import { BLUE_GREEN, CANARY } from './release-fields.ts';
import { SCALING } from './scaling-fields.ts';
import { SCHEDULE } from './schedule-fields.ts';
import {
  countText,
  durationText,
  list,
  NO_INPUTS,
  refuse,
  type ServiceField,
  sameText,
  value,
} from './service-field.ts';

const containerOf = ({ task }: ServiceSpec): ContainerSpec => task.container;

function valueInContainer<Read>({ read, set }: Field<ContainerSpec, Read>): Field<ServiceSpec, Read> {
  return { read, set: (spec, wanted) => CONTAINER_OF_SERVICE.put(spec, set(containerOf(spec), wanted)) };
}

function listInContainer<Item>({
  read,
  add,
  remove,
}: ListField<ContainerSpec, Item>): ListField<ServiceSpec, Item> {
  return {
    read,
    add: (spec, items, inputs) => CONTAINER_OF_SERVICE.put(spec, add(containerOf(spec), items, inputs)),
    remove: (spec, names, inputs) => CONTAINER_OF_SERVICE.put(spec, remove(containerOf(spec), names, inputs)),
  };
}

const bytes = (number: number | undefined) => (number === undefined ? undefined : formatByteCount(number));
const cpus = (nanoCpus: number | undefined) =>
  nanoCpus === undefined ? undefined : String(nanoCpus / NANO_PER_CPU);

const pairs = {
  text: ([name, label]: readonly [string, string]) => `${name}=${label}`,
  nameOf: ([name]: readonly [string, string]) => name,
};

/** Rejects a name without a value: `--env KEY` reads the shell's environment, which the page does not have. */
const variables: ListField<ServiceSpec, string> = {
  ...listInContainer(environment),
  read: (line, bad, inputs) => {
    if (!line.includes('=')) throw bad(`the variable "${line}" has no value`, 'use KEY=value');
    return environment.read(line, bad, inputs);
  },
};

const CONTAINER: readonly ServiceField[] = [
  value('Image', 'image', 'task.container.image', {
    field: valueInContainer(containerFields.image),
    text: (spec) => containerOf(spec).image,
    example: 'nginx:1.27',
  }),
  value('Entrypoint', 'entrypoint', 'task.container.command', {
    field: valueInContainer(containerFields.command),
    text: (spec) => formatCommand(containerOf(spec).command),
    example: 'from the image',
  }),
  value('Arguments', 'args', 'task.container.args', {
    field: valueInContainer(containerFields.args),
    text: (spec) => formatCommand(containerOf(spec).args),
    example: 'from the image',
  }),
  list('Environment', 'env', 'task.container.env', {
    field: variables,
    items: (spec) => containerOf(spec).env,
    text: sameText,
    nameOf: (line) => line.split('=', 1)[0] ?? line,
    example: 'KEY=value',
  }),
  value('User', 'user', 'task.container.user', {
    field: valueInContainer(containerFields.user),
    text: (spec) => containerOf(spec).user,
    example: 'from the image',
  }),
  value('Working directory', 'workdir', 'task.container.workdir', {
    field: valueInContainer(containerFields.workdir),
    text: (spec) => containerOf(spec).workdir,
    example: 'from the image',
  }),
  value('Host name', 'hostname', 'task.container.hostname', {
    field: valueInContainer(containerFields.hostname),
    text: (spec) => containerOf(spec).hostname,
  }),
  value('Stop signal', 'stop-signal', 'task.container.stopSignal', {
    field: valueInContainer(containerFields.stopSignal),
    text: (spec) => containerOf(spec).stopSignal,
    example: 'from the image',
  }),
  value('Stop grace period', 'stop-grace-period', 'task.container.stopGracePeriodMs', {
    field: valueInContainer(containerFields.stopGracePeriod),
    text: (spec) => durationText(containerOf(spec).stopGracePeriodMs),
    example: '10s',
  }),
];

function files(title: string, kind: 'secret' | 'config', example: string): ServiceField {
  return list(title, kind, `task.container.${kind}s`, {
    field: listInContainer(containerFields[`${kind}s`]),
    items: (spec) => containerOf(spec)[`${kind}s`]?.items,
    text: formatFileReference,
    nameOf: ({ name }) => name,
    example,
  });
}

const STORAGE: readonly ServiceField[] = [
  list('Mounts', 'mount', 'task.container.mounts', {
    field: listInContainer(containerFields.mounts),
    items: (spec) => containerOf(spec).mounts,
    text: formatMount,
    nameOf: ({ target }) => target,
    example: 'type=volume,source=data,target=/data',
  }),
  files('Secrets', 'secret', 'password, or source=password,target=db-password'),
  files('Configs', 'config', 'source=site,target=/etc/site.conf'),
];

const NETWORK: readonly ServiceField[] = [
  list('Ports', 'publish', 'endpoint.ports', {
    field: serviceFields.ports,
    items: ({ endpoint }) => endpoint.ports,
    text: formatPublish,
    nameOf: ({ targetPort, protocol }) => `${targetPort}/${protocol}`,
    example: '8080:80',
  }),
  list('Networks', 'network', 'task.networks', {
    field: serviceFields.networks,
    items: ({ task }) => task.networks,
    text: (network, networks) => formatNetwork(network, networks.get(network.target)?.name),
    nameOf: ({ target }, networks) => networks.get(target)?.name ?? target,
    example: 'backend',
  }),
  value('Endpoint mode', 'endpoint-mode', 'endpoint.mode', {
    field: serviceFields.endpointMode,
    text: ({ endpoint }) => endpoint.mode,
    words: ['vip', 'dnsrr'],
  }),
  list('Extra hosts', 'host', 'task.container.hosts', {
    field: listInContainer(containerFields.hosts),
    items: (spec) => containerOf(spec).hosts,
    text: hostText,
    nameOf: hostText,
    example: 'name:192.0.2.1',
  }),
  list('DNS servers', 'dns', 'task.container.dns', {
    field: listInContainer(containerFields.dns),
    items: (spec) => containerOf(spec).dns,
    text: sameText,
    nameOf: sameText,
    example: '192.0.2.53',
  }),
];

/** Formats a line of /etc/hosts as a value of `--host`. */
function hostText(line: string): string {
  const [address = '', name = ''] = line.split(/\s+/);
  return `${name}:${address === hostAddress('host-gateway') ? 'host-gateway' : address}`;
}

const RESOURCES: readonly ServiceField[] = [
  value('CPU limit', 'limit-cpu', 'task.limits.nanoCpus', {
    field: serviceFields.limitCpu,
    text: ({ task }) => cpus(task.limits.nanoCpus),
    example: 'none',
    none: '0',
  }),
  value('Memory limit', 'limit-memory', 'task.limits.memoryBytes', {
    field: serviceFields.limitMemory,
    text: ({ task }) => bytes(task.limits.memoryBytes),
    example: 'none',
    none: '0',
  }),
  value('Process limit', 'limit-pids', 'task.limits.pids', {
    field: serviceFields.limitPids,
    text: ({ task }) => countText(task.limits.pids),
    example: 'none',
    none: '0',
  }),
  value('Reserved CPU', 'reserve-cpu', 'task.reservations.nanoCpus', {
    field: serviceFields.reserveCpu,
    text: ({ task }) => cpus(task.reservations.nanoCpus),
    example: 'none',
    none: '0',
  }),
  value('Reserved memory', 'reserve-memory', 'task.reservations.memoryBytes', {
    field: serviceFields.reserveMemory,
    text: ({ task }) => bytes(task.reservations.memoryBytes),
    example: 'none',
    none: '0',
  }),
];

const REPLICAS: ServiceField = value('Replicas', 'replicas', 'mode.replicas', {
  field: serviceFields.replicas,
  text: ({ mode }) => ('replicas' in mode ? String(mode.replicas) : undefined),
  example: '1',
});

const PLACEMENT: readonly ServiceField[] = [
  REPLICAS,
  ...SCALING,
  list('Constraints', 'constraint', 'task.placement.constraints', {
    field: serviceFields.constraints,
    items: ({ task }) => task.placement.constraints,
    text: sameText,
    nameOf: sameText,
    example: 'node.labels.disk==ssd',
  }),
  list('Preferences', 'placement-pref', 'task.placement.preferences', {
    field: serviceFields.placementPreferences,
    items: ({ task }) => [
      ...(task.placement.preferences?.spread ?? []).map((property) => ({ property })),
      ...(task.placement.preferences?.bounds?.items ?? []),
    ],
    text: (preference) =>
      formatPreferences({
        constraints: [],
        maxReplicasPerNode: 0,
        preferences:
          'maxSkew' in preference && preference.maxSkew !== undefined
            ? { spread: [], bounds: { items: [{ ...preference, maxSkew: preference.maxSkew }] } }
            : { spread: [preference.property] },
      }).join(),
    nameOf: ({ property }) => `spread=${property}`,
    example: 'spread=node.labels.zone',
  }),
  value('Maximum replicas per node', 'replicas-max-per-node', 'task.placement.maxReplicasPerNode', {
    field: serviceFields.maxReplicasPerNode,
    text: ({ task }) => countText(task.placement.maxReplicasPerNode || undefined),
    example: 'unlimited',
    none: '0',
  }),
];

function healthOf<Key extends keyof HealthCheck>(spec: ServiceSpec, key: Key): HealthCheck[Key] | undefined {
  return containerOf(spec).health?.[key];
}

function healthCommand(spec: ServiceSpec): string {
  const [kind, ...words] = healthOf(spec, 'test') ?? [];
  if (kind === 'CMD-SHELL') return words.join(' ');
  return kind === 'CMD' ? formatCommand(words) : '';
}

const HEALTH: readonly ServiceField[] = [
  value('Health check', 'health-cmd', 'task.container.health.test', {
    field: valueInContainer(healthFields.command),
    text: healthCommand,
    example: 'from the image',
  }),
  value('Check interval', 'health-interval', 'task.container.health.intervalMs', {
    field: valueInContainer(healthFields.interval),
    text: (spec) => durationText(healthOf(spec, 'intervalMs')),
    example: '30s',
    none: '0',
  }),
  value('Check timeout', 'health-timeout', 'task.container.health.timeoutMs', {
    field: valueInContainer(healthFields.timeout),
    text: (spec) => durationText(healthOf(spec, 'timeoutMs')),
    example: '30s',
    none: '0',
  }),
  value('Failures until unhealthy', 'health-retries', 'task.container.health.retries', {
    field: valueInContainer(healthFields.retries),
    text: (spec) => countText(healthOf(spec, 'retries')),
    example: '3',
    none: '0',
  }),
  value('Start period', 'health-start-period', 'task.container.health.startPeriodMs', {
    field: valueInContainer(healthFields.startPeriod),
    text: (spec) => durationText(healthOf(spec, 'startPeriodMs') || undefined),
    example: '0s',
    none: '0',
  }),
  value('Restart condition', 'restart-condition', 'task.restart.condition', {
    field: serviceFields.restartCondition,
    text: ({ task }) => task.restart.condition,
    words: ['any', 'on-failure', 'none'],
  }),
  value('Restart delay', 'restart-delay', 'task.restart.delayMs', {
    field: serviceFields.restartDelay,
    text: ({ task }) => durationText(task.restart.delayMs),
    example: '5s',
  }),
  value('Maximum restarts', 'restart-max-attempts', 'task.restart.maxAttempts', {
    field: serviceFields.restartMaxAttempts,
    text: ({ task }) => countText(task.restart.maxAttempts || undefined),
    example: 'unlimited',
    none: '0',
  }),
  value('Restart window', 'restart-window', 'task.restart.windowMs', {
    field: serviceFields.restartWindow,
    text: ({ task }) => durationText(task.restart.windowMs || undefined),
    example: 'unlimited',
    none: '0',
  }),
];

function policy(side: 'update' | 'rollback'): readonly ServiceField[] {
  const fields = serviceFields[side];
  const actions = ['pause', 'continue', ...(side === 'update' ? ['rollback'] : [])];
  return [
    value('Parallelism', `${side}-parallelism`, `${side}.parallelism`, {
      field: fields.parallelism,
      text: (spec) => countText(spec[side].parallelism || undefined),
      example: 'all',
      none: '0',
    }),
    value('Order', `${side}-order`, `${side}.order`, {
      field: fields.order,
      text: (spec) => spec[side].order,
      words: ['stop-first', 'start-first'],
    }),
    value('Delay between tasks', `${side}-delay`, `${side}.delayMs`, {
      field: fields.delay,
      text: (spec) => durationText(spec[side].delayMs || undefined),
      example: 'none',
      none: '0',
    }),
    value('On failure', `${side}-failure-action`, `${side}.failureAction`, {
      field: fields.failureAction,
      text: (spec) => spec[side].failureAction,
      words: actions,
    }),
    value('Monitoring period', `${side}-monitor`, `${side}.monitorMs`, {
      field: fields.monitor,
      text: (spec) => durationText(spec[side].monitorMs),
      example: '5s',
    }),
    value('Maximum failure ratio', `${side}-max-failure-ratio`, `${side}.maxFailureRatio`, {
      field: fields.maxFailureRatio,
      text: (spec) => countText(spec[side].maxFailureRatio || undefined),
      example: '0, or a share such as 0.2',
      none: '0',
    }),
  ];
}

const LABELS: readonly ServiceField[] = [
  list('Service labels', 'label', 'labels', {
    field: serviceFields.labels,
    items: ({ labels }) => Object.entries(labels),
    ...pairs,
    example: 'team=shop',
  }),
  list('Container labels', 'container-label', 'task.container.labels', {
    field: listInContainer(containerFields.labels),
    items: (spec) => Object.entries(containerOf(spec).labels),
    ...pairs,
    example: 'team=shop',
  }),
];

const LOGGING: readonly ServiceField[] = [
  value('Log driver', 'log-driver', 'task.container.logDriver.name', {
    field: valueInContainer(logDriver),
    text: (spec) => containerOf(spec).logDriver?.name,
    example: 'from the node',
  }),
  {
    title: 'Log options',
    flag: 'log-opt',
    path: 'task.container.logDriver.options',
    isList: true,
    example: 'max-size=10m',
    lines: (spec) => Object.entries(containerOf(spec).logDriver?.options ?? {}).map(pairs.text),
    edit: (spec, lines) => {
      // No flag removes a single log option. Set the driver again, which clears them all, then add the wanted ones.
      const { name = 'json-file' } = containerOf(spec).logDriver ?? {};
      const bare = valueInContainer(logDriver).set(spec, name);
      const options = lines.flatMap((line) => logOptions.read(line, refuse, NO_INPUTS));
      return {
        spec: listInContainer(logOptions).add(bare, options, NO_INPUTS),
        flags: [['log-driver', name], ...lines.map((line) => ['log-opt', line] as const)],
      };
    },
  },
];

/** All fields that the page can change, in the order in which the Configuration tab shows them. */
export const SECTIONS: readonly { readonly title: string; readonly fields: readonly ServiceField[] }[] = [
  { title: 'Container', fields: CONTAINER },
  { title: 'Mounts, secrets and configs', fields: STORAGE },
  { title: 'Network', fields: NETWORK },
  { title: 'Domains', fields: DOMAINS },
  { title: 'Replicas and placement', fields: PLACEMENT },
  { title: 'Limits and reservations', fields: RESOURCES },
  { title: 'Health and restarts', fields: HEALTH },
  { title: 'Updates', fields: policy('update') },
  { title: 'Canary updates', fields: CANARY },
  { title: 'Blue-green updates', fields: BLUE_GREEN },
  { title: 'Rollbacks', fields: policy('rollback') },
  { title: 'Schedule and commands', fields: SCHEDULE },
  { title: 'Labels', fields: LABELS },
  { title: 'Logging', fields: LOGGING },
];
