// Executes the steps that core/copy-step.ts decides.

import { failedPrecondition } from '../../../lib/errors.ts';
import type { Clock } from '../../../lib/seams.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { MirrorDetails, MirrorOrder } from '../../../proto/messages.ts';
import { nameAside } from '../volume-moves.ts';
import type { VolumeStore } from '../volume-store.ts';
import type { Volume } from '../volume-table.ts';
import type { CopyFolders, CopyRecord } from './copy-folders.ts';
import type { DeviceStep, FilesStep } from './core/copy-step.ts';
import type { Drbd } from './drbd.ts';

export interface CopyTools {
  readonly drbd: Drbd;
  readonly folders: CopyFolders;
  readonly volumes: VolumeStore;
  readonly clock: Clock;
}

export interface CopyState {
  record: CopyRecord;
  saving: Promise<unknown>;
  /** What is known of the mounted file system. */
  mounted: { grownBytes?: number; usedPercent?: number; measuredAtMs?: number };
  /** Keeps containers from a volume until the stage has ended. */
  lock: { readonly stageId: string; readonly end: () => void } | undefined;
  isDeleted: boolean;
}

interface Work extends CopyTools {
  readonly copy: CopyState;
  readonly order: MirrorOrder;
}

/** The managers learn of the end of a task a moment before its volumes are free. */
const RELEASE_MS = 5_000;
const MARK_TIMEOUT_MS = 2_000;
const RELEASE_POLL_MS = 100;

/** The record in memory changes only when it is on disk. */
export function save(folders: CopyFolders, copy: CopyState, change: Partial<CopyRecord>): Promise<void> {
  const saved = copy.saving.then(async () => {
    const record = { ...copy.record, ...change };
    await folders.save(record);
    copy.record = record;
  });
  copy.saving = saved.catch(() => undefined);
  return saved;
}

/** Returns the volumes that lead into the copy. A reset may have given one another name. */
export function linksOf(volumes: VolumeStore, copyId: string): readonly Volume[] {
  return volumes.list().filter(({ mirrorCopyId }) => mirrorCopyId === copyId);
}

function detailsOf({ order: { details, plan } }: Work): MirrorDetails {
  if (details === undefined) throw failedPrecondition(`the order for volume ${plan.volume} has no details`);
  return details;
}

async function lockVolume({ volumes, clock, copy, order: { plan } }: Work): Promise<void> {
  const untilMs = clock.nowMs() + RELEASE_MS;
  while (volumes.userIds(plan.volume).length > 0 && clock.nowMs() < untilMs)
    await pause(clock, RELEASE_POLL_MS);
  copy.lock ??= { stageId: plan.stageId, end: volumes.lock(plan.volume, 'is changing its storage') };
}

function finishStage({ folders, copy, order }: Work): Promise<void> {
  return save(folders, copy, { doneStageId: order.plan.stageId });
}

/** Lets the volume show whether its files are there. */
async function noteMount({ volumes, copy, clock, order }: Work): Promise<void> {
  copy.mounted = {};
  const nowMs = clock.nowMs();
  // A current copy is as new as all backups, also those that the other node has made.
  const notes = { stampsMs: order.plan.isAdopted ? {} : { mirror: nowMs }, acceptedAtMs: nowMs };
  const { id } = copy.record;
  for (const { name } of linksOf(volumes, id)) await volumes.lookAgain(name, id, notes);
}

async function evict(work: Work): Promise<void> {
  const { drbd, volumes, copy } = work;
  const { isTrusted } = await drbd.look(copy.record);
  await drbd.evict(
    copy.record,
    linksOf(volumes, copy.record.id).flatMap(({ name }) => volumes.userIds(name)),
  );
  await noteMount(work);
  if (!isTrusted) return;
  // The disk may hang. Without the mark, the copy is only verified once more.
  const marked = save(work.folders, copy, { mark: 'closed' }).catch(() => undefined);
  await Promise.race([marked, pause(work.clock, MARK_TIMEOUT_MS)]);
}

async function deleteCopy({ drbd, volumes, folders, copy }: Work): Promise<void> {
  const { id } = copy.record;
  for (const { name } of linksOf(volumes, id)) await volumes.remove(name, { force: true, mirrorCopyId: id });
  await drbd.evict(copy.record, []);
  // A full disk must not keep the files that fill it.
  await save(folders, copy, { fileBytes: 0 }).catch(() => undefined);
  await folders.remove(id);
  copy.isDeleted = true;
}

