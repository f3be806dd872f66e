import type { ContainerState } from '../../../containers/executor/executor.ts';
import type { ProbedRecord } from '../health-pump.ts';

/** The supervisor's state of one container. Owners add the fields that their decisions need. */
export interface SupervisedRecord extends ProbedRecord {
  /** The container's state in the keeper; undefined when the keeper has none or was not asked yet. */
  container: ContainerState | undefined;
  /** True while a step is running. */
  busy: boolean;
  /** True when something changed while a step was running. */
  hasChanged: boolean;
  retryDelayMs: number;
  cancelTimer: () => void;
}

const noop = () => undefined;

export function supervisionOf(container: ContainerState | undefined): SupervisedRecord {
  return {
    container,
    health: null,
    healthLog: [],
    busy: false,
    hasChanged: false,
    retryDelayMs: 0,
    cancelTimer: noop,
    cancelProbe: noop,
  };
}
