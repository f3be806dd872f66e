import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import type { LocalContainerSpec } from '../../../../lib/domain/local-container.ts';
import { CONTROL_GROUP, CPU_SHARES, DEVICES, namespaceSettings } from '../../../../lib/settings/process.ts';
import {
  containerFields,
  controlGroupFields,
  logDriver,
  logOptions,
  processFields,
} from '../../../../lib/specification/container-fields.ts';
import { environment, environmentFiles } from '../../../../lib/specification/environment.ts';
import { CONTAINER_OF_RUN, runFields } from '../../../../lib/specification/run-fields.ts';
import { ISOLATION_FLAG, sharedFlags } from '../../../specification/container-flags.ts';
import {
  commandFlag,
  type Flag,
  flagsOf,
  repeatedFlag,
  switchFlag,
  valueFlag,
} from '../../../specification/flag.ts';
import { flagOf, flagsOfSettings } from '../../../specification/setting-flag.ts';

type RunFlags = readonly Flag<LocalContainerSpec>[];

function ofContainer(...rows: readonly Flag<ContainerSpec>[]): RunFlags {
  return flagsOf(CONTAINER_OF_RUN, rows);
}

const CONTROL_GROUP_FLAGS = [
  flagOf({ ...CPU_SHARES, flag: `-c, ${CPU_SHARES.flag}` }),
  ...flagsOfSettings(CONTROL_GROUP),
];

const PROGRAM: RunFlags = [
  valueFlag('--name <name>', 'Assign a name to the container', runFields.name),
  ...ofContainer(
    ...sharedFlags('tty'),
    switchFlag(
      '-i, --interactive',
      'Keep standard input open even if not attached',
      containerFields.openStdin,
    ),
  ),
  commandFlag('-a, --attach <stream>', 'Attach to stdin, stdout or stderr', 'repeated'),
  switchFlag('--rm', 'Automatically remove the container when it exits', runFields.autoRemove),
  // `container-spec.ts` combines this flag with the arguments after the image.
  commandFlag('--entrypoint <program>', 'Overwrite the default entrypoint of the image'),
  ...ofContainer(
    repeatedFlag('-e, --env <KEY=value>', 'Set environment variables', environment),
    repeatedFlag('--env-file <file>', 'Read environment variables from a file', environmentFiles),
    repeatedFlag('-l, --label <key=value>', 'Add a label', containerFields.labels),
    repeatedFlag('--label-file <file>', 'Read labels from a file', runFields.labelFiles),
    ...sharedFlags('workdir', 'user'),
    repeatedFlag('--group-add <group>', 'Add additional groups to join', processFields.groups),
    valueFlag('-h, --hostname <name>', 'Container host name', containerFields.hostname),
  ),
];

const FILES: RunFlags = ofContainer(
  repeatedFlag(
    '-v, --volume <volume>',
    'Mount a volume or a directory of the node: [SOURCE:]TARGET[:ro]',
    runFields.volumes,
  ),
  repeatedFlag(
    '--mount <mount>',
    'Attach a file system mount: type=volume|bind|tmpfs,source=…,target=…',
    runFields.mounts,
  ),
  repeatedFlag(
    '--tmpfs <target>',
    'Mount a tmpfs directory: TARGET[:size=64m,mode=1777,exec]',
    runFields.tmpfs,
  ),
  ...sharedFlags('read-only', 'init'),
);

/** The meaning of ports and networks depends on other flags: `container-spec.ts` parses them together. */
const NETWORK: RunFlags = [
  commandFlag('-p, --publish <port>', '[[ADDRESS:]PORT:]PORT_INSIDE[/tcp|udp|sctp]', 'repeated'),
  switchFlag('-P, --publish-all', 'Publish all exposed ports to random ports', runFields.publishAll),
  commandFlag('--expose <port>', 'Declare a port or a range, like EXPOSE in an image', 'repeated'),
  commandFlag(
    '--network <network>',
    'Connect to bridge, host, none, container:NAME or another network (name=,alias=,ip=,ip6=)',
    'repeated',
  ),
  commandFlag('--ip <address>', 'IPv4 address in the first user-defined network'),
  commandFlag('--ip6 <address>', 'IPv6 address in the first user-defined network'),
  valueFlag('--mac-address <address>', 'MAC address of the container', runFields.macAddress),
  repeatedFlag('--link <container>', 'Add a link to another container: NAME[:ALIAS]', runFields.links),
  commandFlag('--network-alias <name>', 'Add a network-scoped alias for the container', 'repeated'),
  ...ofContainer(
    repeatedFlag('--dns <address>', 'Set custom DNS servers', containerFields.dns),
    repeatedFlag('--dns-search <domain>', 'Set custom DNS search domains', containerFields.dnsSearch),
    repeatedFlag('--dns-option <option>', 'Set DNS options', containerFields.dnsOptions),
    repeatedFlag('--add-host <name:address>', 'Add a custom host-to-IP mapping (host:ip)', runFields.hosts),
  ),
];

