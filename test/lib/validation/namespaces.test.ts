import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ContainerSpec } from '../../../lib/domain/container-spec.ts';
import { blankTaskSpec } from '../../../lib/services/blank-service.ts';
import { validateContainerSpec } from '../../../lib/validation/container-spec.ts';
import { joinedReference } from '../../../lib/validation/namespaces.ts';
import { refusal } from '../../harness/refusal.ts';

const { container } = blankTaskSpec('web:1');

function check(changes: Partial<ContainerSpec>, isStandalone: boolean): void {
  validateContainerSpec('service "web"', { ...container, ...changes }, { isStandalone });
}

const ACCEPTED: readonly Partial<ContainerSpec>[] = [
  { pidMode: 'host' },
  ...['private', 'shareable', 'none', 'host'].map((ipcMode) => ({ ipcMode })),
  { utsMode: 'host' },
  { usernsMode: 'host', privileged: true, pidMode: 'host' },
  { usernsMode: 'private', hostname: 'web', sysctls: { 'kernel.msgmax': '1' } },
  { ipcMode: 'host', sysctls: { 'net.core.somaxconn': '1' } },
];

const REFUSED: readonly (readonly [changes: Partial<ContainerSpec>, reason: RegExp])[] = [
  [{ pidMode: 'private' }, /pid must be host.*not "private"/],
  [{ pidMode: '' }, /pid must be host/],
  [{ ipcMode: 'shared' }, /ipc must be private, shareable, none/],
  [{ utsMode: 'container:a' }, /uts must be host, not "container:a"/],
  [{ usernsMode: 'keep-id' }, /userns must be host or private/],
  [
    { utsMode: 'host', hostname: 'web' },
    /uts host and hostname conflict: the container uses the host name of/,
  ],
  [{ usernsMode: 'private', privileged: true }, /userns private and privileged conflict/],
  [{ usernsMode: 'private', pidMode: 'host' }, /userns private and pid host conflict/],
  [{ usernsMode: 'private', ipcMode: 'host' }, /userns private and ipc host conflict/],
  [
    { ipcMode: 'host', sysctls: { 'fs.mqueue.msg_max': '1' } },
    /sysctl fs\.mqueue\.msg_max is not allowed with ipc host: it would/,
  ],
];

describe('the namespaces of a specification', () => {
  it('are accepted in valid combinations', () => {
    for (const changes of ACCEPTED) for (const single of [true, false]) check(changes, single);
  });

  for (const [changes, reason] of REFUSED) {
    it(`are refused: ${JSON.stringify(changes)}`, () => {
      for (const single of [true, false]) {
        assert.throws(() => check(changes, single), refusal('INVALID_ARGUMENT', reason));
      }
    });
  }

  it('can only be those of another container for a container without a service', () => {
    for (const changes of [{ pidMode: 'container:a' }, { ipcMode: 'container:a' }]) {
      check(changes, true);
      assert.throws(
        () => check(changes, false),
        /cannot be used with services: the other container is only on one node/,
      );
    }
    assert.throws(() => check({ pidMode: 'container:' }, true), /pid must be host or container:NAME/);
  });

  it('refer to the other container after a colon', () => {
    assert.equal(joinedReference('container:a:b'), 'a:b');
    for (const mode of ['host', 'containers:a', undefined]) assert.equal(joinedReference(mode), undefined);
  });
});
