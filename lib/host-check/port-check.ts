import { failedPrecondition } from '../errors.ts';
import { type ChosenPorts, type NodePort, nodePorts } from '../network/ports.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from './finding.ts';
import type { PortHolder } from './host-facts.ts';

const ALL_ADDRESSES = '0.0.0.0';

function nameOf({ protocol, port }: NodePort): string {
  return `port ${port}/${protocol}`;
}

function holderName({ program, pid }: PortHolder): string {
  return pid === null ? program : `${program} (pid ${pid})`;
}

/** Returns the program that occupies a port. Kernel sockets do not count, because VXLAN devices can share a socket. */
function holderOf(
  { protocol, port }: NodePort,
  host: string,
  holders: readonly PortHolder[],
): PortHolder | undefined {
  return holders.find(
    (holder) =>
      holder.protocol === protocol &&
      holder.port === port &&
      holder.program !== '' &&
      (host === ALL_ADDRESSES || holder.address === '' || holder.address === host),
  );
}

function howToFree(nodePort: NodePort, { pid }: PortHolder): string {
  return `${pid === null ? 'stop it' : `kill ${pid}`}, or ${nodePort.changeCommand}`;
}

/** Checks whether each port is free or used by Skep. `isWorker`: the node is in a swarm and not a manager. */
export function portFindings(
  chosen: ChosenPorts,
  holders: readonly PortHolder[],
  isWorker: boolean,
): readonly Finding[] {
  return nodePorts(chosen).map((nodePort) => {
    const subject = nameOf(nodePort);
    const holder = holderOf(nodePort, ALL_ADDRESSES, holders);
    if (holder === undefined || holder.isSkep) {
      const isUsed = holders.some(
        ({ protocol, port }) => protocol === nodePort.protocol && port === nodePort.port,
      );
      return okFinding(subject, `${isUsed ? 'used by Skep' : 'free'}, for ${nodePort.use}`);
    }
    const text = `in use by ${holderName(holder)}; Skep needs it for ${nodePort.use}`;
    const remedy = howToFree(nodePort, holder);
    return isWorker && nodePort.ofManagers
      ? warningFinding(subject, text, remedy)
      : errorFinding(subject, text, remedy);
  });
}

/**
 * Throws FAILED_PRECONDITION if a process other than `ownPid` uses a port that the node needs. `host` is the address
 * that managers listen on.
 */
export function requireFreePorts(
  needed: readonly NodePort[],
  host: string,
  holders: readonly PortHolder[],
  ownPid: number,
): void {
  const others = holders.filter(({ pid }) => pid !== ownPid);
  for (const nodePort of needed) {
    const holder = holderOf(nodePort, nodePort.protocol === 'tcp' ? host : ALL_ADDRESSES, others);
    if (holder === undefined) continue;
    throw failedPrecondition(
      `${nameOf(nodePort)}, needed for ${nodePort.use}, is in use by ${holderName(holder)}`,
      { help: howToFree(nodePort, holder) },
    );
  }
}
