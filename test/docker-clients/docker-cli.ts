import { spawnSync } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../../platform/project.ts';
import { execInHost } from '../../playground/playground.ts';
import { skip as needsRoot, type TestCluster } from '../cluster/test-cluster.ts';

/** A line may have several commands, and one backup alone can take a minute on a busy machine. */
const LINE_TIMEOUT_MS = 240_000;

/** The folder in which `scripts/setup.sh test` installs Debian's client. */
const DEBIAN_FOLDER = join(projectRoot(), 'build', 'docker-clients', 'debian');

/** The folder in which `scripts/current-clients.sh` installs docker 29, buildx and Compose 5. */
const CURRENT_FOLDER = join(projectRoot(), 'build', 'current-clients');

/** A version of docker's command line. */
export interface DockerClient {
  /** Such as `docker 28.2`. */
  readonly name: string;
  /** The folder of the program `docker`, or an empty string for the one in the PATH. */
  readonly folder: string;
}

/** Returns the installed clients, with each version once. */
export function dockerClients(): readonly DockerClient[] {
  const found = ['', DEBIAN_FOLDER].flatMap((folder) => {
    const { stdout } = spawnSync(join(folder, 'docker'), ['--version'], { encoding: 'utf8' });
    const version = /version (\d+\.\d+)/.exec(stdout ?? '')?.[1];
    return version === undefined ? [] : [{ name: `docker ${version}`, folder }];
  });
  return found.filter(({ name }, place) => found.findIndex((other) => other.name === name) === place);
}

/** Returns the reason to skip tests of docker's command line, or false. */
export function whyNoDocker(): string | false {
  if (needsRoot !== false) return needsRoot;
  return dockerClients().some(({ folder }) => folder === '')
    ? false
    : 'there is no docker command in the PATH';
}

export interface Ended {
  readonly code: number;
  readonly output: string;
}

export interface RunLineOptions {
  readonly client?: DockerClient;
  readonly environment?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

/** Returns the reason to skip tests of Docker's current clients, or false. */
export function whyNoCurrentClients(): string | false {
  return process.env.SKEP_ALL_CLIENTS === '1' ? needsRoot : 'npm run test:clients tests it';
}

/**
 * Returns the options with which `runLine` uses docker 29 with buildx and Compose 5. Compose refuses the newest buildx,
 * which reports no version.
 */
export async function currentClients(
  cluster: Pick<TestCluster, 'folder'>,
  buildx: 'for-compose' | 'newest' = 'for-compose',
): Promise<RunLineOptions> {
  const config = join(cluster.folder, `docker-config-${buildx}`);
  const plugins = join(CURRENT_FOLDER, buildx === 'newest' ? 'newest-buildx' : 'plugins');
  // The file also has the logins of earlier commands.
  const isNew = (await mkdir(config, { recursive: true })) !== undefined;
  if (isNew) await writeFile(join(config, 'config.json'), JSON.stringify({ cliPluginsExtraDirs: [plugins] }));
  return {
    client: { name: 'docker 29.5', folder: join(CURRENT_FOLDER, 'bin') },
    environment: { DOCKER_CONFIG: config },
  };
}

/** Runs a shell command on the host in the cluster's folder. */
export async function runLine(
  { name, folder }: TestCluster,
  host: string,
  line: string,
  { client, environment = {}, timeoutMs = LINE_TIMEOUT_MS }: RunLineOptions = {},
): Promise<Ended> {
  const path = client === undefined || client.folder === '' ? '' : `PATH="${client.folder}:$PATH"; `;
  const words = ['sh', '-c', `${path}cd ${folder} && ${line}`];
  const { exitCode, stdout, stderr } = await execInHost(name, host, words, { timeoutMs, environment });
  return { code: exitCode, output: `${stdout}${stderr}`.trim() };
}
