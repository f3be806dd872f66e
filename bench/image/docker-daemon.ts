import { execFile, execFileSync } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { dropRunFolder, endChild, makeRunFolder, startProgram, untilAnswers } from '../peer-programs.ts';

const START_TIMEOUT_MS = 60_000;
const run = promisify(execFile);

/** A Docker Engine that is used with Docker's command line. */
export interface DockerDaemon {
  docker(...argv: readonly string[]): Promise<string>;
  close(): Promise<void>;
}

/** Starts an engine. `inNamespace` is the name of a network namespace; absent = the current one. */
export async function startDockerDaemon(
  folder: string,
  insecureRegistry: string,
  inNamespace?: string,
): Promise<DockerDaemon> {
  await mkdir(folder, { recursive: true });
  const socket = `unix://${join(folder, 'docker.sock')}`;
  const execRoot = join(folder, 'exec');
  makeRunFolder(execRoot);
  const argv = [
    ...['dockerd', '--host', socket, '--data-root', join(folder, 'data'), '--exec-root', execRoot],
    ...['--pidfile', join(folder, 'docker.pid'), '--insecure-registry', insecureRegistry],
    ...['--bridge', 'none', '--iptables=false'],
  ];
  const where = inNamespace === undefined ? [] : ['nsenter', `--net=/run/netns/${inNamespace}`, '--'];
  const child = startProgram([...where, ...argv], join(folder, 'docker.log'));
  const docker = async (...words: readonly string[]): Promise<string> => {
    const environment = { ...process.env, DOCKER_BUILDKIT: '0', DOCKER_CONFIG: folder };
    const { stdout } = await run('docker', ['--host', socket, ...words], { env: environment });
    return stdout;
  };
  await untilAnswers(() => docker('version'), START_TIMEOUT_MS);
  return {
    docker,
    close: async () => {
      await endChild(child);
      dropRunFolder(execRoot);
    },
  };
}

/** Creates a network namespace, and connects it with `address`/24 to a bridge in the current namespace. */
export function makeNamespace(name: string, bridge: string, address: string): void {
  const ip = (line: string) => execFileSync('ip', line.split(' '));
  ip(`netns add ${name}`);
  ip(`link add v-${name} type veth peer name eth0 netns ${name}`);
  ip(`link set v-${name} master ${bridge} up`);
  ip(`-n ${name} address add ${address}/24 dev eth0`);
  ip(`-n ${name} link set eth0 up`);
  ip(`-n ${name} link set lo up`);
}
