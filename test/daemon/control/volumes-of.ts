import assert from 'node:assert/strict';
import {
  type CertificateControl,
  certificateControl,
} from '../../../daemon/certificates/certificate-control.ts';
import {
  type RepositoryControl,
  repositoryControl,
} from '../../../daemon/repositories/repository-control.ts';
import { type BackupControl, backupControl } from '../../../daemon/volumes/backup-control.ts';
import { type VolumeControl, volumeControl } from '../../../daemon/volumes/volume-control.ts';
import type { Store } from '../../../manager/store/store.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';

/** Returns the volumes of a manager without connections to nodes. */
export function volumesOf(store: Store): VolumeControl & BackupControl {
  const leading = () => assert.fail('no node is asked for a volume');
  const options = { store, leading, clock: systemClock, random: systemRandom, log: () => undefined };
  return { ...volumeControl(options), ...backupControl(options) };
}

export function certificatesOf(store: Store): CertificateControl {
  return certificateControl({ store, clock: systemClock, random: systemRandom, log: () => undefined });
}

export function repositoriesOf(store: Store): RepositoryControl {
  const leading = () => assert.fail('no leader looks at a repository');
  return repositoryControl({
    store,
    leading,
    clock: systemClock,
    random: systemRandom,
    log: () => undefined,
  });
}
