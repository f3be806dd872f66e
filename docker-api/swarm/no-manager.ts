import { invalidArgument, SkepError } from '../../lib/errors.ts';
import type { NodeInfo } from '../../proto/messages.ts';

/** Clients recognize the error by this exact sentence. */
const NO_MANAGER = 'This node is not a swarm manager.';

/** Returns Docker's error for a node that is locked, not in a swarm, or a worker; undefined for a manager. */
export function noManager({
  swarmState,
  role,
}: Pick<NodeInfo, 'swarmState' | 'role'>): SkepError | undefined {
  if (swarmState === 'locked') {
    return new SkepError(
      'UNAVAILABLE',
      'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.',
    );
  }
  if (swarmState === 'inactive') {
    return new SkepError(
      'UNAVAILABLE',
      `${NO_MANAGER} Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.`,
    );
  }
  if (role === 'manager') return undefined;
  return new SkepError(
    'UNAVAILABLE',
    `${NO_MANAGER} Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.`,
  );
}

const OUT_OF_SEQUENCE = 'update out of sequence';

/** Parses the object version of an update. Throws INVALID_ARGUMENT, or CONFLICT for version 0. */
export function versionOf(text: string, subject: string): number {
  if (!/^\d{1,15}$/.test(text)) {
    throw invalidArgument(`invalid ${subject} version '${text.slice(0, 60)}': expected a number`);
  }
  // Zero would disable the managers' version check.
  if (Number(text) === 0) throw new SkepError('CONFLICT', `${subject}: ${OUT_OF_SEQUENCE}`);
  return Number(text);
}
