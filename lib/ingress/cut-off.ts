import { allPortsOf, type BalancerItem, type NetworkItem } from '../domain/assignment.ts';
import { routesOfBalancer } from './balancer-routes.ts';

/**
 * Reports whether the only way out of a task on these networks is an ingress network that it no longer needs. Running
 * tasks keep their address there after their service has lost its last port or domain.
 */
export function isCutOff(balancer: BalancerItem | undefined, networks: readonly NetworkItem[]): boolean {
  const [open, ...others] = networks.filter(({ internal }) => !internal);
  if (balancer === undefined || open?.ingress !== true || others.length > 0) return false;
  if (networks.length === 1 || balancer.vips.some(({ networkId }) => networkId === open.id)) return false;
  return allPortsOf(balancer).length === 0 && routesOfBalancer(balancer).length === 0;
}
