import type { HealthCheck } from '../../../lib/domain/container-spec.ts';
import { describeError, ignoreNotFound } from '../../../lib/errors.ts';
import type { Clock, Log, LogFields } from '../../../lib/seams.ts';
import { nextPauseMs, type RetryPauses, runPeriodically } from '../../../lib/time/timing.ts';
import type { ContainerState, Executor } from '../../containers/executor/executor.ts';
import type { SupervisedRecord } from './core/supervised-record.ts';
import { createHealthPump, type HealthPumpOptions } from './health-pump.ts';

const COMPARE_PERIOD_MS = 10_000;
const RETRIES: RetryPauses = { firstMs: 100, longestMs: 5_000 };

/** No step is due before `untilMs`; null = wait for the next event. */
export interface Wait {
  readonly kind: 'wait';
  readonly untilMs: number | null;
}

export interface Driver<Supervised extends SupervisedRecord, Step extends { readonly kind: string }> {
  readonly clock: Clock;
  readonly log: Log;
  /** Returns the next step; null to leave the record alone from now on. */
  readonly next: (record: Supervised) => Step | Wait | null;
  /** Performs a step. Errors are retried. */
  readonly perform: (record: Supervised, step: Step) => Promise<void>;
  readonly describe: (record: Supervised) => { readonly message: string; readonly fields: LogFields };
  /** Called whenever the record starts to wait or a step has failed. */
  readonly onWait?: (record: Supervised) => void;
  readonly isClosed: () => boolean;
}

/** The owner of supervised containers, which decides and performs their steps. */
export interface Owner<Supervised extends SupervisedRecord, Step extends { readonly kind: string }>
  extends Pick<Driver<Supervised, Step>, 'next' | 'perform' | 'describe' | 'onWait'>,
    Pick<HealthPumpOptions<Supervised>, 'probeSettingsOf' | 'hasFrozenVolume'> {
  readonly records: ReadonlyMap<string, Supervised>;
  /** The noun for log messages: `task`. */
  readonly recordNoun: string;
  /** Reports whether an ID belongs to this owner. All owners share one keeper. */
  readonly isOwnId: (containerId: string) => boolean;
  /** Loads the records of an earlier daemon. `containers` are the owner's containers in the keeper. */
  readonly load: (containers: ReadonlyMap<string, ContainerState>) => Promise<void>;
  readonly healthChanged: (record: Supervised) => void;
  /** If this returns true, a running container is stopped. */
  mustNotRun(record: Supervised): boolean;
}

export interface SupervisorDependencies {
  readonly executor: Executor;
  readonly clock: Clock;
  readonly log: Log;
}

/** Keeps the containers of one owner in the state of its records. */
export interface Supervisor<Supervised extends SupervisedRecord> {
  /** Finds containers of an earlier daemon, and removes those without a record. Exits are observed from then on. */
  restore(): Promise<void>;
  /** Starts to compare the records with the keeper's containers periodically. */
  begin(): void;
  /** Performs steps until the record waits. If a step is running, checks again after it. */
  drive(record: Supervised): Promise<void>;
  /** Starts a container's health checks. `wasHealthy` is true if an earlier daemon found it healthy. */
  watchHealth(record: Supervised, check: HealthCheck | undefined, wasHealthy: boolean): void;
  isClosed(): boolean;
  /** Stops supervising. The containers keep running. */
  close(): void;
}

interface Supervision extends SupervisorDependencies {
  readonly owner: Pick<
    Owner<SupervisedRecord, never>,
    'records' | 'recordNoun' | 'isOwnId' | 'load' | 'mustNotRun'
  >;
  /** Continues the steps of a container. */
  readonly wake: (containerId: string) => void;
}

function isWait(step: { readonly kind: string }): step is Wait {
  return step.kind === 'wait';
}

/** Performs steps until the record has to wait. Returns the delay until the next step; null = until the next event. */
async function stepUntilWait<Supervised extends SupervisedRecord, Step extends { readonly kind: string }>(
  driver: Driver<Supervised, Step>,
  record: Supervised,
): Promise<number | null> {
  for (;;) {
    record.hasChanged = false;
    const step = driver.isClosed() ? null : driver.next(record);
    if (step === null) return null;
    if (!isWait(step)) await driver.perform(record, step);
    else if (!record.hasChanged)
      return step.untilMs === null ? null : Math.max(0, step.untilMs - driver.clock.nowMs());
  }
}

/** Performs steps until the record waits, one step at a time. Failed steps are retried with growing pauses. */
export async function drive<Supervised extends SupervisedRecord, Step extends { readonly kind: string }>(
  driver: Driver<Supervised, Step>,
  record: Supervised,
): Promise<void> {
  if (record.busy) {
    record.hasChanged = true;
    return;
  }
  record.busy = true;
  record.cancelTimer();
  let wakeInMs: number | null = null;
  try {
    // A change may arrive after the decision to wait, but before this function continues.
    do wakeInMs = await stepUntilWait(driver, record);
    while (record.hasChanged);
    record.retryDelayMs = 0;
  } catch (thrown) {
    record.retryDelayMs = nextPauseMs(RETRIES, record.retryDelayMs);
    wakeInMs = record.retryDelayMs;
    const { message, fields } = driver.describe(record);
    driver.log('warn', message, { ...fields, retryInMs: wakeInMs, error: describeError(thrown) });
  } finally {
    record.busy = false;
    driver.onWait?.(record);
  }
  if (wakeInMs !== null && !driver.isClosed()) {
    record.cancelTimer = driver.clock.schedule(wakeInMs, () => void drive(driver, record));
  }
}

