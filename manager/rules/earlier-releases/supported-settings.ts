import { nodeName } from '../../../lib/cluster/nodes.ts';
import { ABILITIES } from '../../../lib/domain/abilities.ts';
import type { NodeSpec, ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { addsRestriction, PRIVATE_PORTS, restrictsPorts } from '../../../lib/services/port-restrictions.ts';
import { flagNameOf } from '../../../lib/settings/setting.ts';
import { SETTINGS } from '../../../lib/settings/table.ts';
import { formatOfNode, requireAbility, requireFormat } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { hasField } from './later-settings.ts';

const CHECKED = SETTINGS.filter(({ since, feature }) => since !== undefined && feature !== null).sort(
  (left, right) => (left.since ?? 0) - (right.since ?? 0),
);

/** Every node serves web requests, and one with an earlier version would ignore a password, for example. */
function requireOnAllNodes({ nodes }: Pick<StoreView, 'nodes'>, feature: string, format: number): void {
  const earlier = [...nodes.values()].find(
    (node) => node.description !== undefined && formatOfNode(node) < format,
  );
  if (earlier === undefined) return;
  throw failedPrecondition(
    `node "${nodeName(earlier)}" runs an earlier version of Skep without support for ${feature}`,
    {
      help: 'upgrade all nodes first, or do not use this feature until then',
    },
  );
}

/** Throws FAILED_PRECONDITION if the service uses a setting that a manager with an earlier version would drop. */
export function requireSupportedSettings(
  view: Pick<StoreView, 'nodes'>,
  spec: ServiceSpec,
  stored?: ServiceSpec,
): void {
  // A worker that has returned to an earlier version serves no private port, and must not prevent other changes.
  if (restrictsPorts(spec)) {
    if (addsRestriction(spec, stored)) requireOnAllNodes(view, PRIVATE_PORTS, ABILITIES.privatePorts);
    requireAbility(view, 'privatePorts', PRIVATE_PORTS);
  }
  for (const setting of CHECKED) {
    const { path, since, feature } = setting;
    if (!hasField(spec, path.split('.'))) continue;
    const name = typeof feature === 'function' ? feature(spec) : feature;
    requireFormat(view, name ?? (flagNameOf(setting) || setting.title), since);
    if (path.startsWith('ingress.')) requireOnAllNodes(view, name ?? flagNameOf(setting), since ?? 0);
  }
}

/** Like {@link requireSupportedSettings}, for the settings of a node. */
export function requireSupportedNodeSettings(
  view: Pick<StoreView, 'nodes'>,
  { name, drainDeadlineMs }: NodeSpec,
): void {
  if (drainDeadlineMs !== undefined) requireAbility(view, 'drainDeadlines', 'drain deadlines');
  if (name !== undefined) requireAbility(view, 'nodeNames', 'node names');
}
