import type { Autoscale, Scaling, Service, ServiceSpec } from '../domain/objects.ts';
import { withMaintenanceOf } from '../ingress/ingress.ts';
import { isSameData } from '../same-data.ts';

/** The target of a service without any, as in Kubernetes. */
const DEFAULT_CPU = 0.8;

export type ScalingTarget = 'cpu' | 'memory' | 'requests' | 'connections';
export const SCALING_TARGETS = ['cpu', 'memory', 'requests', 'connections'] as const;

/** Returns the average load that the tasks of a service should have. */
export function targetsOf(autoscale: Autoscale): Readonly<Partial<Record<ScalingTarget, number>>> {
  const { cpu, memory, requests, connections } = autoscale;
  const hasTarget = (cpu ?? memory ?? requests ?? connections) !== undefined;
  return hasTarget
    ? Object.fromEntries(Object.entries({ cpu, memory, requests, connections }).filter(([, value]) => value))
    : { cpu: DEFAULT_CPU };
}

/** Returns the largest number of tasks that the service may have at a time. */
export function mostReplicas({ mode, autoscale }: Pick<ServiceSpec, 'mode' | 'autoscale'>): number {
  const replicas = 'replicas' in mode ? mode.replicas : Number.POSITIVE_INFINITY;
  return Math.max(replicas, autoscale?.maxReplicas ?? 0);
}

/**
 * Returns the specification with the number of replicas of the current one, if the service scales itself: the number is
 * then part of its state. Files, revisions and rollbacks only contain the initial number.
 */
export function withReplicasOf(current: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  if (current.autoscale === undefined || spec.autoscale === undefined) return spec;
  if (current.mode?.kind !== 'replicated' || spec.mode?.kind !== 'replicated') return spec;
  return spec.mode.replicas === current.mode.replicas ? spec : { ...spec, mode: current.mode };
}

/**
 * Returns the specification with what belongs to the state of the service and not to its version: the maintenance page,
 * and the replicas of a service that scales itself. A rollback leaves both as they are.
 */
export function withStateOf(current: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  return withReplicasOf(current, withMaintenanceOf(current, spec));
}

/** Reports whether specifications differ at most in the number of replicas of a service that scales itself. */
export function isSameButForReplicas(one: ServiceSpec, other: ServiceSpec): boolean {
  return isSameData(withReplicasOf(one, other), one);
}

/** Returns the service with a task for a web request; undefined if it has some, or may not have any. */
export function woken(service: Service, nowMs: number): Service | undefined {
  const { mode, autoscale } = service.spec;
  const isAsleep = mode.kind === 'replicated' && mode.replicas === 0 && autoscale?.minReplicas === 0;
  return isAsleep ? rescaled(service, 1, { cause: 'request', changedAtMs: nowMs }) : undefined;
}

export function rescaled(
  service: Service,
  replicas: number,
  reason: Pick<Scaling, 'cause' | 'changedAtMs'> & Partial<Scaling>,
): Service {
  const { mode } = service.spec;
  if (mode.kind !== 'replicated') return service;
  const { periodAtMs, periodReplicas } = service.scaling ?? {};
  return {
    ...service,
    spec: { ...service.spec, mode: { ...mode, replicas } },
    scaling: {
      ...(periodAtMs !== undefined && { periodAtMs }),
      ...(periodReplicas !== undefined && { periodReplicas }),
      ...reason,
      from: mode.replicas,
      to: replicas,
    },
  };
}
