import {
  isOciIndex,
  parseOciIndex,
  parseOciManifest,
  referenceOfDescriptor,
  runnableImages,
} from '../../../agent/images/store/core/oci-layout.ts';
import type { FuzzTarget } from '../target.ts';
import { refusalOf } from './refusal.ts';

const digest = (letter: string): string => `sha256:${letter.repeat(64)}`;
const MANIFEST = {
  schemaVersion: 2,
  mediaType: 'application/vnd.oci.image.manifest.v1+json',
  config: { mediaType: 'application/vnd.oci.image.config.v1+json', digest: digest('a'), size: 7 },
  layers: [{ mediaType: 'application/vnd.oci.image.layer.v1.tar+gzip', digest: digest('b'), size: 32 }],
};
const INDEX = {
  schemaVersion: 2,
  manifests: [
    {
      mediaType: MANIFEST.mediaType,
      digest: digest('c'),
      size: 5,
      platform: { os: 'linux', architecture: 'amd64' },
    },
    {
      mediaType: 'application/vnd.oci.image.index.v1+json',
      digest: digest('d'),
      annotations: { 'org.opencontainers.image.ref.name': 'web:1' },
    },
  ],
};

function read(input: Uint8Array): string {
  try {
    return `manifest of ${parseOciManifest(input, 'a manifest').layers.length}`;
  } catch (error) {
    const refusal = refusalOf(error);
    if (!refusal.includes('layers') && !refusal.includes('config')) return refusal;
  }
  const found = parseOciIndex(input, 'an index');
  for (const descriptor of found) referenceOfDescriptor(descriptor);
  runnableImages(found, 'amd64');
  return `index of ${found.length}, ${found.filter(isOciIndex).length} nested`;
}

/** Parses manifests and indexes of archives and registries. */
export const manifestTarget: FuzzTarget = {
  name: 'manifest',
  seeds: [MANIFEST, INDEX].map((value) => Buffer.from(JSON.stringify(value))),
  words: [
    'null',
    '{}',
    '[]',
    '""',
    '"layers":',
    '"manifests":',
    '"digest":',
    '"platform":null',
    '"annotations":[]',
    '"__proto__":',
    digest('e'),
    'sha512:',
    ',',
  ],
  run: (input) => {
    try {
      return read(input);
    } catch (error) {
      return refusalOf(error);
    }
  },
};
