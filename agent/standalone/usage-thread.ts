// Reads usage in a thread: reading the thousands of small files of a busy node would block the event loop.

import { readFileSync, readlinkSync } from 'node:fs';
import { parentPort } from 'node:worker_threads';
import { assert, tryOr } from '../../lib/errors.ts';
import { collectYoungGarbage } from '../../platform/idle-memory.ts';
import { systemClock } from '../../platform/system-clock.ts';
import { taskLinkName } from '../network/core/names.ts';
import {
  type NetworkBytes,
  parseLinks,
  parseMemory,
  parseMemoryTotal,
  parseNetworkBytes,
  parseOomKills,
  parseUsage,
  USAGE_FILES,
  type UsageFolders,
  usageFolders,
} from './core/usage.ts';
import { createOpenFileCache } from './open-file-cache.ts';
import type { ContainerToRead, UsageReading, UsageRequest, UsageResponse } from './usage-reader.ts';

const NO_BYTES: NetworkBytes = { receivedBytes: 0, sentBytes: 0 };

assert(parentPort !== null, 'this file runs in a worker thread');
const port = parentPort;
const { nowMs } = systemClock;
const openFiles = createOpenFileCache(nowMs);

function textOf(path: string): string {
  return tryOr(() => readFileSync(path, 'latin1'), '');
}

function networkNamespaceOf(process: string): string {
  return tryOr(() => readlinkSync(`/proc/${process}/ns/net`), '');
}

/** The data that all containers of one request share. */
interface Round {
  readonly nodeMemoryBytes: number;
  /** The mount point of each hierarchy. */
  readonly roots: UsageFolders;
  /** The node's links, including the node's ends of the containers' links. */
  readonly links: ReadonlyMap<string, NetworkBytes>;
  readonly withMemory: boolean;
}

/** Cached link names, which are slow to compute. */
const linkNames = new Map<string, string>();
const MAX_LINK_NAMES = 8_192;

function linkNameOf(id: string): string {
  let name = linkNames.get(id);
  if (name === undefined) {
    if (linkNames.size >= MAX_LINK_NAMES) linkNames.clear();
    name = taskLinkName(id);
    linkNames.set(id, name);
  }
  return name;
}

/** Returns a container's traffic; zero if it uses the node's network. */
function networkOf({ id, pid }: ContainerToRead, { links }: Round): NetworkBytes {
  const link = links.get(linkNameOf(id));
  // These counters belong to the node's end of the link, so the directions are swapped.
  if (link !== undefined) return { receivedBytes: link.sentBytes, sentBytes: link.receivedBytes };
  const namespace = networkNamespaceOf(String(pid));
  if (namespace === '' || namespace === networkNamespaceOf('self')) return NO_BYTES;
  return parseNetworkBytes(textOf(`/proc/${pid}/net/dev`));
}

function readUsage(container: ContainerToRead, round: Round): UsageReading {
  const { id, pid, cgroupPath } = container;
  const { version, cpu, memory, pids, blocks } = round.roots;
  const names = USAGE_FILES[version];
  // Include the PID: a restarted container has new control groups at the same paths, which must be reopened.
  const owner = `${id} ${pid}`;
  const read = (root: string | undefined, name: string | null): string =>
    root === undefined || name === null ? '' : openFiles.read(owner, root + cgroupPath, name);
  const texts = {
    version,
    cpu: read(cpu, names.cpu),
    memory: read(memory, names.memory),
    memoryStat: read(memory, 'memory.stat'),
    memoryLimit: read(memory, names.limit),
    pids: read(pids, 'pids.current'),
    blocks: read(blocks, names.blocks),
    network: networkOf(container, round),
  };
  const usage = parseUsage(texts, round.nodeMemoryBytes);
  const hasLimit = usage.memoryLimitBytes < round.nodeMemoryBytes;
  return {
    sampledAtMs: nowMs(),
    ...usage,
    // The kernel kills processes for exceeding a limit only if the container has one.
    oomKills: hasLimit ? parseOomKills(read(memory, names.oomKills)) : 0,
    ...(round.withMemory ? { memory: parseMemory(texts, read(memory, names.maxMemory)) } : {}),
  };
}

port.on('message', ({ requestId, containers, withMemory }: UsageRequest) => {
  const round = {
    nodeMemoryBytes: parseMemoryTotal(textOf('/proc/meminfo')),
    roots: usageFolders(textOf('/proc/self/mountinfo'), ''),
    links: parseLinks(textOf('/proc/self/net/dev')),
    withMemory,
  };
  const response: UsageResponse = {
    requestId,
    readings: containers.map((container) => readUsage(container, round)),
  };
  port.postMessage(response);
  openFiles.closeUnused(nowMs());
  collectYoungGarbage();
});
