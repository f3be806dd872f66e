import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { RegistryLogin } from '../../../../lib/domain/image.ts';
import type { Service } from '../../../../lib/domain/objects.ts';
import type { ReplicatedStore } from '../../../../manager/store/memory-store.ts';
import { controlMethods } from '../../../../proto/services.ts';
import { assertRefused, CLUSTER, openApi } from '../../api/api-store.ts';
import { service, serviceSpec } from '../../api/cluster-samples.ts';

const { createService, getService, listServices, updateService } = controlMethods;
const SECRET = 'open sesame';
const login = (changes: Partial<RegistryLogin> = {}): RegistryLogin => ({
  server: 'registry.example',
  username: 'bee',
  password: SECRET,
  identityToken: '',
  ...changes,
});
const loginOf = (store: ReplicatedStore, id: string) => store.view().services.get(id)?.registryLogin;
const updating = ({ id, spec }: Service, registryLogin?: RegistryLogin) => ({
  reference: id,
  version: 0,
  spec,
  rollback: false,
  ...(registryLogin === undefined ? {} : { registryLogin }),
});

describe('a registry login that is sent with a service', () => {
  it('is stored, and kept by updates without a login', async () => {
    const { api, store } = await openApi(...CLUSTER);
    const { service: made } = await api.createService(serviceSpec(), { registryLogin: login() });
    assert.deepEqual(loginOf(store, made.id), login());
    const spec = { ...made.spec, labels: { a: '1' } };
    await api.updateService({ ...updating(made), spec });
    assert.deepEqual(loginOf(store, made.id), login());
    await api.updateService({ reference: made.id, version: 0, rollback: true });
    assert.deepEqual(loginOf(store, made.id), login());
  });

  it('is not part of any response to users', async () => {
    const { api } = await openApi(...CLUSTER, service('other', {}, { registryLogin: login() }));
    const made = await api.createService(serviceSpec(), { registryLogin: login() });
    const { id } = made.service;
    const changed = { ...made.service.spec, labels: { a: '1' } };
    const answers = [
      made,
      await api.updateService({
        ...updating(made.service, login({ password: `${SECRET}2` })),
        spec: changed,
      }),
      await api.updateService({ reference: id, version: 0, rollback: true }),
      await api.updateService(updating(await api.getService({ reference: id }))),
      await api.getService({ reference: id }),
      await api.getService({ reference: 'other' }),
      await api.listServices(),
      await api.listTasks({ serviceReferences: [], nodeReferences: [], desiredRunning: false }),
      await api.getCluster(),
    ];
    for (const answer of answers) assert.doesNotMatch(JSON.stringify(answer), new RegExp(SECRET));
    const wire = listServices.response.encode(await api.listServices());
    assert.equal(Buffer.from(wire).includes(SECRET), false);
  });

  it('replaces the login of all services with the same user, registry and image', async () => {
    const other = (id: string, changes: Partial<RegistryLogin>) =>
      service(id, {}, { registryLogin: login({ password: 'old', ...changes }) });
    const { api, store } = await openApi(
      ...CLUSTER,
      other('same', {}),
      other('server', { server: 'elsewhere.example' }),
      other('user', { username: 'wasp' }),
      service('none'),
    );
    const { service: made } = await api.createService(serviceSpec(), { registryLogin: login() });
    assert.equal(loginOf(store, 'same')?.password, SECRET);
    assert.equal(loginOf(store, 'server')?.password, 'old');
    assert.equal(loginOf(store, 'user')?.password, 'old');
    assert.equal(loginOf(store, 'none'), undefined);
    const next = login({ password: 'new' });
    await api.updateService(updating(made, next));
    assert.equal(loginOf(store, made.id)?.password, 'new');
    assert.equal(loginOf(store, 'same')?.password, 'new');
  });

  it('leaves the login of services with other images, and names those that have the previous password', async () => {
    const other = (id: string, image: string, password: string) => {
      const { task } = serviceSpec();
      const spec = { task: { ...task, container: { ...task.container, image } } };
      return service(id, spec, { registryLogin: login({ password }) });
    };
    const { api, store } = await openApi(
      ...CLUSTER,
      other('tag', 'web:2', 'old'),
      other('shared', 'shop:1', 'old'),
      other('project', 'blog:1', 'own'),
    );
    const { service: made } = await api.createService(serviceSpec(), {
      registryLogin: login({ password: 'old' }),
    });
    const { warnings } = await api.updateService(updating(made, login()));
    const passwords = ['tag', 'shared', 'project'].map((id) => loginOf(store, id)?.password);
    assert.deepEqual(passwords, [SECRET, 'old', 'own']);
    assert.match(warnings.join(), /keep the previous registry password \(shared\)/);
  });

  it('is replaced in more services than fit in one log entry', async () => {
    const big = { ...serviceSpec(), labels: { text: 'x'.repeat(100_000) } };
    const others = Array.from({ length: 20 }, (_, at) =>
      service(`s${at}`, { labels: big.labels }, { registryLogin: login({ password: 'old' }) }),
    );
    const { api, store } = await openApi(...CLUSTER, ...others.slice(0, 5));
    for (const at of [5, 10, 15])
      await store.update(() => others.slice(at, at + 5).map((object) => ({ kind: 'put', object })));
    await api.createService(serviceSpec(), { registryLogin: login() });
    for (const { id } of others) assert.equal(loginOf(store, id)?.password, SECRET);
  });

  it('changes nothing if it is already stored', async () => {
    const { api, store } = await openApi(...CLUSTER);
    const { service: made } = await api.createService(serviceSpec(), { registryLogin: login() });
    const { index } = store.view();
    await api.updateService(updating(made, login()));
    assert.equal(store.view().index, index);
  });

  it('is refused without a registry or password, or if it is too long', async () => {
    const { api, store } = await openApi(...CLUSTER);
    const rows: readonly (readonly [Partial<RegistryLogin>, RegExp])[] = [
      [{ server: '' }, /no server address/],
      [{ password: '' }, /neither a password nor a token/],
      [{ password: 'x'.repeat(20_000) }, /a secret of more than 16384/],
      [{ username: 'x'.repeat(2_000) }, /a name of more than 1024/],
    ];
    for (const [changes, reason] of rows) {
      const create = () => api.createService(serviceSpec(), { registryLogin: login(changes) });
      await assertRefused(store, create, 'INVALID_ARGUMENT', reason);
    }
  });

  it('is encoded and decoded without a change, like the state of image tracking', () => {
    const tracking = { lookedAtMs: 5, digest: 'sha256:ab', error: 'away' };
    const stored = service('web', {}, { registryLogin: login(), imageTracking: tracking });
    const back = getService.response.decode(getService.response.encode(stored));
    assert.deepEqual(back.registryLogin, login());
    assert.deepEqual(back.imageTracking, tracking);
    const create = { spec: serviceSpec(), registryLogin: login(), noResolveImage: true };
    const asked = createService.request.decode(createService.request.encode(create));
    assert.deepEqual(asked.registryLogin, login());
    assert.equal(asked.noResolveImage, true);
    const update = updating(stored, login());
    const changed = updateService.request.decode(updateService.request.encode(update));
    assert.deepEqual(changed.registryLogin, login());
  });
});
