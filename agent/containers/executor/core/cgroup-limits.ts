import type { ControlGroupSettings, DeviceRate } from '../../../../lib/domain/container-spec.ts';
import { SkepError } from '../../../../lib/errors.ts';
import type { CgroupLimits } from '../executor.ts';
import type { Step } from '../protocol.ts';
import { utf8 } from './field-writer.ts';
import { WRITE_OPTIONAL } from './step-flags.ts';

/** The `major:minor` numbers of rate-limited block devices, by path on the node. */
export type BlockNumbers = ReadonlyMap<string, string>;

const CFS_PERIOD_US = 100_000;
/** The kernel's minimum quota (sched-bwc). */
const MIN_QUOTA_US = 1_000;
/** The kernel's value for unlimited swap and processor time. */
const UNLIMITED = -1;
/** Ranges of version 1's shares and weights and of version 2's weights, as runc converts them. */
const MIN_SHARES = 2;
const MAX_SHARES = 262_144;
const MAX_WEIGHT = 10_000;
const MIN_BLOCK_WEIGHT = 10;
const BLOCK_WEIGHT_SPAN = 990;
const WEIGHT_SPAN = 9_999;

const NO_SETTINGS: ControlGroupSettings = {
  readBytesPerSecond: [],
  writeBytesPerSecond: [],
  readOperationsPerSecond: [],
  writeOperationsPerSecond: [],
};

/** Writes a control group file; with `optional`, a failure is ignored. */
export function writeLimit(folder: string, file: string, value: string, optional = false): Step {
  const step: Step = {
    kind: 'hostWrite',
    name: `set ${file} to ${value}`,
    path: `${folder}/${file}`,
    bytes: utf8(value),
  };
  return optional ? { ...step, flags: WRITE_OPTIONAL } : step;
}

/** Returns a step that sets a limit. The start fails if the kernel has neither `file` nor `fallback`. */
function requiredLimit(
  option: string,
  folder: string,
  file: string,
  value: string,
  fallback?: { readonly file: string; readonly value: string },
): Step {
  return {
    kind: 'limit',
    name: `set ${option} to ${value}`,
    path: `${folder}/${file}`,
    bytes: utf8(value),
    ...(fallback === undefined ? {} : { other: `${folder}/${fallback.file}`, text: fallback.value }),
  };
}

function unsupportedLimit(option: string, reason: string): SkepError {
  return new SkepError('FAILED_PRECONDITION', `cannot set ${option} on this node: ${reason}`, {
    help: 'remove the option, or run the container on another node',
  });
}

/** Returns the processor time per period in microseconds. */
function quotaUs(nanoCpus: number): number {
  return Math.max(MIN_QUOTA_US, Math.floor((nanoCpus * CFS_PERIOD_US) / 1e9));
}

/**
 * Converts cgroup v1 CPU shares to cgroup v2 cpu.weight (1 to 10,000), as runc does since 1.3.2. The curve is quadratic
 * in the logarithms: it maps minimum to minimum, maximum to maximum, and the default of 1024 to 100.
 */
export function weightOfShares(shares: number): number {
  if (shares <= MIN_SHARES) return 1;
  if (shares >= MAX_SHARES) return MAX_WEIGHT;
  const doublings = Math.log2(shares);
  return Math.ceil(10 ** ((doublings * (doublings + 125)) / 612 - 7 / 34));
}

/** Converts version 1's block device weight to version 2's io.weight (1 to 10,000). */
export function weightOfBlockWeight(weight: number): number {
  return 1 + Math.floor(((weight - MIN_BLOCK_WEIGHT) * WEIGHT_SPAN) / BLOCK_WEIGHT_SPAN);
}

interface RateFiles {
  readonly option: string;
  readonly rates: readonly DeviceRate[];
  /** The file in version 1 and the key in version 2's io.max. */
  readonly file: string;
  readonly key: string;
}

function rateFiles(settings: ControlGroupSettings): readonly RateFiles[] {
  const file = (name: string): string => `blkio.throttle.${name}_device`;
  return [
    {
      option: '--device-read-bps',
      rates: settings.readBytesPerSecond,
      file: file('read_bps'),
      key: 'rbps',
    },
    {
      option: '--device-write-bps',
      rates: settings.writeBytesPerSecond,
      file: file('write_bps'),
      key: 'wbps',
    },
    {
      option: '--device-read-iops',
      rates: settings.readOperationsPerSecond,
      file: file('read_iops'),
      key: 'riops',
    },
    {
      option: '--device-write-iops',
      rates: settings.writeOperationsPerSecond,
      file: file('write_iops'),
      key: 'wiops',
    },
  ];
}

/** Returns the weights of single devices, in version 1's scale. */
function weightsOf({ deviceWeights }: ControlGroupSettings): readonly DeviceRate[] {
  return deviceWeights?.items ?? [];
}

function deviceNumberOf(numbers: BlockNumbers, option: string, { path }: DeviceRate): string {
  const number = numbers.get(path);
  if (number === undefined) throw unsupportedLimit(`${option} ${path}`, 'not a block device');
  return number;
}

