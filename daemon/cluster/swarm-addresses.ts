// Connects the addresses of the swarm to the other parts of a node.

import { openGuards } from '../../agent/network/addresses/guards.ts';
import { type NodeAddresses, startNodeAddresses } from '../../agent/network/addresses/node-addresses.ts';
import { statusRequest } from '../../manager/operations/addresses/core/provider-steps.ts';
import { createProviders } from '../../manager/operations/addresses/run-provider.ts';
import type { Cancellable, Handlers } from '../../proto/method.ts';
import type { addressChecksMethods } from '../../proto/services.ts';
import type { NodeSeams } from '../engine/engine.ts';

export async function openAddresses({ options, engine, clock, log }: NodeSeams): Promise<NodeAddresses> {
  const { keeperBinaryPath, executor, ingress } = engine;
  const host = await openGuards({
    runRoot: options.runRoot,
    keeperBinaryPath,
    netlink: (messages) => executor.netlink(messages),
  });
  return startNodeAddresses({ host, webFault: ingress.fault, clock, log });
}

export function addressChecks(addresses: NodeAddresses): Handlers<typeof addressChecksMethods, Cancellable> {
  return {
    checkLan: addresses.check,
    async checkProvider(request, { signal }) {
      const answer = await createProviders()(statusRequest({ nodes: new Map() }, request), signal);
      return { failure: answer.kind === 'failed' ? answer.reason : '' };
    },
  };
}

/** For a node that leaves while its agent is not running. */
export async function releaseAddresses(seams: NodeSeams): Promise<void> {
  const addresses = await openAddresses(seams);
  addresses.close();
  await addresses.leave();
}
