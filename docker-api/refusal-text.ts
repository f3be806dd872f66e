import { describeError, type ErrorCode } from '../lib/errors.ts';

/** Docker clients look for the exact text "No such container" or "No such image", so these messages are capitalized. */
const DOCKER_WORDS = /^no such (container|image)\b/;
/** Commands that exist in both Skep and Docker. */
const SHARED_COMMANDS =
  /\bskep (?=(?:ps|start|unpause|login|(?:container|network|volume|image) (?:ls|prune|rm)|network create|service (?:update|rm|ls)|swarm (?:init|join))\b)/g;

/** Formats an error and its hint for Docker clients, replacing `skep` commands with their `docker` equivalents. */
export function refusalText(thrown: unknown): string {
  return describeError(thrown).replace(DOCKER_WORDS, 'No such $1').replace(SHARED_COMMANDS, 'docker ');
}

export const STATUS_OF_ERROR: Readonly<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  NOT_FOUND: 404,
  ALREADY_EXISTS: 409,
  CONFLICT: 409,
  FAILED_PRECONDITION: 409,
  PERMISSION_DENIED: 403,
  UNAUTHENTICATED: 401,
  UNAVAILABLE: 503,
  NOT_LEADER: 503,
  DEADLINE_EXCEEDED: 504,
  RESOURCE_EXHAUSTED: 507,
  CANCELLED: 499,
  UNIMPLEMENTED: 501,
  DATA_LOSS: 500,
  INTERNAL: 500,
};
