import type { Duplex } from 'node:stream';
import { describeError, failedPrecondition, hasCode, SkepError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { WHY_OUTSIDE } from '../../lib/services/hidden-volumes.ts';
import { formatByteSize } from '../../lib/text/units.ts';
import { timeStamp } from '../../lib/time/stamp.ts';
import { pause, untilAborted } from '../../platform/system-clock.ts';
import type {
  IdentifiedVolume,
  IdentifyVolumeRequest,
  MovedVolume,
  OfferedVolume,
  OfferVolumeRequest,
  ReceivedVolume,
  ReceiveVolumeRequest,
} from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/method.ts';
import type { volumeMovesMethods } from '../../proto/services.ts';
import { diskSpaceOf } from '../images/store/upkeep.ts';
import type { TransferTls } from '../images/transfer/transfer-server.ts';
import { lockWhenReleased } from './backup/volume-users.ts';
import { hasStorage, isBeingReceived } from './core/volume-record.ts';
import {
  copyChanges,
  copyEverything,
  forgetCopiedFiles,
  markChangedFiles,
  markRecentFilesStale,
  requireCopyPrograms,
  sendVolume,
  syncVolume,
  type VolumeCopy,
} from './volume-copy.ts';
import type { VolumeStore } from './volume-store.ts';

const PROGRESS_PERIOD_MS = 500;
/** An unfinished copy is removed after this time, which is longer than a task needs to move to another node. */
const MAX_UNFINISHED_MS = 15 * 60_000;
/** Space that a copy leaves free. */
const SPARE_BYTES = 64 * 1024 * 1024;

export interface VolumeMovesOptions {
  readonly volumes: VolumeStore;
  readonly nodeName: string;
  readonly identity: () => TransferTls & { readonly clusterId: string };
  readonly clock: Clock;
  readonly log: Log;
  /** Absent = tar and rsync over a connection to the other node. */
  readonly programs?: CopyPrograms;
}

/** What a move does with files. */
export type CopyPrograms = typeof PROGRAMS;

const PROGRAMS = {
  copyChanges,
  copyEverything,
  diskSpaceOf,
  forgetCopiedFiles,
  markChangedFiles,
  markRecentFilesStale,
  requireCopyPrograms,
  sendVolume,
  syncVolume,
};

export interface VolumeMoves {
  readonly handlers: Handlers<typeof volumeMovesMethods>;
  /** Sends an offered volume to the node that it is offered to. */
  send(path: string, nodeId: string, socket: Duplex): Promise<void>;
  close(): void;
}

interface Offer {
  readonly folder: string;
  readonly toNodeId: string;
}

function pathOf(name: string, moveId: string): string {
  return `/v1/volumes/${name}?move=${moveId}`;
}

/** Removes the copies of abandoned moves. The node does this itself, because the leader may be unable to reach it. */
function createCopyRemoval({ volumes, clock, log }: Pick<VolumeMovesOptions, 'volumes' | 'clock' | 'log'>) {
  const scheduled = new Map<string, () => void>();
  const removeLater = ({ name, moveId }: MovedVolume): void => {
    scheduled.get(name)?.();
    const clear = async (): Promise<void> => {
      const volume = volumes.list().find((candidate) => candidate.name === name);
      if (volume === undefined || volume.moveId !== moveId || !isBeingReceived(volume)) return;
      if (volume.users.length === 0) await volumes.drop(name, moveId);
      else removeLater({ name, moveId });
    };
    const cancelTimer = clock.schedule(MAX_UNFINISHED_MS, () => {
      scheduled.delete(name);
      clear().catch((thrown: unknown) => {
        log('warn', 'An unfinished copy of a volume cannot be removed.', {
          name,
          error: describeError(thrown),
        });
      });
    });
    scheduled.set(name, cancelTimer);
  };
  for (const { name, moveId } of volumes.list()) if (moveId !== undefined) removeLater({ name, moveId });
  return {
    removeLater,
    cancel: (name: string) => scheduled.get(name)?.(),
    close() {
      for (const cancelTimer of scheduled.values()) cancelTimer();
    },
  };
}

function requireSpace(name: string, usedBytes: number, freeBytes: number): void {
  const neededBytes = usedBytes + SPARE_BYTES;
  if (freeBytes >= neededBytes) return;
  throw new SkepError(
    'RESOURCE_EXHAUSTED',
    `volume ${name} needs ${formatByteSize(neededBytes)} including a reserve, but the new node has ${formatByteSize(freeBytes)} free`,
  );
}

/** Returns the name for a volume that is set aside. A volume name has at most 255 characters. */
export function nameAside(name: string, why: 'moved' | 'former', clock: Clock): string {
  return `${name.slice(0, 200)}_${why}_${timeStamp(clock.nowMs())}`;
}

async function requireMovable(
  { volumes, nodeName, programs = PROGRAMS }: VolumeMovesOptions,
  { name, exclusive }: OfferVolumeRequest,
): Promise<void> {
  if (hasStorage(volumes.inspect(name))) {
    throw new SkepError('FAILED_PRECONDITION', `volume ${name} uses external storage and cannot be moved`, {
      help: 'create it with the same options on the other node',
    });
  }
  if (exclusive) return;
  await programs.requireCopyPrograms(nodeName);
  const [container] = volumes.standaloneUsers(name);
  if (container !== undefined)
    throw failedPrecondition(
      `volume ${name} is in use by container ${container}, which cannot move with it; first remove that on ${nodeName}`,
    );
  const [outside] = await volumes.pathsOutside(name);
  if (outside !== undefined)
    throw failedPrecondition(`after a move, its service would lack the files in ${outside}: ${WHY_OUTSIDE}`);
}

/** Creates the target of a move. The advice is in the message, because only that is stored with a failed move. */
function receiveFolder(
  { volumes, nodeName, clock }: VolumeMovesOptions,
  { name, moveId, offer }: ReceiveVolumeRequest,
) {
  const { labels = {}, createdAtMs = clock.nowMs() } = offer ?? {};
  return volumes.receive(name, moveId, { labels, createdAtMs }).catch((cause: unknown) => {
    if (!hasCode(cause, 'ALREADY_EXISTS')) throw cause;
    throw new SkepError(
      'ALREADY_EXISTS',
      `the node already has a volume ${name}, which may have other data; look at it on ${nodeName}, then use it with skep volume adopt ${name} --node ${nodeName} --stop, or delete it with skep volume rm ${name} --node ${nodeName}`,
      { cause },
    );
  });
}

async function identifyVolume(
  { volumes, clock }: VolumeMovesOptions,
  { name, empty, renews, accepts, changesIdentity }: IdentifyVolumeRequest,
): Promise<IdentifiedVolume> {
  const exists = volumes.list().some((volume) => volume.name === name);
  const former = empty && exists ? nameAside(name, 'former', clock) : '';
  if (former !== '') await volumes.rename(name, former);
  if (empty) await volumes.create({ name, driver: '', labels: {} });
  if (isBeingReceived(volumes.inspect(name))) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      `volume ${name} of this node is an incomplete copy from a move`,
    );
  }
  if (!empty && (renews === true || accepts === true)) await volumes.accept(name);
  if (renews === true) await volumes.renew(name);
  if (changesIdentity === true) await volumes.changeIdentity(name);
  const { identity, mirrorCopyId } = await volumes.identify(name);
  return { identity, former, ...(mirrorCopyId !== undefined && { isMirrorCopy: true }) };
}

