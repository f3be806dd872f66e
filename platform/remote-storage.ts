import { readFile } from 'node:fs/promises';
import { failedPrecondition } from '../lib/errors.ts';
import { mountOf } from '../lib/host-check/machine-texts.ts';
import { runUntilExit } from './run-program.ts';

/** File systems that another machine or another program serves. */
const REMOTE_TYPE = /^(?:9p|afs|beegfs|ceph|cifs|fuse(?:\.|$)|glusterfs|lustre|nfs|smb)/;
const LOCAL_TYPE = /^(?:nfsd|fuse\.(?:lxcfs|mergerfs|portal|gvfsd-fuse))$/;
const ANSWER_TIMEOUT_MS = 10_000;

/**
 * Throws FAILED_PRECONDITION if a path is on remote storage that does not respond. The check runs in a child process,
 * because a hung file operation would block one of Node's few I/O threads until the server is back.
 */
export async function requireResponsiveStorage(path: string): Promise<void> {
  const { fileSystem } = mountOf(await readFile('/proc/self/mountinfo', 'utf8'), path);
  if (!REMOTE_TYPE.test(fileSystem)) return;
  const { signal } = await runUntilExit('stat', ['--', path], { timeoutMs: ANSWER_TIMEOUT_MS });
  if (signal === null) return;
  throw failedPrecondition(`the storage of ${path} did not answer within ${ANSWER_TIMEOUT_MS / 1_000} s`, {
    help: 'check that the file server is running and reachable',
  });
}

/** Returns the writable mounts of remote storage in the text of /proc/self/mounts. */
export function sharePathsIn(mounts: string): readonly string[] {
  return mounts.split('\n').flatMap((line) => {
    const [, point = '', type = '', options = ''] = line.split(' ');
    if (!REMOTE_TYPE.test(type) || LOCAL_TYPE.test(type) || options.split(',').includes('ro')) return [];
    return point.replace(/\\([0-7]{3})/g, (_, octal: string) =>
      String.fromCharCode(Number.parseInt(octal, 8)),
    );
  });
}
