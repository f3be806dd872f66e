import type { DiskShare, HeldDisk } from '../../../proto/generated/skep.js';

export interface DiskPart {
  readonly kind: DiskShare['kind'] | 'others' | 'free';
  readonly title: string;
  /** Undefined if the measurement takes too long. */
  readonly bytes: number | undefined;
  readonly reclaimableBytes: number | undefined;
  /** The command that frees unused data; empty without one. */
  readonly command: string;
}

const WORDS: Readonly<Record<DiskShare['kind'], readonly [title: string, command: string]>> = {
  images: ['Images', 'skep image prune --all'],
  volumes: ['Volumes', 'skep volume prune'],
  containers: ['Containers', 'skep container prune'],
  logs: ['Logs', ''],
  'build-cache': ['Build cache', 'skep builder prune'],
};

/** Returns the parts of a disk, which add up to its size, with free space last. */
export function partsOfDisk({ shares, sizeBytes, freeBytes }: HeldDisk): readonly DiskPart[] {
  const known = shares.flatMap(({ kind, usedBytes, reclaimableBytes }): DiskPart[] => {
    // Unknown kinds, from a newer version of Skep, are counted under "Other files".
    const [title, command] = WORDS[kind] ?? [];
    return title === undefined || command === undefined
      ? []
      : [{ kind, title, bytes: usedBytes, reclaimableBytes, command }];
  });
  const counted = known.reduce((sum, { bytes = 0 }) => sum + bytes, 0);
  const plain = { reclaimableBytes: undefined, command: '' };
  return [
    ...known,
    // Clamped to zero: the known parts may exceed the used space if some of their files are on another disk.
    {
      kind: 'others',
      title: 'Other files',
      bytes: Math.max(0, sizeBytes - freeBytes - counted),
      ...plain,
    },
    { kind: 'free', title: 'Free', bytes: freeBytes, ...plain },
  ];
}

export function fullPercent({ sizeBytes, freeBytes }: HeldDisk): number {
  return sizeBytes === 0 ? 0 : Math.round(((sizeBytes - freeBytes) / sizeBytes) * 100);
}
