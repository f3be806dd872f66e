import type { GenericResource, GenericResources, Node } from '../../lib/domain/objects.ts';

/** The free resources of one kind, such as GPUs: `count` anonymous ones, plus those in `names`. */
interface FreeKind {
  count: number;
  readonly names: Set<string>;
}

/** The free generic resources of a node by kind; changed in place. */
export type FreeGeneric = Map<string, FreeKind>;

/** For nodes without generic resources; never modified. */
const NONE: FreeGeneric = new Map();

export function genericOf(node: Node): FreeGeneric {
  const items = node.description?.generic?.items ?? [];
  if (items.length === 0) return NONE;
  const free: FreeGeneric = new Map();
  for (const { kind, name, count } of items) {
    const entry = free.get(kind) ?? { count: 0, names: new Set() };
    if (name === undefined) entry.count += count;
    else entry.names.add(name);
    free.set(kind, entry);
  }
  return free;
}

/** Subtracts a task's resources. The result may be negative if the node now reports less than before. */
export function takeGeneric(free: FreeGeneric, assigned: GenericResources | undefined): void {
  for (const { kind, name, count } of assigned?.items ?? []) {
    const entry = free.get(kind);
    if (name === undefined && entry !== undefined) entry.count -= count;
    else if (name !== undefined) entry?.names.delete(name);
  }
}

export function releaseGeneric(free: FreeGeneric, assigned: GenericResources | undefined): void {
  for (const { kind, name, count } of assigned?.items ?? []) {
    const entry = free.get(kind);
    if (name === undefined && entry !== undefined) entry.count += count;
    else if (name !== undefined) entry?.names.add(name);
  }
}

export function copyGeneric(free: FreeGeneric): FreeGeneric {
  return new Map([...free].map(([kind, { count, names }]) => [kind, { count, names: new Set(names) }]));
}

/** Keeps only what is also free in `other`. */
export function intersectGeneric(free: FreeGeneric, other: FreeGeneric): void {
  for (const [kind, entry] of free) {
    const rest = other.get(kind);
    entry.count = Math.min(entry.count, rest?.count ?? 0);
    for (const name of [...entry.names]) if (rest?.names.has(name) !== true) entry.names.delete(name);
  }
}

function freeOf(free: FreeGeneric, kind: string): number {
  const entry = free.get(kind);
  return entry === undefined ? 0 : Math.max(0, entry.count + entry.names.size);
}

/** Returns the first kind with too few free resources; undefined when all are available. */
export function missingGeneric(
  free: FreeGeneric,
  wanted: readonly GenericResource[],
): { readonly kind: string; readonly wanted: number; readonly free: number } | undefined {
  for (const { kind, count } of wanted) {
    const left = freeOf(free, kind);
    if (left < count) return { kind, wanted: count, free: left };
  }
  return undefined;
}

/** Selects free resources for a task: named ones first, in alphabetical order. */
export function chooseGeneric(
  free: FreeGeneric,
  wanted: readonly GenericResource[],
): GenericResources | undefined {
  if (wanted.length === 0) return undefined;
  const items = wanted.flatMap(({ kind, count }): GenericResource[] => {
    const names = [...(free.get(kind)?.names ?? [])].sort().slice(0, count);
    const rest = count - names.length;
    return [...names.map((name) => ({ kind, name, count: 1 })), ...(rest > 0 ? [{ kind, count: rest }] : [])];
  });
  return items.length === 0 ? undefined : { items };
}
