import type { ServiceSpec } from '../domain/objects.ts';
import { ingressOf } from '../ingress/ingress.ts';
import { SCALING_TARGETS } from '../services/autoscale.ts';
import { mainReservations } from '../services/sidecars.ts';
import { invalid, requireInteger } from '../text/requirements.ts';

export function validateAutoscale(subject: string, spec: ServiceSpec, replicaLimit: number): void {
  const { autoscale, mode, task } = spec;
  if (autoscale === undefined) return;
  if (mode.kind !== 'replicated') throw invalid(subject, 'only replicated services can scale themselves');
  const { minReplicas, maxReplicas, memory, requests, connections } = autoscale;
  if (maxReplicas === 0) {
    throw invalid(subject, 'max-replicas is missing', 'a service that scales itself needs --max-replicas');
  }
  requireInteger(subject, 'max-replicas', maxReplicas, { min: 1, max: replicaLimit });
  requireInteger(subject, 'min-replicas', minReplicas, { min: 0, max: replicaLimit });
  if (minReplicas > maxReplicas) {
    throw invalid(subject, `min-replicas ${minReplicas} is more than max-replicas ${maxReplicas}`);
  }
  for (const name of SCALING_TARGETS) {
    const target = autoscale[name];
    if (target === undefined || (target > 0 && Number.isFinite(target))) continue;
    throw invalid(subject, `target-${name} must be more than 0`);
  }
  if (memory !== undefined && (mainReservations(task).memoryBytes ?? task.limits.memoryBytes) === undefined) {
    const help = 'add --reserve-memory or --limit-memory';
    throw invalid(subject, 'target-memory needs a memory reservation or limit', help);
  }
  if (ingressOf(spec) !== undefined) return;
  const optionsNeedingDomain = [
    ...(requests === undefined ? [] : ['target-requests']),
    ...(connections === undefined ? [] : ['target-connections']),
    ...(minReplicas > 0 ? [] : ['min-replicas 0']),
  ];
  const [option] = optionsNeedingDomain;
  if (option === undefined) return;
  const help = option.startsWith('min') ? 'use --min-replicas 1' : 'use --target-cpu';
  throw invalid(
    subject,
    `${option} needs a domain, because Skep counts only the requests to domains`,
    `add --domain, or ${help}`,
  );
}
