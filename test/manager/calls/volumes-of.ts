import assert from 'node:assert/strict';
import { accountControl } from '../../../manager/access/account-control.ts';
import { addressControl } from '../../../manager/operations/addresses/address-control.ts';
import { alertControl } from '../../../manager/operations/alerts/alert-control.ts';
import {
  type CertificateControl,
  certificateControl,
} from '../../../manager/operations/certificates/certificate-control.ts';
import {
  type RepositoryControl,
  repositoryControl,
} from '../../../manager/operations/repositories/repository-control.ts';
import { type VolumeCalls, volumeCalls } from '../../../manager/operations/volumes/volume-calls.ts';
import type { Store } from '../../../manager/store/store.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';

/** Returns the volumes of a manager without connections to nodes. */
export function volumesOf(store: Store): VolumeCalls {
  const leading = () => assert.fail('no node is asked for a volume');
  const options = { store, leading, clock: systemClock, random: systemRandom, log: () => undefined };
  return volumeCalls(options);
}

export function certificatesOf(store: Store): CertificateControl {
  return certificateControl({ store, clock: systemClock, random: systemRandom, log: () => undefined });
}

export function repositoriesOf(): RepositoryControl {
  const leading = () => assert.fail('no leader looks at a repository');
  return repositoryControl({
    leading,
    clock: systemClock,
    random: systemRandom,
    log: () => undefined,
  });
}

export function accountsOf(store: Store) {
  return accountControl({ store, nowMs: Date.now, random: systemRandom, log: () => undefined });
}

export function alertsOf(store: Store) {
  const send = () => assert.fail('no message is sent');
  return alertControl({ store, send, clock: systemClock, random: systemRandom, log: () => undefined });
}

export function addressesOf(store: Store) {
  const unused = () => assert.fail('no node or provider is asked');
  return addressControl({ store, clock: systemClock, leading: unused, runProvider: unused });
}
