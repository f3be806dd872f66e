// The published ports that nodes serve. A version that is held back takes no port from the one that runs.

import type { DeployPart, PortConfig, Service } from '../../../lib/domain/objects.ts';
import { WEB_PORTS } from '../../../lib/ingress/ingress.ts';
import { isHeldBack } from '../../../lib/services/deploy-commands.ts';
import { noWiderThan, portsDuringUpdate } from '../../../lib/services/port-restrictions.ts';
import { canFallBack, servesPreviousOnly, specBefore } from '../../../lib/services/previous-version.ts';
import { portReference } from '../../../lib/services/references.ts';
import { withServingRestrictions } from '../../../lib/services/serving-guards.ts';
import type { StoreView } from '../../store/store.ts';

function numberedLike(port: PortConfig, ports: readonly PortConfig[]): readonly PortConfig[] {
  return ports.filter((one) => one.publishedPort === port.publishedPort && one.protocol === port.protocol);
}

function droppedPorts({ spec, previousSpec }: Service): readonly PortConfig[] {
  return (previousSpec?.endpoint.ports ?? []).filter(
    (port) => port.publishedPort !== 0 && numberedLike(port, spec.endpoint.ports).length === 0,
  );
}

/** Reports whether a deploy has moved the port from `giver` or any service, and no version of `taker` has run with it since. */
function waitsToTake({ deploysBy }: StoreView, taker: Service, port: PortConfig, giver?: Service): boolean {
  if (!isHeldBack(taker)) return false;
  if (canFallBack(taker) && numberedLike(port, taker.previousSpec?.endpoint.ports ?? []).length > 0)
    return false;
  const deploys = deploysBy.ofService(taker.id);
  const lastWith = (fits: (part: DeployPart) => boolean) =>
    deploys.findLastIndex(({ parts }) => parts.some(fits));
  const isGiver = ({ id, takers }: DeployPart) =>
    takers?.ids.includes(taker.id) === true &&
    (giver === undefined ? takers.ports.includes(portReference(port)) : id === giver.id);
  return lastWith(isGiver) > lastWith(({ id, result }) => id === taker.id && result === 'new');
}

/** Returns the dropped port with the restrictions of both versions, if the service has a reason to serve it. */
function claimTo(view: StoreView, service: Service, port: PortConfig): readonly PortConfig[] {
  const old = numberedLike(port, droppedPorts(service));
  if (old.length === 0) return old;
  const [taker, second] = view.servicesBy.onPort(port).filter(({ id }) => id !== service.id);
  if (taker === undefined) {
    const isForDomains = WEB_PORTS.includes(port.publishedPort) && view.servicesBy.withDomains().length > 0;
    // As in a rollback, a port that was removed without a replacement stays closed.
    return servesPreviousOnly(service) && !isForDomains
      ? numberedLike(port, specBefore(service).endpoint.ports)
      : [];
  }
  if (second !== undefined || !canFallBack(service) || !waitsToTake(view, taker, port, service)) return [];
  return [service, taker].reduce(
    (ports, { spec }) => portsDuringUpdate(ports, noWiderThan(spec.endpoint.ports, ports)),
    old,
  );
}

/** Returns the service that still serves a port which it has dropped. Of several, none does. */
function keeperOf(view: StoreView, port: PortConfig): Service | undefined {
  const [keeper, second] = view.servicesBy
    .referringTo('port', portReference(port))
    .filter((service) => claimTo(view, service, port).length > 0);
  return second === undefined ? keeper : undefined;
}

export function keptPortsOf(view: StoreView, service: Service): readonly PortConfig[] {
  return droppedPorts(service).flatMap((port) =>
    keeperOf(view, port)?.id === service.id ? claimTo(view, service, port) : [],
  );
}

/** Reports whether the change of another service can change the served ports of this one. */
export function mayHandOverPorts(service: Service): boolean {
  return isHeldBack(service) || droppedPorts(service).length > 0;
}

/** Returns the ports of the current version, with the restrictions that are in force. */
export function currentPortsOf(service: Service): readonly PortConfig[] {
  // The endpoint stays behind the specification while the allocator cannot grant it.
  const granted = noWiderThan(service.spec.endpoint.ports, service.endpoint?.ports ?? []);
  return withServingRestrictions(service, granted);
}

export function servedPortsOf(view: StoreView, service: Service): readonly PortConfig[] {
  const ports = currentPortsOf(service);
  if (!mayHandOverPorts(service)) return ports;
  // Even if its giver no longer serves a port, it must not lead to a version that never had it.
  const isOwn = (port: PortConfig) =>
    keeperOf(view, port) === undefined && !(canFallBack(service) && waitsToTake(view, service, port));
  return [...ports.filter(isOwn), ...keptPortsOf(view, service)];
}
