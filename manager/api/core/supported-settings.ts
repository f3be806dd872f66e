import { changesSecurityModules } from '../../../lib/containers/security-modules.ts';
import type { NodeSpec, ServiceSpec } from '../../../lib/domain/objects.ts';
import { FOURTH_FORMAT, THIRD_FORMAT } from '../../../proto/log-format.ts';
import { requireFormat } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';

/** Throws FAILED_PRECONDITION if the service uses a setting that a manager with an earlier version would drop. */
export function requireSupportedSettings(view: Pick<StoreView, 'nodes'>, spec: ServiceSpec): void {
  const { task, priority, minAvailable, rebalance, onPartition, dependsOn } = spec;
  const { secrets, configs } = task.container;
  const { affinity, antiAffinity, strategy, preferences } = task.placement;
  const newSetting = Object.entries({
    priority,
    affinity,
    'anti-affinity': antiAffinity,
    'placement-strategy': strategy,
    'max-skew': preferences?.bounds,
    'min-available': minAvailable,
    rebalance,
    'on-partition': onPartition,
    'depends-on': dependsOn,
    secret: secrets,
    config: configs,
    'AppArmor profiles and SELinux labels': changesSecurityModules(task.container) || undefined,
  }).find(([, value]) => value !== undefined);
  if (newSetting !== undefined) requireFormat(view, newSetting[0]);
  const hasDriver = task.container.mounts.some(
    (mount) => mount.kind === 'volume' && mount.driver !== undefined,
  );
  if (hasDriver) requireFormat(view, 'options of volumes', THIRD_FORMAT);
  if (spec.release !== undefined) requireFormat(view, `${spec.release.kind} updates`, THIRD_FORMAT);
  if (spec.ingress !== undefined) requireFormat(view, 'domains', THIRD_FORMAT);
  if (spec.deployCommands !== undefined) requireFormat(view, 'commands for deploys', THIRD_FORMAT);
  if (spec.schedule !== undefined) requireFormat(view, 'schedules', THIRD_FORMAT);
  if (spec.schedule?.timeoutMs !== undefined) requireFormat(view, 'timeouts of runs', FOURTH_FORMAT);
  if (spec.autoscale !== undefined) requireFormat(view, 'services that scale themselves', THIRD_FORMAT);
  if (task.sidecars !== undefined) requireFormat(view, 'sidecars', THIRD_FORMAT);
}

/** Like {@link requireSupportedSettings}, for the settings of a node. */
export function requireSupportedNodeSettings(
  view: Pick<StoreView, 'nodes'>,
  { name, drainDeadlineMs }: NodeSpec,
): void {
  if (drainDeadlineMs !== undefined) requireFormat(view, 'drain deadlines');
  if (name !== undefined) requireFormat(view, 'node names', THIRD_FORMAT);
}
