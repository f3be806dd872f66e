import { formatByteSize } from '../../lib/text/units.ts';
import type { ImageDiskUsage, LocalContainerMessage, VolumeMessage } from '../../proto/messages.ts';
import { type Column, formatList, type ListFormat } from './list.ts';

interface UsageRow {
  readonly type: string;
  readonly total: number;
  readonly active: number;
  /** Undefined = not measured. */
  readonly sizeBytes: number | undefined;
  readonly reclaimableBytes: number | undefined;
}

export interface DiskUsage {
  readonly images: ImageDiskUsage;
  readonly containers: readonly Pick<LocalContainerMessage, 'state' | 'writableBytes'>[];
  readonly volumes: readonly (Pick<VolumeMessage, 'usedBytes' | 'isNeeded' | 'isKept'> & {
    readonly isUsed: boolean;
  })[];
}

const LIVE: readonly LocalContainerMessage['state'][] = ['running', 'paused', 'restarting'];
const UNKNOWN = '-';

function reclaimable({ sizeBytes, reclaimableBytes }: UsageRow): string {
  if (reclaimableBytes === undefined || sizeBytes === undefined) return UNKNOWN;
  const share = sizeBytes > 0 ? ` (${Math.floor((reclaimableBytes / sizeBytes) * 100)}%)` : '';
  return `${formatByteSize(reclaimableBytes)}${share}`;
}

const COLUMNS: readonly Column<UsageRow>[] = [
  { title: 'TYPE', field: 'Type', cell: ({ type }) => type },
  { title: 'TOTAL', field: 'TotalCount', cell: ({ total }) => String(total) },
  { title: 'ACTIVE', field: 'Active', cell: ({ active }) => String(active) },
  {
    title: 'SIZE',
    field: 'Size',
    cell: ({ sizeBytes }) => (sizeBytes === undefined ? UNKNOWN : formatByteSize(sizeBytes)),
  },
  { title: 'RECLAIMABLE', field: 'Reclaimable', cell: reclaimable },
];

function bytesOf(containers: DiskUsage['containers']): number {
  return containers.reduce((sum, { writableBytes = 0 }) => sum + writableBytes, 0);
}

function bytesOfVolumes(volumes: DiskUsage['volumes']): number | undefined {
  if (volumes.some(({ usedBytes }) => usedBytes === undefined)) return undefined;
  return volumes.reduce((sum, { usedBytes = 0 }) => sum + usedBytes, 0);
}

/** Formats the table of `system df`. */
export function formatDiskUsage({ images, containers, volumes }: DiskUsage, choices: ListFormat): string {
  const stopped = containers.filter(({ state }) => !LIVE.includes(state));
  const rows: readonly UsageRow[] = [
    {
      type: 'Images',
      total: images.images,
      active: images.imagesInUse,
      sizeBytes: images.layersBytes,
      reclaimableBytes: images.reclaimableBytes,
    },
    {
      type: 'Containers',
      total: containers.length,
      active: containers.length - stopped.length,
      sizeBytes: bytesOf(containers),
      reclaimableBytes: bytesOf(stopped),
    },
    {
      type: 'Local Volumes',
      total: volumes.length,
      active: volumes.filter(({ isUsed }) => isUsed).length,
      sizeBytes: bytesOfVolumes(volumes),
      reclaimableBytes: bytesOfVolumes(
        volumes.filter(({ isUsed, isNeeded, isKept }) => !isUsed && !isNeeded && !isKept),
      ),
    },
    {
      type: 'Build Cache',
      total: images.buildCacheEntries,
      active: 0,
      sizeBytes: images.buildCacheBytes,
      reclaimableBytes: images.buildCacheBytes,
    },
  ];
  const { keptLogs: total = 0, keptLogsBytes: sizeBytes } = images;
  const logs =
    total === 0 ? [] : [{ type: 'Kept Logs', total, active: 0, sizeBytes, reclaimableBytes: sizeBytes }];
  return formatList(COLUMNS, [...rows, ...logs], choices, ({ type }) => type);
}
