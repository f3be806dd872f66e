// Keeps a node's copies of replicated volumes as the managers plan them. Each round looks at the devices, reports, and
// takes at most one step for each device and one for its files. Without an answer, nothing changes.

import type { MirrorPlan, MirrorReport, MirrorSupport } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import { createListeners } from '../../../lib/listeners.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { Log } from '../../../lib/seams.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import { createWakeup, roughly } from '../../../lib/time/timing.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { HeldCopy, MirrorOrder } from '../../../proto/messages.ts';
import { isLocalContainerId } from '../../containers/core/container-ids.ts';
import type { VolumeBrokerSession } from '../volume-claims.ts';
import type { CopyRecord } from './copy-folders.ts';
import { type CopyState, type CopyTools, linksOf, STEPS, save } from './copy-work.ts';
import {
  type CopyFacts,
  type CopySight,
  dueFilesSteps,
  mayCreate,
  nextDeviceStep,
} from './core/copy-step.ts';

/** Far from the numbers that other programs choose, so that no device of theirs is taken for a copy. */
const FIRST_MINOR = 27_700;
const PERIOD_MS = 1_000;
const CALL_TIMEOUT_MS = 5_000;
/** The leader holds the call of a node without copies for half of this time. */
const IDLE_CALL_TIMEOUT_MS = 120_000;
const SUPPORT_PERIOD_MS = 60_000;
const MEASURE_PERIOD_MS = 30_000;
const RETRY_MS = 2_000;
/** A disk that has failed, or a long copy, is not tried again at once. */
const SLOW_RETRY_MS = 30_000;
/** The time for writing what programs have not flushed, which a frozen device never does. */
const UNMOUNT_MS = 30_000;
/** A round waits no longer for the disk, because only its reports tell the managers that the disk hangs. */
const DISK_WAIT_MS = 2_000;
const HANGING_MS = 20_000;
const EXPORT_RETRY_MS = 3_600_000;

type Step = keyof typeof STEPS;

export interface MirrorsOptions extends CopyTools {
  readonly log: Log;
}

interface Pause {
  readonly untilMs: number;
  readonly stageId: string;
  readonly problem?: string;
  /** The size to which the copy could not grow. Another one is tried at once. */
  readonly refusedBytes?: number | undefined;
}

interface Tended extends CopyState {
  readonly busy: Map<'device' | 'files', Step | 'settle'>;
  /** False while a command of an earlier daemon, or one that timed out, may still change the device. */
  isSettled: boolean;
  saveProblem?: string | undefined;
  /** The plan that is on its way to the disk. */
  comingPlan?: MirrorPlan | undefined;
  agedAtMs?: number;
  /** The write that began at `agedAtMs` has not ended. */
  isAging?: boolean;
  /** The steps that have just run, and are not repeated before `untilMs`. */
  readonly pauses: Map<Step, Pause>;
}

interface Tending extends MirrorsOptions {
  readonly copies: Map<string, Tended>;
  readonly wake: () => void;
  /** The copies are being read, or one is being added. */
  isRootBusy: boolean;
}

function tended(record: CopyRecord): Tended {
  const state = { record, saving: Promise.resolve(), mounted: {}, lock: undefined, isDeleted: false };
  return { ...state, busy: new Map(), isSettled: false, pauses: new Map() };
}

/** Returns undefined if the work takes long. It then goes on by itself. */
function unlessSlow<Result>({ clock }: Tending, work: Promise<Result>): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.schedule(DISK_WAIT_MS, () => resolve(undefined));
    void work.then(resolve, reject).finally(cancel);
  });
}

/** Like {@link unlessSlow}, for the folder of all copies. Does nothing while earlier work there goes on. */
function inRoot<Result>(tending: Tending, work: () => Promise<Result>): Promise<Result | undefined> {
  if (tending.isRootBusy) return Promise.resolve(undefined);
  tending.isRootBusy = true;
  const free = (): void => {
    tending.isRootBusy = false;
  };
  const ended = work();
  ended.then(free, free);
  // A node that has not read its disk yet must not report its copies as missing.
  return tending.copies.size === 0 ? ended : unlessSlow(tending, ended);
}

async function readNewCopies({ folders, copies, log }: Tending): Promise<void> {
  for (const id of (await folders.ids()).filter((each) => !copies.has(each))) {
    const record = await folders.read(id).catch((thrown: unknown) => {
      log('debug', 'Cannot read a copy of a replicated volume.', { id, error: describeError(thrown) });
    });
    if (record !== undefined) copies.set(id, tended(record));
  }
}

