import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { pause } from '../../../../platform/system-clock.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import { withContainer } from '../../cluster/applications.ts';
import { type Flaw, TAG, withVersion } from '../../cluster/versions.ts';
import { members, type World } from '../../cluster/world.ts';
import { endContainer } from '../../node/containers.ts';
import { type Container, runningContainers } from '../../node/machine.ts';

/* What the stories share in which something happens half-way through a deploy. */

const LOOK_MS = 250;
const PATIENCE_MS = 15_000;

export type Filter = (container: Container) => boolean;

/** Returns a new version of a service that updates quickly. Its name begins with that of its stack. */
export function newSpec({ versions }: World, name: string, replicas = 1, flaw: Flaw = 'none'): ServiceSpec {
  const blank = blankServiceSpec(name, { kind: 'replicated', replicas }, TAG);
  const update = { ...blank.update, monitorMs: 1_000 };
  const spec = {
    ...blank,
    labels: { [STACK_LABEL]: name.split('_')[0] ?? '' },
    task: { ...blank.task, drainMs: 100, restart: { ...blank.task.restart, delayMs: 1_000 } },
    update,
    rollback: update,
  };
  return withVersion(withContainer(spec, { stopGracePeriodMs: 500 }), versions.add(flaw));
}

export function withVolume(spec: ServiceSpec, source: string): ServiceSpec {
  return withContainer(spec, { mounts: [{ kind: 'volume', source, target: '/data', readOnly: false }] });
}

export function stackRequest(name: string, specs: readonly ServiceSpec[]): DeployStackRequest {
  const services = specs.map((spec) => ({ spec }));
  return {
    name,
    services,
    networks: [],
    externalNetworks: [],
    files: [],
    prune: false,
    resolveImage: 'never',
  };
}

export function findContainers(world: World, filter: Filter): readonly Container[] {
  return members(world).flatMap(({ keeper }) => runningContainers(keeper).filter(filter));
}

export function crashContainers(world: World, filter: Filter): void {
  for (const { keeper } of members(world))
    for (const container of runningContainers(keeper).filter(filter))
      endContainer(world, keeper, container, 1);
}

/** Returns false if it does not happen in time. */
export async function happens({ inputs }: World, isSo: () => boolean): Promise<boolean> {
  for (let waitedMs = 0; waitedMs < PATIENCE_MS && !isSo(); waitedMs += LOOK_MS)
    await pause(inputs.clock, LOOK_MS);
  return isSo();
}
