import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, it, type TestContext } from 'node:test';
import { createImagePuller } from '../../../../agent/images/pull/create-image-puller.ts';
import type { ImagePuller, PushedImage } from '../../../../agent/images/pull/image-puller.ts';
import { DOCKER_MANIFEST } from '../../../../registry/core/manifest.ts';
import { type FaultProxy, startFaultProxy } from '../../../registry/fault-proxy.ts';
import { reasonToSkip, skopeo, startRegistry, type TestRegistry } from '../../../registry/programs.ts';
import { countingRandom, createQuickClock, forever, quickClient } from '../../../registry/quick-client.ts';
import { makeImage, type SampleImage } from '../../../registry/sample-image.ts';
import { inPieces } from '../store/tar-writer.ts';
import { createTestExchange, type TestExchange } from './test-exchange.ts';

interface Node {
  readonly puller: ImagePuller;
  readonly store: TestExchange;
  push(reference: string): Promise<PushedImage>;
}

function makeNode(test: TestContext): Node {
  const clock = createQuickClock();
  const client = quickClient({}, clock);
  const store = createTestExchange();
  const puller = createImagePuller({ client, exchange: store.exchange, clock, random: countingRandom });
  test.after(async () => {
    await client.close();
    store.close();
  });
  return {
    puller,
    store,
    push: (reference) => puller.push({ reference, login: null }, { onProgress: () => {}, signal: forever() }),
  };
}

/** Adds an image to the store of a node, like a build. */
async function addImage({ store }: Node, image: SampleImage, references: readonly string[]): Promise<void> {
  const intake = store.exchange.openIntake();
  for (const { diffId, bytes } of image.layers) {
    await intake.add({ diffId, content: { kind: 'stream', bytes: inPieces(bytes) } }, () => {}, forever());
  }
  const documentBytes = image.document;
  await intake.finish({ documentBytes, references, digests: [], manifests: [], origin: 'local' });
}

async function inspect(name: string) {
  return JSON.parse(await skopeo('inspect', '--tls-verify=false', `docker://${name}`)) as {
    Digest: string;
    Layers: string[];
  };
}

