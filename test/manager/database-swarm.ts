import assert from 'node:assert/strict';
import type { Node, ServiceSpec } from '../../lib/domain/objects.ts';
import { withWaitingReason } from '../../manager/rules/services/dependency-rules.ts';
import { claimVolumesRule } from '../../manager/rules/volumes/volume-data-rules.ts';
import { createSwarm, host, mounting } from './volume-swarm.ts';

export type Swarm = ReturnType<typeof createSwarm>;

/** Returns a worker that reports folders, by name with their identity. */
export function worker(
  id: string,
  identities: Record<string, string> = {},
  onStorage: readonly string[] = [],
): Node {
  const { spec, description, ...node } = host(id, Object.keys(identities));
  assert.ok(description !== undefined);
  return {
    ...node,
    spec: { ...spec, role: 'worker' },
    description: { ...description, volumeDetails: { identities, onStorage } },
  };
}

export function report(swarm: Swarm, node: Node): void {
  swarm.plane.apply([{ kind: 'put', object: { ...swarm.plane.view.nodes.get(node.id), ...node } }]);
  swarm.agents.run(10_000);
}

export function wantedTasks({ plane: { view } }: Swarm) {
  return [...view.tasks.values()].filter(({ desiredState }) => ['READY', 'RUNNING'].includes(desiredState));
}

export function reasons(swarm: Swarm): string {
  return wantedTasks(swarm)
    .map(withWaitingReason(swarm.plane.view))
    .map(({ status }) => status.error)
    .join('\n');
}

export function claim(swarm: Swarm, nodeId: string, identity: string): string | undefined {
  const taskId = wantedTasks(swarm).find((task) => task.nodeId === nodeId)?.id ?? '';
  const { changes, result } = claimVolumesRule(swarm.plane.view, nodeId, {
    taskId,
    identities: { data: identity },
  });
  swarm.plane.apply(changes);
  return result;
}

/** Returns a swarm whose service `db` runs on h2, with the folder `first`. */
export function withDatabase(changes: Partial<ServiceSpec> = {}): Swarm {
  const swarm = createSwarm([host('h1'), worker('h2', { data: 'first' }), worker('h3')]);
  swarm.create(mounting('db', changes));
  assert.equal(claim(swarm, 'h2', 'first'), undefined);
  return swarm;
}
