import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, beforeEach, describe, it, type TestContext } from 'node:test';
import { createImagePuller } from '../../../../agent/images/pull/create-image-puller.ts';
import type { ImagePuller } from '../../../../agent/images/pull/image-puller.ts';
import type { ImageProgress } from '../../../../lib/domain/image.ts';
import { type FaultProxy, type SeenRequest, startFaultProxy } from '../../../registry/fault-proxy.ts';
import { reasonToSkip, startRegistry, type TestRegistry } from '../../../registry/programs.ts';
import {
  countingRandom,
  createQuickClock,
  forever,
  type QuickClock,
  quickClient,
} from '../../../registry/quick-client.ts';
import { fill, makeImage, type SampleImage } from '../../../registry/sample-image.ts';
import { createTestExchange, type TestExchange } from './test-exchange.ts';

const MEBIBYTE = 1 << 20;
const LAYER_SIZES = [MEBIBYTE, 700_000, 300_000, 2000, 1000];

interface Node {
  readonly puller: ImagePuller;
  readonly store: TestExchange;
  readonly clock: QuickClock;
  readonly progress: ImageProgress[];
  pull(reference: string, signal?: AbortSignal): ReturnType<ImagePuller['pull']>;
}

/** Creates a node with an empty store. */
function makeNode(test: TestContext, architecture = 'amd64'): Node {
  const clock = createQuickClock();
  const client = quickClient({}, clock, 2_000);
  const store = createTestExchange();
  const machine = { os: 'linux', architecture, variant: '' };
  const puller = createImagePuller({
    client,
    exchange: store.exchange,
    clock,
    random: countingRandom,
    machine,
  });
  const progress: ImageProgress[] = [];
  test.after(async () => {
    await client.close();
    store.close();
  });
  const onProgress = (one: ImageProgress) => progress.push(one);
  return {
    puller,
    store,
    clock,
    progress,
    pull: (reference, signal = forever()) =>
      puller.pull({ reference, login: null, platform: null }, { onProgress, signal }),
  };
}

function isBlob(request: SeenRequest, digest: string): boolean {
  return request.method === 'GET' && request.url.endsWith(`/blobs/${digest}`);
}