/** Also finds the copies on a disk that was mounted late. */
async function loadCopies(tending: Tending): Promise<void> {
  const { copies } = tending;
  for (const [id, { isDeleted }] of copies) if (isDeleted) copies.delete(id);
  try {
    await inRoot(tending, () => readNewCopies(tending));
  } catch (thrown) {
    // The copies on a disk that has died still need their orders.
    if (copies.size === 0) throw thrown;
  }
}

/** Returns undefined while the device may be changing: a report promises that no step of an older plan follows. */
async function look({ drbd, wake, log }: Tending, copy: Tended): Promise<CopySight | undefined> {
  if (copy.busy.has('device') || copy.isDeleted) return undefined;
  if (copy.isSettled) return drbd.look(copy.record);
  copy.busy.set('device', 'settle');
  const settle = async () => {
    await drbd.settle(copy.record);
    copy.isSettled = true;
    wake();
  };
  void settle()
    .catch((thrown: unknown) => log('warn', 'A command of DRBD hangs.', { error: describeError(thrown) }))
    .finally(() => copy.busy.delete('device'));
  return undefined;
}

function reportOf(
  { volumes, clock }: Tending,
  { record, mounted, pauses, saveProblem, isAging, agedAtMs = 0 }: Tended,
  sight: CopySight,
): MirrorReport {
  const { id, plan, fileBytes, doneStageId, ageMinutes } = record;
  const container = volumes.userIds(plan.volume).find(isLocalContainerId)?.slice(0, 12);
  const { device, isTrusted } = sight;
  const { usedPercent, grownBytes } = sight.isMounted ? mounted : {};
  const { problem = saveProblem, refusedBytes } =
    [...pauses.values()].find((one) => one.problem && one.stageId === plan.stageId) ?? {};
  return {
    ...{ copyId: id, generation: plan.generation, fileBytes, isTrusted, ageMinutes },
    ...(container !== undefined && { container }),
    isStageDone: doneStageId === plan.stageId,
    ...(device && { device }),
    ...(isAging === true && clock.nowMs() - agedAtMs > HANGING_MS && { isHanging: true }),
    ...(usedPercent !== undefined && { usedPercent }),
    ...(grownBytes !== undefined && { grownBytes }),
    ...(problem !== undefined && { problem }),
    ...(refusedBytes !== undefined && { refusedBytes }),
  };
}

function factsOf({ volumes, clock }: Tending, { record, mounted }: Tended, sight: CopySight): CopyFacts {
  const links = linksOf(volumes, record.id);
  const named = volumes.list().find(({ name }) => name === record.plan.volume);
  // A link into a copy that is not mounted shows no identity, and no task starts on it.
  const linkedId = named?.identity === record.plan.id ? named?.mirrorCopyId : undefined;
  return {
    ...sight,
    fileBytes: record.fileBytes,
    isUnverified: record.mark === 'unverified',
    isLinked: links.some(({ name }) => name === record.plan.volume),
    isLinkedElsewhere: linkedId !== undefined && linkedId !== record.id,
    isInUse: links.some(({ users }) => users.length > 0),
    isStageDone: record.doneStageId === record.plan.stageId,
    grownBytes: mounted.grownBytes ?? 0,
    isMeasured: Math.abs(clock.nowMs() - (mounted.measuredAtMs ?? 0)) < MEASURE_PERIOD_MS,
  };
}

async function takeStep(tending: Tending, copy: Tended, order: MirrorOrder, step: Step): Promise<void> {
  const { clock, log } = tending;
  const { volume, stageId, generation } = order.plan;
  if (step !== 'measure') log('info', 'A replicated volume takes a step.', { volume, step, generation });
  try {
    await STEPS[step]({ ...tending, copy, order });
    copy.pauses.set(step, { untilMs: clock.nowMs() + PERIOD_MS, stageId });
  } catch (thrown) {
    const problem = `${step} failed: ${describeError(thrown)}`;
    log('warn', 'A step of a replicated volume failed.', { volume, problem });
    const slowMs = step === 'export' ? EXPORT_RETRY_MS : SLOW_RETRY_MS;
    const isSlow = ['create', 'enlarge', 'grow', 'copy-in', 'copy-out', 'export'].includes(step);
    const refusedBytes = step === 'enlarge' ? order.details?.sizeBytes : undefined;
    copy.pauses.set(step, {
      untilMs: clock.nowMs() + (isSlow ? slowMs : RETRY_MS),
      problem,
      stageId,
      refusedBytes,
    });
    copy.isSettled = false;
  }
}

