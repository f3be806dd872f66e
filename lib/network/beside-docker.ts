// The second set of ports, for machines on which Docker's swarm mode has the usual ones.

import { RAFT_PORT_OFFSET } from '../defaults.ts';
import { type ChosenPorts, DEFAULT_PORTS, encryptedPort } from './ports.ts';

export const PORTS_BESIDE_DOCKER: ChosenPorts = { api: 2387, dataPath: 4799, transfer: 7947 };

/** Docker listens on the first as a manager, and on the second, which has no setting, as any node of a swarm. */
export const DOCKER_SWARM_PORTS = [DEFAULT_PORTS.api, DEFAULT_PORTS.transfer];

export function showsDockerSwarm(
  holders: readonly { readonly port: number; readonly program: string }[],
): boolean {
  return holders.some(({ port, program }) => program === 'dockerd' && DOCKER_SWARM_PORTS.includes(port));
}

/** Returns the ports of a node that enters a swarm. They are the same on all nodes, also on those without Docker. */
export function defaultPorts(hasDockerSwarm: boolean, managerPort = DEFAULT_PORTS.api): ChosenPorts {
  return hasDockerSwarm || managerPort === PORTS_BESIDE_DOCKER.api ? PORTS_BESIDE_DOCKER : DEFAULT_PORTS;
}

/**
 * Returns why an overlay on this port cannot run beside a swarm of Docker. The port may look free, because Docker opens it
 * with its first overlay on the node. Both would then get it without an error, and Skep would drop Docker's packets.
 */
export function overlayConflict(
  dataPathPort: number,
): { readonly reason: string; readonly help: string } | undefined {
  const used = [dataPathPort, encryptedPort(dataPathPort, 0), encryptedPort(dataPathPort, 1)];
  if (!used.includes(DEFAULT_PORTS.dataPath)) return undefined;
  const { api, dataPath } = PORTS_BESIDE_DOCKER;
  return {
    reason: `this machine is in a swarm of Docker, whose overlay networks need port ${DEFAULT_PORTS.dataPath}/udp like those of Skep's swarm`,
    help: `use it once it has left Docker's swarm, or in a new swarm: skep swarm init --listen-addr 0.0.0.0:${api} --data-path-port ${dataPath}`,
  };
}

export function otherPortsNotice({ api, dataPath, transfer }: ChosenPorts): string {
  const tcp = [api, api + RAFT_PORT_OFFSET, ...(transfer === 0 ? [] : [transfer])].join(', ');
  const udp = `${dataPath} to ${encryptedPort(dataPath, 1)}`;
  return `Skep leaves the usual ports to Docker. Firewalls between the nodes must allow TCP ${tcp} and UDP ${udp}.\n`;
}
