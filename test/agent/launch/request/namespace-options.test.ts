import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  type ContainerDefaults,
  confinementOf,
  NO_DEFAULTS,
  namespaceOptions,
} from '../../../../agent/launch/request/node-options.ts';
import { blankTaskSpec } from '../../../../lib/services/blank-service.ts';

const { container } = blankTaskSpec('web:1');
const range = [{ inside: 0, outside: 100_000, count: 65_536 }];
const idMap = { users: range, groups: range };
const strict: ContainerDefaults = {
  noNewPrivileges: true,
  seccompProfile: '{}',
  idMap,
  privateIdMap: idMap,
};

describe('the container defaults of a node', () => {
  it('apply only to options that the container does not set', () => {
    assert.deepEqual(confinementOf(container, strict), { seccompProfile: '{}', noNewPrivileges: true });
    assert.deepEqual(confinementOf(container, NO_DEFAULTS), { noNewPrivileges: false });
    const own = { ...container, noNewPrivileges: false, seccompProfile: 'unconfined' };
    assert.deepEqual(confinementOf(own, strict), { seccompProfile: 'unconfined', noNewPrivileges: false });
    assert.equal(confinementOf({ ...container, noNewPrivileges: true }, NO_DEFAULTS).noNewPrivileges, true);
  });

  it('do not include the seccomp profile for a privileged container', () => {
    const privileged = { ...container, privileged: true };
    assert.deepEqual(confinementOf(privileged, strict), { noNewPrivileges: true });
    assert.equal(
      confinementOf({ ...privileged, seccompProfile: '{"a":1}' }, strict).seccompProfile,
      '{"a":1}',
    );
  });

  it('map users, unless the container refuses, or if it requests that', () => {
    const mapOf = (usernsMode: string | undefined, defaults: ContainerDefaults) =>
      namespaceOptions({ ...container, ...(usernsMode === undefined ? {} : { usernsMode }) }, defaults).idMap;
    assert.deepEqual(mapOf(undefined, strict), idMap);
    assert.equal(mapOf('host', strict), undefined);
    assert.equal(mapOf(undefined, { ...NO_DEFAULTS, privateIdMap: idMap }), undefined);
    assert.deepEqual(mapOf('private', { ...NO_DEFAULTS, privateIdMap: idMap }), idMap);
    assert.throws(() => mapOf('private', NO_DEFAULTS), {
      code: 'FAILED_PRECONDITION',
      help: /\/etc\/subuid/,
    });
  });

  it('do not change requested namespaces', () => {
    const modes = { pidMode: 'host', ipcMode: 'container:abc', utsMode: 'host' };
    assert.deepEqual(namespaceOptions({ ...container, ...modes }, NO_DEFAULTS), {
      pidNamespace: { kind: 'host' },
      ipcNamespace: { kind: 'container', id: 'abc' },
      ipcSharing: 'private',
      utsNamespace: { kind: 'host' },
    });
    for (const mode of ['private', 'shareable', 'none'] as const) {
      const { ipcNamespace, ipcSharing } = namespaceOptions({ ...container, ipcMode: mode }, NO_DEFAULTS);
      assert.deepEqual([ipcNamespace, ipcSharing], [{ kind: 'own' }, mode]);
    }
  });
});
