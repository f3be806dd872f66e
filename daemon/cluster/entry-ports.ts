import { networkInterfaces } from 'node:os';
import { OVERLAY_LINK } from '../../agent/network/core/names.ts';
import { DEFAULT_API_PORT } from '../../lib/defaults.ts';
import { failedPrecondition } from '../../lib/errors.ts';
import { defaultPorts, overlayConflict } from '../../lib/network/beside-docker.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import { type ChosenPorts, DEFAULT_PORTS, nodePorts } from '../../lib/network/ports.ts';
import { isInDockerSwarm, readPortHolders } from '../../platform/host-facts/port-holders.ts';
import type { DaemonOptions } from '../options/options.ts';
import { type NodeAddresses, resolveNodeAddresses } from './addresses.ts';
import type { NodeState } from './node-state.ts';

export function transferPortOf(
  { transferPort }: DaemonOptions,
  { defaultTransferPort = transferPort }: Pick<NodeState, 'defaultTransferPort'>,
): number {
  return transferPort === DEFAULT_PORTS.transfer ? defaultTransferPort : transferPort;
}

async function requireOwnOverlay(port: number): Promise<void> {
  const conflict = overlayConflict(port);
  if (conflict !== undefined) throw failedPrecondition(conflict.reason, conflict);
  if (OVERLAY_LINK in networkInterfaces()) return;
  if ((await readPortHolders([{ protocol: 'udp', port }])).every(({ program }) => program !== '')) return;
  throw failedPrecondition(
    `port ${port}/udp, needed for overlay networks, is in use, probably by those of Docker`,
    {
      help: 'create the swarm with another one: skep swarm init --data-path-port PORT',
    },
  );
}

/**
 * Chooses the addresses and ports of a node that enters a swarm, through the manager at `managerPort` if it joins. Beside
 * Docker, each port that has its usual number gets another one.
 */
export async function planEntry(options: DaemonOptions, request: NodeAddresses, managerPort?: number) {
  const listen = splitHostPort(request.listenAddress || options.listenAddress, DEFAULT_PORTS.api);
  const hasDockerSwarm = await isInDockerSwarm();
  const defaults = defaultPorts(hasDockerSwarm, managerPort ?? listen.port);
  const isMoved = defaults !== DEFAULT_PORTS;
  const moved = (address: string) =>
    address.replace(new RegExp(`:${DEFAULT_PORTS.api}$`), `:${defaults.api}`);
  const usual = resolveNodeAddresses(options, request, networkInterfaces());
  const api = listen.port === DEFAULT_PORTS.api ? defaults.api : listen.port;
  const addresses = {
    ...usual,
    ...(api !== listen.port && {
      listenAddress: `${listen.host}:${api}`,
      advertiseAddress: moved(usual.advertiseAddress),
    }),
    ...(isMoved && { defaultTransferPort: defaults.transfer }),
  };
  const transferPort = transferPortOf(options, addresses);
  return {
    addresses,
    transferPort,
    dataPathPortFor: (wanted: number) => (wanted === DEFAULT_PORTS.dataPath ? defaults.dataPath : wanted),
    /** Throws FAILED_PRECONDITION if the overlays of Skep and Docker would share a port. */
    async requireDataPath(port: number): Promise<void> {
      if (hasDockerSwarm) await requireOwnOverlay(port);
    },
    report: (dataPath: number): { readonly otherPorts?: ChosenPorts } =>
      isMoved ? { otherPorts: { api, dataPath, transfer: transferPort } } : {},
  };
}

/** Returns the TCP ports that other nodes connect to. Includes the manager ports, because the node may be promoted. */
export function tcpPortsOf({
  options,
  state,
}: {
  readonly options: DaemonOptions;
  readonly state: NodeState;
}): readonly number[] {
  const { port: api } = splitHostPort(state.advertiseAddress, DEFAULT_API_PORT);
  const chosen = { api, dataPath: state.dataPathPort, transfer: transferPortOf(options, state) };
  return nodePorts(chosen).flatMap(({ protocol, port }) => (protocol === 'tcp' ? [port] : []));
}