async function exportCopy(work: Work): Promise<void> {
  const { volumes, folders, copy, clock } = work;
  const { id, plan } = copy.record;
  await evict(work);
  const record = { name: nameAside(plan.volume, 'former', clock), labels: {}, identity: id };
  if (!volumes.list().some(({ identity }) => identity === id))
    await volumes.createOnce(record, (temporary) => folders.makeFromFile(id, temporary));
  const exported = volumes.list().find(({ identity }) => identity === id);
  if (
    work.order.keepsName === true &&
    exported &&
    linksOf(volumes, id).some(({ name }) => name === plan.volume)
  ) {
    await volumes.remove(plan.volume, { force: true, mirrorCopyId: id });
    await volumes.rename(exported.name, plan.volume);
    await volumes.identify(plan.volume);
  }
  await deleteCopy(work);
}

async function copyIn(work: Work): Promise<void> {
  const { volumes, folders, copy } = work;
  const { volume: name, stage } = work.order.plan;
  const identity = detailsOf(work).sourceIdentity;
  if (identity === undefined) return finishStage(work);
  if (stage === 'entering') await lockVolume(work);
  const { volume, end } = await volumes.startReading(name, { identity, reason: 'is being replicated' });
  await folders.copyIn(copy.record.id, volume.mountpoint, stage === 'entering').finally(end);
  await finishStage(work);
}

async function copyOut(work: Work): Promise<void> {
  const { volumes, folders, clock } = work;
  const { id } = work.copy.record;
  const { volume: name, stage, stageId } = work.order.plan;
  if (stage === 'emptying') await folders.copyOut(id, false);
  else if (!volumes.list().some(({ identity }) => identity === stageId)) {
    await lockVolume(work);
    await folders.copyOut(id, true);
    await volumes.makeWay(name, nameAside(name, 'former', clock));
    const record = { name, labels: detailsOf(work).labels, identity: stageId };
    await volumes.createOnce(record, (temporary) => folders.makeFromCopied(id, temporary));
  }
  await finishStage(work);
}

async function link(work: Work): Promise<void> {
  const { volumes, folders, clock } = work;
  const { copyId, plan } = work.order;
  await volumes.makeWay(plan.volume, nameAside(plan.volume, 'former', clock));
  const record = {
    name: plan.volume,
    labels: detailsOf(work).labels,
    identity: plan.id,
    mirrorCopyId: copyId,
  };
  await volumes.createOnce(record, (temporary) => folders.makeLink(copyId, temporary));
  await noteMount(work);
}

async function allocate(work: Work, how: 'create' | 'enlarge'): Promise<void> {
  const { drbd, folders, copy } = work;
  const { sizeBytes } = detailsOf(work);
  await drbd[how](copy.record, sizeBytes);
  await save(folders, copy, { fileBytes: sizeBytes });
}

export const STEPS: Readonly<Record<DeviceStep | FilesStep, (work: Work) => Promise<void>>> = {
  create: (work) => allocate(work, 'create'),
  enlarge: (work) => allocate(work, 'enlarge'),
  async attach({ drbd, folders, copy }) {
    await save(folders, copy, { mark: copy.record.mark === 'closed' ? 'open' : 'unverified' });
    await drbd.attach(copy.record);
  },
  async verify({ drbd, folders, copy }) {
    await drbd.verify(copy.record);
    await save(folders, copy, { mark: 'open' });
  },
  async connect({ drbd, copy, order: { copyId, plan, details } }) {
    const isBehind = plan.phase === 'catching-up' && plan.primary.id !== copyId;
    if (details?.link !== undefined) await drbd.connect(copy.record, details.link, isBehind);
  },
  disconnect: ({ drbd, copy }) => drbd.disconnect(copy.record),
  'declare-empty': ({ drbd, copy }) => drbd.declareEmpty(copy.record),
  trust: ({ drbd, copy }) => drbd.trust(copy.record),
  promote: ({ drbd, copy }) => drbd.promote(copy.record),
  'promote-alone': ({ drbd, copy, order }) => drbd.promoteAlone(copy.record, order.plan.isAdopted),
  thaw: ({ drbd, copy }) => drbd.thaw(copy.record),
  evict,
  delete: deleteCopy,
  export: exportCopy,
  async format(work) {
    await work.drbd.format(work.copy.record);
    await finishStage(work);
  },
  async mount(work) {
    await work.drbd.mount(work.copy.record);
    await noteMount(work);
  },
  async demote(work) {
    if (work.order.action === 'follow') await lockVolume(work);
    await work.drbd.demote(work.copy.record).finally(() => noteMount(work));
  },
  'copy-in': copyIn,
  'copy-out': copyOut,
  link,
  async grow(work) {
    const { mounted, record } = work.copy;
    const { commonBytes } = detailsOf(work);
    await work.drbd.grow(record, commonBytes);
    Object.assign(mounted, { grownBytes: commonBytes, measuredAtMs: 0 });
  },
  async measure({ drbd, copy: { mounted, record }, clock }) {
    Object.assign(mounted, { usedPercent: await drbd.usedPercent(record), measuredAtMs: clock.nowMs() });
  },
};
