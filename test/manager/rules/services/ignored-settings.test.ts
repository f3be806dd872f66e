import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { openApi, PRESENT_CLUSTER } from '../../api/api-store.ts';
import { serviceSpec } from '../../api/cluster-samples.ts';

/** Returns the warnings of an update from one container to another. */
async function warningsOf(before: Partial<ContainerSpec>, after: Partial<ContainerSpec>, isDocker = false) {
  const { api } = await openApi(...PRESENT_CLUSTER);
  const plain = serviceSpec();
  const specWith = (fields: Partial<ContainerSpec>): ServiceSpec => ({
    ...plain,
    task: { ...plain.task, container: { ...plain.task.container, ...fields } },
  });
  const { service } = await api.createService(specWith(before));
  const request = { reference: service.id, version: service.version, rollback: false, spec: specWith(after) };
  const { warnings } = await api.updateService({ ...request, ...(isDocker ? { writtenForm: '{}' } : {}) });
  return warnings.join();
}

describe('an update warns', () => {
  it('that an existing volume ignores other options', async () => {
    const folder = { kind: 'volume', source: 'data', target: '/data', readOnly: false } as const;
    const on = (device: string, source = 'data') => ({
      mounts: [{ ...folder, source, driver: { options: { type: 'none', o: 'bind', device } } }],
    });
    const ignores = /volume data exists, it keeps its storage/;
    assert.match(await warningsOf({ mounts: [folder] }, on('/srv/a')), ignores);
    assert.match(await warningsOf(on('/srv/a'), on('/srv/b')), ignores);
    assert.doesNotMatch(await warningsOf(on('/srv/a'), { ...on('/srv/a'), user: '1' }), /keeps its storage/);
    assert.doesNotMatch(await warningsOf(on('/srv/a'), on('/srv/b', 'other')), /keeps its storage/);
  });

  it('if a Docker client drops the confinement of a service', async () => {
    const confined = { noNewPrivileges: true, apparmorProfile: 'strict' };
    assert.match(await warningsOf(confined, {}, true), /loses no-new-privileges and its AppArmor profile/);
    assert.doesNotMatch(await warningsOf(confined, { ...confined, user: '1' }, true), /loses/);
    assert.doesNotMatch(await warningsOf(confined, {}), /loses/);
  });
});
