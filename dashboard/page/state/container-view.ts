import type { HeldContainer } from '../../../proto/generated/skep.js';
import type { Tone } from './task-view.ts';

type ContainerState = Pick<HeldContainer, 'state' | 'exitCode' | 'health' | 'error'>;

export function toneOfContainer({ state, exitCode, health, error }: ContainerState): Tone {
  if (error !== '' || state === 'dead') return 'failed';
  if (state === 'running') return health === 'unhealthy' ? 'sick' : 'running';
  if (state === 'exited') return exitCode === 0 ? 'ended' : 'failed';
  if (state === 'restarting') return 'starting';
  return state === 'removing' ? 'stopping' : 'waiting';
}

/** Describes the state: `running, unhealthy`, `ended with 3`. */
export function containerStateText({ state, exitCode, health }: ContainerState): string {
  if (state === 'exited') return exitCode === 0 ? 'ended' : `ended with ${exitCode}`;
  if (state === 'created') return 'not started yet';
  return state === 'running' && health === 'unhealthy' ? 'running, unhealthy' : state;
}

/** Returns when the container entered its current state. */
export function sinceMs({ state, createdAtMs, startedAtMs, finishedAtMs }: HeldContainer): number {
  if (state === 'created') return createdAtMs;
  return (state === 'exited' || state === 'dead' ? finishedAtMs : startedAtMs) ?? createdAtMs;
}
