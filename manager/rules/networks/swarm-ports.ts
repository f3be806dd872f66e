// Published ports that would take the traffic of the swarm itself.

import { DEFAULT_API_PORT } from '../../../lib/defaults.ts';
import type { PortConfig, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { rangeContains } from '../../../lib/network/port-access.ts';
import { DEFAULT_PORTS, encryptedPort, type NodePort, nodePorts } from '../../../lib/network/ports.ts';
import type { StoreView } from '../../store/store.ts';

function dataPathOf({ cluster }: StoreView): number {
  return cluster?.spec.dataPathPort ?? DEFAULT_PORTS.dataPath;
}

/** Returns a function that finds the port of the nodes with the number and protocol of a published port. */
export function swarmPortLookup(view: StoreView): (port: PortConfig) => NodePort | undefined {
  const apis = new Set(
    [...view.nodes.values()].flatMap(({ manager }) =>
      manager === undefined ? [] : Number(/:(\d+)$/.exec(manager.address)?.[1] ?? DEFAULT_API_PORT),
    ),
  );
  const used = [...(apis.size === 0 ? [DEFAULT_API_PORT] : apis)].flatMap((api) =>
    nodePorts({ ...DEFAULT_PORTS, api, dataPath: dataPathOf(view) }),
  );
  return ({ protocol, publishedPort }) =>
    used.find((each) => each.protocol === protocol && each.port === publishedPort);
}

/** Reports whether the routing mesh takes a port at an address where the other nodes expect `used`. */
function isAtNodeAddress(view: StoreView, { publishMode, access }: PortConfig, used: NodePort): boolean {
  if (publishMode !== 'ingress') return false;
  const ranges = access?.addresses ?? [];
  if (ranges.length === 0) return true;
  return [...view.nodes.values()].some(({ manager, description, status }) => {
    const address = used.ofManagers
      ? manager?.address.replace(/:\d+$/, '')
      : description?.dataPathAddress || status.address;
    return address !== undefined && ranges.some((range) => rangeContains(range, address));
  });
}

/** Reports whether the nodes lose each other without the port. */
function isVital(view: StoreView, { port, ofManagers }: NodePort): boolean {
  const dataPath = dataPathOf(view);
  const isWireGuard = port === encryptedPort(dataPath, 0) || port === encryptedPort(dataPath, 1);
  return ofManagers || port === dataPath || (isWireGuard && view.cluster?.spec.encrypt === true);
}

/**
 * Throws FAILED_PRECONDITION if a new port of a service would cut the nodes off from each other. Returns warnings about
 * other new ports that the nodes may use.
 */
export function checkSwarmPorts(view: StoreView, spec: ServiceSpec, before?: ServiceSpec): readonly string[] {
  if (spec.endpoint.ports.length === 0) return [];
  const swarmPortOf = swarmPortLookup(view);
  return spec.endpoint.ports.flatMap((port) => {
    const used = swarmPortOf(port);
    if (used === undefined) return [];
    const takesTraffic = isAtNodeAddress(view, port, used);
    const isKept = before?.endpoint.ports.some(
      (had) => swarmPortOf(had) === used && (!takesTraffic || isAtNodeAddress(view, had, used)),
    );
    if (isKept === true) return [];
    const message = `service "${spec.name}": nodes use port ${used.port}/${used.protocol} for ${used.use}`;
    if (takesTraffic && isVital(view, used))
      throw failedPrecondition(message, { help: 'publish another port' });
    return `${message}, and the service may get that traffic`;
  });
}
