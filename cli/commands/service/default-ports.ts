import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { chosenPortText, unexposedPortWarnings } from '../../../lib/ingress/default-port.ts';
import { claimOf } from '../../../lib/ingress/domain.ts';
import { exposedPortsOf } from '../../../lib/services/exposed-ports.ts';
import type { Context } from '../../context.ts';

function defaultAddresses({ ingress }: ServiceSpec): readonly string[] {
  return ingress?.routes.filter(({ portSource }) => portSource === 'default').map(claimOf) ?? [];
}

/** Says which ports the domains without one got, once the nodes have pulled the images. Repeats nothing of `shown`. */
export async function reportDefaultPorts(
  context: Context,
  requested: readonly ServiceSpec[],
  shown: readonly string[],
): Promise<void> {
  const wanted = new Map(requested.map((spec) => [spec.name, defaultAddresses(spec)]));
  if ([...wanted.values()].flat().length === 0) return;
  const control = context.control();
  const [{ services }, { nodes }] = await Promise.all([control.listServices({}), control.listNodes({})]);
  const warnings = services.flatMap(({ spec }) =>
    (spec.ingress?.routes ?? [])
      .filter((route) => wanted.get(spec.name)?.includes(claimOf(route)))
      .flatMap((route) =>
        route.portSource === 'image'
          ? chosenPortText(route)
          : unexposedPortWarnings(route, exposedPortsOf(nodes, spec.task)),
      ),
  );
  for (const warning of warnings) {
    if (!shown.some((text) => text.endsWith(warning))) context.terminal.writeError(`Warning: ${warning}\n`);
  }
}
