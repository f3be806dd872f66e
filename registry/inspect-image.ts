import type { Platform } from '../lib/domain/image.ts';
import { SkepError } from '../lib/errors.ts';
import { formatReference, type ImageReference } from '../lib/images/image-reference.ts';
import { asRecord, parseJson, textOrEmpty } from '../lib/text/json-fields.ts';
import { parseManifest } from './core/manifest.ts';
import type { BlobDescriptor, FetchedManifest, RegistryCall, RegistryClient } from './registry-client.ts';

/** The maximum size of an image configuration; the same limit as for pulls. */
const MAX_CONFIG_BYTES = 4 << 20;

/** Reads the platform of a single-platform image from its configuration. */
async function platformOf(
  registry: Pick<RegistryClient, 'blob'>,
  reference: ImageReference,
  config: BlobDescriptor,
  call: RegistryCall,
): Promise<Platform> {
  const tooLarge = () =>
    new SkepError('RESOURCE_EXHAUSTED', `the configuration of ${reference.path} is too large`);
  if (config.sizeBytes > MAX_CONFIG_BYTES) throw tooLarge();
  const { content } = await registry.blob(reference, config, { ...call, fromByte: 0 });
  const pieces: Uint8Array[] = [];
  let length = 0;
  for await (const piece of content) {
    length += piece.length;
    if (length > MAX_CONFIG_BYTES) throw tooLarge();
    pieces.push(piece);
  }
  const document = asRecord(parseJson(Buffer.concat(pieces), 'the configuration'), 'the configuration');
  return {
    os: textOrEmpty(document.os, 'os'),
    architecture: textOrEmpty(document.architecture, 'architecture'),
    variant: textOrEmpty(document.variant, 'variant'),
  };
}

/** Returns the manifest of an image with its platforms. Null stands for an entry of an index that names none. */
export async function inspectImage(
  registry: Pick<RegistryClient, 'manifest' | 'blob'>,
  reference: ImageReference,
  call: RegistryCall,
): Promise<FetchedManifest & { readonly platforms: readonly (Platform | null)[] }> {
  const fetched = await registry.manifest(reference, call);
  const manifest = parseManifest(fetched.bytes, fetched.mediaType, formatReference(reference));
  const platforms =
    manifest.kind === 'index'
      ? manifest.entries.map(({ platform }) => platform)
      : [await platformOf(registry, reference, manifest.config, call)];
  return { ...fetched, platforms };
}