export function limitedDevices(settings: ControlGroupSettings = NO_SETTINGS): readonly string[] {
  const rates = rateFiles(settings).flatMap((file) => file.rates);
  return [...new Set([...rates, ...weightsOf(settings)].map(({ path }) => path))];
}

/** Returns the additional controllers that the settings need (version 1 names), each with its option. */
export function additionalControllers(
  settings: ControlGroupSettings = NO_SETTINGS,
): ReadonlyMap<'cpuset' | 'blkio', string> {
  const needed = new Map<'cpuset' | 'blkio', string>();
  if (settings.cpusetMems !== undefined) needed.set('cpuset', '--cpuset-mems');
  if (settings.cpusetCpus !== undefined) needed.set('cpuset', '--cpuset-cpus');
  for (const { option, rates } of rateFiles(settings)) if (rates.length > 0) needed.set('blkio', option);
  if (settings.blockWeight !== undefined) needed.set('blkio', '--blkio-weight');
  if (weightsOf(settings).length > 0) needed.set('blkio', '--blkio-weight-device');
  return needed;
}

/** Throws FAILED_PRECONDITION for a setting whose version 1 controller is not mounted on the node. */
export function requireControllers(available: readonly string[], settings?: ControlGroupSettings): void {
  for (const [controller, option] of additionalControllers(settings)) {
    if (!available.includes(controller)) {
      throw unsupportedLimit(option, `no ${controller} controller`);
    }
  }
}

function processorLimits(folder: string, limits: CgroupLimits, settings: ControlGroupSettings): Step[] {
  const { cpuShares, cpuPeriodUs, cpuQuotaUs } = settings;
  const steps: Step[] = [];
  if (cpuShares !== undefined)
    steps.push(requiredLimit('--cpu-shares', folder, 'cpu.shares', String(cpuShares)));
  if (limits.nanoCpus !== null) {
    steps.push(writeLimit(folder, 'cpu.cfs_period_us', String(CFS_PERIOD_US)));
    steps.push(writeLimit(folder, 'cpu.cfs_quota_us', String(quotaUs(limits.nanoCpus))));
    return steps;
  }
  if (cpuPeriodUs !== undefined)
    steps.push(requiredLimit('--cpu-period', folder, 'cpu.cfs_period_us', String(cpuPeriodUs)));
  if (cpuQuotaUs !== undefined)
    steps.push(requiredLimit('--cpu-quota', folder, 'cpu.cfs_quota_us', String(cpuQuotaUs)));
  return steps;
}

function memoryLimits(folder: string, limits: CgroupLimits, settings: ControlGroupSettings): Step[] {
  const { memorySwapBytes, memorySwappiness, oomKillDisable } = settings;
  const steps: Step[] = [];
  const add = (option: string, file: string, value: number): void => {
    steps.push(requiredLimit(option, folder, file, String(value)));
  };
  if (limits.memoryBytes !== null) {
    steps.push(writeLimit(folder, 'memory.limit_in_bytes', String(limits.memoryBytes)));
    // Allow as much swap as memory, like Docker. The file is missing when the kernel does not account for swap.
    if (memorySwapBytes === undefined)
      steps.push(writeLimit(folder, 'memory.memsw.limit_in_bytes', String(limits.memoryBytes * 2), true));
  }
  if (memorySwapBytes !== undefined) add('--memory-swap', 'memory.memsw.limit_in_bytes', memorySwapBytes);
  const reservation = limits.memoryReservationBytes ?? null;
  if (reservation !== null) add('the memory reservation', 'memory.soft_limit_in_bytes', reservation);
  if (memorySwappiness !== undefined) add('--memory-swappiness', 'memory.swappiness', memorySwappiness);
  if (oomKillDisable === true) add('--oom-kill-disable', 'memory.oom_control', 1);
  return steps;
}

function processorSets(folder: string, { cpusetCpus, cpusetMems }: ControlGroupSettings): Step[] {
  const steps: Step[] = [];
  if (cpusetCpus !== undefined) steps.push(requiredLimit('--cpuset-cpus', folder, 'cpuset.cpus', cpusetCpus));
  if (cpusetMems !== undefined) steps.push(requiredLimit('--cpuset-mems', folder, 'cpuset.mems', cpusetMems));
  return steps;
}

function blockLimits(folder: string, settings: ControlGroupSettings, numbers: BlockNumbers): Step[] {
  const steps: Step[] = [];
  if (settings.blockWeight !== undefined) {
    const value = String(settings.blockWeight);
    // The file name depends on the kernel's block device scheduler.
    steps.push(
      requiredLimit('--blkio-weight', folder, 'blkio.weight', value, { file: 'blkio.bfq.weight', value }),
    );
  }
  for (const weight of weightsOf(settings)) {
    const option = '--blkio-weight-device';
    const value = `${deviceNumberOf(numbers, option, weight)} ${weight.rate}`;
    const fallback = { file: 'blkio.bfq.weight_device', value };
    steps.push(requiredLimit(option, folder, 'blkio.weight_device', value, fallback));
  }
  for (const { option, rates, file } of rateFiles(settings)) {
    for (const rate of rates)
      steps.push(
        requiredLimit(option, folder, file, `${deviceNumberOf(numbers, option, rate)} ${rate.rate}`),
      );
  }
  return steps;
}

