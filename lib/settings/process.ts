import { formatDevice } from '../containers/device.ts';
import { formatUlimitRange } from '../containers/ulimit.ts';
import type { ContainerSpec, DeviceRate, SelinuxLabel } from '../domain/container-spec.ts';
import {
  containerFields,
  controlGroupFields,
  namespaceFields,
  processFields,
  securityOptions,
} from '../specification/container-fields.ts';
import { formatByteCount } from '../text/units.ts';
import { pairs, wrapped } from './kinds.ts';
import { list, repeated, type Setting, shown, value } from './setting.ts';

type Settings = readonly Setting<ContainerSpec>[];

const SECURITY_MODULES = { since: 6, feature: 'AppArmor profiles and SELinux labels' };

export const PRIVILEGES: Settings = [
  // Dropped capabilities come first, so that one in both lists is kept.
  repeated('capabilityDrop', containerFields.capabilityDrop, {
    title: 'Dropped capabilities',
    flag: '--cap-drop <capability>',
    help: 'Drop a capability',
    key: 'cap_drop',
  }),
  repeated('capabilityAdd', containerFields.capabilityAdd, {
    title: 'Added capabilities',
    flag: '--cap-add <capability>',
    help: 'Add a capability',
    key: 'cap_add',
  }),
  value('oomScoreAdj', processFields.oomScoreAdj, {
    title: 'OOM score',
    flag: '--oom-score-adj <score>',
    help: "Tune the host's OOM preferences (-1000 to 1000)",
    key: 'oom_score_adj',
  }),
  value('shmSizeBytes', processFields.shmSize, {
    title: 'Shm size',
    flag: '--shm-size <bytes>',
    help: 'Size of /dev/shm (default 64m)',
    key: 'shm_size',
    format: formatByteCount,
  }),
  // This flag also sets the next three.
  repeated('noNewPrivileges', securityOptions, {
    title: 'No new privileges',
    flag: '--security-opt <option>',
    help: 'no-new-privileges, seccomp=FILE|unconfined|builtin, apparmor=PROFILE|unconfined, label=disable|type:TYPE|level:LEVEL',
    key: 'security_opt',
  }),
  shown('seccompProfile', { title: 'Seccomp profile' }),
  shown('apparmorProfile', { title: 'AppArmor profile', ...SECURITY_MODULES }),
  shown('selinux', {
    title: 'SELinux label',
    holds: 'disabled user role type level fileType',
    items: (label: SelinuxLabel) => Object.entries(label).map(([part, text]) => `${part}:${text}`),
    ...SECURITY_MODULES,
  }),
  list('groups', processFields.groups, {
    title: 'Groups',
    flag: '--group <group>',
    help: 'supplementary user group',
    key: 'group_add',
  }),
  list('ulimits', processFields.ulimits, {
    title: 'Ulimits',
    flag: '--ulimit <name=soft[:hard]>',
    help: 'ulimit option (-1 = unlimited)',
    key: 'ulimits',
    note: 'Limits by name, each a number or a mapping with `soft` and `hard` (-1 = unlimited)',
    holds: 'name soft hard',
    format: (limit) => `${limit.name}=${formatUlimitRange(limit)}`,
  }),
  list('sysctls', processFields.sysctls, {
    title: 'Sysctls',
    flag: '--sysctl <name=value>',
    help: 'sysctl option',
    key: 'sysctls',
    ...pairs,
  }),
  value('privileged', controlGroupFields.privileged, {
    title: 'Privileged',
    flag: '--privileged',
    help: 'Give extended privileges to the container',
    key: 'privileged',
  }),
];

export const CPU_SHARES: Setting<ContainerSpec> = value(
  'controlGroup.cpuShares',
  controlGroupFields.cpuShares,
  {
    title: 'CPU shares',
    flag: '--cpu-shares <shares>',
    help: 'CPU shares (relative weight), 2 to 262144 (default 1024)',
    key: 'cpu_shares',
  },
);

const formatRate = ({ path, rate }: DeviceRate) => `${path}:${rate}`;

