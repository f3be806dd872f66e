import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { mapContainers } from '../../../lib/services/sidecars.ts';
import { requireUsableImage } from '../../../manager/access/core/images.ts';
import { createTask } from '../../../manager/orchestrator/slots.ts';
import type { Caller } from '../../../proto/messages.ts';
import { ADMINISTRATOR, callBy } from '../../samples/call.ts';
import { counter, nodeImage } from '../api/cluster-samples.ts';
import { BLOG_DEPLOYER, openOwnedSwarm } from './owned-swarm.ts';

const REPOSITORY = 'registry.test/private';
const IMAGE = `${REPOSITORY}:1`;
const PULLED = {
  ...nodeImage(`sha256:${'7'.repeat(64)}`, IMAGE),
  localReferences: [],
  digests: [`${REPOSITORY}@sha256:${'8'.repeat(64)}`],
};
const PRIVATE = { ...PULLED, privateRepositories: { items: [REPOSITORY] } };

async function withEarlyService(creator = BLOG_DEPLOYER) {
  const swarm = await openOwnedSwarm();
  const { store, control, must } = swarm;
  await must(creator, `service create -d --label com.docker.stack.namespace=blog --name blog_early ${IMAGE}`);
  const service = (name = 'blog_early') => store.view().servicesBy.named(name)[0] ?? assert.fail(name);
  const newTask = () =>
    createTask(
      { service: service(), slot: 1, nodeId: 'm1', desiredState: 'RUNNING', message: '' },
      { nowMs: 1, newId: counter('t') },
    );
  const use = () => requireUsableImage(store.view(), BLOG_DEPLOYER, IMAGE);
  return {
    ...swarm,
    service,
    newTask,
    logIn(caller: Caller, reference: string, password: string) {
      const registryLogin = { server: 'registry.test', username: 'u', password, identityToken: '' };
      const { spec } = service(reference);
      return control.updateService(
        { reference, version: 0, rollback: false, spec, registryLogin },
        callBy(caller),
      );
    },
    assertClosed() {
      assert.throws(use, /another stack/);
      assert.deepEqual(newTask().unprovenImages, { items: [REPOSITORY] });
    },
    assertOpen() {
      use();
      assert.equal(newTask().unprovenImages, undefined);
    },
  };
}

describe('a service that names a private image before any node has it', () => {
  it('gives no access, also after an update and its rollback', async () => {
    const { report, must, image, assertClosed } = await withEarlyService();
    await report({ images: [PRIVATE] });
    assertClosed();
    await must(BLOG_DEPLOYER, `service update -d --image ${image} blog_early`);
    await must(BLOG_DEPLOYER, 'service rollback -d --to 1 blog_early');
    assertClosed();
  });

  it('gives none after it was removed and has returned', async () => {
    const { report, admin, must, store, deploy, assertClosed } = await withEarlyService();
    await deploy(BLOG_DEPLOYER, 'blog', `services: {early: {image: "${IMAGE}", environment: [A=b]}}`);
    await store.update(({ deploys }) =>
      [...deploys.values()].map((one) => ({ kind: 'put', object: { ...one, state: 'succeeded' } })),
    );
    await must(BLOG_DEPLOYER, 'service rm blog_early');
    assert.deepEqual(store.view().servicesBy.named('blog_early'), []);
    await report({ images: [PRIVATE] });
    await admin('stack rollback --detach blog');
    assertClosed();
  });

  it('gets access with the right login', async () => {
    const { report, logIn, assertClosed, assertOpen } = await withEarlyService();
    await report({ images: [PRIVATE] });
    await logIn(BLOG_DEPLOYER, 'blog_early', 'wrong');
    assertClosed();
    await logIn(BLOG_DEPLOYER, 'blog_early', 'right');
    assertOpen();
  });

  it('does not get the new password of others by guessing their user', async () => {
    const { admin, logIn, service } = await withEarlyService();
    await logIn(BLOG_DEPLOYER, 'blog_early', 'wrong');
    await admin(`service update -d --image ${IMAGE} shop_web`);
    await logIn(ADMINISTRATOR, 'shop_web', 'right');
    assert.equal(service().registryLogin?.password, 'wrong');
  });

  it('gets access once the registry has let a task run', async () => {
    const { report, store, newTask, assertOpen } = await withEarlyService();
    await store.update(() => [{ kind: 'put', object: { ...newTask(), runningSinceMs: 1 } }]);
    await report({ images: [PRIVATE] });
    assertOpen();
  });

  it('gets access with a share', async () => {
    const { report, admin, assertOpen } = await withEarlyService();
    await admin(`share add image ${REPOSITORY} --stack blog`);
    await report({ images: [PRIVATE] });
    assertOpen();
  });

  it('needs no registry for an image that arrives open to all', async () => {
    for (const image of [PULLED, nodeImage(PULLED.imageId, IMAGE)]) {
      const { report, assertOpen } = await withEarlyService();
      await report({ images: [image] });
      assertOpen();
    }
  });

  it('has access if an admin has created it', async () => {
    const { report, must, assertOpen } = await withEarlyService(ADMINISTRATOR);
    await must(BLOG_DEPLOYER, 'service update -d --env-add A=b blog_early');
    await report({ images: [PRIVATE] });
    assertOpen();
  });
});

describe('a removed service with a private image', () => {
  async function withRemoved(password: string) {
    const swarm = await withEarlyService();
    const { report, must, store, control, service } = swarm;
    const { spec } = service();
    await must(BLOG_DEPLOYER, 'service rm blog_early');
    const registryLogin = { server: 'registry.test', username: 'u', password, identityToken: '' };
    await control.createService({ spec, registryLogin }, callBy(BLOG_DEPLOYER));
    await store.update(({ deploys }) =>
      [...deploys.values()].map((one) => ({ kind: 'put', object: { ...one, state: 'succeeded' } })),
    );
    await must(BLOG_DEPLOYER, 'service rm blog_early');
    await report({ images: [PRIVATE] });
    return { ...swarm, spec, registryLogin };
  }

  it('returns by the rollback of its deployer, and shows its login to the registry again', async () => {
    const { must, service, assertClosed } = await withRemoved('right');
    await must(BLOG_DEPLOYER, 'stack rollback --detach blog');
    assert.equal(service().registryLogin?.password, 'right');
    assertClosed();
  });

  it('can be created again with its login while the registry is silent, and only then', async () => {
    const { registry, control, report, spec, registryLogin, assertOpen } = await withRemoved('right');
    await report({ images: [{ ...PRIVATE, digests: [`${REPOSITORY}@sha256:${'d'.repeat(64)}`] }] });
    const create = (image: string, password: string, failure = {}) => {
      registry.resolve = async (reference) => ({ kind: 'failed', reference, reason: 'no', ...failure });
      const task = mapContainers(spec.task, (container) => ({ ...container, image }));
      return control.createService(
        { spec: { ...spec, task }, registryLogin: { ...registryLogin, password } },
        callBy(BLOG_DEPLOYER),
      );
    };
    await assert.rejects(create(IMAGE, 'wrong'), /another stack/);
    await assert.rejects(create(`${REPOSITORY}:2`, 'right'), /another stack/);
    await assert.rejects(create(IMAGE, 'right', { isLoginRefused: true }), /refused the login/);
    await create(IMAGE, 'right');
    assertOpen();
  });

  it('does not return if it never had access, and the refusal names the login', async () => {
    const { must } = await withRemoved('wrong');
    await assert.rejects(must(BLOG_DEPLOYER, 'stack rollback --detach blog'), /--with-registry-auth/);
  });
});
