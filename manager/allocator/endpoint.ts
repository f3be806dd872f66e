import { INGRESS_PORT_FIRST, INGRESS_PORT_LAST } from '../../lib/defaults.ts';
import type {
  Network,
  NetworkAttachmentSpec,
  PortConfig,
  Service,
  ServiceEndpoint,
  VirtualAddress,
} from '../../lib/domain/objects.ts';
import { isSameData } from '../../lib/same-data.ts';
import { withoutUnwantedPorts } from '../store/core/node-use.ts';
import { type AllocationPass, isPassFull, put } from './allocation-pass.ts';
import { type Granted, grantAddress, isInSubnets } from './grant.ts';

/** Returns the overlay networks of a service in the order of its specification. */
function overlayNetworks(pass: AllocationPass, service: Service): Granted<readonly Network[]> {
  const networks: Network[] = [];
  for (const { target } of service.spec.task.networks) {
    const network = pass.networks.get(target);
    if (network === undefined) return { problem: `network ${target} does not exist` };
    if (network.spec.driver === 'overlay') networks.push(network);
  }
  return { value: networks };
}

/** Compares two ports, ignoring their published numbers, policies and restrictions. */
function samePort(left: PortConfig, right: PortConfig): boolean {
  return (
    left.protocol === right.protocol &&
    left.targetPort === right.targetPort &&
    left.publishMode === right.publishMode
  );
}

/** Reports whether the ports and virtual addresses of the service already match its specification. */
function isEndpointCurrent(service: Service, networks: readonly Network[]): boolean {
  const { endpoint, spec } = service;
  if (endpoint === undefined || endpoint.mode !== spec.endpoint.mode) return false;
  if (endpoint.ports.length !== spec.endpoint.ports.length) return false;
  const portsMatch = spec.endpoint.ports.every((port, index) => {
    const assigned = endpoint.ports[index];
    if (assigned === undefined || !samePort(port, assigned) || port.policy !== assigned.policy) return false;
    if (!isSameData(port.access, assigned.access)) return false;
    return port.publishedPort === 0
      ? assigned.publishedPort > 0
      : port.publishedPort === assigned.publishedPort;
  });
  const vipNetworks = spec.endpoint.mode === 'vip' ? networks : [];
  return (
    portsMatch &&
    endpoint.vips.length === vipNetworks.length &&
    vipNetworks.every(({ id }) => {
      const assigned = endpoint.vips.find(({ networkId }) => networkId === id);
      return assigned !== undefined && hasRequestedAddresses(service, assigned);
    })
  );
}

function requestedNetwork({ spec }: Service, networkId: string): NetworkAttachmentSpec | undefined {
  return spec.task.networks.find(({ target }) => target === networkId);
}

function hasRequestedAddresses(service: Service, { networkId, address, address6 }: VirtualAddress): boolean {
  const request = requestedNetwork(service, networkId);
  return (request?.vip ?? address) === address && (request?.vip6 ?? address6) === address6;
}

/**
 * Releases the ports that a service still holds but no longer requests, so that another service can use them. Returns
 * false if the service has no such ports.
 */
function releaseUnwantedPorts(pass: AllocationPass, serviceId: string): boolean {
  const holder = currentService(pass, serviceId);
  if (holder === undefined) return false;
  const next = withoutUnwantedPorts(holder);
  if (next === holder) return false;
  pass.ports().grant(next, next.endpoint?.ports ?? []);
  pass.services.set(serviceId, next);
  put(pass, next);
  return true;
}

function currentService(pass: AllocationPass, serviceId: string): Service | undefined {
  return pass.services.get(serviceId) ?? pass.view.services.get(serviceId);
}

