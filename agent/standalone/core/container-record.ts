import type {
  LocalContainerSpec,
  LocalContainerState,
  PortBinding,
} from '../../../lib/domain/local-container.ts';
import type { Labels } from '../../../lib/domain/objects.ts';
import { nextPauseMs, type RetryPauses } from '../../../lib/time/timing.ts';
import type { ContainerExit, ContainerState } from '../../containers/executor/executor.ts';
import {
  type ContainerStop,
  nextStopStep,
  SIGNAL_KILL,
  type StopStep,
} from '../../launch/supervisor/core/stop-step.ts';

/** The desired state. `cycled` means that the container stops and starts again, for a restart by the user. */
export type ContainerGoal = 'created' | 'running' | 'stopped' | 'cycled' | 'removed';

export interface JoinedNetwork {
  readonly networkId: string;
  readonly name: string;
  /** `local` and `macvlan` belong to this node, `cluster` to the swarm. */
  readonly kind: 'local' | 'macvlan' | 'cluster';
  readonly internal: boolean;
  readonly aliases: readonly string[];
  /** The address that the user requested; absent = any. */
  readonly wantedAddress?: string;
  readonly wantedAddress6?: string;
  readonly links?: readonly string[];
  readonly driverOpts?: Labels;
  readonly gatewayPriority?: number;
  /** Empty before the first start. In a network of this node, the address is kept until the container leaves. */
  readonly address: string;
  readonly address6?: string;
}

export interface StoredContainer {
  readonly id: string;
  /** Includes the generated name and the pinned image. */
  readonly spec: LocalContainerSpec;
  readonly imageId: string;
  readonly createdAtMs: number;
  readonly goal: ContainerGoal;
  /** True when the removal of the container also deletes its anonymous volumes. */
  readonly removesVolumes: boolean;
  /** Anonymous volumes of other containers that it mounts by name. As in Docker, its removal never deletes them. */
  readonly keptVolumes?: readonly string[];
  /** The keeper instance of the current run; empty when the container is not running. */
  readonly runBy: string;
  /** The keeper instance when the record was written. A different instance means that the node has rebooted. */
  readonly seenBy: string;
  /** The main address and the published ports in the current run. */
  readonly address: string;
  readonly ports: readonly PortBinding[];
  /** Absent in containers of earlier versions: their ports without an address stay closed for IPv6. */
  readonly publishesIpv6?: boolean;
  /** The address on the default bridge in the current run; absent when the container is not on it. */
  readonly bridgeAddress?: string;
  readonly joined?: readonly JoinedNetwork[];
  /** The times of the current or last run; null before the first. */
  readonly startedAtMs: number | null;
  readonly finishedAtMs: number | null;
  readonly exitCode: number;
  readonly oomKilled: boolean;
  /** The error of the last start; empty when it succeeded. */
  readonly error: string;
  /** Restarts by the restart policy since a user started the container. */
  readonly restartCount: number;
  readonly restartDelayMs: number;
}

export interface EndedRun extends Omit<ContainerExit, 'signal'> {
  readonly startedAtMs: number;
}

/** The exit code of a run that ended while no keeper observed it, as in Docker. */
const EXIT_CODE_UNKNOWN = 255;
const RESTARTS: RetryPauses = { firstMs: 100, longestMs: 60_000 };
/** After a run of this length the next restart delay is the shortest again (moby, restartmanager). */
const STEADY_RUN_MS = 10_000;

export function newContainer(
  settings: Pick<
    StoredContainer,
    'id' | 'spec' | 'imageId' | 'createdAtMs' | 'seenBy' | 'joined' | 'keptVolumes'
  >,
): StoredContainer {
  return {
    ...settings,
    goal: 'created',
    publishesIpv6: true,
    removesVolumes: false,
    runBy: '',
    address: '',
    ports: [],
    startedAtMs: null,
    finishedAtMs: null,
    exitCode: 0,
    oomKilled: false,
    error: '',
    restartCount: 0,
    restartDelayMs: 0,
  };
}

