import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { openApi, PRESENT_CLUSTER } from '../../api/api-store.ts';
import { serviceSpec } from '../../api/cluster-samples.ts';

it('a Docker client that removes a secret is told that the sidecars lose it', async () => {
  const { api } = await openApi(...PRESENT_CLUSTER);
  const file = await api.createFile({
    kind: 'secret',
    spec: { name: 'key', labels: {} },
    data: Uint8Array.of(1),
  });
  const { task, ...plain } = serviceSpec();
  const sidecars = { items: [{ name: 'proxy', container: task.container, limits: {} }] };
  const secrets = { items: [{ id: file.id, name: 'key', target: 'key', uid: '0', gid: '0', mode: 0o444 }] };
  const without: ServiceSpec = { ...plain, task: { ...task, sidecars } };
  const { service } = await api.createService({
    ...plain,
    task: { ...without.task, container: { ...task.container, secrets } },
  });
  const request = {
    reference: service.id,
    version: service.version,
    rollback: false,
    spec: without,
    writtenForm: '{}',
  };
  assert.match(
    (await api.updateService(request)).warnings.join(),
    /the sidecars of .* lose the files key too/,
  );
});
