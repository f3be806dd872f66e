import { formatRetention } from '../../../lib/backups/retention.ts';
import { formatAgo } from '../../../lib/text/units.ts';
import type { BackupState, StoredBackup, SwarmBackupState } from '../../../proto/backup-messages.ts';
import { agoColumn, type Column } from '../../format/list.ts';
import { copiedLine } from './volume-progress.ts';

function statusOf(state: BackupState, nowMs: number): string {
  const {
    spec,
    run,
    last,
    lastGood,
    commandSinceMs,
    doing = 'starting',
    copiedBytes = 0,
    totalBytes = 0,
  } = state;
  if (state.isSuspended === true) return 'suspended until skep swarm take-over';
  const good = last !== undefined && last.problem === undefined ? last : lastGood;
  const goodOne = good && `the last good one ${formatAgo(good.endedAtMs, nowMs)}`;
  if (run !== undefined) {
    const since = commandSinceMs === undefined ? '' : ` since ${formatAgo(commandSinceMs, nowMs)}`;
    return `${copiedLine(doing, copiedBytes, totalBytes)}${since}${goodOne === undefined ? '' : ` (${goodOne})`}`;
  }
  // The settings are new after `stack rm` and a new deploy, but the storage is not.
  if (last === undefined)
    return `none with these settings; for earlier ones: skep volume backup ls ${spec.volume}`;
  const ago = formatAgo(last.endedAtMs, nowMs);
  if (last.problem === undefined) return last.warning === undefined ? ago : `${ago}: ${last.warning}`;
  return `failed ${ago} (${goodOne ?? 'none succeeded'}): ${last.problem}`;
}

export const SCHEDULE_COLUMNS: readonly Column<BackupState | SwarmBackupState>[] = [
  { title: 'STORAGE', field: 'Storage', cell: ({ spec }) => spec.to },
  {
    title: 'SCHEDULE',
    field: 'Schedule',
    cell: ({ spec }) => (spec.schedule === '' ? '' : `${spec.schedule} ${spec.timeZone}`),
  },
  { title: 'KEEP', field: 'Keep', cell: ({ spec }) => formatRetention(spec.keep) || 'all' },
];

export function verifiedColumn(nowMs: number): Column<BackupState | SwarmBackupState> {
  const cell = ({ verification }: BackupState | SwarmBackupState): string => {
    if (verification === undefined) return '';
    const ago = formatAgo(verification.endedAtMs, nowMs);
    return verification.problem === undefined
      ? ago
      : `${verification.isDamaged ? 'found damage' : 'failed'} ${ago}`;
  };
  return { title: 'VERIFIED', field: 'Verified', cell };
}

export function settingsColumns(nowMs: number): readonly Column<BackupState>[] {
  return [
    { title: 'VOLUME', field: 'Volume', cell: ({ spec }) => spec.volume },
    ...SCHEDULE_COLUMNS,
    { title: 'LAST BACKUP', field: 'Last', cell: (backup) => statusOf(backup, nowMs) },
    verifiedColumn(nowMs),
  ];
}

const ORIGIN_NOTES = {
  current: [],
  earlier: ['of an earlier volume'],
  unknown: ['perhaps of an earlier volume'],
};

function noteOf({ origin = 'current', isEmpty, isKept }: StoredBackup): string {
  return [
    ...ORIGIN_NOTES[origin],
    ...(isEmpty === true ? ['empty'] : []),
    ...(isKept === true ? ['kept: the volume went back to older data'] : []),
  ].join(', ');
}

export const VOLUME_COLUMNS: readonly Column<string>[] = [
  { title: 'VOLUME', field: 'Volume', cell: (name) => name },
];

export function firstStoredColumns(
  nowMs: number,
): readonly Column<Pick<StoredBackup, 'id' | 'createdAtMs'>>[] {
  return [
    { title: 'BACKUP', field: 'ID', cell: ({ id }) => id.slice(0, 8), value: ({ id }) => id },
    agoColumn('CREATED', 'CreatedSince', nowMs, ({ createdAtMs }) => createdAtMs),
    {
      title: 'CREATED AT',
      field: 'CreatedAt',
      cell: ({ createdAtMs }) => new Date(createdAtMs).toISOString(),
    },
  ];
}

export function storedColumns(nowMs: number): readonly Column<StoredBackup>[] {
  return [
    ...firstStoredColumns(nowMs),
    { title: 'NODE', field: 'Node', cell: ({ nodeName }) => nodeName },
    { title: 'NOTE', field: 'Note', cell: noteOf },
  ];
}
