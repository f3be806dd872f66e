import type { Labels } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { ANONYMOUS_VOLUME_LABEL } from '../../../lib/text/labels.ts';
import { type BackupNotes, isBackupNotes } from './backup-notes.ts';
import { type Cover, isCover } from './cover.ts';
import { isSeenFolder, type SeenFolder } from './data-proof.ts';

const EXCHANGE_STEPS = ['staging', 'clearing', 'filling'] as const;

/** A restore inside the folder of a volume. With `staging`, the volume is whole, apart from a folder to remove. */
export interface Exchange {
  readonly id: string;
  readonly step: (typeof EXCHANGE_STEPS)[number];
}

function isExchange(value: unknown): value is Exchange {
  const { id, step } = (value ?? {}) as Partial<Record<keyof Exchange, unknown>>;
  return typeof id === 'string' && EXCHANGE_STEPS.some((known) => known === step);
}

/** The content of `volume.json`. */
export interface VolumeRecord {
  readonly name: string;
  readonly labels: Labels;
  readonly createdAtMs: number;
  /** The task that owns an anonymous volume; empty for a named one. */
  readonly taskId: string;
  /** Tells this folder from all others with its name. Absent in volumes of earlier versions, until it is needed. */
  readonly identity?: string;
  /** True once a service has used the volume, or the managers have chosen it for one. */
  readonly isOfService?: boolean;
  /** Set if the restore of a swarm has made the volume. It is `used` once a container has had it, or its files were replaced. */
  readonly restored?: 'unused' | 'used';
  /** The options of the storage that is mounted while the volume is in use; absent for a folder of the node. */
  readonly options?: Labels;
  /** The executable that provides the storage; absent for `local`. */
  readonly driver?: string;
  /** The driver operation in progress: `create` or `delete` until it succeeds, `mount` until the unmount. */
  readonly begun?: 'create' | 'mount' | 'delete';
  /** The ID of the move that brought the volume here from another node. */
  readonly moveId?: string;
  /** True once that move has copied everything. */
  readonly isComplete?: boolean;
  /** Set during a restore: the volume's original name, which it gets back after a crash if that name is free. */
  readonly returnsTo?: string;
  readonly exchange?: Exchange;
  readonly cover?: Cover;
  /** The folder in which the node last found the data. */
  readonly seen?: SeenFolder;
  readonly backups?: BackupNotes;
  /** The copy of a replicated volume into which `data` is a link. It leads nowhere unless the copy is the primary. */
  readonly mirrorCopyId?: string;
}

/** Reports whether a volume is still being copied to this node. */
export function isBeingReceived({
  moveId,
  isComplete,
}: Pick<VolumeRecord, 'moveId' | 'isComplete'>): boolean {
  return moveId !== undefined && isComplete !== true;
}

/** Reports whether storage is mounted while the volume is in use. */
export function hasStorage({ options, driver }: Pick<VolumeRecord, 'options' | 'driver'>): boolean {
  return options !== undefined || driver !== undefined;
}

/** Reports whether the driver has not created the storage, or may have deleted some of it. */
export function isUnfinished({ begun }: Pick<VolumeRecord, 'begun'>): boolean {
  return begun === 'create' || begun === 'delete';
}

/** Reports whether a volume is anonymous: it belongs to a task, or has Docker's label for anonymous volumes. */
export function isAnonymous({ taskId, labels }: Pick<VolumeRecord, 'taskId' | 'labels'>): boolean {
  return taskId !== '' || ANONYMOUS_VOLUME_LABEL in labels;
}

export function encodeVolumeRecord(record: VolumeRecord): Uint8Array {
  return new TextEncoder().encode(`${JSON.stringify(record)}\n`);
}

function isLabels(value: unknown): value is Labels {
  return (
    typeof value === 'object' &&
    value !== null &&
    Object.values(value).every((text) => typeof text === 'string')
  );
}

/** Reads the `volume.json` of a volume, whose name is that of its folder. Throws DATA_LOSS when it is invalid. */
export function parseVolumeRecord(name: string, text: string): VolumeRecord {
  const damaged = (cause?: unknown) =>
    new SkepError('DATA_LOSS', `volume ${name}: its volume.json is damaged`, {
      help: 'correct the file, or move the folder of the volume away; the data of the volume is unchanged',
      cause,
    });
  let value: Partial<Record<keyof VolumeRecord, unknown>> | null;
  try {
    value = JSON.parse(text) as typeof value;
  } catch (cause) {
    throw damaged(cause);
  }
  if (typeof value !== 'object' || value === null) throw damaged();
  const { labels, createdAtMs, taskId, options, driver, moveId, isComplete, returnsTo, identity } = value;
  const begun = (['create', 'mount', 'delete'] as const).find((operation) => operation === value.begun);
  const restored = (['unused', 'used'] as const).find((state) => state === value.restored);
  if (typeof createdAtMs !== 'number' || typeof taskId !== 'string') throw damaged();
  if (!isLabels(labels) || (options !== undefined && !isLabels(options))) throw damaged();
  return {
    name,
    labels,
    createdAtMs,
    taskId,
    ...(typeof identity === 'string' ? { identity } : {}),
    ...(value.isOfService === true ? { isOfService: true } : {}),
    ...(restored && { restored }),
    ...(options === undefined ? {} : { options }),
    ...(typeof driver === 'string' ? { driver } : {}),
    ...(begun === undefined ? {} : { begun }),
    ...(typeof moveId === 'string' ? { moveId, isComplete: isComplete === true } : {}),
    ...(isExchange(value.exchange) ? { exchange: value.exchange } : {}),
    ...(isCover(value.cover) && { cover: value.cover }),
    ...(isSeenFolder(value.seen) ? { seen: value.seen } : {}),
    ...(isBackupNotes(value.backups) ? { backups: value.backups } : {}),
    ...(typeof value.mirrorCopyId === 'string' && { mirrorCopyId: value.mirrorCopyId }),
    ...(typeof returnsTo === 'string' ? { returnsTo } : {}),
  };
}
