import type { Meta } from './objects.ts';

/** Returns the fields that all stored objects have, for a new object. The store assigns the version. */
export function newObject(context: { readonly nowMs: number; readonly newId: () => string }): Meta {
  const { nowMs, newId } = context;
  return { id: newId(), version: 0, createdAtMs: nowMs, updatedAtMs: nowMs };
}
