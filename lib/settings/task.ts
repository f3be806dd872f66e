import type { GenericResource, TaskSpec } from '../domain/objects.ts';
import { formatGenericResource } from '../services/generic-resource.ts';
import { formatNetwork, inTask, serviceFields } from '../specification/service-fields.ts';
import { formatPublish } from '../specification/service-port.ts';
import { formatByteCount, formatDuration, NANO_PER_CPU } from '../text/units.ts';
import { duration, pairs, wrapped } from './kinds.ts';
import { list, type Setting, settingsOf, shown, value } from './setting.ts';

export const TASK: readonly Setting[] = [
  value('task.forceUpdate', serviceFields.force, {
    title: 'Forced updates',
    flag: '--force',
    help: 'Force update even if no changes require it',
    isSwitch: true,
    only: 'update',
  }),
  settingsOf<TaskSpec>('task', inTask).value('drainMs', {
    kind: duration,
    title: 'Drain',
    flag: '--drain <duration>',
    help: 'Maximum time for open connections to finish before the stop signal (default 2s)',
    key: 'x-drain',
  }),
  // The container, limits and reservations of a sidecar have the rows of the task.
  shown('task.sidecars', {
    title: 'Sidecars',
    key: 'x-sidecars',
    note: 'More containers in each task, by name, each with the keys of a container',
    holds: 'items.name items.startsAfter',
    since: 7,
    feature: 'sidecars',
  }),
];

export const NETWORK: readonly Setting[] = [
  list('endpoint.ports', serviceFields.ports, {
    title: 'Ports',
    flag: '-p, --publish <port>',
    help: 'published port or range: 8080:80, 127.0.0.1:8080:80, published=8080,target=80,allow=10.0.0.0/8',
    key: 'ports',
    note: 'Published ports, in the short or long syntax. A host address or `host_ip` limits a port to an address or range, and `x-allow` to a list of clients',
    form: { example: '8080:80' },
    holds: 'protocol targetPort publishedPort publishMode policy access.addresses access.clients',
    format: formatPublish,
    nameOf: ({ targetPort, protocol }) => `${targetPort}/${protocol}`,
  }),
  list('task.networks', serviceFields.networks, {
    title: 'Networks',
    flag: '--network <network>',
    help: 'network, optionally with alias=, ip=, ip6=, vip=, vip6=',
    key: 'networks',
    note: 'Networks to join, optionally with `aliases`, `ipv4_address` and `ipv6_address`',
    form: { example: 'backend' },
    holds: 'target aliases address address6 vip vip6',
    format: (network, networks) => formatNetwork(network, networks.get(network.target)?.name),
    nameOf: ({ target }, networks) => networks.get(target)?.name ?? target,
  }),
  value('endpoint.mode', serviceFields.endpointMode, {
    title: 'Endpoint mode',
    flag: '--endpoint-mode <word>',
    help: 'Endpoint mode: vip or dnsrr',
    key: 'deploy.endpoint_mode',
    form: { words: ['vip', 'dnsrr'] },
  }),
];

const formatCpus = (nanoCpus: number) => String(nanoCpus / NANO_PER_CPU);
const form = { example: 'none', none: '0' };
const generic = {
  holds: 'items.kind items.name items.count',
  items: wrapped<GenericResource>,
  format: formatGenericResource,
};

export const RESOURCES: readonly Setting[] = [
  value('task.limits.nanoCpus', serviceFields.limitCpu, {
    title: 'CPU limit',
    flag: '--limit-cpu <cpus>',
    help: 'Limit CPUs',
    key: 'deploy.resources.limits.cpus',
    form,
    format: formatCpus,
  }),
  value('task.limits.memoryBytes', serviceFields.limitMemory, {
    title: 'Memory limit',
    flag: '--limit-memory <bytes>',
    help: 'Limit memory',
    key: 'deploy.resources.limits.memory',
    form,
    format: formatByteCount,
  }),
  value('task.limits.pids', serviceFields.limitPids, {
    title: 'Process limit',
    flag: '--limit-pids <count>',
    help: 'Limit the number of processes (0 = unlimited)',
    key: 'deploy.resources.limits.pids',
    form,
  }),
  value('task.reservations.nanoCpus', serviceFields.reserveCpu, {
    title: 'Reserved CPU',
    flag: '--reserve-cpu <cpus>',
    help: 'Reserve CPUs',
    key: 'deploy.resources.reservations.cpus',
    form,
    format: formatCpus,
  }),
  value('task.reservations.memoryBytes', serviceFields.reserveMemory, {
    title: 'Reserved memory',
    flag: '--reserve-memory <bytes>',
    help: 'Reserve memory',
    key: 'deploy.resources.reservations.memory',
    form,
    format: formatByteCount,
  }),
  list('task.reservations.generic', serviceFields.genericResources, {
    title: 'Generic resources',
    flag: '--generic-resource <KIND=count>',
    help: 'generic resource to reserve',
    key: 'deploy.resources.reservations.generic_resources',
    ...generic,
  }),
  // Limits and reservations are the same message. These two fields have no effect.
  shown('task.limits.generic', { title: 'Limits of generic resources', ...generic }),
  shown('task.reservations.pids', { title: 'Reserved processes' }),
];

export const RESTARTS: readonly Setting[] = [
  value('task.restart.condition', serviceFields.restartCondition, {
    title: 'Restart condition',
    flag: '--restart-condition <word>',
    help: 'Restart when condition is met: none, on-failure, any (default any)',
    key: 'deploy.restart_policy.condition',
    form: { words: ['any', 'on-failure', 'none'] },
  }),
  value('task.restart.delayMs', serviceFields.restartDelay, {
    title: 'Restart delay',
    flag: '--restart-delay <duration>',
    help: 'Delay between restart attempts (default 5s)',
    key: 'deploy.restart_policy.delay',
    form: { example: '5s' },
    format: formatDuration,
  }),
  value('task.restart.maxAttempts', serviceFields.restartMaxAttempts, {
    title: 'Maximum restarts',
    flag: '--restart-max-attempts <count>',
    help: 'Maximum number of restarts before giving up (0 = unlimited)',
    key: 'deploy.restart_policy.max_attempts',
    form: { example: 'unlimited', none: '0' },
  }),
  value('task.restart.windowMs', serviceFields.restartWindow, {
    title: 'Restart window',
    flag: '--restart-window <duration>',
    help: 'Window used to evaluate the restart policy (0 = unlimited)',
    key: 'deploy.restart_policy.window',
    form: { example: 'unlimited', none: '0' },
    format: formatDuration,
  }),
];

export const SERVICE_LABELS: Setting = list('labels', serviceFields.labels, {
  title: 'Service labels',
  flag: '-l, --label <key=value>',
  help: 'service label',
  key: 'deploy.labels',
  form: { example: 'team=shop' },
  ...pairs,
  nameOf: ([name]) => name,
});
