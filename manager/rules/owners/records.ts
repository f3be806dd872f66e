// The stored owners of volumes and images (docs/decisions/0063-owners.md).

import { newObject } from '../../../lib/domain/new-object.ts';
import type { Change, Owner } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { DAY_MS } from '../../../lib/text/units.ts';
import type { StoreView } from '../../store/store.ts';
import { isSameStack } from './places.ts';

export type Ownership = Pick<
  Owner,
  'stack' | 'maker' | 'isCommon' | 'isUnclaimed' | 'isUnverified' | 'copyOf'
>;

/** Longer than a build or a copy takes. */
export const EXPECTED_FOR_MS = DAY_MS;
const AWAITED_FOR_MS = 30 * DAY_MS;
const MAX_EXPECTED = 200;

function idOf(of: Owner['of'], name: string): string {
  return `${of}:${encodeURIComponent(name)}`;
}

export function recordedOwner(
  { owners }: Pick<StoreView, 'owners'>,
  of: Owner['of'],
  name: string,
): Owner | undefined {
  return owners.get(idOf(of, name));
}

export function newOwner(of: Owner['of'], name: string, ownership: Ownership, nowMs: number): Owner {
  return { kind: 'owner', ...newObject({ nowMs, newId: () => idOf(of, name) }), of, name, ...ownership };
}

/** Returns the change that stores the owner of something that a node is about to make. */
export function expectedOwner({ owners }: StoreView, owner: Owner): Change {
  const { id, of, name, stack, maker, createdAtMs } = owner;
  const untilMs = createdAtMs + EXPECTED_FOR_MS;
  // Those that are awaited with a removed node do not count.
  const expected = [...owners.values()].filter(
    (other) =>
      (other.expectedUntilMs ?? Infinity) < untilMs + EXPECTED_FOR_MS &&
      other.id !== id &&
      isSameStack(other.stack, stack),
  );
  if (maker === 'deployer' && expected.length >= MAX_EXPECTED) {
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `cannot create the ${of} ${name}: ${MAX_EXPECTED} builds and copies of stack ${stack} have not succeeded`,
      { help: 'use one of their names, or wait for a day' },
    );
  }
  return { kind: 'put', object: { ...owner, expectedUntilMs: untilMs } };
}

/** Keeps the owners of volumes on a removed node, whose machine may join again. */
export function awaitedOwners(view: StoreView, names: readonly string[], nowMs: number): readonly Change[] {
  return names
    .flatMap((name) => recordedOwner(view, 'volume', name) ?? [])
    .map((owner) => ({ kind: 'put', object: { ...owner, expectedUntilMs: nowMs + AWAITED_FOR_MS } }));
}