function grantPorts(pass: AllocationPass, service: Service): Granted<readonly PortConfig[]> {
  const table = pass.ports();
  const requested = service.spec.endpoint.ports;
  const granted: PortConfig[] = requested.filter((port) => port.publishedPort !== 0);
  for (const port of granted) {
    let holder = table.conflict(service.id, port);
    while (holder !== undefined) {
      if (!releaseUnwantedPorts(pass, holder.serviceId)) {
        const portText = `${port.publishedPort}/${port.protocol}`;
        return { problem: `port ${portText} is already published by service ${holder.name}` };
      }
      holder = table.conflict(service.id, port);
    }
  }
  const result: PortConfig[] = [];
  for (const port of requested) {
    if (port.publishedPort !== 0) {
      result.push(port);
      continue;
    }
    const publishedPort = choosePort(pass, service, port, granted);
    if (publishedPort === undefined) {
      const range = `${INGRESS_PORT_FIRST}–${INGRESS_PORT_LAST}`;
      return { problem: `every ${port.protocol} port of ${range} is already published` };
    }
    granted.push({ ...port, publishedPort });
    result.push({ ...port, publishedPort });
  }
  return { value: result };
}

/** Returns the service's previous port number, or the first free port if the old one is no longer available. */
function choosePort(
  pass: AllocationPass,
  service: Service,
  port: PortConfig,
  granted: readonly PortConfig[],
): number | undefined {
  const table = pass.ports();
  const before = service.endpoint?.ports.find(
    (assigned) =>
      samePort(assigned, port) &&
      assigned.publishedPort >= INGRESS_PORT_FIRST &&
      assigned.publishedPort <= INGRESS_PORT_LAST &&
      !granted.some(
        (other) => other.publishedPort === assigned.publishedPort && other.protocol === assigned.protocol,
      ),
  );
  if (before !== undefined && table.conflict(service.id, before) === undefined) return before.publishedPort;
  return table.firstFree(service.id, port.protocol, granted);
}

function grantAddresses(
  pass: AllocationPass,
  service: Service,
  networks: readonly Network[],
): Granted<readonly VirtualAddress[]> {
  const vips: VirtualAddress[] = [];
  for (const network of networks) {
    const before = service.endpoint?.vips.find((vip) => vip.networkId === network.id);
    if (
      before !== undefined &&
      hasRequestedAddresses(service, before) &&
      isInSubnets(pass, network, before.address)
    ) {
      vips.push(before);
      continue;
    }
    const request = requestedNetwork(service, network.id);
    const address = grantAddress(pass, {
      network,
      address: request?.vip,
      address6: request?.vip6,
      holder: `service ${service.spec.name}`,
    });
    if ('problem' in address) return address;
    vips.push({ networkId: network.id, ...address.value });
  }
  return { value: vips };
}

function grantEndpoint(
  pass: AllocationPass,
  service: Service,
  networks: readonly Network[],
): Granted<ServiceEndpoint> {
  const { mode } = service.spec.endpoint;
  const ports = grantPorts(pass, service);
  if ('problem' in ports) return ports;
  const vips = grantAddresses(pass, service, mode === 'vip' ? networks : []);
  if ('problem' in vips) return vips;
  return { value: { mode, ports: ports.value, vips: vips.value } };
}

/**
 * Assigns published ports and virtual addresses to the services that lack them or whose specification has changed.
 * Ports and addresses that still match are kept. Failures are recorded in `problems`.
 */
export function allocateEndpoints(pass: AllocationPass, serviceIds: Iterable<string>): void {
  for (const serviceId of serviceIds) {
    const service = currentService(pass, serviceId);
    if (service === undefined) continue;
    const networks = overlayNetworks(pass, service);
    if ('problem' in networks) {
      pass.problems.set(service.id, networks.problem);
      continue;
    }
    if (isEndpointCurrent(service, networks.value)) continue;
    if (isPassFull(pass)) {
      pass.problems.set(service.id, 'waiting for the endpoint of the service');
      continue;
    }
    const endpoint = grantEndpoint(pass, service, networks.value);
    if ('problem' in endpoint) {
      pass.problems.set(service.id, endpoint.problem);
      continue;
    }
    const next: Service = { ...service, endpoint: endpoint.value };
    pass.ports().grant(next, endpoint.value.ports);
    pass.services.set(service.id, next);
    put(pass, next);
  }
}
