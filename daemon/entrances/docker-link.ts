import { access, readlink, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, systemCodeOf } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import type { DaemonOptions } from '../options/options.ts';

/** The paths that decide about the link. */
export interface DockerPaths {
  /** Where Docker's clients look for a daemon without a setting. */
  readonly link: string;
  /** The run folder of the machine's own daemon. Other daemons on the machine leave the link alone. */
  readonly runRoot: string;
  /** Docker Engine is installed if one of these exists. */
  readonly engines: readonly string[];
}

const PROGRAM_FOLDERS = ['/usr/bin', '/usr/sbin', '/usr/local/bin', '/usr/local/sbin'];

const MACHINE_PATHS: DockerPaths = {
  link: '/run/docker.sock',
  runRoot: '/run/skep',
  engines: [...PROGRAM_FOLDERS.map((folder) => join(folder, 'dockerd')), '/snap/docker/current'],
};

function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}

/**
 * Links Docker's default path to the node's socket, unless the path is taken or Docker Engine is installed, even if
 * that is not running. Returns a function that removes the link. An engine that is installed later replaces the link
 * with its socket, which then stays.
 */
export async function linkDockerSocket(
  options: Pick<DaemonOptions, 'runRoot' | 'dockerSocket' | 'linksDockerSocket'>,
  log: Log,
  { link, runRoot, engines }: DockerPaths = MACHINE_PATHS,
): Promise<() => Promise<void>> {
  const target = join(runRoot, 'docker.sock');
  if (join(options.runRoot, 'docker.sock') !== target) return async () => undefined;
  const remove = async () => {
    if ((await readlink(link).catch(() => '')) === target) await rm(link, { force: true });
  };
  // An earlier daemon may have crashed.
  await remove();
  const isWanted = options.linksDockerSocket && ![link, `/var${link}`].includes(options.dockerSocket);
  if (!isWanted || (await Promise.all(engines.map(exists))).includes(true)) return async () => undefined;
  try {
    await symlink(target, link);
  } catch (thrown) {
    if (systemCodeOf(thrown) !== 'EEXIST')
      log('warn', "Cannot link Docker's default socket; its clients need DOCKER_HOST.", {
        path: link,
        error: describeError(thrown),
      });
  }
  return remove;
}
