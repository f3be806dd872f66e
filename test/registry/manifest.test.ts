import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  choosePlatform,
  DOCKER_INDEX,
  DOCKER_MANIFEST,
  type IndexEntry,
  OCI_INDEX,
  OCI_MANIFEST,
  parseManifest,
  requireUsableLayers,
} from '../../registry/core/manifest.ts';
import { refusalOf } from '../harness/refusal.ts';

const digestOf = (digit: string) => `sha256:${digit.repeat(64)}`;
const LAYER = 'application/vnd.oci.image.layer.v1.tar+gzip';

const IMAGE = {
  schemaVersion: 2,
  mediaType: OCI_MANIFEST,
  config: { mediaType: 'application/vnd.oci.image.config.v1+json', digest: digestOf('a'), size: 10 },
  layers: [{ mediaType: LAYER, digest: digestOf('b'), size: 20 }],
};
const INDEX = {
  schemaVersion: 2,
  mediaType: OCI_INDEX,
  manifests: [
    {
      mediaType: OCI_MANIFEST,
      digest: digestOf('c'),
      size: 30,
      platform: { os: 'linux', architecture: 'arm', variant: 'v7' },
    },
  ],
};

function bytesOf(document: unknown): Uint8Array {
  return Buffer.from(typeof document === 'string' ? document : JSON.stringify(document));
}

function entry(digit: string, platform: string | null): IndexEntry {
  const [os = '', architecture = '', variant = ''] = platform?.split('/') ?? [];
  return {
    descriptor: { mediaType: OCI_MANIFEST, digest: digestOf(digit), sizeBytes: 1 },
    platform: platform === null ? null : { os, architecture, variant },
  };
}

function platform(text: string) {
  const [os = '', architecture = '', variant = ''] = text.split('/');
  return { os, architecture, variant };
}

describe('a manifest', () => {
  it('of an image contains its configuration and layers', () => {
    const manifest = parseManifest(bytesOf(IMAGE), OCI_MANIFEST, 'web:1');
    assert.equal(manifest.kind, 'image');
    assert.deepEqual(manifest.kind === 'image' && manifest.layers, [
      { mediaType: LAYER, digest: digestOf('b'), sizeBytes: 20 },
    ]);
  });

  it('can be an index of platforms', () => {
    const manifest = parseManifest(bytesOf(INDEX), `${OCI_INDEX}; charset=utf-8`, 'web:1');
    assert.deepEqual(manifest.kind === 'index' && manifest.entries[0]?.platform, platform('linux/arm/v7'));
  });

  it('is identified by its content if the registry returns no specific media type', () => {
    for (const mediaType of ['', 'text/plain', 'application/json']) {
      assert.equal(parseManifest(bytesOf(IMAGE), mediaType, 'x').kind, 'image');
      assert.equal(parseManifest(bytesOf(INDEX), mediaType, 'x').kind, 'index');
    }
    const { mediaType: _, ...unnamed } = INDEX;
    assert.equal(parseManifest(bytesOf(unnamed), '', 'x').kind, 'index');
  });

  const refused: readonly (readonly [string, unknown, string, RegExp])[] = [
    ['of schema 1', { schemaVersion: 1, fsLayers: [] }, '', /schema 1/],
    [
      'of signed schema 1',
      { schemaVersion: 1 },
      'application/vnd.docker.distribution.manifest.v1+prettyjws',
      /schema 1/,
    ],
    ['with a wrong media type', IMAGE, DOCKER_MANIFEST, /but the registry sent it as/],
    [
      'with both layers and platforms',
      { ...IMAGE, mediaType: '', manifests: [] },
      OCI_MANIFEST,
      /both an image and an index/,
    ],
    ['that is not JSON', '{', OCI_MANIFEST, /not valid JSON/],
    ['of another kind', { mediaType: 'application/x-thing' }, 'application/x-thing', /not an image/],
    [
      'with another hash algorithm',
      { ...IMAGE, config: { digest: 'sha512:00', size: 1 } },
      OCI_MANIFEST,
      /expected sha256/,
    ],
    [
      'with a negative size',
      { ...IMAGE, config: { digest: digestOf('a'), size: -1 } },
      OCI_MANIFEST,
      /number of at least 0/,
    ],
    [
      'with too many layers',
      { ...IMAGE, layers: Array.from({ length: 1001 }, () => IMAGE.layers[0]) },
      OCI_MANIFEST,
      /the limit is 1000/,
    ],
    ['larger than 4 MiB', ' '.repeat((4 << 20) + 1), OCI_MANIFEST, /the limit is 4194304/],
  ];
  for (const [what, document, mediaType, message] of refused) {
    it(`${what} is refused`, () => {
      assert.throws(() => parseManifest(bytesOf(document), mediaType, 'web:1'), {
        code: 'INVALID_ARGUMENT',
        message,
      });
    });
  }

  it('can have non-distributable layers, but no layers of an unsupported type', () => {
    const layerOf = (mediaType: string) => [{ mediaType, digest: digestOf('a'), sizeBytes: 1 }];
    for (const mediaType of [
      'application/vnd.docker.image.rootfs.foreign.diff.tar.gzip',
      'application/vnd.oci.image.layer.nondistributable.v1.tar',
      'application/vnd.oci.image.layer.nondistributable.v1.tar+gzip',
      'application/vnd.oci.image.layer.nondistributable.v1.tar+zstd',
    ]) {
      requireUsableLayers(layerOf(mediaType), 'web:1');
    }
    const chart = layerOf('application/vnd.cncf.helm.chart.content.v1.tar+gzip');
    assert.throws(() => requireUsableLayers(chart, 'web:1'), { message: /unsupported media type/ });
  });

  it('causes no unexpected errors after random changes', async () => {
    const corpus = [IMAGE, INDEX].map((document) => JSON.stringify(document));
    const change = fc.tuple(
      fc.nat(400),
      fc.nat(30),
      fc.constantFrom('', '{', '}', 'null', '[]', '-1', '"', '1e999'),
    );
    await fc.assert(
      fc.property(fc.constantFrom(...corpus), fc.array(change, { maxLength: 3 }), (text, changes) => {
        const changed = changes.reduce(
          (before, [at, length, inserted]) => before.slice(0, at) + inserted + before.slice(at + length),
          text,
        );
        for (const mediaType of [OCI_MANIFEST, OCI_INDEX, DOCKER_INDEX, '']) {
          refusalOf(() => parseManifest(bytesOf(changed), mediaType, 'web:1'));
        }
      }),
      { numRuns: 2000 },
    );
  });
});

