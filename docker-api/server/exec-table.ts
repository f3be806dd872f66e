import { randomBytes } from 'node:crypto';
import { isLimited } from '../../lib/access/rights.ts';

import { notFound, SkepError } from '../../lib/errors.ts';
import type { Caller, ExecHeader, TerminalSize } from '../../proto/messages.ts';

/** The maximum number of execs; finished ones are removed first. */
const MAX_EXECS = 4_096;
const ID_BYTES = 32;

/** A program in a container that clients create, start and inspect with separate requests. */
export interface Exec {
  readonly id: string;
  readonly header: ExecHeader;
  /** Who created it. */
  readonly caller: Caller;
  /** The effective user: from the request, else from the container, else from the image. */
  readonly user: string;
  /** The detach sequence; undefined = the default. */
  readonly detachKeys: string | undefined;
  /** The requested outputs: `stdout`, `stderr`. */
  readonly outputs: readonly string[];
  /** The container's start time when the exec was created. The exec is invalid once the container restarts. */
  readonly runStartedAtMs: number;
  state: 'created' | 'running' | 'ended';
  /** Null while unknown. */
  exitCode: number | null;
  /** The PID on the node; 0 before the start. */
  pid: number;
  /** Resizes the program's terminal; null while it is not running. */
  resize: ((size: TerminalSize) => void) | null;
}

export interface ExecTable {
  /** Throws RESOURCE_EXHAUSTED when too many are running. */
  add(
    header: ExecHeader,
    options: Pick<Exec, 'caller' | 'user' | 'detachKeys' | 'outputs' | 'runStartedAtMs'>,
  ): Exec;
  /** Throws NOT_FOUND. A limited caller finds only its own. */
  get(id: string, caller: Caller): Exec;
  /** Returns the IDs of the container's execs that are running or can still be started. */
  ofContainer(containerId: string, runStartedAtMs: number): readonly string[];
}

/** An exec is one call in Skep but several requests in Docker's API. This table holds the state between them. */
export function createExecTable(): ExecTable {
  const execs = new Map<string, Exec>();
  const evictIfFull = () => {
    if (execs.size < MAX_EXECS) return;
    const all = [...execs.values()];
    const oldest = all.find(({ state }) => state === 'ended') ?? all.find(({ state }) => state === 'created');
    if (oldest === undefined)
      throw new SkepError('RESOURCE_EXHAUSTED', `too many exec instances: ${MAX_EXECS} are already running`);
    execs.delete(oldest.id);
  };
  return {
    add: (header, options) => {
      evictIfFull();
      const id = randomBytes(ID_BYTES).toString('hex');
      const exec: Exec = { id, header, ...options, state: 'created', exitCode: null, pid: 0, resize: null };
      execs.set(id, exec);
      return exec;
    },
    get: (id, caller) => {
      const exec = execs.get(id);
      const isOwn = exec?.caller.kind === caller.kind && exec.caller.name === caller.name;
      if (exec !== undefined && (isOwn || !isLimited(caller))) return exec;
      throw notFound(`No such exec instance: ${id.slice(0, 2 * ID_BYTES)}`);
    },
    ofContainer: (containerId, runStartedAtMs) =>
      [...execs.values()]
        .filter((exec) => exec.header.reference === containerId && exec.runStartedAtMs === runStartedAtMs)
        .filter(({ state }) => state !== 'ended')
        .map(({ id }) => id),
  };
}
