import type { Service } from '../../lib/domain/objects.ts';
import { imageVolumeWarnings } from '../../lib/services/hidden-volumes.ts';
import type { Context } from '../context.ts';

/**
 * Warns about files that the images of the services keep outside of named volumes. `shown` has the warnings of the
 * managers, which know nothing about an image before a node has pulled it.
 */
export async function warnAboutHiddenVolumes(
  context: Context,
  services: readonly Service[],
  shown: readonly string[] = [],
): Promise<void> {
  if (services.length === 0) return;
  // The command must not fail for the sake of a warning.
  const { nodes } = await context
    .control()
    .listNodes({})
    .catch(() => ({ nodes: [] }));
  for (const { spec } of services) {
    for (const warning of imageVolumeWarnings(nodes, spec)) {
      const line = `${spec.name}: ${warning}`;
      if (!shown.includes(warning) && !shown.includes(line))
        context.terminal.writeError(`Warning: ${line}\n`);
    }
  }
}

/** Like {@link warnAboutHiddenVolumes}, for the services of the cluster that `isSelected` accepts. */
export async function warnAboutHiddenVolumesOf(
  context: Context,
  isSelected: (service: Service) => boolean,
  shown: readonly string[] = [],
): Promise<void> {
  const { services } = await context
    .control()
    .listServices({})
    .catch(() => ({ services: [] }));
  await warnAboutHiddenVolumes(context, services.filter(isSelected), shown);
}