/** Applies a start by the user, which resets the restart policy's counters. */
export function startedByUser(stored: StoredContainer, goal: 'running' | 'cycled'): StoredContainer {
  return { ...stored, goal, restartCount: 0, restartDelayMs: 0, error: '' };
}

export function beginRun(
  stored: StoredContainer,
  run: Pick<StoredContainer, 'address' | 'ports' | 'bridgeAddress'> & { readonly keeper: string },
): StoredContainer {
  const { keeper, ...addresses } = run;
  const { bridgeAddress: _previous, ...fields } = stored;
  return { ...fields, ...addresses, runBy: keeper, seenBy: keeper, error: '' };
}

/** Removes the data of the current run, also for a start that never reached the keeper. */
export function withoutRun(stored: StoredContainer): StoredContainer {
  const { bridgeAddress: _ended, ...fields } = stored;
  return { ...fields, runBy: '', address: '', ports: [] };
}

function shouldRestart({ spec: { restart }, restartCount }: StoredContainer, exitCode: number): boolean {
  switch (restart.name) {
    case 'no':
      return false;
    case 'always':
    case 'unless-stopped':
      return true;
    case 'on-failure':
      return exitCode !== 0 && (restart.maxRetries === 0 || restartCount < restart.maxRetries);
  }
}

/** Reports whether the last run that ended had worked for a while, and succeeded. */
export function hasEndedCleanly({ exitCode, restartDelayMs }: StoredContainer): boolean {
  return exitCode === 0 && restartDelayMs <= RESTARTS.firstMs;
}

/** Applies the end of a run: the restart policy, the user and `autoRemove` decide the next goal. */
export function afterExit(stored: StoredContainer, run: EndedRun): StoredContainer {
  const { startedAtMs, finishedAtMs, exitCode, oomKilled } = run;
  const ended = { ...withoutRun(stored), startedAtMs, finishedAtMs, exitCode, oomKilled };
  if (stored.goal === 'removed') return ended;
  if (stored.goal === 'cycled') return { ...ended, goal: 'running', restartDelayMs: 0 };
  if (stored.goal === 'running' && shouldRestart(stored, exitCode)) {
    const wasSteady = finishedAtMs - startedAtMs >= STEADY_RUN_MS;
    const restartDelayMs = nextPauseMs(RESTARTS, wasSteady ? 0 : stored.restartDelayMs);
    return { ...ended, restartCount: stored.restartCount + 1, restartDelayMs };
  }
  return withoutRestart(ended);
}

function withoutRestart(stored: StoredContainer): StoredContainer {
  if (stored.spec.autoRemove) return { ...stored, goal: 'removed', removesVolumes: true };
  return { ...stored, goal: stored.startedAtMs === null ? 'created' : 'stopped', restartDelayMs: 0 };
}

/** Applies a failed start. It counts as a failed run, unless a user waits for the start and gets the error. */
export function afterFailedStart(
  stored: StoredContainer,
  failure: {
    readonly exitCode: number;
    readonly error: string;
    readonly byUser: boolean;
    readonly nowMs: number;
  },
): StoredContainer {
  const { exitCode, error, byUser, nowMs } = failure;
  if (byUser && stored.goal !== 'removed') {
    return withoutRestart({ ...withoutRun(stored), exitCode, oomKilled: false, error });
  }
  const run = { startedAtMs: nowMs, finishedAtMs: nowMs, exitCode, oomKilled: false };
  return { ...afterExit(stored, run), startedAtMs: stored.startedAtMs, error };
}

/** Applies the end of a run whose keeper was lost too, so that the exit code is unknown. */
export function afterLostRun(stored: StoredContainer, nowMs: number): StoredContainer {
  const startedAtMs = stored.startedAtMs ?? nowMs;
  return afterExit(stored, {
    startedAtMs,
    finishedAtMs: nowMs,
    exitCode: EXIT_CODE_UNKNOWN,
    oomKilled: false,
  });
}

/**
 * Updates a record that the daemon loads at startup. After a reboot, as in Docker, the restart policy `always` also
 * starts containers that a user stopped, and containers with `autoRemove` are removed.
 */
