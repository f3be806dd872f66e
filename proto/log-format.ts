import type { StoreObjectKind } from '../lib/domain/objects.ts';

/**
 * The newest format of log entries, snapshots and backups that this version reads: docs/upgrades.md lists them all.
 * Increase it for every change that earlier versions cannot read; such data is written only once all managers can read
 * it.
 */
export const LOG_FORMAT = 9;

/**
 * The second release's format. It added task edits, four kinds of objects, and fields of services, nodes and the
 * cluster. The first release had no format number, which counts as 0.
 */
export const SECOND_FORMAT = 6;

const SECOND_KINDS: readonly StoreObjectKind[] = ['revision', 'secret', 'config', 'stack'];
const THIRD_KINDS: readonly StoreObjectKind[] = ['volume', 'backup', 'certificate', 'repository'];

/** The format that added volumes tracked by the managers, their backups, and web routes with certificates. */
export const THIRD_FORMAT = 7;

/** The format that added the identities of volumes. */
export const FOURTH_FORMAT = 8;

/** The format that added deploys and the platforms of images. */
export const FIFTH_FORMAT = 9;

export function formatOfKind(kind: StoreObjectKind): number {
  if (kind === 'deploy' || kind === 'owner') return FIFTH_FORMAT;
  if (kind === 'alert') return FOURTH_FORMAT;
  if (THIRD_KINDS.includes(kind)) return THIRD_FORMAT;
  return SECOND_KINDS.includes(kind) ? SECOND_FORMAT : 0;
}