export function createVolumeMoves(options: VolumeMovesOptions): VolumeMoves {
  const { volumes, nodeName, identity, clock, programs = PROGRAMS } = options;
  /** Offers by the path that the other node requests, because one move may include several volumes. */
  const offers = new Map<string, Offer>();

  /** The paths of copies whose last round was complete. In all other copies, any file may be out of date. */
  const completeRounds = new Set<string>();
  const { removeLater, cancel, close } = createCopyRemoval(options);

  async function* offer(request: OfferVolumeRequest, { signal }: Call): AsyncGenerator<OfferedVolume> {
    const { name, moveId, toNodeId, exclusive } = request;
    await requireMovable(options, request);
    const reason = 'is being moved to another node';
    const { volume, end } = await volumes.startReading(name, { identity: request.identity, reason });
    const { mountpoint, labels, createdAtMs } = volume;
    let unlock = (): void => undefined;
    try {
      if (exclusive) unlock = await lockWhenReleased(volumes, name, reason, clock, signal);
      const sinceMs = clock.nowMs();
      if (!exclusive) await programs.syncVolume(mountpoint);
      // The receiver needs the size only to check its free space for the first copy, which is not exclusive.
      const usedBytes = exclusive ? 0 : await volumes.usedBytes(name);
      offers.set(pathOf(name, moveId), { folder: mountpoint, toNodeId });
      const { backups } = volumes.inspect(name);
      yield {
        usedBytes,
        sinceMs,
        labels,
        createdAtMs,
        listsFiles: true,
        ...(backups && { stampsMs: backups.stampsMs }),
      };
      await untilAborted(signal);
    } finally {
      offers.delete(pathOf(name, moveId));
      unlock();
      await end();
    }
  }

  async function copy(
    request: ReceiveVolumeRequest,
    folder: string,
    parts: Pick<VolumeCopy, 'signal' | 'onBytes'>,
  ) {
    const { name, moveId, fromNodeId: nodeId, fromAddress: address, final } = request;
    const { sinceMs = 0, usedBytes = 0, stampsMs = {}, listsFiles = false } = request.offer ?? {};
    const tls = identity();
    const source = { nodeId, address, clusterId: tls.clusterId, tls };
    const path = pathOf(name, moveId);
    const volumeCopy: VolumeCopy = { source, path, folder, ...parts };
    const wasComplete = completeRounds.delete(path);
    if (listsFiles) await programs.markChangedFiles(volumeCopy);
    if (!final && (await volumes.isEmpty(name))) {
      requireSpace(name, usedBytes, (await programs.diskSpaceOf(folder)).freeBytes);
      await programs.copyEverything(volumeCopy);
    } else {
      // With a time of 0, all files are marked, so that all are compared again.
      if (!wasComplete) await programs.markRecentFilesStale(folder, 0);
      await programs.copyChanges(volumeCopy);
    }
    if (!final) {
      await programs.markRecentFilesStale(folder, sinceMs);
      completeRounds.add(path);
      // Sync now, so that the last copy is fast.
      return programs.syncVolume(folder);
    }
    const [difference] = await programs.copyChanges(volumeCopy, true);
    if (difference !== undefined) {
      throw new SkepError('DATA_LOSS', `the copy of volume ${name} differs from the original: ${difference}`);
    }
    await programs.forgetCopiedFiles(folder);
    await programs.syncVolume(folder);
    if (Object.keys(stampsMs).length > 0)
      await volumes.noteBackups(name, (notes) => ({ ...notes, stampsMs }));
    return volumes.complete(name, moveId);
  }

  async function* receive(request: ReceiveVolumeRequest, { signal }: Call): AsyncGenerator<ReceivedVolume> {
    const { name, moveId } = request;
    if (!request.final) await programs.requireCopyPrograms(nodeName);
    cancel(name);
    const { mountpoint, identity: ofCopy } = await receiveFolder(options, request);
    let copiedBytes = 0;
    const end = new AbortController();
    const onBytes = (count: number): void => {
      copiedBytes += count;
    };
    const copying = copy(request, mountpoint, { signal: AbortSignal.any([signal, end.signal]), onBytes });
    let isDone = false;
    const done = copying.finally(() => {
      isDone = true;
    });
    done.catch(() => undefined);
    try {
      while (!isDone) {
        await Promise.race([done, pause(clock, PROGRESS_PERIOD_MS)]);
        if (!isDone) yield { copiedBytes, done: false };
      }
      // The copy may have failed while the progress was being sent.
      await done;
      yield { copiedBytes, done: true, identity: ofCopy };
    } finally {
      end.abort();
      // Wait until the copy has stopped writing, because the folder may be removed next.
      await copying.catch(() => undefined);
      removeLater({ name, moveId });
    }
  }

  return {
    handlers: {
      offerVolume: offer,
      receiveVolume: receive,
      dropVolume: async ({ name, moveId }: MovedVolume) => {
        await volumes.drop(name, moveId);
        return {};
      },
      retireVolume: async ({ name, identity: ofOld }: MovedVolume) => {
        await volumes.rename(name, nameAside(name, 'moved', clock), ofOld);
        return {};
      },
      identifyVolume: (request) => identifyVolume(options, request),
    },
    close,
    async send(path, nodeId, socket) {
      const [, offered = '', kind = ''] = /^([^&]*)&kind=(\w+)$/.exec(path) ?? [];
      const found = offers.get(offered);
      if (found === undefined || found.toNodeId !== nodeId) {
        throw new SkepError('NOT_FOUND', `no volume is offered to node ${nodeId} under this path`);
      }
      socket.write('HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\nupgrade: skep-volume\r\n\r\n');
      await programs.sendVolume(
        found.folder,
        kind === 'everything' || kind === 'list' ? kind : 'changes',
        socket,
      );
    },
  };
}