export function afterLoad(stored: StoredContainer, keeper: string): StoredContainer {
  if (stored.seenBy === keeper) return stored;
  const seen = { ...stored, seenBy: keeper };
  if (stored.runBy !== '') return seen;
  if (stored.spec.autoRemove) return { ...seen, goal: 'removed', removesVolumes: true };
  const isRestarted = stored.spec.restart.name === 'always' && stored.startedAtMs !== null;
  return isRestarted && stored.goal === 'stopped' ? { ...seen, goal: 'running', restartDelayMs: 0 } : seen;
}

export function displayState(
  stored: StoredContainer,
  now: { readonly runs: boolean; readonly isPaused: boolean },
): LocalContainerState {
  if (stored.goal === 'removed') return 'removing';
  if (now.runs) return now.isPaused ? 'paused' : 'running';
  if ((stored.goal === 'running' && stored.restartCount > 0) || stored.goal === 'cycled') return 'restarting';
  return stored.startedAtMs === null ? 'created' : 'exited';
}

/** The length of Docker's IDs. */
export const CONTAINER_ID_BYTES = 32;
export interface ContainerObservation {
  readonly stored: StoredContainer;
  /** The keeper's entry; undefined when it has none. */
  readonly container: ContainerState | undefined;
  readonly stop: ContainerStop | null;
  readonly keeperInstance: string;
  readonly nowMs: number;
}

export type ContainerStep =
  | { readonly kind: 'start' }
  | { readonly kind: 'beginStop' }
  | StopStep
  /** Records the exit and the next goal. */
  | { readonly kind: 'noteExit' }
  /** Records that the run was lost together with its keeper. */
  | { readonly kind: 'noteLoss' }
  /** Records that the start never reached the keeper. */
  | { readonly kind: 'noteNoStart' }
  /** Removes the exited container from the keeper, once the exit is recorded. */
  | { readonly kind: 'clear' }
  /** Removes the container with all its data. */
  | { readonly kind: 'forget' };

const WAIT: ContainerStep = { kind: 'wait', untilMs: null };

function stepRunning({ stored, stop, nowMs }: ContainerObservation): ContainerStep {
  switch (stored.goal) {
    case 'running':
    case 'created':
      return WAIT;
    case 'stopped':
    case 'cycled':
      return stop === null ? { kind: 'beginStop' } : nextStopStep(stop, nowMs);
    case 'removed':
      // A removal kills the container, also when an earlier stop still waits for the grace period.
      return stop === null ? { kind: 'beginStop' } : nextStopStep({ ...stop, signal: SIGNAL_KILL }, nowMs);
  }
}

/** Returns when a container may start. If the last exit lies in the future (the clock was set back), that is now. */
function startAtMs({ restartDelayMs, finishedAtMs }: StoredContainer, nowMs: number): number {
  return finishedAtMs === null || finishedAtMs > nowMs ? nowMs : finishedAtMs + restartDelayMs;
}

/** Returns the next step for a container. Called after each step and each observation until it returns wait. */
export function nextStep(observation: ContainerObservation): ContainerStep {
  const { stored, container, keeperInstance, nowMs } = observation;
  if (container !== undefined) {
    if (container.exit === null) return stepRunning(observation);
    if (stored.runBy !== '') return { kind: 'noteExit' };
    return stored.goal === 'removed' ? { kind: 'forget' } : { kind: 'clear' };
  }
  if (stored.runBy !== '') {
    return stored.runBy === keeperInstance ? { kind: 'noteNoStart' } : { kind: 'noteLoss' };
  }
  switch (stored.goal) {
    case 'removed':
      return { kind: 'forget' };
    case 'running': {
      const dueMs = startAtMs(stored, nowMs);
      return nowMs < dueMs ? { kind: 'wait', untilMs: dueMs } : { kind: 'start' };
    }
    case 'cycled':
      return { kind: 'start' };
    case 'created':
    case 'stopped':
      return WAIT;
  }
}
