import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { decideStacks } from '../../../../manager/orchestrator/stacks.ts';
import type { CreateFileRequest, DeployStackRequest } from '../../../../proto/messages.ts';
import { assertRefused, completeUpdates, openApi, PRESENT_CLUSTER } from '../../api/api-store.ts';
import { counter, NOW_MS, serviceSpec } from '../../api/cluster-samples.ts';

function secret(name: string, content: string): CreateFileRequest {
  return { kind: 'secret', spec: { name, labels: {} }, data: Buffer.from(content) };
}

function withSecret(name: string, ...secrets: readonly string[]): ServiceSpec {
  const spec = serviceSpec({ name });
  const items = secrets.map((each) => ({ name: each, target: each, uid: '0', gid: '0', mode: 0o444 }));
  return { ...spec, task: { ...spec.task, container: { ...spec.task.container, secrets: { items } } } };
}

function shop(
  services: readonly ServiceSpec[],
  files: readonly CreateFileRequest[],
  prune = false,
): DeployStackRequest {
  return {
    ...{ name: 'shop', services: services.map((spec) => ({ spec })), networks: [], externalNetworks: [] },
    ...{ files, prune, resolveImage: 'never' },
  };
}

async function openShop() {
  const { api, store } = await openApi(...PRESENT_CLUSTER);
  const deploy = async (request: DeployStackRequest) => {
    const { parts } = await api.deployStack(request, new Map(), 'm1');
    return parts.map(({ kind, name, outcome }) => `${kind} ${name} ${outcome}`);
  };
  return { api, store, deploy };
}

describe('the secrets and configs of a stack', () => {
  it('are created in the same transaction as the services, and do not change in the next deployment', async () => {
    const { store, deploy } = await openShop();
    const { index } = store.view();
    const request = shop([withSecret('shop_web', 'shop_key')], [secret('shop_key', 'sesame')]);
    assert.deepEqual(await deploy(request), ['secret shop_key created', 'service shop_web created']);
    assert.equal(store.view().index, index + 1);
    assert.deepEqual(await deploy(request), ['secret shop_key unchanged', 'service shop_web unchanged']);
  });

  it('get a new version for new content, which only updates the services that use it', async () => {
    const { store, deploy } = await openShop();
    const services = [withSecret('shop_web', 'shop_key'), withSecret('shop_api', 'shop_own')];
    const files = (key: string) => [secret('shop_key', key), secret('shop_own', 'mine')];
    await deploy(shop(services, files('sesame')));
    const { index } = store.view();
    assert.deepEqual(await deploy(shop(services, files('other'))), [
      'secret shop_key updated',
      'secret shop_own unchanged',
      'service shop_web updated',
      'service shop_api unchanged',
    ]);
    assert.equal(store.view().index, index + 1);
    const web = [...store.view().services.values()].find(({ spec }) => spec.name === 'shop_web');
    assert.equal(web?.spec.task.container.secrets?.items[0]?.version, 2);
    assert.deepEqual(
      (await deploy(shop(services, files('other')))).filter((part) => !/unchanged$/.test(part)),
      [],
    );
  });

  it('are not updated if another part of the deployment is refused', async () => {
    const { api, store, deploy } = await openShop();
    await deploy(shop([withSecret('shop_web', 'shop_key')], [secret('shop_key', 'sesame')]));
    const wrong = shop([withSecret('shop_web', 'shop_key', 'nobody')], [secret('shop_key', 'other')]);
    await assertRefused(
      store,
      () => api.deployStack(wrong, new Map(), 'm1'),
      'NOT_FOUND',
      /No such secret: nobody/,
    );
  });

  it('are removed with prune when no rollback needs them', async () => {
    const { deploy } = await openShop();
    const key = secret('shop_key', 'sesame');
    await deploy(shop([withSecret('shop_web', 'shop_key')], [key]));
    const without = [withSecret('shop_web')];
    assert.deepEqual(await deploy(shop(without, [])), ['service shop_web updated', 'secret shop_key left']);
    assert.deepEqual(await deploy(shop(without, [], true)), [
      'service shop_web unchanged',
      'secret shop_key left',
    ]);
    await deploy(shop(without, [secret('shop_unused', 'mine')]));
    assert.deepEqual(await deploy(shop([], [], true)), [
      'service shop_web removed',
      'secret shop_key left',
      'secret shop_unused removed',
    ]);
  });

  for (const kind of ['service', 'secret']) {
    it(`stay if the stack gets a ${kind} from another client during its removal`, async () => {
      const { api, store, deploy } = await openShop();
      await deploy(shop([withSecret('shop_web', 'shop_key')], [secret('shop_key', 'sesame')]));
      await api.removeStack({ reference: 'shop' });
      const labels = { [STACK_LABEL]: 'shop' };
      if (kind === 'service') await api.createService({ ...withSecret('shop_web'), labels });
      else await api.createFile({ ...secret('', 'precious'), spec: { name: 'shop_later', labels } });
      const count = store.view().secrets.size;
      await store.update((view) => decideStacks(view, { nowMs: NOW_MS, newId: counter('new') }).changes);
      assert.equal(store.view().secrets.size, count);
      assert.deepEqual(
        [...store.view().stacks.values()].map(({ removing }) => removing),
        [false],
      );
    });
  }

  it('are removed with the stack although a controller has written them since', async () => {
    const { api, store, deploy } = await openShop();
    await deploy(shop([], [secret('shop_key', 'sesame')]));
    await api.removeStack({ reference: 'shop' });
    const [file = assert.fail()] = store.view().secrets.values();
    const object = { ...file, version: store.view().index + 1, createdAtMs: file.createdAtMs - 1_000 };
    const view = Object.create(store.view(), { secrets: { value: new Map([[file.id, object]]) } });
    const { changes } = decideStacks(view, { nowMs: NOW_MS, newId: counter('new') });
    assert.deepEqual(
      changes.map(({ kind }) => kind),
      ['remove', 'remove'],
    );
  });

  it('are removed with the stack, which waits for those that other services use', async () => {
    const { api, store, deploy } = await openShop();
    const files = [secret('shop_key', 'sesame'), secret('shop_own', 'mine')];
    await deploy(shop([withSecret('shop_web', 'shop_key')], files));
    const { service } = await api.createService(withSecret('other', 'shop_key'));
    await api.removeStack({ reference: 'shop' });
    const decide = () =>
      store.update((view) => decideStacks(view, { nowMs: NOW_MS, newId: counter('new') }).changes);
    await decide();
    assert.deepEqual(
      [...store.view().secrets.values()].map(({ spec }) => spec.name),
      ['shop_key'],
    );
    assert.match(
      (await api.listStacks()).stacks[0]?.waitsFor ?? '',
      /secret "shop_key" is in use by service "other"/,
    );
    // An earlier specification with the secret does not prevent its removal.
    await api.updateService({
      ...service,
      reference: service.id,
      spec: withSecret('other'),
      rollback: false,
    });
    await completeUpdates(store);
    await decide();
    await decide();
    assert.deepEqual([store.view().secrets.size, store.view().stacks.size], [0, 0]);
  });
});
