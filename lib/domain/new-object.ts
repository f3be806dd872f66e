interface NewObject {
  readonly id: string;
  readonly version: number;
  readonly createdAtMs: number;
  readonly updatedAtMs: number;
}

/** Returns the fields that all stored objects have, for a new object. The store assigns the version. */
export function newObject(context: { readonly nowMs: number; readonly newId: () => string }): NewObject {
  const { nowMs, newId } = context;
  return { id: newId(), version: 0, createdAtMs: nowMs, updatedAtMs: nowMs };
}
