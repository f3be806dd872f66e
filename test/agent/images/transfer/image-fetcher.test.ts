import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request as httpsRequest } from 'node:https';
import { after, before, beforeEach, describe, it } from 'node:test';
import { connect } from 'node:tls';
import type { ImageSource } from '../../../../agent/images/transfer/image-fetcher.ts';
import type { ImageProgress } from '../../../../lib/domain/image.ts';
import { SkepError } from '../../../../lib/errors.ts';
import type { Clock } from '../../../../lib/seams.ts';
import { createRootAuthority } from '../../../../manager/ca/root-authority.ts';
import { systemClock, systemRandom } from '../../../../platform/system-clock.ts';
import { refusal } from '../../../harness/refusal.ts';
import { type SampleImage, sampleImage } from './memory-exchange.ts';
import {
  identityOf,
  startTransferCluster,
  type TransferCluster,
  type TransferNode,
} from './transfer-cluster.ts';

const MIB = 1024 * 1024;
const BIG = 14 * MIB + 17;
const silentOptions = () => ({ onProgress: () => undefined, signal: new AbortController().signal });

let cluster: TransferCluster;
let nodeCount = 0;
const image: SampleImage = sampleImage(BIG, 3_000, 5 * MIB);

async function node(...images: readonly SampleImage[]): Promise<TransferNode> {
  const added = await cluster.addNode(`n${++nodeCount}`);
  for (const each of images) added.exchange.add(each);
  return added;
}

function requestOf(sources: readonly TransferNode[], digest = image.documents.id, reference = 'web:1') {
  return { digest, reference, sources: sources.map(({ source }) => source) };
}

function assertComplete(target: TransferNode, expected: SampleImage): void {
  for (const [diffId, bytes] of expected.layers) {
    assert.ok(Buffer.from(bytes).equals(target.exchange.layers.get(diffId) ?? new Uint8Array()), diffId);
  }
}

