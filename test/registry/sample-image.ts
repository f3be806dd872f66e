import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { OCI_CONFIG, OCI_INDEX, OCI_LAYER_GZIP, OCI_MANIFEST } from '../../registry/core/manifest.ts';
import { sha256, tarOf } from '../agent/images/store/tar-writer.ts';
import { skopeo } from './programs.ts';

export interface SampleLayer {
  readonly diffId: string;
  readonly digest: string;
  readonly bytes: Buffer;
}

export interface SampleImage {
  readonly id: string;
  readonly document: Buffer;
  readonly layers: readonly SampleLayer[];
  readonly manifest: Buffer;
  readonly digest: string;
  readonly architecture: string;
}

function makeLayer(name: string, sizeBytes: number): SampleLayer {
  const tar = tarOf([{ name: `${name}.bin`, data: randomBytes(sizeBytes) }]);
  const bytes = gzipSync(tar, { level: 1 });
  return { diffId: sha256(tar), digest: sha256(bytes), bytes };
}

/** Creates an image whose layers have random content of the given sizes. */
export function makeImage(layerSizes: readonly number[], architecture = 'amd64'): SampleImage {
  const layers = layerSizes.map((size, index) => makeLayer(`layer${index}`, size));
  const document = Buffer.from(
    JSON.stringify({
      architecture,
      os: 'linux',
      config: { Cmd: ['/bin/true'] },
      rootfs: { type: 'layers', diff_ids: layers.map(({ diffId }) => diffId) },
      history: layers.map(() => ({ created_by: 'test' })),
    }),
  );
  const id = sha256(document);
  const manifest = Buffer.from(
    JSON.stringify({
      schemaVersion: 2,
      mediaType: OCI_MANIFEST,
      config: { mediaType: OCI_CONFIG, digest: id, size: document.length },
      layers: layers.map(({ digest, bytes }) => ({ mediaType: OCI_LAYER_GZIP, digest, size: bytes.length })),
    }),
  );
  return { id, document, layers, manifest, digest: sha256(manifest), architecture };
}

function writeLayout(folder: string, images: readonly SampleImage[]): string {
  const blobs = join(folder, 'blobs/sha256');
  mkdirSync(blobs, { recursive: true });
  const write = (bytes: Buffer) => writeFileSync(join(blobs, sha256(bytes).slice(7)), bytes);
  for (const image of images) {
    for (const bytes of [image.document, image.manifest, ...image.layers.map((layer) => layer.bytes)])
      write(bytes);
  }
  const descriptors = images.map(({ digest, manifest, architecture }) => ({
    mediaType: OCI_MANIFEST,
    digest,
    size: manifest.length,
    platform: { os: 'linux', architecture },
  }));
  const index = Buffer.from(
    JSON.stringify({ schemaVersion: 2, mediaType: OCI_INDEX, manifests: descriptors }),
  );
  write(index);
  const top =
    images.length === 1 ? descriptors : [{ mediaType: OCI_INDEX, digest: sha256(index), size: index.length }];
  writeFileSync(join(folder, 'oci-layout'), '{"imageLayoutVersion":"1.0.0"}');
  writeFileSync(join(folder, 'index.json'), JSON.stringify({ schemaVersion: 2, manifests: top }));
  return images.length === 1 ? (images[0]?.digest ?? '') : sha256(index);
}

/**
 * Pushes images to a registry with skopeo. Several images become an index of their platforms.
 * @param name `127.0.0.1:5000/team/web:1`
 * @returns the digest of the image or index
 */
export async function fill(
  name: string,
  images: readonly SampleImage[],
  credentials: string | null = null,
): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'skep-layout-'));
  try {
    const digest = writeLayout(folder, images);
    const login = credentials === null ? [] : [`--dest-creds=${credentials}`];
    await skopeo(
      'copy',
      '--all',
      '-q',
      '--dest-tls-verify=false',
      ...login,
      `oci:${folder}`,
      `docker://${name}`,
    );
    return digest;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
