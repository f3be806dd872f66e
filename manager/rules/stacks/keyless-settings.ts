import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { containerNamed, mainContainerOf } from '../../../lib/services/sidecars.ts';
import { controlGroupFields } from '../../../lib/specification/container-fields.ts';
import { lacksHealthCommand } from '../../../lib/specification/health-fields.ts';

function filledFrom<Part extends object>(stored: Part, part: Part, keys: readonly (keyof Part)[]): Part {
  const kept = keys.filter((key) => stored[key] !== undefined).map((key) => [key, stored[key]]);
  return { ...Object.fromEntries(kept), ...part };
}

function keptInContainer(stored: ContainerSpec, requested: ContainerSpec): ContainerSpec {
  const mems = requested.controlGroup?.cpusetMems ?? stored.controlGroup?.cpusetMems;
  const container = mems === undefined ? requested : controlGroupFields.cpusetMems.set(requested, mems);
  if (!stored.health || !container.health || lacksHealthCommand(container)) return container;
  return { ...container, health: filledFrom(stored.health, container.health, ['onUnhealthy']) };
}

/** Adds the stored settings for which stack files have no key. */
export function withKeylessSettings(stored: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const { mode, task } = spec;
  const container = containerNamed(task);
  // The validation reports a missing part later.
  if (!mode || !task.placement || !container) return spec;
  return {
    ...filledFrom(stored, spec, ['onPartition', 'minAvailable', 'priority', 'rebalance']),
    mode:
      mode.kind === 'replicated-job' && stored.mode.kind === mode.kind
        ? filledFrom(stored.mode, mode, ['maxConcurrent'])
        : mode,
    task: {
      ...task,
      placement: filledFrom(stored.task.placement, task.placement, ['strategy']),
      container: keptInContainer(mainContainerOf(stored.task), container),
    },
  };
}