async function ownContainers({ executor, owner }: Supervision): Promise<ReadonlyMap<string, ContainerState>> {
  const owned = (await executor.list()).filter(({ id }) => owner.isOwnId(id));
  return new Map(owned.map((state) => [state.id, state]));
}

/**
 * Removes a container without a record, because its removal was interrupted or the record was lost. A running container
 * is killed first, and removed when its end is reported.
 */
async function removeOrphan(
  { executor, log, owner }: Supervision,
  { id: containerId, exit }: ContainerState,
): Promise<void> {
  log('warn', `A container without a ${owner.recordNoun} is removed.`, { containerId });
  try {
    if (exit === null) await executor.kill(containerId).catch(ignoreNotFound);
    else await executor.remove(containerId);
  } catch (thrown) {
    const error = describeError(thrown);
    log('warn', `A container without a ${owner.recordNoun} could not be removed.`, { containerId, error });
  }
}

async function removeOrphans(
  supervision: Supervision,
  containers: ReadonlyMap<string, ContainerState>,
): Promise<void> {
  const { records } = supervision.owner;
  // Look up each record right before its removal, because others may have been created in the meantime.
  for (const state of containers.values()) if (!records.has(state.id)) await removeOrphan(supervision, state);
}

function applyState(supervision: Supervision, state: ContainerState): void {
  const { owner } = supervision;
  if (!owner.isOwnId(state.id)) return;
  const record = owner.records.get(state.id);
  if (record === undefined) {
    void removeOrphan(supervision, state);
    return;
  }
  record.container = state;
  record.cancelProbe();
  supervision.wake(state.id);
}

/** Compares the keeper's containers with the records, and repairs every difference. */
async function compare(supervision: Supervision): Promise<void> {
  const { owner, log } = supervision;
  const before = [...owner.records].map(([id, record]) => ({ id, record, container: record.container }));
  const listed = await ownContainers(supervision);
  for (const { id, record, container } of before) {
    // Skip records that changed during the list request, because the list may be older than the change.
    if (record.container !== container || record.busy) continue;
    const state = listed.get(id);
    if (container === undefined) {
      // The start timed out, but succeeded later. Record the container, so that its owner stops it.
      if (state !== undefined && owner.mustNotRun(record)) applyState(supervision, state);
    } else if (state === undefined) {
      log('warn', 'A container disappeared from the keeper without an exit event.', {
        containerId: container.id,
      });
      record.container = undefined;
      supervision.wake(container.id);
    } else if (container.exit === null && state.exit !== null) applyState(supervision, state);
  }
  await removeOrphans(supervision, listed);
}

/** The owner decides and performs each step; the supervisor calls it again after an event or at the returned time. */
export function createSupervisor<Supervised extends SupervisedRecord, Step extends { readonly kind: string }>(
  dependencies: SupervisorDependencies,
  owner: Owner<Supervised, Step>,
): Supervisor<Supervised> {
  const { executor, clock, log } = dependencies;
  let isClosed = false;
  let stopComparing = (): void => undefined;
  let unsubscribe = (): void => undefined;
  const driver: Driver<Supervised, Step> = { ...owner, clock, log, isClosed: () => isClosed };
  const wake = (containerId: string): void => {
    const record = owner.records.get(containerId);
    if (record !== undefined) void drive(driver, record);
  };
  const supervision: Supervision = { executor, clock, log, owner, wake };
  const healthPump = createHealthPump({ ...owner, executor, clock, changed: owner.healthChanged });
  return {
    async restore() {
      const containers = await ownContainers(supervision);
      await owner.load(containers);
      await removeOrphans(supervision, containers);
      unsubscribe = executor.onExit((state) => applyState(supervision, state));
      // Handle containers that ended before the subscription to exits.
      for (const state of (await ownContainers(supervision)).values()) {
        if (state.exit !== null) applyState(supervision, state);
      }
    },
    begin() {
      stopComparing = runPeriodically(clock, COMPARE_PERIOD_MS, () =>
        compare(supervision).catch((thrown: unknown) => {
          log('warn', 'Cannot sync containers with the keeper.', { error: describeError(thrown) });
        }),
      );
    },
    drive: (record) => drive(driver, record),
    watchHealth: healthPump.watch,
    isClosed: driver.isClosed,
    close() {
      isClosed = true;
      stopComparing();
      unsubscribe();
      for (const record of owner.records.values()) {
        record.cancelTimer();
        record.cancelProbe();
      }
    },
  };
}
