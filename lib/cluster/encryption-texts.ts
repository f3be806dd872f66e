import { encryptedPort } from '../network/ports.ts';
import { isPublicAddress } from '../network/public-address.ts';
import { type EncryptionSwitch, stageOfSwarm } from './encryption-progress.ts';

export const ENCRYPT_COMMAND = 'skep swarm update --encrypt';

/** What is readable on the path between two nodes without encryption. */
export const PLAIN_TRAFFIC =
  'the packets of tasks can be read and forged on their way between nodes, including requests that arrived by HTTPS';

/** Formats the two ports of WireGuard: `4790,4791/udp`. */
export function encryptedPortsText(dataPathPort: number): string {
  return `${encryptedPort(dataPathPort, 0)},${encryptedPort(dataPathPort, 1)}/udp`;
}

/** Returns `on` or `off`, or the direction of a switch with the protection that all nodes have at the moment. */
export function encryptionSummary(cluster: EncryptionSwitch): string {
  const stage = stageOfSwarm(cluster);
  if (cluster.spec.encrypt !== true) return stage === 'off' ? 'off' : 'switching off';
  if (stage === 'required') return 'on';
  return `switching on; traffic is ${stage === 'used' ? 'only partly encrypted' : 'still unencrypted'}`;
}

/** Returns a warning for a swarm without encryption if one of the nodes' addresses is public. */
export function plainTrafficWarning(addresses: readonly string[]): string | undefined {
  const address = addresses.find(isPublicAddress);
  if (address === undefined) return undefined;
  return `this swarm uses the public address ${address} without encryption: ${PLAIN_TRAFFIC}`;
}
