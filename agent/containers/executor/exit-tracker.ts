import { describeError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import type { ContainerMetadata } from './core/container-plan.ts';
import type { ContainerState } from './executor.ts';
import type { KeeperContainer } from './protocol.ts';

/** Reports exits to listeners, and remembers which containers ran at the last contact with the keeper. */
export interface ExitTracker {
  readonly listeners: Set<(state: ContainerState) => void>;
  readonly running: Map<string, ContainerState>;
  readonly notes: Map<string, ContainerMetadata>;
  /** Calls the listeners if the container is in `running`, and removes it, so that each exit is reported once. */
  reportExit(state: ContainerState): void;
  /** Forgets a container whose start was refused; the caller of the start has the error already. */
  forget(id: string): void;
  /** Syncs with the keeper's list. A `known` container that is not listed was lost, and counts as killed at `nowMs`. */
  reconcile(containers: readonly KeeperContainer[], known: readonly string[], nowMs: number): void;
}

const SIGKILL = 9;

export function trackExits(log: Log): ExitTracker {
  const listeners = new Set<(state: ContainerState) => void>();
  const running = new Map<string, ContainerState>();
  const notes = new Map<string, ContainerMetadata>();

  const reportExit = (state: ContainerState): void => {
    if (!running.delete(state.id)) return;
    notes.delete(state.id);
    for (const listener of listeners) {
      try {
        listener(state);
      } catch (error) {
        log('error', 'A listener for ended containers failed.', {
          id: state.id,
          reason: describeError(error),
        });
      }
    }
  };

  const reconcile = (
    containers: readonly KeeperContainer[],
    known: readonly string[],
    nowMs: number,
  ): void => {
    const listed = new Set(containers.map((container) => container.state.id));
    for (const { state } of containers) {
      if (state.exit === null) running.set(state.id, state);
      else reportExit(state);
    }
    for (const id of known) {
      const state = running.get(id);
      if (state === undefined || listed.has(id)) continue;
      reportExit({
        ...state,
        exit: { exitCode: 128 + SIGKILL, signal: SIGKILL, oomKilled: false, finishedAtMs: nowMs },
      });
    }
  };

  const forget = (id: string): void => {
    running.delete(id);
    notes.delete(id);
  };

  return { listeners, running, notes, reportExit, forget, reconcile };
}