export const CONTROL_GROUP: Settings = [
  value('controlGroup.cpuPeriodUs', controlGroupFields.cpuPeriod, {
    title: 'CPU period (µs)',
    flag: '--cpu-period <microseconds>',
    help: 'Limit CPU CFS (Completely Fair Scheduler) period (default 100000)',
    key: 'cpu_period',
  }),
  value('controlGroup.cpuQuotaUs', controlGroupFields.cpuQuota, {
    title: 'CPU quota (µs)',
    flag: '--cpu-quota <microseconds>',
    help: 'Limit CPU CFS (Completely Fair Scheduler) quota (-1 = unlimited)',
    key: 'cpu_quota',
  }),
  value('controlGroup.cpusetCpus', controlGroupFields.cpusetCpus, {
    title: 'CPU set',
    flag: '--cpuset-cpus <list>',
    help: 'CPUs in which to allow execution (0-3, 0,1)',
    key: 'cpuset',
  }),
  value('controlGroup.cpusetMems', controlGroupFields.cpusetMems, {
    title: 'Memory nodes',
    flag: '--cpuset-mems <list>',
    help: 'MEMs in which to allow execution (0-3, 0,1)',
  }),
  value('controlGroup.memorySwapBytes', controlGroupFields.memorySwap, {
    title: 'Memory and swap',
    flag: '--memory-swap <bytes>',
    help: 'Swap limit equal to memory plus swap (-1 = unlimited; default twice the memory)',
    key: 'memswap_limit',
    format: (bytes) => (bytes === -1 ? '-1' : formatByteCount(bytes)),
  }),
  value('controlGroup.memorySwappiness', controlGroupFields.memorySwappiness, {
    title: 'Swappiness',
    flag: '--memory-swappiness <percent>',
    help: 'Tune container memory swappiness (0 to 100)',
    key: 'mem_swappiness',
  }),
  value('controlGroup.oomKillDisable', controlGroupFields.oomKillDisable, {
    title: 'OOM killer disabled',
    flag: '--oom-kill-disable',
    help: 'Disable OOM Killer',
    key: 'oom_kill_disable',
  }),
  value('controlGroup.blockWeight', controlGroupFields.blockWeight, {
    title: 'Block weight',
    flag: '--blkio-weight <weight>',
    help: 'Block IO (relative weight), between 10 and 1000',
    key: 'blkio_config.weight',
  }),
  shown('controlGroup.deviceWeights', {
    title: 'Block weights of devices',
    holds: 'items.path items.rate',
    items: wrapped<DeviceRate>,
    format: formatRate,
    since: 6,
    feature: null,
  }),
];

function deviceRate(direction: 'read' | 'write', unit: 'bps' | 'iops'): Setting<ContainerSpec> {
  const name = `${direction}${unit === 'bps' ? 'Bytes' : 'Operations'}PerSecond` as const;
  const rate = `${direction} rate (${unit === 'bps' ? 'bytes' : 'IO'} per second)`;
  return list(`controlGroup.${name}`, controlGroupFields[name], {
    title: `Maximum ${rate}`,
    flag: `--device-${direction}-${unit} </dev/x:${unit === 'bps' ? 'bytes' : 'count'}>`,
    help: `limit for the ${rate} ${direction === 'read' ? 'from' : 'to'} a device`,
    key: `blkio_config.device_${direction}_${unit}`,
    holds: 'path rate',
    format: formatRate,
  });
}

export const DEVICES: Settings = [
  list('devices.mappings', controlGroupFields.devices, {
    title: 'Devices',
    flag: '--device </dev/x[:/dev/y[:rwm]]>',
    help: 'host device or directory of devices, or a named device: vendor.com/gpu=0',
    key: 'devices',
    holds: 'pathOnHost pathInContainer permissions',
    format: formatDevice,
  }),
  list('devices.rules', controlGroupFields.deviceRules, {
    title: 'Device rules',
    flag: '--device-cgroup-rule <rule>',
    help: 'rule to the cgroup allowed devices list (c 10:200 rwm)',
    key: 'device_cgroup_rules',
    note: 'Rules that allow devices: `c 10:200 rwm`',
  }),
  deviceRate('read', 'bps'),
  deviceRate('write', 'bps'),
  deviceRate('read', 'iops'),
  deviceRate('write', 'iops'),
];

/** With `allowsContainer`, the flags also accept `container:NAME`, which is only for single containers. */
export function namespaceSettings(allowsContainer: boolean): Settings {
  const fields = namespaceFields(allowsContainer);
  return [
    value('pidMode', fields.pid, {
      title: 'PID namespace',
      flag: '--pid <mode>',
      help: 'PID namespace: host or private (default private)',
      key: 'pid',
    }),
    value('ipcMode', fields.ipc, {
      title: 'IPC mode',
      flag: '--ipc <mode>',
      help: 'IPC mode: private, shareable, none or host (default private)',
      key: 'ipc',
    }),
    value('utsMode', fields.uts, {
      title: 'UTS namespace',
      flag: '--uts <mode>',
      help: 'UTS namespace: host or private (default private)',
      key: 'uts',
    }),
    value('usernsMode', fields.userns, {
      title: 'User namespace',
      flag: '--userns <mode>',
      help: "User namespace: host, or private with mapped users (default that of the node's daemon)",
      key: 'userns_mode',
    }),
  ];
}
