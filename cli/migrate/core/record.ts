import type { CreateServiceRequest } from '../../../proto/messages.ts';
import type { TextMap } from './docker-objects.ts';
import type { PlannedService } from './plan-service.ts';
import type { Data } from './service-data.ts';

/**
 * The step that a migration is at. Each can be repeated. A switch has the first four, and an undo the last two. Skep has
 * no services while `stopping` and `returning`, and no clients before `opening`.
 */
export const STEPS = ['stopping', 'starting', 'opening', 'switched', 'leaving', 'returning'] as const;
export type Step = (typeof STEPS)[number];

export interface MovingService
  extends Pick<
    PlannedService,
    | 'name'
    | 'stack'
    | 'docker'
    | 'tasks'
    | 'isFinished'
    | 'addedMounts'
    | 'keepsNodes'
    | 'slotHosts'
    | 'image'
  > {
  readonly request: CreateServiceRequest;
  readonly anonymous: readonly Data[];
  /** Its tasks in both swarms would write to the same files. */
  readonly sharesFiles: boolean;
}

/** The services whose labels Skep's ingress has to serve, and the IDs of the nodes at which their visitors arrive. */
export interface Sites {
  readonly services: readonly string[];
  readonly nodeIds: readonly string[];
}

/** All that is needed to finish or undo the switch of a group. It has no content of secrets. */
export interface Move {
  readonly names: readonly string[];
  readonly clusterId: string;
  /** Clients reach it in Skep without a published port, and so before `opening`. */
  readonly hasOtherEntrance: boolean;
  readonly sites?: Sites;
  /** The IDs of Skep's nodes by those of Docker's. */
  readonly successorIds: TextMap;
  readonly services: readonly MovingService[];
  readonly data: readonly Data[];
}

export interface Migration extends Move {
  /** Of the config in Docker's swarm that stores it. */
  readonly id: string;
  readonly step: Step;
}

export function titleOf({ names }: Pick<Move, 'names'>): string {
  return names.join(', ');
}
