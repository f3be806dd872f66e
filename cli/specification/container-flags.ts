import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import {
  containerFields,
  controlGroupFields,
  namespaceFields,
  processFields,
  securityOptions,
} from '../../lib/specification/container-fields.ts';
import { healthFields } from '../../lib/specification/health-fields.ts';
import { type Flag, itemsFlag, onOffFlag, repeatedFlag, switchFlag, valueFlag } from './flag.ts';

/** The reason for rejecting Docker's Windows flags. */
export const WINDOWS_ONLY = 'it works only with Windows containers';

/** Flags of both services and single containers. */
export const containerFlags = {
  workdir: valueFlag(
    '-w, --workdir <path>',
    'Working directory inside the container',
    containerFields.workdir,
  ),
  user: valueFlag(
    '-u, --user <user>',
    'Username or UID (format: name|uid[:group|gid])',
    containerFields.user,
  ),
  readOnly: switchFlag(
    '--read-only',
    "Mount the container's root filesystem as read only",
    containerFields.readOnlyRoot,
  ),
  init: switchFlag(
    '--init',
    'Run an init inside the container that forwards signals and reaps processes',
    containerFields.init,
  ),
  tty: switchFlag('-t, --tty', 'Allocate a terminal', containerFields.tty),
  stopSignal: valueFlag('--stop-signal <signal>', 'Signal to stop the container', containerFields.stopSignal),
  capAdd: repeatedFlag('--cap-add <capability>', 'Add a capability', containerFields.capabilityAdd),
  capDrop: repeatedFlag('--cap-drop <capability>', 'Drop a capability', containerFields.capabilityDrop),
  oomScoreAdj: valueFlag(
    '--oom-score-adj <score>',
    "Tune the host's OOM preferences (-1000 to 1000)",
    processFields.oomScoreAdj,
  ),
  shmSize: valueFlag('--shm-size <bytes>', 'Size of /dev/shm (default 64m)', processFields.shmSize),
  securityOpt: repeatedFlag(
    '--security-opt <option>',
    'no-new-privileges, seccomp=FILE|unconfined|builtin, apparmor=PROFILE|unconfined, label=disable|type:TYPE|level:LEVEL',
    securityOptions,
  ),
  noHealthcheck: switchFlag(
    '--no-healthcheck',
    'Disable any container-specified HEALTHCHECK',
    healthFields.enabled,
  ),
  privileged: onOffFlag(
    '--privileged',
    'Give extended privileges to the container',
    controlGroupFields.privileged,
  ),
  isolation: valueFlag('--isolation <word>', '', containerFields.isolation),
};

export const HEALTH_FLAGS: readonly Flag<ContainerSpec>[] = [
  valueFlag('--health-cmd <command>', 'Command to run to check health', healthFields.command),
  valueFlag('--health-interval <duration>', 'Time between running the check', healthFields.interval),
  valueFlag('--health-timeout <duration>', 'Maximum time to allow one check to run', healthFields.timeout),
  valueFlag(
    '--health-retries <count>',
    'Consecutive failures needed to report unhealthy',
    healthFields.retries,
  ),
  valueFlag(
    '--health-start-period <duration>',
    'Start period for the container to initialize before counting retries towards unstable',
    healthFields.startPeriod,
  ),
  valueFlag(
    '--health-start-interval <duration>',
    'Time between running the check during the start period',
    healthFields.startInterval,
  ),
];

