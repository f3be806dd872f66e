import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { Engine, SwarmLink } from '../../../agent/engine.ts';
import { volumeHandlers } from '../../../agent/handlers/volume-handlers.ts';
import { createVolumeClaims, type VolumeBrokerSession } from '../../../agent/volumes/volume-claims.ts';
import { isDangling } from '../../../docker-api/endpoints/volume-routes.ts';
import { SNAPSHOT_LABEL } from '../../../lib/text/labels.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import { openVolumes, user, wanted } from './volume-place.ts';

/** Opens a node with the volume `unused`, whose leader says that a service mounts `data`. */
async function openNode(test: TestContext) {
  const { store: volumes } = await openVolumes(test);
  const create = (name: string, labels = {}) => volumes.create({ name, driver: '', labels });
  await create('unused');
  const volumeClaims = createVolumeClaims({
    volumes,
    described: async () => undefined,
    clock: systemClock,
    log: () => undefined,
  });
  const findVolumeServices = async ({ names }: { readonly names: readonly string[] }) => ({
    volumes: names.flatMap((name) => (name === 'data' ? { name, services: ['db'] } : [])),
  });
  const disconnect = volumeClaims.open({ calls: { findVolumeServices } } as unknown as VolumeBrokerSession);
  const handlers = volumeHandlers(
    { volumes } as Engine,
    { active: () => ({ agent: { volumeClaims } }) } as SwarmLink,
  );
  const dangling = async () =>
    (await handlers.listVolumes({})).volumes.filter(isDangling).map(({ name }) => name);
  return { volumes, create, disconnect, handlers, dangling };
}

describe('the dangling volumes', () => {
  it('lack that of a task that ends while the leader is asked', async (test) => {
    const { volumes, dangling } = await openNode(test);
    await volumes.hold(user('old'), [wanted('data', { copiesImage: false })], []);
    const listing = dangling();
    volumes.release('old');
    assert.deepEqual(await listing, ['unused']);
  });

  it('are those that a prune removes', async (test) => {
    const { volumes, create, handlers, dangling } = await openNode(test);
    for (const name of ['data', 'data_moved_20270101-000000', 'data_former_20270101-000000', 'busy'])
      await create(name);
    await create('data_monday', { [SNAPSHOT_LABEL]: 'data' });
    volumes.lock('busy', 'is being copied');
    assert.deepEqual(await dangling(), ['unused']);
    assert.deepEqual((await handlers.pruneVolumes({ all: true, labels: [] })).deleted, ['unused']);
  });

  it('lack all that a service may mount while there is no leader', async (test) => {
    const { create, disconnect, dangling } = await openNode(test);
    await create('data');
    disconnect();
    assert.deepEqual(await dangling(), []);
  });
});
