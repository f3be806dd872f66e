import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  candidatesOf,
  originalManifest,
  planManifest,
} from '../../../../agent/images/pull/core/push-plan.ts';
import { parseReference } from '../../../../lib/images/image-reference.ts';
import {
  DOCKER_LAYER,
  DOCKER_MANIFEST,
  OCI_LAYER_GZIP,
  OCI_LAYER_ZSTD,
  OCI_MANIFEST,
} from '../../../../registry/core/manifest.ts';

const digestOf = (digit: string) => `sha256:${digit.repeat(64)}`;
const blob = (digit: string, mediaType = OCI_LAYER_GZIP) => ({
  mediaType,
  digest: digestOf(digit),
  sizeBytes: 5,
});
const CONFIG = blob('c', 'application/vnd.oci.image.config.v1+json');
const reference = parseReference('r.example/team/web:1');

function manifestOf(layers: readonly { mediaType: string; digest: string; sizeBytes: number }[]): Uint8Array {
  const describe = (one: ReturnType<typeof blob>) => ({ ...one, size: one.sizeBytes });
  const document = {
    schemaVersion: 2,
    mediaType: OCI_MANIFEST,
    config: describe(CONFIG),
    layers: layers.map(describe),
  };
  return Buffer.from(JSON.stringify(document, null, 3));
}

const documents = (manifests: readonly Uint8Array[]) => ({
  id: CONFIG.digest,
  documentBytes: new Uint8Array(),
  diffIds: [digestOf('d')],
  manifests,
  digests: [],
});

describe('the manifest of a pushed image', () => {
  const own = manifestOf([blob('1')]);

  it('is the original one if the registry has exactly its blobs', () => {
    const plan = planManifest(CONFIG, [blob('1')], originalManifest(documents([own])));
    assert.equal(plan.bytes, own);
    assert.equal(plan.mediaType, OCI_MANIFEST);
  });

  it('has the Docker format if a layer was compressed again', () => {
    const plan = planManifest(CONFIG, [blob('2')], originalManifest(documents([own])));
    const document = JSON.parse(Buffer.from(plan.bytes).toString());
    assert.equal(plan.mediaType, DOCKER_MANIFEST);
    assert.deepEqual(document.layers, [{ mediaType: DOCKER_LAYER, size: 5, digest: digestOf('2') }]);
  });

  it('has the OCI format if a layer uses zstd, which Docker manifests do not support', () => {
    const plan = planManifest(CONFIG, [blob('2'), blob('3', OCI_LAYER_ZSTD)], null);
    const document = JSON.parse(Buffer.from(plan.bytes).toString());
    assert.equal(plan.mediaType, OCI_MANIFEST);
    assert.deepEqual(
      document.layers.map(({ mediaType }: { mediaType: string }) => mediaType),
      [OCI_LAYER_GZIP, OCI_LAYER_ZSTD],
    );
  });

  it('keeps the external addresses of foreign layers', () => {
    const urls = ['https://maker.example/layer'];
    const docker = 'application/vnd.docker.image.rootfs.foreign.diff.tar.gzip';
    const oci = 'application/vnd.oci.image.layer.nondistributable.v1.tar+gzip';
    const foreign = { ...blob('4', docker), urls };
    const layersOf = (...others: readonly ReturnType<typeof blob>[]) =>
      JSON.parse(Buffer.from(planManifest(CONFIG, [foreign, ...others], null).bytes).toString()).layers;
    const kept = { size: 5, digest: digestOf('4'), urls };
    assert.deepEqual(layersOf(blob('2'))[0], { mediaType: docker, ...kept });
    assert.deepEqual(layersOf(blob('3', OCI_LAYER_ZSTD))[0], { mediaType: oci, ...kept });
  });

  it('is not taken from another image or an invalid manifest', () => {
    assert.equal(originalManifest({ ...documents([own]), id: digestOf('e') }), null);
    assert.equal(originalManifest({ ...documents([own]), diffIds: [] }), null);
    assert.equal(originalManifest(documents([Buffer.from('{'), Buffer.from('{"schemaVersion":1}')])), null);
  });
});

describe('the blobs that may already exist in a registry', () => {
  const known = (digit: string, repository: string) => ({ ...blob(digit), repository });

  it('are those of the manifest, then of the repository, then of other repositories in the registry', () => {
    const layer = {
      diffId: digestOf('d'),
      tarBytes: 9,
      blobs: [
        known('5', 'other.example/team/web'),
        known('4', 'r.example/team/base'),
        known('3', 'r.example/team/web'),
        known('1', 'r.example/library/x'),
      ],
    };
    const found = candidatesOf(layer, blob('1'), reference);
    assert.deepEqual(
      found.map((one) => [one.blob.digest, one.mountFrom]),
      [
        [digestOf('1'), 'library/x'],
        [digestOf('3'), ''],
        [digestOf('4'), 'team/base'],
      ],
    );
  });

  it('are limited to five', () => {
    const blobs = Array.from('123456789', (digit) => known(digit, 'r.example/team/web'));
    assert.equal(candidatesOf({ diffId: '', tarBytes: 0, blobs }, undefined, reference).length, 5);
  });
});