const RESTART = valueFlag(
  '--restart <policy>',
  'Restart policy: no, always, unless-stopped or on-failure[:MAX_RETRIES]',
  runFields.restart,
);

const LIFECYCLE: RunFlags = [
  RESTART,
  ...ofContainer(
    ...sharedFlags('stop-signal'),
    valueFlag(
      '--stop-timeout <seconds>',
      'Time to wait before killing the container when it is stopped (default 10)',
      runFields.stopTimeout,
    ),
    ...sharedFlags(
      'health-cmd',
      'health-interval',
      'health-timeout',
      'health-retries',
      'health-start-period',
      'health-start-interval',
      'no-healthcheck',
    ),
  ),
];

const PRIVILEGES: RunFlags = ofContainer(
  ...sharedFlags('cap-drop', 'cap-add', 'security-opt'),
  repeatedFlag('--ulimit <name=soft[:hard]>', 'Ulimit options (-1 = unlimited)', processFields.ulimits),
  repeatedFlag('--sysctl <name=value>', 'Sysctl options', processFields.sysctls),
  ...sharedFlags('shm-size', 'oom-score-adj'),
);

const RESOURCES: RunFlags = [
  valueFlag('-m, --memory <bytes>', 'Memory limit', runFields.memory),
  valueFlag('--memory-reservation <bytes>', 'Memory soft limit', runFields.memoryReservation),
  valueFlag('--cpus <cpus>', 'Number of CPUs', runFields.cpus),
  valueFlag('--pids-limit <count>', 'Limit of processes (-1 = unlimited)', runFields.processes),
];

/** Flags that can be changed while a container runs. */
export const UPDATE_FLAGS: RunFlags = [RESTART, ...RESOURCES, ...ofContainer(...CONTROL_GROUP_FLAGS)];

const OTHER_SETTINGS: RunFlags = [
  repeatedFlag(
    '--volumes-from <container>',
    'Mount volumes from the specified containers: NAME[:ro]',
    runFields.volumesFrom,
  ),
  valueFlag('--domainname <name>', 'Container NIS domain name', runFields.domainname),
  valueFlag('--umask <digits>', 'File mode creation mask (default 0022)', runFields.umask),
  valueFlag('--cgroup-parent <group>', 'Parent control group for the container', runFields.cgroupParent),
  valueFlag('--cgroupns <mode>', 'Cgroup namespace: host or private (default private)', runFields.cgroupns),
  repeatedFlag('--annotation <key=value>', 'Add an annotation to the container', runFields.annotations),
];

/** All flags of `run` and `create` with Docker's names, in the order of the help. */
export const RUN_FLAGS: RunFlags = [
  ...PROGRAM,
  ...FILES,
  ...NETWORK,
  ...LIFECYCLE,
  ...PRIVILEGES,
  ...RESOURCES,
  ...ofContainer(
    valueFlag('--log-driver <name>', 'Logging driver for the container', logDriver),
    repeatedFlag('--log-opt <key=value>', 'Log driver options', logOptions),
  ),
  ...OTHER_SETTINGS,
  commandFlag('--cidfile <file>', 'Write the container ID to a file'),
  commandFlag('--pull <word>', 'Pull the image before running: missing, always or never (default missing)'),
  commandFlag('--platform <platform>', 'Platform of the image, such as linux/386 or amd64'),
  commandFlag('-q, --quiet', 'Suppress the pull output'),
  // --net, --net-alias and --dns-opt are Docker's aliases. An empty description hides a flag from the help.
  commandFlag('--net <network>', '', 'repeated'),
  commandFlag('--net-alias <name>', '', 'repeated'),
  ...ofContainer(
    repeatedFlag('--dns-opt <option>', '', containerFields.dnsOptions),
    ...sharedFlags('privileged'),
    ...CONTROL_GROUP_FLAGS,
    ...flagsOfSettings(DEVICES),
    ...flagsOfSettings(namespaceSettings(true)),
    ISOLATION_FLAG,
    valueFlag('--volume-driver <name>', '', runFields.volumeDriver),
    repeatedFlag(
      '--blkio-weight-device </dev/x:weight>',
      'Block IO weight (relative device weight), between 10 and 1000',
      controlGroupFields.deviceWeights,
    ),
    repeatedFlag(
      '--gpus <gpus>',
      'GPU devices to add to the container: all, a number, or device=0',
      controlGroupFields.gpus,
    ),
  ),
];
