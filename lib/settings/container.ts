import type { ContainerSpec } from '../domain/container-spec.ts';
import type { FileKind, FileReference } from '../domain/objects.ts';
import { containerFields, hostAddress, logDriver, logOptions } from '../specification/container-fields.ts';
import { environment, environmentFiles } from '../specification/environment.ts';
import { formatFileReference } from '../specification/file-reference.ts';
import { filesText } from '../specification/files-text.ts';
import { healthFields } from '../specification/health-fields.ts';
import { formatMount } from '../specification/mount.ts';
import { formatCommand } from '../text/shell-script.ts';
import { formatDuration } from '../text/units.ts';
import { pairs, wrapped } from './kinds.ts';
import { list, repeated, type Setting, shown, value } from './setting.ts';

type Settings = readonly Setting<ContainerSpec>[];

const fromImage = { example: 'from the image' };

export const PROGRAM: Settings = [
  value('image', containerFields.image, {
    title: 'Image',
    flag: '--image <image>',
    help: 'Service image tag',
    only: 'update',
    key: 'image',
    note: 'The image, with its tag or digest',
    form: { example: 'nginx:1.27' },
  }),
  shown('imageId', { title: 'Image ID' }),
  value('imagePolicy', containerFields.imagePolicy, {
    title: 'Image policy',
    flag: '--image-policy <word>',
    help: 'When to resolve the image tag: pinned, track, always (default pinned)',
    key: 'pull_policy',
    note: '`always`, or `missing` and `if_not_present` for a pinned image. Other values are ignored with a warning',
  }),
  value('command', containerFields.command, {
    title: 'Entrypoint',
    flag: '--entrypoint <command>',
    help: 'Overwrite the default entrypoint of the image',
    key: 'entrypoint',
    form: fromImage,
    format: formatCommand,
  }),
  value('args', containerFields.args, {
    title: 'Arguments',
    flag: '--args <command>',
    help: 'Service command args',
    only: 'update',
    key: 'command',
    note: 'The command, which replaces that of the image',
    form: fromImage,
    format: formatCommand,
  }),
  list('env', environment, {
    title: 'Environment',
    flag: '-e, --env <KEY=value>',
    help: 'container environment variable',
    key: 'environment',
    form: { example: 'KEY=value' },
    nameOf: (line) => line.split('=', 1)[0] ?? line,
  }),
  repeated('env', environmentFiles, {
    title: 'Environment',
    flag: '--env-file <file>',
    help: 'Read environment variables from a file',
    only: 'create',
    key: 'env_file',
  }),
  value('user', containerFields.user, {
    title: 'User',
    flag: '-u, --user <user>',
    help: 'Username or UID (format: name|uid[:group|gid])',
    key: 'user',
    form: fromImage,
  }),
  value('workdir', containerFields.workdir, {
    title: 'Working directory',
    flag: '-w, --workdir <path>',
    help: 'Working directory inside the container',
    key: 'working_dir',
    form: fromImage,
  }),
  value('hostname', containerFields.hostname, {
    title: 'Host name',
    flag: '--hostname <name>',
    help: 'Container host name',
    key: 'hostname',
    form: {},
  }),
  value('readOnlyRoot', containerFields.readOnlyRoot, {
    title: 'Read-only root',
    flag: '--read-only',
    help: "Mount the container's root filesystem as read only",
    isSwitch: true,
    key: 'read_only',
  }),
  value('init', containerFields.init, {
    title: 'Init',
    flag: '--init',
    help: 'Run an init inside the container that forwards signals and reaps processes',
    isSwitch: true,
    key: 'init',
  }),
  value('tty', containerFields.tty, {
    title: 'Terminal',
    flag: '-t, --tty',
    help: 'Allocate a terminal',
    isSwitch: true,
    key: 'tty',
  }),
  // The first release has this field, but its `service update` leaves it out.
  shown('openStdin', {
    title: 'Open standard input',
    key: 'stdin_open',
    note: 'Keep standard input open',
    since: 1,
    feature: null,
  }),
  value('stopSignal', containerFields.stopSignal, {
    title: 'Stop signal',
    flag: '--stop-signal <signal>',
    help: 'Signal to stop the container',
    key: 'stop_signal',
    form: fromImage,
  }),
  value('stopGracePeriodMs', containerFields.stopGracePeriod, {
    title: 'Stop grace period',
    flag: '--stop-grace-period <duration>',
    help: 'Time to wait before force killing a container (default 10s)',
    key: 'stop_grace_period',
    form: { example: '10s' },
    format: formatDuration,
  }),
];

function files(kind: FileKind, title: string, help: string, example: string): Setting<ContainerSpec> {
  return list(`${kind}s`, containerFields[`${kind}s`], {
    title,
    flag: `--${kind} <${kind}>`,
    help,
    key: `${kind}s`,
    note: `Names of ${kind}s, or mappings with \`source\`, \`target\`, \`uid\`, \`gid\`, \`mode\` and \`x-on-change\``,
    form: { example },
    holds: 'id name target uid gid mode version fixed onChange signal'.replaceAll(/\w+/g, 'items.$&'),
    items: wrapped<FileReference>,
    format: formatFileReference,
    describe: (reference) => filesText(kind, [reference]),
    nameOf: ({ name }) => name,
    since: 6,
  });
}

