import assert from 'node:assert/strict';
import {
  type Change,
  type Deploy,
  isWanted,
  type Service,
  type ServiceSpec,
  type Task,
} from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { awaitedParts, hasEnded } from '../../../lib/services/deploys.ts';
import { isJob, replicasOf } from '../../../lib/services/service-mode.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { World } from '../cluster/world.ts';
import { members } from '../cluster/world.ts';
import { visit } from '../node/proxy.ts';

/* The rules of stored deploys, whoever has asked for them. */

function nameOf({ number, stack, parts }: Deploy): string {
  return `deploy ${number} of ${stack || parts[0]?.name}`;
}

function servicesIn(view: StoreView, deploy: Deploy): readonly Service[] {
  return awaitedParts(deploy).flatMap(({ id }) => view.services.get(id) ?? []);
}

function checkRuns(view: StoreView, deploy: Deploy, { id, spec, turn, deployment }: Service): void {
  const problem = `success: ${nameOf(deploy)} has succeeded, but ${spec.name}`;
  assert.ok(turn === undefined && deployment?.phase !== 'failed', `${problem} has not begun`);
  if (!('replicas' in spec.mode) || spec.schedule !== undefined) return;
  const mustComplete =
    isJob(spec.mode) ||
    servicesIn(view, deploy).some((other) =>
      other.spec.dependsOn?.items.some(
        ({ service, condition }) => service === spec.name && condition === 'completed',
      ),
    );
  // The same entry may have ended a task after the decision.
  const isDone = ({ status, version, runningSinceMs }: Task) =>
    status.state === 'COMPLETE' ||
    (!mustComplete &&
      (status.state === 'RUNNING' || (version === deploy.version && runningSinceMs !== undefined)));
  const { length } = view
    .tasksOfService(id)
    .filter((task) => task.spec.container.image === spec.task.container.image && isDone(task));
  assert.ok(length >= spec.mode.replicas, `${problem} has ${length} of ${spec.mode.replicas} tasks`);
}

function hasRoute(spec: ServiceSpec | undefined, host: string, path: string): boolean {
  return spec?.ingress?.routes.some((route) => route.host === host && route.path === path) === true;
}

/** Checks that each node that the deploy does not name has the routes of a service, and a task of its version. */
function checkServed(
  world: World,
  view: StoreView,
  deploy: Deploy,
  { id, spec }: Service,
  awaited = spec,
): void {
  const tasks = view.tasksOfService(id).filter(isWanted);
  if (tasks.length === 0 || tasks.some(({ version }) => version === deploy.version)) return;
  const isCurrent = (taskId: string) =>
    view.tasks.get(taskId)?.spec.container.image === spec.task.container.image;
  for (const machine of members(world).filter(({ nodeId }) => view.nodes.has(nodeId))) {
    const isNamed = deploy.warnings.some((text) => text.includes(machine.name) || text.includes(' more'));
    // A machine may have lost its power since it confirmed.
    if (isNamed || (machine.proxy.served === undefined && !world.isCalm)) continue;
    for (const { host, path, move } of spec.ingress?.routes ?? []) {
      if (move !== undefined || !hasRoute(awaited, host, path)) continue;
      const answer = visit(machine, { host, path });
      const isHandedOver = hasRoute(view.services.get(answer?.serviceId ?? '')?.spec, host, path);
      if (isHandedOver && answer?.serviceId !== id && answer?.taskIds.length) continue;
      assert.ok(
        answer?.serviceId === id && answer.taskIds.some(isCurrent),
        `success: ${nameOf(deploy)} has succeeded, but ${host}${path} on ${machine.name} does not lead to its ${spec.name}`,
      );
    }
  }
}

/** Returns the rule for each entry of the log. */
export function createDeployCheck(world: World): (view: StoreView, changes: readonly Change[]) => void {
  const ended = new Map<string, Deploy>();
  /** The services that had no replicas at the end of each deploy. Their release begins when they start. */
  const stopped = new Map<string, readonly Service[]>();
  /** The services of each deploy when its last wait began. A route that comes later is up to a later deploy. */
  const lastAwaited = new Map<string, readonly Service[]>();
  return (view, changes) => {
    for (const change of changes) {
      const deploy = change.kind === 'put' ? view.deploys.get(change.object.id) : undefined;
      if (deploy === undefined) continue;
      const { id, state, action, message, warnings } = deploy;
      world.inputs.log('debug', 'A deploy is stored.', {
        name: nameOf(deploy),
        action,
        state,
        text: [message, ...warnings].join('; '),
      });
      const services = servicesIn(view, deploy);
      const isJudgedLater = ({ id: serviceId, release }: Service) =>
        release?.policy.kind === 'blue-green' ||
        (release !== undefined && stopped.get(id)?.some((one) => one.id === serviceId));
      const isWithdrawn =
        ended.get(id)?.state === 'succeeded' && state === 'failed' && services.some(isJudgedLater);
      assert.ok(
        isWithdrawn || isSameData(ended.get(id) ?? deploy, deploy),
        `${nameOf(deploy)} changes after its end`,
      );
      if (hasEnded(deploy)) {
        ended.set(id, deploy);
        stopped.set(
          id,
          services.filter(({ spec }) => replicasOf(spec.mode) === 0),
        );
      } else lastAwaited.set(id, deploy.isInLastWait ? services : []);
      if (state !== 'succeeded') continue;
      for (const part of awaitedParts(deploy)) {
        const service = view.services.get(part.id);
        // The same entry may have changed the service after the decision.
        if (service === undefined || service.version === deploy.version) continue;
        checkRuns(view, deploy, service);
        const awaited = lastAwaited.get(id)?.find((one) => one.id === part.id);
        if (part.change !== 'unchanged') checkServed(world, view, deploy, service, awaited?.spec);
      }
    }
  };
}

/** Describes a deploy that has yet to end. One whose tasks cannot run does so after an hour, which no seed awaits. */
export function unfinishedDeploy(
  view: StoreView,
  cannotRun: (service: Service) => boolean,
): string | undefined {
  const open = [...view.deploys.values()].find(
    (deploy) => deploy.state === 'running' && !servicesIn(view, deploy).some(cannotRun),
  );
  return open && `${nameOf(open)} does not end`;
}
