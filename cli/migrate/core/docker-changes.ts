// The specifications with which Docker's services stop and return.

import { mountPart } from '../../../lib/specification/kept-parts.ts';
import { KEEP_PREFIX, MIGRATION_LABEL } from '../../../lib/text/labels.ts';
import { NANOSECONDS_PER_MS, parseBoolean } from '../../../lib/text/units.ts';
import type { DockerPort, DockerService, DockerSpec } from './docker-objects.ts';
import { dockerMounts } from './facts.ts';
import { type AddedMount, cleanPath } from './service-data.ts';

const SCHEDULE_LABEL = 'swarm.cronjob.enable';
const DEFAULT_GRACE_MS = 10_000;

export function isDockerJob({ Mode }: DockerSpec): boolean {
  return (Mode.ReplicatedJob ?? Mode.GlobalJob) !== undefined;
}

export function isScheduled({ Labels }: DockerSpec): boolean {
  return parseBoolean(Labels?.[SCHEDULE_LABEL] ?? '') === true;
}

export function longestStopMs(services: readonly { readonly docker: DockerService }[]): number {
  const periods = services.map(({ docker }) => docker.Spec.TaskTemplate.ContainerSpec?.StopGracePeriod);
  return Math.max(
    ...periods.map((period) => (period === undefined ? DEFAULT_GRACE_MS : period / NANOSECONDS_PER_MS)),
  );
}

/** A service has the mark from its stop until it runs as before. */
export function isMarked({ Labels }: DockerSpec): boolean {
  return Labels?.[MIGRATION_LABEL] === 'stopped';
}

export function withMark(spec: DockerSpec): DockerSpec {
  return {
    ...spec,
    Labels: {
      ...spec.Labels,
      [MIGRATION_LABEL]: 'stopped',
      ...(isScheduled(spec) && { [SCHEDULE_LABEL]: 'false' }),
    },
  };
}

export function withReplicas(spec: DockerSpec, Replicas: number): DockerSpec {
  return { ...spec, Mode: { Replicated: { Replicas } } };
}

export function onlyOn(spec: DockerSpec, nodeId: string): DockerSpec {
  const { Placement } = spec.TaskTemplate;
  const Constraints = [...(Placement?.Constraints ?? []), `node.id==${nodeId}`];
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement: { ...Placement, Constraints } } };
}

/** Stops all tasks at once and frees the ports. */
export function stoppedSpec(spec: DockerSpec): DockerSpec {
  // Docker returns no empty list, so one would make a repeated stop an update, which signals the tasks again.
  const { Ports: _, ...EndpointSpec } = spec.EndpointSpec ?? {};
  const closed = { ...withMark(spec), ...(spec.EndpointSpec && { EndpointSpec }) };
  return spec.Mode.Global === undefined ? withReplicas(closed, 0) : onlyOn(closed, 'moved-to-skep');
}

/** Returns the ports of the specification, with the numbers that Docker has chosen. */
export function portsInEffect({ Spec, Endpoint }: DockerService): readonly DockerPort[] {
  const written = Spec.EndpointSpec?.Ports ?? [];
  const kindOf = ({ Protocol = 'tcp', TargetPort, PublishMode = 'ingress' }: DockerPort) =>
    [Protocol, TargetPort, PublishMode].join();
  const isWritten = (port: DockerPort) =>
    written.some((one) => kindOf(one) === kindOf(port) && one.PublishedPort === port.PublishedPort);
  const chosen = Map.groupBy(
    (Endpoint?.Ports ?? []).filter((port) => !isWritten(port)),
    kindOf,
  );
  return written.map((port) => (port.PublishedPort ? port : (chosen.get(kindOf(port))?.shift() ?? port)));
}

/** Names what Docker would choose anew: the numbers of ports, and anonymous volumes. */
export function returnedSpec(service: DockerService, addedMounts: readonly AddedMount[]): DockerSpec {
  // Managers of Docker crash if an update only removes the whole placement.
  const Spec = { ...service.Spec, TaskTemplate: { Placement: {}, ...service.Spec.TaskTemplate } };
  const Ports = portsInEffect(service);
  const spec = Ports.length === 0 ? Spec : { ...Spec, EndpointSpec: { ...Spec.EndpointSpec, Ports } };
  const { ContainerSpec } = Spec.TaskTemplate;
  if (ContainerSpec === undefined || addedMounts.length === 0) return spec;
  const mounts = new Map(dockerMounts(Spec).map((mount) => [cleanPath(mount.Target), mount]));
  for (const { source, target } of addedMounts)
    mounts.set(target, { ...mounts.get(target), Type: 'volume', Source: source, Target: target });
  // The stack file still lacks these mounts after the next switch.
  const kept = addedMounts.map((mount) => [KEEP_PREFIX + mountPart(mount), 'none']);
  return {
    ...spec,
    Labels: { ...Spec.Labels, ...Object.fromEntries(kept) },
    TaskTemplate: { ...Spec.TaskTemplate, ContainerSpec: { ...ContainerSpec, Mounts: [...mounts.values()] } },
  };
}
