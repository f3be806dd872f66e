import { SkepError } from '../../../../lib/errors.ts';
import type { IdMap, IdRange } from '../executor.ts';
import type { Step, StepKind } from '../protocol.ts';
import { hostFolder } from './mount-plan.ts';
import { FOLDER_OWNED, JOIN_USERS } from './step-flags.ts';

/** How many detached mounts ("trees") the keeper can hold during a start. Each one occupies a numbered slot. */
const MAX_TREE_SLOTS = 192;
/** The kernel's maximum number of lines in a map (UID_GID_MAP_MAX_EXTENTS, user_namespaces(7)). */
export const MAX_ID_RANGES = 340;
const LAST_ID = 2 ** 32 - 2;

/** Steps that need the rights of the node's root, so they run before the container enters its user namespace. */
const OUTSIDE_STEPS: ReadonlySet<StepKind> = new Set(['shmOpen', 'treeOpen', 'treeOpenBelow', 'propagation']);
/** Steps that the keeper itself performs, before it creates the container's process. */
const KEEPER_STEPS: ReadonlySet<StepKind> = new Set([
  'hostFolder',
  'hostWrite',
  'cgroup',
  'filterDevices',
  'limit',
  'cpuset',
  'netlinkHost',
]);

function isValid(range: IdRange): boolean {
  const { inside, outside, count } = range;
  const areIntegers = [inside, outside, count].every(Number.isSafeInteger);
  return (
    areIntegers && inside >= 0 && outside > 0 && count > 0 && Math.max(inside, outside) + count - 1 <= LAST_ID
  );
}

function checkRanges(kind: 'users' | 'groups', ranges: readonly IdRange[]): void {
  const refuse = (problem: string): never => {
    throw new SkepError('INVALID_ARGUMENT', `the ID map for ${kind} has ${problem}`);
  };
  const invalid = ranges.find((range) => !isValid(range));
  if (invalid !== undefined) {
    const { inside, outside, count } = invalid;
    refuse(
      `an invalid range: ${count} IDs from ${inside} in the container, mapped to ${outside} on the node`,
    );
  }
  if (outsideId(ranges, 0) === undefined) refuse('no root');
  if (ranges.length > MAX_ID_RANGES)
    refuse(`too many ranges: ${ranges.length}, the limit is ${MAX_ID_RANGES}`);
}

/**
 * Throws INVALID_ARGUMENT when a map lacks the container's root, contains the node's root, or would be refused by the
 * kernel.
 */
export function checkIdMap(idMap: IdMap): void {
  checkRanges('users', idMap.users);
  checkRanges('groups', idMap.groups);
}

/** Returns the node's ID for an ID in the container; undefined when it is not mapped. */
export function outsideId(ranges: readonly IdRange[], inside: number): number | undefined {
  const range = ranges.find(
    (candidate) => inside >= candidate.inside && inside < candidate.inside + candidate.count,
  );
  return range === undefined ? undefined : range.outside + inside - range.inside;
}

function mapText(ranges: readonly IdRange[]): string {
  return ranges.map(({ inside, outside, count }) => `${inside} ${outside} ${count}\n`).join('');
}

interface Root {
  readonly user: number;
  readonly group: number;
}

function rootOf(idMap: IdMap): Root {
  return { user: outsideId(idMap.users, 0) ?? 0, group: outsideId(idMap.groups, 0) ?? 0 };
}

function ownedFolder(path: string, root: Root): Step {
  return {
    kind: 'hostFolder',
    name: `give ${path} to the mapped root`,
    path,
    mode: 0o755n,
    flags: FOLDER_OWNED,
    number: (BigInt(root.user) << 32n) | BigInt(root.group),
  };
}

export function planUserNamespace(idMap: IdMap): Step {
  const root = rootOf(idMap);
  return {
    kind: 'userNamespace',
    name: 'make a user namespace',
    text: mapText(idMap.users),
    other: mapText(idMap.groups),
    number: BigInt(root.user),
    mode: BigInt(root.group),
  };
}

/** Mounts the layers with mapped IDs below `folder`, and makes the overlay step use that mount. */
function mapOverlay(overlay: Step, folder: string): readonly Step[] {
  const source = overlay.other ?? '/';
  const target = `${folder}/layers`;
  return [
    { kind: 'mappedLayers', name: 'map the layers', path: source, other: target },
    { ...overlay, other: target },
  ];
}

