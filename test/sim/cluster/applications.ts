import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { Service, ServiceSpec, UpdatePolicy } from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import { replicasOf } from '../../../lib/services/service-mode.ts';
import { versionOf } from './versions.ts';
import type { World } from './world.ts';
import { servicesOf } from './world.ts';

/* Applications are the services in which the features meet: each feature shapes them, and its users change them. */

const SERVE = 'serve';

export function isApplication({ task }: ServiceSpec): boolean {
  return task.container.args[0] === SERVE;
}

export function pickApplication(world: World): Service | undefined {
  const all = servicesOf(world).filter(({ spec }) => isApplication(spec));
  return all.length === 0 ? undefined : world.inputs.chance.pick(all);
}

export function withContainer(spec: ServiceSpec, change: Partial<ContainerSpec>): ServiceSpec {
  return { ...spec, task: { ...spec.task, container: { ...spec.task.container, ...change } } };
}

/** Returns a random application that has all features of the swarm. */
export function drawApplication({ inputs: { chance }, parts }: World, name: string): ServiceSpec {
  const blank = blankServiceSpec(
    name,
    { kind: 'replicated', replicas: 1 + chance.below(3) },
    `image:${chance.below(4)}`,
  );
  const update: UpdatePolicy = {
    ...blank.update,
    monitorMs: 1_000,
    deadlineMs: 20_000,
    failureAction: chance.pick(['pause', 'rollback']),
    order: chance.pick(['start-first', 'stop-first']),
  };
  const container = { ...blank.task.container, args: [SERVE], stopGracePeriodMs: 500 };
  const task = { ...blank.task, container, drainMs: 100, restart: { ...blank.task.restart, delayMs: 1_000 } };
  const plain: ServiceSpec = { ...blank, task, update, rollback: { ...update, failureAction: 'pause' } };
  return parts.reduce((spec, part) => part.shape?.(spec) ?? spec, plain);
}

/** Any change by a user continues a paused update, as in Docker. The exceptions only concern the replicas. */
function continuesUpdate({ spec, updateStatus, deployment }: Service, next: ServiceSpec): boolean {
  if (updateStatus?.state !== 'paused' || versionOf(next.task) !== versionOf(spec.task)) return false;
  const isScaled = replicasOf(spec.mode) !== replicasOf(next.mode);
  return !isScaled || (spec.autoscale === undefined && deployment?.phase !== 'failed');
}

export function changeService(
  { shell, versions }: World,
  text: string,
  reference: string,
  change: (spec: ServiceSpec) => ServiceSpec,
): Promise<boolean> {
  return shell.onLeader(text, async ({ api }) => {
    const service = await api.getService({ reference });
    const spec = change(service.spec);
    if (continuesUpdate(service, spec)) versions.orders.call(versionOf(spec.task));
    return api.updateService({ reference, version: service.version, rollback: false, spec });
  });
}

export function scale(world: World, service: string, replicas: number): Promise<boolean> {
  return changeService(world, `service scale ${service}=${replicas}`, service, (spec) => ({
    ...spec,
    mode: { kind: 'replicated', replicas },
  }));
}