export function version1Limits(
  controller: string,
  mountPoint: string,
  folder: string,
  limits: CgroupLimits,
  numbers: BlockNumbers,
): Step[] {
  const settings = limits.controlGroup ?? NO_SETTINGS;
  switch (controller) {
    case 'cpu':
      return processorLimits(folder, limits, settings);
    case 'memory':
      return memoryLimits(folder, limits, settings);
    case 'pids':
      return limits.pids === null ? [] : [writeLimit(folder, 'pids.max', String(limits.pids))];
    case 'cpuset':
      // A new cpuset group has no processors, so it must inherit them before anything can run in it.
      return [
        { kind: 'cpuset', name: `give ${folder} processors`, path: folder, other: mountPoint },
        ...processorSets(folder, settings),
      ];
    case 'blkio':
      return blockLimits(folder, settings, numbers);
    default:
      return [];
  }
}

function version2Memory(folder: string, limits: CgroupLimits, settings: ControlGroupSettings): Step[] {
  // Version 2 has no swappiness, and cannot disable the OOM killer. Users get a warning at the creation.
  const { memorySwapBytes } = settings;
  const steps: Step[] = [];
  if (limits.memoryBytes !== null) steps.push(writeLimit(folder, 'memory.max', String(limits.memoryBytes)));
  if (memorySwapBytes === undefined && limits.memoryBytes !== null) {
    steps.push(writeLimit(folder, 'memory.swap.max', String(limits.memoryBytes), true));
  }
  if (memorySwapBytes !== undefined) {
    // Version 2 counts swap separately; the option counts memory and swap together.
    const swap =
      memorySwapBytes === UNLIMITED
        ? 'max'
        : String(Math.max(0, memorySwapBytes - (limits.memoryBytes ?? 0)));
    steps.push(requiredLimit('--memory-swap', folder, 'memory.swap.max', swap));
  }
  const reservation = limits.memoryReservationBytes ?? null;
  if (reservation !== null)
    steps.push(requiredLimit('the memory reservation', folder, 'memory.low', String(reservation)));
  return steps;
}

function version2Processors(folder: string, limits: CgroupLimits, settings: ControlGroupSettings): Step[] {
  const { cpuShares, cpuPeriodUs, cpuQuotaUs } = settings;
  const steps: Step[] = [];
  if (cpuShares !== undefined)
    steps.push(requiredLimit('--cpu-shares', folder, 'cpu.weight', String(weightOfShares(cpuShares))));
  if (limits.nanoCpus !== null) {
    steps.push(writeLimit(folder, 'cpu.max', `${quotaUs(limits.nanoCpus)} ${CFS_PERIOD_US}`));
  } else if (cpuQuotaUs !== undefined || cpuPeriodUs !== undefined) {
    const quota = cpuQuotaUs === undefined || cpuQuotaUs === UNLIMITED ? 'max' : String(cpuQuotaUs);
    const option = cpuQuotaUs === undefined ? '--cpu-period' : '--cpu-quota';
    steps.push(requiredLimit(option, folder, 'cpu.max', `${quota} ${cpuPeriodUs ?? CFS_PERIOD_US}`));
  }
  return steps;
}

function version2Block(folder: string, settings: ControlGroupSettings, numbers: BlockNumbers): Step[] {
  const steps: Step[] = [];
  if (settings.blockWeight !== undefined) {
    const fallback = { file: 'io.weight', value: String(weightOfBlockWeight(settings.blockWeight)) };
    steps.push(
      requiredLimit('--blkio-weight', folder, 'io.bfq.weight', String(settings.blockWeight), fallback),
    );
  }
  for (const weight of weightsOf(settings)) {
    const option = '--blkio-weight-device';
    const number = deviceNumberOf(numbers, option, weight);
    const fallback = { file: 'io.weight', value: `${number} ${weightOfBlockWeight(weight.rate)}` };
    steps.push(requiredLimit(option, folder, 'io.bfq.weight', `${number} ${weight.rate}`, fallback));
  }
  for (const { option, rates, key } of rateFiles(settings)) {
    for (const rate of rates) {
      const line = `${deviceNumberOf(numbers, option, rate)} ${key}=${rate.rate}`;
      steps.push(requiredLimit(option, folder, 'io.max', line));
    }
  }
  return steps;
}

/** Returns the steps that set the limits of a cgroup v2 group. Throws FAILED_PRECONDITION for unsupported limits. */
export function version2Limits(folder: string, limits: CgroupLimits, numbers: BlockNumbers): Step[] {
  const settings = limits.controlGroup ?? NO_SETTINGS;
  return [
    ...version2Processors(folder, limits, settings),
    ...processorSets(folder, settings),
    ...version2Memory(folder, limits, settings),
    ...(limits.pids === null ? [] : [writeLimit(folder, 'pids.max', String(limits.pids))]),
    ...version2Block(folder, settings, numbers),
  ];
}
