import { dirname } from 'node:path/posix';
import { lastName } from '../../../lib/text/normalize-path.ts';
import { type BlockNumbers, version1Limits, version2Limits } from './core/cgroup-limits.ts';
import {
  type CgroupHierarchy,
  type CgroupLayout,
  delegateControllers,
  hierarchiesFor,
  joinFile,
} from './core/cgroup-plan.ts';
import type { CgroupLimits, LimitsChange } from './executor.ts';
import type { Step } from './protocol.ts';

export interface LimitWrite {
  /** For error messages: `set --cpuset-cpus to 4000`. */
  readonly name: string;
  readonly path: string;
  readonly value: string;
  /** Written instead when the kernel has no file `path`. */
  readonly fallback?: { readonly path: string; readonly value: string };
  readonly isOptional: boolean;
}

export interface JoinedGroup {
  readonly mountPoint: string;
  readonly folder: string;
  /** The file that a process writes to join the group. */
  readonly joinPath: string;
  /** True for a cpuset group, which needs the processors of its parent group first. */
  readonly isCpuset: boolean;
}

export interface LimitChangePlan {
  readonly joins: readonly JoinedGroup[];
  readonly writes: readonly LimitWrite[];
}

/** The kernel's defaults, by file. */
const DEFAULTS: Readonly<Record<string, string>> = {
  'cpu.shares': '1024',
  'cpu.cfs_quota_us': '-1',
  'cpu.cfs_period_us': '100000',
  'memory.limit_in_bytes': '-1',
  'memory.memsw.limit_in_bytes': '-1',
  'memory.soft_limit_in_bytes': '-1',
  'memory.swappiness': '60',
  'memory.oom_control': '0',
  'pids.max': 'max',
  'blkio.weight': '500',
  'cpu.weight': '100',
  'cpu.max': 'max 100000',
  'memory.max': 'max',
  'memory.swap.max': 'max',
  'memory.low': '0',
  'io.bfq.weight': 'default 100',
};

function writeOf({ name, path = '', bytes, other, text, flags }: Step): LimitWrite {
  const value = new TextDecoder().decode(bytes);
  return {
    name,
    path,
    value,
    ...(other === undefined ? {} : { fallback: { path: other, value: text ?? value } }),
    // These steps can have no flag other than WRITE_OPTIONAL, so any flag means optional.
    isOptional: flags !== undefined,
  };
}

function writesOf(
  layout: CgroupLayout,
  path: string,
  limits: CgroupLimits,
  numbers: BlockNumbers,
): LimitWrite[] {
  const steps =
    layout.version === 2
      ? version2Limits(`${layout.mountPoint}${path}`, limits, numbers)
      : hierarchiesFor(layout, limits).flatMap(({ mountPoint, controllers }) =>
          controllers.flatMap((controller) =>
            version1Limits(controller, mountPoint, `${mountPoint}${path}`, limits, numbers),
          ),
        );
  return steps.filter(({ kind }) => kind === 'hostWrite' || kind === 'limit').map(writeOf);
}

/** Returns the path of a container's control groups below the mount points, such as `/skep/<id>`. */
export function groupPathOf(layout: CgroupLayout, joinPaths: readonly string[]): string {
  const [first = ''] = joinPaths;
  const mounts = layout.version === 2 ? [layout] : layout.hierarchies;
  const mount = mounts.find(({ mountPoint }) => first.startsWith(`${mountPoint}/`));
  return dirname(first).slice(mount?.mountPoint.length ?? 0);
}

/** Returns the group of a container at `path` in a hierarchy, whether it exists or not. */
export function groupIn(hierarchy: CgroupHierarchy, path: string): JoinedGroup {
  const { mountPoint, controllers } = hierarchy;
  const folder = `${mountPoint}${path}`;
  const joinPath = joinFile(hierarchy, folder);
  return { mountPoint, folder, joinPath, isCpuset: controllers.includes('cpuset') };
}

/**
 * Plans a change of a running container's limits: writes new and changed values, and the kernel's default for removed
 * ones. Throws FAILED_PRECONDITION for limits that the node's control groups do not support.
 */
export function planLimitChange(
  layout: CgroupLayout,
  joinPaths: readonly string[],
  change: LimitsChange,
  numbers: BlockNumbers,
): LimitChangePlan {
  const path = groupPathOf(layout, joinPaths);
  const before = writesOf(layout, path, change.before, numbers);
  const after = writesOf(layout, path, change.after, numbers);
  const currentValues = new Set(before.map((write) => `${write.path} ${write.value}`));
  const newFiles = new Set(after.map((write) => write.path));
  const resets = before.flatMap((write): LimitWrite[] => {
    const value = DEFAULTS[lastName(write.path)];
    if (newFiles.has(write.path) || value === undefined) return [];
    return [{ name: `reset ${lastName(write.path)}`, path: write.path, value, isOptional: true }];
  });
  const changes = after.filter((write) => !currentValues.has(`${write.path} ${write.value}`));
  const writes = [...resets, ...changes];
  if (layout.version === 2) {
    const controllers = ['cpuset', 'io'].filter((controller) =>
      writes.some((write) => lastName(write.path).startsWith(`${controller}.`)),
    );
    const delegation =
      controllers.length === 0 ? [] : delegateControllers(layout.mountPoint, dirname(path), controllers);
    return {
      joins: [],
      writes: [...delegation.filter(({ kind }) => kind === 'hostWrite').map(writeOf), ...writes],
    };
  }
  const joins = hierarchiesFor(layout, change.after)
    .filter(({ mountPoint }) => !joinPaths.some((file) => file.startsWith(`${mountPoint}/`)))
    .map((hierarchy) => groupIn(hierarchy, path));
  return { joins, writes };
}
