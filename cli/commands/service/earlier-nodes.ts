import { nodeName } from '../../../lib/cluster/nodes.ts';
import { ABILITIES, nodeHas } from '../../../lib/domain/abilities.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { addsRestriction, PRIVATE_PORTS, restrictsPorts } from '../../../lib/services/port-restrictions.ts';
import { DOMAINS } from '../../../lib/settings/domains.ts';
import { flagNameOf, itemsIn, type Setting } from '../../../lib/settings/setting.ts';
import type { Context } from '../../context.ts';

const OF_ROUTES = 'ingress.routes.';

function isUsedBy(spec: ServiceSpec, setting: Setting): boolean {
  if (!setting.path.startsWith(OF_ROUTES)) return itemsIn(spec, setting).length > 0;
  return spec.ingress?.routes.some((route) => setting.path.slice(OF_ROUTES.length) in route) === true;
}

/**
 * Throws FAILED_PRECONDITION if a node does not know a setting of the domains. The managers check this too, but a
 * daemon that is older than this program would drop a password before they see it.
 */
export async function requireKnownDomains(context: Context, specs: readonly ServiceSpec[]): Promise<void> {
  const setting = DOMAINS.find(
    (row) =>
      row.since === ABILITIES.routeSettings &&
      row.feature !== null &&
      specs.some((spec) => isUsedBy(spec, row)),
  );
  if (setting === undefined) return;
  await requireNewestNodes(
    context,
    typeof setting.feature === 'string' ? setting.feature : flagNameOf(setting),
  );
}

/** Like {@link requireKnownDomains}, for new private ports, which such a daemon would open to everybody. */
export async function requireKnownPorts(context: Context, specs: readonly ServiceSpec[]): Promise<void> {
  const restricted = specs.filter(restrictsPorts);
  if (restricted.length === 0) return;
  const { services } = await context.control().listServices({});
  const stored = new Map(services.map(({ spec }) => [spec.name, spec]));
  if (restricted.some((spec) => addsRestriction(spec, stored.get(spec.name))))
    await requireNewestNodes(context, PRIVATE_PORTS);
}

async function requireNewestNodes(context: Context, feature: string): Promise<void> {
  const { nodes } = await context.control().listNodes({});
  const earlier = nodes.find(({ description }) => description && !nodeHas({ description }, 'routeSettings'));
  if (earlier === undefined) return;
  throw failedPrecondition(
    `node "${nodeName(earlier)}" runs an earlier version of Skep without support for ${feature}`,
    {
      help: 'upgrade all nodes first, or do not use this feature until then',
    },
  );
}
