import { chmod, chown, readFile, readlink, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createOpenBuilds } from '../../docker-api/buildkit/open-builds.ts';
import { createBuildTable, createInitialTerminalSizes, type NodeCalls } from '../../docker-api/endpoint.ts';
import { createDockerServer } from '../../docker-api/server/docker-server.ts';
import { createExecTable } from '../../docker-api/server/exec-table.ts';
import { createWaitingClients } from '../../docker-api/server/waiting-clients.ts';
import { VERSION } from '../../lib/version.ts';
import { findGroupId, listenOnPassed, listenOnSocket, USER_GROUP } from '../../platform/listen.ts';
import type { Caller } from '../../proto/messages.ts';
import type { GuardedNode } from '../../proto/node-services.ts';
import type { DaemonOptions } from '../options/options.ts';
import { type DockerTcpOptions, openDockerTcp } from './docker-tcp.ts';

const HELP = 'stop that daemon, or choose another path with --docker-socket';

export interface DockerSockets {
  readonly paths: readonly string[];
  /** Begins to answer requests, which wait until then, and opens the TCP port. */
  serve(): Promise<void>;
  close(): Promise<void>;
}

/** Opens the sockets of Docker's API: `docker.sock` in the run folder, those set by options, and those from systemd. */
export async function openDockerSockets(
  { runRoot, dockerSocket, dockerTcp }: Pick<DaemonOptions, 'runRoot' | 'dockerSocket' | 'dockerTcp'>,
  calls: GuardedNode,
  seams: Pick<DockerTcpOptions, 'nodeId' | 'currentManager' | 'clock' | 'random' | 'log'>,
): Promise<DockerSockets> {
  const sessions = {
    execs: createExecTable(),
    waitingClients: createWaitingClients(),
    firstSizes: createInitialTerminalSizes(),
    builds: createBuildTable(),
    buildx: createOpenBuilds(),
  };
  const node: NodeCalls = { ...calls, sessions };
  const groupId = await findGroupId(USER_GROUP);
  if (groupId !== null) {
    // Members of the group may traverse the folder to reach the socket, but cannot list it.
    await chown(runRoot, 0, groupId);
    await chmod(runRoot, 0o710);
  }
  const passed = await passedSockets();
  const own = [join(runRoot, 'docker.sock'), ...(dockerSocket === '' ? [] : [dockerSocket])];
  const paths = [...new Set([...own, ...passed.keys()])];
  const cleanups: (() => Promise<void>)[] = [];
  const close = async () => {
    for (const cleanUp of cleanups.splice(0)) await cleanUp();
  };
  const options = { node, version: VERSION, log: seams.log };
  // The modes of the sockets admit only administrators.
  const identify = (): Caller => ({
    kind: 'administrator',
    name: '',
    nodeId: seams.nodeId(),
    way: 'api',
    proof: 'socket',
  });
  let onReady: () => void = () => undefined;
  const ready = new Promise<void>((resolve) => {
    onReady = resolve;
  });
  try {
    for (const path of paths) {
      const server = createDockerServer({ ...options, ready }, identify);
      const descriptor = passed.get(path);
      if (descriptor === undefined) await listenOnSocket(server, path, { groupId }, HELP);
      else await listenOnPassed(server, descriptor);
      cleanups.push(async () => {
        server.close();
        server.closeAllConnections();
        // A socket from systemd stays open, so that clients can wait on it for the next daemon.
        if (descriptor === undefined) await rm(path, { force: true });
      });
    }
  } catch (thrown) {
    await close();
    throw thrown;
  }
  const serve = async () => {
    onReady();
    if (dockerTcp === '') return;
    const { close: closeTcp } = await openDockerTcp({ ...options, ...seams, address: dockerTcp });
    cleanups.push(closeTcp);
  };
  return { paths, serve, close };
}

/** The first descriptor passed by a supervisor (sd_listen_fds(3)). */
const FIRST_PASSED_DESCRIPTOR = 3;

/** Returns the descriptors of the sockets that the supervisor passed to this process. */
export function passedDescriptors(
  { LISTEN_PID, LISTEN_FDS }: Readonly<Record<string, string | undefined>>,
  pid: number,
): readonly number[] {
  // Child processes inherit the variables, but not the sockets.
  const count = Number(LISTEN_PID) === pid ? Number(LISTEN_FDS) : 0;
  return Array.from(
    { length: Number.isInteger(count) && count > 0 ? count : 0 },
    (_, index) => FIRST_PASSED_DESCRIPTOR + index,
  );
}

/** Returns the path of a socket from the content of /proc/net/unix, whose lines end with the inode and the path. */
export function pathOfSocket(unixSockets: string, inode: string): string | undefined {
  return new RegExp(`^\\S+:(?: \\S+){5} +${inode} (/.*)$`, 'm').exec(unixSockets)?.[1];
}

/** Returns the descriptors of the unix sockets passed to this process, by path. */
export async function passedSockets(): Promise<ReadonlyMap<string, number>> {
  const found = new Map<string, number>();
  const descriptors = passedDescriptors(process.env, process.pid);
  if (descriptors.length === 0) return found;
  const unixSockets = await readFile('/proc/self/net/unix', 'utf8');
  for (const descriptor of descriptors) {
    const link = await readlink(`/proc/self/fd/${descriptor}`).catch(() => '');
    const path = pathOfSocket(unixSockets, /^socket:\[(\d+)\]$/.exec(link)?.[1] ?? 'none');
    if (path !== undefined) found.set(path, descriptor);
  }
  return found;
}
