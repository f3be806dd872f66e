import { SkepError } from '../../lib/errors.ts';
import { readHookList } from './bundle-reader.ts';
import { entryOf, numberOr, readEntry, readText, readTextMap, readTexts } from './json-reader.ts';

const readStored = entryOf({
  id: readText,
  ociVersion: readText,
  bundlePath: readText,
  rootFolder: readText,
  /** The container's first process. */
  pid: numberOr(0),
  /** The process's start time in clock ticks. It identifies the process even if the kernel reuses the PID. */
  startTicks: readText,
  createdAt: readText,
  /** The container's control groups, as absolute folders. */
  groupFolders: readTexts,
  /** The files to which a process writes its PID to join these groups. */
  joinPaths: readTexts,
  /** The path of the group below the mount point of each hierarchy. */
  groupsPath: readText,
  annotations: readTextMap,
  poststart: readHookList,
  poststop: readHookList,
});

export type ContainerRecord = ReturnType<typeof readStored>;

export type ContainerStatus = 'created' | 'running' | 'paused' | 'stopped';

const ID_PATTERN = /^[\w+.-]{1,1024}$/;

/** Returns the ID if it is valid by runc's rules. Throws INVALID_ARGUMENT otherwise. */
export function checkId(id: string | undefined): string {
  if (id === undefined || id === '') throw new SkepError('INVALID_ARGUMENT', 'container id cannot be empty');
  if (!ID_PATTERN.test(id) || id === '.' || id === '..')
    throw new SkepError('INVALID_ARGUMENT', `invalid container ID format: ${id}`);
  return id;
}

export function encodeRecord(record: ContainerRecord): string {
  return JSON.stringify(record);
}

/** Throws DATA_LOSS for invalid text. */
export function decodeRecord(text: string): ContainerRecord {
  try {
    return readStored('', readEntry('state', JSON.parse(text)));
  } catch (cause) {
    throw new SkepError('DATA_LOSS', 'cannot read the state of the container', { cause });
  }
}

/** Parses the state and start time in /proc/<pid>/stat (proc_pid_stat(5)). Returns null for invalid text. */
export function readProcessStat(
  text: string,
): { readonly state: string; readonly startTicks: string } | null {
  // Skip past the process name, which is in parentheses and may itself contain spaces and parentheses.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const [state] = fields;
  const startTicks = fields[19];
  return state === undefined || startTicks === undefined ? null : { state, startTicks };
}

/** Returns the state that hooks read on their standard input. It has a PID only while the process exists. */
export function describeToHooks(record: ContainerRecord, status: ContainerStatus | 'creating'): object {
  return {
    ociVersion: record.ociVersion,
    id: record.id,
    status,
    ...(status === 'stopped' ? {} : { pid: record.pid }),
    bundle: record.bundlePath,
    ...(Object.keys(record.annotations).length === 0 ? {} : { annotations: record.annotations }),
  };
}

/** Returns the output of `state` and `list` (runtime-spec, "State", and runc's own fields). */
export function describeState(record: ContainerRecord, status: ContainerStatus): object {
  return {
    ociVersion: record.ociVersion,
    id: record.id,
    status,
    pid: status === 'stopped' ? 0 : record.pid,
    bundle: record.bundlePath,
    rootfs: record.rootFolder,
    created: record.createdAt,
    owner: '',
    ...(Object.keys(record.annotations).length === 0 ? {} : { annotations: record.annotations }),
  };
}
