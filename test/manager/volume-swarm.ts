import assert from 'node:assert/strict';
import type { Node, ServiceSpec, StoreObject, Task, Volume } from '../../lib/domain/objects.ts';
import {
  beginSwitch,
  endMove,
  nextMoveStep,
  volumesOfMove,
} from '../../manager/operations/volumes/core/move-step.ts';
import { createServiceRule, updateServiceRule } from '../../manager/rules/services/service-rules.ts';
import { moveVolumeRule } from '../../manager/rules/volumes/volume-rules.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import {
  cluster,
  counter,
  network,
  node,
  nodeImage,
  serviceSpec,
  taskSpec,
  WEB_1,
} from './api/cluster-samples.ts';
import { createControlPlane } from './control-plane.ts';
import { createModelAgents, type Program } from './model-agents.ts';

const images = [nodeImage(WEB_1, 'web:1')];
export const NAMES = ['h1', 'h2', 'h3'];

export function host(id: string, volumes: readonly string[] = [], logFormat = LOG_FORMAT): Node {
  return node(id, { spec: { role: 'manager' }, description: { images, volumes, logFormat } });
}

/** Returns a service with one task that mounts `data` by default. */
export function mounting(name: string, changes: Partial<ServiceSpec> = {}, source = 'data'): ServiceSpec {
  const { container, ...task } = taskSpec();
  const mounts = [{ kind: 'volume', source, target: '/data', readOnly: false } as const];
  return serviceSpec({
    name,
    mode: { kind: 'replicated', replicas: 1 },
    task: { ...task, container: { ...container, image: 'web:1', mounts } },
    ...changes,
  });
}

/** Returns a cluster with three managers and simulated containers. */
export function createSwarm(
  hosts: readonly Node[] = NAMES.map((id) => host(id)),
  program: (image: string, task: Task) => Program = () => ({}),
) {
  const ingress = network('ingress', { ingress: true }, '10.0.0.0/16');
  const objects: readonly StoreObject[] = [cluster(), ingress, ...hosts];
  const plane = createControlPlane(objects);
  const agents = createModelAgents(plane, program);
  const newId = counter('id');
  const context = () => ({ nowMs: plane.nowMs(), newId });
  const setState = (id: string, state: 'down' | 'ready'): void => {
    const current = plane.view.nodes.get(id);
    assert.ok(current !== undefined);
    plane.apply([{ kind: 'put', object: { ...current, status: { ...current.status, state } } }]);
  };
  const create = (spec: ServiceSpec): readonly string[] => {
    const { changes, result } = createServiceRule(plane.view, context(), spec);
    plane.apply(changes);
    agents.run(1_000);
    return result.warnings;
  };
  /** Runs the next step of a move like the leader after a copy. */
  const step = (moveId: string): string => {
    const next = nextMoveStep(plane.view, volumesOfMove(plane.view, moveId), plane.nowMs());
    if (next.kind === 'copy') plane.apply(beginSwitch(plane.view, moveId, plane.nowMs()));
    if (next.kind === 'finish')
      plane.apply(endMove(plane.view, moveId, plane.nowMs(), { identities: new Map() }));
    if (next.kind === 'fail') plane.apply(endMove(plane.view, moveId, plane.nowMs(), next));
    return next.kind;
  };
  return {
    ...{ plane, agents, setState, create, step, context },
    volume: (name = 'data'): Volume | undefined => plane.view.volumes.get(name),
    /** Returns the nodes with running tasks. */
    places: () => NAMES.flatMap((id) => agents.runningOn(id).map(() => id)),
    update(name: string, spec: ServiceSpec) {
      const { changes, result } = updateServiceRule(plane.view, context(), {
        ...{ reference: name, version: 0, rollback: false, spec },
      });
      plane.apply(changes);
      return result.warnings;
    },
    move(toNode: string, name = 'data'): string {
      const { changes, result } = moveVolumeRule(plane.view, context(), { name, toNode, fromNode: '' });
      plane.apply(changes);
      return result.move?.id ?? '';
    },
  };
}
