import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, it, type TestContext } from 'node:test';
import { createImagePuller } from '../../../../agent/images/pull/create-image-puller.ts';
import { type FaultProxy, startFaultProxy } from '../../../registry/fault-proxy.ts';
import {
  PASSWORD,
  reasonToSkip,
  startRegistry,
  type TestRegistry,
  USERNAME,
} from '../../../registry/programs.ts';
import { countingRandom, createQuickClock, forever, quickClient } from '../../../registry/quick-client.ts';
import { fill, makeImage } from '../../../registry/sample-image.ts';
import { newStore, reasonToSkip as whyNoStore } from '../store/workspace.ts';

describe('the private repositories of a pulled image', { skip: reasonToSkip() || whyNoStore() }, () => {
  const sample = makeImage([1000]);
  let registries: readonly [TestRegistry, TestRegistry];
  let open: FaultProxy;
  let closed: FaultProxy;

  before(async () => {
    registries = [await startRegistry(), await startRegistry('password')];
    await fill(`${registries[0].host}/base:1`, [sample]);
    await fill(`${registries[1].host}/base:1`, [sample], `${USERNAME}:${PASSWORD}`);
    open = await startFaultProxy(registries[0].host);
    closed = await startFaultProxy(registries[1].host);
  });
  beforeEach(() => {
    open.reset();
    closed.reset();
  });
  after(async () => {
    for (const server of [open, closed, ...registries]) await server?.close();
  });

  async function newPull(test: TestContext) {
    const clock = createQuickClock();
    const client = quickClient({}, clock, 10_000);
    test.after(() => client.close());
    const { store: exchange } = await newStore(test);
    const machine = { os: 'linux', architecture: 'amd64', variant: '' };
    const puller = createImagePuller({ client, exchange, clock, random: countingRandom, machine });
    return async ({ host }: FaultProxy, version = ':1') => {
      const login = { server: host, username: USERNAME, password: PASSWORD, identityToken: '' };
      const { image } = await puller.pull(
        { reference: `${host}/base${version}`, login, platform: null },
        { onProgress: () => undefined, signal: forever() },
      );
      return image.privateRepositories ?? [];
    };
  }

  function failProbes(proxy: FaultProxy, status: number): void {
    proxy.decide = ({ method, headers }) =>
      method === 'HEAD' && headers.authorization === undefined
        ? { kind: 'answer', status }
        : { kind: 'none' };
  }

  for (const status of [429, 503]) {
    it(`stay as they were if the registry answers ${status}`, async (test) => {
      const pull = await newPull(test);
      await pull(open);
      failProbes(open, status);
      assert.deepEqual(await pull(open, `@${sample.digest}`), []);
      await pull(closed);
      failProbes(closed, status);
      assert.deepEqual(await pull(closed), [`${closed.host}/base`]);
    });
  }

  it('include that of a new image until the registry says that it is public', async (test) => {
    const pull = await newPull(test);
    failProbes(open, 503);
    assert.deepEqual(await pull(open), [`${open.host}/base`]);
    open.reset();
    assert.deepEqual(await pull(open), []);
  });

  it('do not depend on a public repository with the same image', async (test) => {
    const pull = await newPull(test);
    await pull(open);
    assert.deepEqual(await pull(closed), [`${closed.host}/base`]);
    assert.deepEqual(await pull(open), [`${closed.host}/base`]);
  });

  it('keep the image from a registry that only knows its ID', async (test) => {
    const pull = await newPull(test);
    await pull(closed);
    open.decide = ({ url }) => (url.includes('/blobs/') ? { kind: 'answer', status: 404 } : { kind: 'none' });
    await assert.rejects(pull(open), { code: 'NOT_FOUND' });
  });

  it('include that of a digest', async (test) => {
    const pull = await newPull(test);
    assert.deepEqual(await pull(closed, `@${sample.digest}`), [`${closed.host}/base`]);
  });

  it('lose one that has become public', async (test) => {
    const pull = await newPull(test);
    failProbes(open, 403);
    assert.deepEqual(await pull(open), [`${open.host}/base`]);
    open.reset();
    assert.deepEqual(await pull(open), []);
  });
});
