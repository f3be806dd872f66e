import assert from 'node:assert/strict';
import {
  isWanted,
  type Node,
  type NodeSpec,
  type NodeState,
  type Service,
  type ServiceSpec,
  type StoreObject,
  type Task,
  type TaskSpec,
  type UpdatePolicy,
} from '../../../lib/domain/objects.ts';
import { isRunning } from '../../../manager/orchestrator/slots.ts';
import { createServiceRule, updateServiceRule } from '../../../manager/rules/services/service-rules.ts';
import { cluster, counter, node, serviceSpec, taskSpec } from '../api/cluster-samples.ts';
import { type ControlPlane, createControlPlane } from '../control-plane.ts';
import { createModelAgents, type ModelAgents, type Program } from '../model-agents.ts';

/** The behaviour of some images. Containers of all others run until they are stopped. */
const PROGRAMS: Readonly<Record<string, Program>> = {
  'missing:1': { isMissing: true },
  'crash:1': { endsAfterMs: 100, exitCode: 1 },
  'late-crash:1': { endsAfterMs: 20_000, exitCode: 1 },
  'work:1': { endsAfterMs: 1_000 },
};

/** A cluster with real controllers, simulated containers, and one service. */
export interface Trial {
  readonly plane: ControlPlane;
  readonly agents: ModelAgents;
  service(): Service;
  /** Returns all tasks of the service, oldest first. */
  tasks(): readonly Task[];
  wanted(): readonly Task[];
  running(): readonly Task[];
  /** Runs managers and agents for this time. */
  run(ms: number): void;
  /** Updates the service like `service update`. */
  update(change: (spec: ServiceSpec) => ServiceSpec): void;
  /** Rolls the service back like `service rollback`. */
  rollBack(): void;
  setNode(id: string, change: { readonly state?: NodeState; readonly spec?: Partial<NodeSpec> }): void;
}

/** Returns a task specification with this image and a restart delay of one second. */
export function runs(image: string, rest: Partial<TaskSpec> = {}): TaskSpec {
  const blank = taskSpec();
  return {
    ...blank,
    container: { ...blank.container, image },
    restart: { ...blank.restart, delayMs: 1_000 },
    drainMs: 0,
    ...rest,
  };
}

/** Starts a cluster with three nodes, the given objects, and a running service. */
export function startTrial(spec: Partial<ServiceSpec>, ...others: readonly StoreObject[]): Trial {
  const nodes = ['n1', 'n2', 'n3']
    .map((id) => node(id))
    .filter(({ id }) => !others.some((other) => other.id === id));
  const plane = createControlPlane([cluster(), ...nodes, ...others]);
  const agents = createModelAgents(plane, (image) => PROGRAMS[image] ?? {});
  const newId = counter('service');
  const context = () => ({ nowMs: plane.nowMs(), newId });
  const requested = serviceSpec({ task: runs('web:1'), ...spec });
  const created = createServiceRule(plane.view, context(), requested);
  plane.apply(created.changes);
  const { id } = created.result.service;
  const service = (): Service => {
    const found = plane.view.services.get(id);
    assert.ok(found !== undefined);
    return found;
  };
  const tasks = () => plane.view.tasksOfService(id);
  const change = (request: { readonly spec?: ServiceSpec; readonly rollback: boolean }): void => {
    const { version } = service();
    plane.apply(updateServiceRule(plane.view, context(), { reference: id, version, ...request }).changes);
  };
  agents.run(0);
  return {
    plane,
    agents,
    service,
    tasks,
    wanted: () => tasks().filter(isWanted),
    running: () => tasks().filter(isRunning),
    run: agents.run,
    update: (to) => {
      change({ spec: to(service().spec), rollback: false });
      agents.run(0);
    },
    rollBack: () => {
      change({ rollback: true });
      agents.run(0);
    },
    setNode: (nodeId, { state, spec: next }) => {
      const found: Node | undefined = plane.view.nodes.get(nodeId);
      assert.ok(found !== undefined);
      const status = { ...found.status, ...(state === undefined ? {} : { state }) };
      plane.apply([{ kind: 'put', object: { ...found, status, spec: { ...found.spec, ...next } } }]);
      agents.run(0);
    },
  };
}

/** Returns a change of the image, for `update`. */
export function withImage(image: string) {
  return (spec: ServiceSpec): ServiceSpec => ({
    ...spec,
    task: { ...spec.task, container: { ...spec.task.container, image } },
  });
}

/** Returns an update policy with a monitor period of one second. */
export function policy(change: Partial<UpdatePolicy>): UpdatePolicy {
  return { ...serviceSpec().update, monitorMs: 1_000, ...change };
}
