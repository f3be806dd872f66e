import assert from 'node:assert/strict';
import { isWanted, type Node, type ServiceSpec, type Task } from '../../lib/domain/objects.ts';
import { withWaitingReason } from '../../manager/rules/services/dependency-rules.ts';
import { claimVolumesRule } from '../../manager/rules/volumes/volume-data-rules.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import { createSwarm, host, mounting } from './volume-swarm.ts';

export const HOSTS = ['h1', 'h2', 'h3', 'h4'];

export function members(
  replicas: number,
  changes: Partial<ServiceSpec> = {},
  source = 'data-{{.Task.Slot}}',
) {
  return mounting('db', { mode: { kind: 'replicated', replicas }, ...changes }, source);
}

/** Returns a service without volumes whose tasks all run on one node. */
export function filler(nodeId: string, replicas = 8): ServiceSpec {
  const { task, ...spec } = mounting(`filler-${nodeId}`, { mode: { kind: 'replicated', replicas } });
  const placement = { ...task.placement, constraints: [`node.id==${nodeId}`] };
  return { ...spec, task: { ...task, placement, container: { ...task.container, mounts: [] } } };
}

export function withEnv(spec: ServiceSpec, variable = 'X=1'): ServiceSpec {
  return { ...spec, task: { ...spec.task, container: { ...spec.task.container, env: [variable] } } };
}

/** Returns a swarm of a manager and three workers, which report the identities of their folders. */
export function slotSwarm(logFormat = LOG_FORMAT) {
  const roleOf = (id: string): Node['spec']['role'] => (id === 'h1' ? 'manager' : 'worker');
  const swarm = createSwarm(
    HOSTS.map((id) => host(id, [], logFormat)).map((node) => ({
      ...node,
      spec: { ...node.spec, role: roleOf(node.id) },
    })),
  );
  const { plane, agents } = swarm;
  const describe = (id: string, changes: Partial<Node['description']>): void => {
    const node = plane.view.nodes.get(id);
    assert.ok(node?.description);
    plane.apply([{ kind: 'put', object: { ...node, description: { ...node.description, ...changes } } }]);
  };
  const report = (id: string, identities: Record<string, string>): void =>
    describe(id, { volumes: Object.keys(identities), volumeDetails: { identities, onStorage: [] } });
  for (const id of HOSTS) report(id, {});
  const wanted = (name = 'db'): readonly Task[] =>
    [...plane.view.tasks.values()]
      .filter((task) => task.serviceName === name && isWanted(task))
      .sort((left, right) => left.slot - right.slot);
  const running = (name?: string) => wanted(name).filter(({ status }) => status.state === 'RUNNING');
  return {
    ...swarm,
    describe,
    report,
    wanted,
    running,
    /** Returns the nodes of the running tasks, in the order of their slots. */
    nodes: (name?: string) => running(name).map(({ nodeId }) => nodeId),
    reasons: () =>
      wanted()
        .map(withWaitingReason(plane.view))
        .flatMap(({ status }) => status.error ?? [])
        .join('\n'),
    change(spec: ServiceSpec): readonly string[] {
      const warnings = swarm.update(spec.name, spec);
      agents.run(60_000);
      return warnings;
    },
    claim(task: Task | undefined, identities: Record<string, string>): string | undefined {
      assert.ok(task);
      report(task.nodeId, identities);
      const { changes, result } = claimVolumesRule(plane.view, task.nodeId, { taskId: task.id, identities });
      plane.apply(changes);
      return result;
    },
    upgrade(): void {
      for (const id of HOSTS) describe(id, { logFormat: LOG_FORMAT });
      agents.run(10_000);
    },
    finishMove(toNode: string, name: string): void {
      const id = swarm.move(toNode, name);
      for (let steps = 0; swarm.step(id) !== 'finish'; steps++) {
        assert.ok(steps < 5, 'the move ends');
        agents.run(5_000);
      }
      agents.run(5_000);
    },
  };
}
