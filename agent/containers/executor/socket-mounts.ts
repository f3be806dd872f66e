// A bind mount holds a file and not its path, and each daemon creates new files for its sockets. So it mounts them
// again in the containers that have outlived the previous daemon.
import { readFile, realpath } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { describeError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { textOrNull } from '../../../platform/host-facts/text-or-null.ts';
import { runProgram } from '../../../platform/run-program.ts';
import { unescapeMountPath } from './core/cgroup-plan.ts';
import type { Executor } from './executor.ts';

const REBIND_TIMEOUT_MS = 10_000;
/** The kernel appends this to the root of a mount whose file has lost its name. No real path has two slashes. */
const DELETED = '//deleted';

/** A line of mountinfo (proc_pid_mountinfo(5)). */
interface Mount {
  readonly id: string;
  readonly device: string;
  /** The path of the mounted file inside its file system. */
  readonly root: string;
  readonly point: string;
}

function parseMounts(mountinfo: string): readonly Mount[] {
  return mountinfo
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const [id = '', , device = '', root = '', point = ''] = line.split(' ', 5).map(unescapeMountPath);
      return { id, device, root, point };
    });
}

/** Returns a test for the mounts of files that once had this path on the node. The path must contain no links. */
function formerFileTest(nodeMounts: readonly Mount[], path: string): (mount: Mount) => boolean {
  const holder = nodeMounts
    .filter(({ point }) => path.startsWith(join(point, '/')))
    .sort((left, right) => left.point.length - right.point.length)
    .at(-1);
  if (holder === undefined) return () => false;
  const formerRoot = join(holder.root, relative(holder.point, path)) + DELETED;
  return ({ device, root }) => device === holder.device && root === formerRoot;
}

/** Gives running containers the current sockets at `paths` in place of former ones. Logs those for which it fails. */
export async function renewSocketMounts(
  node: { readonly executor: Pick<Executor, 'list'>; readonly keeperBinaryPath: string },
  paths: readonly string[],
  log: Log,
): Promise<void> {
  const nodeMounts = parseMounts(await readFile('/proc/self/mountinfo', 'utf8'));
  const sockets = await Promise.all(
    paths.map(async (path) => ({ path, isFormer: formerFileTest(nodeMounts, await realpath(path)) })),
  );
  for (const { id, pid, exit } of await node.executor.list()) {
    if (exit !== null) continue;
    for (const mount of parseMounts((await textOrNull(`/proc/${pid}/mountinfo`)) ?? '')) {
      const path = sockets.find(({ isFormer }) => isFormer(mount))?.path;
      if (path === undefined) continue;
      const words = ['--rebind', String(pid), mount.id, mount.point, path];
      await runProgram(node.keeperBinaryPath, words, { timeoutMs: REBIND_TIMEOUT_MS }).catch(
        (thrown: unknown) => {
          const error = describeError(thrown);
          log('warn', 'A container keeps the socket of an earlier daemon; restart it.', { id, path, error });
        },
      );
    }
  }
}
