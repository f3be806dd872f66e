import { startDockerHosts } from '../docker-hosts.ts';
import { receivedRate, SECONDS } from '../mesh/load.ts';

const NETWORK = 'bench';
const IMAGE = 'bench:1';

/** Two Docker Engines in swarm mode on test hosts, each with a container on an overlay network. */
export interface DockerSwarm {
  /** Measures the bits per second between the containers. */
  throughput(): Promise<number>;
  close(): Promise<void>;
}

/** Starts the engines and containers. `archive` is a root file system with iperf3. */
export async function startDockerSwarm(archive: string): Promise<DockerSwarm> {
  const { docker, hosts, close } = await startDockerHosts('bench-docker', 1);
  try {
    await docker('h1', 'network', 'create', '--driver', 'overlay', '--attachable', NETWORK);
    for (const host of hosts) {
      await docker(host, 'import', archive, IMAGE);
      const server = ['--name', 'iperf', '--network', NETWORK, IMAGE, 'iperf3', '--server'];
      await docker(host, 'run', '--detach', ...server);
    }
    const format = `{{(index .NetworkSettings.Networks "${NETWORK}").IPAddress}}`;
    const address = (await docker('h1', 'inspect', '--format', format, 'iperf')).trim();
    const client = ['iperf3', '--client', address, '--time', String(SECONDS), '--json'];
    return {
      throughput: async () => receivedRate(await docker('h2', 'exec', 'iperf', ...client), ''),
      close,
    };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}
