import type { ContainerSpec } from '../domain/container-spec.ts';

/** Returns warnings about the settings of a container that only version 1 of control groups has. */
export function version1Warnings({ controlGroup }: Pick<ContainerSpec, 'controlGroup'>): readonly string[] {
  const flags = [
    ...(controlGroup?.memorySwappiness === undefined ? [] : ['--memory-swappiness']),
    ...(controlGroup?.oomKillDisable === true ? ['--oom-kill-disable'] : []),
  ];
  return flags.map((flag) => `${flag} has no effect on a node with control groups of version 2`);
}