function beginSteps(tending: Tending, copy: Tended, order: MirrorOrder, sight: CopySight): void {
  const { busy, pauses } = copy;
  const { stageId } = order.plan;
  const nowMs = tending.clock.nowMs();
  const facts = factsOf(tending, copy, sight);
  const deviceStep = nextDeviceStep(order, facts);
  const due = { device: deviceStep ? [deviceStep] : [], files: dueFilesSteps(order, facts) };
  for (const [step, last] of pauses) {
    const isOver = nowMs >= last.untilMs && ![...due.device, ...due.files].includes(step);
    const isOfOtherSize = last.refusedBytes !== undefined && last.refusedBytes !== order.details?.sizeBytes;
    if (isOver || last.stageId !== stageId || isOfOtherSize || last.untilMs > nowMs + EXPORT_RETRY_MS)
      pauses.delete(step);
  }
  if (sight.device?.disk === 'diskless' && !pauses.has('evict'))
    pauses.set('attach', { untilMs: nowMs + SLOW_RETRY_MS, problem: 'its disk has failed', stageId });
  for (const lane of ['device', 'files'] as const) {
    const step = due[lane].find((each) => nowMs >= (pauses.get(each)?.untilMs ?? 0));
    const needsFiles = step === 'delete' || step === 'export';
    if (step === undefined || busy.has(lane) || (needsFiles && busy.has('files'))) continue;
    if (lane === 'files' && deviceStep === 'evict') continue;
    busy.set(lane, step);
    void takeStep(tending, copy, order, step).finally(() => {
      busy.delete(lane);
      tending.wake();
    });
  }
}

async function addCopy({ copies, folders, wake }: Tending, { copyId, plan }: MirrorOrder): Promise<void> {
  const taken = new Set([...copies.values()].map(({ record }) => record.minor));
  let minor = FIRST_MINOR;
  while (taken.has(minor)) minor += 1;
  const record = {
    id: copyId,
    minor,
    fileBytes: 0,
    plan,
    doneStageId: '',
    ageMinutes: 0,
    mark: 'closed',
  } as const;
  await folders.save(record);
  copies.set(copyId, tended(record));
  wake();
}

/** After a way out that was called off, a task would take the new folder, and keep the link from replacing it. */
function needsLock(
  { volumes }: Tending,
  { lock, busy }: Tended,
  { copyId, plan, action, details }: MirrorOrder,
): boolean {
  if (action !== 'follow') return false;
  if (lock?.stageId === plan.stageId) return true;
  const isLinked = linksOf(volumes, copyId).some(({ name }) => name === plan.volume);
  return (
    plan.stage === 'active' && details?.isHeld !== true && (busy.get('files') === 'copy-out' || !isLinked)
  );
}

function warnOfPlan({ log }: Tending, { volume }: MirrorPlan, thrown: unknown): void {
  log('warn', 'Cannot store the plan of a replicated volume.', { volume, error: describeError(thrown) });
}

async function storePlan(tending: Tending, copy: Tended, plan: MirrorPlan): Promise<void> {
  copy.comingPlan = plan;
  try {
    await save(tending.folders, copy, { plan });
    copy.saveProblem = undefined;
    tending.wake();
  } catch (thrown) {
    copy.saveProblem = 'it cannot write to its disk';
    warnOfPlan(tending, plan, thrown);
  }
  copy.comingPlan = undefined;
}

async function obey(tending: Tending, order: MirrorOrder, sight: CopySight | undefined): Promise<void> {
  const { copyId, plan, action } = order;
  const copy = tending.copies.get(copyId);
  if (copy === undefined)
    return action === 'follow' && mayCreate(plan, copyId)
      ? inRoot(tending, () => addCopy(tending, order))
      : undefined;
  if (copy.isDeleted || plan.generation < copy.record.plan.generation) return;
  if (copy.lock !== undefined && !needsLock(tending, copy, order)) {
    copy.lock.end();
    copy.lock = undefined;
  }
  if (sight === undefined) return;
  if (plan.generation > copy.record.plan.generation && copy.comingPlan === undefined)
    await unlessSlow(tending, storePlan(tending, copy, plan));
  const isStored = plan.generation === copy.record.plan.generation && copy.comingPlan === undefined;
  // An eviction is safe under any plan, and the programs of a frozen device cannot end without it.
  if (isStored || nextDeviceStep(order, factsOf(tending, copy, sight)) === 'evict')
    beginSteps(tending, copy, order, sight);
  if (action === 'follow' && sight.device !== undefined) countMinute(tending, copy);
}

