import type { ControlGroupSettings, DeviceRate } from '../domain/container-spec.ts';
import type { Resources } from '../domain/objects.ts';
import { invalid, quote, requireInteger, requireText } from '../text/requirements.ts';

/** The maximum number of devices in one list of rates. */
export const MAX_DEVICE_RATES = 32;
const UNLIMITED = -1;
const SHARES = { min: 2, max: 262_144 };
const PERIOD_US = { min: 1_000, max: 1_000_000 };
/** The kernel's smallest quota (sched-bwc). */
const MIN_QUOTA_US = 1_000;
const SWAPPINESS = { min: 0, max: 100 };
const BLOCK_WEIGHT = { min: 10, max: 1_000 };
/** The highest number of a CPU or memory node that the kernel supports. */
const MAX_SET_NUMBER = 8_191;

/** Reports whether the text is a list of numbers and ranges, `0-2,4`. */
export function isNumberSet(text: string): boolean {
  return text.split(',').every((part) => {
    const [, first, last = first] = /^(\d{1,4})(?:-(\d{1,4}))?$/.exec(part) ?? [];
    return first !== undefined && Number(first) <= Number(last) && Number(last) <= MAX_SET_NUMBER;
  });
}

function validateProcessors(subject: string, settings: ControlGroupSettings): void {
  const { cpuShares, cpuQuotaUs, cpuPeriodUs } = settings;
  if (cpuShares !== undefined) requireInteger(subject, 'cpu-shares', cpuShares, SHARES);
  if (cpuPeriodUs !== undefined) requireInteger(subject, 'cpu-period (µs)', cpuPeriodUs, PERIOD_US);
  if (cpuQuotaUs !== undefined && cpuQuotaUs !== UNLIMITED) {
    const bounds = { min: MIN_QUOTA_US, max: Number.MAX_SAFE_INTEGER };
    requireInteger(subject, 'cpu-quota (µs)', cpuQuotaUs, bounds);
  }
  for (const [name, set] of [
    ['cpuset-cpus', settings.cpusetCpus],
    ['cpuset-mems', settings.cpusetMems],
  ] as const) {
    if (set !== undefined && !isNumberSet(set)) {
      throw invalid(
        subject,
        `${name} must be a list of numbers and ranges, not ${quote(set)}`,
        'for example: 0-2,4',
      );
    }
  }
}

function validateRates(subject: string, name: string, rates: readonly DeviceRate[]): void {
  if (rates.length > MAX_DEVICE_RATES) {
    throw invalid(subject, `${name} has ${rates.length} devices, more than the ${MAX_DEVICE_RATES} allowed`);
  }
  const paths = new Set<string>();
  for (const { path, rate } of rates) {
    requireText(subject, name, path);
    if (!path.startsWith('/')) throw invalid(subject, `${name}: ${quote(path)} is not an absolute path`);
    if (paths.has(path)) throw invalid(subject, `${name} is given twice for ${quote(path)}`);
    paths.add(path);
    requireInteger(subject, `${name} of ${quote(path)}`, rate, { min: 1, max: Number.MAX_SAFE_INTEGER });
  }
}

function validateMemory(subject: string, settings: ControlGroupSettings, limits: Resources): void {
  const { memorySwapBytes, memorySwappiness } = settings;
  if (memorySwappiness !== undefined)
    requireInteger(subject, 'memory-swappiness', memorySwappiness, SWAPPINESS);
  if (memorySwapBytes === undefined) return;
  if (memorySwapBytes !== UNLIMITED) {
    requireInteger(subject, 'memory-swap', memorySwapBytes, { min: 1, max: Number.MAX_SAFE_INTEGER });
  }
  const { memoryBytes } = limits;
  if (memoryBytes === undefined) {
    if (memorySwapBytes === UNLIMITED) return;
    throw invalid(
      subject,
      'memory-swap needs a memory limit: memory-swap is the total of memory and swap',
      'add --memory, or --limit-memory for a service',
    );
  }
  if (memorySwapBytes !== UNLIMITED && memorySwapBytes < memoryBytes) {
    throw invalid(
      subject,
      'memory-swap must not be less than the memory limit: memory-swap is the total of memory and swap',
      'to disable swap, set memory-swap to the memory limit',
    );
  }
}

/** Validates control group settings together with the `limits`, by Docker's rules. Throws INVALID_ARGUMENT. */
export function validateControlGroup(
  subject: string,
  settings: ControlGroupSettings,
  limits: Resources,
): void {
  validateProcessors(subject, settings);
  const { cpuQuotaUs, cpuPeriodUs, blockWeight } = settings;
  if (limits.nanoCpus !== undefined && (cpuQuotaUs !== undefined || cpuPeriodUs !== undefined)) {
    throw invalid(subject, 'cpus conflicts with cpu-quota and cpu-period: use one of them');
  }
  validateMemory(subject, settings, limits);
  if (blockWeight !== undefined) requireInteger(subject, 'blkio-weight', blockWeight, BLOCK_WEIGHT);
  const weights = settings.deviceWeights?.items ?? [];
  validateRates(subject, 'blkio-weight-device', weights);
  for (const { path, rate } of weights)
    requireInteger(subject, `blkio-weight-device of ${quote(path)}`, rate, BLOCK_WEIGHT);
  validateRates(subject, 'device-read-bps', settings.readBytesPerSecond);
  validateRates(subject, 'device-write-bps', settings.writeBytesPerSecond);
  validateRates(subject, 'device-read-iops', settings.readOperationsPerSecond);
  validateRates(subject, 'device-write-iops', settings.writeOperationsPerSecond);
}
