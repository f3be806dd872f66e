/** The keys that encrypt the files of a manager: a single one, or a ring while some files still use an older key. */
export type KeyOrRing = Uint8Array | KeyRing;

/** The keys of a data folder, each of 32 bytes. New files use the newest; existing files may use any of them. */
export interface KeyRing {
  newest(): Uint8Array;
  /** Returns all keys, newest first. */
  all(): readonly Uint8Array[];
  /** Adds a key as the newest, which all new files use. Does nothing if the ring contains the key. */
  add(key: Uint8Array): void;
  /** Removes all keys except the newest. Call this when no file uses another one. */
  keepNewest(): void;
  /** Runs `write`, which creates a file with the newest key. In the meantime, `isWriting` returns true. */
  whileWriting<Result>(write: () => Promise<Result>): Promise<Result>;
  /** Reports whether a file is being created. Such a file may use an older key, so no key may be removed yet. */
  isWriting(): boolean;
}

export function createKeyRing([newest, ...older]: readonly [
  Uint8Array,
  ...(readonly Uint8Array[]),
]): KeyRing {
  let keys: readonly [Uint8Array, ...(readonly Uint8Array[])] = [newest, ...older];
  let writers = 0;
  return {
    newest: () => keys[0],
    all: () => keys,
    add: (key) => {
      if (keys.some((known) => isSameKey(known, key))) return;
      keys = [key, ...keys];
    },
    keepNewest: () => {
      keys = [keys[0]];
    },
    isWriting: () => writers > 0,
    whileWriting: async (write) => {
      writers++;
      try {
        return await write();
      } finally {
        writers--;
      }
    },
  };
}

/** Runs `write`, which creates a file with the newest key. The key is not removed before the file exists. */
export function whileWriting<Result>(key: KeyOrRing, write: () => Promise<Result>): Promise<Result> {
  return key instanceof Uint8Array ? write() : key.whileWriting(write);
}

/** Returns the key ring itself, or a fixed ring for a single key. */
export function keyRingOf(key: KeyOrRing): KeyRing {
  return key instanceof Uint8Array ? createKeyRing([key]) : key;
}

export function newestKey(key: KeyOrRing): Uint8Array {
  return key instanceof Uint8Array ? key : key.newest();
}

/** Returns every key that a file may use, newest first. */
export function allKeys(key: KeyOrRing): readonly Uint8Array[] {
  return key instanceof Uint8Array ? [key] : key.all();
}

/** Not constant-time: both keys are secrets of this process, so the timing reveals nothing to others. */
export function isSameKey(left: Uint8Array, right: Uint8Array): boolean {
  return left.byteLength === right.byteLength && left.every((byte, index) => byte === right[index]);
}
