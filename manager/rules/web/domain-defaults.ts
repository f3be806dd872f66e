import type { Ingress, IngressRoute, ServiceSpec } from '../../../lib/domain/objects.ts';
import { chosenPortText, unexposedPortWarnings, withExposedPort } from '../../../lib/ingress/default-port.ts';
import { claimOf, DEFAULT_PORT } from '../../../lib/ingress/domain.ts';
import { mapRoutes } from '../../../lib/ingress/domain-moves.ts';
import { exposedPortsOf } from '../../../lib/services/exposed-ports.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';

/** Removes the fields that only mean something beside another one, or that an earlier manager would drop. */
export function withoutIdleFields(view: StoreView, spec: ServiceSpec): ServiceSpec {
  if (spec.ingress === undefined) return spec;
  const { ratePeriodMs, keepsLabels, ...rest } = spec.ingress;
  const hasPeriod =
    ratePeriodMs !== undefined && rest.rateLimit !== undefined && managersHave(view, 'routeSettings');
  const ingress: Ingress = {
    ...rest,
    ...(hasPeriod && { ratePeriodMs }),
    ...(keepsLabels === true && rest.routes.length > 0 && { keepsLabels }),
  };
  return { ...spec, ingress };
}

/**
 * Gives the domains without a port the only one that the image exposes. A domain keeps the port that it got this way,
 * and also port 80, because the running tasks listen there. `spec` must have its image pinned.
 */
export function withDefaultPorts(
  view: StoreView,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
): { readonly spec: ServiceSpec; readonly warnings: readonly string[] } {
  if (!spec.ingress?.routes.some(({ portSource }) => portSource !== undefined)) return { spec, warnings: [] };
  const isKnown = managersHave(view, 'routeSettings');
  const exposed = exposedPortsOf(view.nodes.values(), spec.task);
  const stored = new Map(before?.ingress?.routes.map((route) => [claimOf(route), route]));
  const warnings: string[] = [];
  const choose = (route: IngressRoute): IngressRoute => {
    const { portSource, ...plain } = route;
    const old = stored.get(claimOf(route));
    // An earlier client changes the port, and leaves its source.
    const isNamed = route.port !== (portSource === 'image' ? old?.port : DEFAULT_PORT);
    if (portSource === undefined || isNamed) return plain;
    let next: IngressRoute = isKnown ? withExposedPort(route, exposed) : plain;
    if (old?.portSource === 'image') next = { ...route, port: old.port, portSource: 'image' };
    else if (old?.port === DEFAULT_PORT && old.portSource === undefined) next = plain;
    else if (next.portSource === 'image') warnings.push(chosenPortText(next));
    warnings.push(...unexposedPortWarnings(next, exposed));
    return next;
  };
  return { spec: mapRoutes(spec, choose), warnings };
}
