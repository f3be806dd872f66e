// Chooses between a volume's own backups and those of the swarm, by what the storages list.

import { addressBelow } from '../../../lib/backups/destination.ts';
import { splitVolume } from '../../../lib/backups/volume-reference.ts';
import { describeError, hasCode } from '../../../lib/errors.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import type { RestoreBackupRequest, StoredBackup } from '../../../proto/backup-messages.ts';
import { lastGoodOf, recoveryOf } from '../../rules/swarm/recovery.ts';
import { backupsOf } from '../../rules/volumes/backup-access.ts';
import { holdersOf } from '../../rules/volumes/volume-places.ts';
import type { StoreView } from '../../store/store.ts';

type Listed = Pick<StoredBackup, 'id' | 'createdAtMs' | 'origin' | 'isEmpty'> & { readonly to: string };

interface Choice {
  readonly request: RestoreBackupRequest;
  readonly warnings: readonly string[];
}

function placesInSwarm(view: StoreView, volume: string): readonly string[] {
  const [holder, ...others] = view.volumes.get(volume)?.nodeId ? [] : holdersOf(view, volume);
  const path = holder !== undefined && others.length === 0 ? `_swarm/nodes/${holder.id}` : '_swarm/volumes';
  return recoveryOf(view)
    .backups.filter(({ spec }) => ownEntry(spec.volumes, splitVolume(volume).name) !== 'exclude')
    .map(({ spec }) => addressBelow(spec.to, path));
}

function bestFirst(left: Listed, right: Listed): number {
  return (
    Number(left.origin === 'earlier') - Number(right.origin === 'earlier') ||
    right.createdAtMs - left.createdAtMs
  );
}

/** The credentials of a request are meant for the volume's own storage. */
function requestFor(request: RestoreBackupRequest, volume: string, to: string): RestoreBackupRequest {
  return { ...request, backup: { volume, to }, secret: '', environment: {} };
}

/** Unless the user has chosen, points the request to a backup of the swarm that is newer than the volume's own. */
export async function chooseNewest(
  view: StoreView,
  request: RestoreBackupRequest,
  list: (request: RestoreBackupRequest) => Promise<readonly StoredBackup[]>,
): Promise<Choice> {
  const { volume = '', to: from = '' } = request.backup ?? {};
  const own = from === '' && request.id === '' && !request.verify ? backupsOf(view, volume, '') : [];
  const warnings: string[] = [];
  const ofSwarm: Listed[] = [];
  for (const to of own.length === 0 ? [] : placesInSwarm(view, volume)) {
    try {
      for (const backup of await list(requestFor(request, volume, to))) ofSwarm.push({ ...backup, to });
    } catch (thrown) {
      if (!hasCode(thrown, 'NOT_FOUND'))
        warnings.push(`${to} may have a newer backup, but cannot be read: ${describeError(thrown)}`);
    }
  }
  if (ofSwarm.length === 0) return { request, warnings };
  // A storage that cannot be read must not let older data pass for the newest.
  const listed = await list(request).catch(() =>
    own
      .flatMap((backup) => lastGoodOf(backup) ?? [])
      .map(({ startedAtMs }) => ({ id: '', createdAtMs: startedAtMs })),
  );
  const [best] = [...listed.map((backup): Listed => ({ ...backup, to: '' })), ...ofSwarm]
    .filter(({ isEmpty }) => isEmpty !== true)
    .sort(bestFirst);
  if (!best?.to) return { request, warnings };
  const whose = best.origin === 'earlier' ? `an earlier volume ${volume}` : `volume ${volume}`;
  return {
    request: { ...requestFor(request, volume, best.to), id: best.id },
    warnings: [...warnings, `the newest backup of ${whose} is that of the swarm, in ${best.to}`],
  };
}
