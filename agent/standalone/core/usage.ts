import { KIB, NANOSECONDS_PER_MS } from '../../../lib/text/units.ts';
import type { ContainerUsage, MemoryFigures } from '../../../proto/messages.ts';
import { unescapeMountPath } from '../../containers/executor/core/cgroup-plan.ts';

/** The folders of a container's control group; a folder is absent if the node lacks that controller. */
export interface UsageFolders {
  readonly version: 1 | 2;
  readonly cpu?: string;
  readonly memory?: string;
  readonly pids?: string;
  readonly blocks?: string;
}

/** The names of the files, by version of control groups. */
export const USAGE_FILES = {
  1: {
    cpu: 'cpuacct.usage',
    memory: 'memory.usage_in_bytes',
    limit: null,
    oomKills: 'memory.oom_control',
    maxMemory: 'memory.max_usage_in_bytes',
    blocks: 'blkio.throttle.io_service_bytes_recursive',
  },
  2: {
    cpu: 'cpu.stat',
    memory: 'memory.current',
    limit: 'memory.max',
    oomKills: 'memory.events',
    maxMemory: 'memory.peak',
    blocks: 'io.stat',
  },
} as const;

/** The contents of a container's usage files; empty for missing ones. */
export interface UsageTexts {
  readonly version: 1 | 2;
  /** cpuacct.usage or cpu.stat. */
  readonly cpu: string;
  /** memory.usage_in_bytes or memory.current. */
  readonly memory: string;
  readonly memoryStat: string;
  /** memory.max; version 1 has the limit in memory.stat. */
  readonly memoryLimit: string;
  readonly pids: string;
  /** blkio.throttle.io_service_bytes_recursive or io.stat. */
  readonly blocks: string;
  /** Traffic of the container's links; 0 when it uses the node's network. */
  readonly network: NetworkBytes;
}

export type UsageFigures = Omit<ContainerUsage, 'id' | 'name' | 'sampledAtMs' | 'cpuRatio' | 'memory'>;

export const NO_USAGE: UsageFigures = {
  cpuTimeMs: 0,
  memoryBytes: 0,
  memoryLimitBytes: 0,
  receivedBytes: 0,
  sentBytes: 0,
  readBytes: 0,
  writtenBytes: 0,
  processes: 0,
};

export interface UsageSample {
  readonly sampledAtMs: number;
  readonly cpuTimeMs: number;
}

const MICROSECONDS_PER_MS = 1_000;

/** Finds a control group in the text of /proc/self/mountinfo (proc_pid_mountinfo(5)). */
export function usageFolders(mountinfo: string, cgroupPath: string): UsageFolders {
  const byController = new Map<string, string>();
  let unified: string | undefined;
  for (const line of mountinfo.split('\n')) {
    const [before, after] = line.split(' - ');
    const [type, , options] = after?.split(' ') ?? [];
    const folder = unescapeMountPath(before?.split(' ')[4] ?? '') + cgroupPath;
    if (type === 'cgroup2') unified ??= folder;
    if (type !== 'cgroup') continue;
    for (const controller of options?.split(',') ?? []) {
      if (!byController.has(controller)) byController.set(controller, folder);
    }
  }
  const pids = byController.get('pids');
  if (pids === undefined && unified !== undefined) {
    return { version: 2, cpu: unified, memory: unified, pids: unified, blocks: unified };
  }
  const [cpu, memory, blocks] = ['cpuacct', 'memory', 'blkio'].map((name) => byController.get(name));
  return {
    version: 1,
    ...(cpu === undefined ? {} : { cpu }),
    ...(memory === undefined ? {} : { memory }),
    ...(pids === undefined ? {} : { pids }),
    ...(blocks === undefined ? {} : { blocks }),
  };
}

function parseCount(text: string | undefined): number {
  const value = Number.parseInt(text ?? '', 10);
  return Number.isNaN(value) ? 0 : value;
}

/** More than the digits of the kernel's largest number. */
const NUMBER_LENGTH = 24;

/** Returns the number in the line `name number`; 0 when there is no line with this name. */
function statOf(text: string, name: string): number {
  const isFirst = text.startsWith(`${name} `);
  const start = isFirst ? 0 : text.indexOf(`\n${name} `) + 1;
  if (start === 0 && !isFirst) return 0;
  const numberStart = start + name.length + 1;
  return parseCount(text.slice(numberStart, numberStart + NUMBER_LENGTH));
}

