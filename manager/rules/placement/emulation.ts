import { nodeHas } from '../../../lib/domain/abilities.ts';
import type { Node, TaskSpec } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { pinnedImageOf } from '../../../lib/services/image-platforms.ts';
import { containersOf } from '../../../lib/services/sidecars.ts';
import type { StoreView } from '../../store/store.ts';

/** Earlier versions do not report their emulators, so such a node may run the images that it has run before. */
export function hasEmulated(view: StoreView, node: Node, spec: TaskSpec): boolean {
  if (nodeHas(node, 'imagePlatforms')) return false;
  const imagesOf = (task: TaskSpec) => containersOf(task).map(pinnedImageOf);
  return view
    .tasksOfNode(node.id)
    .some((task) => task.runningSinceMs !== undefined && isSameData(imagesOf(task.spec), imagesOf(spec)));
}
