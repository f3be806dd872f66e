// The ports and domains that an update has dropped, and that its automatic rollback would need again.

import type { Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { heldAddresses, holds, withoutDomain } from '../../../lib/ingress/domain-moves.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { withoutRouters } from '../../../lib/ingress/mixed-routes.ts';
import { shortList } from '../../../lib/lists.ts';
import { dependencyCycle } from '../../../lib/services/dependencies.ts';
import { hasEnded } from '../../../lib/services/deploys.ts';
import { isPortLabel } from '../../../lib/services/port-restrictions.ts';
import { specBefore, withReasons } from '../../../lib/services/previous-version.ts';
import { heldPortsOf, mayRollBack, portReference, REFERENCES } from '../../../lib/services/references.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { unpackRecord } from '../../../proto/packed-spec.ts';
import type { StoreView } from '../../store/store.ts';
import { portsCollide, rivalForPort } from '../services/service-checks.ts';
import { asWebService, canShare, othersOn } from '../web/domain-claims.ts';

interface HeldClaim {
  /** `port 80/tcp`, or an address. */
  readonly what: string;
  readonly holder: Service;
  /** True for a domain that both services may have. */
  readonly isShared: boolean;
}

/** Returns the services of other stacks as they would be if the leader took back their open deploys. */
function afterOpenDeploys(view: StoreView, spec: ServiceSpec): readonly Service[] {
  return [...view.deploys.values()]
    .filter(
      (deploy) =>
        deploy.rollbackOnFailure &&
        !hasEnded(deploy) &&
        deploy.wayBack === 'recorded' &&
        deploy.stack !== stackOf({ spec }),
    )
    .flatMap(({ packedRecord }) => unpackRecord(packedRecord).services)
    .flatMap(({ name, before }) =>
      before === undefined
        ? []
        : view.servicesBy.named(name).map((service) => ({ ...service, spec: before })),
    );
}

/** A deploy that is taken back as a whole needs what its services have dropped, even after their own updates. */
function* claimsOfDeploys(
  view: StoreView,
  spec: ServiceSpec,
  before: Service | undefined,
): Generator<HeldClaim, void> {
  const lacks = (service: Service | undefined, kind: 'port' | 'domain', key: string) =>
    service === undefined || !REFERENCES[kind](service.spec).includes(key);
  const ports = spec.endpoint.ports.filter(
    (port) => port.publishedPort !== 0 && lacks(before, 'port', portReference(port)),
  );
  const addresses = heldAddresses(spec).filter((address) => lacks(before, 'domain', address));
  if (ports.length + addresses.length === 0) return;
  for (const holder of afterOpenDeploys(view, spec).filter(({ id }) => id !== before?.id)) {
    const today = view.services.get(holder.id);
    for (const port of ports.filter((one) => lacks(today, 'port', portReference(one)))) {
      if (holder.spec.endpoint.ports.some((held) => portsCollide(port, held)))
        yield { what: `port ${portReference(port)}`, holder, isShared: false };
    }
    for (const what of addresses.filter((one) => lacks(today, 'domain', one) && holds(holder, one)))
      yield { what, holder, isShared: canShare(view, what, asWebService(spec, before), holder) };
  }
}

function* heldClaims(
  view: StoreView,
  spec: ServiceSpec,
  before: Service | undefined,
): Generator<HeldClaim, void> {
  const holdersFor = (kind: 'port' | 'domain', key: string) =>
    view.servicesBy
      .referringTo(kind, key)
      .filter((other) => other.id !== before?.id && mayRollBack(other))
      .filter((other) => [other, before].every((one) => !one || !REFERENCES[kind](one.spec).includes(key)));
  for (const port of spec.endpoint.ports) {
    for (const holder of port.publishedPort === 0 ? [] : holdersFor('port', portReference(port))) {
      if (heldPortsOf(holder).some((held) => portsCollide(port, held)))
        yield { what: `port ${portReference(port)}`, holder, isShared: false };
    }
  }
  for (const address of new Set(heldAddresses(spec))) {
    for (const holder of holdersFor('domain', address)) {
      const restored = { ...holder, spec: specBefore(holder) };
      if (holds(restored, address))
        yield {
          what: address,
          holder,
          isShared: canShare(view, address, asWebService(spec, before), restored),
        };
    }
  }
}

/**
 * Throws FAILED_PRECONDITION if the service takes what another one holds. The services of a stack may hand over to each
 * other, because a deploy cannot wait in between.
 */
export function requireNotHeld(view: StoreView, spec: ServiceSpec, before: Service | undefined): void {
  const stack = stackOf({ spec });
  for (const { what, holder, isShared } of [
    ...heldClaims(view, spec, before),
    ...claimsOfDeploys(view, spec, before),
  ]) {
    if (isShared || (stack !== undefined && stack === stackOf(holder))) continue;
    const { name } = holder.spec;
    throw failedPrecondition(
      `service "${spec.name}": ${what} returns to service "${name}" if its update is rolled back`,
      { help: `wait until that update has completed: skep service ps ${name}` },
    );
  }
}

export function heldClaimWarnings(
  view: StoreView,
  spec: ServiceSpec,
  before: Service | undefined,
): readonly string[] {
  return [...heldClaims(view, spec, before)].map(({ what, holder, isShared }) => {
    const result = isShared ? `its rollback brings ${what} back there too` : `it cannot get ${what} back`;
    return `if the update of service "${holder.spec.name}" fails, ${result}`;
  });
}

/** Leaves out the dependencies on services that wait for this one by now. */
function withoutReversedDependencies(view: StoreView, restored: Service): Service {
  const { dependsOn, ...spec } = restored.spec;
  const all = dependsOn?.items ?? [];
  const reversed = all.filter((item) =>
    dependencyCycle(view.servicesBy, { ...spec, dependsOn: { items: [item] } }),
  );
  if (reversed.length === 0) return restored;
  const items = all.filter((item) => !reversed.includes(item));
  return withReasons({ ...restored, spec: items.length === 0 ? spec : { ...spec, dependsOn: { items } } }, [
    `it no longer waits for ${shortList(reversed.map(({ service }) => service))}`,
  ]);
}

/**
 * Returns a service that is being rolled back without the ports and domains that others have by now, so that its tasks
 * can still return. The check refuses what cannot be left out, such as a port that labels restrict.
 */
export function withoutTakenClaims(view: StoreView, stored: Service, earlier: Service): Service {
  const restored = withoutReversedDependencies(view, earlier);
  const { spec } = restored;
  const addresses = (ingressOf(spec)?.routes.map(claimOf) ?? [])
    .filter((address) => !REFERENCES.domain(stored.spec).includes(address))
    .filter((address) =>
      othersOn(view, address, stored).some((other) => !canShare(view, address, restored, other)),
    );
  const hasPortLabels = Object.keys(spec.labels).some(isPortLabel);
  const ports = hasPortLabels ? [] : spec.endpoint.ports.filter((port) => rivalForPort(view, port, stored));
  if (addresses.length + ports.length === 0) return restored;
  const taken = [...addresses, ...ports.map((port) => `port ${portReference(port)}`)];
  const endpoint = { ...spec.endpoint, ports: spec.endpoint.ports.filter((port) => !ports.includes(port)) };
  const left = addresses.reduce<ServiceSpec>(withoutDomain, withoutRouters({ ...spec, endpoint }, addresses));
  return withReasons({ ...restored, spec: left }, [`another service keeps ${shortList(taken)}`]);
}
