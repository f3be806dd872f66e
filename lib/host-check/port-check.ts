import { failedPrecondition } from '../errors.ts';
import { type ChosenPorts, type NodePort, nodePorts } from '../network/ports.ts';
import { type Finding, fails, fine, worse } from './finding.ts';
import type { PortHolder } from './host-facts.ts';

const ALL_ADDRESSES = '0.0.0.0';

function nameOf({ protocol, port }: NodePort): string {
  return `port ${port}/${protocol}`;
}

function holderName({ program, pid }: PortHolder): string {
  return pid === null ? program : `${program} (pid ${pid})`;
}

/** Returns the program that blocks a port. Sockets of the kernel do not block it, because VXLAN devices share one. */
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

function howToFree(wanted: NodePort, { pid }: PortHolder): string {
  return `${pid === null ? 'stop that program' : `kill ${pid}`}, or ${wanted.changeCommand}`;
}

/** Checks whether each port is free or used by Skep. `isWorker`: the node is in a swarm and not a manager. */
export function portFindings(
  chosen: ChosenPorts,
  holders: readonly PortHolder[],
  isWorker: boolean,
): readonly Finding[] {
  return nodePorts(chosen).map((wanted) => {
    const subject = nameOf(wanted);
    const holder = holderOf(wanted, ALL_ADDRESSES, holders);
    if (holder === undefined || holder.isSkep) {
      const isUsed = holders.some(
        ({ protocol, port }) => protocol === wanted.protocol && port === wanted.port,
      );
      return fine(subject, `${isUsed ? 'used by Skep' : 'free'}, for ${wanted.use}`);
    }
    const text = `in use by ${holderName(holder)}; Skep needs it for ${wanted.use}`;
    const remedy = howToFree(wanted, holder);
    return isWorker && wanted.ofManagers ? worse(subject, text, remedy) : fails(subject, text, remedy);
  });
}

/**
 * Throws FAILED_PRECONDITION when another program than `ownPid` uses a port that the node needs. `host` is the address
 * that managers listen on.
 */
export function requireFreePorts(
  needed: readonly NodePort[],
  host: string,
  holders: readonly PortHolder[],
  ownPid: number,
): void {
  const others = holders.filter(({ pid }) => pid !== ownPid);
  for (const wanted of needed) {
    const holder = holderOf(wanted, wanted.protocol === 'tcp' ? host : ALL_ADDRESSES, others);
    if (holder === undefined) continue;
    throw failedPrecondition(
      `${nameOf(wanted)}, needed for ${wanted.use}, is in use by ${holderName(holder)}`,
      { help: howToFree(wanted, holder) },
    );
  }
}
