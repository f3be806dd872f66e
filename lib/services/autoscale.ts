import type { Autoscale, Scaling, Service, ServiceSpec } from '../domain/objects.ts';
import { withMaintenanceOf } from '../ingress/ingress.ts';
import { isSameData } from '../same-data.ts';

/** The CPU target of a service that sets no target, as in Kubernetes. */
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
export function maxReplicasOf({ mode, autoscale }: Pick<ServiceSpec, 'mode' | 'autoscale'>): number {
  const replicas = 'replicas' in mode ? mode.replicas : Number.POSITIVE_INFINITY;
  return Math.max(replicas, autoscale?.maxReplicas ?? 0);
}

/**
 * Returns `spec` with the replica count of `current` if the service is autoscaled. The count is then runtime state:
 * stack files, revisions and rollbacks contain only its initial value.
 */
export function withReplicasOf(current: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  if (current.autoscale === undefined || spec.autoscale === undefined) return spec;
  if (current.mode?.kind !== 'replicated' || spec.mode?.kind !== 'replicated') return spec;
  return spec.mode.replicas === current.mode.replicas ? spec : { ...spec, mode: current.mode };
}

/**
 * Returns `spec` with the runtime state of `current`: the maintenance mode, and the replica count of an autoscaled
 * service. A rollback changes neither.
 */
export function withStateOf(current: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  return withReplicasOf(current, withMaintenanceOf(current, spec));
}

/** Reports whether two specifications differ at most in the replica count of an autoscaled service. */
export function isSameButForReplicas(left: ServiceSpec, right: ServiceSpec): boolean {
  return isSameData(withReplicasOf(left, right), left);
}

/** Scales a service from zero to one replica for a web request; undefined unless autoscaling had scaled it to zero. */
export function scaleFromZero(service: Service, nowMs: number): Service | undefined {
  const { mode, autoscale } = service.spec;
  const isAsleep = mode.kind === 'replicated' && mode.replicas === 0 && autoscale?.minReplicas === 0;
  return isAsleep ? rescaled(service, 1, { cause: 'request', changedAtMs: nowMs }) : undefined;
}

/** Returns the service with a new replica count, and records the change and its reason in `scaling`. */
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