describe('pulling an image from a registry', { skip: reasonToSkip() }, () => {
  let registry: TestRegistry;
  let proxy: FaultProxy;
  let image: SampleImage;
  let other: SampleImage;
  let indexDigest: string;
  let name: string;
  let biggest: { readonly digest: string; readonly bytes: Buffer; readonly diffId: string };

  before(async () => {
    registry = await startRegistry();
    proxy = await startFaultProxy(registry.host);
    image = makeImage(LAYER_SIZES);
    other = makeImage([1000], 'arm64');
    await fill(`${registry.host}/web:1`, [image]);
    indexDigest = await fill(`${registry.host}/multi:1`, [image, other]);
    name = `${proxy.host}/web:1`;
    const [first] = image.layers;
    assert.ok(first);
    biggest = first;
  });
  beforeEach(() => proxy.reset());
  after(async () => {
    await proxy?.close();
    await registry?.close();
  });

  it('asks for an unchanged tag only with HEAD, and notices a change', async (test) => {
    const node = makeNode(test);
    await fill(`${registry.host}/moving:1`, [image, other]);
    const first = await node.pull(`${proxy.host}/moving:1`);
    proxy.reset();
    assert.equal((await node.pull(`${proxy.host}/moving:1`)).digest, first.digest);
    assert.deepEqual(
      proxy.seen.filter(({ url }) => url.includes('/manifests/')).map(({ method }) => method),
      ['HEAD'],
    );
    const digest = await fill(`${registry.host}/moving:1`, [makeImage([500])]);
    assert.equal((await node.pull(`${proxy.host}/moving:1`)).digest, digest);
  });

  it('takes another platform from an index only with an emulator', async (test) => {
    const { puller } = makeNode(test, 'riscv64');
    const pull = (reference: string, ...emulated: string[]) =>
      puller.pull(
        { reference, login: null, platform: null, runnable: ['linux/riscv64', ...emulated] },
        { onProgress: () => undefined, signal: forever() },
      );
    await assert.rejects(pull(`${proxy.host}/multi:1`), /linux.riscv64/);
    assert.equal((await pull(`${proxy.host}/multi:1`, 'linux/arm64')).digest, indexDigest);
  });

  function assertLayers(node: Node): void {
    for (const { diffId } of image.layers) assert.ok(node.store.holds(diffId));
  }

  async function assertComplete(node: Node): Promise<void> {
    assertLayers(node);
    // Temporary files are removed shortly after the response.
    for (let attempt = 0; attempt < 200 && node.store.downloads().length > 0; attempt++) {
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    assert.deepEqual(node.store.downloads(), []);
  }

  it('stores all layers, and names the image by tag and digest', async (test) => {
    const node = makeNode(test);
    const pulled = await node.pull(name);
    assert.equal(pulled.image.id, image.id);
    assert.equal(pulled.digest, image.digest);
    assert.equal(pulled.isNew, true);
    await assertComplete(node);
    const received = node.store.received(name);
    assert.deepEqual(received?.references, [name]);
    assert.deepEqual(received?.digests, [`${proxy.host}/web@${image.digest}`]);
    assert.deepEqual(received?.manifests.map(Buffer.from), [image.manifest]);
    const done = node.progress.filter(({ phase }) => phase === 'done').map(({ layer }) => layer);
    assert.deepEqual(done.toSorted(), image.layers.map(({ digest }) => digest).toSorted());
  });

  it('downloads no blob of an existing image', async (test) => {
    const node = makeNode(test);
    await node.pull(name);
    proxy.seen.length = 0;
    assert.equal((await node.pull(name)).isNew, false);
    assert.deepEqual(
      proxy.seen.filter(({ url }) => url.includes('/blobs/')),
      [],
    );
  });

  it('reports a new name for an existing image', async (test) => {
    const node = makeNode(test);
    await node.pull(name);
    await fill(`${registry.host}/web:10`, [image]);
    assert.equal((await node.pull(`${name}0`)).isNew, true);
    assert.equal((await node.pull(`${name}0`)).isNew, false);
  });

  it('downloads a foreign layer from its external address', async (test) => {
    const node = makeNode(test);
    const manifest = JSON.parse(image.manifest.toString()) as { layers: { digest: string }[] };
    const mediaType = 'application/vnd.docker.image.rootfs.foreign.diff.tar.gzip';
    const external = `http://${registry.host}/v2/web/blobs/${biggest.digest}`;
    const place = (urls: readonly string[]) => {
      const layers = manifest.layers.map((layer) =>
        layer.digest === biggest.digest ? { ...layer, mediaType, urls } : layer,
      );
      proxy.decide = (request) => {
        if (isBlob(request, biggest.digest)) return { kind: 'answer', status: 404 };
        if (!request.url.includes('/manifests/')) return { kind: 'none' };
        const headers = { 'content-type': 'application/vnd.oci.image.manifest.v1+json' };
        return { kind: 'answer', status: 200, headers, body: JSON.stringify({ ...manifest, layers }) };
      };
    };
    place(['file:///etc/hostname', 'ftp://localhost/layer']);
    await assert.rejects(node.pull(name), {
      message: /from its registry or from the addresses in the image: .*"ftp:.* is not an HTTP address/,
    });
    place(['file:///etc/hostname', external]);
    assert.equal((await node.pull(name)).image.id, image.id);
    await assertComplete(node);
  });

  it('selects the image of its platform from an index, and stores the index', async (test) => {
    const node = makeNode(test, 'arm64');
    const pulled = await node.pull(`${proxy.host}/multi:1`);
    assert.equal(pulled.image.id, other.id);
    assert.equal(pulled.digest, indexDigest);
    assert.equal(node.store.received(`${proxy.host}/multi:1`)?.manifests.length, 2);
  });

  it('lists the available platforms if its own is missing', async (test) => {
    const node = makeNode(test, 's390x');
    await assert.rejects(node.pull(`${proxy.host}/multi:1`), {
      code: 'NOT_FOUND',
      message: /no image for linux\/s390x/,
      help: 'available: linux/amd64, linux/arm64',
    });
  });

  it('stores an image without a tag if it was pulled by digest', async (test) => {
    const node = makeNode(test);
    const pulled = await node.pull(`${proxy.host}/web@${image.digest}`);
    assert.deepEqual(pulled.image.references, []);
    assert.deepEqual(pulled.image.digests, [`${proxy.host}/web@${image.digest}`]);
  });

  it('continues a download after a lost connection', async (test) => {
    const node = makeNode(test);
    let cuts = 0;
    proxy.decide = (request) =>
      isBlob(request, biggest.digest) && cuts++ < 3 ? { kind: 'cut', afterBytes: 200_000 } : { kind: 'none' };
    await node.pull(name);
    await assertComplete(node);
    const ranges = proxy.seen.flatMap((request) =>
      isBlob(request, biggest.digest) ? [request.headers.range] : [],
    );
    // Some data can be lost with the connection, so the exact position is unknown.
    assert.equal(ranges.length, 4);
    assert.equal(ranges[0], undefined);
    for (const range of ranges.slice(1)) assert.match(String(range), /^bytes=[1-9][0-9]*-$/);
    assert.ok(node.progress.some(({ message }) => message.includes('continuing at byte')));
  });

  it('repeats a download after a lost connection if the registry does not support ranges', async (test) => {
    const node = makeNode(test);
    let requests = 0;
    proxy.decide = (request) => {
      if (!isBlob(request, biggest.digest)) return { kind: 'none' };
      return requests++ < 1 ? { kind: 'cut', afterBytes: 200_000 } : { kind: 'ignoreRange' };
    };
    await node.pull(name);
    await assertComplete(node);
    assert.equal(requests, 2, 'the download was repeated once');
  });

  it('continues a download of an earlier daemon', async (test) => {
    const node = makeNode(test);
    const part = join(node.store.exchange.downloadFolder, `${biggest.digest.slice(7)}.part`);
    writeFileSync(part, biggest.bytes.subarray(0, 600_000));
    await node.pull(name);
    await assertComplete(node);
    assert.equal(
      proxy.seen.find((request) => isBlob(request, biggest.digest))?.headers.range,
      'bytes=600000-',
    );
  });

  it('repeats a download of an earlier daemon with different content', async (test) => {
    const node = makeNode(test);
    const part = join(node.store.exchange.downloadFolder, `${biggest.digest.slice(7)}.part`);
    writeFileSync(part, Buffer.alloc(600_000, 'x'));
    await node.pull(name);
    await assertComplete(node);
  });

  it('continues after a stalled connection', async (test) => {
    const node = makeNode(test);
    let stalls = 0;
    proxy.decide = (request) =>
      isBlob(request, biggest.digest) && stalls++ < 1
        ? { kind: 'stall', afterBytes: 300_000 }
        : { kind: 'none' };
    await node.pull(name);
    await assertComplete(node);
    assert.equal(stalls, 2);
  });

  it('continues after a very slow connection', async (test) => {
    const node = makeNode(test);
    node.clock.watchMs = 200;
    let drips = 0;
    proxy.decide = (request) =>
      isBlob(request, biggest.digest) && drips++ < 1
        ? { kind: 'drip', afterBytes: 300_000 }
        : { kind: 'none' };
    await node.pull(name);
    await assertComplete(node);
    assert.equal(drips, 2);
    assert.ok(node.progress.some(({ message }) => message.includes('almost no data')));
  });

  it('fails if the connection is always lost at the same position, and keeps the received data', async (test) => {
    const node = makeNode(test);
    proxy.decide = (request) =>
      isBlob(request, biggest.digest) ? { kind: 'cut', afterBytes: 0 } : { kind: 'none' };
    await assert.rejects(node.pull(name), {
      code: 'UNAVAILABLE',
      message: /cannot get the blob .*: the connection to registry .* was lost/,
    });
    // Another layer can also be incomplete.
    assert.ok(node.store.downloads().includes(`${biggest.digest.slice(7)}.part`));
    assert.equal(node.store.holds(biggest.diffId), false);
  });

  it('repeats the download of a corrupt layer', async (test) => {
    const node = makeNode(test);
    let spoiled = 0;
    proxy.decide = (request) =>
      isBlob(request, biggest.digest) && spoiled++ < 1 ? { kind: 'corrupt', atByte: 1000 } : { kind: 'none' };
    await node.pull(name);
    await assertComplete(node);
    assert.equal(spoiled, 2);
  });

  it('fails if a layer remains corrupt, and stores no part of the image', async (test) => {
    const node = makeNode(test);
    proxy.decide = (request) =>
      isBlob(request, biggest.digest) ? { kind: 'corrupt', atByte: 1000 } : { kind: 'none' };
    await assert.rejects(node.pull(name), { code: 'DATA_LOSS', message: new RegExp(biggest.digest) });
    assert.equal(node.store.received(name), undefined);
    for (const { diffId } of image.layers) assert.equal(node.store.holds(diffId), false);
  });

  it('fails if the configuration is corrupt', async (test) => {
    const node = makeNode(test);
    proxy.decide = (request) =>
      isBlob(request, image.id) ? { kind: 'corrupt', atByte: 5 } : { kind: 'none' };
    await assert.rejects(node.pull(name), { code: 'DATA_LOSS', message: /configuration/ });
  });

  it('shares the downloads of two parallel pulls', async (test) => {
    const node = makeNode(test);
    let requests = 0;
    // The stall gives the other pull enough time to reach the same layer.
    proxy.decide = (request) =>
      isBlob(request, biggest.digest) && requests++ < 1
        ? { kind: 'stall', afterBytes: 300_000 }
        : { kind: 'none' };
    const [one, two] = await Promise.all([node.pull(name), node.pull(name)]);
    assert.equal(one.image.id, two.image.id);
    await assertComplete(node);
    assert.equal(requests, 2, 'one request, and one for the remaining part');
  });

  it('continues one pull if the other one is cancelled', async (test) => {
    const node = makeNode(test);
    const cancellation = new AbortController();
    let requests = false;
    proxy.decide = (request) => {
      if (isBlob(request, biggest.digest) && !requests) {
        requests = true;
        setTimeout(() => cancellation.abort(), 50);
        return { kind: 'stall', afterBytes: 300_000 };
      }
      return { kind: 'none' };
    };
    const given = node.pull(name, cancellation.signal);
    const kept = node.pull(name);
    await assert.rejects(given, { code: 'CANCELLED' });
    assert.equal((await kept).image.id, image.id);
    // Layers that only the cancelled pull had started remain for the next pull.
    assertLayers(node);
  });

  it('reports a missing tag', async (test) => {
    const node = makeNode(test);
    await assert.rejects(node.pull(`${proxy.host}/web:2`), {
      code: 'NOT_FOUND',
      message: new RegExp(
        `^cannot get .*/web:2: registry ${proxy.host} says "manifest unknown.*" \\(404\\)$`,
      ),
    });
  });

  it('pulls all tags of a repository', async (test) => {
    await fill(`${registry.host}/tagged:a`, [image]);
    await fill(`${registry.host}/tagged:b`, [other]);
    const node = makeNode(test);
    const options = { onProgress: () => {}, signal: forever() };
    const pulled = await node.puller.pullAll(
      { reference: `${proxy.host}/tagged`, login: null, platform: null },
      options,
    );
    assert.deepEqual(
      pulled.map(({ digest }) => digest),
      [image.digest, other.digest],
    );
  });
});
