import { formatDevice } from '../../lib/containers/device.ts';
import { formatUlimitRange } from '../../lib/containers/ulimit.ts';
import type {
  ContainerSpec,
  ControlGroupSettings,
  DeviceRate,
  Mount,
} from '../../lib/domain/container-spec.ts';
import type { Resources, Service, ServiceMode, ServiceSpec, UpdatePolicy } from '../../lib/domain/objects.ts';
import { moveText } from '../../lib/ingress/domain-moves.ts';
import { hasOwnDomains, ingressOf, urlOf } from '../../lib/ingress/ingress.ts';
import { portRanges, shownNumbers } from '../../lib/network/ports.ts';
import { formatPreferences } from '../../lib/placement/placement.ts';
import { localTimeText, scheduleSummary } from '../../lib/schedules/run-text.ts';
import { scheduleOf } from '../../lib/schedules/schedule.ts';
import { formatGenericResource } from '../../lib/services/generic-resource.ts';
import { failureText, isReleasing, successRateOf } from '../../lib/services/release.ts';
import { describeRoute } from '../../lib/settings/route-text.ts';
import { prettyLines } from '../../lib/settings/table.ts';
import { formatAutoscale, formatScaling } from '../../lib/specification/autoscale-text.ts';
import { filesText } from '../../lib/specification/files-text.ts';
import { formatDuration, formatMemory } from '../../lib/text/units.ts';

type Line = readonly [label: string, value: string | number | undefined];

function block(title: string, lines: readonly Line[]): readonly string[] {
  const shown = lines.filter(([, value]) => value !== undefined && value !== '');
  return shown.length === 0 ? [] : [title, ...shown.map(([label, value]) => ` ${label}:\t${value}`)];
}

function settingsBlock(title: string, spec: ServiceSpec): readonly string[] {
  return block(`${title}:`, prettyLines(title, spec));
}

function policyLines(policy: UpdatePolicy): readonly Line[] {
  return [
    ['Parallelism', policy.parallelism],
    ['Delay', policy.delayMs === 0 ? undefined : formatDuration(policy.delayMs)],
    ['On failure', policy.failureAction],
    ['Monitoring Period', formatDuration(policy.monitorMs)],
    ['Deadline', policy.deadlineMs === undefined ? undefined : formatDuration(policy.deadlineMs)],
    ['Max failure ratio', policy.maxFailureRatio],
    ['Update order', policy.order],
  ];
}

function resourceLines(resources: Resources): readonly Line[] {
  return [
    ['CPU', resources.nanoCpus === undefined ? undefined : resources.nanoCpus / 1e9],
    ['Memory', resources.memoryBytes === undefined ? undefined : formatMemory(resources.memoryBytes)],
    ['Pids', resources.pids],
    ['Generic Resources', resources.generic?.items.map(formatGenericResource).join(', ')],
  ];
}

function mountSource(mount: Mount): string {
  return mount.kind === 'tmpfs' || mount.source === '' ? '' : `${mount.source} `;
}

function rates(list: readonly DeviceRate[]): string {
  return list.map(({ path, rate }) => `${path}:${rate}`).join(', ');
}

function swapText(bytes: number | undefined): string | undefined {
  if (bytes === undefined) return undefined;
  return bytes === -1 ? 'unlimited' : formatMemory(bytes);
}

/** Returns the cgroup settings. Docker does not print them, so the labels are based on the flags. */
function controlGroupLines(settings: ControlGroupSettings | undefined): readonly Line[] {
  if (settings === undefined) return [];
  return [
    ['CPU shares', settings.cpuShares],
    ['CPU quota (µs)', settings.cpuQuotaUs],
    ['CPU period (µs)', settings.cpuPeriodUs],
    ['CPU set', settings.cpusetCpus],
    ['Memory nodes', settings.cpusetMems],
    ['Memory and swap', swapText(settings.memorySwapBytes)],
    ['Swappiness', settings.memorySwappiness],
    ['OOM killer', settings.oomKillDisable === true ? 'disabled' : undefined],
    ['Block weight', settings.blockWeight],
    ['Read rate (B/s)', rates(settings.readBytesPerSecond)],
    ['Write rate (B/s)', rates(settings.writeBytesPerSecond)],
    ['Reads per second', rates(settings.readOperationsPerSecond)],
    ['Writes per second', rates(settings.writeOperationsPerSecond)],
  ];
}

