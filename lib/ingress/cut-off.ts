import type { BalancerItem, NetworkItem } from '../domain/assignment.ts';
import { routesOfBalancer } from './balancer-routes.ts';

/** Running tasks keep their address in the ingress network after their service has lost its last port or domain. */
export function hasLeftIngress(balancer: BalancerItem, ingressId: string): boolean {
  const { vips, ports, privatePorts = [] } = balancer;
  const isMember = vips.some(({ networkId }) => networkId === ingressId);
  return !isMember && ports.length + privatePorts.length === 0 && routesOfBalancer(balancer).length === 0;
}

/** Reports whether the only way out of a task on these networks is an ingress network that its service has left. */
export function isCutOff(balancer: BalancerItem | undefined, networks: readonly NetworkItem[]): boolean {
  const [open, ...others] = networks.filter(({ internal }) => !internal);
  if (balancer === undefined || open?.ingress !== true || others.length > 0) return false;
  return networks.length > 1 && hasLeftIngress(balancer, open.id);
}
