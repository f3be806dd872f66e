/** A process of the node. */
export interface ProcessEntry {
  readonly pid: number;
  readonly parent: number;
  readonly session: number;
  /** In clock ticks since the boot. Tells processes with the same ID apart. */
  readonly startTime: string;
  /** The mount namespace, which tells containers apart. */
  readonly namespace: string;
}

export type CommandProcess = Pick<ProcessEntry, 'pid' | 'startTime' | 'namespace'>;

/** Reads /proc/PID/stat, in which the name of the program may contain any character. */
export function parseProcess(pid: number, stat: string, namespace: string): ProcessEntry {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return {
    pid,
    parent: Number(fields[1]),
    session: Number(fields[3]),
    startTime: fields[19] ?? '',
    namespace,
  };
}

/**
 * Returns the IDs of a command, which leads a session in its container, and of all processes that it has started. Those
 * whose parent has ended are still in the session, and those that `su` has put into another one still have a parent.
 */
export function processesOfCommand(all: readonly ProcessEntry[], command: CommandProcess): readonly number[] {
  if (all.some(({ pid, startTime }) => pid === command.pid && startTime !== command.startTime)) return [];
  const found = new Set(
    all
      .filter(
        ({ pid, session, namespace }) =>
          pid === command.pid || (session === command.pid && namespace === command.namespace),
      )
      .map(({ pid }) => pid),
  );
  for (const known of found) {
    for (const { pid, parent, session } of all)
      if (parent === known || (session === known && known !== command.pid)) found.add(pid);
  }
  return [...found];
}