export const CONTROL_GROUP_FLAGS: readonly Flag<ContainerSpec>[] = [
  valueFlag(
    '--cpu-period <microseconds>',
    'Limit CPU CFS (Completely Fair Scheduler) period (default 100000)',
    controlGroupFields.cpuPeriod,
  ),
  valueFlag(
    '--cpu-quota <microseconds>',
    'Limit CPU CFS (Completely Fair Scheduler) quota (-1 = unlimited)',
    controlGroupFields.cpuQuota,
  ),
  valueFlag(
    '--cpuset-cpus <list>',
    'CPUs in which to allow execution (0-3, 0,1)',
    controlGroupFields.cpusetCpus,
  ),
  valueFlag(
    '--cpuset-mems <list>',
    'MEMs in which to allow execution (0-3, 0,1)',
    controlGroupFields.cpusetMems,
  ),
  valueFlag(
    '--memory-swap <bytes>',
    'Swap limit equal to memory plus swap (-1 = unlimited; default twice the memory)',
    controlGroupFields.memorySwap,
  ),
  valueFlag(
    '--memory-swappiness <percent>',
    'Tune container memory swappiness (0 to 100)',
    controlGroupFields.memorySwappiness,
  ),
  onOffFlag('--oom-kill-disable', 'Disable OOM Killer', controlGroupFields.oomKillDisable),
  valueFlag(
    '--blkio-weight <weight>',
    'Block IO (relative weight), between 10 and 1000',
    controlGroupFields.blockWeight,
  ),
];

export const GPUS_FLAG: Flag<ContainerSpec> = repeatedFlag(
  '--gpus <gpus>',
  'GPU devices to add to the container: all, a number, or device=0',
  controlGroupFields.gpus,
);

export const BLOCK_WEIGHT_FLAG: Flag<ContainerSpec> = repeatedFlag(
  '--blkio-weight-device </dev/x:weight>',
  'Block IO weight (relative device weight), between 10 and 1000',
  controlGroupFields.deviceWeights,
);

/** Returns the flag `--cpu-shares`. `short` is the prefix for its short name, which services do not have. */
export function cpuSharesFlag(short = ''): Flag<ContainerSpec> {
  return valueFlag(
    `${short}--cpu-shares <shares>`,
    'CPU shares (relative weight), 2 to 262144 (default 1024)',
    controlGroupFields.cpuShares,
  );
}

export const DEVICE_FLAGS: readonly Flag<ContainerSpec>[] = [
  itemsFlag(
    '--device </dev/x[:/dev/y[:rwm]]>',
    'host device or directory of devices, or a named device: vendor.com/gpu=0',
    controlGroupFields.devices,
  ),
  itemsFlag(
    '--device-cgroup-rule <rule>',
    'rule to the cgroup allowed devices list (c 10:200 rwm)',
    controlGroupFields.deviceRules,
  ),
  itemsFlag(
    '--device-read-bps </dev/x:bytes>',
    'limit for the read rate (bytes per second) from a device',
    controlGroupFields.readBytesPerSecond,
  ),
  itemsFlag(
    '--device-write-bps </dev/x:bytes>',
    'limit for the write rate (bytes per second) to a device',
    controlGroupFields.writeBytesPerSecond,
  ),
  itemsFlag(
    '--device-read-iops </dev/x:count>',
    'limit for the read rate (IO per second) from a device',
    controlGroupFields.readOperationsPerSecond,
  ),
  itemsFlag(
    '--device-write-iops </dev/x:count>',
    'limit for the write rate (IO per second) to a device',
    controlGroupFields.writeOperationsPerSecond,
  ),
];

/** Returns the namespace flags. With `allowsContainer`, they also accept `container:NAME`. */
export function namespaceFlags(allowsContainer: boolean): readonly Flag<ContainerSpec>[] {
  const fields = namespaceFields(allowsContainer);
  return [
    valueFlag('--pid <mode>', 'PID namespace: host or private (default private)', fields.pid),
    valueFlag('--ipc <mode>', 'IPC mode: private, shareable, none or host (default private)', fields.ipc),
    valueFlag('--uts <mode>', 'UTS namespace: host or private (default private)', fields.uts),
    valueFlag(
      '--userns <mode>',
      "User namespace: host, or private with mapped users (default that of the node's daemon)",
      fields.userns,
    ),
  ];
}