function containerLines(container: ContainerSpec): readonly Line[] {
  return [
    ['Image', container.image],
    ['Image id', container.imageId],
    ['Command', container.command.join(' ')],
    ['Args', container.args.join(' ')],
    ['Env', container.env.join(' ')],
    ['Dir', container.workdir],
    ['User', container.user],
    ['Groups', container.groups.join(', ')],
    ['Init', String(container.init)],
    ['Pid mode', container.pidMode],
    ['Ipc mode', container.ipcMode],
    ['Uts mode', container.utsMode],
    ['Userns mode', container.usernsMode],
    ['OOM score', container.oomScoreAdj],
    ['Shm size', container.shmSizeBytes === undefined ? undefined : formatMemory(container.shmSizeBytes)],
    [
      'Mounts',
      container.mounts
        .map(
          (mount) =>
            `${mount.kind} ${mountSource(mount)}→ ${mount.target}${mount.readOnly ? ' (read-only)' : ''}`,
        )
        .join(', '),
    ],
    ['Secrets', container.secrets && filesText('secret', container.secrets.items)],
    ['Configs', container.configs && filesText('config', container.configs.items)],
    ['Privileged', container.privileged === true ? 'true' : undefined],
    ['Devices', container.devices?.mappings.map(formatDevice).join(', ')],
    ['Device rules', container.devices?.rules.join(', ')],
    ['Health check', container.health?.test.join(' ')],
    ['When unhealthy', container.health?.onUnhealthy],
  ];
}

function labels(entries: Readonly<Record<string, string>>): readonly string[] {
  return block(
    'Labels:',
    Object.entries(entries).map(([key, value]) => [key, value || '(empty)']),
  );
}

const MODES: Readonly<Record<ServiceMode['kind'], string>> = {
  replicated: 'Replicated',
  global: 'Global',
  'replicated-job': 'ReplicatedJob',
  'global-job': 'GlobalJob',
};

/** Returns the limits of automatic scaling, and the reason for the current number of replicas. */
function scalingLines({ spec, scaling, unmeasured }: Service): readonly string[] {
  if (spec.autoscale === undefined) return [];
  return block('Autoscale:', [
    ['Limits', formatAutoscale(spec.autoscale)],
    ['Last change', scaling && formatScaling(scaling)],
    ['Changed', scaling && new Date(scaling.changedAtMs).toISOString()],
    ['Not measured', unmeasured && `${unmeasured.nodeIds.join(', ')} (earlier version of Skep)`],
  ]);
}

function headLines({ id, spec, updateStatus }: Service): readonly string[] {
  const { mode } = spec;
  return [
    `ID:\t\t${id}`,
    `Name:\t\t${spec.name}`,
    ...labels(spec.labels),
    `Service Mode:\t${MODES[mode.kind]}`,
    ...(mode.kind === 'replicated' ? [` Replicas:\t${mode.replicas}`] : []),
    ...(mode.kind === 'replicated-job'
      ? [` Max Concurrent:\t${mode.maxConcurrent ?? mode.replicas}`, ` Total Completions:\t${mode.replicas}`]
      : []),
    ...(updateStatus === undefined
      ? []
      : block('UpdateStatus:', [
          ['State', updateStatus.state],
          ['Started', new Date(updateStatus.startedAtMs).toISOString()],
          [
            'Completed',
            updateStatus.completedAtMs === undefined
              ? undefined
              : new Date(updateStatus.completedAtMs).toISOString(),
          ],
          ['Message', updateStatus.message],
        ])),
  ];
}

/** Returns the domains of a service and their settings, whether they come from its spec or from Traefik labels. */
function domainLines({ spec, prunedUntilMs }: Service): readonly string[] {
  const ingress = ingressOf(spec);
  if (ingress === undefined) return [];
  return [
    ...block(
      'Domains:',
      ingress.routes.map((route) => [
        urlOf({ ...ingress, ...route.settings }, route),
        [
          `port ${route.port}${route.portSource === 'image' ? ' (exposed by the image)' : ''}`,
          ...(route.stripPath ? ['path stripped'] : []),
          ...(route.exactPath ? ['only this path'] : []),
          ...describeRoute(route),
          ...(route.move === undefined
            ? []
            : [
                route.move.isLeaving
                  ? 'moved to another service'
                  : `still with another service: ${moveText(route.move.untilMs)}`,
              ]),
        ].join(', '),
      ]),
    ),
    ...block('Domain settings:', [
      ['Source', hasOwnDomains(spec) ? undefined : 'Traefik labels'],
      [
        'Pruned',
        prunedUntilMs === undefined
          ? undefined
          : `ends when its domains have moved and no site needs it: ${moveText(prunedUntilMs)}`,
      ],
      ...prettyLines('Domain settings', { ...spec, ingress }),
    ]),
  ];
}