describe('pushing an image to a registry', { skip: reasonToSkip() }, () => {
  let registry: TestRegistry;
  let proxy: FaultProxy;

  before(async () => {
    registry = await startRegistry();
    proxy = await startFaultProxy(registry.host);
  });
  beforeEach(() => proxy.reset());
  after(async () => {
    await proxy?.close();
    await registry?.close();
  });

  const uploads = () =>
    proxy.seen.filter(({ method, url }) => method === 'POST' && !url.includes('mount=')).length;

  it('uploads an image that skopeo can read and copy', async (test) => {
    const node = makeNode(test);
    const image = makeImage([50_000, 20_000]);
    const name = `${registry.host}/made:1`;
    await addImage(node, image, [name]);
    const pushed = await node.push(name);
    const inspected = await inspect(name);
    assert.equal(inspected.Digest, pushed.digest);
    assert.equal(inspected.Layers.length, 2);
    const raw = await skopeo('inspect', '--raw', '--tls-verify=false', `docker://${name}`);
    assert.equal(JSON.parse(raw).mediaType, DOCKER_MANIFEST);
    await skopeo(
      'copy',
      '-q',
      '--src-tls-verify=false',
      '--dest-tls-verify=false',
      `docker://${name}`,
      `docker://${registry.host}/copied:1`,
    );
    const other = makeNode(test);
    const options = { onProgress: () => {}, signal: forever() };
    const machine = { os: 'linux', architecture: 'amd64', variant: '' };
    const pulled = await other.puller.pull(
      { reference: `${registry.host}/copied:1`, login: null, platform: machine },
      options,
    );
    assert.equal(pulled.image.id, image.id);
  });

  it('uploads a repeated layer only once', async (test) => {
    const node = makeNode(test);
    const [layer] = makeImage([5000]).layers;
    assert.ok(layer);
    const single = makeImage([4000]);
    const diffIds = [layer.diffId, ...single.layers.map(({ diffId }) => diffId), layer.diffId];
    const document = {
      architecture: 'amd64',
      os: 'linux',
      config: {},
      rootfs: { type: 'layers', diff_ids: diffIds },
    };
    const image = {
      ...single,
      layers: [layer, ...single.layers],
      document: Buffer.from(JSON.stringify(document)),
    };
    await addImage(node, image, [`${proxy.host}/twice:1`]);
    await node.push(`${proxy.host}/twice:1`);
    assert.equal(uploads(), 3, 'two layers and the configuration');
    assert.equal((await inspect(`${proxy.host}/twice:1`)).Layers.length, 3);
  });

  it('uploads no blobs that the registry has', async (test) => {
    const node = makeNode(test);
    await addImage(node, makeImage([9000]), [`${proxy.host}/known:1`]);
    const first = await node.push(`${proxy.host}/known:1`);
    proxy.seen.length = 0;
    assert.equal((await node.push(`${proxy.host}/known:1`)).digest, first.digest);
    assert.equal(uploads(), 0);
  });

  it('reuses layers of another repository in the registry', async (test) => {
    const node = makeNode(test);
    await addImage(node, makeImage([9000]), [`${proxy.host}/one:1`, `${proxy.host}/two:1`]);
    await node.push(`${proxy.host}/one:1`);
    proxy.seen.length = 0;
    await node.push(`${proxy.host}/two:1`);
    assert.equal(uploads(), 1, 'only the configuration');
    assert.ok(proxy.seen.some(({ url }) => url.includes('mount=') && url.includes('from=one')));
  });

  it('keeps the digest of a pulled image', async (test) => {
    const node = makeNode(test);
    const maker = makeNode(test);
    await addImage(maker, makeImage([9000, 100]), [`${proxy.host}/origin:1`]);
    const { digest } = await maker.push(`${proxy.host}/origin:1`);
    const options = { onProgress: () => {}, signal: forever() };
    const platform = { os: 'linux', architecture: 'amd64', variant: '' };
    await node.puller.pull({ reference: `${proxy.host}/origin:1`, login: null, platform }, options);
    assert.equal((await node.push(`${proxy.host}/origin:1`)).digest, digest);
    assert.equal(uploads(), 3, 'only the uploads of the first push');
  });

  it('continues or repeats an upload after a lost connection', async (test) => {
    const node = makeNode(test);
    let cuts = 0;
    proxy.decide = ({ method }) =>
      method === 'PUT' && cuts++ < 2 ? { kind: 'cutRequest', afterBytes: 400_000 } : { kind: 'none' };
    await addImage(node, makeImage([2_000_000]), [`${proxy.host}/broken:1`]);
    await node.push(`${proxy.host}/broken:1`);
    assert.ok(cuts > 2);
    assert.equal((await inspect(`${proxy.host}/broken:1`)).Layers.length, 1);
    assert.deepEqual(node.store.downloads(), []);
  });

  it('reports the error of a registry that refuses uploads', async (test) => {
    const node = makeNode(test);
    await addImage(node, makeImage([1000]), [`${proxy.host}/full:1`]);
    proxy.decide = ({ method }) =>
      method === 'POST'
        ? {
            kind: 'answer',
            status: 403,
            body: '{"errors":[{"code":"DENIED","message":"no room for bob"}]}',
          }
        : { kind: 'none' };
    await assert.rejects(node.push(`${proxy.host}/full:1`), {
      code: 'PERMISSION_DENIED',
      message: /says "no room for bob" \(403\)/,
    });
    assert.deepEqual(node.store.downloads(), []);
  });

  it('refuses missing images and references by digest', async (test) => {
    const node = makeNode(test);
    await assert.rejects(node.push(`${proxy.host}/nothing:1`), { code: 'NOT_FOUND' });
    const byDigest = `${proxy.host}/a@sha256:${'0'.repeat(64)}`;
    await assert.rejects(node.push(byDigest), { code: 'INVALID_ARGUMENT' });
  });
});
