import type { Node, TaskSpec } from '../domain/objects.ts';
import { imageTest } from './hidden-volumes.ts';
import { mainContainerOf } from './sidecars.ts';

/**
 * Returns the TCP ports that the image of a task exposes; undefined while no node reports them. A task with sidecars
 * has none, because one of these may be the web server.
 */
export function exposedPortsOf(nodes: Iterable<Node>, task: TaskSpec): readonly number[] | undefined {
  if (task.sidecars !== undefined) return [];
  const isImage = imageTest(mainContainerOf(task));
  for (const { description } of nodes) {
    const ports = description?.images.find(isImage)?.exposedPorts;
    if (ports !== undefined) return ports.items;
  }
  return undefined;
}
