import { requireCommand } from '../playground/command.ts';
import { hostPaths } from '../playground/core/names.ts';
import { down, up } from '../playground/playground.ts';
import { callsOver, type DockerCall } from './docker-calls.ts';
import { untilAnswers } from './peer-programs.ts';

const START_TIMEOUT_MS = 120_000;

/** Starts an engine with private copies of /etc and /opt, which test hosts share with the machine, and without registries. */
const ENGINE_SCRIPT = `set -e
for folder in etc opt; do
  mkdir -p /run/over/$folder/upper /run/over/$folder/work
  mount -t overlay -o lowerdir=/$folder,upperdir=/run/over/$folder/upper,workdir=/run/over/$folder/work overlay /$folder
done
echo nameserver 127.0.0.1 > /etc/resolv.conf
exec "$@"
`;

/** Docker Engines in swarm mode, one on each test host of a playground. The first one is the manager. */
export interface DockerHosts {
  readonly playground: string;
  readonly hosts: readonly string[];
  /** Runs a `docker` command with the engine of a host, and returns its output. */
  docker(host: string, ...words: readonly string[]): Promise<string>;
  /** Sends a request to the engine of the first host. */
  readonly call: DockerCall;
  close(): Promise<void>;
}

/** Starts the engines. Removing the playground also removes everything that they created. */
export async function startDockerHosts(playground: string, workers: number): Promise<DockerHosts> {
  const socketOf = (host: string) => `${hostPaths(playground, host).run}/docker.sock`;
  const docker = (host: string, ...words: readonly string[]) => {
    // The settings and logins of the user must not be used.
    const environment = { ...process.env, DOCKER_CONFIG: hostPaths(playground, host).run };
    return requireCommand(['docker', '--host', `unix://${socketOf(host)}`, ...words], { environment });
  };
  const daemon = [
    ...['sh', '-c', ENGINE_SCRIPT, 'sh', 'dockerd', '--host', 'unix:///run/skep/docker.sock'],
    ...['--data-root', '/var/lib/skep/docker'],
    ...['--cgroup-parent', `/${hostPaths(playground, '{host}').cgroup}/containers`],
  ];
  const close = () => down(playground);
  await close();
  try {
    const { hosts: states } = await up({ name: playground, isOffline: true, managers: 1, workers, daemon });
    const engines = states.filter(({ role }) => role !== 'client');
    const addressOf = (host: string) => engines.find((engine) => engine.host === host)?.address ?? '';
    const hosts = engines.map(({ host }) => host);
    await Promise.all(hosts.map((host) => untilAnswers(() => docker(host, 'version'), START_TIMEOUT_MS)));
    const [first = '', ...others] = hosts;
    await docker(first, 'swarm', 'init', '--advertise-addr', addressOf(first));
    const token = (await docker(first, 'swarm', 'join-token', '--quiet', 'worker')).trim();
    for (const host of others) {
      await docker(host, 'swarm', 'join', '--token', token, `${addressOf(first)}:2377`);
    }
    return { playground, hosts, docker, call: callsOver(socketOf(first)), close };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}