describe('the image for a platform', () => {
  const entries = [
    entry('1', 'linux/amd64'),
    entry('2', 'linux/arm/v6'),
    entry('3', 'linux/arm/v5'),
    entry('4', 'linux/arm64/v8'),
    entry('5', 'windows/amd64'),
    entry('6', 'unknown/unknown'),
  ];
  const chosen = (wanted: string) => choosePlatform(entries, platform(wanted), 'web:1').digest;

  it('has the same system, architecture and variant', () => {
    assert.equal(chosen('linux/amd64'), digestOf('1'));
    assert.equal(chosen('linux/arm/v5'), digestOf('3'));
    assert.equal(chosen('linux/arm64'), digestOf('4'));
  });

  it('can have an older variant, but not a newer one', () => {
    assert.equal(chosen('linux/arm/v7'), digestOf('2'));
    assert.throws(() => choosePlatform([entry('1', 'linux/arm/v7')], platform('linux/arm/v6'), 'x'), {
      code: 'NOT_FOUND',
    });
    assert.throws(() => choosePlatform([entry('1', 'linux/amd64/v3')], platform('linux/amd64'), 'x'), {
      code: 'NOT_FOUND',
    });
  });

  it('causes an error with the available platforms if it does not exist', () => {
    assert.throws(() => chosen('linux/s390x'), {
      code: 'NOT_FOUND',
      message: 'web:1 has no image for linux/s390x',
      help: 'available: linux/amd64, linux/arm/v6, linux/arm/v5, linux/arm64/v8, windows/amd64',
    });
  });

  it('can be the only image without a platform', () => {
    for (const withoutPlatform of [entry('9', null), entry('9', '//')]) {
      const entries = [entry('7', 'unknown/unknown'), withoutPlatform, entry('6', 'linux/s390x')];
      for (const some of [[withoutPlatform], entries]) {
        assert.equal(choosePlatform(some, platform('linux/amd64'), 'x').digest, digestOf('9'));
      }
    }
    assert.throws(() => choosePlatform([entry('9', null), entry('8', null)], platform('linux/amd64'), 'x'), {
      help: `available: 2 images without a platform, which can only be selected by digest, such as ${digestOf('9')}`,
    });
  });

  it('can be a 32-bit image if no 64-bit image exists', () => {
    const only32Bit = [entry('1', 'linux/386'), entry('2', 'unknown/unknown')];
    assert.equal(choosePlatform(only32Bit, platform('linux/amd64'), 'x').digest, digestOf('1'));
    const both = [...only32Bit, entry('3', 'linux/amd64')];
    assert.equal(choosePlatform(both, platform('linux/amd64'), 'x').digest, digestOf('3'));
    assert.throws(() => choosePlatform([entry('3', 'linux/amd64')], platform('linux/386'), 'x'));
  });
});