/** Returns the schedule of a service, whether it comes from its spec or from swarm-cronjob labels. */
function scheduleLines(service: Service, nowMs: number): readonly string[] {
  const schedule = scheduleOf(service.spec);
  const summary = scheduleSummary(service, nowMs);
  if (schedule === undefined || summary === undefined) return [];
  const { nextAtMs } = service.runs ?? {};
  const {
    times: { timeZone, cron },
    job: _,
    ...settings
  } = schedule;
  const lines = prettyLines('Schedule', { ...service.spec, schedule: { ...settings, cron, timeZone } });
  return block('Schedule:', [
    ...lines.toSpliced(2, 0, [
      'Source',
      service.spec.schedule === undefined ? 'labels of swarm-cronjob' : undefined,
    ]),
    [
      'Next run',
      nextAtMs === undefined ? summary.next : `${localTimeText(nextAtMs, timeZone)} (${summary.next})`,
    ],
    ['Last run', summary.last],
  ]);
}

function releaseLines({ spec, release }: Service): readonly string[] {
  const policy = spec.release;
  const { numbers, failure } = release ?? {};
  const measured = numbers?.requests === 0 ? undefined : numbers;
  return [
    ...(release === undefined
      ? []
      : block('Release:', [
          ['State', release.state],
          ['Traffic of the new version', isReleasing({ release }) ? `${release.share} %` : undefined],
          ['Requests', numbers?.requests],
          ['Succeeded', measured && `${successRateOf(measured)} %`],
          ['Latency (95 %)', measured && formatDuration(measured.latencyMs)],
          [
            'Withdrawn because of',
            failure === undefined ? undefined : (failureText(failure) ?? failure.cause),
          ],
        ])),
    ...(policy === undefined ? [] : settingsBlock(policy.kind === 'canary' ? 'Canary' : 'Blue-green', spec)),
  ];
}

/** Formats a service in the order of Docker's `service inspect --pretty`. */
export function formatServicePretty(service: Service, nowMs: number): string {
  const { spec, endpoint } = service;
  const { placement } = spec.task;
  const { maxReplicasPerNode } = placement;
  const ports = endpoint?.ports ?? spec.endpoint.ports;
  const lines = [
    ...headLines(service),
    ...scheduleLines(service, nowMs),
    ...scalingLines(service),
    ...block('Placement:', [
      ['Constraints', placement.constraints.join(', ')],
      ['Preferences', formatPreferences(placement).join(' ')],
      ...prettyLines('Placement', spec),
      ['Max Replicas Per Node', maxReplicasPerNode === 0 ? undefined : maxReplicasPerNode],
    ]),
    ...block(
      'DependsOn:',
      (spec.dependsOn?.items ?? []).map(({ service, condition }) => [service, condition]),
    ),
    ...settingsBlock('Deploy commands', spec),
    ...releaseLines(service),
    ...block('UpdateConfig:', policyLines(spec.update)),
    ...block('RollbackConfig:', policyLines(spec.rollback)),
    ...settingsBlock('Disruptions', spec),
    ...block('ContainerSpec:', containerLines(spec.task.container)),
    `Drain:\t${formatDuration(spec.task.drainMs)}`,
    ...block('SysCtls:', Object.entries(spec.task.container.sysctls)),
    ...block(
      'Ulimits:',
      spec.task.container.ulimits.map((limit) => [limit.name, formatUlimitRange(limit)]),
    ),
    ...block('ControlGroup:', controlGroupLines(spec.task.container.controlGroup)),
    ...block('Limits:', resourceLines(spec.task.limits)),
    ...block('Reservations:', resourceLines(spec.task.reservations)),
    ...(spec.task.sidecars?.items ?? []).flatMap(({ name, container }) =>
      block(`Sidecar:\t${name}`, containerLines(container)),
    ),
    ...block('Networks:', [['Ids', spec.task.networks.map(({ target }) => target).join(' ')]]),
    `Endpoint Mode:\t${spec.endpoint.mode}`,
    ...(ports.length === 0 ? [] : ['Ports:']),
    ...portRanges(ports).flatMap((range) => [
      ` PublishedPort = ${shownNumbers(range, 'publishedPort')}`,
      `  Protocol = ${range.first.protocol}`,
      `  TargetPort = ${shownNumbers(range, 'targetPort')}`,
      `  PublishMode = ${range.first.publishMode}`,
      ...(range.first.policy === undefined ? [] : [`  Policy = ${range.first.policy}`]),
      ...(range.first.access?.addresses ?? []).map((address) => `  HostIP = ${address}`),
      ...(range.first.access?.clients ?? []).map((client) => `  Allow = ${client}`),
    ]),
    ...domainLines(service),
  ];
  return `${lines.join('\n')}\n`;
}