/** Nothing waits for the write, so that the node can report a disk that hangs. */
function countMinute({ folders, clock, log }: Tending, copy: Tended): void {
  const nowMs = clock.nowMs();
  copy.agedAtMs ??= nowMs;
  if (copy.isAging === true || Math.abs(nowMs - copy.agedAtMs) < MINUTE_MS) return;
  copy.agedAtMs = nowMs;
  copy.isAging = true;
  void save(folders, copy, { ageMinutes: copy.record.ageMinutes + 1 })
    .catch((thrown: unknown) =>
      log('warn', 'Cannot write to a copy of a replicated volume.', { error: describeError(thrown) }),
    )
    .finally(() => {
      copy.isAging = false;
    });
}

async function tendOnce(
  tending: Tending,
  { calls, sessionId }: VolumeBrokerSession,
  signal: AbortSignal,
): Promise<void> {
  const sights = new Map<string, CopySight | undefined>();
  const copies: HeldCopy[] = [];
  for (const [id, copy] of tending.copies) {
    const sight = await look(tending, copy);
    sights.set(id, sight);
    const plan = copy.comingPlan ?? copy.record.plan;
    copies.push({ id, plan, ...(sight && { report: reportOf(tending, copy, sight) }) });
  }
  const timeoutMs = copies.length === 0 ? IDLE_CALL_TIMEOUT_MS : CALL_TIMEOUT_MS;
  const { orders } = await calls.syncMirrors({ sessionId, copies }, { timeoutMs });
  if (signal.aborted) return;
  for (const order of orders) {
    await obey(tending, order, sights.get(order.copyId)).catch((thrown: unknown) =>
      warnOfPlan(tending, order.plan, thrown),
    );
  }
}

async function release(tending: Tending, copy: Tended): Promise<void> {
  const { drbd, clock } = tending;
  const order = { copyId: copy.record.id, plan: copy.record.plan, action: 'park' } as const;
  if ((await drbd.look(copy.record)).device?.role === 'primary') {
    const ended = new AbortController();
    void takeStep(tending, copy, order, 'demote').finally(() => ended.abort());
    await pause(clock, UNMOUNT_MS, ended.signal);
  }
  await takeStep(tending, copy, order, 'evict');
}

async function hasFrozenVolume({ copies, volumes, drbd }: Tending, containerId: string): Promise<boolean> {
  for (const [id, { record }] of copies) {
    const isUsed = linksOf(volumes, id).some(({ name }) => volumes.userIds(name).includes(containerId));
    if (isUsed && (await drbd.look(record).catch(() => undefined))?.device?.isFrozen === true) return true;
  }
  return false;
}

export type Mirrors = ReturnType<typeof startMirrors>;

/** Before the first session, the volumes must know the containers that use them. */
export function startMirrors(options: MirrorsOptions) {
  const { drbd, clock, log } = options;
  const closing = new AbortController();
  const wakeup = createWakeup(closing.signal);
  const tending: Tending = { ...options, copies: new Map(), wake: wakeup.wake, isRootBusy: false };
  const listeners = createListeners<[]>();
  let session: VolumeBrokerSession | undefined;
  let support: MirrorSupport | undefined;
  let isIdle = false;

  async function runRound(): Promise<void> {
    if (support === undefined || support.obstacle !== undefined) {
      const [before, obstacle] = [support, await drbd.obstacle()];
      support = obstacle === undefined ? {} : { obstacle };
      if (!isSameData(before, support)) listeners.call();
    }
    await loadCopies(tending);
    isIdle = support.obstacle !== undefined && tending.copies.size === 0;
    if (!isIdle && session !== undefined) await tendOnce(tending, session, closing.signal);
  }
  async function run(): Promise<void> {
    while (!closing.signal.aborted) {
      await runRound().catch((thrown: unknown) =>
        log('debug', 'Cannot ask about replicated volumes.', { error: describeError(thrown) }),
      );
      const cancel = roughly(clock).schedule(isIdle ? SUPPORT_PERIOD_MS : PERIOD_MS, wakeup.wake);
      await wakeup.next();
      cancel();
    }
  }
  void run();

  return {
    /** Undefined until the machine has been checked. */
    support: () => support,
    onChange: listeners.add,
    /** Starts using a session. Returns a function that stops using it. */
    open(opened: VolumeBrokerSession): () => void {
      session = opened;
      if (!isIdle) wakeup.wake();
      return () => {
        if (session === opened) session = undefined;
      };
    },
    /** The devices keep working. */
    close: () => closing.abort(),
    /** Takes all devices out of the kernel, before the node leaves or its network ends. Their files stay. */
    async leave(): Promise<void> {
      closing.abort();
      await Promise.all([...tending.copies.values()].map((copy) => release(tending, copy)));
    },
    hasFrozenVolume: (containerId: string) => hasFrozenVolume(tending, containerId),
  };
}
