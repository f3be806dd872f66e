import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import { tryOr } from '../../../lib/errors.ts';
import { createHomeFinder } from './core/homes.ts';
import {
  changeText,
  createTablePlanner,
  nodeResolverEntries,
  parseTable,
  type Steps,
  type TableChange,
  type TableInput,
} from './core/name-table.ts';
import type { Upstreams } from './core/resolvers.ts';

/** The file is written anew when it has grown by this many times its size, and by the minimum. */
const MAX_GROWTH = 4;
const MIN_GROWTH_BYTES = 256 * 1024;
/** The last network state of a daemon of 0.4.0. The first table replaces it. */
const SAVED_STATE = 'names.json';

/** Returns the root folder of the server. Its parent keeps other users out. */
export function jailFolder(runRoot: string): string {
  return join(runRoot, 'dns', 'jail');
}

/** Reports whether an earlier daemon has left names, which can be served without a leader. */
export function hasEarlierNames(runRoot: string): boolean {
  return existsSync(jailFolder(runRoot)) || existsSync(join(runRoot, SAVED_STATE));
}

export function readSavedState(runRoot: string): NetworkState | null {
  return tryOr(() => JSON.parse(readFileSync(join(runRoot, SAVED_STATE), 'utf8')) as NetworkState, null);
}

export async function removeTable(runRoot: string): Promise<void> {
  await rm(dirname(jailFolder(runRoot)), { recursive: true, force: true });
  await rm(join(runRoot, SAVED_STATE), { force: true });
}

/**
 * Writes are synchronous: a hanging disk can occupy all threads that do asynchronous writes.
 * The run root is in memory.
 */
export function createTableFile(runRoot: string) {
  const folder = jailFolder(runRoot);
  const path = join(folder, 'table');
  const homesIn = createHomeFinder();
  let plan = createTablePlanner(homesIn);
  let roomBytes = 0;
  let changes = 0;

  function replace(table: TableChange): number {
    const text = changeText(table);
    mkdirSync(dirname(folder), { recursive: true, mode: 0o700 });
    mkdirSync(folder, { recursive: true });
    chmodSync(folder, 0o755);
    writeFileSync(`${path}.new`, text);
    chmodSync(`${path}.new`, 0o644);
    renameSync(`${path}.new`, path);
    rmSync(join(runRoot, SAVED_STATE), { force: true });
    return text.length;
  }

  /** Returns false if the file has to be written anew, as after a write that has failed halfway. */
  function append(change: TableChange): boolean {
    const text = changeText(change);
    roomBytes = tryOr(() => {
      if (roomBytes <= 0 || !existsSync(path)) return 0;
      appendFileSync(path, text);
      return roomBytes - text.length;
    }, 0);
    return roomBytes > 0;
  }

  return {
    /** Returns the number of the change. Answers wait a moment for `markRouted` with it. */
    *write(input: TableInput): Steps<number> {
      const number = String(++changes);
      if (roomBytes > 0 && append((yield* plan(input)).set('change', number))) return changes;
      plan = createTablePlanner(homesIn);
      roomBytes = Math.max(
        MIN_GROWTH_BYTES,
        MAX_GROWTH * replace((yield* plan(input)).set('change', number)),
      );
      return changes;
    },
    markRouted(change: number): void {
      append(new Map([['routed', String(change)]]));
    },
    /** Keeps the table of an earlier daemon, apart from the node's resolvers. Returns false if there is none. */
    keep(upstreams: Upstreams): boolean {
      const table = parseTable(tryOr(() => readFileSync(path, 'utf8'), ''));
      if (table.size === 0) return false;
      const entries = [...nodeResolverEntries(upstreams)].filter(([key, value]) => table.get(key) !== value);
      if (entries.length > 0) replace(new Map([...table, ...entries]));
      return true;
    },
  };
}