describe('the fetcher of images', () => {
  before(async () => {
    cluster = await startTransferCluster();
  });
  beforeEach(() => {
    cluster.located = [];
  });
  after(() => cluster.close());

  it('reaches a server at a second address while it listens there', async () => {
    const holder = await node(image);
    const source = { ...holder.source, address: `127.0.0.2:${holder.server.port}` };
    const fetchTo = (target: TransferNode) =>
      target.fetcher.fetch({ ...requestOf([]), sources: [source] }, silentOptions());
    holder.server.listenAlsoOn('127.0.0.2');
    const target = await node();
    await fetchTo(target);
    assertComplete(target, image);
    holder.server.listenAlsoOn(null);
    await assert.rejects(fetchTo(await node()));
  });

  it('keeps a copy private', async (test) => {
    const [source, target] = [await node(image), await node()];
    const { images } = source.exchange;
    const original = { ...images.inspect(image.documents.id), privateRepositories: ['registry.test/web'] };
    test.mock.method(images, 'inspect', () => original);
    await target.fetcher.fetch(requestOf([source]), silentOptions());
    assert.deepEqual(target.exchange.received[0]?.privateRepositories, ['registry.test/web']);
  });

  it('copies an image with its name, manifests and origin', async () => {
    const [source, target] = [await node(image), await node()];
    const progress: ImageProgress[] = [];
    const options = { ...silentOptions(), onProgress: (next: ImageProgress) => void progress.push(next) };
    const fetched = await target.fetcher.fetch(requestOf([source]), options);
    assert.equal(fetched.id, image.documents.id);
    assertComplete(target, image);
    const [received] = target.exchange.received;
    assert.deepEqual(received?.documentBytes, image.documents.documentBytes);
    assert.deepEqual(received?.references, ['web:1']);
    assert.equal(received?.origin, 'local');
    assert.deepEqual(received?.digests, image.documents.digests);
    assert.deepEqual(
      received?.manifests.map((bytes) => Buffer.from(bytes).toString()).sort(),
      image.documents.manifests.map((bytes) => Buffer.from(bytes).toString()).sort(),
    );
    const done = progress.filter(({ phase }) => phase === 'done');
    assert.deepEqual(
      done.map(({ layer, currentBytes }) => [layer, currentBytes]).sort(),
      [...image.layers].map(([diffId, bytes]) => [diffId, bytes.byteLength]).sort(),
    );
  });

  it('finds an image by the digest of its manifest or index', async () => {
    const source = await node(image);
    for (const digest of [image.manifestDigest, image.indexDigest]) {
      const target = await node();
      const fetched = await target.fetcher.fetch(requestOf([source], digest, ''), silentOptions());
      assert.equal(fetched.id, image.documents.id);
      assert.equal(target.exchange.received[0]?.origin, 'registry');
    }
  });

  it('does not take a name for one of a registry because the source has the image under another', async () => {
    const [source, target] = [await node(image), await node()];
    await target.fetcher.fetch(requestOf([source], image.documents.id, 'shop-api:latest'), silentOptions());
    assert.equal(target.exchange.received[0]?.origin, 'local');
  });

  it('fetches only missing layers', async () => {
    const [source, target] = [await node(image), await node()];
    const [[bigLayer, bytes] = ['', new Uint8Array()]] = image.layers;
    target.exchange.layers.set(bigLayer, bytes);
    await target.fetcher.fetch(requestOf([source]), silentOptions());
    assertComplete(target, image);
    assert.deepEqual(
      source.exchange.reads.filter((read) => read.startsWith(bigLayer)),
      [],
    );
  });

  it('fetches parts of a layer from several nodes', async () => {
    const sources = [await node(image), await node(image), await node(image)];
    const target = await node();
    await target.fetcher.fetch(requestOf(sources), silentOptions());
    assertComplete(target, image);
    for (const { exchange } of sources) assert.notEqual(exchange.reads.length, 0);
    const reads = sources.flatMap(({ exchange }) => exchange.reads);
    assert.equal(new Set(reads).size, reads.length, 'no part is read twice');
  });

  it('continues with another node if one fails', async () => {
    const [failing, working, target] = [await node(image), await node(image), await node()];
    failing.exchange.onRead = async (bytes, { fromByte }) => {
      if (fromByte === 0) return bytes;
      void failing.close();
      return new Promise(() => undefined);
    };
    await target.fetcher.fetch(requestOf([failing, working]), silentOptions());
    assertComplete(target, image);
    assert.notEqual(failing.exchange.reads.length, 0);
  });

  it('locates the image again if its only source fails', async () => {
    const [failing, late, target] = [await node(image), await node(image), await node()];
    cluster.located = [late.source];
    failing.exchange.onRead = async () => {
      throw new SkepError('INTERNAL', 'the disk is broken');
    };
    await target.fetcher.fetch(requestOf([failing]), silentOptions());
    assertComplete(target, image);
  });

  it('refuses wrong data, logs its source, and fetches the layer from another node', async () => {
    const [faulty, correct, target] = [await node(image), await node(image), await node()];
    faulty.exchange.onRead = async (bytes) => {
      const wrong = new Uint8Array(bytes);
      wrong[0] = (wrong[0] ?? 0) ^ 1;
      return wrong;
    };
    await target.fetcher.fetch(requestOf([faulty, correct]), silentOptions());
    assertComplete(target, image);
    assert.match(target.log.text(), new RegExp(`${faulty.source.hostname}.*does not match the digest`));
    assert.doesNotMatch(target.log.text(), new RegExp(`"node":"${correct.source.hostname}"`));
  });

  it('refuses a wrong layer size', async () => {
    const [faulty, correct, target] = [await node(image), await node(image), await node()];
    const { layer } = faulty.exchange;
    Object.assign(faulty.exchange, {
      layer: (diffId: string) => {
        const known = layer(diffId);
        return known === null ? null : { ...known, tarBytes: known.tarBytes - 1 };
      },
    });
    await target.fetcher.fetch(requestOf([faulty, correct]), silentOptions());
    assertComplete(target, image);
  });

  it('reports the error of each node if all data is wrong, and stores nothing', async () => {
    const [faulty, target] = [await node(image), await node()];
    faulty.exchange.onRead = async (bytes) => new Uint8Array(bytes.byteLength);
    await assert.rejects(
      target.fetcher.fetch(requestOf([faulty]), silentOptions()),
      refusal('UNAVAILABLE', new RegExp(`${faulty.source.hostname}: it sent data`)),
    );
    assert.equal(target.exchange.abandoned(), 1);
    assert.equal(target.exchange.layers.size, 0);
  });

  it('refuses another image than requested', async () => {
    const other = sampleImage(10);
    const [faulty, target] = [await node(other), await node()];
    faulty.exchange.documents = async () => other.documents;
    await assert.rejects(
      target.fetcher.fetch(requestOf([faulty]), silentOptions()),
      refusal('UNAVAILABLE', /is for a different image, not sha256/),
    );
  });

  it('distinguishes a missing image from unreachable nodes', async () => {
    const [empty, gone, target] = [await node(), await node(), await node()];
    await assert.rejects(
      target.fetcher.fetch(requestOf([empty]), silentOptions()),
      refusal('NOT_FOUND', /cannot get image .* from other nodes/),
    );
    await gone.close();
    await assert.rejects(
      target.fetcher.fetch(requestOf([empty, gone]), silentOptions()),
      refusal('UNAVAILABLE', new RegExp(`${gone.source.hostname}: .*ECONNREFUSED`)),
    );
  });

  it('waits for busy nodes, and also uses nodes that have received the image meanwhile', async () => {
    // This clock does not advance, so that neither cached parts nor upload slots expire.
    const clock: Clock = { nowMs: () => 0, schedule: () => () => undefined };
    const source = await cluster.addNode(`n${++nodeCount}`, { clock });
    source.exchange.add(image);
    const targets = await Promise.all(Array.from({ length: 6 }, () => node()));
    await Promise.all(
      targets.map(async (target) => {
        await target.fetcher.fetch(requestOf([source]), silentOptions());
        target.exchange.add(image);
        cluster.located = [...cluster.located, target.source];
      }),
    );
    for (const target of targets) assertComplete(target, image);
    // The source reads each part only once for all nodes.
    assert.equal(new Set(source.exchange.reads).size, source.exchange.reads.length);
  });

  it('stops immediately when it is cancelled', async () => {
    const [source, target] = [await node(image), await node()];
    const abort = new AbortController();
    source.exchange.onRead = async () => {
      abort.abort();
      return new Promise(() => undefined);
    };
    const options = { ...silentOptions(), signal: abort.signal };
    await assert.rejects(target.fetcher.fetch(requestOf([source]), options), { name: 'AbortError' });
    assert.equal(target.exchange.abandoned(), 1);
  });

  it('respects the rate limit of the sending node', async () => {
    const pausesMs: number[] = [];
    // This clock does not advance, so that the delays do not depend on the machine.
    const clock: Clock = {
      nowMs: () => 0,
      schedule(delayMs, callback) {
        pausesMs.push(delayMs);
        return systemClock.schedule(Math.min(delayMs, 20), callback);
      },
    };
    const source = await cluster.addNode(`n${++nodeCount}`, { rateBytesPerSecond: 4 * MIB, clock });
    const small = sampleImage(MIB);
    source.exchange.add(small);
    const target = await node();
    await target.fetcher.fetch(requestOf([source], small.documents.id), silentOptions());
    // The data is sent in four pieces, the first without delay.
    for (const pauseMs of [62.5, 125, 187.5]) assert.ok(pausesMs.includes(pauseMs), pausesMs.join());
  });

  it('continues after both nodes have renewed their certificates', async () => {
    const [source, target] = [await node(image), await node()];
    const small = sampleImage(100);
    source.exchange.add(small);
    await target.fetcher.fetch(requestOf([source], small.documents.id), silentOptions());
    for (const { identities, source: own } of [source, target]) {
      identities.replace(await identityOf(cluster.authority, own.nodeId));
    }
    await target.fetcher.fetch(requestOf([source]), silentOptions());
    assertComplete(target, image);
  });

  it('works while the root certificate is replaced, with either node first', async () => {
    const next = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
    const rootCertificatePem = cluster.authority.certificatePem + next.certificatePem;
    for (const isSourceFirst of [true, false]) {
      const [source, target] = [await node(image), await node()];
      for (const { identities, source: own } of [source, target]) {
        const authority = (own === source.source) === isSourceFirst ? next : cluster.authority;
        identities.replace({ ...(await identityOf(authority, own.nodeId)), rootCertificatePem });
      }
      await target.fetcher.fetch(requestOf([source]), silentOptions());
      assertComplete(target, image);
    }
  });
});

