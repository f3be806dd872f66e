import type { BigIntStats } from 'node:fs';
import { readdir, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { DeviceMapping } from '../../../lib/domain/container-spec.ts';
import { SkepError } from '../../../lib/errors.ts';
import { limitedDevices } from './core/cgroup-limits.ts';
import {
  type DeviceNode,
  deviceNumbers,
  deviceType,
  type FoundDevices,
  MAX_DEVICES,
  NO_DEVICES,
  pathBelow,
} from './core/device-plan.ts';
import type { ContainerRequest } from './executor.ts';

/** Folders of /dev that are not passed on: a container has its own, or must not see them (runc, GetDevices). */
const SKIPPED_FOLDERS: readonly string[] = ['pts', 'shm', 'fd', 'mqueue', '.lxc', '.lxd-mounts', '.udev'];
const PER_CONTAINER_DEVICES: readonly string[] = ['console', 'ptmx'];
/** Maximum depth below a mapped folder. */
const MAX_DEPTH = 16;

function refuse(path: string, problem: string, cause?: unknown): SkepError {
  return new SkepError('FAILED_PRECONDITION', `device ${path} ${problem}`, {
    cause,
    help: 'the device must exist on every node where the container may run: add a constraint, or remove the device',
  });
}

function statOf(path: string): Promise<BigIntStats> {
  return stat(path, { bigint: true });
}

function nodeOf(status: BigIntStats, pathInContainer: string, permissions: string): DeviceNode | null {
  const mode = Number(status.mode);
  const type = deviceType(mode);
  if (type === undefined) return null;
  const { uid, gid, rdev } = status;
  return {
    ...deviceNumbers(rdev),
    pathInContainer,
    type,
    number: rdev,
    mode,
    userId: Number(uid),
    groupId: Number(gid),
    permissions,
  };
}

/** Returns every device in a folder and below it. Links are not followed, so nothing is found twice. */
async function devicesBelow(
  folder: string,
  mapping: DeviceMapping,
  skip: (name: string, depth: number) => boolean,
  depth = 0,
): Promise<DeviceNode[]> {
  if (depth > MAX_DEPTH) throw refuse(folder, `is more than ${MAX_DEPTH} folders deep`);
  const nodes: DeviceNode[] = [];
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    if (skip(entry.name, depth)) continue;
    const path = join(folder, entry.name);
    if (entry.isDirectory()) nodes.push(...(await devicesBelow(path, mapping, skip, depth + 1)));
    else if (entry.isBlockDevice() || entry.isCharacterDevice()) {
      // A device may disappear while the folder is read.
      const status = await statOf(path).catch(() => null);
      const node = status === null ? null : nodeOf(status, pathBelow(mapping, path), mapping.permissions);
      if (node !== null) nodes.push(node);
    }
    if (nodes.length > MAX_DEVICES) throw refuse(folder, `contains more than ${MAX_DEVICES} devices`);
  }
  return nodes;
}

/** Reports whether this entry of /dev is separate for each container, or hidden. */
function isPerContainer(name: string, depth: number): boolean {
  return SKIPPED_FOLDERS.includes(name) || (depth === 0 && PER_CONTAINER_DEVICES.includes(name));
}

async function devicesOf(mapping: DeviceMapping): Promise<readonly DeviceNode[]> {
  const path = await realpath(mapping.pathOnHost).catch((cause: unknown) => {
    throw refuse(mapping.pathOnHost, 'does not exist on the node', cause);
  });
  const status = await statOf(path);
  const node = nodeOf(status, mapping.pathInContainer, mapping.permissions);
  if (node !== null) return [node];
  if (!status.isDirectory()) throw refuse(mapping.pathOnHost, 'is not a device');
  const nodes = await devicesBelow(
    path,
    { ...mapping, pathOnHost: path },
    (name, depth) => path === '/dev' && isPerContainer(name, depth),
  );
  if (nodes.length === 0) throw refuse(mapping.pathOnHost, 'is a folder without devices');
  return nodes;
}

/** Returns all devices of the node's /dev except those that are separate for each container. */
function allDevices(): Promise<readonly DeviceNode[]> {
  const mapping = { pathOnHost: '/dev', pathInContainer: '/dev', permissions: 'rwm' };
  return devicesBelow('/dev', mapping, isPerContainer);
}

async function blockNumber(path: string): Promise<readonly [path: string, number: string]> {
  const status = await statOf(path).catch((cause: unknown) => {
    throw refuse(path, 'does not exist on the node, so its rate cannot be limited', cause);
  });
  if (!status.isBlockDevice()) throw refuse(path, 'is not a block device, so its rate cannot be limited');
  const { major, minor } = deviceNumbers(status.rdev);
  return [path, `${major}:${minor}`];
}

/**
 * Finds the node's devices for a request; all of them for a privileged container. Requested devices replace others with
 * the same path in the container. Throws FAILED_PRECONDITION for a path that does not exist or is not a device.
 */
export async function findDevices(
  request: Pick<ContainerRequest, 'id' | 'devices' | 'controlGroup' | 'privileged'>,
): Promise<FoundDevices> {
  const mappings = request.devices ?? [];
  const limited = limitedDevices(request.controlGroup);
  if (mappings.length === 0 && limited.length === 0 && request.privileged !== true) return NO_DEVICES;
  const [all, requested, numbers] = await Promise.all([
    request.privileged === true ? allDevices() : [],
    Promise.all(mappings.map(devicesOf)),
    Promise.all(limited.map(blockNumber)),
  ]);
  const nodes = new Map([...all, ...requested.flat()].map((node) => [node.pathInContainer, node]));
  if (nodes.size > MAX_DEVICES) {
    throw new SkepError(
      'INVALID_ARGUMENT',
      `container ${request.id}: too many devices: ${nodes.size}, the limit is ${MAX_DEVICES}`,
    );
  }
  return { nodes: [...nodes.values()], blockNumbers: new Map(numbers) };
}