export const STORAGE: Settings = [
  list('mounts', containerFields.mounts, {
    title: 'Mounts',
    flag: '--mount <mount>',
    help: 'volume, bind or tmpfs mount',
    key: 'volumes',
    note: 'Volume, bind and tmpfs mounts, in the short or long syntax. Other types are refused',
    form: { example: 'type=volume,source=data,target=/data' },
    holds:
      'kind source target readOnly propagation sizeBytes mode noCopy recursive driver.name driver.options',
    format: formatMount,
    nameOf: ({ target }) => target,
  }),
  shown('mounts.options', { title: 'Options of a tmpfs', since: 6, feature: null }),
  shown('mounts.subpath', { title: 'Subpath of a volume', since: 6, feature: null }),
  shown('mounts.relabel', {
    title: 'Relabelling of a mount',
    since: 6,
    feature: 'AppArmor profiles and SELinux labels',
  }),
  shown('mounts.createMountpoint', { title: 'Creation of the source of a mount', since: 7, feature: null }),
  shown('mounts.driver', { title: 'Driver of a volume', since: 7, feature: 'options of volumes' }),
  files(
    'secret',
    'Secrets',
    'secret: NAME, or source=,target=,uid=,gid=,mode=,version=,on-change=',
    'password, or source=password,target=db-password',
  ),
  files('config', 'Configs', 'config, in the format of --secret', 'source=site,target=/etc/site.conf'),
];

/** Formats a line of /etc/hosts as a value of `--host`. */
function formatHost(line: string): string {
  const [address = '', name = ''] = line.split(/\s+/);
  return `${name}:${address === hostAddress('host-gateway') ? 'host-gateway' : address}`;
}

export const NAME_RESOLUTION: Settings = [
  list('hosts', containerFields.hosts, {
    title: 'Extra hosts',
    flag: '--host <name:address>',
    help: 'custom host-to-IP mapping (host:ip)',
    key: 'extra_hosts',
    form: { example: 'name:192.0.2.1' },
    format: formatHost,
  }),
  list('dns', containerFields.dns, {
    title: 'DNS servers',
    flag: '--dns <address>',
    help: 'DNS server',
    key: 'dns',
    form: { example: '192.0.2.53' },
  }),
  list('dnsSearch', containerFields.dnsSearch, {
    title: 'DNS search domains',
    flag: '--dns-search <domain>',
    help: 'DNS search domain',
    key: 'dns_search',
  }),
  list('dnsOptions', containerFields.dnsOptions, {
    title: 'DNS options',
    flag: '--dns-option <option>',
    help: 'DNS option',
    key: 'dns_opt',
  }),
];

function healthCommand([kind, ...words]: readonly string[]): readonly string[] {
  if (kind === 'CMD-SHELL') return [words.join(' ')];
  return kind === 'CMD' ? [formatCommand(words)] : [];
}

export const HEALTH: Settings = [
  value('health.test', healthFields.command, {
    title: 'Health check',
    flag: '--health-cmd <command>',
    help: 'Command to run to check health',
    key: 'healthcheck.test',
    form: fromImage,
    items: healthCommand,
  }),
  value('health.intervalMs', healthFields.interval, {
    title: 'Check interval',
    flag: '--health-interval <duration>',
    help: 'Time between running the check',
    key: 'healthcheck.interval',
    form: { example: '30s', none: '0' },
    format: formatDuration,
  }),
  value('health.timeoutMs', healthFields.timeout, {
    title: 'Check timeout',
    flag: '--health-timeout <duration>',
    help: 'Maximum time to allow one check to run',
    key: 'healthcheck.timeout',
    form: { example: '30s', none: '0' },
    format: formatDuration,
  }),
  value('health.retries', healthFields.retries, {
    title: 'Failures until unhealthy',
    flag: '--health-retries <count>',
    help: 'Consecutive failures needed to report unhealthy',
    key: 'healthcheck.retries',
    form: { example: '3', none: '0' },
  }),
  value('health.startPeriodMs', healthFields.startPeriod, {
    title: 'Start period',
    flag: '--health-start-period <duration>',
    help: 'Start period for the container to initialize before counting retries towards unstable',
    key: 'healthcheck.start_period',
    form: { example: '0s', none: '0' },
    format: formatDuration,
  }),
  value('health.startIntervalMs', healthFields.startInterval, {
    title: 'Check interval at the start',
    flag: '--health-start-interval <duration>',
    help: 'Time between running the check during the start period',
    key: 'healthcheck.start_interval',
    format: formatDuration,
  }),
  value('health.onUnhealthy', healthFields.onUnhealthy, {
    title: 'When unhealthy',
    flag: '--health-on-unhealthy <word>',
    help: 'Action for unhealthy tasks: restart, or drop to only stop their traffic (default restart)',
  }),
  value('health.test', healthFields.enabled, {
    title: 'Health check',
    flag: '--no-healthcheck',
    help: 'Disable any container-specified HEALTHCHECK',
    isSwitch: true,
    key: 'healthcheck.disable',
  }),
];

export const CONTAINER_LABELS: Settings = [
  list('labels', containerFields.labels, {
    title: 'Container labels',
    flag: '--container-label <key=value>',
    help: 'container label',
    key: 'labels',
    form: { example: 'team=shop' },
    ...pairs,
    nameOf: ([name]) => name,
  }),
];

export const LOGGING: Settings = [
  value('logDriver.name', logDriver, {
    title: 'Log driver',
    flag: '--log-driver <driver>',
    help: 'Logging driver: json-file, none, syslog or tcp (default that of the node)',
    key: 'logging.driver',
    note: '`json-file` (also as `local`), `none`, `syslog` or `tcp`. The default is that of the node',
    form: { example: 'from the node' },
  }),
  repeated('logDriver.options', logOptions, {
    title: 'Log options',
    flag: '--log-opt <name=value>',
    help: 'Logging driver options: max-size, max-file, syslog-address, ...',
    key: 'logging.options',
    form: { example: 'max-size=10m' },
    ...pairs,
  }),
];