export function parseMemoryTotal(text: string): number {
  return parseCount(/^MemTotal:\s+(\d+) kB$/m.exec(text)?.[1]) * KIB;
}

/** A line of /proc/PID/net/dev: bytes are the first of eight numbers in each direction. */
const LINK = /^\s*(\S+):\s*(\d+)(?:\s+\d+){7}\s+(\d+)/gm;

export interface NetworkBytes {
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

/** Returns the traffic of each link except the loopback, from the text of /proc/PID/net/dev. */
export function parseLinks(text: string): ReadonlyMap<string, NetworkBytes> {
  const links = new Map<string, NetworkBytes>();
  for (const [, name = '', received, sent] of text.matchAll(LINK)) {
    if (name !== 'lo') links.set(name, { receivedBytes: parseCount(received), sentBytes: parseCount(sent) });
  }
  return links;
}

export function parseNetworkBytes(text: string): NetworkBytes {
  let receivedBytes = 0;
  let sentBytes = 0;
  for (const link of parseLinks(text).values()) {
    receivedBytes += link.receivedBytes;
    sentBytes += link.sentBytes;
  }
  return { receivedBytes, sentBytes };
}

/** Returns the number of OOM kills, from memory.oom_control or memory.events. */
export function parseOomKills(text: string): number {
  return statOf(text, 'oom_kill');
}

function parseBlocks(
  version: 1 | 2,
  text: string,
): { readonly readBytes: number; readonly writtenBytes: number } {
  const sum = (pattern: RegExp): number =>
    [...text.matchAll(pattern)].reduce((total, [, value]) => total + parseCount(value), 0);
  return version === 1
    ? { readBytes: sum(/^\d+:\d+ Read (\d+)$/gm), writtenBytes: sum(/^\d+:\d+ Write (\d+)$/gm) }
    : { readBytes: sum(/\brbytes=(\d+)/g), writtenBytes: sum(/\bwbytes=(\d+)/g) };
}

/** Parses the usage. Like Docker, excludes inactive file cache and caps the memory limit at the node's memory. */
export function parseUsage(texts: UsageTexts, nodeMemoryBytes: number): UsageFigures {
  const isVersion1 = texts.version === 1;
  const cache = statOf(texts.memoryStat, isVersion1 ? 'total_inactive_file' : 'inactive_file');
  const used = parseCount(texts.memory);
  const limit = isVersion1
    ? statOf(texts.memoryStat, 'hierarchical_memory_limit') || nodeMemoryBytes
    : Number.parseInt(texts.memoryLimit, 10);
  return {
    cpuTimeMs: isVersion1
      ? parseCount(texts.cpu) / NANOSECONDS_PER_MS
      : statOf(texts.cpu, 'usage_usec') / MICROSECONDS_PER_MS,
    memoryBytes: cache < used ? used - cache : used,
    memoryLimitBytes: Number.isNaN(limit) ? nodeMemoryBytes : Math.min(limit, nodeMemoryBytes),
    ...texts.network,
    ...parseBlocks(texts.version, texts.blocks),
    processes: parseCount(texts.pids),
  };
}

/** Parses the kernel's memory statistics; `maxUsage` is the text of memory.max_usage_in_bytes or memory.peak. */
export function parseMemory({ memory, memoryStat }: UsageTexts, maxUsage: string): MemoryFigures {
  return {
    usageBytes: parseCount(memory),
    ...(maxUsage === '' ? {} : { maxUsageBytes: parseCount(maxUsage) }),
    parts: [...memoryStat.matchAll(/^(\S+) (\d+)$/gm)].map(([, name = '', value]) => ({
      name,
      value: parseCount(value),
    })),
  };
}

/** Returns the CPU usage between two samples, where 1 is one processor; undefined if it cannot be computed. */
export function cpuRatio(before: UsageSample | undefined, now: UsageSample): number | undefined {
  if (before === undefined || now.sampledAtMs <= before.sampledAtMs) return undefined;
  // The CPU time went down, so the container has restarted and the samples cannot be compared.
  if (now.cpuTimeMs < before.cpuTimeMs) return undefined;
  return (now.cpuTimeMs - before.cpuTimeMs) / (now.sampledAtMs - before.sampledAtMs);
}