export interface DevicePlan {
  /** The steps that create the devices outside the container. */
  readonly open: readonly Step[];
  /** Maps each original `device` step to its replacement, which mounts the device in the container. */
  readonly place: ReadonlyMap<Step, Step>;
}

/** Creates devices outside, in `folder`, and binds them, because a user namespace cannot create devices. */
export function mapDevices(steps: readonly Step[], folder: string): DevicePlan {
  const devices = steps.filter(({ kind }) => kind === 'device');
  const used = steps.filter(({ kind }) => kind !== 'propagation' && OUTSIDE_STEPS.has(kind));
  const firstFreeSlot = used.reduce((next, { number = 0n }) => Math.max(next, Number(number) + 1), 0);
  if (firstFreeSlot + devices.length > MAX_TREE_SLOTS) {
    throw new SkepError(
      'INVALID_ARGUMENT',
      `a container with mapped users can have at most ${MAX_TREE_SLOTS} devices and bind mounts in total, but this one has ${devices.length} devices and ${firstFreeSlot} bind mounts`,
    );
  }
  const open: Step[] = [];
  const place = new Map<Step, Step>();
  devices.forEach((device, index) => {
    const { name, path = '', mode = 0n, number = 0n } = device;
    const slot = BigInt(firstFreeSlot + index);
    open.push({ kind: 'deviceTree', name, path: `${folder}/devices`, mode, number, flags: slot });
    place.set(device, { kind: 'treePlace', name, path, number: slot });
  });
  return { open, place };
}

/**
 * Changes the steps of a start so that the container has mapped users. The first stage has the rights of the node's
 * root for `entrySteps` (control groups, labels), limits, overlay, bind sources and device nodes. The second stage
 * creates `namespaces` (CLONE_NEW…) and runs all other steps inside. `folder` is the container's folder on the node.
 */
export function mapUsers(
  entrySteps: readonly Step[],
  laterSteps: readonly Step[],
  idMap: IdMap,
  namespaces: number,
  folder: string,
): readonly Step[] {
  checkIdMap(idMap);
  const steps = [...entrySteps, ...laterSteps];
  const overlay = steps.find(({ kind }) => kind === 'overlay');
  const upper = /(?:^|,)upperdir=([^,]*)/.exec(overlay?.text ?? '')?.[1];
  if (overlay === undefined || upper === undefined) {
    throw new SkepError('INTERNAL', 'a container with mapped users has no overlay root');
  }
  const devices = mapDevices(steps, folder);
  const later = laterSteps.filter(({ kind }) => !KEEPER_STEPS.has(kind));
  return [
    ...steps.filter(({ kind }) => KEEPER_STEPS.has(kind)),
    ownedFolder(upper, rootOf(idMap)),
    hostFolder(`${folder}/layers`, 0o700n),
    hostFolder(`${folder}/devices`, 0o700n),
    ...entrySteps.filter(({ kind }) => !KEEPER_STEPS.has(kind)),
    planUserNamespace(idMap),
    ...later.filter(({ kind }) => OUTSIDE_STEPS.has(kind)),
    ...mapOverlay(overlay, folder),
    ...devices.open,
    // Only the node's root can raise limits.
    ...later.filter(({ kind }) => kind === 'rlimit'),
    { kind: 'enterUsers', name: 'enter the user namespace', flags: BigInt(namespaces) },
    ...later
      .filter((step) => step !== overlay && step.kind !== 'rlimit' && !OUTSIDE_STEPS.has(step.kind))
      .map((step) => devices.place.get(step) ?? step),
  ];
}

/** Adapts the steps of an exec to mapped users: sets the limits first, and then joins the user namespace too. */
export function mapEnteringUsers(steps: readonly Step[], idMap: IdMap): readonly Step[] {
  const root = rootOf(idMap);
  const joinAt = steps.findIndex(({ kind }) => kind === 'joinNamespaces');
  const join = steps[joinAt];
  if (join === undefined) throw new SkepError('INTERNAL', 'the steps of an exec have no joinNamespaces step');
  const inside = steps.slice(joinAt + 1);
  return [
    ...steps.slice(0, joinAt),
    ...inside.filter(({ kind }) => kind === 'rlimit'),
    { ...join, flags: JOIN_USERS, number: BigInt(root.user), mode: BigInt(root.group) },
    ...inside.filter(({ kind }) => kind !== 'rlimit'),
  ];
}