/** Sends a request to a transfer server, and returns the status. Fails if there is no connection. */
function statusOf({ address }: ImageSource, path: string, tls: object, method = 'GET'): Promise<number> {
  const port = Number(address.split(':')[1]);
  return new Promise((resolve, reject) => {
    const request = httpsRequest(
      { host: '127.0.0.1', port, path, method, agent: false, ...tls },
      (response) => {
        response.resume();
        resolve(response.statusCode ?? 0);
      },
    );
    request.once('error', reject);
    request.end();
  });
}

describe('the transfer server', () => {
  const LAYER = [...image.layers.keys()][1] ?? '';
  let source: TransferNode;
  before(async () => {
    cluster = await startTransferCluster();
    source = await node(image);
  });
  after(() => cluster.close());

  const identityFor = async (nodeId: string, clusterId?: string) => {
    const { certificatePem: cert, keyPem: key } = await identityOf(cluster.authority, nodeId, clusterId);
    return { cert, key, rejectUnauthorized: false };
  };

  it('refuses clients without a certificate, or from another root', async () => {
    const path = `/v1/images/${image.documents.id}`;
    await assert.rejects(statusOf(source.source, path, { rejectUnauthorized: false }));
    const authority = await createRootAuthority({ nowMs: Date.now(), random: systemRandom });
    const { certificatePem: cert, keyPem: key } = await identityOf(authority, 'n1');
    await assert.rejects(statusOf(source.source, path, { cert, key, rejectUnauthorized: false }));
  });

  it('refuses clients of another swarm with the same root', async () => {
    const path = `/v1/images/${image.documents.id}`;
    assert.equal(await statusOf(source.source, path, await identityFor('n1', 'another')), 401);
    assert.equal(await statusOf(source.source, path, await identityFor('n1')), 200);
  });

  it('waits to hear of a new node, and refuses a removed one', async () => {
    const members = new Set<string>();
    let onWait = (): unknown => members.add('new');
    const clock: Clock = {
      ...systemClock,
      schedule(_delayMs, callback) {
        onWait();
        return systemClock.schedule(0, callback);
      },
    };
    const holder = await cluster.addNode('holder', { clock, isMember: (nodeId) => members.has(nodeId) });
    holder.exchange.add(image);
    const [path, tls] = [`/v1/images/${image.documents.id}`, await identityFor('new')];
    assert.equal(await statusOf(holder.source, path, tls), 200);
    onWait = () => undefined;
    members.clear();
    assert.equal(await statusOf(holder.source, path, tls), 401);
  });

  it('requires TLS 1.3', async () => {
    const tls = { ...(await identityFor('n1')), maxVersion: 'TLSv1.2' };
    await assert.rejects(statusOf(source.source, '/v1/images/x', tls), /protocol version/);
  });

  it('uses a renewed certificate for new connections', async () => {
    const shownSerial = async () => {
      const { cert, key } = await identityFor('n1');
      const socket = connect({ port: source.server.port, cert, key, rejectUnauthorized: false });
      await once(socket, 'secureConnect');
      const { serialNumber } = socket.getPeerCertificate();
      socket.destroy();
      return serialNumber;
    };
    const before = await shownSerial();
    source.identities.replace(await identityOf(cluster.authority, source.source.nodeId));
    assert.notEqual(await shownSerial(), before);
  });

  it('refuses invalid requests', async () => {
    const tls = await identityFor('n1');
    const part = (query: string) => statusOf(source.source, `/v1/layers/${LAYER}?${query}`, tls);
    assert.equal(await part('from=0&to=3000&compression=none'), 200);
    assert.equal(await part('from=0&to=99999999&compression=none'), 400);
    assert.equal(await part('from=9&to=3&compression=none'), 400);
    assert.equal(await part('from=-1&to=3&compression=none'), 400);
    assert.equal(await part('from=0&to=3&compression=lz4'), 400);
    assert.equal(await statusOf(source.source, '/v1/layers/../../etc/passwd', tls), 400);
    assert.equal(await statusOf(source.source, '/v1/images/%E0%A4%A', tls), 400);
    assert.equal(await statusOf(source.source, '/', tls), 404);
    assert.equal(await statusOf(source.source, `/v1/images/${LAYER}`, tls), 404);
    assert.equal(await statusOf(source.source, `/v1/images/${image.documents.id}`, tls, 'POST'), 400);
  });

  it('serves a limited number of nodes at once, and lets others retry later', async () => {
    const giving = await node(image);
    const path = `/v1/layers/${LAYER}?from=0&to=3000&compression=none`;
    let release: () => void = () => undefined;
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    giving.exchange.onRead = async (bytes) => {
      await released;
      return bytes;
    };
    const statuses: number[] = [];
    const callers = Array.from({ length: 10 }, async (_, caller) => {
      statuses.push(await statusOf(giving.source, path, await identityFor(`peer${caller}`)));
      // The accepted requests wait until all others were refused.
      if (statuses.length === 6) release();
    });
    await Promise.all(callers);
    assert.deepEqual(statuses, [503, 503, 503, 503, 503, 503, 200, 200, 200, 200]);
  });

  it('is not used if it belongs to another node than expected', async () => {
    const target = await node();
    const sources = [{ ...source.source, nodeId: 'someone-else' }];
    await assert.rejects(
      target.fetcher.fetch({ digest: image.documents.id, reference: '', sources }, silentOptions()),
      refusal('UNAVAILABLE', /this is the address of node/),
    );
  });
});
